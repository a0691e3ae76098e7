//! `assize suite`: runs many test cases as one test, and measures how well they find bugs.
//!
//! - [`Suite`]: a suite file, with [`Case`]s and matrices. A matrix runs enough combinations to
//!   cover every pair of values.
//! - [`Selection`] chooses cases, and turns them into [`Job`]s: cases whose plans were read.
//! - [`Failures`]: the jobs that repeat what has failed in [`PastExecutions`].
//! - [`Pool`] runs each job as a child process, and [`timetable`] predicts when each will run.
//! - [`Execution`]: one execution of a suite, with its folder, its [`SuiteRecord`] and its reports.
//! - [`evaluate`]: runs the cases against planted bugs or patches, to see which they catch.

mod case;
mod child;
mod condition;
mod coverage;
mod ending;
mod error;
pub mod evaluate;
mod execution;
mod expectation;
mod expected_words;
mod failures;
mod file;
mod job;
mod matrix;
mod overrides;
mod pool;
mod record;
mod reference;
mod render;
mod selection;
#[cfg(test)]
mod tests;

pub use case::Case;
pub use condition::Condition;
pub use coverage::Coverage;
pub use error::SuiteError;
pub use execution::Execution;
pub use failures::Failures;
pub use file::Suite;
pub use job::{Job, packages};
pub use pool::{Pool, Progress, timetable};
pub(crate) use record::LOCK_FILE;
pub use record::{CaseRecord, CaseStatus, PastExecutions, SuiteRecord};
pub use reference::SECTIONS;
pub use render::show_seconds;
pub use selection::{Selection, Shard};
