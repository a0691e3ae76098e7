//! Computes latency, throughput, availability and recovery from the operations of a history, and
//! the statistics that compare runs. This crate does no I/O.
//!
//! - [`Measurement`]: everything that is measured of one run, from its operations alone.
//! - [`Histogram`]: latencies in constant memory, three significant digits; operations never
//!   answered count as infinite.
//! - [`hlog()`]: latencies as an interval log for HdrHistogram's tools.
//! - [`steps()`], [`servers()`]: the measurements of each step of a scenario, and of each server.
//! - [`Series`]: the measurements of each window of time.
//! - [`logs`]: the records that went through logs, and the lag of their consumers.
//! - [`recovery`]: the recovery time after a fault, and the longest gap without an `ok`.
//! - [`growth`]: how latency and the memory, open files and disk of each node grow over a long run.
//!   [`Trend`] distinguishes growth from noise.
//! - [`lateness`], [`Contention`]: whether the load generator, or other work on the machine, has
//!   distorted the latencies.
//! - [`Objective`]: a threshold that the run must meet. [`LoadBounds`] detects when it can no
//!   longer be met.
//! - [`overload`]: what a system does when the offered load exceeds its capacity, and after that.
//! - [`Paired`], [`Unpaired`]: whether one variant is faster than another, from runs that were made
//!   in pairs or at different times.
//! - [`capacity`]: the highest rate that a system can take, from runs at several rates.
//! - [`scalability`]: how throughput grows with size, and where it ends.

#![forbid(unsafe_code)]

mod budget;
pub mod capacity;
mod client_stats;
mod contention;
mod error_bar;
pub mod growth;
mod histogram;
mod hlog;
pub mod lateness;
mod limits;
pub mod logs;
mod measurement;
mod median;
mod objective;
pub mod overload;
mod paired;
pub mod recovery;
mod reservoir;
pub mod scalability;
mod series;
mod servers;
mod steps;
mod traces;
mod trend;
mod unpaired;

pub use budget::{LatencySummary, LoadBounds};
pub use client_stats::ClientStats;
pub use contention::{Contention, OutsideWork, ProcessorSample};
pub use error_bar::ErrorBar;
pub use growth::{Growth, GrowthMetric, ResourceSample};
pub use histogram::{Histogram, Latency, SpectrumPoint};
pub use history::Incident;
pub use hlog::hlog;
pub use lateness::Trust;
pub use measurement::{FunctionMetrics, Measurement, Outcomes};
pub use median::median;
pub use objective::{DEFAULT_ERROR_SHARE, Objective, ObjectiveInputs, ObjectiveResult, ObjectiveStatus};
pub use overload::{Overload, Stress};
pub use paired::{CONFIDENCE, Interval, MAX_PAIRS, Paired};
pub use recovery::{FaultSpan, LoopMode, Recovery, RecoveryOutcome};
pub use reservoir::Reservoir;
pub use series::{Series, Span, Window};
pub use servers::servers;
pub use steps::{ScenarioMetrics, StepMetrics, steps};
pub use traces::{NotableTraces, TracedRequest};
pub use trend::{Point, Trend, TrendDirection};
pub use unpaired::Unpaired;

#[cfg(test)]
mod tests;
