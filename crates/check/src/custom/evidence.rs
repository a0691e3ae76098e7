//! Why a history without violations may prove too little for `valid`.

use std::collections::BTreeMap;

use base::Time;
use serde::{Deserialize, Serialize};

use crate::custom::check::CheckScope;
use crate::custom::named_history::{NamedHistory, NamedOperation};
use crate::custom::protocol::{Description, FaultInterval, ModelAnswer};

/// Fewer unknown outcomes of an operation are accidents, however short the run is.
const MIN_UNKNOWN: usize = 5;
/// Without a fault, at most one in so many calls of an operation may have an unknown outcome.
const CALLS_PER_UNKNOWN: usize = 10;

/// An operation with many unknown outcomes that no fault explains.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct UncheckedOutcomes {
    pub operation: String,
    unknown: usize,
    calls: usize,
    /// That of one of them.
    error: String,
}

impl UncheckedOutcomes {
    /// The reason for `unknown`.
    pub fn reason(&self) -> String {
        let UncheckedOutcomes { operation, unknown, calls, error } = self;
        format!("without a fault, {unknown} of {calls} calls of `{operation}` had an unknown outcome: {error}")
    }
}

/// The reason for `unknown` if an operation was never answered.
pub(crate) fn missing_answers(history: &NamedHistory, description: &Description, scope: &CheckScope) -> Option<String> {
    if !scope.options.own_run {
        let has_answers = history.operations.iter().any(|operation| operation.answer.is_some());
        return (!has_answers).then(|| "no operation was answered".into());
    }
    description.operations.iter().filter(|declared| declared.weight != Some(0)).find_map(|declared| {
        let name = &declared.name;
        // Only a model shows that a refusal was justified.
        let is_evidence = |answer: &ModelAnswer| *answer != ModelAnswer::REFUSED || description.is_modeled(name);
        let mut sent = history.operations.iter().filter(|operation| operation.name == *name);
        if sent.clone().any(|operation| operation.answer.as_ref().is_some_and(is_evidence)) {
            return None;
        }
        Some(match sent.next() {
            Some(first) if first.answer.is_some() => format!("`{name}` was always refused"),
            Some(first) => format!("no `{name}` was ever ok: {}", first.error),
            None => format!("`{name}` was never sent: the load is too short, or no earlier result was there for it"),
        })
    })
}

/// Libraries report a refusal as an exception. That is an unknown outcome, which every model allows.
pub(crate) fn unchecked_outcomes(history: &NamedHistory, faults: &[FaultInterval]) -> Option<UncheckedOutcomes> {
    let mut by_name = BTreeMap::<&str, Vec<&NamedOperation>>::new();
    for operation in undisturbed(history, faults) {
        by_name.entry(&operation.name).or_default().push(operation);
    }
    by_name.into_iter().find_map(|(name, calls)| {
        let unknown = Vec::from_iter(calls.iter().filter(|call| call.is_info));
        let are_many = unknown.len() >= MIN_UNKNOWN && unknown.len() * CALLS_PER_UNKNOWN > calls.len();
        are_many.then(|| UncheckedOutcomes {
            operation: name.into(),
            unknown: unknown.len(),
            calls: calls.len(),
            error: unknown[unknown.len() / 2].error.clone(),
        })
    })
}

/// The operations whose outcome neither a fault nor the start of the system explains.
fn undisturbed<'h>(history: &'h NamedHistory, faults: &[FaultInterval]) -> Vec<&'h NamedOperation> {
    let mut by_process = BTreeMap::<u32, Vec<&NamedOperation>>::new();
    for operation in history.operations.iter().skip_while(|operation| operation.answer.is_none()) {
        by_process.entry(operation.process).or_default().push(operation);
    }
    let start = |operation: &NamedOperation| operation.start.map_or(0.0, Time::seconds);
    let mut found = Vec::new();
    for operations in by_process.values() {
        for (index, &operation) in operations.iter().enumerate() {
            // An unknown outcome has no end, but its process has given up by the next operation.
            let until = operations.get(index + 1).map_or(f64::INFINITY, |next| start(next));
            // A fault's effects outlast it: they are over when the process has got an answer on this node.
            let previous = operations[..index].last().filter(|it| it.answer.is_some() && it.node == operation.node);
            let is_over = |fault: &FaultInterval| previous.is_some_and(|previous| fault.end < start(previous));
            if faults.iter().all(|fault| fault.start > until || is_over(fault)) {
                found.push(operation);
            }
        }
    }
    found
}
