//! Converts imported events with Elle-style micro-operations (list-append or read-write registers)
//! to transactions.

use base::Time;

use super::{Builder, MicroOpKind, Transactions};
use crate::event::{Event, EventError, EventPair, Events, Functions, Interner, Value};
use crate::labels::Labels;
use crate::operation::Outcome;

/// The transactions of these events: each value is a sequence of `[function key value]`, with
/// `append` and `r` of lists, or `w` and `r` of registers. A read of a list that returned nil found
/// it empty. `lists`: whether reads are of lists. If an event names no process, none is known.
pub fn from_events(events: &Events, lists: bool) -> Result<Transactions, EventError> {
    let operations = events.operations()?;
    let mut import = TxnImporter {
        builder: Builder::with_room(events.real_time, operations.len()),
        functions: Functions::default(),
        keys: Interner::default(),
        lists,
        longest: Vec::new(),
        latest: Vec::new(),
    };
    let mut more = Vec::new();
    let mut anonymous = false;
    let mut sessions = Vec::new();
    for pair in operations.iter() {
        anonymous |= pair.invoke.process().is_none();
        if sessions.len() == pair.session as usize {
            sessions.push(pair.process);
        }
        import.transaction(&pair, &mut more)?;
    }
    let mut transactions = import.builder.finish().map_err(|large| EventError::new(0, large.to_string()))?;
    transactions.keys = import.keys.names();
    transactions.labels = Labels { sessions, ..events.labels() };
    if anonymous {
        transactions.forget_processes();
    }
    Ok(transactions)
}

/// What a micro-operation of this name does; a read is of a register.
fn kind(name: &str) -> Option<MicroOpKind> {
    match name {
        "append" => Some(MicroOpKind::Append),
        "w" | "write" => Some(MicroOpKind::Write),
        "r" | "read" => Some(MicroOpKind::Read),
        _ => None,
    }
}

struct TxnImporter<'a> {
    builder: Builder,
    functions: Functions<MicroOpKind>,
    keys: Interner<'a>,
    lists: bool,
    /// The longest list read of each key: lists grow, so that nearly all of another one is known
    /// from it, without looking up a version.
    longest: Vec<Option<LongestRead<'a>>>,
    /// The number that was met last with each key, and its version: what is read was often just
    /// written.
    latest: Vec<Option<(i64, u32)>>,
}

/// A list that was read.
#[derive(Clone, Copy)]
struct LongestRead<'a> {
    value: Value<'a>,
    length: usize,
    /// Where its elements begin.
    at: u32,
}

impl<'a> TxnImporter<'a> {
    fn transaction(&mut self, pair: &EventPair<'a>, more: &mut Vec<u32>) -> Result<(), EventError> {
        let time = |event: &Event<'_>| event.time().unwrap_or(0);
        self.builder.begin(pair.session, u64::from(pair.invoked), Time(time(&pair.invoke)));
        let event = pair.complete.as_ref().filter(|_| pair.outcome == Outcome::Ok).unwrap_or(&pair.invoke);
        for micro in pair.value().items() {
            let Some([function, key, value]) = micro.tuple() else {
                return Err(EventError::new(
                    event.at(),
                    format!("expected `[function key value]`, not {}", micro.describe()),
                ));
            };
            self.micro(event, (function, key, value), pair.outcome, more)?;
        }
        let done = pair.complete.as_ref().map_or(0, time);
        self.builder.end(u64::from(pair.completed), Time(done), pair.outcome);
        Ok(())
    }

    fn micro(
        &mut self,
        event: &Event<'a>,
        (function, key, value): (Value<'a>, Value<'a>, Value<'a>),
        outcome: Outcome,
        more: &mut Vec<u32>,
    ) -> Result<(), EventError> {
        let key = self.key(key);
        let kind = function.symbol().and_then(|symbol| self.functions.of(symbol, || kind(function.word()?)));
        match kind {
            Some(MicroOpKind::Append) => {
                let version = self.version(key, value);
                self.builder.append(version);
            }
            Some(MicroOpKind::Write) if self.lists => {
                let message = "expected `append` or `r`: lists and registers cannot be checked together";
                return Err(EventError::new(event.at(), message));
            }
            Some(MicroOpKind::Write) => {
                let version = self.version(key, value);
                self.builder.write(version);
            }
            Some(_) if outcome != Outcome::Ok => {
                self.builder.unread(if self.lists { MicroOpKind::ReadList } else { MicroOpKind::Read }, key);
            }
            Some(_) if self.lists => {
                if !value.is_nil() && !value.is_sequence() {
                    return Err(EventError::new(
                        event.at(),
                        format!("expected a list that was read, not {}", value.describe()),
                    ));
                }
                self.list(key, value, more);
            }
            Some(_) => {
                let version = (!value.is_nil()).then(|| self.version(key, value));
                self.builder.read(key, version);
            }
            None => {
                let found = function.describe();
                return Err(EventError::new(event.at(), format!("expected `append`, `r` or `w`, not {found}")));
            }
        }
        Ok(())
    }

    fn list(&mut self, key: u32, value: Value<'a>, more: &mut Vec<u32>) {
        let longest = self.longest[key as usize];
        let common = longest.map_or(0, |longest| longest.value.common(value));
        more.clear();
        more.extend(value.items_behind(common).map(|element| self.version(key, element)));
        let at = self.builder.read_list_like(key, longest.map_or(0, |longest| longest.at), common, more);
        let length = common + more.len();
        if longest.is_none_or(|longest| longest.length < length) {
            self.longest[key as usize] = Some(LongestRead { value, length, at });
        }
    }

    fn key(&mut self, key: Value<'a>) -> u32 {
        let known = self.keys.values().len();
        let id = self.keys.id(key);
        if id as usize == known {
            self.longest.push(None);
            self.latest.push(None);
            return self.builder.new_key(String::new());
        }
        id
    }

    fn version(&mut self, key: u32, value: Value<'a>) -> u32 {
        let Some(number) = value.integer() else { return self.builder.text(key, &value.spelled()) };
        let latest = &mut self.latest[key as usize];
        if let Some((_, version)) = latest.filter(|(known, _)| *known == number) {
            return version;
        }
        let version = self.builder.version(key, number);
        *latest = Some((number, version));
        version
    }
}
