//! Runs a plan with the systems, drivers and backends that are built in. The crate `runner` does
//! the work, and takes any registry.
//!
//! - [`read_plan`] and [`execute`]: one run, from a plan file to its results.
//! - [`registry`]: the list of everything that plans can name, and the built-in plans.
//! - [`fault_api`]: the HTTP API with which tests start and heal faults, and Toxiproxy's API.
//! - [`node_metrics`]: the section `[metrics]`, which reads the nodes' own metrics.

#![forbid(unsafe_code)]

pub mod fault_api;
pub mod node_metrics;
pub mod registry;

pub use crate::registry::REGISTRY;
pub use runner::{Event, Folder, PlanSource, RunPlan, RunRequest, Stop, Tick, record, tick_event};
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
