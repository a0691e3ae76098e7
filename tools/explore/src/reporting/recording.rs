//! What a search from a recording has tested and what not, from its ledger.

use std::collections::{BTreeMap, BTreeSet};

use api_workload::{TestEnd, TestLedger, TestName, UntestedWrite};
use serde::Serialize;

use crate::coverage::Coverage;
use crate::reporting::summary::{counted, listed};
use crate::space::BasePlan;
use crate::trial::Trial;

const MAX_LISTED: usize = 8;
const NO_TURN: &str = "it has had no turn. Search for longer, or go on with `--resume`";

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
    #[serde(skip_serializing_if = "Vec::is_empty")]
    untested_writes: Vec<UntestedWrite>,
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
    pub(crate) fn new(plan: &BasePlan, trials: &[Trial], coverage: &Coverage) -> RecordingSummary {
        if !plan.has_recording {
            return RecordingSummary::default();
        }
        let mut cleared_suspects = coverage.suspects.cleared();
        for (test, end) in coverage.api_ledger.ends() {
            if let TestEnd::Cleared { wrong } = end {
                cleared_suspects.insert(format!("step {test} with wrong {wrong}"));
            }
        }
        let mut ledger = coverage.api_ledger.clone();
        coverage.suspects.settle(&mut ledger);
        trials.iter().for_each(|trial| block_unfinished_tests(trial, &mut ledger));
        let races = Vec::from_iter(plan.api_pairs.iter().map(|pair| pair.test()));
        let faults = Vec::from_iter(plan.api_writes.iter().cloned().map(TestName::Faults));
        let mut count_lines = vec![count_line(&ledger, &races, "pairs")];
        count_lines.extend((!plan.kinds.is_empty()).then(|| count_line(&ledger, &faults, "writes with faults")));
        RecordingSummary {
            limits: ledger.limits().map(String::from).collect(),
            open_suspects: coverage.suspects.undecided(),
            open_descriptions: coverage.suspects.undecided_descriptions(),
            cleared_suspects,
            untested_writes: ledger.untested(&plan.api_pairs),
            test_ends: ledger.ends().map(|(test, end)| (test.into(), end.clone())).collect(),
            count_lines,
        }
    }

    /// Why the search cannot pass, for its headline.
    pub(crate) fn obstacle(&self) -> Option<String> {
        if !self.open_descriptions.is_empty() {
            let suspects = counted(self.open_descriptions.len(), "suspect");
            return Some(format!("{suspects} that no fresh run has decided"));
        }
        let first = self.unaccepted().next()?;
        let others = match self.unaccepted().count() - 1 {
            0 => " was".into(),
            more => format!(" and {more} more of the recorded writes were"),
        };
        Some(format!("`{}`{others} not tested: {}", first.name, first.reason.as_deref().unwrap_or(NO_TURN)))
    }

    /// For the headline of a search that has found a bug, and may have ended there.
    pub(crate) fn gaps(&self) -> Option<String> {
        match self.unaccepted().filter(|write| write.reason.is_some()).count() {
            0 => None,
            count => Some(format!("{} could not be tested in every way", counted(count, "recorded write"))),
        }
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = self.count_lines.clone();
        lines.extend(self.limits.iter().take(MAX_LISTED).map(|limit| format!("limit: {limit}")));
        lines.extend(self.cleared_suspects.iter().map(|it| format!("did not come again in a fresh run: {it}")));
        lines.extend(self.open_descriptions.iter().map(|it| format!("suspect, which `--resume` tries first: {it}")));
        let blocked = self.unaccepted().filter_map(|write| Some((&write.name, write.reason.as_ref()?)));
        lines.extend(blocked.take(MAX_LISTED).map(|(name, reason)| format!("not tested: `{name}`: {reason}")));
        let without_turn = self.unaccepted().filter(|write| write.reason.is_none());
        lines.extend(listed("no turn yet", without_turn.map(|write| write.name.clone())));
        let accepted = self.untested_writes.iter().filter(|write| write.is_accepted);
        lines.extend(listed("not tested, as the API file accepts", accepted.map(|write| write.name.clone())));
        if self.gaps().is_some() {
            let all = self.untested_writes.iter().filter(|write| write.is_accepted || write.reason.is_some());
            let names = Vec::from_iter(all.map(|write| write.name.clone()));
            lines.extend(lines_that_accept(&names));
        }
        lines
    }

    fn unaccepted(&self) -> impl Iterator<Item = &UntestedWrite> {
        self.untested_writes.iter().filter(|write| !write.is_accepted)
    }
}

/// A test whose run has broken off has had its turn, and may itself have broken the system.
fn block_unfinished_tests(trial: &Trial, ledger: &mut TestLedger) {
    let Some(why) = trial.undecided_reason() else { return };
    for steps in trial.case.tests() {
        let test = TestName::from_steps(&steps);
        if ledger.end_of(&test).is_none() {
            let reason = format!("its run has had no verdict: {why}");
            ledger.add(&test, TestEnd::Blocked { step: steps[0].clone(), reason });
        }
    }
}

/// Like `tested 5 of 9 pairs; the others: 3 impossible, 1 without a turn`.
fn count_line(ledger: &TestLedger, tests: &[TestName], noun: &str) -> String {
    let mut others = BTreeMap::<&str, usize>::new();
    for test in tests {
        let why = match ledger.end_of(test) {
            Some(end) if end.is_judged() => continue,
            Some(TestEnd::Impossible) => "impossible",
            Some(_) => "blocked",
            None => "without a turn",
        };
        *others.entry(why).or_default() += 1;
    }
    let tested = format!("tested {} of {} {noun}", tests.len() - others.values().sum::<usize>(), tests.len());
    let others = listed("the others", others.iter().map(|(why, count)| format!("{count} {why}")));
    Vec::from_iter([tested].into_iter().chain(others)).join("; ")
}

/// A terminal cuts a long line off, so then each name has its own.
fn lines_that_accept(names: &[String]) -> Vec<String> {
    const MAX_LINE_BYTES: usize = 300;
    let advice = |what: &str| format!("to accept that, save {what} as `api.toml`, and add `--har api.toml`:");
    let line = format!("  untested = {}", plan::toml_text::list(names));
    if line.len() <= MAX_LINE_BYTES {
        return vec![advice("this line"), line];
    }
    let items = names.iter().map(|name| format!("    {},", plan::toml_text::string(name)));
    [advice("these lines"), "  untested = [".into()].into_iter().chain(items).chain(["  ]".into()]).collect()
}
