//! Fails a run that has missed the plan's `objectives.recovery`.
//!
//! A plain run counts from the start of a fault. A search draws how long faults last, so it counts from the heal.
//! Its saved plan gets the limit plus the length of that fault, and so fails for the same reason.

use std::time::Duration;

use base::Time;
use base::units::show_duration;
use report::{Finding, FindingKind, RecoveryState, RunResults};
use run::record::RunRecord;

use crate::case::Case;
use crate::running::symptoms;
use crate::search_run::{Outcome, SearchRun};
use crate::space::BasePlan;

/// A recovery shows only once the service has been good for so long.
const HOLD_SECONDS: f64 = 2.0;

struct MeasuredRecovery {
    /// How long its faults have lasted.
    cause_seconds: f64,
    /// How long it took at least after that.
    seconds: f64,
}

/// Changes only a run that has passed.
pub(super) fn check(run: &mut SearchRun, plan: &BasePlan, results: &RunResults, record: &RunRecord) {
    let Some(limit) = plan.times.recovery_objective else { return };
    if run.outcome != Outcome::Passed || run.case.has_moves() || plan.api.has_recording {
        return;
    }
    let load_end = Time(record.load_start_ns.unwrap_or(0) + record.load_length_ns).seconds();
    let mut all = Vec::from_iter(after_overload(results, &run.case, load_end));
    // Under a load that overloads on purpose, no heal brings a recovery.
    if plan.load.is_steady {
        all.extend(after_faults(results, &run.case, load_end));
    }
    all.retain(|recovery| recovery.seconds > limit.as_secs_f64());
    let Some(missed) = all.into_iter().max_by(|a, b| a.cause_seconds.total_cmp(&b.cause_seconds)) else { return };
    let measured = show_duration(Duration::from_secs_f64(missed.seconds));
    let finding = Finding::new(FindingKind::ObjectiveMissed)
        .with("objective", "recovery time")
        .with("measured", format!("{measured} after its cause was gone"))
        .with("target", format!("at most {}", show_duration(limit)));
    run.case.missed_recovery_ms = Some(limit.as_millis() as u64 + (missed.cause_seconds * 1e3) as u64);
    run.failure.evidence = vec![finding.title()];
    run.failure.signatures = vec![finding.signature()];
    run.failure.findings = vec![finding];
    run.outcome = Outcome::Failed(symptoms::texts(&run.failure.signatures));
}

fn after_faults(results: &RunResults, case: &Case, load_end: f64) -> impl Iterator<Item = MeasuredRecovery> {
    let is_noisy = is_noisy(case);
    results.scope.faults.iter().filter_map(move |fault| {
        let recovery = fault.recovery.as_ref()?;
        let group = results.scope.faults.iter().filter(|other| recovery.shared_by.contains(&other.id));
        let healed = group.map(|other| other.end).fold(fault.end, f64::max);
        let recovered = match recovery.state {
            RecoveryState::Recovered => recovery.start + recovery.seconds?,
            RecoveryState::NotRecovered => load_end - HOLD_SECONDS,
            _ => return None,
        };
        let seconds = if is_noisy { recovery.longest_gap_seconds.min(recovered - healed) } else { recovered - healed };
        Some(MeasuredRecovery { cause_seconds: healed - recovery.start, seconds })
    })
}

fn after_overload(results: &RunResults, case: &Case, load_end: f64) -> Option<MeasuredRecovery> {
    let overload = results
        .performance
        .stress
        .as_ref()?
        .overload
        .as_ref()
        .filter(|_| results.scope.faults.is_empty() && !is_noisy(case))?;
    let seconds = match overload.recovery {
        Some(RecoveryState::NotRecovered) => load_end - HOLD_SECONDS - overload.end,
        _ => overload.recovery_seconds?,
    };
    Some(MeasuredRecovery { cause_seconds: 0.0, seconds })
}

/// Drawn latencies vary so much that only an outage says anything.
fn is_noisy(case: &Case) -> bool {
    ["virtual.sync", "virtual.latency"].iter().any(|setting| case.settings.contains_key(*setting))
}

#[cfg(test)]
mod tests {
    use report::{Fault, Recovery};

    use super::*;
    use crate::testing::{cluster, passed_run};

    /// After a fault from second 1 to 9.
    fn checked(plan: &str, recovered_at: f64) -> SearchRun {
        let seconds = Some(recovered_at - 1.0);
        let recovery = Recovery { state: RecoveryState::Recovered, start: 1.0, seconds, ..Default::default() };
        let mut results = RunResults::default();
        results.scope.faults.push(Fault { start: 1.0, end: 9.0, recovery: Some(recovery), ..Default::default() });
        let mut run = passed_run();
        check(&mut run, &cluster(plan), &results, &RunRecord::default());
        run
    }

    #[test]
    fn the_objective_counts_from_the_heal_and_is_saved_with_the_length_of_the_fault() {
        assert_eq!(checked("", 12.0).outcome, Outcome::Passed);
        assert_eq!(checked("objectives.recovery = '2s'", 10.0).outcome, Outcome::Passed);
        let missed = checked("objectives.recovery = '2s'", 12.0);
        assert!(missed.fails_with("objective missed: recovery time"), "{:?}", missed.outcome);
        assert_eq!(missed.case.missed_recovery_ms, Some(10_000));
    }
}
