//! The usual causes of each kind of finding, and what to do next. Reports show this beside a finding,
//! and the reference page lists all of it.

use super::{Finding, FindingCategory, FindingKind};
use crate::RunResults;

mod anomalies;
mod run;

/// The texts are whole sentences, in which backticks enclose code.
pub(crate) struct Advice {
    pub kinds: &'static [FindingKind],
    pub causes: &'static str,
    pub next: &'static str,
}

pub(super) fn all() -> impl Iterator<Item = &'static Advice> {
    anomalies::ADVICE.iter().chain(run::ADVICE)
}

impl FindingKind {
    pub(crate) fn advice(self) -> Option<&'static Advice> {
        all().find(|advice| advice.kinds.contains(&self))
    }
}

impl RunResults {
    /// The first finding of each kind that keeps the run from passing, and that no problem explains.
    pub(crate) fn reasons_to_explain(&self) -> Vec<Finding> {
        if self.exit_code == 0 {
            return Vec::new();
        }
        let mut explained = Vec::from_iter(self.problem_findings().map(|finding| finding.kind));
        if self.has_anomalies() {
            explained.push(FindingKind::ModelViolated);
        }
        let mut reasons = Vec::new();
        for finding in self.all_findings() {
            let is_consequence = match finding.kind.category() {
                FindingCategory::Undecided => self.scope.cut_short && finding.kind != FindingKind::CutShort,
                _ => finding.misses_lost_writes(),
            };
            if !is_consequence && !explained.contains(&finding.kind) {
                explained.push(finding.kind);
                reasons.push(finding);
            }
        }
        reasons
    }
}

#[test]
fn every_kind_has_advice_once() {
    for kind in FindingKind::all() {
        assert_eq!(all().filter(|advice| advice.kinds.contains(&kind)).count(), 1, "{kind:?}");
    }
}
