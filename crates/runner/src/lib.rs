//! Runs a plan on any backend, and turns the run folder into a verdict. It knows no concrete
//! system, driver or backend: they come from a [`Registry`].
//!
//! The flow, one folder for each step:
//!
//! 1. `reading`: [`Registry::read_plan`] gives a [`RunPlan`], which `plan` defines.
//! 2. `running`: [`execute`] runs the plan, and the [`PhaseRunner`] takes it through its phases.
//!    [`trial`], [`snapshot`] and [`seeds`] are here too.
//! 3. `faults`: the [`FaultScheduler`] starts and heals faults. Some kinds need a
//!    [`FaultMechanism`] from the backend.
//! 4. `run_folder`: the [`Folder`] stores each [`record`] and [`Event`], with [`secrets`] redacted.
//!    [`prune`] deletes old runs that passed.
//! 5. `checking`: the [`oracles`] inspect what the nodes have left behind, and [`analysis`]
//!    computes the results from the folder alone, so a later check gives the same answer.
//!    [`export`] converts a run to other formats.
//!
//! These parts plug in through the `registry`:
//!
//! - `backend`: a [`Backend`] runs the nodes. It offers its [`Stages`] to the phases and its
//!   [`Cluster`] to the faults, and writes to the [`Journal`]. Backends share parts such as
//!   [`startup`] and [`logs`].
//! - `extension`: an [`Extension`] adds a section to plans and results to reports. With a [`RunHook`]
//!   or a [`TestServer`] it acts during the run, on a [`CommandHost`] and with [`FaultControl`].
//! - `test_commands`: the extension that every registry has.
//!
//! The folders are private, so a public path does not change when a file moves.
//!
//! [`Stop`] ends a run early. [`test_output`] parses what test runners print, and [`coverage`] merges coverage profiles.

#![deny(unsafe_code)]

mod backend;
mod checking;
pub mod coverage;
mod extension;
mod faults;
mod plan;
mod reading;
mod registry;
mod run_folder;
mod running;
mod stop;
mod test_commands;
pub mod test_output;

pub use self::plan::{
    AcceptedGaps, AdminStep, ExecutionState, FaultPolicy, OnlineCheck, PhaseSettings, PlannedBackend, PlannedChecks,
    PlannedLoad, PlannedSchedule, RecoverySettings, RunOptions, RunPlan, UNTESTED_FIELD, UNTRANSLATED_FIELD,
};
pub use backend::fault_support::{Unsupported, leave_out};
pub use backend::interface::{
    Backend, Cluster, EventSource, FaultEvidence, HealResult, MemberCaller, PacketTraffic, ReplicaReader,
    ResolvedFault, Restartable, Stages, Traffic, describe_byzantine,
};
pub use backend::journal::{Journal, tick_event};
pub use backend::leader::LeaderTracker;
pub use backend::log_follower::LogFollower;
pub use backend::replicas::logs::parse_replica_log_entry;
pub use backend::snapshot_cache::{CachedSnapshot, SnapshotCache};
pub use backend::{addresses, fixture, leader, logs, machine, online, startup, tls};
pub use checking::custom_model::CustomModel;
pub use checking::history_check::HistoryChecker;
pub use checking::interim_check::InterimCheck;
pub use checking::{analysis, export, oracles};
pub use extension::command_host::{CommandHost, Foreground, HostCommand};
pub use extension::fault_control::{FaultControl, FaultState, FaultStatus};
pub use extension::fault_settings::FaultRequest;
pub use extension::hook::{HookContext, HookStage, HookStatus, Outages, RunHook};
pub use extension::interface::{Extension, ExtensionInput, ExtensionSettings, HookInput, TextKind};
pub use extension::sandbox::{RunningService, ServiceSandbox};
pub use extension::scrape::{ScrapePlan, ScrapeProbe, ScrapeResult, ScrapeSender};
pub use extension::script::{ScriptInput, ScriptOutcome, ScriptStage, WorkloadScript};
pub use extension::test_server::{TestContext, TestServer, TestStart};
pub use faults::byzantine::{ByzantineFaults, ByzantineNodes};
pub use faults::flows::{FlowFaults, FlowNetwork};
pub use faults::mechanism::{FaultMechanism, FaultMechanisms};
pub use faults::scheduler::{FaultScheduler, POLL_INTERVAL};
pub use reading::reader::{NAME_FIELD, PlanSource, PortablePlan};
pub use reading::remote_writes;
pub use reading::sessions::further_endpoints;
pub use reading::threads;
pub use registry::{BackendKind, Registry};
pub use run_folder::commit::GitCommit;
pub use run_folder::end_record::EndRecord;
pub use run_folder::event::{Event, Tick};
pub use run_folder::folder::Folder;
pub use run_folder::move_record::{MoveRecord, MoveStop};
pub use run_folder::output_line::OutputLine;
pub use run_folder::planned_change::{PlannedChangeRecord, StartedPod, StoppedPod};
pub use run_folder::scrapes::ScrapedValue;
pub use run_folder::{calls, folder, prune, record, secrets};
pub use running::execute::{RunRequest, execute, execute_on};
pub use running::phases::PhaseRunner;
pub use running::{seeds, snapshot, trial};
pub use stop::Stop;
pub use test_commands::SdkMount;
