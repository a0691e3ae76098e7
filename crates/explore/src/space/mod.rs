//! What the plan allows.
//!
//! - `read`: makes a [`BasePlan`]. Its parts are `nodes`, `failure_model`, `testbed`, `load`, `times` and `api`.
//! - `learnt`: the same once its API is known, and whether its `application` is killed.
//! - `render`: the plain plan of a case.
//! - `restarts`: the upgrades of its schedule.
//! - `saved`: the case of a plan that is a saved failure.
//! - `role_names`: what people call its nodes.
//! - `stored`: whether a stored search had the same plan.

mod api;
mod application;
mod failure_model;
mod learnt;
mod load;
mod nodes;
mod read;
pub(crate) mod render;
mod restarts;
pub(crate) mod role_names;
mod saved;
mod stored;
mod testbed;
mod times;

use std::time::Duration;

use fault::{KnownFailure, SettingRange};
use virtual_backend::events::Occurrence;
use virtual_backend::versions;

use crate::case::{Case, DrawnFault};
use crate::kinds::{HOLD, Kind};
use crate::test_hold::TestHold;
use crate::thread_order::DrawnOrder;

pub(crate) use api::PlanApi;
pub(crate) use failure_model::FailureModel;
pub(crate) use load::PlanLoad;
pub(crate) use nodes::PlanNodes;
pub(crate) use testbed::PlanTestbed;
pub(crate) use times::PlanTimes;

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
pub(crate) struct BasePlan {
    source: PlanText,
    pub name: String,
    pub nodes: PlanNodes,
    pub faults: FailureModel,
    pub testbed: PlanTestbed,
    pub load: PlanLoad,
    pub times: PlanTimes,
    pub api: PlanApi,
    /// The settings that the search may vary, each with its values.
    pub ranges: Vec<(String, SettingRange)>,
    pub known_failures: Vec<KnownFailure>,
    /// What may stay untested in a pass: `untested` of the plan and of its API file.
    pub accepted_untested: Vec<String>,
    /// Set if the plan is a saved failure.
    pub saved_case: Option<Case>,
    /// About settings that are probably unintended.
    pub warnings: Vec<String>,
}

/// The plan as the user has written it, from which the plans of cases are made.
struct PlanText {
    file: String,
    text: String,
    set: Vec<(String, String)>,
    /// The settings that every case gets.
    common: Vec<(String, String)>,
}

impl BasePlan {
    /// Whether the failure model has this kind.
    pub(crate) fn allows(&self, kind: Kind) -> bool {
        self.faults.kinds.contains(&kind)
    }

    /// Whether some runs record their functions. Large programs pay for that at each start.
    pub(crate) fn records_functions(&self) -> bool {
        self.allows(&HOLD) || self.varies_only_tests()
    }

    /// Whether there is nothing to vary but the threads of a test command.
    pub(crate) fn varies_only_tests(&self) -> bool {
        self.testbed.is_for_command && self.faults.kinds.is_empty()
    }

    /// Whether the drawn settings give runs different first starts.
    pub(crate) fn varies_first_start(&self) -> bool {
        let varies = |range: &SettingRange| !matches!(range, SettingRange::OneOf(values) if values.len() == 1);
        self.ranges.iter().any(|(setting, range)| runner::snapshot::depends_on(setting) && varies(range))
    }

    /// Whether the failure model allows one more fault at this moment of a case's run.
    pub(crate) fn may_crash(&self, case: &Case, at: &Occurrence) -> bool {
        let mut earlier = case.faults.iter().filter(|fault| fault.from_start || Some(fault.at_ms) <= at.at_ms);
        // A late fault needs a longer load, in which those that wait for an event would wait longer.
        let at_ms = at.at_ms.unwrap_or(0);
        let load_ms = case.load_ms().unwrap_or(self.times.load_ms);
        let has_expired =
            |it: &DrawnFault| it.began_ms.is_none() && at_ms + it.lasts_ms + self.times.recover_ms >= load_ms;
        self.nodes.targets.contains(&at.node)
            && at_ms < load_ms
            && !earlier.clone().any(|fault| fault.trigger.is_some() && !fault.from_start && has_expired(fault))
            && earlier.all(|fault| self.faults.min_gap_ms.is_none() && !fault.kind.is_exclusive())
    }

    /// Sets how long the nodes get to converge after a case's faults, if the model needs that.
    pub(crate) fn set_settle_time(&self, case: &mut Case) {
        if self.load.needs_convergence && !case.faults.is_empty() {
            case.settings.insert("phases.settle".into(), format!("{}ms", self.settle_ms_of(case)));
        }
    }

    pub(crate) fn settle_ms_of(&self, case: &Case) -> u64 {
        self.times.settle_ms + if self.load.needs_convergence { 2 * case.longest_fault_ms() } else { 0 }
    }
}

fn millis(span: Duration) -> u64 {
    span.as_millis() as u64
}
