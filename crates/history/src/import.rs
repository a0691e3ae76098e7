//! Imports histories written by other tools. Every format is parsed into [`Events`].
//!
//! - [`find`] locates the history in the folder of a Jepsen run.
//! - [`open`] reads a file into an [`Import`]. It detects the compression and the [`Format`] from
//!   the content.
//! - [`read`] parses bytes of a known format.
//!
//! The private modules are:
//!
//! - `jepsen`: Jepsen's EDN, its JSON equivalent, and Porcupine's key-value logs;
//! - `columns` and `header`: tables with one event per line;
//! - `sessions` and `dbcop`: transactions grouped by session;
//! - `notation`, `swar` and `keys`: the EDN and JSON scanner and its fast paths;
//! - `compressed` and `window`: decompression and chunked reading;
//! - `line_numbers`: the lines on which events were found.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use crate::error::OpenError;
use crate::event::{EventError, Events};
use crate::recorded;
use window::{CHUNK_BYTES, ReadError, Window};

mod columns;
mod compressed;
mod dbcop;
mod folder;
mod format;
mod header;
mod jepsen;
pub(crate) mod keys;
mod line_numbers;
pub(crate) mod lines;
pub(crate) mod notation;
mod sessions;
mod swar;
pub(crate) mod window;

pub use folder::find;
pub use format::Format;

/// How to import.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ImportOptions {
    /// The format; `None` detects it.
    pub format: Option<Format>,
    /// Skips and counts malformed events, instead of stopping at the first.
    pub lenient: bool,
}

/// A history that was read.
#[derive(Debug)]
pub struct Import {
    /// Its events.
    pub events: Events,
    /// Its format.
    pub format: Format,
    /// The number of errors that were skipped.
    pub skipped: usize,
    /// The first of them, with its position.
    pub first_skipped: Option<OpenError>,
    path: PathBuf,
}

/// Reads a file of any [`Format`]; the records of a run are converted to events. The text is
/// streamed, except for our JSON Lines and dbcop's formats.
pub fn open(path: &Path, options: &ImportOptions) -> Result<Import, OpenError> {
    if is_recorded(path)? {
        let events = recorded::events(path)?;
        return Ok(Import { events, format: Format::Records, skipped: 0, first_skipped: None, path: path.to_owned() });
    }
    let window = open_window(path)?;
    let format = recognise(path, &window, options.format)?;
    let mut problems = SkippedErrors::new(options.lenient);
    let events = read_events(window, format, &mut problems).map_err(|error| to_open_error(path, format, error))?;
    let first_skipped = problems.first.map(|error| malformed(path, format, error));
    Ok(Import { events, format, skipped: problems.count, first_skipped, path: path.to_owned() })
}

/// Detects a file's format from its content.
pub fn format_of(path: &Path) -> Result<Format, OpenError> {
    recognise(path, &open_window(path)?, None)
}

/// Whether the path is a run folder or a segment.
fn is_recorded(path: &Path) -> Result<bool, OpenError> {
    Ok(path.is_dir() || format_of(path)? == Format::Records)
}

/// Whether the file is best read by [`open`]. It is not for register runs, or for JSON Lines of
/// registers with natural numbers, keys and times, which [`History::open`](crate::History::open)
/// reads much faster. The first operations decide.
pub fn holds_events(path: &Path) -> Result<bool, OpenError> {
    if is_recorded(path)? {
        return Ok(!recorded::is_of_registers(path)?);
    }
    let window = open_window(path)?;
    let format = recognise(path, &window, None)?;
    Ok(format.has_events() || format == Format::JsonLines && !crate::jsonl::is_of_registers(window.bytes()))
}

impl Import {
    /// Converts an invalid event's error to one with its position in the file. It reads the file
    /// again.
    pub fn malformed(&self, error: EventError) -> OpenError {
        malformed(&self.path, self.format, error)
    }
}

/// Parses bytes of this format. [`Format::Records`] is rejected.
pub fn read(bytes: &[u8], format: Format) -> Result<Events, EventError> {
    read_stream(bytes, format, CHUNK_BYTES)
}

/// Parses a stream of this format, `chunk_bytes` at a time.
pub fn read_stream(source: impl Read, format: Format, chunk_bytes: usize) -> Result<Events, EventError> {
    let window = Window::open(source, chunk_bytes).map_err(ReadError::Io)?;
    Ok(read_with(window, format, &mut SkippedErrors::new(false))?)
}

/// Like [`read`], but skips errors and returns their number.
pub fn read_lenient(bytes: &[u8], format: Format) -> Result<(Events, usize), EventError> {
    let mut problems = SkippedErrors::new(true);
    let events = read_events(Window::open(bytes, CHUNK_BYTES).map_err(ReadError::Io)?, format, &mut problems)?;
    Ok((events, problems.count))
}

/// The first window of a file, decompressed.
pub(crate) fn open_window(path: &Path) -> Result<Window<'static>, OpenError> {
    let io = |source| OpenError::Io { path: path.to_owned(), source };
    compressed::decompress(File::open(path).map_err(io)?).and_then(|text| Window::open(text, CHUNK_BYTES)).map_err(io)
}

/// The requested format, or else the one detected from the content.
pub(crate) fn recognise(path: &Path, window: &Window<'_>, requested: Option<Format>) -> Result<Format, OpenError> {
    let format = requested.map_or_else(|| Format::recognise(window.bytes()), Ok);
    format.map_err(|message| OpenError::Unrecognised { path: path.to_owned(), message })
}

/// Reads events. A lenient import also skips events that cannot be paired or converted.
pub(crate) fn read_events(
    window: Window<'_>,
    format: Format,
    problems: &mut SkippedErrors,
) -> Result<Events, ReadError> {
    let mut events = read_with(window, format, problems)?;
    if problems.lenient {
        events.repair(|error| problems.note(error));
        skip_malformed_operations(&mut events, problems);
    }
    Ok(events)
}

/// Skips register operations and transactions whose shape differs from the rest, such as a value
/// without its key or a micro-operation with two parts.
fn skip_malformed_operations(events: &mut Events, problems: &mut SkippedErrors) {
    let uses_only = |names: &[&str]| events.functions().all(|name| names.contains(&name));
    let has_other_ops = ["send", "poll", "read", "write"].iter().any(|name| events.contains_text(name));
    let has_lists = events.contains_text("append");
    let registers = uses_only(&["read", "write", "cas"]);
    let transactions = uses_only(&["txn"]) && !has_other_ops;
    loop {
        let error = match (registers, transactions) {
            (true, _) => crate::register::from_events(events).err(),
            (_, true) => crate::txn::from_events(events, has_lists).err(),
            _ => None,
        };
        match error {
            Some(error) if events.skip(error.at) => problems.note(error),
            _ => return,
        }
    }
}

fn read_with(window: Window<'_>, format: Format, problems: &mut SkippedErrors) -> Result<Events, ReadError> {
    let mut events = match format {
        Format::JepsenEdn => jepsen::read(window, notation::Notation::Edn, problems),
        Format::JepsenJson => jepsen::read(window, notation::Notation::Json, problems),
        Format::JepsenTable => columns::read_table(window, problems),
        Format::JepsenLog => columns::read_log(window, problems),
        Format::Plume => sessions::read_plume(window, problems),
        Format::Awdit => sessions::read_awdit(window, problems),
        Format::DbcopJson => dbcop::read(window, problems),
        Format::DbcopBincode => Ok(dbcop::read_bincode(&window.all()?)?),
        Format::JsonLines => lines::read(window, problems),
        Format::Records => Err(EventError::new(0, "an assize run folder holds records, not events").into()),
    }?;
    events.normalize();
    events.levels_with_sessions = format.levels_with_sessions();
    Ok(events)
}

/// Converts a read error to one with the file's path.
pub(crate) fn to_open_error(path: &Path, format: Format, error: ReadError) -> OpenError {
    match error {
        ReadError::Io(source) => OpenError::Io { path: path.to_owned(), source },
        ReadError::Malformed(error) => malformed(path, format, error),
    }
}

/// Converts the error's byte offset to a line and column, by reading the file up to there.
pub(crate) fn malformed(path: &Path, format: Format, error: EventError) -> OpenError {
    let EventError { at, message } = error;
    if format == Format::DbcopBincode {
        return OpenError::Malformed { path: path.to_owned(), line: 0, column: at, message };
    }
    match File::open(path).and_then(compressed::decompress).and_then(|text| line_and_column_in(text, at)) {
        Ok((line, column)) => OpenError::Malformed { path: path.to_owned(), line, column, message },
        Err(source) => OpenError::Io { path: path.to_owned(), source },
    }
}

/// The 1-based line and byte column of an offset in a stream.
fn line_and_column_in(text: impl Read, at: usize) -> std::io::Result<(usize, usize)> {
    let mut before = text.take(at as u64);
    let mut chunk = vec![0; 1 << 16];
    let mut line = 1;
    let mut column = 1;
    loop {
        let length = before.read(&mut chunk)?;
        if length == 0 {
            return Ok((line, column));
        }
        let (lines, last_column) = crate::error::line_and_column(&chunk[..length], length);
        column = if lines > 1 { last_column } else { column + length };
        line += lines - 1;
    }
}

/// The errors that a lenient import has skipped.
#[derive(Debug, Default)]
pub(crate) struct SkippedErrors {
    lenient: bool,
    /// Their number.
    pub count: usize,
    /// The first of them.
    pub first: Option<EventError>,
}

impl SkippedErrors {
    pub(crate) fn new(lenient: bool) -> SkippedErrors {
        SkippedErrors { lenient, ..SkippedErrors::default() }
    }

    /// An empty list with the same leniency.
    pub(crate) fn cleared(&self) -> SkippedErrors {
        SkippedErrors::new(self.lenient)
    }

    /// Counts the error if the import is lenient, and returns it otherwise.
    pub(crate) fn tolerate(&mut self, error: EventError) -> Result<(), EventError> {
        if !self.lenient {
            return Err(error);
        }
        self.note(error);
        Ok(())
    }

    fn note(&mut self, error: EventError) {
        self.count += 1;
        self.first.get_or_insert(error);
    }
}
