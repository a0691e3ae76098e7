//! Connects the object checkers to the verifier: finds an order and has it replayed.

use history::object::Objects;
use history::verdicts::Options;
use verifier::closed;
use verifier::definition::{self, Settings};

use crate::object::find;

/// Whether a cheaply found order proves the history valid. `None`: no such order was found.
pub(crate) fn proves(history: &Objects, workload: &str, settings: &Settings) -> Option<bool> {
    definition::ObjectState::first(workload, "linearizable", settings).and_then(|first| find::proves(history, &first))
}

/// Whether an order explains the closure of a witness, which then is not a violation.
pub(crate) fn explains(history: &Objects, workload: &str, witness: &[u32]) -> bool {
    let first = definition::ObjectState::first(workload, "linearizable", &Settings::new());
    first.is_some_and(|first| closed::explains(history, &first, witness))
}

/// Why a verdict reached without an order cannot be proven by one; `None` if it can.
pub(crate) fn recheck(history: &Objects, workload: &str, settings: &Settings, options: &Options) -> Option<String> {
    let first = definition::ObjectState::first(workload, "linearizable", settings)?;
    find::recheck(history, &first, options)
}
