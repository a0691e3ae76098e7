//! The rule that the totals add up: everything that a plan asks for ends with a result, or is listed as not tested.
//!
//! The run has recorded the [items of its plan](crate::plan::items) before it began. The analysis strikes out those that
//! have a result, so an item that some part has silently skipped remains.

use std::collections::BTreeSet;

use report::RunResults;

use super::StoredRun;
use crate::plan::items::{LOAD, admin_name, fault_name};
use crate::run_folder::test_runs::TestRecord;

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
        let without_overtime = self.span().length().min(self.plan.phases.load);
        let by_time = self.plan.load.profile.due_by(without_overtime).unwrap_or_default();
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
