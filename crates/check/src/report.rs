//! The result of a check, and how it is shown to people. No checker's hot path is in this crate.
//!
//! - [`Report`]: the verdict and its [`Anomaly`]s.
//! - [`explain`]: a counterexample on registers in sentences; [`picture`]: the same as an SVG.
//! - [`words`]: names processes, values and times the way the history's source does.
//! - [`initial`]: a hint for histories whose registers did not start empty.

pub mod explain;
pub mod initial;
pub mod picture;
mod result;
pub mod words;

pub use result::{Anomaly, Isolation, IsolationAnomaly, Report};
