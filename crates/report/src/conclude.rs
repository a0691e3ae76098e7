//! Derives the verdict and the exit code of a run from its checks, faults and objectives.

use crate::results::{Check, Fault, ObjectiveStatus, RunResults, Severity, Verdict};
use crate::{Finding, FindingKind, show};

impl RunResults {
    /// Sets the verdict, reasons and exit code from the checks, faults and objectives. Existing
    /// reasons are kept.
    ///
    /// - the verdict is the worst of the checks. It is at best `unknown` if there is no check, if a
    ///   fault has no evidence, if something was not tested, or if a reason was already set;
    /// - the exit code is 1 when the verdict is `invalid` or an objective was missed, else 2 when
    ///   the verdict or an objective is `unknown`, else 0;
    /// - a run that would pass is `unknown` if it has a finding that is more than minor.
    pub fn conclude(&mut self) {
        let mut verdict = self.checks.iter().map(|check| check.verdict).max().unwrap_or(Verdict::Unknown);
        if !self.reasons.is_empty() || self.scope.faults.iter().any(|fault| !fault.proven) {
            verdict = verdict.max(Verdict::Unknown);
        }
        let standing = self.objectives.iter().map(|objective| objective.standing).max().unwrap_or(ObjectiveStatus::Met);
        let of_objectives = match standing {
            ObjectiveStatus::Met => Verdict::Valid,
            ObjectiveStatus::Unknown => Verdict::Unknown,
            ObjectiveStatus::Missed => Verdict::Invalid,
        };
        self.verdict = self.scope.untested.verdict(verdict);
        self.update_implied_findings();
        if self.verdict.max(of_objectives) == Verdict::Valid {
            let problems = self.findings.iter().filter(|finding| finding.severity != Severity::Minor);
            self.reasons = problems.map(Finding::sentence).collect();
            self.verdict = if self.reasons.is_empty() { Verdict::Valid } else { Verdict::Unknown };
        }
        self.exit_code = self.verdict.max(of_objectives).exit_code();
        let mut reasons = self.reasons_of_checks();
        reasons.append(&mut self.reasons);
        reasons.extend(self.scope.faults.iter().filter_map(Fault::finding).map(|finding| finding.title()));
        reasons.extend(self.reasons_of_objectives());
        reasons.extend(self.scope.untested.open().map(|entry| entry.finding().sentence()));
        self.reasons = reasons;
    }

    /// The verdict as all outputs show it: `valid, without 1 of 3 faults, but 1 objective missed`.
    pub fn headline(&self) -> String {
        show::verdict(self)
    }

    /// Whether the first reason tells this finding.
    pub fn is_first_reason(&self, finding: &Finding) -> bool {
        self.failed_checks().first().is_none_or(|check| check.model == finding.check)
    }

    /// The reasons, for outputs that have another place for a measurement that cannot be trusted.
    pub(crate) fn reasons_without_distrust(&self) -> impl Iterator<Item = &String> {
        let distrust = self.reason_of_distrust();
        self.reasons.iter().filter(move |reason| Some(*reason) != distrust.as_ref())
    }

    fn reason_of_distrust(&self) -> Option<String> {
        let cause = &self.trust.untrusted_because;
        (!self.trust.trusted && !cause.is_empty()).then(|| format!("latency and rate cannot be trusted: {cause}"))
    }

    /// The checks that are not valid. The first one gives the headline.
    fn failed_checks(&self) -> Vec<&Check> {
        let mut failed = Vec::from_iter(self.checks.iter().filter(|check| check.verdict != Verdict::Valid));
        failed.sort_by_key(|check| (std::cmp::Reverse(check.verdict), check.model != crate::checks::FINISHED));
        failed
    }

    fn reasons_of_checks(&self) -> Vec<String> {
        if self.checks.is_empty() {
            return vec!["nothing was checked".into()];
        }
        let mut reasons = Vec::new();
        for check in self.failed_checks() {
            let model = &check.model;
            let reason = &check.reason;
            if crate::checks::is_evidence(model) {
                reasons.push(reason.clone());
                continue;
            }
            let anomaly = self.anomalies().find(|anomaly| anomaly.model == *model).map(|anomaly| &anomaly.title);
            let detail = if reason.is_empty() { anomaly } else { Some(reason) };
            let invalid = check.verdict == Verdict::Invalid;
            let is_model = check.operations > 0 || check.model == "linearizable";
            let how = match (invalid, is_model) {
                // `jepsen` names the checker of a workload, so "not jepsen" would make no sense.
                (true, true) if show::is_workload_rules(model) => "breaks the rules of its workload".to_string(),
                (false, true) if show::is_workload_rules(model) => {
                    "not known whether it keeps the rules of its workload".to_string()
                }
                (false, true) if model == "expected-answers" => "not known whether the answers are as expected".into(),
                (false, true) if !show::is_adjective(model) => format!("not known whether `{model}` holds"),
                (true, true) => format!("not {model}"),
                (false, true) => format!("not known whether it is {model}"),
                (true, false) => format!("`{model}` does not hold"),
                (false, false) => format!("not known whether `{model}` holds"),
            };
            reasons.push(match detail {
                Some(detail) if invalid && is_model => format!("{} ({how})", self.with_losses_first(detail)),
                Some(detail) => format!("{how}: {detail}"),
                None => how,
            });
        }
        reasons
    }

    /// A loss says more to most readers than the name of the anomaly by which it shows.
    fn with_losses_first(&self, anomalies: &str) -> String {
        let failure = |kind| self.findings.iter().find(|finding| finding.kind == kind && finding.is_failure());
        match failure(FindingKind::LostTasks).or_else(|| failure(FindingKind::LostWrites)) {
            Some(loss) => format!("{}; {anomalies}", loss.title()),
            None => anomalies.into(),
        }
    }

    fn reasons_of_objectives(&self) -> Vec<String> {
        let missed = self.objectives_without_checks().filter(|o| o.standing == ObjectiveStatus::Missed);
        let mut reasons: Vec<String> = missed.filter_map(|objective| Some(objective.finding()?.title())).collect();
        let unknown = self.objectives_without_checks().filter(|o| o.standing == ObjectiveStatus::Unknown);
        let unknown = Vec::from_iter(unknown);
        if !unknown.is_empty() && !self.scope.cut_short {
            let names = Vec::from_iter(unknown.iter().map(|objective| objective.name.as_str()));
            let undecided = || match &unknown[..] {
                [only] if !only.reason.is_empty() => {
                    format!("not known whether objectives are met: {}: {}", only.name, only.reason)
                }
                _ => format!("not known whether objectives are met: {}", names.join(", ")),
            };
            reasons.push(self.reason_of_distrust().unwrap_or_else(undecided));
        }
        reasons
    }
}
