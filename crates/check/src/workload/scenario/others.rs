//! Checks the scenario operations on all other objects, by handing each object's operations to its
//! workload as a history of their own.
//!
//! Those workloads expect an object that begins empty and is read to its end. An application has
//! data from before the run, so `register`, `set` and `queue` first work out what that was. `ids`
//! tells sequences of ids apart.

use std::collections::{BTreeMap, BTreeSet};

use crate::report::{Anomaly, Report};
use history::Datum;
use history::event::Value;
use history::import::{self, Format};
use history::verdicts::Verdict;

use super::step::{Step, StepOperation};
use crate::workload::{CheckError, CheckRequest, Workload};

mod ids;
mod operation;
mod queue;
mod register;
mod set;

use operation::ObjectOperation;

/// What the operations on the keys of an object say about its state outside the run.
#[derive(Default)]
struct Inferred<'a> {
    /// Writes of the data that was there before.
    existing: Vec<ObjectOperation<'a>>,
    /// Concurrent writes of the values that a register may have begun with.
    alternatives: Vec<ObjectOperation<'a>>,
    /// Why the verdict cannot be `valid`.
    undecided: Option<String>,
}

/// Checks each object separately.
pub(super) fn decide(operations: &[StepOperation<'_>], request: &CheckRequest) -> Result<Vec<Report>, CheckError> {
    let request = CheckRequest { options: request.options.clone(), ..CheckRequest::default() };
    let mut sequences = ids::IdSequences::default();
    let mut by_object: BTreeMap<(&str, String), Vec<ObjectOperation>> = BTreeMap::new();
    for operation in operations {
        let history = by_object.entry((operation.object, sequences.name(operation))).or_default();
        let earlier_in_step = history.iter().rev().take_while(|it| it.step.index == operation.step.index).count();
        history.push(ObjectOperation::from_step(operation, earlier_in_step));
    }
    by_object.into_iter().map(|((object, _), history)| decide_object(object, history, &request)).collect()
}

fn decide_object(
    object: &str,
    mut history: Vec<ObjectOperation<'_>>,
    request: &CheckRequest,
) -> Result<Report, CheckError> {
    let Some(workload) = Workload::find(object) else {
        return Err(CheckError::Unsupported(format!("there is no checker for `{object}`")));
    };
    let Inferred { existing, alternatives, undecided } = infer(object, &mut history);
    let mut report = check(workload, &[&existing, &history], request)?;
    // The alternatives repeat values, which makes the check slower and its explanations vaguer.
    if report.verdict == Verdict::Invalid && !alternatives.is_empty() {
        let lenient = check(workload, &[&existing, &alternatives, &history], request)?;
        if lenient.verdict != Verdict::Invalid || lenient.broken < report.broken {
            report = lenient;
        }
    }
    Ok(report.unless_unobserved(|| undecided))
}

/// Also makes the outcome of a write unknown if no read can show whether it was kept.
fn infer<'a>(object: &str, history: &mut [ObjectOperation<'a>]) -> Inferred<'a> {
    let mut by_key: BTreeMap<Datum, Vec<&mut ObjectOperation>> = BTreeMap::new();
    for operation in history {
        by_key.entry(operation.key.clone()).or_default().push(operation);
    }
    let mut inferred = Inferred::default();
    for operations in by_key.values_mut() {
        match object {
            "register" => register::infer(operations, &mut inferred),
            "set" => set::infer(operations, &mut inferred),
            "total-queue" => queue::infer(operations, &mut inferred),
            _ => {}
        }
    }
    inferred
}

/// Checks the concatenation of `parts`, which is in order of invocation.
fn check(workload: &Workload, parts: &[&[ObjectOperation<'_>]], request: &CheckRequest) -> Result<Report, CheckError> {
    let operations = parts.iter().copied().flatten();
    let steps: Vec<&Step> = operations.clone().map(|operation| operation.step).collect();
    let lines: String = operations.map(ObjectOperation::line).collect();
    let events = import::read(lines.as_bytes(), Format::JsonLines).map_err(CheckError::Malformed);
    let mut report = match events.and_then(|events| workload.check(&events, request)) {
        Err(CheckError::Malformed(error)) => {
            let line = lines.bytes().take(error.at).filter(|byte| *byte == b'\n').count();
            malformed(steps[line.min(steps.len() - 1)], &error.message)
        }
        report => report?,
    };
    report.anomalies.iter_mut().for_each(|found| add_steps(found, &steps));
    Ok(report)
}

/// The `unknown` report for a step that extracted a value which is invalid for the object.
fn malformed(step: &Step<'_>, expected: &str) -> Report {
    let node = step.pair.invoke.extra().get("node").and_then(Value::word);
    let from = node.map(|node| format!(" from {node}")).unwrap_or_default();
    let reason = format!("an answer{from} to `{}` was not understood: {expected}", step.name());
    Report::new("", Verdict::unknown(reason), 0)
}

/// Adds the scenario steps that caused the operations of a witness. `steps` has one for each operation.
fn add_steps(found: &mut Anomaly, steps: &[&Step<'_>]) {
    let mut seen = BTreeSet::new();
    let mut witness = Vec::from_iter(found.indices.iter().filter_map(|index| steps.get(*index as usize)));
    witness.retain(|step| seen.insert(step.index));
    found.story.extend(witness.iter().map(|step| step.describe()));
    found.indices = witness.iter().map(|step| step.index).collect();
}
