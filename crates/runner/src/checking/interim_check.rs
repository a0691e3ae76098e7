//! Checks a run while its virtual time stands still. That may end the load, but gives no verdict.

use std::collections::BTreeMap;

use base::Time;
use history::History;

use crate::checking::history_check::HistoryChecker;
use crate::checking::operation_tally::OperationKind;
use crate::checking::oracles;
use crate::plan::RunPlan;
use crate::run_folder::folder::Folder;
use crate::run_folder::test_runs::{TestOutcome, TestRun};

/// The checks of a plan that need no finished run. Each call reads all records so far.
pub struct InterimCheck {
    checker: HistoryChecker,
    log_patterns: Vec<regex::Regex>,
    nodes: usize,
    has_steps: bool,
    /// That of the clients.
    timeout: std::time::Duration,
}

/// Fewer failures of one function or step may be chance.
const MIN_FAILURES: u64 = 3;

/// What a function, a step or a test command has achieved.
#[derive(Default)]
struct Attempts {
    has_ever_worked: bool,
    /// These two count since a heal.
    works: bool,
    failures: u64,
}

impl InterimCheck {
    /// The checks of this plan.
    pub fn from_plan(plan: &RunPlan) -> InterimCheck {
        InterimCheck {
            checker: HistoryChecker::from_plan(plan),
            log_patterns: plan.checks.oracles.log_patterns.clone(),
            nodes: plan.system.nodes(),
            timeout: plan.load.client.timeout,
            has_steps: !plan.load.generator.steps().is_empty(),
        }
    }

    /// Whether the history, a test, an assertion or a log shows a failure.
    pub fn has_failed(&self, folder: &Folder) -> bool {
        oracles::have_failed(&self.log_patterns, self.nodes, folder) || self.checker.finds_anomaly_so_far(folder.path())
    }

    /// Whether all work that has succeeded before does so again since a heal. `None` if too little
    /// has been tried.
    pub fn has_recovered(&self, folder: &Folder, healed: Time, now: Time) -> Option<bool> {
        let halfway = healed + now.since(healed) / 2;
        let mut operations = BTreeMap::<OperationKind, Attempts>::new();
        let mut hangs = false;
        for operation in History::open(folder.path()).unwrap_or_default().iter() {
            let is_pending = operation.done == Time::MAX;
            hangs |= is_pending && operation.sent < halfway && now.since(operation.sent) < self.timeout;
            let attempts =
                operations.entry(OperationKind::from_request(&operation.request, self.has_steps)).or_default();
            attempts.add(operation.completion.is_answer(), operation.sent >= healed);
        }
        let mut tests = BTreeMap::<String, Attempts>::new();
        for run in folder.read_lines::<TestRun>(TestRun::FILE) {
            tests.entry(run.command).or_default().add(run.outcome == TestOutcome::Passed, Time(run.start_ns) >= healed);
        }
        let all = || operations.values().chain(tests.values());
        let most_failures = all().filter(|it| it.has_ever_worked && !it.works).map(|it| it.failures).max().unwrap_or(0);
        match all().any(|attempts| attempts.works) {
            _ if most_failures >= MIN_FAILURES => Some(false),
            false if hangs => Some(false),
            true if most_failures == 0 => Some(true),
            _ => None,
        }
    }
}

impl Attempts {
    fn add(&mut self, has_succeeded: bool, is_after_heal: bool) {
        self.has_ever_worked |= has_succeeded;
        self.works |= has_succeeded && is_after_heal;
        self.failures += u64::from(!has_succeeded && is_after_heal);
    }
}
