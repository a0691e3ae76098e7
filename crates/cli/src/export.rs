//! `assize export`: prints a history, or its measurements, in a format that other tools read.

use std::io::{self, Write};
use std::path::Path;

use ::run::REGISTRY;
use clap::ValueEnum;
use history::event::{self, Notation};
use history::import::{self, ImportOptions};
use history::{History, OperationSource, RecordStream};
use runner::analysis;
use runner::export::{hlog, jtl, openmetrics};
use terminal::exit::{CliResult, Exit};

/// The formats of `export`.
#[derive(ValueEnum, Debug, Clone, Copy)]
pub enum ExportFormat {
    /// JSON Lines: one operation a line
    Jsonl,
    /// Jepsen's EDN: one event a line
    Edn,
    /// For spreadsheets: one operation a line, times in microseconds
    Csv,
    /// JMeter's results file, as CSV: one operation of the load a line
    Jtl,
    /// Latencies as HdrHistogram's interval log: a line a second of the load, and one for each
    /// function
    Hlog,
    /// The metrics of a run as OpenMetrics text, for Prometheus and others
    Openmetrics,
    /// For Spark and other engines: one operation a row. Needs the Python package
    Parquet,
}

/// Prints the history in this format.
pub fn command(history: &Path, format: ExportFormat) -> CliResult {
    let mut out = io::BufWriter::new(io::stdout().lock());
    terminal::output::record(export(history, format, &mut out)?.and_then(|()| out.flush()));
    Ok(Exit::Success)
}

/// The outer error is from reading, the inner one from writing.
fn export(path: &Path, format: ExportFormat, out: &mut impl Write) -> CliResult<io::Result<()>> {
    match format {
        ExportFormat::Jsonl => as_history(path, Notation::JsonLines, out),
        ExportFormat::Edn => as_history(path, Notation::Edn, out),
        ExportFormat::Csv => Ok(history::csv::export(&with_times(path)?, out)),
        ExportFormat::Jtl => Ok(jtl(&REGISTRY, path, &with_times(path)?, out)),
        ExportFormat::Hlog => Ok(out.write_all(hlog(&REGISTRY, path, &with_times(path)?).as_bytes())),
        ExportFormat::Openmetrics => Ok(out.write_all(openmetrics(&REGISTRY, path)?.as_bytes())),
        ExportFormat::Parquet => crate::python::export(path).map(|_| Ok(())),
    }
}

/// A run's operations, or the events of a file.
fn as_history(path: &Path, notation: Notation, out: &mut impl Write) -> CliResult<io::Result<()>> {
    let path = &import::find(path)?;
    if import::holds_events(path)? {
        let events = import::open(path, &ImportOptions::default())?.events;
        return Ok(event::export(&events, notation, out));
    }
    let history = History::open(path)?;
    let text = match notation {
        Notation::JsonLines => history::jsonl::export(&history),
        Notation::Edn => history::edn::export(&history),
    };
    Ok(out.write_all(text.as_bytes()))
}

/// Reads a run of any workload, or a file of register operations. Fails if there are no timestamps.
fn with_times(path: &Path) -> CliResult<History> {
    let path = &import::find(path)?;
    let mut history = match RecordStream::open_as_measured(path)? {
        Some(measured) => History::from_operations(measured.all()),
        None => History::open(path)?,
    };
    if history.has_times() {
        if history.key_names.is_empty() {
            history.key_names = analysis::step_names(&REGISTRY, path);
        }
        return Ok(history);
    }
    let message =
        format!("{}: it does not say when operations were invoked; `--format jsonl` needs no times", path.display());
    Err(Exit::BadData.error(message))
}
