//! The suspects of a recording, and what their fresh runs have shown.

use std::collections::BTreeSet;

use api::{ApiSuspect, TestEnd, TestLedger, TestName};

use crate::case::Case;
use crate::search_run::SearchRun;

/// After so many fresh runs of one test without the bug, it is taken for an effect of the undo. After as many
/// without a verdict, only `--resume` tries it again.
const MAX_TRIES_PER_TEST: usize = 2;

#[derive(Default)]
pub(crate) struct SuspectList(Vec<Entry>);

struct Entry {
    suspect: ApiSuspect,
    state: SuspectState,
    /// Its fresh runs that had no verdict.
    undecided_runs: usize,
}

#[derive(Clone, Copy, PartialEq)]
enum SuspectState {
    Open,
    Running,
    Confirmed,
    Cleared,
}

impl SuspectList {
    /// The one to confirm next. It is the first of its likely cause, if any is.
    pub(crate) fn next(&self) -> Option<&ApiSuspect> {
        let is_due = |entry: &&Entry| {
            let undecided_runs: usize = self.twins(&entry.suspect).map(|twin| twin.undecided_runs).sum();
            undecided_runs < MAX_TRIES_PER_TEST && !self.is_explained(&entry.suspect, SuspectState::Running)
        };
        let has_tried_cause = |suspect: &ApiSuspect| {
            let is_tried = |other: &&Entry| other.state != SuspectState::Open || other.undecided_runs > 0;
            self.0.iter().filter(is_tried).any(|other| !other.suspect.views.is_disjoint(&suspect.views))
        };
        let due = self.unsettled().filter(|entry| entry.state == SuspectState::Open).filter(is_due);
        due.map(|entry| &entry.suspect).min_by_key(|suspect| (has_tried_cause(suspect), suspect.rank()))
    }

    /// Those that are neither confirmed nor cleared, in words.
    pub(crate) fn undecided(&self) -> Vec<String> {
        Vec::from_iter(BTreeSet::from_iter(self.unsettled().map(|entry| entry.suspect.operations.join(" beside "))))
    }

    /// What was wrong with each of those.
    pub(crate) fn undecided_descriptions(&self) -> BTreeSet<String> {
        self.unsettled().map(|entry| describe(&entry.suspect)).collect()
    }

    pub(crate) fn cleared(&self) -> BTreeSet<String> {
        self.0.iter().filter(|entry| entry.state == SuspectState::Cleared).map(|it| describe(&it.suspect)).collect()
    }

    /// Gives those whose fresh runs had no verdict new ones.
    pub(crate) fn reopen(&mut self) {
        self.0.iter_mut().for_each(|entry| entry.undecided_runs = 0);
    }

    /// Ends the tests whose suspects are all settled.
    pub(crate) fn settle(&self, ledger: &mut TestLedger) {
        for Entry { suspect, .. } in &self.0 {
            let test = TestName::from_steps(&suspect.operations);
            if self.is_explained(suspect, SuspectState::Confirmed) {
                ledger.add(&test, TestEnd::Failed);
            } else if self.unsettled().all(|open| open.suspect.operations != suspect.operations) {
                let wrong = Vec::from_iter(suspect.views.iter().cloned()).join(", ");
                ledger.add(&test, TestEnd::Cleared { wrong });
            }
        }
    }

    /// Returns those that are the first of their likely cause, in words.
    pub(crate) fn add_suspects(&mut self, suspects: &[ApiSuspect]) -> Vec<String> {
        let mut news = Vec::new();
        for suspect in suspects {
            if self.0.iter().any(|known| known.suspect == *suspect) {
                continue;
            }
            if !self.0.iter().any(|known| known.suspect.explains(suspect)) {
                news.push(describe(suspect));
            }
            self.0.push(Entry { suspect: suspect.clone(), state: SuspectState::Open, undecided_runs: 0 });
        }
        news
    }

    pub(super) fn count_draws(&mut self, case: &Case) {
        self.entries_of(case).for_each(|entry| entry.state = SuspectState::Running);
    }

    /// A run that could not send or judge its suspect decides nothing.
    pub(super) fn add(&mut self, run: &SearchRun) {
        for entry in self.entries_of(&run.case) {
            entry.state = if !run.api.findings.is_empty() {
                SuspectState::Confirmed
            } else if run.api.has_cleared_suspect {
                SuspectState::Cleared
            } else {
                entry.undecided_runs += 1;
                SuspectState::Open
            };
        }
        self.add_suspects(&run.api.suspects);
    }

    fn unsettled(&self) -> impl Iterator<Item = &Entry> {
        self.0.iter().filter(|Entry { suspect, state, .. }| {
            let cleared_twins = self.twins(suspect).filter(|twin| twin.state == SuspectState::Cleared).count();
            let is_cleared = *state == SuspectState::Cleared || cleared_twins >= MAX_TRIES_PER_TEST;
            !is_cleared && !self.is_explained(suspect, SuspectState::Confirmed)
        })
    }

    fn entries_of<'a>(&'a mut self, case: &'a Case) -> impl Iterator<Item = &'a mut Entry> {
        self.0.iter_mut().filter(|entry| case.is_for_suspect(&entry.suspect))
    }

    /// Those of the same test with the same wrong views, among them itself.
    fn twins<'a>(&'a self, suspect: &'a ApiSuspect) -> impl Iterator<Item = &'a Entry> {
        self.0.iter().filter(|it| it.suspect.operations == suspect.operations && it.suspect.views == suspect.views)
    }

    fn is_explained(&self, suspect: &ApiSuspect, by: SuspectState) -> bool {
        self.0.iter().any(|other| other.state == by && other.suspect.explains(suspect))
    }
}

fn describe(suspect: &ApiSuspect) -> String {
    if suspect.description.is_empty() { suspect.operations.join(" beside ") } else { suspect.description.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::search_run::Outcome;

    #[test]
    fn a_bug_gets_fresh_runs_until_one_confirms_it_or_two_of_each_test_do_not() {
        let suspect = |(step, trial): (&str, &str)| {
            let mut suspect = ApiSuspect { operations: vec![step.into(); 2], ..ApiSuspect::default() };
            suspect.views.insert("new orders".into());
            suspect.trial = trial.into();
            suspect
        };
        let suspects = [("1 buy", "a"), ("1 buy", "b"), ("1 buy", "c"), ("2 buy", "a")].map(suspect);
        let cleared = TestEnd::Cleared { wrong: "new orders".into() };
        // What each fresh run shows; how many there are, how many tests stay undecided, and their end.
        for (findings, has_cleared_suspect, expected) in
            [(1, false, (1, 0, Some(TestEnd::Failed))), (0, true, (3, 0, Some(cleared))), (0, false, (4, 2, None))]
        {
            let mut list = SuspectList::default();
            assert_eq!(list.add_suspects(&suspects), ["1 buy beside 1 buy"]);
            let mut runs = 0;
            while let Some(next) = list.next() {
                let mut case = Case::default();
                case.set_suspect(next);
                list.count_draws(&case);
                assert!(list.next().is_none());
                let api_findings = vec![Default::default(); findings];
                let mut fresh = SearchRun::new(case, Outcome::Passed);
                fresh.api.findings = api_findings;
                fresh.api.has_cleared_suspect = has_cleared_suspect;
                list.add(&fresh);
                runs += 1;
            }
            let mut ledger = TestLedger::default();
            list.settle(&mut ledger);
            let end = ledger.end_of(&TestName::from_steps(&suspects[3].operations)).cloned();
            assert_eq!((runs, list.undecided().len(), end), expected);
        }
    }
}
