//! The findings of a whole run: those that were reported, and those that its checks, faults and
//! objectives imply. So nothing keeps a run from passing without a finding that says why.

use super::{Finding, FindingKind};
use crate::{Check, Fault, Objective, ObjectiveStatus, RunResults, Untested, Verdict, checks};

const IMPLIED_KINDS: [FindingKind; 8] = [
    FindingKind::NotTested,
    FindingKind::ModelViolated,
    FindingKind::CheckFailed,
    FindingKind::CheckUndecided,
    FindingKind::AgentFailed,
    FindingKind::UnprovenFault,
    FindingKind::ObjectiveMissed,
    FindingKind::ObjectiveUndecided,
];

impl RunResults {
    /// Like `findings`, but also for the results of versions that had only text.
    pub fn all_findings(&self) -> Vec<Finding> {
        let mut findings = self.findings_from_text().unwrap_or_else(|| self.findings.clone());
        findings.extend(self.implied_findings(&findings));
        findings
    }

    /// The finding of each of `problems`, in the same order.
    pub fn problem_findings(&self) -> Vec<Finding> {
        let reported = || self.findings.iter().filter(|finding| finding.is_problem()).cloned().collect();
        let mut findings = self.findings_from_text().unwrap_or_else(reported);
        findings.truncate(self.problems.len());
        findings
    }

    /// Replaces the implied findings by those of the present checks, faults and objectives.
    pub(crate) fn update_implied_findings(&mut self) {
        self.findings.retain(|finding| !IMPLIED_KINDS.contains(&finding.kind));
        self.findings.extend(self.implied_findings(&self.findings));
    }

    /// The implied findings that are not among the known ones.
    fn implied_findings(&self, known: &[Finding]) -> Vec<Finding> {
        let of_checks = self.checks.iter().filter_map(|check| of_check(check, known));
        let of_faults = self.faults.iter().filter_map(Fault::finding);
        let of_objectives = self.objectives_without_checks().filter_map(Objective::finding);
        let is_known = |new: &Finding| known.iter().any(|it| it.kind == new.kind && it.sentence() == new.sentence());
        let of_untested = self.untested.open().map(Untested::finding);
        of_checks
            .chain(of_faults)
            .chain(of_objectives)
            .chain(of_untested)
            .filter(|finding| !is_known(finding))
            .collect()
    }
}

impl Finding {
    /// Whether it says that `objectives.lost_writes` was missed.
    pub fn misses_lost_writes(&self) -> bool {
        self.kind == FindingKind::ObjectiveMissed
            && self.field("objective") == Some(&measure::Objective::LostWrites(0).name())
    }
}

fn of_check(check: &Check, known: &[Finding]) -> Option<Finding> {
    let name = check.model.as_str();
    let is_explained = known.iter().any(|it| it.check == name && it.kind.category().verdict() == check.verdict);
    let finding = match check.verdict {
        Verdict::Valid => return None,
        Verdict::Invalid if check.operations > 0 => Finding::new(FindingKind::ModelViolated).with("model", name),
        _ if is_explained => return None,
        Verdict::Invalid => Finding::new(FindingKind::CheckFailed).with("check", name),
        Verdict::Unknown if name == checks::AGENTS => Finding::new(FindingKind::AgentFailed),
        Verdict::Unknown => Finding::new(FindingKind::CheckUndecided).with("check", name),
    };
    Some(Finding { check: name.into(), ..finding.with_detail(&check.reason) })
}

impl Fault {
    pub(crate) fn finding(&self) -> Option<Finding> {
        if self.proven {
            return None;
        }
        let finding = Finding::new(FindingKind::UnprovenFault).with("id", self.id);
        Some(finding.with("fault", &self.kind).with("target", &self.target))
    }
}

impl Objective {
    pub(crate) fn finding(&self) -> Option<Finding> {
        let finding = match self.standing {
            ObjectiveStatus::Met => return None,
            ObjectiveStatus::Unknown => Finding::new(FindingKind::ObjectiveUndecided),
            ObjectiveStatus::Missed => {
                Finding::new(FindingKind::ObjectiveMissed).with("measured", &self.measured).with("target", &self.target)
            }
        };
        Some(finding.with("objective", &self.name).with_detail(&self.reason))
    }
}
