//! Faults: what can go wrong, and when. Pure: effects go out as [`FaultAction`]s, randomness comes in as
//! an argument.
//!
//! - [`FAULTS`]: the registry. One file per kind under `kinds/`, one line each in the list.
//! - [`Fault`]: one thing that goes wrong: a kind with its options, and a [`Selector`] of nodes.
//! - [`Schedule`]: which [`Injection`] happens when, read from the section `[faults]` of a plan.
//! - [`Injection::actions`]: the changes that one fault makes to a cluster as it is now; [`undo_actions`]
//!   takes them back.
//! - [`ActiveFaults`]: what overlapping faults ask for together, and what changes when one of them
//!   begins or ends.
//! - [`LinkRule`]: the fate of one message on one link; the simulator and the relays of the real
//!   testbed share it.
//! - [`MachineRule`]: what is wrong with the clock and the disk under a node.

mod action;
mod active;
mod compat;
mod fault;
mod kinds;
mod link;
mod machine;
mod registry;
mod schedule;
mod selector;
#[cfg(test)]
mod tests;

pub use action::{FaultAction, undo_actions};
pub use active::ActiveFaults;
#[doc(hidden)]
pub use compat::*;
pub use fault::{Action, Context, Fault};
pub use kinds::clock::{CLOCK, Clock};
pub use kinds::delay::{DELAY, Delay};
pub use kinds::failing_disk::{FAILING_DISK, FailingDisk};
pub use kinds::full_disk::{FULL_DISK, FullDisk};
pub use kinds::kill::{KILL, Kill};
pub use kinds::lie::{LIE, Lying};
pub use kinds::loss::{LOSS, Loss};
pub use kinds::partition::{PARTITION, Partition, Shape};
pub use kinds::pause::{PAUSE, Pause};
pub use kinds::power_cut::{POWER_CUT, PowerCut};
pub use kinds::slow_disk::{SLOW_DISK, SlowDisk};
pub use kinds::wipe::{WIPE, Wipe};
pub use link::{Fate, LinkRule};
pub use machine::MachineRule;
pub use registry::{FAULTS, Kind, Need, page};
pub use schedule::{Injection, Schedule, reference};
pub use selector::{Cluster, Selector};
