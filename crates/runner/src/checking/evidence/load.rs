//! Checks that the measurements describe the load that the plan specifies. Fast refusals do not
//! meet a latency objective, and a note says when assize itself limited the load.

use std::time::Duration;

use base::units::show_count;
use history::{ErrorKind, Incident, Operation, Outcome, Phase};
use measure::{
    ErrorBar, Histogram, Latency, Measurement, Objective, ObjectiveInputs, ObjectiveResult, ObjectiveStatus,
};
use report::{NoteKind, checks};
use workload::Profile;

use super::{Evidence, EvidenceSource};

/// An operation that waited longer than this, beyond the generator's own lateness, waited for a
/// free client.
const MIN_WAIT: Duration = Duration::from_millis(5);
/// A smaller share of waiting operations does not move the 99th percentile.
const MIN_SHARE: f64 = 0.01;
/// Fewer waiting operations than this may be chance.
const MIN_WAITING: u64 = 5;

pub(super) fn check(run: &EvidenceSource<'_>, evidence: &mut Evidence) {
    evidence.notes.extend(NoteKind::TooFewClients.notes(too_few_clients(run)));
    evidence.notes.extend(NoteKind::Figure.notes(measured_inserts(run)));
    let allows_errors = run.plan.checks.objectives.iter().any(Objective::limits_errors);
    if run.faults.is_empty() && run.plan.schedule.admin.is_empty() && !allows_errors {
        evidence.checks.extend(checks::streams_stay_open(run.clients, "`objectives.error_share`"));
    }
    if [Incident::UnfollowedRedirect, Incident::Diversion].into_iter().any(|it| run.clients.incident(it).is_some()) {
        let answers = run.load().filter(|operation| operation.completion.is_answer()).count() as u64;
        let unfollowed = checks::unfollowed_redirects(run.clients, answers);
        if let Some(finding) = unfollowed.or_else(|| checks::diverted_steps(run.clients, answers)) {
            evidence.report(checks::PAGES, vec![finding]);
        }
    }
}

/// A note if operations waited for a free client. Only the time before the first fault counts:
/// afterwards clients wait for the system.
fn too_few_clients(run: &EvidenceSource<'_>) -> Option<String> {
    let Profile::Open(_) = run.plan.load.profile else { return None };
    let lateness = Duration::from_nanos(run.metrics.lateness.max().and_then(Latency::nanos).unwrap_or(0));
    let first_fault = run.first_fault();
    let is_counted = |operation: &Operation| operation.phase == Phase::Load && operation.sent < first_fault;
    let dropped = run.history.never_sent().filter(is_counted).count() as u64;
    let mut due = dropped;
    let mut waited = dropped;
    for operation in run.history.sent().filter(is_counted) {
        due += 1;
        waited += u64::from(operation.sent.since(operation.due) > MIN_WAIT + lateness);
    }
    (waited >= MIN_WAITING && waited as f64 > MIN_SHARE * due as f64).then(|| {
        let clients = if run.plan.load.generator.steps().is_empty() { "clients" } else { "users" };
        let never = if dropped > 0 { format!(" and {} were never sent", show_count(dropped)) } else { String::new() };
        format!(
            "`client.processes` limited the load: all {} {clients} were busy, so {} of {} requests started late{never}; \
             raise it, unless the system itself was saturated",
            run.plan.load.client.processes,
            show_count(waited - dropped),
            show_count(due),
        )
    })
}

fn measured_inserts(run: &EvidenceSource<'_>) -> Option<String> {
    let inserts = Some(run.plan.load.generator.preload()).filter(|inserts| *inserts > 0)?;
    let all = run.history.all();
    let in_warmup = all.filter(|operation| operation.phase == Phase::Warmup).count() as u64;
    (in_warmup < inserts).then(|| {
        format!(
            "{} of the {} initial inserts did not fit into the warm-up, so they are measured as load; lengthen `phases.warmup`",
            show_count(inserts - in_warmup),
            show_count(inserts)
        )
    })
}

/// Evaluates an objective on these operations. A latency objective must also be met without those
/// that the system refused or aborted, and with wrong answers counted as errors.
pub(crate) fn evaluate(
    objective: &Objective,
    inputs: &ObjectiveInputs<'_>,
    error_bar: Option<&ErrorBar>,
    operations: impl Iterator<Item = Operation>,
) -> ObjectiveResult {
    let result = objective.evaluate_within(inputs, error_bar);
    if objective.latency_limit().is_none() || result.standing != ObjectiveStatus::Met {
        return result;
    }
    let mut latency = Histogram::new();
    let mut excluded = 0;
    for operation in operations {
        match (operation.completion.outcome, operation.completion.error) {
            (Outcome::Ok, ErrorKind::Unexpected) => {
                excluded += 1;
                latency.record_infinite();
            }
            (Outcome::Ok, _) => latency.record(operation.done.since(operation.due).as_nanos() as u64),
            _ if operation.completion.is_answer() => excluded += 1,
            _ => latency.record_infinite(),
        }
    }
    if excluded == 0 {
        return result;
    }
    let measured = Measurement { latency, ..inputs.measured.clone() };
    let strict = objective.evaluate_within(&ObjectiveInputs { measured: &measured, ..inputs.clone() }, error_bar);
    if strict.standing == ObjectiveStatus::Met {
        return result;
    }
    let reason = format!("{} only with {} refusals and wrong answers", result.measured, show_count(excluded));
    ObjectiveResult { name: result.name, reason, ..strict }
}
