//! Whether a system could take the rate of a run: its results as one attempt of a search for the
//! capacity.

use measure::Objective;
use measure::capacity::{RateAttempt, RateOutcome};
use report::{LatencyUs, Micros, Results, Standing, Verdict};

use runner::TOO_FEW_CLIENTS;

/// What a run at this rate says. `objectives` are those of its plan.
pub fn attempt(rate: f64, objectives: &[Objective], results: &Results) -> RateAttempt {
    let p99 = results.latency_us.p99.filter(|_| results.trusted);
    RateAttempt {
        rate,
        outcome: outcome(objectives, results),
        invalid: results.verdict == Verdict::Invalid,
        achieved: results.rate.achieved,
        p99_us: p99.map(|p99| p99.finite().unwrap_or(f64::INFINITY)),
    }
}

fn outcome(objectives: &[Objective], results: &Results) -> RateOutcome {
    let broken = (results.verdict == Verdict::Invalid).then(|| told("invalid", results));
    let missed = broken.into_iter().chain(missed(objectives, results)).chain(falls_behind(results));
    let missed: Vec<String> = missed.collect();
    if !missed.is_empty() {
        let clients = results.notes.iter().filter(|note| note.starts_with(TOO_FEW_CLIENTS)).cloned();
        return RateOutcome::Failed(missed.into_iter().chain(clients).collect::<Vec<_>>().join("; "));
    }
    let open = results.objectives.iter().find(|it| it.standing == Standing::Unknown && !asks_for_rate(&it.name));
    match (results.verdict, open) {
        (Verdict::Valid, None) => RateOutcome::Passed,
        (Verdict::Valid, Some(open)) => RateOutcome::Undecided(format!("{}: {}", open.name, open.reason)),
        _ => RateOutcome::Undecided(told("unknown", results)),
    }
}

fn told(verdict: &str, results: &Results) -> String {
    results.reasons.first().map_or(verdict.to_string(), |reason| format!("{verdict}: {reason}"))
}

/// A run that asks for less than the objective says cannot reach it, however fast the system is. So
/// it is held against the capacity that was found, not against single rates.
fn asks_for_rate(name: &str) -> bool {
    name == Objective::Rate(0.0).name()
}

/// Each objective that the run has missed, and by how much.
fn missed(objectives: &[Objective], results: &Results) -> Vec<String> {
    let judged = results.objectives.iter().filter(|judged| !asks_for_rate(&judged.name));
    let missed = judged.filter(|judged| {
        let objective = objectives.iter().find(|objective| objective.name() == judged.name);
        let surely = || objective.is_some_and(|objective| is_surely_missed(objective, results));
        judged.standing == Standing::Missed || judged.standing == Standing::Unknown && surely()
    });
    missed.map(|judged| format!("{} {}, wanted {}", judged.name, judged.measured, judged.target)).collect()
}

/// A late generator makes latencies longer by at most its own lateness. What is longer than the
/// limit and that together is the system's.
fn is_surely_missed(objective: &Objective, results: &Results) -> bool {
    let (Objective::Latency(quantile, limit), Some(late)) = (objective, finite(results.lateness_us.max)) else {
        return false;
    };
    match percentile(&results.latency_us, *quantile) {
        Some(Micros::Finite(micros)) => micros > limit.as_secs_f64() * 1e6 + late,
        Some(Micros::Never) => true,
        None => false,
    }
}

/// Those that a plan can ask for.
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

/// More than this share of what was asked has piled up by the end.
const PILED_UP: f64 = 0.005;
/// Fewer operations than this are under way by chance.
const FEW: f64 = 10.0;

/// Whether more is asked than answered, so that a longer run would miss any limit on latency.
///
/// What is under way at the end and was not after the first fifth has piled up. Under way at any
/// time is what comes in within the longer latencies of that fifth, or while the generator was
/// late.
fn falls_behind(results: &Results) -> Option<String> {
    let windows = &results.series.windows;
    let (first, later) = windows.split_at(windows.len().div_ceil(5));
    let usual = first.iter().filter_map(|window| finite(window.p99_us)).fold(0.0, f64::max);
    let sum = |of: fn(&report::Window) -> f64| later.iter().map(of).sum::<f64>();
    let (asked, completed, seconds) = (sum(|it| it.ok as f64), sum(|it| it.completed as f64), sum(|it| it.seconds));
    let under_way = usual.max(finite(results.lateness_us.max)?) / 1e6 * asked / seconds;
    let few = FEW.max(PILED_UP * asked).max(under_way);
    (asked - completed > few).then(|| {
        format!("falls behind: {:.0} of {:.0} operations a second answered", completed / seconds, asked / seconds)
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use report::{Rate, Series, Window};

    use super::*;

    const OBJECTIVES: &[Objective] = &[Objective::Latency(0.99, Duration::from_millis(100))];

    /// A valid run of five seconds at 1000/s, of which so many are answered a second, with this p99
    /// and this standing of the objective.
    fn run(answered: u64, p99_us: f64, standing: Standing) -> Results {
        let micros = |micros| Some(Micros::Finite(micros));
        let window =
            Window { seconds: 0.25, ok: 250, completed: answered / 4, p99_us: micros(900.0), ..Window::default() };
        Results {
            verdict: Verdict::Valid,
            trusted: standing != Standing::Unknown,
            rate: Rate { asked: 1000.0, achieved: answered as f64 },
            latency_us: LatencyUs { p50: micros(500.0), p99: micros(p99_us), ..LatencyUs::default() },
            lateness_us: LatencyUs { max: micros(5000.0), ..LatencyUs::default() },
            objectives: vec![report::Objective {
                name: OBJECTIVES[0].name(),
                standing,
                ..report::Objective::default()
            }],
            series: Series { window_seconds: 0.25, windows: vec![window; 20] },
            ..Results::default()
        }
    }

    fn outcome_of(results: &Results) -> &'static str {
        match attempt(1000.0, OBJECTIVES, results).outcome {
            RateOutcome::Passed => "passed",
            RateOutcome::Failed(_) => "failed",
            RateOutcome::Undecided(_) => "undecided",
        }
    }

    #[test]
    fn a_rate_passes_only_if_all_is_met_and_the_system_keeps_up() {
        assert_eq!(outcome_of(&run(1000, 900.0, Standing::Met)), "passed");
        assert_eq!(outcome_of(&run(1000, 200_000.0, Standing::Missed)), "failed");
        assert_eq!(outcome_of(&run(980, 900.0, Standing::Met)), "failed", "2 % pile up");
        assert_eq!(outcome_of(&Results { verdict: Verdict::Invalid, ..run(1000, 900.0, Standing::Met) }), "failed");
        assert_eq!(outcome_of(&Results { verdict: Verdict::Unknown, ..run(1000, 900.0, Standing::Met) }), "undecided");
    }

    #[test]
    fn a_late_generator_excuses_only_what_it_can_have_caused() {
        assert_eq!(outcome_of(&run(1000, 104_000.0, Standing::Unknown)), "undecided");
        assert_eq!(outcome_of(&run(1000, 106_000.0, Standing::Unknown)), "failed");
    }
}
