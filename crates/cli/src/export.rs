//! `assize export`: a history, or what was measured of it, in a format that other tools read.

use std::io::{self, Write};
use std::path::Path;

use ::run::record::RunRecord;
use ::run::{Folder, RunError, judge};
use base::Time;
use history::event::{self, Notation};
use history::import::{self, ImportOptions};
use history::{History, OpenError, Phase};
use measure::Span;

use crate::arguments::Format;
use crate::exit::Exit;

/// Why nothing was written.
enum Refusal {
    History(OpenError),
    Run(RunError),
    Unsuited(String),
}

impl From<OpenError> for Refusal {
    fn from(error: OpenError) -> Refusal {
        Refusal::History(error)
    }
}

impl From<RunError> for Refusal {
    fn from(error: RunError) -> Refusal {
        Refusal::Run(error)
    }
}

/// Prints the history in this format.
pub fn command(history: &Path, format: Format) -> Exit {
    let mut out = io::BufWriter::new(io::stdout().lock());
    let written = match exported(history, format, &mut out) {
        Ok(written) => written.and_then(|()| out.flush()),
        Err(Refusal::History(error)) => return crate::history_failed(&error),
        Err(Refusal::Run(error)) => return crate::failed(&error),
        Err(Refusal::Unsuited(message)) => {
            eprintln!("error: {message}");
            return Exit::BadData;
        }
    };
    match written {
        Ok(()) => Exit::Success,
        // `assize export | head` closes the pipe: nothing is wrong.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Exit::Success,
        Err(error) => {
            eprintln!("error: the history cannot be written: {}", base::trouble::explain(&error));
            Exit::Unavailable
        }
    }
}

/// Writes it; in between is whether that could be written.
fn exported(path: &Path, format: Format, out: &mut impl Write) -> Result<io::Result<()>, Refusal> {
    match format {
        Format::Jsonl => as_history(path, Notation::JsonLines, out),
        Format::Edn => as_history(path, Notation::Edn, out),
        Format::Csv => Ok(history::csv::export(&with_times(path)?, out)),
        Format::Hlog => Ok(out.write_all(hlog(path)?.as_bytes())),
        Format::Openmetrics => Ok(out.write_all(openmetrics(path)?.as_bytes())),
    }
}

/// A run's operations, or the events of a file.
fn as_history(path: &Path, notation: Notation, out: &mut impl Write) -> Result<io::Result<()>, Refusal> {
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

/// The operations of a run of any object, or those of registers in a file, if it says when they
/// were asked.
fn with_times(path: &Path) -> Result<History, Refusal> {
    let path = &import::find(path)?;
    let mut history = History::open(path)?;
    if history.has_times() {
        if history.key_names.is_empty() {
            history.key_names = ::run::step_names(path);
        }
        return Ok(history);
    }
    let message =
        format!("{}: it does not say when operations were asked; `--format jsonl` needs no times", path.display());
    Err(Refusal::Unsuited(message))
}

fn hlog(path: &Path) -> Result<String, Refusal> {
    let history = with_times(path)?;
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
    Ok(measure::hlog_with_steps(operations(), span, began, &::run::step_names(path)))
}

/// The figures that the run's report has; a run that was killed has none yet, and is judged.
fn openmetrics(path: &Path) -> Result<String, Refusal> {
    let folder = Folder::open(path).map_err(RunError::from)?;
    let kept = std::fs::read_to_string(folder.file("results.json")).ok().and_then(|text| report::parse(&text).ok());
    let results = match kept {
        Some(results) => results,
        None => judge::results_of(&folder)?,
    };
    Ok(report::openmetrics(&results, &judge::measurement_of(&folder)?))
}
