//! Decides whether a system sustained the rate of a run. That is one step of the search for its
//! capacity (`assize capacity`).

use measure::Objective;
use measure::capacity::{RateAttempt, RateOutcome};
use report::{LatencyUs, Micros, ObjectiveStatus, RunResults, Verdict};

use runner::TOO_FEW_CLIENTS;

#[doc(hidden)]
pub use crate::compat::capacity_aliases::*;

/// Evaluates a run at this rate against the objectives of its plan.
pub fn evaluate(rate: f64, objectives: &[Objective], results: &RunResults) -> RateAttempt {
    let p99 = results.latency_us.p99.filter(|_| results.trusted);
    RateAttempt {
        rate,
        outcome: outcome(objectives, results),
        invalid: results.verdict == Verdict::Invalid,
        achieved: results.rate.achieved,
        p99_us: p99.map(|p99| p99.finite().unwrap_or(f64::INFINITY)),
    }
}

fn outcome(objectives: &[Objective], results: &RunResults) -> RateOutcome {
    let broken = (results.verdict == Verdict::Invalid).then(|| with_reason("invalid", results));
    let missed = broken.into_iter().chain(missed(objectives, results)).chain(falls_behind(results));
    let missed: Vec<String> = missed.collect();
    if !missed.is_empty() {
        let clients = results.notes.iter().filter(|note| note.starts_with(TOO_FEW_CLIENTS)).cloned();
        return RateOutcome::Failed(missed.into_iter().chain(clients).collect::<Vec<_>>().join("; "));
    }
    let open =
        results.objectives.iter().find(|it| it.standing == ObjectiveStatus::Unknown && !is_rate_objective(&it.name));
    match (results.verdict, open) {
        (Verdict::Valid, None) => RateOutcome::Passed,
        (Verdict::Valid, Some(open)) => RateOutcome::Undecided(format!("{}: {}", open.name, open.reason)),
        _ => RateOutcome::Undecided(with_reason("unknown", results)),
    }
}

fn with_reason(verdict: &str, results: &RunResults) -> String {
    results.reasons.first().map_or(verdict.to_string(), |reason| format!("{verdict}: {reason}"))
}

/// A run below the rate objective cannot meet it, however fast the system is. So that objective is
/// compared with the capacity that was found, not with single runs.
fn is_rate_objective(name: &str) -> bool {
    name == Objective::Rate(0.0).name()
}

/// Each objective that the run has missed, and by how much.
fn missed(objectives: &[Objective], results: &RunResults) -> Vec<String> {
    let evaluated = results.objectives.iter().filter(|evaluated| !is_rate_objective(&evaluated.name));
    let missed = evaluated.filter(|evaluated| {
        let objective = objectives.iter().find(|objective| objective.name() == evaluated.name);
        let surely = || objective.is_some_and(|objective| is_surely_missed(objective, results));
        evaluated.standing == ObjectiveStatus::Missed || evaluated.standing == ObjectiveStatus::Unknown && surely()
    });
    missed.map(|evaluated| format!("{} {}, wanted {}", evaluated.name, evaluated.measured, evaluated.target)).collect()
}

/// A late generator adds at most its own lateness to a latency. So a latency above limit + lateness
/// misses the objective even if the measurement is not trusted.
fn is_surely_missed(objective: &Objective, results: &RunResults) -> bool {
    let (Objective::Latency(quantile, limit), Some(late)) = (objective, finite(results.lateness_us.max)) else {
        return false;
    };
    match percentile(&results.latency_us, *quantile) {
        Some(Micros::Finite(micros)) => micros > limit.as_secs_f64() * 1e6 + late,
        Some(Micros::Never) => true,
        None => false,
    }
}

/// Only the percentiles that objectives can name.
fn percentile(latency: &LatencyUs, quantile: f64) -> Option<Micros> {
    match quantile {
        0.5 => latency.p50,
        0.99 => latency.p99,
        0.999 => latency.p999,
        _ => None,
    }
}

fn finite(micros: Option<Micros>) -> Option<f64> {
    micros.and_then(Micros::finite)
}

/// A backlog above this share of the operations means that the system falls behind.
const MAX_BACKLOG_SHARE: f64 = 0.005;
/// A smaller backlog may be chance.
const MIN_BACKLOG: f64 = 10.0;

/// Detects a growing backlog, with which a longer run would miss any latency objective.
///
/// The backlog is the operations sent minus those completed, after the first fifth of the run. It
/// may be as large as rate × max(p99 of that fifth, lateness of the generator).
fn falls_behind(results: &RunResults) -> Option<String> {
    let windows = &results.series.windows;
    let (first, later) = windows.split_at(windows.len().div_ceil(5));
    let usual = first.iter().filter_map(|window| finite(window.p99_us)).fold(0.0, f64::max);
    let sum = |of: fn(&report::Window) -> f64| later.iter().map(of).sum::<f64>();
    let (sent, completed, seconds) = (sum(|it| it.ok as f64), sum(|it| it.completed as f64), sum(|it| it.seconds));
    let in_flight = usual.max(finite(results.lateness_us.max)?) / 1e6 * sent / seconds;
    let allowed = MIN_BACKLOG.max(MAX_BACKLOG_SHARE * sent).max(in_flight);
    (sent - completed > allowed).then(|| {
        format!("falls behind: {:.0} of {:.0} operations a second answered", completed / seconds, sent / seconds)
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use report::{Rate, Series, Window};

    use super::*;

    const OBJECTIVES: &[Objective] = &[Objective::Latency(0.99, Duration::from_millis(100))];

    /// A valid run of five seconds at 1000/s, with these completions per second, p99 and standing.
    fn run(answered: u64, p99_us: f64, standing: ObjectiveStatus) -> RunResults {
        let micros = |micros| Some(Micros::Finite(micros));
        let window =
            Window { seconds: 0.25, ok: 250, completed: answered / 4, p99_us: micros(900.0), ..Window::default() };
        let mut results = RunResults::default();
        (results.verdict, results.trusted) = (Verdict::Valid, standing != ObjectiveStatus::Unknown);
        results.rate = Rate { asked: 1000.0, achieved: answered as f64 };
        (results.latency_us.p50, results.latency_us.p99) = (micros(500.0), micros(p99_us));
        results.lateness_us.max = micros(5000.0);
        results.objectives =
            vec![report::Objective { name: OBJECTIVES[0].name(), standing, ..report::Objective::default() }];
        results.series = Series { window_seconds: 0.25, windows: vec![window; 20] };
        results
    }

    fn outcome_of(results: &RunResults) -> &'static str {
        match evaluate(1000.0, OBJECTIVES, results).outcome {
            RateOutcome::Passed => "passed",
            RateOutcome::Failed(_) => "failed",
            RateOutcome::Undecided(_) => "undecided",
        }
    }

    #[test]
    fn a_rate_passes_only_if_all_is_met_and_the_system_keeps_up() {
        assert_eq!(outcome_of(&run(1000, 900.0, ObjectiveStatus::Met)), "passed");
        assert_eq!(outcome_of(&run(1000, 200_000.0, ObjectiveStatus::Missed)), "failed");
        assert_eq!(outcome_of(&run(980, 900.0, ObjectiveStatus::Met)), "failed", "2 % pile up");
        for (verdict, expected) in [(Verdict::Invalid, "failed"), (Verdict::Unknown, "undecided")] {
            let mut results = run(1000, 900.0, ObjectiveStatus::Met);
            results.verdict = verdict;
            assert_eq!(outcome_of(&results), expected);
        }
    }

    #[test]
    fn a_late_generator_excuses_only_what_it_can_have_caused() {
        assert_eq!(outcome_of(&run(1000, 104_000.0, ObjectiveStatus::Unknown)), "undecided");
        assert_eq!(outcome_of(&run(1000, 106_000.0, ObjectiveStatus::Unknown)), "failed");
    }
}
