//! Describes faults and when they happen, like Jepsen's nemesis and its generator. The crate is
//! pure: randomness comes in as an argument, and effects go out as [`FaultAction`]s.
//!
//! - [`FAULTS`]: the registry. Each kind is one file under `kinds/` and one line in this list.
//! - [`FaultSpec`]: a kind with its options, its [`FaultTarget`], and perhaps a [`Trigger`].
//! - [`Schedule`]: which [`Injection`] happens when, read from the `[faults]` section of a plan.
//! - [`FaultMove`]: a sequence of faults that advances on events.
//! - [`Injection::actions`]: the actions that inject one fault into the current cluster.
//!   [`undo_actions`] reverses them.
//! - [`ActiveFaults`]: the combined effect of overlapping faults.
//! - [`LinkFaults`]: all faults of one [`Link`]. Its parts are the next two.
//! - [`LinkRule`]: whether a message on a link is dropped or delayed. The simulator and the relays
//!   of the real testbed share it.
//! - [`PacketRule`]: duplication, reordering and bandwidth on a link, applied by a
//!   [`PacketShaper`].
//! - [`FlowFault`]: a fault of only some traffic, by hosts and port, applied by a [`FlowFilter`].
//! - [`HttpFilter`]: which requests of a flow get an HTTP error.
//! - [`CallFilter`]: selects the calls of a flow that a fault applies to.
//! - [`ToxicChain`]: what Toxiproxy's toxics do to the bytes of a connection.
//! - [`Regions`]: the latency between nodes without any fault.
//! - [`SearchSpace`]: the faults and settings that a search may draw.
//! - [`MachineRule`]: the faults of a node's clock and disk.

#![forbid(unsafe_code)]

mod action;
mod active;
mod call;
mod fault;
mod flow;
mod http;
mod kinds;
mod link;
mod machine;
mod moves;
mod packet;
mod regions;
mod registry;
mod schedule;
mod search_space;
mod target;
#[cfg(test)]
mod tests;
mod toxic;
mod trigger;

pub use action::{FaultAction, undo_actions};
pub use active::ActiveFaults;
pub use call::{ANY_TURN_PATTERN, CallEffect, CallFilter, CallNames};
pub use fault::{FaultContext, FaultEffect, FaultSpec};
pub use flow::{Flow, FlowEffect, FlowFault, FlowFilter, FlowPacket, FlowVerdict};
pub use http::{HttpExchange, HttpFilter};
pub use kinds::bandwidth::{BANDWIDTH, Bandwidth};
pub use kinds::clock::{CLOCK, Clock};
pub use kinds::command::CommandFault;
pub use kinds::damage::{DamageKind, FLIP_BIT, FileDamage, TRUNCATE_FILE};
pub use kinds::delay::{DELAY, Delay};
pub use kinds::dns::{DNS, DnsAnswer};
pub use kinds::duplicate::DUPLICATE;
pub use kinds::failing_disk::{FAILING_DISK, FailingDisk};
pub use kinds::flaky::FLAKY;
pub use kinds::full_disk::{FULL_DISK, FullDisk};
pub use kinds::hold::{HOLD, HOLD_AT_SYSTEM_CALLS, Hold};
pub use kinds::http_error::HTTP_ERROR;
pub use kinds::kill::{KILL, Kill};
pub use kinds::kill_process::KILL_PROCESS;
pub use kinds::lie::{Byzantine, LIE};
pub use kinds::loss::{LOSS, Loss};
pub use kinds::lost_reply::LOST_REPLY;
pub use kinds::low_memory::{LOW_MEMORY, LowMemory};
pub use kinds::members::{MEMBERS, MemberChange};
pub use kinds::new_address::NEW_ADDRESS;
pub use kinds::operator_action::{ACTION, OperatorAction};
pub use kinds::partition::{ISOLATE, PARTITION, Partition, PartitionShape};
pub use kinds::pause::{PAUSE, Pause};
pub use kinds::pods::{DELETE_POD, EVICT, PodChange, ROLLOUT, SCALE};
pub use kinds::power_cut::{POWER_CUT, PowerCut};
pub use kinds::reorder::REORDER;
pub use kinds::reset::RESET;
pub use kinds::rolling_restart::{ROLLING_RESTART, ROLLING_UPGRADE, RollingRestart};
pub use kinds::slow_cpu::{SLOW_CPU, SlowCpu, Throttling};
pub use kinds::slow_disk::{SLOW_DISK, SlowDisk};
pub use kinds::wipe::{WIPE, Wipe};
pub use link::{Delivery, Link, LinkFaults, LinkRule};
pub use machine::MachineRule;
pub use moves::{ClientAccess, FaultMove, MoveSchedule, MoveStep, MoveWait, OperationClass};
pub use packet::{PacketCounters, PacketRule, PacketShaper};
pub use regions::Regions;
pub use registry::{FAULTS, FaultImpact, FaultKind, FaultVariant, Requirement, page, phrase};
pub use schedule::{Injection, Schedule, reference};
pub use search_space::{KnownFailure, SearchSpace, SettingRange};
pub use target::{ClusterView, FaultTarget, Topology};
pub use toxic::{ActiveToxic, StreamItem, StreamToxic, ToxicChain, ToxicKind};
pub use trigger::{ArmedTriggers, CallEnds, EventKind, Trigger, TriggerHit, pattern_of};
