//! The rule that the totals add up: everything that a plan asks for ends with a result, or is listed as not tested.
//!
//! [`planned_items`] takes the items from the plan before the run. The analysis strikes out those that have a result, so
//! an item that some part has silently skipped remains.

use std::collections::BTreeSet;

use measure::Objective;
use report::{RunResults, checks};
use workload::Profile;
use workload::scenario::Sessions;

use super::{StoredRun, steps};
use crate::plan::RunPlan;
use crate::plan::test_commands::TestSource;
use crate::run_folder::test_runs::TestRecord;

const LOAD: &str = "the requests that were due";

/// The names of everything that must have a result.
pub(crate) fn planned_items(plan: &RunPlan) -> Vec<String> {
    let mut items = Vec::from_iter(has_countable_load(plan).then(|| LOAD.to_string()));
    let faults = plan.schedule.faults.iter().filter(|fault| !plan.is_optional_fault(fault.id));
    items.extend(faults.map(|fault| fault_name(fault.id)));
    items.extend((1..=plan.schedule.admin.len()).map(admin_name));
    // Every plan has a model, even without a load.
    let objectives = plan.checks.objectives.iter().filter(|it| plan.load.is_sent || !matches!(it, Objective::Model(_)));
    items.extend(objectives.map(Objective::name));
    let transactions = plan.load.generator.sessions().map_or(&[][..], Sessions::transactions);
    for name in plan.load.generator.steps().iter().chain(transactions.iter().map(|it| &it.name)) {
        items.extend(name.objectives.iter().map(|it| steps::objective_name(&crate::plan::latency_objective(it), name)));
    }
    let commands = plan.tests().iter().filter(|test| !matches!(test.source, TestSource::Templates { .. }));
    items.extend(commands.map(|test| test.name.clone()));
    let oracles = &plan.checks.oracles;
    let own_checks = [
        (checks::TESTS, !plan.tests().is_empty()),
        (checks::LOG_PATTERNS, !oracles.log_patterns.is_empty()),
        (checks::DATA, oracles.command.is_some()),
    ];
    items.extend(own_checks.into_iter().filter(|(_, is_planned)| *is_planned).map(|(name, _)| name.into()));
    items
}

/// Whether a schedule says how many operations or iterations are due, and each of them sends a request.
fn has_countable_load(plan: &RunPlan) -> bool {
    let driver = plan.system.driver_properties();
    let is_scheduled = plan.load.is_sent && matches!(plan.load.profile, Profile::Open(_));
    let chooses_operations = driver.has_script || driver.runs_jobs || !plan.schedule.moves.is_empty();
    let always_sends = |sessions: &Sessions| {
        let is_certain = |key: u32| !sessions.schedule(key as usize).may_be_skipped();
        let names = plan.load.generator.steps();
        sessions.loads().is_empty() && steps::scenarios(&names).into_iter().all(|(_, mut keys)| keys.any(is_certain))
    };
    is_scheduled && !chooses_operations && plan.load.generator.sessions().is_none_or(always_sends)
}

fn fault_name(id: u32) -> String {
    format!("fault #{id}")
}

fn admin_name(number: usize) -> String {
    format!("admin operation {number}")
}

impl StoredRun {
    /// Lists the items without a result. A run that does not pass anyway may have ended before their turn.
    pub(super) fn check_totals(&self, results: &mut RunResults) {
        if results.exit_code != 0 {
            return;
        }
        let ended = self.items_with_result(results);
        results.scope.untested.add_remaining(self.record.planned_items.clone(), |item| ended.contains(item));
        results.scope.untested.accept(&self.plan.checks.accepted.untested);
        results.conclude();
    }

    fn items_with_result(&self, results: &RunResults) -> BTreeSet<String> {
        let mut items = BTreeSet::from_iter(self.has_all_requests(results).then(|| LOAD.to_string()));
        let scope = &results.scope;
        let faults = scope.faults.iter().map(|it| it.id).chain(scope.left_out.iter().map(|it| it.id));
        let optional = scope.dropped_faults.iter().chain(&self.plan.schedule.optional_faults).copied();
        items.extend(faults.chain(optional).map(fault_name));
        items.extend((1..=self.admin.len()).map(admin_name));
        items.extend(results.objectives.iter().map(|objective| objective.name.clone()));
        items.extend(results.checks.iter().map(|check| check.model.clone()));
        let tests: Vec<TestRecord> = self.folder.read_json(TestRecord::FILE).unwrap_or_default();
        items.extend(tests.into_iter().map(|test| test.name));
        items
    }

    /// Whether the history has as many operations or iterations as the schedule.
    fn has_all_requests(&self, results: &RunResults) -> bool {
        let by_time = self.plan.load.profile.due_by(self.span().length()).unwrap_or_default();
        let due = self.plan.load.shape.count.map_or(by_time, |count| by_time.min(count as f64));
        let recorded = match self.plan.load.generator.sessions() {
            Some(_) => results.breakdown.scenarios.iter().map(|scenario| scenario.begun).sum(),
            None => results.load.operations.total(),
        };
        // Poisson arrivals vary, the load starts a moment after its phase, and users may pause before their first step.
        let tolerance = 5.0 * due.sqrt() + 0.02 * due + self.plan.load.client.processes as f64;
        recorded as f64 >= due - tolerance
    }
}
