//! Converts the records of a run to [`Events`], so that a run on any object is checked in the same
//! way as an imported history.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::{Path, PathBuf};

use crate::agent_times;
use crate::bodies::{Bodies, BodyTail};
use crate::datum::Datum;
use crate::error::OpenError;
use crate::error_response;
use crate::event::{ArenaPos, EventKind, Events, Row, Sink, Symbol};
use crate::import::notation::{Notation, Scanner};
use crate::operation::{Function, NIL, Operation, Outcome};
use crate::order::{self, Endpoint, Interval};
use crate::record::BodyOffsets;
use crate::segment::{self, Header};
use crate::stream::Record;

/// The folder and the segments of a run folder, its `history` folder, or a single segment.
fn segments(path: &Path) -> Result<(PathBuf, Vec<PathBuf>), OpenError> {
    if path.is_file() {
        return Ok((path.parent().unwrap_or(Path::new("")).to_owned(), vec![path.to_owned()]));
    }
    let inner = path.join("history");
    let dir = if inner.is_dir() { inner } else { path.to_owned() };
    let paths = segment::paths(&dir)?;
    Ok((dir, paths))
}

/// Whether the first operations are all on registers. [`History::open`](crate::History::open) reads
/// such runs faster.
///
/// # Errors
/// If the first segment cannot be read.
pub fn is_of_registers(path: &Path) -> Result<bool, OpenError> {
    let (_, paths) = segments(path)?;
    let mut has_records = false;
    let mut has_non_register = false;
    // With load agents, the first writers may have recorded nothing.
    for path in &paths {
        segment::read_first(path, |operation| {
            has_records = true;
            has_non_register = !Function::OF_REGISTERS.contains(&operation.request.function);
            !has_non_register
        })?;
        if has_records {
            break;
        }
    }
    Ok(!has_non_register)
}

/// The events of a run, in time order. Operations that were never sent are left out.
///
/// # Errors
/// If a segment or its side file cannot be read.
pub fn events(path: &Path) -> Result<Events, OpenError> {
    events_with(path, &[])
}

/// An operation that has succeeded, and is in no segment.
#[derive(Clone, Debug)]
pub struct UnrecordedOperation {
    /// Its fixed-size part.
    pub operation: Operation,
    /// The body of its invocation.
    pub argument: Datum,
    /// The body of its answer.
    pub result: Datum,
}

impl UnrecordedOperation {
    /// Keeps the forms of the bodies that a recorder would write.
    pub fn new(operation: Operation, argument: &Datum, result: &Datum) -> UnrecordedOperation {
        UnrecordedOperation { operation, argument: argument.recorded().clone(), result: result.recorded().clone() }
    }
}

/// Like [`events`], as if these operations had been recorded too.
///
/// # Errors
/// As [`events`].
pub fn events_with(path: &Path, unrecorded: &[UnrecordedOperation]) -> Result<Events, OpenError> {
    let (dir, paths) = segments(path)?;
    let mut builder = EventsBuilder::new();
    let mut bodies = BTreeMap::new();
    let mut operations = Vec::new();
    let horizon = agent_times::horizon(&dir);
    for path in paths {
        let header = segment::read_with_bodies(&path, |operation, offsets| operations.push((operation, offsets)))?;
        let Some(Header { writer, .. }) = header else { continue };
        if let Entry::Vacant(unread) = bodies.entry(writer) {
            unread.insert(Bodies::open(&dir, writer)?);
        }
        for (operation, offsets) in operations.drain(..) {
            let Some(visible) = (Record { operation, writer, offsets }).known_at(horizon) else { continue };
            builder.operation(&visible.operation, visible.offsets, &bodies[&writer])?;
        }
    }
    for UnrecordedOperation { operation, argument, result } in unrecorded {
        let offsets =
            BodyOffsets { argument: (!argument.is_nil()).then_some(0), result: (!result.is_nil()).then_some(1) };
        builder.operation(operation, offsets, &[argument.to_string(), result.to_string()])?;
    }
    Ok(builder.finish())
}

/// The events of some records of the `history` folder `dir`. Each has its key if the whole run `is_keyed`.
pub(crate) fn events_of(dir: &Path, records: &[Record], is_keyed: bool) -> Result<Events, OpenError> {
    let mut builder = EventsBuilder { keyed: is_keyed, ..EventsBuilder::new() };
    let mut files = BTreeMap::new();
    for Record { operation, writer, offsets } in records {
        let file = files.entry(*writer).or_insert_with(|| BodyTail::new(dir, *writer));
        let mut read = |offset: Option<u64>| {
            let text = offset.map_or(Ok(String::new()), |offset| file.text(offset));
            text.map_err(|source| OpenError::Io { path: file.path.clone(), source })
        };
        let bodies = [read(offsets.argument)?, read(offsets.result)?];
        let positions = BodyOffsets { argument: offsets.argument.and(Some(0)), result: offsets.result.and(Some(1)) };
        builder.operation(operation, positions, &bodies)?;
    }
    Ok(builder.finish())
}

/// Where the bodies of operations are, as JSON.
trait BodySource {
    fn body(&self, offset: u64) -> Result<&str, OpenError>;

    fn error(&self, offset: u64, message: String) -> OpenError;
}

impl BodySource for Bodies {
    fn body(&self, offset: u64) -> Result<&str, OpenError> {
        self.get(offset)
    }

    fn error(&self, offset: u64, message: String) -> OpenError {
        self.malformed(offset, message)
    }
}

/// The argument and the result of one operation.
impl BodySource for [String; 2] {
    fn body(&self, offset: u64) -> Result<&str, OpenError> {
        Ok(&self[offset as usize])
    }

    fn error(&self, _offset: u64, message: String) -> OpenError {
        OpenError::Unrecognised { path: "history".into(), message }
    }
}

struct EventsBuilder {
    events: Events,
    intervals: Vec<Interval>,
    /// The invocation and the completion of each operation.
    rows: Vec<[Row; 2]>,
    node: Symbol,
    phase: Symbol,
    /// Whether there are several keys. A single key is omitted from the events.
    keyed: bool,
}

impl EventsBuilder {
    fn new() -> EventsBuilder {
        let mut events = Events::default();
        let node = events.arena.symbol("node");
        let phase = events.arena.symbol("phase");
        EventsBuilder { events, intervals: Vec::new(), rows: Vec::new(), node, phase, keyed: false }
    }

    fn operation(
        &mut self,
        operation: &Operation,
        offsets: BodyOffsets,
        bodies: &impl BodySource,
    ) -> Result<(), OpenError> {
        if operation.was_never_sent() {
            return Ok(());
        }
        let request = &operation.request;
        let completion = &operation.completion;
        let argument = match offsets.argument {
            Some(offset) => self.text(bodies, offset)?,
            None if request.function == Function::Cas => self.pair(request.expected, request.argument)?,
            None => self.number(request.argument)?,
        };
        let sent = operation.sent.nanos();
        let process = operation.process.0;
        let function = self.events.arena.symbol(request.function.name());
        let mut row = Row::new(0, EventKind::Invoke, function, process);
        // Non-zero, to mark that the event has a value.
        row.value_offset = 1;
        row.time = sent;
        row.value = argument;
        row.extra = self.extra(operation)?;
        row.key = self.number(u64::from(request.key))?;
        self.keyed |= request.key > 0;
        let kind = match completion.outcome {
            Outcome::Ok => EventKind::Ok,
            Outcome::Fail => EventKind::Fail,
            Outcome::Info => EventKind::Info,
        };
        let result = match offsets.result {
            // An outcome other than `ok` has no result, so its body is the error message.
            Some(_) if kind != EventKind::Ok => argument,
            Some(offset) => self.text(bodies, offset)?,
            // An update without a result repeats its argument, as in Jepsen.
            None if completion.result == NIL && request.function.is_mutation() => argument,
            None => self.number(completion.result)?,
        };
        let mut end = Row { kind, value: result, extra: ArenaPos::NIL, ..row };
        if kind != EventKind::Ok {
            let error = completion.error;
            end.error = self.mark()?;
            match offsets.result {
                Some(offset) => {
                    let reason =
                        Datum::parse(bodies.body(offset)?).map_err(|error| bodies.error(offset, error.message))?;
                    self.events.arena.string(&format!("{error}: {}", reason.error_message().unwrap_or_default()));
                    if let Some((status, response)) = reason.error_response() {
                        end.extra = self.response(status, response)?;
                    } else if let Some(code) = reason.error_code() {
                        end.extra = self.error_code(code)?;
                    }
                }
                None => self.events.arena.word(error.name()),
            }
        }
        self.rows.push([row, end]);
        let done = (kind != EventKind::Info).then_some(operation.done.nanos());
        self.intervals.push(Interval { process, sent, done });
        Ok(())
    }

    fn mark(&self) -> Result<ArenaPos, OpenError> {
        let message = || "the history has more than 2^32 values".to_string();
        self.events.arena.mark().ok_or_else(|| OpenError::Unrecognised { path: "history".into(), message: message() })
    }

    fn text(&mut self, bodies: &impl BodySource, offset: u64) -> Result<ArenaPos, OpenError> {
        let text = bodies.body(offset)?;
        let mark = self.mark()?;
        let mut scanner = Scanner::new(text, Notation::Json);
        scanner.value(&mut self.events.arena).map_err(|error| bodies.error(offset, error.message))?;
        Ok(mark)
    }

    fn number(&mut self, number: u64) -> Result<ArenaPos, OpenError> {
        if number == NIL {
            return Ok(ArenaPos::NIL);
        }
        let mark = self.mark()?;
        self.push_number(number);
        Ok(mark)
    }

    fn push_number(&mut self, number: u64) {
        match i64::try_from(number) {
            Ok(number) => self.events.arena.integer(number),
            Err(_) if number == NIL => self.events.arena.nil(),
            Err(_) => self.events.arena.word(&number.to_string()),
        }
    }

    fn pair(&mut self, expected: u64, new: u64) -> Result<ArenaPos, OpenError> {
        let mark = self.mark()?;
        let open = self.events.arena.open();
        self.push_number(expected);
        self.push_number(new);
        self.events.arena.close(open, false);
        Ok(mark)
    }

    fn extra(&mut self, operation: &Operation) -> Result<ArenaPos, OpenError> {
        let mark = self.mark()?;
        let arena = &mut self.events.arena;
        let open = arena.open();
        arena.push_name(self.node);
        arena.word(&operation.node.to_string());
        arena.push_name(self.phase);
        arena.word(operation.phase.name());
        arena.close(open, true);
        Ok(mark)
    }

    fn response(&mut self, status: u16, response: &str) -> Result<ArenaPos, OpenError> {
        let mark = self.mark()?;
        let arena = &mut self.events.arena;
        let status_name = arena.symbol(error_response::STATUS);
        let response_name = arena.symbol(error_response::RESPONSE);
        let open = arena.open();
        arena.push_name(status_name);
        arena.integer(status.into());
        arena.push_name(response_name);
        arena.string(response);
        arena.close(open, true);
        Ok(mark)
    }

    fn error_code(&mut self, code: &str) -> Result<ArenaPos, OpenError> {
        let mark = self.mark()?;
        let arena = &mut self.events.arena;
        let name = arena.symbol(error_response::ERROR_CODE);
        let open = arena.open();
        arena.push_name(name);
        arena.string(code);
        arena.close(open, true);
        Ok(mark)
    }

    fn finish(mut self) -> Events {
        let ends = order::ends(&self.intervals).into_iter();
        let row = |end: Endpoint| Row { time: end.time, ..self.rows[end.operation][usize::from(end.completes)] };
        let without_key = |row| Row { key: ArenaPos::NIL, ..row };
        self.events.rows = if self.keyed { ends.map(row).collect() } else { ends.map(row).map(without_key).collect() };
        self.events
    }
}
