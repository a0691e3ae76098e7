//! The suspects of a recording, and what their fresh runs have shown.

use std::collections::BTreeSet;

use api_workload::ApiSuspect;

use crate::case::Case;
use crate::trial::Trial;

/// After so many fresh runs without the bug, it is taken for an effect of the undo.
const MAX_TRIES_PER_BUG: usize = 2;

#[derive(Default)]
pub(crate) struct SuspectList(Vec<(ApiSuspect, SuspectState)>);

#[derive(Clone, Copy, PartialEq)]
enum SuspectState {
    Open,
    Running,
    Confirmed,
    Cleared,
    /// Its fresh run had no verdict.
    Undecided,
}

impl SuspectList {
    /// The one to confirm next.
    pub(crate) fn next(&self) -> Option<&ApiSuspect> {
        let is_idle = |suspect: &&ApiSuspect| self.count_like(suspect, SuspectState::Running) == 0;
        let due = self.unsettled().filter(|(_, state)| *state == SuspectState::Open).map(|(suspect, _)| suspect);
        due.filter(is_idle).min_by_key(|suspect| suspect.rank())
    }

    /// Those that are neither confirmed nor cleared, by their steps.
    pub(crate) fn undecided(&self) -> Vec<String> {
        Vec::from_iter(BTreeSet::from_iter(self.unsettled().map(|(suspect, _)| suspect.operations.join(" beside "))))
    }

    /// Gives those whose fresh run had no verdict another.
    pub(crate) fn reopen(&mut self) {
        let undecided = self.0.iter_mut().filter(|(_, state)| *state == SuspectState::Undecided);
        undecided.for_each(|(_, state)| *state = SuspectState::Open);
    }

    fn unsettled(&self) -> impl Iterator<Item = &(ApiSuspect, SuspectState)> {
        self.0.iter().filter(|(suspect, state)| {
            let is_cleared =
                *state == SuspectState::Cleared || self.count_like(suspect, SuspectState::Cleared) >= MAX_TRIES_PER_BUG;
            !is_cleared && self.count_like(suspect, SuspectState::Confirmed) == 0
        })
    }

    pub(crate) fn cleared(&self) -> usize {
        self.0.iter().filter(|(_, state)| *state == SuspectState::Cleared).count()
    }

    pub(super) fn count_draws(&mut self, case: &Case) {
        self.set_state(case, SuspectState::Running);
    }

    pub(super) fn add(&mut self, trial: &Trial) {
        let state = match (trial.api_findings.is_empty(), trial.has_verdict()) {
            (false, _) => SuspectState::Confirmed,
            (true, true) => SuspectState::Cleared,
            (true, false) => SuspectState::Undecided,
        };
        self.set_state(&trial.case, state);
        for suspect in &trial.api_suspects {
            if self.0.iter().all(|(known, _)| known != suspect) {
                self.0.push((suspect.clone(), SuspectState::Open));
            }
        }
    }

    fn set_state(&mut self, case: &Case, new: SuspectState) {
        self.0.iter_mut().filter(|(suspect, _)| case.is_for_suspect(suspect)).for_each(|(_, state)| *state = new);
    }

    fn count_like(&self, suspect: &ApiSuspect, wanted: SuspectState) -> usize {
        self.0.iter().filter(|(other, state)| *state == wanted && other.explains(suspect)).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial::Outcome;

    #[test]
    fn a_bug_gets_fresh_runs_until_one_confirms_it_or_two_do_not() {
        let suspect = |trial: &str| {
            let mut suspect = ApiSuspect::default();
            suspect.operations = vec!["1 buy".into(); 2];
            suspect.views.insert("new orders".into());
            suspect.trial = trial.into();
            suspect
        };
        // The outcome and the findings of each fresh run; how many there are, and how many suspects stay undecided.
        for (outcome, findings, expected) in [
            (Outcome::Failed(Default::default()), 1, (1, 0)),
            (Outcome::Passed, 0, (2, 0)),
            (Outcome::Error("killed".into()), 0, (3, 1)),
        ] {
            let mut list = SuspectList::default();
            let api_suspects = ["a", "b", "c"].map(suspect).into();
            list.add(&Trial { api_suspects, ..Trial::new(Case::default(), Outcome::Passed) });
            let mut runs = 0;
            while let Some(next) = list.next() {
                let mut case = Case::default();
                case.set_suspect(next);
                list.count_draws(&case);
                assert!(list.next().is_none());
                list.add(&Trial {
                    api_findings: vec![Default::default(); findings],
                    ..Trial::new(case, outcome.clone())
                });
                runs += 1;
            }
            assert_eq!((runs, list.undecided().len()), expected);
        }
    }
}
