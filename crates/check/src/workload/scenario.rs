//! Checks HTTP scenarios: whether the responses were as the plan expects, and whether the
//! operations behind the steps are consistent.
//!
//! Each step (`visit`, `submit`) declares the operations that it `means`. `ledger` checks accounts
//! and stock; `others` passes the operations on any other object to that object's checker.

use crate::report::{Anomaly, Report};
use history::event::Events;
use history::verdicts::{AnomalyLocation, AnomalyType, Verdict};
use history::{ErrorKind, OperationClass, Outcome};

use super::{CheckError, CheckRequest, Workload};

mod ledger;
mod others;
mod step;

use step::{Step, StepOperation};

/// The model that checks the responses and the operations.
const CONSISTENT: &str = "consistent";
/// The model that checks only the responses, for plans whose steps declare no operations.
const ANSWERS: &str = "expected-answers";

const AUDIT_HINT: &str = "`[[workload.audit]]` reads at both ends of the run";

pub(super) const SCENARIO: Workload = Workload {
    name: "scenario",
    aliases: &[],
    summary: "steps of users: `visit` and `submit`, each with what it sends, expects and means",
    models: &[CONSISTENT, ANSWERS],
    settings: &[],
    decide,
};

fn decide(events: &Events, model: &str, request: &CheckRequest) -> Result<Report, CheckError> {
    let steps = Step::all_from_events(events)?;
    let mut found = unexpected(&steps, events);
    let mut verdicts = Vec::new();
    if !steps.iter().any(|step| step.pair.outcome == Outcome::Ok) {
        verdicts.push(Verdict::unknown("no step was answered as expected, so nothing was observed"));
    }
    if model == CONSISTENT {
        let operations: Vec<StepOperation> = steps.iter().flat_map(Step::operations).collect();
        if operations.is_empty() {
            verdicts.push(Verdict::unknown("no step declares an operation to check; declare one with `means`"));
        }
        let (of_ledgers, others): (Vec<StepOperation>, Vec<StepOperation>) =
            operations.into_iter().partition(|operation| ledger::handles(operation.object));
        let ledgers = ledger::decide(&of_ledgers);
        found.extend(ledgers.found);
        verdicts.extend(ledgers.undecided.into_iter().map(Verdict::unknown));
        for report in others::decide(&others, request)? {
            found.extend(report.anomalies);
            verdicts.push(report.verdict);
        }
    }
    let broken = found.len();
    if broken > 0 {
        verdicts.push(Verdict::Invalid);
    }
    found.truncate(request.options.anomalies);
    let verdict = verdicts.into_iter().fold(Verdict::Valid, Verdict::merge);
    let count = steps.len() + events.count_omitted(|_| true);
    Ok(Report { anomalies: found, broken, ..Report::new(CONSISTENT, verdict, count) })
}

/// One anomaly for each step with unexpected responses, showing the first.
fn unexpected(steps: &[Step], events: &Events) -> Vec<Anomaly> {
    let mut groups: Vec<(&Step, &str, usize)> = Vec::new();
    for step in steps {
        let Some(mismatch) = step.wrong() else { continue };
        match groups.iter_mut().find(|(first, ..)| first.name() == step.name()) {
            Some((.., count)) => *count += 1,
            None => groups.push((step, mismatch, 1)),
        }
    }
    let explain = |(step, mismatch, count): (&Step, &str, usize)| {
        let mut story = vec![step.describe(), mismatch.to_string()];
        let key = step.pair.invoke.key().integer().unwrap_or(0) as u32;
        let class = OperationClass { key, outcome: Outcome::Ok, error: ErrorKind::Unexpected };
        let count = count + events.count_omitted(|omitted| *omitted == class);
        if count > 1 {
            story.push(format!("so it was {count} times"));
        }
        let mut anomaly = Anomaly::new(AnomalyType::UnexpectedAnswer, AnomalyLocation::Step(step.name().to_string()));
        anomaly.facts.conclusion = Some(mismatch.to_string());
        with_witness(Anomaly { story, ..anomaly }, &[step])
    };
    groups.into_iter().map(explain).collect()
}

/// Makes these steps the witness of an anomaly, and draws them.
fn with_witness(anomaly: Anomaly, steps: &[&Step]) -> Anomaly {
    let bars: Vec<_> = steps.iter().map(|step| step.bar()).collect();
    Anomaly {
        drawing: Some(crate::report::picture::draw(&anomaly.title, &bars, &[])),
        indices: steps.iter().map(|step| step.index).collect(),
        ..anomaly
    }
}
