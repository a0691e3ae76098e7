//! Checks batch jobs. Each result says how the job's output differs from that of the baseline.
//!
//! A difference counts against the system only if the final job, which runs without faults like the
//! baseline, has none. Otherwise the job may just not be deterministic.

use crate::report::Report;
use base::units::show_count;
use history::Phase;
use history::event::{Events, Value};
use history::verdicts::AnomalyType;

use super::timed::{self, TimedOperation, Violation};
use super::{CheckError, CheckRequest, Workload};

pub(super) const JOB: Workload = Workload {
    name: "job",
    aliases: &[],
    summary: "`submit` of a batch job, which returns how its output differs from the baseline's",
    models: &["exactly-once", "at-least-once"],
    settings: &[],
    decide,
};

/// The fields of a result that count differences, and the anomaly of each.
const DIFFERENCES: [(&str, AnomalyType); 4] = [
    ("lost", AnomalyType::LostRecords),
    ("changed", AnomalyType::ChangedRecords),
    ("unexpected", AnomalyType::UnexpectedRecords),
    ("duplicated", AnomalyType::DuplicatedRecords),
];

fn decide(events: &Events, model: &str, request: &CheckRequest) -> Result<Report, CheckError> {
    let jobs = TimedOperation::all(events)?;
    let forbidden = if model == "at-least-once" { &DIFFERENCES[..3] } else { &DIFFERENCES[..] };
    let compared = || jobs.iter().filter(|job| job.is_ok() && job.argument("job") != Some("baseline"));
    let violation = |job| difference(job, forbidden);
    let report = |anomalies, unknown| Ok(timed::report(anomalies, unknown, jobs.len(), request));
    if let Some(control) = compared().filter(|job| job.is_in(Phase::Final)).find_map(violation) {
        let reason = format!(
            "the output also differs without faults, so the job is not deterministic or the faults did lasting damage: {}",
            timed::anomaly(control).story.join(" ")
        );
        return report(Vec::new(), Some(reason));
    }
    let is_empty = |job: &TimedOperation<'_>| job.result("records").and_then(Value::integer).unwrap_or(0) == 0;
    let unknown = match compared().find(|job| !job.is_in(Phase::Final)) {
        None => Some("no job of the load phase was completed".to_string()),
        Some(_) => compared().all(is_empty).then(|| "no job has put out a record".to_string()),
    };
    report(compared().filter_map(violation).collect(), unknown)
}

/// The anomaly of a job whose output has one of these differences.
fn difference<'h>(job: &'h TimedOperation<'h>, forbidden: &[(&str, AnomalyType)]) -> Option<Violation<'h>> {
    let count = |field: &str| job.result(field).and_then(Value::integer).map_or(0, i64::unsigned_abs);
    let (_, kind) = forbidden.iter().find(|(field, _)| count(field) > 0)?;
    let counts = DIFFERENCES.iter().filter(|(field, _)| count(field) > 0);
    let counts: Vec<String> = counts.map(|(field, _)| format!("{} {field}", show_count(count(field)))).collect();
    let what = format!("got {} records: {}", show_count(count("records")), counts.join(", "));
    let mut violation = Violation::new(*kind, job.argument("job").unwrap_or("a job"), vec![(job, what)]);
    violation.notes.extend(job.result("examples").into_iter().flat_map(Value::items).filter_map(Value::word));
    violation.facts.conclusion = violation.notes.last().map(|example| example.to_string());
    Some(violation)
}
