//! Runs plans with the systems, drivers and backends that are built in.
//!
//! - [`read_plan`] and [`execute`]: one run, from a plan file to its results.
//! - [`search`]: runs many seeds in virtual time, and finds the smallest run that fails.
//! - [`shrink`]: the search for a smaller plan that still fails.
//! - [`compare`]: the rounds of a comparison, and the runs of an earlier build as a baseline.
//! - [`capacity`]: the highest rate that a system sustains.
//! - [`expected_verdicts`]: a table of histories, checked against their expected verdicts.
//!
//! The crate `runner` does the work. This crate passes it the built-in registry.

pub mod capacity;
pub mod compare;
pub mod expected_verdicts;
pub mod over;
pub mod search;
mod series;
pub mod shrink;

pub use registry::REGISTRY;
pub use runner::{Event, Folder, PlanSource, RunPlan, RunRequest, Stop, Tick, record, tick_event};
pub use series::{PlanText, RunSeries};
pub use sut::RunError;

/// Reads a plan and the files that it names.
///
/// # Errors
/// All errors in the plan.
pub fn read_plan(source: &PlanSource<'_>) -> Result<RunPlan, ::plan::Diagnostics> {
    REGISTRY.read_plan(source)
}

/// Runs a plan and analyzes it. Everything that was started is stopped when this returns.
///
/// # Errors
/// If the run could not be carried out; a bad verdict is not an error.
pub fn execute(request: RunRequest<'_>, emit: &mut dyn FnMut(&Event)) -> Result<report::RunResults, RunError> {
    runner::execute(&REGISTRY, request, emit)
}
