//! Reports: values in, bytes out. Pure; knows nothing of where the values came from.
//!
//! - [`Results`]: everything a report says of a run, as plain data; [`json`] and [`parse`] are
//!   `results.json`.
//! - [`Results::measured`]: takes over what was measured; [`Results::conclude`]: verdict and exit
//!   code from all that is known.
//! - [`terminal`]: the summary at the end of a run. [`html`]: the whole report as one file.
//!   [`junit`]: for CI servers. [`openmetrics()`]: for Prometheus.
//! - [`compare`]: several plans side by side.

pub mod checks;
pub mod compare;
mod conclude;
pub mod growth;
mod html;
mod json;
mod junit;
pub mod left_out;
mod measured;
mod openmetrics;
mod results;
mod show;
pub mod stress;
mod terminal;

pub use growth::{Course, NodeCourse, Trend};
pub use html::html;
pub use json::{ParseError, json, parse};
pub use junit::junit;
pub use left_out::LeftOut;
pub use openmetrics::openmetrics;
pub use results::{
    Anomaly, Check, Command, ErrorCount, FORMAT, Fact, Fault, Function, Gap, LatencyUs, Leader, Message, Micros,
    Moment, MomentKind, NodeResources, Objective, Operations, Problem, Rate, Recovery, RecoveryState, Resources,
    Results, Scenario, Series, Severity, SpectrumPoint, Standing, Step, Verdict, Window,
};
pub use stress::{Overload, Stress};
pub use terminal::{Colour, terminal};
