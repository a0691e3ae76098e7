//! Runs a plan on any backend, and turns the run folder into a verdict. It knows no concrete
//! system, driver or backend: they come from a [`Registry`].
//!
//! - [`Registry::read_plan`] gives a [`RunPlan`]; [`execute`] runs it and emits [`Event`]s.
//! - [`Backend`]: where the nodes run. A backend lets the [`PhaseRunner`] drive its [`Stages`] and
//!   the [`FaultScheduler`] its [`Cluster`], and writes to the [`Journal`].
//! - [`Extension`]: the plan section and the results of a tool or a backend; with a [`RunHook`] it
//!   also acts during the run.
//! - [`FaultMechanism`]: how a backend injects a fault that needs more than actions.
//! - [`Folder`]: the run folder; [`record`]: what a run writes about itself.
//! - [`analysis`]: from a run folder to results, the same now and later.
//! - [`export`]: a run's measurements in the formats of other tools; [`prune`]: removes old runs.
//! - [`oracles`]: log patterns, assertions inside the nodes, and a command that checks their data.
//! - [`CommandHost`]: where the plan's own test commands run; [`TestServer`]: answers their requests.
//! - [`FaultControl`]: how hooks and those servers start and heal faults.
//! - [`snapshot`], [`SnapshotCache`]: the disks after the first start, from which later runs begin.
//! - [`seeds`]: one job for many seeds, in parallel.
//! - [`fixture`], [`leader`], [`logs`], [`online`], [`tls`], [`secrets`], [`threads`], [`machine`]:
//!   parts for backends.

#![deny(unsafe_code)]

pub mod analysis;
mod backend;
mod byzantine;
mod command_host;
mod commit;
mod compat;
mod coverage;
mod end_record;
mod event;
mod evidence;
mod execute;
pub mod export;
mod extension;
mod fault_control;
mod fault_settings;
mod fault_support;
mod faults;
mod final_reads;
pub mod fixture;
mod flows;
pub mod folder;
mod history_check;
mod hook;
mod interim_check;
mod journal;
pub mod leader;
pub mod logs;
pub mod machine;
mod mechanism;
pub mod online;
mod operation_tally;
pub mod oracles;
mod output_line;
mod phases;
mod plan;
pub mod prune;
mod reader;
pub mod record;
mod registry;
mod run_files;
pub mod secrets;
pub mod seeds;
mod sessions;
pub mod snapshot;
mod snapshot_cache;
pub mod startup;
mod stop;
mod tap;
mod tasks;
mod test_commands;
mod test_formats;
mod test_server;
pub mod threads;
mod timeline;
pub mod tls;
pub mod trial;

pub use self::plan::{AdminStep, FaultPolicy, OnlineCheck, PhaseSettings, RecoverySettings, RunPlan};
pub use backend::{
    Backend, Cluster, EventSource, FaultEvidence, HealResult, PacketTraffic, ResolvedFault, Restartable, Stages,
    Traffic, describe_byzantine,
};
pub use byzantine::{ByzantineFaults, ByzantineNodes};
pub use command_host::{CommandHost, HostCommand};
pub use commit::GitCommit;
#[doc(hidden)]
pub use compat::*;
pub use end_record::EndRecord;
pub use event::{Event, Tick};
pub use evidence::load::TOO_FEW_CLIENTS;
pub use execute::{RunRequest, execute, execute_on};
pub use extension::{Extension, ExtensionInput, ExtensionSettings, HookInput, TextKind};
pub use fault_control::{FaultControl, FaultState, FaultStatus};
pub use fault_settings::FaultRequest;
pub use fault_support::{Unsupported, leave_out};
pub use faults::{FaultScheduler, POLL_INTERVAL};
pub use flows::{FlowFaults, FlowNetwork};
pub use folder::Folder;
pub use history_check::HistoryChecker;
pub use hook::{HookContext, HookStage, HookStatus, Outages, RunHook};
pub use interim_check::InterimCheck;
pub use journal::{Journal, tick_event};
pub use leader::LeaderTracker;
pub use mechanism::{FaultMechanism, FaultMechanisms};
pub use output_line::OutputLine;
pub use phases::PhaseRunner;
pub use reader::{NAME_FIELD, PlanSource, PortablePlan};
pub use registry::{BackendKind, Registry};
pub use sessions::further_endpoints;
pub use snapshot_cache::{CachedSnapshot, SnapshotCache};
pub use stop::Stop;
pub use test_commands::SdkMount;
pub use test_server::{TestContext, TestServer, TestStart};
pub use timeline::LogFollower;
