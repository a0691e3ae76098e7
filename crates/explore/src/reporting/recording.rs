//! What a search from a recording has tested, from its ledger.

use std::collections::{BTreeMap, BTreeSet};

use api::{TestEnd, TestLedger, TestName};
use serde::Serialize;

use crate::coverage::Coverage;
use crate::reporting::summary::{counted, listed};
use crate::search_run::SearchRun;
use crate::space::BasePlan;
use crate::strategies::request_calls;

const MAX_LISTED: usize = 8;

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct RecordingSummary {
    /// The steps that have had a wrong outcome after an undo, and no fresh run with a verdict.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    open_suspects: Vec<String>,
    #[serde(skip)]
    open_descriptions: BTreeSet<String>,
    /// What was wrong in the trials that were legal when they were sent anew.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    cleared_suspects: BTreeSet<String>,
    /// Those that were found, each with how it was reached.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    limits: Vec<String>,
    /// Each planned test that has had a turn.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    test_ends: BTreeMap<String, TestEnd>,
    #[serde(skip)]
    count_lines: Vec<String>,
}

impl RecordingSummary {
    pub(crate) fn new(plan: &BasePlan, runs: &[SearchRun], coverage: &Coverage) -> RecordingSummary {
        if !plan.api.has_recording {
            return RecordingSummary::default();
        }
        let mut cleared_suspects = coverage.suspects.cleared();
        for (test, end) in coverage.api_ledger.ends() {
            if let TestEnd::Cleared { wrong } = end {
                cleared_suspects.insert(format!("step {test} with wrong {wrong}"));
            }
        }
        // Another timing of the same test may have been confirmed.
        let found = BTreeSet::from_iter(runs.iter().flat_map(|run| &run.api.findings).map(|it| &it.location));
        cleared_suspects.retain(|description| !found.contains(description));
        let ledger = settled_ledger(runs, coverage);
        let races = Vec::from_iter(plan.api.pairs.iter().map(|pair| pair.test()));
        let faults =
            Vec::from_iter(request_calls::planned_writes(plan, coverage).into_iter().cloned().map(TestName::Faults));
        let mut count_lines = vec![count_line(&ledger, &races, "pairs")];
        count_lines.extend((!faults.is_empty()).then(|| count_line(&ledger, &faults, "writes with faults")));
        let share_of_fixes = Some(coverage.costs.share_of_fixes()).filter(|share| *share > 0.0);
        count_lines
            .extend(share_of_fixes.map(|share| format!("testing fixes took {:.0} % of the time", 100.0 * share)));
        RecordingSummary {
            limits: ledger.limits().map(String::from).collect(),
            open_suspects: coverage.suspects.undecided(),
            open_descriptions: coverage.suspects.undecided_descriptions(),
            cleared_suspects,
            test_ends: ledger.ends().map(|(test, end)| (test.into(), end.clone())).collect(),
            count_lines,
        }
    }

    /// Why the search cannot pass, for its headline.
    pub(crate) fn obstacle(&self) -> Option<String> {
        let count = self.open_descriptions.len();
        (count > 0).then(|| format!("{} that no fresh run has decided", counted(count, "suspect")))
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = self.count_lines.clone();
        lines.extend(self.limits.iter().take(MAX_LISTED).map(|limit| format!("limit: {limit}")));
        lines.extend(self.cleared_suspects.iter().map(|it| format!("did not come again in a fresh run: {it}")));
        lines.extend(self.open_descriptions.iter().map(|it| format!("suspect, which `--resume` tries first: {it}")));
        lines
    }
}

/// The ledger of all runs, with what the fresh runs have shown and with the tests that have broken off.
pub(super) fn settled_ledger(runs: &[SearchRun], coverage: &Coverage) -> TestLedger {
    let mut ledger = coverage.api_ledger.clone();
    coverage.suspects.settle(&mut ledger);
    runs.iter().for_each(|run| block_unfinished_tests(run, &mut ledger));
    ledger
}

/// A test whose run has broken off has had its turn, and may itself have broken the system.
fn block_unfinished_tests(run: &SearchRun, ledger: &mut TestLedger) {
    let Some(why) = run.undecided_reason() else { return };
    let races = run.case.pairs().into_iter().map(TestName::Race);
    for test in races.chain(run.case.broken_operations().into_iter().map(TestName::Faults)) {
        if ledger.end_of(&test).is_none() {
            let reason = format!("its run has had no verdict: {why}");
            ledger.add(&test, TestEnd::Blocked { step: test.operations()[0].clone(), reason });
        }
    }
}

/// Like `tested 5 of 9 pairs; the others: 3 impossible, 1 not reached`.
fn count_line(ledger: &TestLedger, tests: &[TestName], noun: &str) -> String {
    let mut others = BTreeMap::<&str, usize>::new();
    for test in tests {
        let why = match ledger.end_of(test) {
            Some(end) if end.is_judged() => continue,
            Some(TestEnd::Impossible) => "impossible",
            Some(TestEnd::Independent) => "independent",
            Some(_) => "blocked",
            None => "not reached",
        };
        *others.entry(why).or_default() += 1;
    }
    let tested = format!("tested {} of {} {noun}", tests.len() - others.values().sum::<usize>(), tests.len());
    let others = listed("the others", others.iter().map(|(why, count)| format!("{count} {why}")));
    Vec::from_iter([tested].into_iter().chain(others)).join("; ")
}
