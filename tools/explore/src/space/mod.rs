//! What the plan allows.
//!
//! - `read`: makes a [`BasePlan`], with its `failure_model` and what may change in its `load`.
//! - `learnt`: the same once its API is known, and whether its `application` is killed.
//! - `render`: the plain plan of a case.
//! - `restarts`: the upgrades of its schedule.
//! - `saved`: the case of a plan that is a saved failure.
//! - `role_names`: what people call its nodes.
//! - `stored`: whether a stored search had the same plan.

mod application;
mod failure_model;
mod learnt;
mod load;
mod read;
pub(crate) mod render;
mod restarts;
pub(crate) mod role_names;
mod saved;
mod stored;

use std::collections::BTreeMap;
use std::time::Duration;

use fault::{KnownFailure, SettingRange};
use virtual_backend::events::Occurrence;
use virtual_backend::versions;

use crate::case::{Case, DrawnFault};
use crate::kinds::{HOLD, Kind};
use crate::space::application::ApplicationKills;
use crate::space::load::WorkloadFreedom;
use crate::space::restarts::PlannedRestarts;
use crate::test_hold::TestHold;
use crate::thread_order::DrawnOrder;

/// A case has its own schedule.
const REPLACED_SETTINGS: [&str; 16] = [
    "faults.at",
    "faults.moves",
    "faults.random",
    "faults.only",
    "faults.seed",
    "phases.until",
    "check.stop",
    "api.pairs",
    "api.early_pairs",
    "api.calls",
    "api.restarts",
    "api.trial",
    versions::SETTING,
    DrawnOrder::SETTING,
    TestHold::SETTING,
    TestHold::STACKS_SETTING,
];

/// The user's plan, and the facts about it from which cases are drawn.
#[derive(Default)]
pub(crate) struct BasePlan {
    file: String,
    text: String,
    set: Vec<(String, String)>,
    /// The settings that every case gets.
    common: Vec<(String, String)>,
    pub name: String,
    pub is_traced: bool,
    /// Whether its workload is `api`, and the pairs and writes of that, the likeliest bugs first.
    pub has_api: bool,
    pub api_pairs: Vec<api_workload::RequestPair>,
    pub api_writes: Vec<String>,
    /// Whether those come from a recording, and whether each of its trials starts the system anew.
    pub has_recording: bool,
    pub starts_anew: bool,
    /// The text of its API file, if the plan says that nothing is to be learnt.
    pub known_api: Option<String>,
    /// What the run that has learnt the API has tested and found.
    pub learning: api_workload::LearningRecord,
    pub application_kills: ApplicationKills,
    /// Whether the system runs already.
    pub is_attached: bool,
    /// About settings that are probably unintended.
    pub warnings: Vec<String>,
    /// Set if the plan is a saved failure.
    pub saved_case: Option<Case>,
    /// `objectives.recovery`, which the plans of cases lack.
    pub recovery_objective: Option<Duration>,
    /// The `recovery.timeout` of a plain run, if cases get a longer one and wait for nothing else.
    pub plain_recovery_timeout: Option<Duration>,
    /// The `recovery.timeout` of cases, if they must serve a steady load again by then.
    pub timeout_under_load_ms: Option<u64>,
    /// The same for any load.
    pub recovery_timeout_ms: u64,
    /// Without the spared nodes.
    pub node_count: usize,
    /// The spared nodes: applications or proxies in front of the others.
    pub applications: Vec<String>,
    /// The nodes that get the requests of the workload, without the spared ones.
    pub load_targets: Vec<String>,
    /// The role or service of each node.
    pub roles: BTreeMap<String, String>,
    /// The nodes that faults may hit.
    pub targets: Vec<String>,
    /// Whether they come from `explore.nodes`.
    has_listed_nodes: bool,
    /// Whether the user has said in any way which nodes those are, or what they should survive.
    has_chosen_targets: bool,
    /// The nodes that serve the clients.
    endpoints: Vec<String>,
    /// If set, faults do not overlap.
    pub min_gap_ms: Option<u64>,
    pub has_leader: bool,
    /// The longest fault of its own schedule that has `failover = true`.
    pub scheduled_failover_ms: Option<u64>,
    /// By the index of a node.
    pub node_names: Vec<String>,
    pub kinds: Vec<Kind>,
    /// The names in `explore.faults`, each with the reason if it is not among those.
    pub listed_kinds: Vec<(&'static str, Option<&'static str>)>,
    /// What may stay untested in a pass: `untested` of the plan and of its API file.
    pub accepted_untested: Vec<String>,
    /// Those of them that are drawn only if one service turns out to use another.
    pub only_between_services: Vec<Kind>,
    pub restarts: PlannedRestarts,
    pub known_failures: Vec<KnownFailure>,
    /// Whether faults may hit a majority.
    pub beyond_quorum: bool,
    /// `faults.max_down` of its cases.
    pub max_down: Option<usize>,
    /// The names of the actions, for each target that has any.
    pub actions: BTreeMap<String, Vec<String>>,
    /// The setting that lowers the load, and its values from the highest load to the lowest.
    pub rate_setting: &'static str,
    pub lower_rates: Vec<String>,
    /// How many times the work of the first run another may need without any progress.
    pub budget_factor: u64,
    pub ranges: Vec<(String, SettingRange)>,
    /// Whether its system is a Compose project, whose first start is no part of the test.
    pub has_containers: bool,
    pub has_tests: bool,
    /// Whether it comes from `assize explore -- COMMAND`.
    pub is_for_command: bool,
    /// Whether the command of its nodes names no `{dir}`, so that all runs may use one folder.
    pub may_share_data: bool,
    /// The services in which test commands run.
    pub test_services: Vec<String>,
    /// The nodes whose addresses can change.
    pub movable_nodes: Vec<String>,
    pub may_take_shortcuts: bool,
    /// Why the search cannot choose `virtual.saved_start`, if it cannot.
    pub saved_start_obstacle: Option<&'static str>,
    /// Whether its first start may leave keys that are only in the memory of a Redis.
    pub may_fill_redis: bool,
    /// Whether the load is the same all the time, so that a run may have more of it, or less.
    pub has_steady_load: bool,
    /// False if it has only tests.
    pub has_load: bool,
    pub warmup_ms: u64,
    pub load_ms: u64,
    /// The end of the load phase that is free of faults.
    pub recover_ms: u64,
    pub settle_ms: u64,
    /// Whether the model lets replicas lag, so that final reads need them to have caught up.
    pub needs_convergence: bool,
    pub timeout_ms: u64,
    pub workload: WorkloadFreedom,
    pub has_preload: bool,
    /// Whether `virtual.disk` is `posix`.
    pub has_posix_disk: bool,
}

impl BasePlan {
    /// Whether the failure model has this kind.
    pub(crate) fn allows(&self, kind: Kind) -> bool {
        self.kinds.contains(&kind)
    }

    /// Whether some runs record their functions. Large programs pay for that at each start.
    pub(crate) fn records_functions(&self) -> bool {
        self.allows(&HOLD) || self.varies_only_tests()
    }

    /// Whether there is nothing to vary but the threads of a test command.
    pub(crate) fn varies_only_tests(&self) -> bool {
        self.is_for_command && self.kinds.is_empty()
    }

    /// Whether the drawn settings give runs different first starts.
    pub(crate) fn varies_first_start(&self) -> bool {
        let varies = |range: &SettingRange| !matches!(range, SettingRange::OneOf(values) if values.len() == 1);
        self.ranges.iter().any(|(setting, range)| runner::snapshot::depends_on(setting) && varies(range))
    }

    pub(crate) fn runs_tests(&self, node: &str) -> bool {
        self.test_services.iter().any(|service| service == node || self.roles.get(node) == Some(service))
    }

    /// Whether faults may hit any node.
    pub(crate) fn may_hit_all(&self) -> bool {
        self.targets.iter().filter(|node| !self.applications.contains(node)).count() >= self.node_count
    }

    /// Whether the failure model allows one more fault at this moment of a case's run.
    pub(crate) fn may_crash(&self, case: &Case, at: &Occurrence) -> bool {
        let mut earlier = case.faults.iter().filter(|fault| fault.from_start || Some(fault.at_ms) <= at.at_ms);
        // A late fault needs a longer load, in which those that wait for an event would wait longer.
        let (at_ms, load_ms) = (at.at_ms.unwrap_or(0), case.load_ms().unwrap_or(self.load_ms));
        let has_expired = |it: &DrawnFault| it.began_ms.is_none() && at_ms + it.lasts_ms + self.recover_ms >= load_ms;
        self.targets.contains(&at.node)
            && at_ms < load_ms
            && !earlier.clone().any(|fault| fault.trigger.is_some() && !fault.from_start && has_expired(fault))
            && earlier.all(|fault| self.min_gap_ms.is_none() && !fault.kind.is_exclusive())
    }

    /// Sets how long the nodes get to converge after a case's faults, if the model needs that.
    pub(crate) fn set_settle_time(&self, case: &mut Case) {
        if self.needs_convergence && !case.faults.is_empty() {
            case.settings.insert("phases.settle".into(), format!("{}ms", self.settle_ms_of(case)));
        }
    }

    pub(crate) fn settle_ms_of(&self, case: &Case) -> u64 {
        self.settle_ms + if self.needs_convergence { 2 * case.longest_fault_ms() } else { 0 }
    }
}

fn millis(span: Duration) -> u64 {
    span.as_millis() as u64
}
