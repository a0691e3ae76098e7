//! The workload itself: it reads the plan, and decides what a run does.
//!
//! - `extension` registers the workload, and `settings` reads the section `[api]`.
//! - `stages`: what a run does in each of its stages. `session` has the parts that they share.
//! - `testing`: sets up each kind of test, and records its end.
//! - `try_report`: what `assize try` prints.
//! - `fuzzing`: reads a recording without an application, for a fuzz target.

pub(crate) mod extension;
pub(crate) mod fuzzing;
pub(crate) mod session;
pub(crate) mod settings;
pub(crate) mod stages;
pub(crate) mod testing;
pub(crate) mod try_report;
