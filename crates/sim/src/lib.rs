//! The simulated world: servers and clients of one protocol in one thread, in virtual time, on a
//! network, disks and clocks that fail on command. One seed is one exact run.
//!
//! - [`World`]: the cluster and what can be done to it. [`Options`]: how it behaves.
//! - [`Network`], [`Disk`], [`Clock`]: what surrounds the participants.
//! - [`Act`]: one thing that befalls it, as data.
//! - [`Trigger`]: what befalls a server when it does something.
//! - [`FaultMix`], [`Trial`]: random faults, and the run in two phases (safety under faults, then
//!   progress without).
//! - [`Dialogue`]: clients that ask any object.
//! - [`Recording`]: the decisions of a run, from which it can be repeated.
//! - [`story`]: a transcript as people want to read it.
//! - [`explore`]: many runs under conditions of their own, and the smallest story of one that
//!   fails.
//! - [`exhaust`]: every state of a small scope, by searching instead of drawing.
//! - [`script`]: scenarios written as commands, answered with what happened.
//!
//! Inside, one `core` that knows no protocol (queue, links, disks, clocks, operations, trace) and a
//! small generic `troupe` (actors, messages under way, oracles) behind a trait that speaks of slot
//! numbers: a new protocol compiles one `step`.

#![forbid(unsafe_code)]

mod act;
mod choices;
mod compat;
mod core;
mod dialogue;
mod disk;
mod event;
pub mod exhaust;
pub mod explore;
mod faults;
mod lies;
mod network;
mod operations;
mod panics;
mod per_link;
mod queue;
pub mod script;
mod slab;
mod steps;
mod story;
mod trace;
mod trigger;
mod troupe;
mod world;

#[cfg(test)]
mod tests;

pub use act::{Act, Pairs};
pub use choices::Recording;
pub use core::{Clock, Clocks, Options, Violation};
pub use dialogue::{Dialogue, Exchange};
pub use disk::{Disk, Unsynced};
pub use faults::{Failure, FaultMix, Rate, Trial};
pub use network::{Late, Network, Regions};
pub use steps::{Aim, Ask, Stage, Step};
pub use story::{LONGEST, story};
pub use trace::{Line, Transcript};
pub use trigger::{Blow, Moment, Trigger};
pub use world::World;

/// Builds the world of one configured cluster; `None` if it cannot be simulated.
pub type WorldFactory = Box<dyn Fn(Options) -> Option<World> + Send + Sync>;
