//! What `assize run` would report, although a search does not count it as a symptom:
//! above all, losses and missed recoveries.
//! The texts have nothing that differs between runs, so that a summary can count them.

use std::collections::BTreeSet;

use base::Time;
use base::units::show_duration;
use history::{ErrorKind, Operation, Phase};
use report::{Fault, Finding, FindingCategory, FindingKind, RecoveryState, RunResults, Series};
use run::record::RunRecord;
use runner::{EndRecord, MoveStop};

use crate::case::Case;
use crate::search_run::{Outcome, SearchRun};
use crate::space::BasePlan;

const ALLOWED_LOSS: &str = "acknowledged writes are lost, which `objectives.lost_writes` allows";
pub(crate) const SLOW_RECOVERY: &str = "the service had not recovered from a fault when the load ended";
/// In less time after a heal, one slow request can look like a missed recovery.
const MIN_WATCHED_SECONDS: f64 = 2.0;
/// A backlog shrinks if this many operations complete for each new one.
const CATCH_UP_FACTOR: f64 = 1.1;
/// A quicker answer is no sign of an overload.
const SLOW_ANSWER_SECONDS: f64 = 0.5;

/// The warnings of a run that has its outcome.
pub(super) fn collect(
    run: &SearchRun,
    plan: &BasePlan,
    results: &RunResults,
    record: &RunRecord,
    end: &EndRecord,
    operations: impl FnOnce() -> Vec<Operation>,
) -> BTreeSet<String> {
    let mut warnings = BTreeSet::from_iter(results.findings.iter().filter_map(|it| of_finding(it, run, results)));
    // A recording has no steady load that could recover.
    if is_down(run) || plan.api.has_recording {
        return warnings;
    }
    let load_start = Time(record.load_start_ns.unwrap_or(0)).seconds();
    let load_end = load_start + Time(record.load_length_ns).seconds();
    if run.case.has_moves() {
        warnings.extend(
            run.effects.moves.iter().any(|it| it.stop == Some(MoveStop::NoRecovery)).then(|| SLOW_RECOVERY.into()),
        );
    } else if stays_degraded(results, load_end)
        && !may_be_failing_over(&run.case, results, load_end)
        && !is_catching_up(&results.performance.series, load_end)
        && !only_dead_connections_fail(&operations(), &results.scope.faults, &plan.nodes.names, load_end)
    {
        warnings.insert(SLOW_RECOVERY.into());
    }
    // Any run waits for the nodes to settle, for a slow restart, and for lost writes.
    let usual_wait = plan.settle_ms_of(&run.case) as f64 / 1e3 + load_start;
    if let Some(limit) = plan.times.plain_recovery_timeout
        && run.outcome == Outcome::Passed
        && !results.scope.faults.is_empty()
        && !warnings.contains(ALLOWED_LOSS)
        && Time(end.ended_ns).seconds() > load_end + usual_wait + limit.as_secs_f64()
    {
        let limit = show_duration(limit);
        warnings.insert(format!(
            "the recovery took more than the {limit} that a plain run allows; to fail on that, set `recovery.timeout`"
        ));
    }
    warnings
}

fn of_finding(finding: &Finding, run: &SearchRun, results: &RunResults) -> Option<String> {
    match finding.kind {
        FindingKind::LostWrites => {
            let is_symptom = run.has_symptom(FindingKind::ModelViolated) || run.has_symptom(FindingKind::LostWrites);
            (!is_symptom).then(|| ALLOWED_LOSS.into())
        }
        // See `stays_degraded`.
        FindingKind::SlowRecovery => None,
        FindingKind::LoadEndsInFailures
        | FindingKind::RecoveryNotShown
        | FindingKind::FinalReadsFailed
        | FindingKind::NodeServesNoReads => {
            let is_reason = matches!(run.outcome, Outcome::Undecided(_)) && results.is_first_reason(finding);
            (!is_reason && !is_down(run)).then(|| finding.signature().text)
        }
        // Faults cause these in sound systems.
        FindingKind::Exception | FindingKind::NodeDown => None,
        kind if kind.category() == FindingCategory::Warning => Some(finding.signature().text),
        _ => (finding.is_failure() && run.symptoms().next().is_none()).then(|| finding.signature().text),
    }
}

/// Whether its failures already say that the system has stopped working.
fn is_down(run: &SearchRun) -> bool {
    run.failure
        .findings
        .iter()
        .any(|it| it.kind == FindingKind::NoRecovery || it.kind.category() == FindingCategory::Crash)
}

/// Whether the load has ended in an outage, or long after a heal that brought no recovery.
fn stays_degraded(results: &RunResults, load_end: f64) -> bool {
    let is_reported = results.findings.iter().any(|finding| finding.kind == FindingKind::SlowRecovery);
    let watched = load_end - results.scope.faults.iter().map(|fault| fault.end).fold(0.0, f64::max);
    let recoveries = results.scope.faults.iter().filter_map(|fault| fault.recovery.as_ref());
    let mut missed = recoveries.filter(|recovery| recovery.state == RecoveryState::NotRecovered);
    is_reported && (watched >= MIN_WATCHED_SECONDS || missed.any(|recovery| recovery.longest_gap_seconds >= watched))
}

fn may_be_failing_over(case: &Case, results: &RunResults, load_end: f64) -> bool {
    let is_recent =
        |ms: u64| results.scope.faults.iter().any(|it| load_end - it.end < ms as f64 / 1e3 + MIN_WATCHED_SECONDS);
    !case.has_moves() && case.failover_ms().is_some_and(is_recent)
}

/// Whether the load has ended with every operation answered, and a backlog that shrinks.
fn is_catching_up(series: &Series, load_end: f64) -> bool {
    let last = || series.windows.iter().filter(|window| window.start >= load_end - MIN_WATCHED_SECONDS);
    let asked: u64 = last().map(|window| window.asked).sum();
    let completed: u64 = last().map(|window| window.completed).sum();
    last().all(|window| window.answered == window.asked) && completed as f64 > CATCH_UP_FACTOR * asked as f64
}

/// Whether the last failures of the load are all disconnects from nodes that serve again after a power cut.
/// A cut closes no connection, so each idle one fails at its next request, which a light load sends much later.
fn only_dead_connections_fail(operations: &[Operation], faults: &[Fault], nodes: &[String], load_end: f64) -> bool {
    let since = |time: f64| operations.iter().filter(move |it| it.phase == Phase::Load && it.due.seconds() >= time);
    let is_served =
        |it: &Operation| it.completion.is_answer() && it.done.seconds() - it.due.seconds() < SLOW_ANSWER_SECONDS;
    let serves_after_cut = |index: usize| {
        let mut cuts = faults.iter().filter(|fault| fault.kind == "power-cut");
        let last_cut = nodes.get(index).and_then(|node| cuts.rfind(|cut| cut.nodes.contains(node)));
        last_cut.is_some_and(|cut| since(cut.end).any(|it| it.node.index() == index && is_served(it)))
    };
    let failures = Vec::from_iter(since(load_end - MIN_WATCHED_SECONDS).filter(|it| !is_served(it)));
    let failed_nodes = BTreeSet::from_iter(failures.iter().map(|it| it.node.index()));
    !failures.is_empty()
        && failures.iter().all(|it| it.completion.error == ErrorKind::Disconnected)
        && failed_nodes.into_iter().all(serves_after_cut)
}

#[cfg(test)]
mod tests {
    use history::{Completion, Request};

    use super::*;
    use crate::testing::{cluster, passed_run};

    /// The warnings of a run that has passed, and has had a fault from second 1 to 9 of 12.
    fn warnings(plan: &str, findings: &[FindingKind], recovered_at: f64, waited_seconds: u64) -> String {
        let recovery = report::Recovery {
            state: RecoveryState::Recovered,
            start: 1.0,
            seconds: Some(recovered_at - 1.0),
            ..Default::default()
        };
        let mut results = RunResults::default();
        results.findings.extend(findings.iter().copied().map(Finding::new));
        results.scope.faults.push(Fault { start: 1.0, end: 9.0, recovery: Some(recovery), ..Default::default() });
        let record = RunRecord { load_length_ns: 12_000_000_000, ..RunRecord::default() };
        let mut end = EndRecord::default();
        end.ended_ns = (12 + waited_seconds) * 1_000_000_000;
        String::from_iter(collect(&passed_run(), &cluster(plan), &results, &record, &end, Vec::new))
    }

    #[test]
    fn a_pass_names_its_losses_and_slow_recoveries() {
        assert_eq!(warnings("", &[FindingKind::LostWrites], 9.0, 0), ALLOWED_LOSS);
        assert_eq!(warnings("", &[FindingKind::SlowRecovery], 9.0, 0), SLOW_RECOVERY);
        assert_eq!(warnings("", &[FindingKind::Exception], 9.0, 0), "");
    }

    #[test]
    fn slow_requests_right_after_a_heal_are_no_missed_recovery() {
        let mut results = RunResults::default();
        results.findings.push(Finding::new(FindingKind::SlowRecovery));
        results.scope.faults.push(Fault { end: 9.0, ..Default::default() });
        assert_eq!([10.0, 12.0].map(|load_end| stays_degraded(&results, load_end)), [false, true]);
    }

    #[test]
    fn a_system_catches_up_only_if_it_answers_all_and_gains() {
        let catches_up = |(answered, completed)| {
            let window = report::Window { start: 11.0, asked: 20, answered, completed, ..Default::default() };
            is_catching_up(&Series { window_seconds: 1.0, windows: vec![window] }, 12.0)
        };
        assert_eq!([(20, 30), (20, 21), (10, 30)].map(catches_up), [true, false, false]);
    }

    #[test]
    fn a_connection_that_a_power_cut_has_ended_is_no_missed_recovery() {
        let is_excused = |kind: &str, completions: [Completion; 2]| {
            let time = Time(11_000_000_000);
            let operations = completions.map(|it| Operation::new(0, Request::read(0), (time, time), it));
            let nodes = ["n1".to_string()];
            let fault = Fault { kind: kind.into(), nodes: nodes.to_vec(), end: 9.0, ..Default::default() };
            only_dead_connections_fail(&operations, &[fault], &nodes, 12.0)
        };
        let ok = Completion::ok(1);
        let disconnected = Completion::fail(ErrorKind::Disconnected);
        assert!(is_excused("power-cut", [ok, disconnected]));
        assert!(!is_excused("kill", [ok, disconnected]));
        assert!(!is_excused("power-cut", [disconnected, disconnected]));
        assert!(!is_excused("power-cut", [ok, Completion::fail(ErrorKind::Timeout)]));
    }

    #[test]
    fn the_longer_timeout_of_a_search_hides_no_late_recovery() {
        assert!(warnings("", &[], 9.0, 55).contains("a plain run allows"));
        assert_eq!(warnings("recovery.timeout = '58s'", &[], 9.0, 55), "");
    }
}
