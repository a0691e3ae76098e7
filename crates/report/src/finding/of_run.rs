//! The findings of a whole run: those that were reported, and those that its checks, faults and
//! objectives imply. So nothing keeps a run from passing without a finding that says why.

use std::collections::BTreeMap;

use super::{Finding, FindingKind};
use crate::{Anomaly, Check, Fault, Objective, ObjectiveStatus, Problem, RunResults, Untested, Verdict, checks};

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
    /// Like `findings`, but with the implied ones even if the run was stored without them.
    pub fn all_findings(&self) -> Vec<Finding> {
        let mut findings = self.findings.clone();
        findings.extend(self.implied_findings(&self.findings));
        findings
    }

    /// The findings that reports list under their problems.
    pub fn problem_findings(&self) -> impl Iterator<Item = &Finding> + Clone {
        self.findings.iter().filter(|finding| finding.is_problem())
    }

    /// The same as text, each with an id and the command that repeats the run.
    pub fn problems(&self) -> Vec<Problem> {
        let repeat = self.reproduction.repeat.first().map(|command| command.command.clone()).unwrap_or_default();
        let mut counts = BTreeMap::<String, usize>::new();
        let with_id = |problem: Problem| {
            let slug = slug(&problem.title);
            let count = counts.entry(slug.clone()).or_default();
            *count += 1;
            let id = if *count == 1 { slug } else { format!("{slug}-{count}") };
            Problem { id, repeat: repeat.clone(), ..problem }
        };
        self.problem_findings().map(Finding::to_problem).map(with_id).collect()
    }

    /// The counterexamples of the findings.
    pub fn anomalies(&self) -> impl Iterator<Item = &Anomaly> {
        self.findings.iter().filter_map(|finding| finding.counterexample.as_deref())
    }

    /// Whether a checker has found a counterexample.
    pub fn has_anomalies(&self) -> bool {
        self.anomalies().next().is_some()
    }

    /// Replaces the implied findings by those of the present checks, faults and objectives.
    pub(crate) fn update_implied_findings(&mut self) {
        self.findings.retain(|finding| !IMPLIED_KINDS.contains(&finding.kind));
        self.findings.extend(self.implied_findings(&self.findings));
    }

    /// The implied findings that are not among the known ones.
    fn implied_findings(&self, known: &[Finding]) -> Vec<Finding> {
        let of_checks = self.checks.iter().filter_map(|check| of_check(check, known));
        let of_faults = self.scope.faults.iter().filter_map(Fault::finding);
        let of_objectives = self.objectives_without_checks().filter_map(Objective::finding);
        let is_known = |new: &Finding| {
            known.iter().any(|it| it.kind == new.kind && it.fields == new.fields && it.detail == new.detail)
        };
        let of_untested = self.scope.untested.open().map(Untested::finding);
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

/// Turns a title into a stable id: its words, joined by hyphens.
fn slug(title: &str) -> String {
    let words = title.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.map(str::to_ascii_lowercase).collect::<Vec<_>>().join("-")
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
