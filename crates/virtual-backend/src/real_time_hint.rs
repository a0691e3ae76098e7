//! Tells a search when virtual time itself may have kept a run from starting.

use runner::RunPlan;
use sut::RunError;
use tracer::World;

/// The advice to search in real time.
pub const REAL_TIME_HINT: &str =
    "to search without virtual time, add `--real-time`; the plan's `testbed` must not be `virtual`";

/// Adds the hint, if the run is part of a search.
pub(crate) fn add(error: RunError, plan: &RunPlan) -> RunError {
    match error {
        RunError::Unavailable(text) if plan.execution.options.suggests_real_time => {
            RunError::Unavailable(format!("{text}\n{REAL_TIME_HINT}"))
        }
        other => other,
    }
}

/// The same, but only if a program has done something that virtual time does not model.
pub(crate) fn add_if_unmodelled(error: RunError, plan: &RunPlan, world: &World) -> RunError {
    let is_unmodelled = world.nondeterminism().is_some() || world.stats().forced > 0 || !world.unmodelled().is_empty();
    if is_unmodelled { add(error, plan) } else { error }
}
