//! Converts the measurements of a run to the formats of other tools.

use std::path::Path;

use base::Time;
use history::{History, Phase};
use measure::Span;
use sut::RunError;

use crate::checking::analysis;
use crate::registry::Registry;
use crate::run_folder::folder::Folder;
use crate::run_folder::record::RunRecord;

mod jtl;

pub use jtl::jtl;

/// The latencies as an interval log of HdrHistogram. `path` is where the history came from.
pub fn hlog(registry: &Registry, path: &Path, history: &History) -> String {
    let operations =
        || history.iter().chain(history.never_sent.iter()).filter(|operation| operation.phase != Phase::Final);
    let record = Folder::open(path).ok().and_then(|folder| folder.read_json::<RunRecord>("run.json"));
    let (span, began) = match record {
        Some(record) => {
            let start = record.load_start_ns.unwrap_or(0);
            let length = if record.load_start_ns.is_some() { record.load_length_ns } else { 0 };
            (Span { start: Time(start), end: Time(start + length) }, record.started_unix as f64 + start as f64 / 1e9)
        }
        None => {
            let due = || operations().map(|operation| operation.due.0);
            (Span { start: Time(due().min().unwrap_or(0)), end: Time(due().max().map_or(0, |last| last + 1)) }, 0.0)
        }
    };
    measure::hlog(operations(), span, began, &analysis::step_names(registry, path))
}

/// The metrics of the run's report. A killed run has no report yet, so it is checked first.
pub fn openmetrics(registry: &Registry, path: &Path) -> Result<String, RunError> {
    let folder = Folder::open(path)?;
    let stored = std::fs::read_to_string(folder.file("results.json"))
        .ok()
        .and_then(|text| report::RunResults::from_json(&text).ok());
    let results = match stored {
        Some(results) => results,
        None => analysis::results(registry, &folder)?,
    };
    Ok(results.to_openmetrics(&analysis::measurement(registry, &folder)?))
}
