//! The part of a search's summary that says where its time went.

use std::collections::BTreeMap;

use serde::Serialize;

use super::listed;
use crate::coverage::Coverage;
use crate::search_run::SearchRun;
use crate::space::BasePlan;
use crate::space::role_names::RoleNames;

/// The time and the system calls of all runs.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct CostSummary {
    /// The sum of the runs' times. A run in virtual time uses one core.
    pub run_seconds: f64,
    /// Where that time went, as far as the runs have recorded it.
    seconds_by_part: BTreeMap<String, f64>,
    /// The system calls of each node, and of the programs beside the `clients`.
    calls_by_node: BTreeMap<String, u64>,
    #[serde(skip)]
    names: RoleNames,
    /// What could be changed to make the search faster.
    hints: Vec<String>,
}

impl CostSummary {
    pub(super) fn new(plan: &BasePlan, runs: &[SearchRun], coverage: &Coverage) -> CostSummary {
        CostSummary {
            // An empty `sum` would be printed as -0.0.
            run_seconds: runs.iter().fold(0.0, |sum, run| sum + run.seconds),
            seconds_by_part: coverage.costs.seconds_by_part(),
            calls_by_node: coverage.costs.calls_by_node(),
            names: RoleNames::from_nodes(&plan.nodes),
            hints: coverage.costs.hints(plan),
        }
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let seconds = self.seconds_by_part.iter().map(|(part, seconds)| (part.clone(), *seconds));
        let mut lines = Vec::from_iter(listed("time", percentages(seconds)));
        if self.calls_by_node.values().filter(|calls| **calls > 0).count() > 1 {
            let calls = self.calls_by_node.iter().map(|(node, calls)| (self.names.node(node), *calls as f64));
            lines.extend(listed("system calls", percentages(calls)));
        }
        lines.extend(self.hints.iter().map(|hint| format!("hint: {hint}")));
        lines
    }
}

/// Each name with its share, like `boot 12 %`, the largest first. Those below 1 % are left out.
fn percentages(amounts: impl Iterator<Item = (String, f64)>) -> impl Iterator<Item = String> {
    let mut amounts = Vec::from_iter(amounts);
    let percent = amounts.iter().map(|(_, amount)| amount).sum::<f64>() / 100.0;
    amounts.retain(|(_, amount)| *amount >= percent);
    amounts.sort_by(|(_, a), (_, b)| b.total_cmp(a));
    amounts.into_iter().map(move |(name, amount)| format!("{name} {:.0} %", amount / percent))
}
