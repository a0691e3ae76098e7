//! Tells a search when virtual time itself may have kept a run from starting.

use sut::RunError;
use tracer::World;

/// The advice to search in real time.
pub const REAL_TIME_HINT: &str =
    "to search without virtual time, add `--real-time`; the plan's `testbed` must not be `virtual`";

/// Adds the hint, if the run is part of a search.
pub(crate) fn add(error: RunError) -> RunError {
    match error {
        RunError::Unavailable(text) if sut::memo::is_run_of_search() => {
            RunError::Unavailable(format!("{text}\n{REAL_TIME_HINT}"))
        }
        other => other,
    }
}

/// The same, but only if a program has done something that virtual time does not model.
pub(crate) fn add_if_unmodelled(error: RunError, world: Option<&World>) -> RunError {
    let is_unmodelled =
        |world: &World| world.nondeterminism().is_some() || world.stats().forced > 0 || !world.unmodelled().is_empty();
    if world.is_some_and(is_unmodelled) { add(error) } else { error }
}
