//! Measurements: from what clients saw to figures that can be trusted. Pure.
//!
//! - [`Measurement`]: everything that is measured of one run, from its operations alone.
//! - [`Histogram`]: latencies in constant memory, three significant digits; operations never
//!   answered count as infinite.
//! - [`hlog()`]: the same as an interval log for HdrHistogram's tools.
//! - [`steps()`]: the same for each step of scenarios.
//! - [`Series`]: the same over time, window by window.
//! - [`recovery`]: how long a fault was felt, and the longest gap without an `ok`.
//! - [`growth`]: what grows over a long run: memory, open files and disk of each node, and latency.
//!   [`Trend`] tells it from noise.
//! - [`lateness`]: whether the load generator was at fault.
//! - [`Objective`]: what the run must reach, and whether it did.
//! - [`overload`]: what a system does when it is asked more than it can do, and after that.
//! - [`Paired`]: whether one thing is faster than another, from runs in pairs; [`Unpaired`]: from
//!   runs of different times.
//! - [`capacity`]: the highest rate that a system can take, from runs at several rates.
//! - [`scalability`]: how throughput grows with size, and where it ends.

pub mod capacity;
pub mod growth;
mod histogram;
mod hlog;
pub mod lateness;
mod limits;
mod measurement;
mod objective;
pub mod overload;
mod paired;
pub mod recovery;
pub mod scalability;
mod series;
mod steps;
mod trend;
mod unpaired;

pub use growth::{Figure, Footprint, Growth};
pub use histogram::{Histogram, Latency, SpectrumPoint};
pub use hlog::{hlog, hlog_with_steps};
pub use lateness::Trust;
pub use measurement::{FunctionFigures, Measurement, Outcomes};
pub use objective::{Figures, Judgement, Objective, Standing};
pub use overload::{Overload, Stress};
pub use paired::{CONFIDENCE, Interval, MOST_PAIRS, Paired, median};
pub use recovery::{Disturbance, Loop, Recovered, Recovery};
pub use series::{Series, Span, Window};
pub use steps::{ScenarioFigures, StepFigures, steps};
pub use trend::{Course, Point, Trend};
pub use unpaired::Unpaired;

#[cfg(test)]
mod tests;
