//! Checking a run: from its folder to a verdict.
//!
//! - [`analysis`]: decides the verdict from the next three, and writes the reports.
//! - [`history_check`]: the history against its model; [`custom_model`]: against the user's own.
//! - [`oracles`]: log patterns, assertions, test commands, and the nodes' data.
//! - [`evidence`]: what a run must show to be `valid`; [`operation_tally`] counts for it.
//! - [`interim_check`]: ends the load of a run that has already failed.
//! - [`export`]: the measurements in the formats of other tools.

pub mod analysis;
pub(crate) mod custom_model;
pub(crate) mod evidence;
pub mod export;
pub(crate) mod history_check;
pub(crate) mod interim_check;
pub(crate) mod operation_tally;
pub mod oracles;
