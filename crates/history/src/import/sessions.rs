//! Parses formats that list transactions by session and have no real time. Each transaction becomes
//! an invocation and a completion with the value `[[:r key value] [:w key value] ...]`.
//!
//! - Plume: a line `r(key,value,session,txn)` or `w(...)` per operation; a transaction is all lines
//!   with its id, `-1` an aborted one.
//! - AWDIT's tests: lines `r key value`, `w key value`; any number of `-` ends a transaction, and of
//!   `=` a session, also within a line. Words after the value are a comment. No initial values.
//!
//! In Plume's format, 0 is the initial value unless it was written.

use std::collections::{HashMap, HashSet};
use std::hash::BuildHasherDefault;

use super::window::{ReadError, Window};
use crate::event::{Arena, ArenaPos, EventError, EventKind, Events, Row, Sink, Symbol};
use crate::import::SkippedErrors;
use base::Fingerprint;

/// One read or write.
#[derive(Clone, Copy)]
pub(super) struct Operation {
    pub write: bool,
    pub key: Atom,
    pub value: Atom,
}

/// A key, value or session.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Atom {
    /// The initial value.
    Nil,
    Integer(i64),
    /// The digits of a number from 2^63 on.
    Large(Symbol),
    Name(Symbol),
}

impl Atom {
    fn write_to(self, arena: &mut Arena) {
        match self {
            Atom::Nil => arena.nil(),
            Atom::Integer(number) => arena.integer(number),
            Atom::Large(digits) => arena.push_name(digits),
            Atom::Name(name) => arena.push_text(name),
        }
    }
}

/// Collects transactions.
pub(super) struct SessionBuilder {
    events: Events,
    transaction: Symbol,
    /// The operations of the current transaction.
    pub operations: Vec<Operation>,
    /// The position and key of every read of 0.
    zeros_read: Vec<(ArenaPos, Atom)>,
    /// Keys to which 0 was written.
    zeros_written: HashSet<Atom, BuildHasherDefault<Fingerprint>>,
}

impl SessionBuilder {
    pub(super) fn new() -> SessionBuilder {
        let mut events = Events { real_time: false, ..Events::default() };
        let transaction = events.arena.symbol("txn");
        let (operations, zeros_read, zeros_written) = Default::default();
        SessionBuilder { events, transaction, operations, zeros_read, zeros_written }
    }

    /// Parses a signed or unsigned 64-bit integer.
    pub(super) fn number(&mut self, text: &str) -> Option<Atom> {
        text.parse().map(Atom::Integer).or_else(|_| text.parse().map(|large| self.unsigned(large))).ok()
    }

    pub(super) fn unsigned(&mut self, number: u64) -> Atom {
        i64::try_from(number).map_or_else(|_| Atom::Large(self.events.arena.symbol(&number.to_string())), Atom::Integer)
    }

    pub(super) fn name(&mut self, name: &str) -> Atom {
        Atom::Name(self.events.arena.symbol(name))
    }

    fn process(&mut self, session: Atom) -> u32 {
        match session {
            Atom::Nil => 0,
            Atom::Integer(number) => self.events.processes.number(number),
            Atom::Large(name) | Atom::Name(name) => self.events.processes.name(self.events.arena.name(name)),
        }
    }

    /// Returns all events, treating 0 as the initial value of keys to which it was never written.
    pub(super) fn finish_with_zeros(mut self) -> Events {
        for (mark, key) in self.zeros_read {
            if !self.zeros_written.contains(&key) {
                self.events.arena.set_nil(mark);
            }
        }
        self.events
    }

    /// Ends the transaction that began at byte `at`. An empty one is dropped.
    pub(super) fn end(&mut self, at: usize, session: u32, committed: bool) -> Result<(), EventError> {
        if self.operations.is_empty() {
            return Ok(());
        }
        let arena = &mut self.events.arena;
        let mark = arena.mark().ok_or_else(|| EventError::new(at, "the history has more than 2^32 values"))?;
        let txn_start = arena.open();
        for operation in self.operations.drain(..) {
            let op_start = arena.open();
            arena.word(if operation.write { "w" } else { "r" });
            operation.key.write_to(arena);
            match operation.value {
                Atom::Integer(0) if operation.write => _ = self.zeros_written.insert(operation.key),
                Atom::Integer(0) => self.zeros_read.extend(arena.mark().map(|mark| (mark, operation.key))),
                _ => {}
            }
            operation.value.write_to(arena);
            arena.close(op_start, false);
        }
        arena.close(txn_start, false);
        let completion = if committed { EventKind::Ok } else { EventKind::Fail };
        for kind in [EventKind::Invoke, completion] {
            self.events.rows.push(Row { value: mark, ..Row::new(at, kind, self.transaction, session) });
        }
        Ok(())
    }
}

pub(super) fn read_plume(window: Window<'_>, problems: &mut SkippedErrors) -> Result<Events, ReadError> {
    let mut builder = SessionBuilder::new();
    let mut transactions: Vec<PlumeTransaction> = Vec::new();
    let mut indices: HashMap<(Atom, i64), usize, BuildHasherDefault<Fingerprint>> = HashMap::default();
    window.lines(problems, &mut |at, line| {
        let syntax_error = || EventError::new(at, "expected `r(key,value,session,txn)` or `w(...)`");
        let (operation, session, id) = plume_line(line, &mut builder).ok_or_else(syntax_error)?;
        // Nearly always, the line continues the last transaction.
        let last = transactions.len().wrapping_sub(1);
        let index = match transactions.get(last) {
            Some(transaction) if (transaction.session, transaction.id) == (session, id) => last,
            _ => *indices.entry((session, id)).or_insert(transactions.len()),
        };
        match transactions.get_mut(index) {
            Some(transaction) => transaction.operations.push(operation),
            None => transactions.push(PlumeTransaction { at, session, id, operations: vec![operation] }),
        }
        Ok(())
    })?;
    for PlumeTransaction { at, session, id, operations } in transactions {
        builder.operations = operations;
        let session = builder.process(session);
        builder.end(at, session, id != ABORTED)?;
    }
    Ok(builder.finish_with_zeros())
}

/// The id of every aborted transaction in Plume's text.
const ABORTED: i64 = -1;

struct PlumeTransaction {
    /// The byte of its first line.
    at: usize,
    session: Atom,
    id: i64,
    operations: Vec<Operation>,
}

/// The operation, its session and the id of its transaction.
fn plume_line(line: &str, builder: &mut SessionBuilder) -> Option<(Operation, Atom, i64)> {
    let (function, rest) = line.split_once('(')?;
    let write = is_write(function.trim())?;
    let mut fields = rest.strip_suffix(')')?.split(',').map(str::trim);
    let mut number = || builder.number(fields.next()?);
    let key = number()?;
    let value = number()?;
    let session = number()?;
    // AWDIT ignores further fields.
    Some((Operation { write, key, value }, session, fields.next()?.parse().ok()?))
}

pub(super) fn read_awdit(window: Window<'_>, problems: &mut SkippedErrors) -> Result<Events, ReadError> {
    let mut builder = SessionBuilder::new();
    let mut session = 0;
    let mut begin = 0;
    window.lines(problems, &mut |at, line| {
        let mut rest = line;
        while !rest.is_empty() {
            let here = at + line.len() - rest.len();
            if let Some(rule) = rest.chars().next().filter(|first| ['-', '='].contains(first)) {
                builder.end(begin, session, true)?;
                session += u32::from(rule == '=');
                rest = rest.trim_start_matches(rule).trim_start();
                continue;
            }
            let syntax_error = || EventError::new(here, "expected `r key value`, `w key value`, `-----` or `=====`");
            let operation = awdit_operation(&mut rest, &mut builder).ok_or_else(syntax_error)?;
            if builder.operations.is_empty() {
                begin = here;
            }
            builder.operations.push(operation);
        }
        Ok(())
    })?;
    builder.end(begin, session, true)?;
    Ok(builder.events)
}

/// Takes an operation from the start of the text, and the comment up to the next `-` or `=`.
fn awdit_operation(rest: &mut &str, builder: &mut SessionBuilder) -> Option<Operation> {
    let mut word = || {
        let text = rest.trim_start();
        // The first character may be a minus sign.
        let is_end = |(_, character): &(usize, char)| character.is_whitespace() || ['-', '='].contains(character);
        let end = text.char_indices().skip(1).find(is_end).map_or(text.len(), |(end, _)| end);
        *rest = &text[end..];
        &text[..end]
    };
    let write = is_write(word())?;
    let key = builder.number(word())?;
    let value = builder.number(word())?;
    *rest = rest.trim_start_matches(|character| !['-', '='].contains(&character));
    Some(Operation { write, key, value })
}

fn is_write(function: &str) -> Option<bool> {
    match function {
        "w" => Some(true),
        "r" => Some(false),
        _ => None,
    }
}
