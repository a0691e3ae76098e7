//! A deterministic simulator. It runs the servers and clients of one protocol on one thread in
//! virtual time, with a network, disks and clocks that fail on command. A seed determines the whole
//! run.
//!
//! - [`World`]: the simulated cluster and the operations on it. [`Options`] configures it.
//! - [`Network`], [`Disk`], [`Clock`]: the environment of the participants.
//! - [`SimFault`]: one fault action, as data.
//! - [`Trigger`]: a fault that is injected when a server does something specific.
//! - [`FaultMix`], [`TwoPhaseRun`]: random faults, and a run that checks safety under faults and
//!   then progress without them.
//! - [`OperationGenerator`]: client operations on any object.
//! - [`Recording`]: the random decisions of a run, from which it can be replayed.
//! - [`condense`]: shortens a transcript for reading.
//! - [`explore`]: seed search with shrinking of counterexamples.
//! - [`exhaust`]: exhaustive model checking of small scopes.
//! - [`script`]: scenario tests written as commands and their expected transcripts.
//!
//! Internally, `core` (queue, links, disks, clocks, operations, trace) knows no protocol. The small
//! generic module `actors` (actors, messages in flight, oracles) sits behind a trait that uses slot
//! numbers, so a new protocol compiles only one `step`.

#![forbid(unsafe_code)]

mod actors;
mod byzantine;
mod choices;
mod condense;
mod core;
mod disk;
mod event;
pub mod exhaust;
pub mod explore;
mod faults;
mod generator;
mod in_flight;
mod network;
mod operations;
mod panics;
mod per_link;
mod queue;
pub mod script;
mod sim_fault;
mod steps;
mod trace;
mod trigger;
mod world;

#[cfg(test)]
mod tests;

pub use choices::Recording;
pub use condense::{MAX_CONDENSED_LINES, condense};
pub use core::{Clock, Clocks, Options, Violation};
pub use disk::{CrashRetention, Disk};
pub use faults::{Failure, FaultMix, Rate, TwoPhaseRun};
pub use generator::{Exchange, OperationGenerator};
pub use network::{Network, Regions, SlowMessageKinds};
pub use sim_fault::{Pairs, SimFault};
pub use steps::{OperationSpec, Step, TargetSpec, TimedStep};
pub use trace::{Transcript, TranscriptLine};
pub use trigger::{Trigger, TriggerEffect, TriggerEvent};
pub use world::World;

/// Builds the world of one configured cluster; `None` if it cannot be simulated.
pub type WorldFactory = Box<dyn Fn(Options) -> Option<World> + Send + Sync>;
