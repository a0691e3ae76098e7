//! Reading a plan: from its text to a [`RunPlan`](crate::RunPlan).
//!
//! - [`reader`]: lets each part read its section, and reports all errors at once.
//! - [`sessions`], [`threads`]: what scenarios and load threads require of the other sections.
//! - [`remote_writes`]: the guard against writes to another machine.

pub(crate) mod reader;
pub mod remote_writes;
pub(crate) mod sessions;
pub mod threads;
