//! Parses dbcop's histories, which are lists of sessions of read-write transactions.
//!
//! - Version 0.1 writes bincode, or JSON with events `{"write": true, "variable": 1, "value": 2,
//!   "success": true}`.
//! - Version 0.2 reads JSON with events `{"Write": {"variable": 1, "version": 2}}` or `["w", 1, 2]`.
//!   The list of sessions may stand alone, and any struct may be the array of its fields.
//! - It also reads text: `[x:=1 y==2 z==?]` is a transaction, `!` after it says that it was not
//!   committed, a line of dashes ends a session, and `//` begins a comment.
//!
//! 0 is the initial value, unless it was written.

use super::SkippedErrors;
use super::notation::{Notation, Scanner};
use super::sessions::{Atom, Operation, SessionBuilder};
use super::window::{ReadError, Window};
use crate::event::{EventError, Events, Value};

/// Reads bincode: little-endian 64-bit words, and length-prefixed strings and lists.
pub(super) fn read_bincode(bytes: &[u8]) -> Result<Events, EventError> {
    let mut reader = Bincode { bytes, at: 0 };
    for what in ["an id", "the nodes", "the variables", "the transactions", "the events"] {
        reader.word(what)?;
    }
    for what in ["the name of the system", "the time of the start", "the time of the end"] {
        let length = reader.length(what, 1)?;
        reader.at += length;
    }
    let mut builder = SessionBuilder::new();
    for session in 0..reader.length("the number of sessions", 8)? {
        for _ in 0..reader.length("the number of transactions", 9)? {
            let begin = reader.at;
            for _ in 0..reader.length("the number of operations", 18)? {
                let write = reader.flag("whether it writes")?;
                let key = reader.word("the variable")?;
                let value = reader.word("the value")?;
                if reader.flag("whether it succeeded")? {
                    let key = builder.unsigned(key);
                    let value = builder.unsigned(value);
                    builder.operations.push(Operation { write, key, value });
                }
            }
            let committed = reader.flag("whether the transaction committed")?;
            builder.end(begin, session as u32, committed)?;
        }
    }
    if reader.at != bytes.len() {
        return Err(EventError::new(reader.at, "expected the end of the history"));
    }
    Ok(builder.finish_with_zeros())
}

struct Bincode<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl Bincode<'_> {
    fn word(&mut self, what: &str) -> Result<u64, EventError> {
        let bytes = self.bytes.get(self.at..self.at + 8);
        let bytes = bytes.ok_or_else(|| EventError::new(self.at, format!("expected {what} in 8 bytes")))?;
        self.at += 8;
        Ok(u64::from_le_bytes(bytes.try_into().expect("eight bytes")))
    }

    /// Reads a count of items of at least `size` bytes each, and checks that they fit in the input.
    fn length(&mut self, what: &str, size: usize) -> Result<usize, EventError> {
        let at = self.at;
        let number = self.word(what)?;
        let max = (self.bytes.len() - self.at) / size;
        let count = usize::try_from(number).ok().filter(|number| *number <= max);
        count.ok_or_else(|| EventError::new(at, format!("expected {what}, at most {max}, not {number}")))
    }

    fn flag(&mut self, what: &str) -> Result<bool, EventError> {
        let syntax_error = || EventError::new(self.at, format!("expected {what}: 0 or 1"));
        let flag = *self.bytes.get(self.at).filter(|byte| **byte < 2).ok_or_else(syntax_error)?;
        self.at += 1;
        Ok(flag == 1)
    }
}

/// Reads the JSON or the text format.
pub(super) fn read(window: Window<'_>, problems: &mut SkippedErrors) -> Result<Events, ReadError> {
    let bytes = window.all()?;
    let text =
        std::str::from_utf8(&bytes).map_err(|error| EventError::new(error.valid_up_to(), "expected UTF-8 text"))?;
    if is_text(text) { read_text(text, problems) } else { Ok(read_json(text)?) }
}

/// Whether the first line that is no comment or separator begins with a transaction of the text
/// format.
pub(super) fn is_text(text: &str) -> bool {
    let mut lines = text.split(['\n', '\r']).map(str::trim);
    let first = lines.find(|line| !line.starts_with("//") && !line.bytes().all(|byte| byte == b'-'));
    let Some(body) = first.and_then(|line| line.strip_prefix('[')).map(str::trim_start) else { return false };
    let operator = body.trim_start_matches(is_variable_character);
    operator.len() < body.len() && (operator.starts_with(":=") || operator.starts_with("=="))
}

fn is_variable_character(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

fn read_text(text: &str, problems: &mut SkippedErrors) -> Result<Events, ReadError> {
    let mut builder = SessionBuilder::new();
    let mut session = 0;
    Window::open(text.as_bytes(), super::CHUNK_BYTES)?.lines(problems, &mut |at, line| {
        if line.bytes().all(|byte| byte == b'-') {
            session += 1;
            return Ok(());
        }
        let mut rest = line;
        while !rest.is_empty() && !rest.starts_with("//") {
            let begin = at + line.len() - rest.len();
            let syntax_error =
                || EventError::new(begin, "expected a transaction like `[x:=1 y==2 z==?]`, `---` or `// comment`");
            let (body, after) =
                rest.strip_prefix('[').and_then(|rest| rest.split_once(']')).ok_or_else(syntax_error)?;
            let operations = body.split_whitespace().map(|event| text_operation(event, &mut builder));
            builder.operations = operations.collect::<Option<_>>().ok_or_else(syntax_error)?;
            builder.end(begin, session, !after.starts_with('!'))?;
            rest = after.strip_prefix('!').unwrap_or(after).trim_start();
        }
        Ok(())
    })?;
    Ok(builder.finish_with_zeros())
}

fn text_operation(event: &str, builder: &mut SessionBuilder) -> Option<Operation> {
    let (variable, rest) = event.split_at(event.find(|character| !is_variable_character(character))?);
    let (write, value) = match rest.split_at_checked(2).filter(|_| !variable.is_empty())? {
        ("==", "?") => (false, Atom::Nil),
        ("==", version) => (false, builder.number(version)?),
        (":=", version) => (true, builder.number(version)?),
        _ => return None,
    };
    Some(Operation { write, key: builder.name(variable), value })
}

fn read_json(text: &str) -> Result<Events, EventError> {
    let mut document = Events::default();
    let mark = document.arena.mark().expect("it is empty");
    let mut scanner = Scanner::new(text, Notation::Json);
    scanner.value(&mut document.arena)?;
    if scanner.peek()?.is_some() {
        return Err(EventError::new(scanner.at, "expected the end of the history"));
    }
    let history = document.arena.value(mark);
    // As an array, the history is `[params, info, start, end, data]`, where `info` is a string.
    let has_header = history.is_map() || history.items().nth(1).is_some_and(|info| info.word().is_some());
    let sessions = if has_header { field(history, "data", 4) } else { Some(history) };
    let sessions = sessions.filter(|sessions| sessions.is_sequence());
    let sessions = sessions.ok_or_else(|| EventError::new(0, "expected `data`: a list of sessions"))?;
    let mut builder = SessionBuilder::new();
    for (number, session) in (0..).zip(sessions.items()) {
        if !session.is_sequence() {
            return Err(EventError::new(0, format!("expected a list of transactions as session {}", number + 1)));
        }
        for (position, transaction) in (1..).zip(session.items()) {
            let committed = json_transaction(transaction, &mut builder).map_err(|expected| {
                EventError::new(0, format!("expected {expected} in transaction {position} of session {}", number + 1))
            })?;
            builder.end(0, number, committed)?;
        }
    }
    Ok(builder.finish_with_zeros())
}

/// Adds a transaction's operations to the builder, and returns whether it committed.
fn json_transaction(transaction: Value<'_>, builder: &mut SessionBuilder) -> Result<bool, &'static str> {
    let events = field(transaction, "events", 0).filter(|events| events.is_sequence()).ok_or("a list `events`")?;
    for event in events.items() {
        if event.get("success").and_then(boolean) != Some(false) {
            let expected = r#"events like `{"Write": {"variable": 1, "version": 2}}` or `["r", 1, null]`"#;
            let operation = json_operation(event, builder).ok_or(expected)?;
            builder.operations.push(operation);
        }
    }
    let committed = field(transaction, "committed", 1).or_else(|| transaction.get("success"));
    committed.and_then(boolean).ok_or("`committed`: true or false")
}

fn json_operation(event: Value<'_>, builder: &mut SessionBuilder) -> Option<Operation> {
    let is_write = |tag: Value<'_>| match tag.word()? {
        "w" | "Write" => Some(true),
        "r" | "Read" => Some(false),
        _ => None,
    };
    let (write, variable, version) = if let Some([tag, variable, version]) = event.tuple() {
        (is_write(tag)?, variable, Some(version))
    } else if let Some(write) = event.get("write") {
        (boolean(write)?, event.get("variable")?, event.get("value"))
    } else {
        let (tag, fields) = event.pairs().next()?;
        (is_write(tag)?, field(fields, "variable", 0)?, field(fields, "version", 1))
    };
    let key = match variable.word() {
        Some(name) if variable.is_text() => builder.name(name),
        _ => json_number(variable, builder)?,
    };
    let value = match version.filter(|version| !version.is_nil()) {
        Some(version) => json_number(version, builder)?,
        None if write => return None,
        None => Atom::Nil,
    };
    Some(Operation { write, key, value })
}

fn json_number(value: Value<'_>, builder: &mut SessionBuilder) -> Option<Atom> {
    value.integer().map(Atom::Integer).or_else(|| builder.number(value.word()?))
}

/// A field of a struct that is written as an object or as an array.
fn field<'a>(value: Value<'a>, name: &str, position: usize) -> Option<Value<'a>> {
    if value.is_map() { value.get(name) } else { value.items().nth(position) }
}

fn boolean(value: Value<'_>) -> Option<bool> {
    value.word()?.parse().ok()
}
