//! Connects the object checkers to the verifier: finds an order and has it replayed.

use check_types::Options;
use history::object::Objects;
use verifier::closed;
use verifier::definition::{self, Settings};

use crate::find;

/// Whether an order that is found at once, and replayed, proves that an object kept its promise;
/// `None`: there is no such order to be looked at.
pub(crate) fn shows(history: &Objects, workload: &str, settings: &Settings) -> Option<bool> {
    definition::State::first(workload, "linearizable", settings).and_then(|first| find::shows(history, &first))
}

/// Whether an order explains these operations, with all others that could matter to them; then they
/// are no contradiction.
pub(crate) fn explains(history: &Objects, workload: &str, witness: &[u32]) -> bool {
    let first = definition::State::first(workload, "linearizable", &Settings::new());
    first.is_some_and(|first| closed::explains(history, &first, witness))
}

/// Why what was decided of an object without an order cannot be shown by one; `None`: it can, or an
/// order was replayed when it was found.
pub(crate) fn recheck(history: &Objects, workload: &str, settings: &Settings, options: &Options) -> Option<String> {
    let first = definition::State::first(workload, "linearizable", settings)?;
    find::recheck(history, &first, options)
}
