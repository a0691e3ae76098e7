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
    /// The format, if it is not to be recognised.
    pub format: Option<Format>,
    /// Skips and counts malformed events, instead of stopping at the first.
    pub lenient: bool,
}

/// A history that was read.
#[derive(Debug)]
pub struct Import {
    /// Its content.
    pub events: Events,
    /// How it is written.
    pub format: Format,
    /// How many mistakes were let pass.
    pub skipped: usize,
    /// The first of them, with its position.
    pub first_skipped: Option<OpenError>,
    path: PathBuf,
}

/// Reads a file of any [`Format`] but our own records, which
/// [`History::open`](crate::History::open) reads. Memory is for the events, not for the text, but
/// for JSON of ours and of dbcop.
///
/// Of the records of a run, the operations are made events.
pub fn open(path: &Path, options: &ImportOptions) -> Result<Import, OpenError> {
    if is_recorded(path)? {
        let events = recorded::events(path)?;
        return Ok(Import { events, format: Format::Records, skipped: 0, first_skipped: None, path: path.to_owned() });
    }
    let window = window_of(path)?;
    let format = recognise(path, &window, options.format)?;
    let mut problems = SkippedErrors::new(options.lenient);
    let events = read_events(window, format, &mut problems).map_err(|stop| stopped(path, format, stop))?;
    let first_skipped = problems.first.map(|wrong| malformed(path, format, wrong));
    Ok(Import { events, format, skipped: problems.count, first_skipped, path: path.to_owned() })
}

/// How the file is written, by its content.
pub fn format_of(path: &Path) -> Result<Format, OpenError> {
    recognise(path, &window_of(path)?, None)
}

/// Whether it is a run of ours, or a segment of one.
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
    let window = window_of(path)?;
    let format = recognise(path, &window, None)?;
    Ok(format.has_events() || format == Format::JsonLines && !crate::jsonl::is_of_registers(window.bytes()))
}

impl Import {
    /// Converts an invalid event's error to one with its position in the file. It reads the file
    /// again.
    pub fn malformed(&self, wrong: EventError) -> OpenError {
        malformed(&self.path, self.format, wrong)
    }
}

/// Reads bytes of this format. Our own records hold no events, and are refused.
pub fn read(bytes: &[u8], format: Format) -> Result<Events, EventError> {
    read_stream(bytes, format, CHUNK_BYTES)
}

/// Reads a stream of this format, `portion` bytes at a time.
pub fn read_stream(source: impl Read, format: Format, portion: usize) -> Result<Events, EventError> {
    let window = Window::open(source, portion).map_err(ReadError::Io)?;
    Ok(read_with(window, format, &mut SkippedErrors::new(false))?)
}

/// Reads bytes of this format, and lets mistakes pass; how many they were.
pub fn read_lenient(bytes: &[u8], format: Format) -> Result<(Events, usize), EventError> {
    let mut problems = SkippedErrors::new(true);
    let events = read_events(Window::open(bytes, CHUNK_BYTES).map_err(ReadError::Io)?, format, &mut problems)?;
    Ok((events, problems.count))
}

/// The first window of a file, decompressed.
pub(crate) fn window_of(path: &Path) -> Result<Window<'static>, OpenError> {
    let io = |source| OpenError::Io { path: path.to_owned(), source };
    compressed::expand(File::open(path).map_err(io)?).and_then(|text| Window::open(text, CHUNK_BYTES)).map_err(io)
}

/// The requested format, or else the one detected from the content.
pub(crate) fn recognise(path: &Path, window: &Window<'_>, asked: Option<Format>) -> Result<Format, OpenError> {
    asked
        .map_or_else(|| Format::recognise(window.bytes()), Ok)
        .map_err(|message| OpenError::Unrecognised { path: path.to_owned(), message })
}

/// Reads events; where mistakes are let pass, events that fit no other are mistakes too.
pub(crate) fn read_events(
    window: Window<'_>,
    format: Format,
    problems: &mut SkippedErrors,
) -> Result<Events, ReadError> {
    let mut events = read_with(window, format, problems)?;
    if problems.lenient {
        events.repair(|wrong| problems.note(wrong));
        skip_what_means_nothing(&mut events, problems);
    }
    Ok(events)
}

/// Skips register operations and transactions whose shape differs from the rest, such as a value
/// without its key or a micro-operation with two parts.
fn skip_what_means_nothing(events: &mut Events, problems: &mut SkippedErrors) {
    let only = |known: &[&str]| events.functions().all(|name| known.contains(&name));
    let others = ["send", "poll", "read", "write"].iter().any(|name| events.mention(name));
    let lists = events.mention("append");
    let (registers, transactions) = (only(&["read", "write", "cas"]), only(&["txn"]) && !others);
    loop {
        let wrong = match (registers, transactions) {
            (true, _) => crate::register::from_events(events).err(),
            (_, true) => crate::txn::from_events(events, lists).err(),
            _ => None,
        };
        match wrong {
            Some(wrong) if events.skip(wrong.at) => problems.note(wrong),
            _ => return,
        }
    }
}

fn read_with(window: Window<'_>, format: Format, problems: &mut SkippedErrors) -> Result<Events, ReadError> {
    let mut events = read_rows(window, format, problems)?;
    events.normalize();
    events.levels_with_sessions = format.levels_with_sessions();
    Ok(events)
}

fn read_rows(window: Window<'_>, format: Format, problems: &mut SkippedErrors) -> Result<Events, ReadError> {
    match format {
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
    }
}

/// Why a file could not be read.
pub(crate) fn stopped(path: &Path, format: Format, stop: ReadError) -> OpenError {
    match stop {
        ReadError::Io(source) => OpenError::Io { path: path.to_owned(), source },
        ReadError::Wrong(wrong) => malformed(path, format, wrong),
    }
}

/// The mistake at its line and column. Reads the file again, up to there.
pub(crate) fn malformed(path: &Path, format: Format, wrong: EventError) -> OpenError {
    let EventError { at, message } = wrong;
    if format == Format::DbcopBincode {
        return OpenError::Malformed { path: path.to_owned(), line: 0, column: at, message };
    }
    let io = |source| OpenError::Io { path: path.to_owned(), source };
    let place = File::open(path).and_then(compressed::expand).and_then(|text| place_in(text, at)).map_err(io);
    match place {
        Ok((line, column)) => OpenError::Malformed { path: path.to_owned(), line, column, message },
        Err(error) => error,
    }
}

/// Line and column (in bytes) of a byte of a text, both from 1.
fn place_in(text: impl Read, at: usize) -> std::io::Result<(usize, usize)> {
    let mut before = text.take(at as u64);
    let mut portion = vec![0; 1 << 16];
    let (mut line, mut column) = (1, 1);
    loop {
        let length = before.read(&mut portion)?;
        if length == 0 {
            return Ok((line, column));
        }
        let (lines, behind) = crate::error::place(&portion[..length], length);
        column = if lines > 1 { behind } else { column + length };
        line += lines - 1;
    }
}

/// The errors that a lenient import has skipped.
#[derive(Debug, Default)]
pub(crate) struct SkippedErrors {
    lenient: bool,
    /// How many.
    pub count: usize,
    /// The first of them.
    pub first: Option<EventError>,
}

impl SkippedErrors {
    pub(crate) fn new(lenient: bool) -> SkippedErrors {
        SkippedErrors { lenient, ..SkippedErrors::default() }
    }

    /// None yet, let pass as these are.
    pub(crate) fn anew(&self) -> SkippedErrors {
        SkippedErrors::new(self.lenient)
    }

    /// Counts the mistake, or gives it back.
    pub(crate) fn pass(&mut self, wrong: EventError) -> Result<(), EventError> {
        if !self.lenient {
            return Err(wrong);
        }
        self.note(wrong);
        Ok(())
    }

    fn note(&mut self, wrong: EventError) {
        self.count += 1;
        self.first.get_or_insert(wrong);
    }
}
