//! Turns the counts of a load into a [`Measurement`]. From there on, objectives, error bars, notes and
//! the exit code are those of a run.

use diagnosis::{Bottleneck, Symptom};
use measure::{ClientStats, LoopMode, Measurement, Outcomes, Span};
use report::{Check, ErrorCount, NoteKind, RunResults, Verdict, checks};

use crate::{GRAPHQL_ERRORS, LoadObjective, LoadOutcome, LoadResults};

const USUAL_ERRORS: &str = "errors <= 1%";
const INTERRUPTED: &str = "the load was interrupted";

impl LoadOutcome {
    /// An error status counts as `fail`.
    pub(crate) fn measurement(&self) -> Measurement {
        let report = &self.report;
        let ok = self.good();
        let span = Span { start: base::Time::ZERO, end: base::Time::ZERO + report.lasted() };
        let mut measured = Measurement::new(Vec::new, span, &[], LoopMode::Closed);
        let info = report.counts.info;
        let total = report.counts.total();
        measured.outcomes = Outcomes { ok, fail: total.saturating_sub(ok + info), info, answered: ok };
        measured.latency = report.latency.clone();
        measured.service = report.service.clone();
        measured.asked_rate = report.offered_per_s();
        measured.achieved_rate = self.good_per_s();
        measured
    }
}

/// The results of a load, without its name and charts.
pub fn run_results(load: &LoadResults, objectives: &[LoadObjective]) -> RunResults {
    let outcome = &load.outcome;
    let report = &load.outcome.report;
    let mut results = RunResults::default();
    let measured = outcome.measurement();
    let mut clients: ClientStats = load.clients.clone();
    clients.error_bar = Some(report.error_bar());
    let is_unexpected_redirect =
        |status: &u16| matches!(status, 301..=303 | 307 | 308) && !outcome.expected_statuses.contains(status);
    let redirects = outcome.statuses.iter().filter(|(status, _)| is_unexpected_redirect(status));
    if let redirects @ 1.. = redirects.map(|(_, count)| count).sum() {
        let advice = "this measures the redirect, and not the page that it leads to".into();
        clients.incidents.insert(measure::Incident::UnfollowedRedirect.name().into(), (redirects, advice));
    }
    results.measured(&measured, &report.lateness, &report.trust());
    results.add_client_stats(&clients, &measured);
    results.add_request_times(&clients);
    let statuses = outcome.statuses.iter().filter(|(status, _)| !outcome.is_good(*status));
    let statuses = statuses.map(|(status, count)| {
        (if *status == GRAPHQL_ERRORS { "GraphQL errors".into() } else { format!("status {status}") }, *count)
    });
    let errors = statuses.chain(outcome.unanswered().map(|(kind, count)| (kind.to_string(), count)));
    results.breakdown.errors = errors.map(|(kind, count)| ErrorCount { kind, count }).collect();
    results.objectives = objectives.iter().map(|objective| objective.result(outcome)).collect();
    results.extras.load_agents = load.agents.clone();
    results.reasons = load.agents.missing_load();
    results.add_notes(NoteKind::Setup.notes(load.address_notes.clone()));
    if load.is_interrupted {
        results.reasons.push(INTERRUPTED.into());
        results.add_notes([NoteKind::Event.note(INTERRUPTED)]);
    }
    if !results.reasons.is_empty() {
        results.objectives.iter_mut().for_each(|objective| objective.standing = report::ObjectiveStatus::Unknown);
    }
    let has_failed = outcome.good() == 0 && results.reasons.is_empty();
    let (verdict, reason) = match outcome.good() {
        0 => (if has_failed { Verdict::Invalid } else { Verdict::Unknown }, "no request succeeded".into()),
        _ => (Verdict::Valid, String::new()),
    };
    results.checks.push(Check { model: checks::STEPS.into(), verdict, reason, ..Check::default() });
    if let Some(finding) = checks::unfollowed_redirects(&clients, report.counts.answered) {
        let mut findings = [finding];
        results.checks.push(Check::from_findings(checks::PAGES, &mut findings));
        results.findings.extend(findings);
    }
    if !objectives.iter().any(LoadObjective::limits_errors) {
        results.checks.extend(checks::streams_stay_open(&clients, "`--objective 'errors < 1%'`"));
        if outcome.good() > 0 && results.reasons.is_empty() {
            results.objectives.extend(too_many_errors(outcome));
        }
    }
    if results.reasons.is_empty() {
        results.performance.diagnosis.bottleneck = bottleneck(outcome, &measured, objectives);
    }
    results.conclude();
    results
}

/// The objective on errors that holds unless the user has one, if it is missed.
fn too_many_errors(outcome: &LoadOutcome) -> Option<report::Objective> {
    let result = LoadObjective::parse(USUAL_ERRORS).expect("it is an objective").result(outcome);
    let percent = (outcome.error_share() * 100.0).ceil();
    let mut reason = format!("to allow that, add `--objective 'errors <= {percent}%'`");
    if let Some((status, _)) =
        outcome.statuses.iter().find(|(status, _)| (400..GRAPHQL_ERRORS).contains(status) && !outcome.is_good(*status))
    {
        reason += &format!(", or `--expect-status {status}` if that is no error");
    }
    (result.standing == report::ObjectiveStatus::Missed).then_some(report::Objective { reason, ..result })
}

fn bottleneck(outcome: &LoadOutcome, measured: &Measurement, objectives: &[LoadObjective]) -> Option<Bottleneck> {
    let unmet = objectives.iter().filter(|objective| objective.status(outcome) != report::ObjectiveStatus::Met);
    let symptom = Symptom::from_objectives(unmet.map(|it| (&it.objective, measure::ObjectiveStatus::Missed)), false);
    diagnosis::bottleneck_from_clients(measured, &outcome.report.lateness, symptom)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// The rate of a load of ten seconds with 500 responses.
    fn achieved_rate(answered_in_time: u64, drained_ms: u64) -> f64 {
        let [ended, drained] = [10_000, drained_ms].map(|ms| base::Time::ZERO + Duration::from_millis(ms));
        let mut report = load::StageReport { ended, drained, answered_in_time, ..Default::default() };
        report.counts.answered = 500;
        LoadOutcome { report, statuses: vec![(200, 500)], bytes: 0, expected_statuses: Vec::new() }
            .measurement()
            .achieved_rate
    }

    #[test]
    fn a_backlog_lowers_the_rate_and_a_few_requests_in_flight_do_not() {
        assert_eq!(achieved_rate(400, 12_500), 40.0);
        assert_eq!(achieved_rate(497, 10_050), 50.0);
    }
}
