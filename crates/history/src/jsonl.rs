//! Exports and parses register histories as JSON Lines, with one object per operation in order of
//! invocation.
//!
//! | field | value |
//! | --- | --- |
//! | `process` | number of the logical process |
//! | `f` | `read`, `write` or `cas` |
//! | `key` | number, or a name |
//! | `value` | what a read returned (`null`: nothing) or what a write or cas sets |
//! | `expected` | cas only: the value it wants to find |
//! | `sent`, `done` | invocation and completion, ns since the start; `done` is `null` for `info` |
//! | `outcome` | `ok`, `fail` or `info` |
//! | `error` | why it is not `ok`; optional. A cas that failed with `precondition-failed` observed another value; any other failure observed nothing |
//! | `due` | when the load profile wanted it, ns; optional (`sent`) |
//! | `node` | the node contacted first, `n1`, ...; optional |
//! | `phase` | `warmup`, `load`, `settle` or `final`; optional (`load`) |
//! | `size` | bytes of the value on the wire; optional |

use std::fmt::Write;

use base::{NodeId, ProcessId, Time};

use crate::error::TextError;
use crate::event::{EventError, NameCache, ShortText};
use crate::history::{Collector, History, Origin};
use crate::import::keys::KeyCache;
use crate::import::notation::{Notation, Scalar, Scanner};
use crate::import::window::{CHUNK_BYTES, ReadError, Window};
use crate::import::{self, Format, SkippedErrors, lines};
use crate::labels::{Labels, ProcessNames};
use crate::names::KeyNames;
use crate::operation::{Completion, ErrorKind, Function, NIL, Operation, Outcome, Phase, Request};
use crate::quote;
use crate::register;

/// Writes every operation, including those that were never sent.
pub fn export(history: &History) -> String {
    let mut out = String::with_capacity(history.len() * 160);
    for op in history.iter().chain(history.never_sent.iter()) {
        write_operation(&mut out, history, &op);
    }
    out
}

fn write_operation(out: &mut String, history: &History, op: &Operation) {
    let request = &op.request;
    let value = if request.function == Function::Read { op.completion.result } else { request.argument };
    out.push_str("{\"process\":");
    quote::put_process(out, history.process_name(op.process));
    let _ = write!(out, ",\"f\":\"{}\",\"key\":", request.function);
    match history.key_names.get(request.key as usize) {
        Some(name) => quote::put(out, name),
        None => drop(write!(out, "{}", request.key)),
    }
    let _ = write!(out, ",\"value\":{}", or_null(value));
    if request.function == Function::Cas {
        let _ = write!(out, ",\"expected\":{}", or_null(request.expected));
    }
    let _ = write!(out, ",\"sent\":{},\"done\":{}", op.sent.0, or_null(op.done.0));
    let _ = write!(out, ",\"outcome\":\"{}\"", op.completion.outcome);
    if op.completion.error != ErrorKind::None {
        let _ = write!(out, ",\"error\":\"{}\"", op.completion.error);
    }
    let _ = write!(out, ",\"due\":{},\"node\":\"{}\",\"phase\":\"{}\"", op.due.0, op.node, op.phase);
    let _ = writeln!(out, ",\"size\":{}}}", request.size);
}

fn or_null(number: u64) -> String {
    if number == u64::MAX { "null".to_string() } else { number.to_string() }
}

/// Parses the output of [`export`], and other tools' files with the same fields.
pub fn parse(text: &str) -> Result<History, TextError> {
    let registers = || -> Result<History, ReadError> {
        if let Some(history) = read(Window::open(text.as_bytes(), CHUNK_BYTES)?, &mut SkippedErrors::new(false))? {
            return Ok(history);
        }
        Ok(register::from_events(&import::read(text.as_bytes(), Format::JsonLines)?)?)
    };
    registers().map_err(|error| TextError::from_event_error(text.as_bytes(), error.into()))
}

/// Whether [`read`] can parse a text that starts with these bytes.
pub(crate) fn is_of_registers(start: &[u8]) -> bool {
    // The last line may be cut.
    let full_lines = start.iter().rposition(|byte| *byte == b'\n').map_or(start, |end| &start[..end]);
    let Ok(window) = Window::open(full_lines, CHUNK_BYTES) else { return true };
    !matches!(read(window, &mut SkippedErrors::new(true)), Ok(None))
}

/// Streams a register history. `None` if some operation is not on a register with natural numbers,
/// keys and times; [`import`](crate::import) reads those.
pub(crate) fn read(window: Window<'_>, problems: &mut SkippedErrors) -> Result<Option<History>, ReadError> {
    let mut operations = Collector::with_capacity(0);
    let mut reader = JsonlReader::default();
    let mut keys = KeyCache::new(&FIELDS);
    let mut needs_import = false;
    window.lines(problems, &mut |at, line| {
        if needs_import {
            return Ok(());
        }
        let mut scanner = Scanner::new(line, Notation::Json);
        match reader.line(&mut scanner, &mut keys).and_then(|line| line.operation()) {
            Ok(operation) => operations.push(operation),
            // An object that continues on the next line, or an array of objects.
            Err(_) if lines::is_operation(line) || at == 0 && !line.ends_with('}') => needs_import = true,
            Err(error) => return Err(EventError { at: at + error.at, ..error }),
        }
        Ok(())
    })?;
    if needs_import {
        return Ok(None);
    }
    let mut history = operations.finish();
    reader.names.apply(&mut history);
    history.origin = Origin::JsonLines;
    history.labels =
        Labels { processes: reader.processes.all().to_vec(), lacks_nodes: reader.lacks_nodes, ..Labels::default() };
    Ok(Some(history))
}

pub(crate) const FIELDS: [&str; 13] =
    ["process", "f", "key", "value", "expected", "sent", "done", "outcome", "error", "due", "node", "phase", "size"];

/// The parser's state between lines.
#[derive(Default)]
struct JsonlReader {
    names: KeyNames,
    processes: ProcessNames,
    /// Whether a line names no node.
    lacks_nodes: bool,
    functions: NameCache<ShortText, Function>,
    outcomes: NameCache<ShortText, Outcome>,
    errors: NameCache<ShortText, ErrorKind>,
    nodes: NameCache<ShortText, NodeId>,
    phases: NameCache<ShortText, Phase>,
}

/// The fields of one line. A null field counts as missing.
#[derive(Default)]
struct LineFields {
    process: Option<u32>,
    function: Option<Function>,
    key: Option<u32>,
    value: Option<u64>,
    expected: Option<u64>,
    sent: Option<u64>,
    done: Option<u64>,
    outcome: Option<Outcome>,
    error: Option<ErrorKind>,
    due: Option<u64>,
    node: Option<NodeId>,
    phase: Option<Phase>,
    size: Option<u32>,
    /// The offsets of `done`, `outcome` and the line's last byte.
    done_at: usize,
    outcome_at: usize,
    end: usize,
}

impl JsonlReader {
    fn line(&mut self, scanner: &mut Scanner<'_>, keys: &mut KeyCache) -> Result<LineFields, EventError> {
        if scanner.peek()? != Some(b'{') {
            return Err(EventError::new(scanner.at, "expected an operation: `{\"process\": ...}`"));
        }
        let begin = scanner.at;
        scanner.at += 1;
        let mut line = LineFields::default();
        let mut field = keys.begin();
        while let Some(next) = keys.next(scanner, field, begin)? {
            field = next;
            match field {
                0 => line.process = process(scanner, &mut self.processes)?,
                1 => {
                    let find = one_of(Function::OF_REGISTERS, Function::name);
                    line.function = parse_name(scanner, field, &mut self.functions, find)?;
                }
                2 => line.key = self.key(scanner)?,
                3 => line.value = number(scanner, field)?,
                4 => line.expected = number(scanner, field)?,
                5 => line.sent = natural(scanner, field)?,
                6 => (line.done_at, line.done) = (scanner.at, natural(scanner, field)?),
                7 => {
                    line.outcome_at = scanner.at;
                    line.outcome = parse_name(scanner, field, &mut self.outcomes, one_of(Outcome::ALL, Outcome::name))?;
                }
                8 => {
                    let find = |text: &str| Ok(ErrorKind::find(text).unwrap_or(ErrorKind::Other));
                    line.error = parse_name(scanner, field, &mut self.errors, find)?;
                }
                9 => line.due = natural(scanner, field)?,
                10 => line.node = parse_name(scanner, field, &mut self.nodes, |name| Ok(name.parse()?))?,
                11 => line.phase = parse_name(scanner, field, &mut self.phases, one_of(Phase::ALL, Phase::name))?,
                12 => line.size = natural(scanner, field)?,
                _ => drop(scanner.scalar()?),
            }
        }
        if scanner.peek()?.is_some() {
            return Err(EventError::new(scanner.at, "expected the end of the line"));
        }
        line.end = scanner.at.saturating_sub(1);
        self.lacks_nodes |= line.node.is_none();
        Ok(line)
    }

    fn key(&mut self, scanner: &mut Scanner<'_>) -> Result<Option<u32>, EventError> {
        let at = scanner.at;
        match scanner.scalar()? {
            Some(Scalar::Integer(number)) if u32::try_from(number).is_ok() => Ok(Some(self.names.number(number))),
            Some(Scalar::Word(name)) => Ok(Some(self.names.name(&name))),
            Some(Scalar::Nil) => Ok(None),
            _ => Err(EventError::new(at, "expected a key: a number of 32 bits or a name")),
        }
    }
}

/// Parses a process: a number or a name.
#[inline]
pub(crate) fn process(scanner: &mut Scanner<'_>, processes: &mut ProcessNames) -> Result<Option<u32>, EventError> {
    let at = scanner.at;
    let number = match scanner.natural() {
        Some(number) => number,
        None => match scanner.scalar()? {
            Some(Scalar::Nil) => return Ok(None),
            Some(Scalar::Integer(number)) => number,
            Some(Scalar::Word(name)) => return Ok(Some(processes.name(&name))),
            None => return Err(EventError::new(at, "expected a process: a number or a name")),
        },
    };
    Ok(Some(processes.number(number)))
}

/// Parses a natural number, and rejects strings.
#[inline]
fn number(scanner: &mut Scanner<'_>, field: usize) -> Result<Option<u64>, EventError> {
    if scanner.peek()? == Some(b'"') {
        return Err(EventError::new(scanner.at, format!("expected a natural number in `{}`", FIELDS[field])));
    }
    natural(scanner, field)
}

/// Parses a natural number, which may be quoted.
#[inline]
pub(crate) fn natural<T: TryFrom<u64>>(scanner: &mut Scanner<'_>, field: usize) -> Result<Option<T>, EventError> {
    let at = scanner.at;
    let number = match scanner.natural() {
        Some(number) => u64::try_from(number).ok(),
        None => match scanner.scalar()? {
            Some(Scalar::Nil) => return Ok(None),
            Some(Scalar::Integer(number)) => u64::try_from(number).ok(),
            Some(Scalar::Word(word)) => word.parse().ok(),
            None => None,
        },
    };
    let number = number.and_then(|number| T::try_from(number).ok());
    number.map(Some).ok_or_else(|| EventError::new(at, format!("expected a natural number in `{}`", FIELDS[field])))
}

/// Parses the next string with `find`, whose error says what was expected.
#[inline]
fn parse_name<T: Copy>(
    scanner: &mut Scanner<'_>,
    field: usize,
    cache: &mut NameCache<ShortText, T>,
    find: impl Fn(&str) -> Result<T, String>,
) -> Result<Option<T>, EventError> {
    let at = scanner.at;
    if let Some(word) = scanner.short_here() {
        if let Some(parsed) = cache.get_or_find(word, || find(word.text().as_ref()).ok()) {
            return Ok(Some(parsed));
        }
        scanner.at = at;
    }
    match scanner.scalar()? {
        Some(Scalar::Nil) => Ok(None),
        Some(Scalar::Word(word)) => find(&word).map(Some).map_err(|message| EventError::new(at, message)),
        _ => Err(EventError::new(at, format!("expected a string in `{}`", FIELDS[field]))),
    }
}

/// A parser for the names of `all`.
fn one_of<T: Copy>(all: &'static [T], name: impl Fn(T) -> &'static str) -> impl Fn(&str) -> Result<T, String> {
    move |text| {
        all.iter().copied().find(|item| name(*item) == text).ok_or_else(|| {
            let names = all.iter().map(|item| format!("`{}`", name(*item))).collect::<Vec<_>>().join(", ");
            format!("expected one of {names}, not `{text}`")
        })
    }
}

impl LineFields {
    fn operation(&self) -> Result<Operation, EventError> {
        let missing = |name: &str| EventError::new(self.end, format!("expected `{name}` in the operation"));
        let process = self.process.ok_or_else(|| missing("process"))?;
        let function = self.function.ok_or_else(|| missing("f"))?;
        let outcome = self.outcome.ok_or_else(|| missing("outcome"))?;
        let sent = self.sent.ok_or_else(|| missing("sent"))?;
        let key = self.key.ok_or_else(|| missing("key"))?;
        let error = self.error.unwrap_or_default();
        let value = self.value.unwrap_or(NIL);
        let is_read = function == Function::Read;
        Ok(Operation {
            process: ProcessId(process),
            node: self.node.unwrap_or_default(),
            request: Request {
                function,
                key,
                argument: if is_read { NIL } else { value },
                expected: self.expected.unwrap_or(NIL),
                size: self.size.unwrap_or(0),
            },
            due: Time(self.due.unwrap_or(sent)),
            sent: Time(sent),
            done: self.done(outcome, error, sent)?,
            completion: Completion { outcome, result: if is_read { value } else { NIL }, error },
            phase: self.phase.unwrap_or_default(),
        })
    }

    fn done(&self, outcome: Outcome, error: ErrorKind, sent: u64) -> Result<Time, EventError> {
        match self.done {
            _ if outcome == Outcome::Info => Ok(Time::MAX),
            Some(done) if done >= sent => Ok(Time(done)),
            Some(done) => {
                let message = format!("expected a time in `done` that is not before `sent`, {sent}, not {done}");
                Err(EventError::new(self.done_at, message))
            }
            None if error == ErrorKind::NeverSent => Ok(Time::MAX),
            None => {
                let message = format!("expected a number in `done`: the operation is `{outcome}`");
                Err(EventError::new(self.outcome_at, message))
            }
        }
    }
}
