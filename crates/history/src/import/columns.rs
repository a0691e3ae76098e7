//! Parses Jepsen's `history.txt` and its run logs, which have one event per line: `process TAB
//! :type TAB :f TAB value [TAB error]`.
//!
//! Text pasted from a terminal may have spaces instead of tabs, and an error may span several
//! lines. If a header line names the columns, they may be in any order and include `index`, `time`
//! and `key`.
//!
//! In a log, events follow the logger name `jepsen.util`, and other lines are skipped. In the etcd
//! 2.0 logs that Porcupine ships (`jepsen.util - `), a failed `:cas` observed a different value,
//! and `:timed-out` in place of the value means an unknown outcome, also for a read.

use std::borrow::Cow;

use crate::event::{ArenaPos, EventError, EventKind, Events, Row, Sink};
use crate::import::SkippedErrors;
use crate::import::header::{Header, is_rule};
use crate::import::jepsen::NEMESIS;
use crate::import::notation::{Notation, Scanner};
use crate::import::window::{ReadError, Window};

pub(super) const LOGGER: &str = "jepsen.util";

/// Reads `history.txt`.
pub(super) fn read_table(window: Window<'_>, problems: &mut SkippedErrors) -> Result<Events, ReadError> {
    let start = window.bytes().utf8_chunks().next().map_or("", |chunk| chunk.valid());
    let (header_at, header) = Header::find(start).unzip();
    let mut events = Events::default();
    let mut indices = Vec::new();
    let mut error_may_continue = false;
    window.lines(problems, &mut |at, line| {
        let is_title = header_at.is_some_and(|header_at| at < header_at);
        if header.is_some() && (is_title || is_rule(line) || Header::parse(line) == header) {
            return Ok(());
        }
        if let Some(header) = header.as_ref().filter(|header| !header.is_usual()) {
            indices.extend(add_by_header(&mut events, header, line, at)?);
            return Ok(());
        }
        if error_may_continue && !is_like_event(line) {
            return Ok(());
        }
        add(&mut events, line, at, Source::Table)?;
        error_may_continue = events.rows.last().is_some_and(|row| row.error != ArenaPos::NIL);
        Ok(())
    })?;
    events.sort_by_indices(&indices);
    Ok(events)
}

/// Adds a row whose columns are not the usual ones, and returns its index if it has one.
fn add_by_header(events: &mut Events, header: &Header, line: &str, at: usize) -> Result<Option<u64>, EventError> {
    let line = &*unquoted(line);
    let cell = |name| header.cell(line, name);
    let value = Some(cell("value")).filter(|value| !value.is_empty()).unwrap_or("nil");
    let reordered = [cell("process"), cell("type"), cell("f"), value, cell("error")].join("\t");
    let index = events.rows.len();
    add(events, &reordered, at, Source::Table).map_err(|error| EventError { at, ..error })?;
    if events.rows.len() == index {
        return Ok(None);
    }
    let key = parse_value(events, &mut Scanner::new(cell("key"), Notation::Edn), at)?;
    let row = &mut events.rows[index];
    row.key = key;
    row.time = cell("time").parse().unwrap_or(row.time);
    Ok(cell("index").parse().ok())
}

pub(super) fn read_log(window: Window<'_>, problems: &mut SkippedErrors) -> Result<Events, ReadError> {
    let mut events = Events::default();
    window.lines(problems, &mut |at, line| match event_offset(line) {
        Some((after, source)) => add(&mut events, &line[after..], at + after, source),
        None => Ok(()),
    })?;
    Ok(events)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Table,
    Log,
    /// An old log, with ` - ` after the logger's name.
    OldLog,
}

/// The offset of the event in a log line; `None` for the logger's other messages.
fn event_offset(line: &str) -> Option<(usize, Source)> {
    let after = line.find(LOGGER)? + LOGGER.len();
    let rest = &line[after..];
    fn after_dash(text: &str) -> Option<&str> {
        text.trim_start().strip_prefix('-').filter(|after| after.starts_with(char::is_whitespace))
    }
    let source = if after_dash(rest).is_some() { Source::OldLog } else { Source::Log };
    let event = rest.trim_start_matches([' ', ':', ']']);
    let event = after_dash(event).unwrap_or(event).trim_start();
    kind(split_process(event).1).map(|_| (line.len() - event.len(), source))
}

/// Whether the line looks like an event, rather than the continuation of an error.
pub(super) fn is_like_event(line: &str) -> bool {
    let line = &*unquoted(line);
    let (_, after) = split_process(line);
    after.starts_with(':') || kind(after).is_some()
}

/// Splits off the process. Its name may contain spaces only if a tab follows it.
fn split_process(line: &str) -> (&str, &str) {
    let at_blank = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    let at_tab =
        line.split_once('\t').filter(|(_, after)| kind(at_blank.1.trim_start()).is_none() && kind(after).is_some());
    let (process, after) = at_tab.unwrap_or(at_blank);
    (process.trim_end(), after.trim_start())
}

/// The line without the quotes that spreadsheets put around each cell.
fn unquoted(line: &str) -> Cow<'_, str> {
    let is_quoted = |cell: &str| cell.len() > 1 && cell.starts_with('"') && cell.ends_with('"');
    if !line.starts_with('"') || !line.split('\t').all(is_quoted) {
        return line.into();
    }
    let cells: Vec<String> = line.split('\t').map(|cell| cell[1..cell.len() - 1].replace("\"\"", "\"")).collect();
    cells.join("\t").into()
}

/// Parses the first word as an event's type.
fn kind(text: &str) -> Option<EventKind> {
    let word = text.split(char::is_whitespace).next()?;
    EventKind::find(word.strip_prefix(':').unwrap_or(word))
}

fn add(events: &mut Events, line: &str, at: usize, source: Source) -> Result<(), EventError> {
    let line = &*unquoted(line);
    let mark = events.arena.mark().unwrap_or(ArenaPos::NIL);
    parse_event(events, line, at, source).inspect_err(|_| events.arena.truncate(mark))
}

/// Parses the line that starts at byte `at`.
fn parse_event(events: &mut Events, line: &str, at: usize, source: Source) -> Result<(), EventError> {
    let (process, mut rest) = split_process(line);
    let (kind_at, kind_word) = word(&mut rest, line, at, "`:invoke`, `:ok`, `:fail` or `:info`")?;
    let process = process.strip_prefix(':').unwrap_or(process).trim_matches('"');
    if process == NEMESIS {
        return Ok(());
    }
    let kind =
        kind(kind_word).ok_or_else(|| EventError::new(kind_at, "expected `:invoke`, `:ok`, `:fail` or `:info`"))?;
    let (_, function) = word(&mut rest, line, at, "a function")?;
    let function = function.strip_prefix(':').unwrap_or(function);
    let value_at = at + line.len() - rest.len();
    let process = events.processes.name(process);
    let mut row = Row::new(at, kind, events.arena.symbol(function), process);
    row.value_offset = (value_at - at) as u32;
    if source == Source::OldLog && rest.trim() == ":timed-out" {
        row.kind = EventKind::Info;
        row.error = parse_error(events, rest, value_at)?;
    } else {
        let mut scanner = Scanner::new(rest, Notation::Edn);
        row.value = parse_value(events, &mut scanner, value_at)?;
        row.error = parse_error(events, &rest[scanner.at..], value_at + scanner.at)?;
    }
    if source == Source::OldLog && row.kind == EventKind::Fail && function == "cas" && row.error == ArenaPos::NIL {
        row.error = parse_error(events, "precondition-failed", value_at)?;
    }
    events.rows.push(row);
    Ok(())
}

/// Takes the next word, and returns it with its byte offset.
fn word<'a>(rest: &mut &'a str, line: &str, at: usize, what: &str) -> Result<(usize, &'a str), EventError> {
    *rest = rest.trim_start();
    let offset = at + line.len() - rest.len();
    let end = rest.find(char::is_whitespace).unwrap_or(rest.len());
    let (word, after) = rest.split_at(end);
    *rest = after.trim_start();
    if word.is_empty() {
        return Err(EventError::new(offset, format!("expected a tab and {what}")));
    }
    Ok((offset, word))
}

/// Parses the next value, or nil if there is none. `at` is the offset of the scanner's text.
fn parse_value(events: &mut Events, scanner: &mut Scanner<'_>, at: usize) -> Result<ArenaPos, EventError> {
    let shift = |error: Box<EventError>| EventError { at: at + error.at, ..*error };
    if scanner.peek().map_err(shift)?.is_none() {
        return Ok(ArenaPos::NIL);
    }
    let mark = events.arena.mark().ok_or_else(|| arena_full(at))?;
    scanner.value(&mut events.arena).map_err(shift)?;
    Ok(mark)
}

/// Parses the error column: an EDN value, or free text.
fn parse_error(events: &mut Events, text: &str, at: usize) -> Result<ArenaPos, EventError> {
    let text = text.trim();
    let mut scanner = Scanner::new(text, Notation::Edn);
    let begin = events.arena.mark().ok_or_else(|| arena_full(at))?;
    if let Ok(mark) = parse_value(events, &mut scanner, at)
        && matches!(scanner.peek(), Ok(None))
    {
        return Ok(mark);
    }
    events.arena.truncate(begin);
    events.arena.string(text);
    Ok(begin)
}

fn arena_full(at: usize) -> EventError {
    EventError::new(at, "the history has more than 2^32 values")
}
