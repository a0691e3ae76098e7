//! [`RunPlan`]: a plan file after it was read, with everything that a backend needs to run it.
//!
//! Its larger parts are [`PlannedBackend`], [`PlannedLoad`], [`PlannedSchedule`] and [`PlannedChecks`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, Seed};
use check::stream::OnlineChecker;
use fault::{Injection, Regions};
use load::EngineOptions;
use measure::Objective;
use sut::{Site, System};
use workload::{Generator, LoadShape, Profile, Workload};

use self::tasks::TaskSettings;
use self::test_commands::PlannedTest;
use crate::extension::command_host::Foreground;
use crate::extension::fault_settings::FaultCatalog;
use crate::extension::hook::RunHooks;
use crate::extension::interface::{ExtensionSettings, HookInput};
use crate::plan::tap::Tap;
use crate::run_folder::folder::Folder;
use crate::stop::Stop;

pub(crate) mod accepted;
mod admin;
pub(crate) mod budgets;
pub(crate) mod build;
pub(crate) mod call_limits;
pub(crate) mod items;
mod memory;
mod options;
pub(crate) mod recovery;
pub(crate) mod step_names;
pub(crate) mod tap;
pub(crate) mod tasks;
pub(crate) mod test_commands;

pub use options::RunOptions;

pub use accepted::{AcceptedGaps, UNTESTED_FIELD, UNTRANSLATED_FIELD};
pub use admin::AdminStep;
pub use recovery::RecoverySettings;

/// A plan that can be run.
#[non_exhaustive]
pub struct RunPlan {
    /// Its name, in the run folder's name and in reports.
    pub name: String,
    /// The seed from which operations, arrivals and faults are drawn.
    pub seed: Seed,
    /// The system under test.
    pub system: System,
    /// What runs its nodes.
    pub backend: PlannedBackend,
    /// What the clients send, and when.
    pub load: PlannedLoad,
    /// What happens to the system beside the load.
    pub schedule: PlannedSchedule,
    /// How long each phase is.
    pub phases: PhaseSettings,
    /// What the run must show to pass.
    pub checks: PlannedChecks,
    /// The settings of tools and backends.
    pub extensions: ExtensionSettings,
    pub(crate) fixture: FixtureSettings,
    /// The plan's text with its seed, overrides and defaults filled in. Running it repeats the run.
    pub effective: String,
    /// The effective plan as a tree.
    pub settings: plan::EffectivePlan,
    /// Warnings about settings that are valid and probably unintended.
    pub warnings: Vec<String>,
    /// What belongs to one execution, and does not come from the plan's text.
    pub execution: ExecutionState,
}

/// The backend that runs the nodes of a plan, and what it can do.
#[derive(Clone, Copy)]
pub struct PlannedBackend {
    /// Its name in `testbed`.
    pub name: &'static str,
    /// Whether the plan has chosen it.
    pub(crate) is_named: bool,
    /// Whether it runs in virtual time, so that a seed repeats exactly.
    pub virtual_time: bool,
    /// Whether it runs the nodes on other machines.
    pub(crate) has_remote_nodes: bool,
    /// Whether it sees their system calls.
    pub(crate) traces_programs: bool,
    /// The kinds of faults for which it has mechanisms of its own.
    pub(crate) mechanisms: &'static [&'static fault::FaultKind],
}

/// The workload of a plan, its clients, and the times at which they send.
pub struct PlannedLoad {
    /// The settings of the clients.
    pub client: load::Settings,
    /// The generator of operations.
    pub generator: Box<dyn Generator>,
    /// The initial value of every register; `None` for nil.
    pub initial: Option<u64>,
    /// The workload that the generator belongs to.
    pub workload: &'static Workload,
    /// The load profile: when operations are due.
    pub profile: Profile,
    /// False if the plan has only test commands.
    pub is_sent: bool,
    /// Whether `phases.final_reads` is off only because there is no load, or no way to read.
    pub(crate) has_nothing_to_read: bool,
    /// The load agents, if the plan has any.
    pub agents: Option<load::agents::AgentSettings>,
    /// The texts of the files that agents need, by their settings.
    pub(crate) attached: BTreeMap<String, String>,
    /// The stages, counts and graceful stop of the load phase.
    pub shape: LoadShape,
}

/// The faults and admin operations of a plan, and the network on which they happen.
pub struct PlannedSchedule {
    /// The faults, timed from the start of the load phase.
    pub faults: Vec<Injection>,
    /// If there are any, they say when those faults begin and end.
    pub(crate) moves: Vec<fault::FaultMove>,
    pub(crate) fault_catalog: FaultCatalog,
    /// For a stored run, the ids of the faults that have become optional while it ran.
    pub(crate) optional_faults: Vec<u32>,
    /// The ids of the faults that the seed or a move has chosen, and not the user.
    pub(crate) drawn_faults: Vec<u32>,
    /// The ids of the faults after which another node must take over.
    pub(crate) failovers: Vec<u32>,
    /// Whether the plan asks for random faults, and none fits into the load.
    pub(crate) lacks_random_faults: bool,
    /// The limits that hold for all faults.
    pub fault_policy: FaultPolicy,
    /// Where nodes and clients are, if the plan says so.
    pub regions: Option<Regions>,
    /// The admin operations, timed from the start of the load phase.
    pub admin: Vec<AdminStep>,
}

/// How a run of a plan is checked and reported.
pub struct PlannedChecks {
    /// The settings of the online checker.
    pub online: OnlineCheck,
    /// The objectives that the run must meet.
    pub objectives: Vec<Objective>,
    /// What the system must do after the faults.
    pub recovery: RecoverySettings,
    pub(crate) tasks: Option<TaskSettings>,
    pub(crate) oracles: OracleSettings,
    /// Whether reports quote the nodes' logs.
    pub(crate) shows_logs: bool,
    /// `report.diagnosis`.
    pub(crate) wants_diagnosis: bool,
    pub(crate) call_limits: Vec<call_limits::CallLimit>,
    /// The gaps and losses with which the run may pass.
    pub accepted: AcceptedGaps,
    /// The assertions that the import of this plan could not translate.
    pub untranslated_assertions: Vec<String>,
    /// Whether the load ends once an objective can no longer be met.
    pub(crate) stops_early: bool,
}

/// What the caller, the runner and the backend add to a plan when they execute it.
#[derive(Default)]
pub struct ExecutionState {
    /// The run folder, once the run has begun.
    pub(crate) folder: Option<Folder>,
    /// Set when the user wants that run to stop.
    pub(crate) stop: Stop,
    /// Empty until the fault scheduler has started them.
    pub(crate) hooks: RunHooks,
    /// What the nodes' clocks show at the start. A backend with a virtual clock sets it.
    pub start_date: Option<std::time::SystemTime>,
    /// Whether a fault that the backend cannot inject is an error. Otherwise it is skipped. The
    /// caller sets this, not the plan.
    pub strict: bool,
    /// Gives a test command the terminal. The caller sets this too.
    pub foreground: Option<Arc<dyn Foreground>>,
    /// Sums up the load for whoever watches the run. The caller sets this too.
    pub meter: Option<load::LoadMeter>,
    /// Set for a trial, which replaces the phases.
    pub(crate) tap: Option<Tap>,
    /// The options of the run's request.
    pub options: RunOptions,
}

/// The settings of `[faults]` that apply while the faults are injected and checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultPolicy {
    /// Whether a fault without effect is dropped, instead of making the run `unknown`.
    pub optional: bool,
    /// Whether a fault that the backend cannot inject is an error.
    pub(crate) required: bool,
    /// How many nodes may be killed, paused or not yet ready again at once.
    pub max_down: Option<usize>,
    /// Whether drawn faults may leave no majority alive.
    pub beyond_quorum: bool,
}

impl FaultPolicy {
    pub(crate) fn from_plan(faults: &plan::Table<'_>) -> FaultPolicy {
        let is_set = |key| faults.get(key).unwrap_or(false);
        FaultPolicy {
            optional: is_set("optional"),
            required: is_set("required"),
            max_down: faults.get("max_down"),
            beyond_quorum: is_set("beyond_quorum"),
        }
    }
}

/// The settings of the oracles, which check the nodes after a run.
#[derive(Debug, Default)]
pub(crate) struct OracleSettings {
    pub log_patterns: Vec<regex::Regex>,
    pub command: Option<String>,
    pub command_timeout: Duration,
}

/// The runner's part of the fixture: generated data, snapshots, coverage and the build.
#[derive(Default)]
pub(crate) struct FixtureSettings {
    pub datasets: Vec<workload::records::Dataset>,
    /// The folder of `fixture.snapshots`.
    pub snapshots: Option<std::path::PathBuf>,
    /// Set while a snapshot is made: the run ends after the setup.
    pub stops_after_setup: bool,
    pub coverage: Option<crate::coverage::CoverageSettings>,
    pub build: Option<build::Build>,
}

impl RunPlan {
    /// One sentence for each dependency that this machine lacks. Other hosts are checked by the run.
    pub fn missing_here(&self) -> Vec<String> {
        if !self.backend.has_remote_nodes {
            let for_build = self.fixture.build.as_ref().and_then(|build| build.inputs().err());
            return self.system.missing().into_iter().chain(for_build).collect();
        }
        let missing = self.system.programs().missing_dependencies();
        missing.iter().map(|missing| format!("{} is missing; {}", missing.what, missing.hint)).collect()
    }

    /// Whether the calls and the nodes' threads are measured during the load.
    pub fn is_diagnosed(&self) -> bool {
        let is_wanted = self.checks.wants_diagnosis && self.execution.options.looks_for_bottleneck;
        self.load.is_sent && self.execution.tap.is_none() && (is_wanted || self.limits_calls())
    }

    /// The options of the load engine for the system at this site.
    pub fn engine_options(&self, site: &Site) -> EngineOptions {
        let settings = &self.load.client;
        let mut servers = self.system.servers(site);
        servers.transcript = self.execution.tap.as_ref().map(|tap| tap.transcript());
        servers.start_date = self.execution.start_date;
        if servers.endpoints.is_empty() && !self.load.is_sent {
            // The engine only keeps the time, but it needs an endpoint. Nothing can listen on port 0.
            servers.endpoints.push(([127, 0, 0, 1], 0).into());
            servers.hosts.push(String::new());
        }
        // Built in advance, because the engine's factory may not borrow the system.
        let groups = settings.connections.unwrap_or(settings.processes).min(settings.processes) as u32;
        let tapped = |client| if let Some(tap) = &self.execution.tap { tap.wrap(client) } else { client };
        let mut clients: Vec<_> =
            (0..groups).map(|group| Some(tapped(self.system.driver.client(group, &servers)))).collect();
        let make = move |group: usize| clients[group].take().expect("each group's client is made once");
        let extra = self.system.driver.extra_endpoints(&servers);
        let mut options = EngineOptions::new([servers.endpoints, extra].concat(), make);
        settings.apply(&mut options);
        options.connect_timeout += self.client_round_trip();
        options.seed = self.seed.derive("targets");
        options
    }

    /// Whether the plan wants final reads, probes and the comparison of replicas.
    pub(crate) fn checks_end(&self) -> bool {
        self.phases.final_reads || self.load.has_nothing_to_read
    }

    /// Whether the run may pass although the fault with this id had no effect.
    pub fn is_optional_fault(&self, id: u32) -> bool {
        self.schedule.fault_policy.optional
            || self.schedule.optional_faults.contains(&id)
            || self.schedule.faults.iter().any(|fault| fault.id == id && fault.spec.optional)
    }

    /// Creates the hooks of the extensions for a new run.
    pub(crate) fn start_hooks(&self) -> RunHooks {
        self.execution.hooks.start(self.extensions.hooks(&HookInput {
            settings: &self.extensions,
            seed: self.seed,
            testbed: self.backend.name,
            virtual_time: self.backend.virtual_time,
            shows_progress: !self.load.is_sent && self.execution.foreground.is_none(),
            settle: self.phases.settle,
            requires_recovery: self.checks.recovery.required,
            recovery_timeout: self.checks.recovery.timeout,
        }));
        self.execution.hooks.clone()
    }

    pub(crate) fn tests(&self) -> &[PlannedTest] {
        self.extensions.get::<Vec<PlannedTest>>().map_or(&[], Vec::as_slice)
    }

    /// Whether it has tests, which may request faults that are not in [`PlannedSchedule::faults`].
    pub fn may_request_faults(&self) -> bool {
        !self.tests().is_empty()
    }

    /// Whether an objective limits the calls between hosts.
    pub fn limits_calls(&self) -> bool {
        !self.checks.call_limits.is_empty()
    }

    /// Whether the nodes' files become a snapshot when they have stopped.
    pub fn makes_snapshot(&self) -> bool {
        self.settings.has("fixture.snapshots") && self.system.fixture.restore.is_none()
    }

    /// Whether a test runs beside the clients, and not in a service.
    pub fn has_local_tests(&self) -> bool {
        self.tests().iter().any(PlannedTest::is_local)
    }

    /// Whether the command line of each such test gets an address of the run, such as `{addr}`.
    pub fn local_tests_name_addresses(&self) -> bool {
        self.tests().iter().filter(|test| test.is_local()).all(PlannedTest::names_address)
    }

    /// The services in which its tests run.
    pub fn test_services(&self) -> Vec<&str> {
        self.tests().iter().flat_map(|test| &test.services).filter_map(Option::as_deref).collect()
    }

    /// Whether the load is the same all the time, so that a run may have more of it, or less.
    pub fn has_steady_load(&self) -> bool {
        let is_constant = match &self.load.profile {
            Profile::Open(arrivals) => !self.load.is_sent || matches!(arrivals.shape, workload::Shape::Constant { .. }),
            Profile::Closed { .. } => true,
        };
        // A template runs a number of commands, and then checks their work.
        let has_templates =
            self.tests().iter().any(|test| matches!(test.source, test_commands::TestSource::Templates { .. }));
        is_constant
            && !has_templates
            && self.load.shape == LoadShape::default()
            && self.schedule.admin.is_empty()
            && self.load.generator.sessions().is_none_or(|sessions| sessions.loads().is_empty())
            && !self.system.driver_properties().runs_jobs
    }

    /// The share of operations that may still fail when the system has recovered.
    pub fn recovered_error_share(&self) -> f64 {
        let share = |it: &Objective| if let Objective::ErrorShare(share) = it { Some(*share) } else { None };
        let of_objective = self.checks.objectives.iter().find_map(share);
        self.checks.recovery.error_share.or(of_objective).unwrap_or(measure::DEFAULT_ERROR_SHARE)
    }

    /// The longest round trip between the clients' region and a node.
    pub fn client_round_trip(&self) -> Duration {
        let latencies = NodeId::all(self.system.nodes())
            .filter_map(|node| Some(self.schedule.regions.as_ref()?.client_latency(node)));
        2 * latencies.max().unwrap_or_default()
    }

    /// The checker that runs during the load, if the plan wants one.
    pub fn online_checker(&self) -> Option<OnlineChecker> {
        self.checks.online.online.then(|| online_checker_for(self.load.workload, &self.checks.objectives)).flatten()
    }
}

/// How long each phase is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PhaseSettings {
    /// Load before measuring, without faults.
    pub warmup: Duration,
    /// Load with faults: what is measured.
    pub load: Duration,
    /// Quiet time after the heal, before the final reads.
    pub settle: Duration,
    /// Whether every key is read on every node at the end.
    pub final_reads: bool,
}

/// Whether the load may end before its time is over.
pub(crate) fn ends_by_count(shape: &LoadShape, generator: Option<&dyn Generator>) -> bool {
    let own_loads = generator.and_then(Generator::sessions).map_or(&[][..], |sessions| sessions.loads());
    shape.ends_by_count() || own_loads.iter().any(|load| load.shape.ends_by_count())
}

impl PhaseSettings {
    /// Warm-up, load and settle together.
    pub fn total(&self) -> Duration {
        self.warmup + self.load + self.settle
    }
}

/// How a run is checked while the load runs. The whole history is checked afterwards in any case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OnlineCheck {
    /// Whether the online checker runs.
    pub online: bool,
    /// Whether the first violation ends the run.
    pub stop: bool,
}

/// The name of the consistency model that the history is checked against.
pub(crate) fn model(objectives: &[Objective]) -> &str {
    let named = objectives.iter().find_map(|objective| match objective {
        Objective::Model(name) => Some(name.as_str()),
        _ => None,
    });
    named.unwrap_or(check::LINEARIZABLE.name)
}

/// The online checker of a workload; `None` if only whole histories of it can be checked.
pub(crate) fn online_checker_for(workload: &Workload, objectives: &[Objective]) -> Option<OnlineChecker> {
    let name = if workload.is_of_registers() { "register" } else { workload.name };
    OnlineChecker::for_workload(name, model(objectives))
}

/// The objective for a limit of the plan, of a step or of a transaction.
pub(crate) fn latency_objective(limit: &workload::LatencyLimit) -> Objective {
    match *limit {
        workload::LatencyLimit::Percentile(quantile, limit) => Objective::Latency(quantile, limit),
        workload::LatencyLimit::Mean(limit) => Objective::Mean(limit),
    }
}
