//! An SQLite index of past runs, with the trends and recurring failures that it shows.
//!
//! The run folders are the only source of truth. Runs never write to the index; each reader brings
//! it up to date, and rebuilds it if it is damaged.
//!
//! - [`RunIndex`]: all runs ([`IndexedRun`]), executions of suites ([`IndexedSuite`]) and searches ([`IndexedSearch`]).
//! - [`LoadLog`]: adds an `assize load` to the runs folder.
//! - [`RunFilter`] selects runs, and [`to_csv`] exports them.
//! - [`RunTrend`]: the metrics of one plan over time, with their [`ChangePoint`]s.
//! - [`FailureGroup`]: failures with the same [`signatures`], as new, known, fixed or back.
//! - [`RunsFolder`]: reads files without ever leaving the folder.

#![forbid(unsafe_code)]

mod database;
mod export;
mod failures;
mod filter;
mod folder;
mod index;
mod load;
mod run;
mod search;
mod search_progress;
mod shifts;
mod stored;
mod suite;
mod trends;
mod variant;

pub use export::to_csv;
pub use failures::{FailureGroup, FailureStatus};
pub use filter::{RunFilter, parse_time};
pub use folder::RunsFolder;
pub use index::RunIndex;
pub use load::LoadLog;
pub use report::signature::{message_signature, signatures};
pub use run::{IndexedRun, Metric, RunKind, RunStatus};
pub use search::{IndexedSearch, SearchFailure};
pub use search_progress::{SearchProgress, SearchSample};
pub use suite::{IndexedSuite, SuiteCase};
pub use trends::{ChangePoint, MetricChange, MetricSeries, RunTrend};

#[cfg(test)]
mod tests;
