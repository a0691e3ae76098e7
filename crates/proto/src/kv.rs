//! The key-value state machine that the reference protocols replicate. It serves read, write and
//! compare-and-set, and also transactions, sets, counters, queues, locks, logs and accounts
//! (`objects`).
//!
//! Register commands and replies are small binary records. A value is an eight-byte number followed
//! by padding, so that a workload can choose the value size while the checker only compares
//! numbers. Commands and replies of other objects are a tag byte followed by JSON.

mod cells;
mod objects;

use std::collections::BTreeMap;
use std::hash::Hasher;

use base::{Bytes, Fingerprint};
use history::{Answer, Completion, Datum, ErrorKind, Function, Invocation, NIL, Request};

use crate::actor::DecodeError;
use crate::padding::binary;
use crate::state_machine::{Access, Service, StateMachine};
use cells::{CellAccess, Cells};
use objects::{Call, Rejection};

/// The store, which maps numeric keys to values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Kv {
    /// Each value with the fingerprint of its key and content.
    values: BTreeMap<u32, (Value, u64)>,
    /// The sum of the fingerprints. It is updated incrementally, because the simulator compares it
    /// after every command.
    digest: u64,
    /// The data of all other objects.
    cells: Cells,
}

/// A value; one without padding takes no allocation.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Value {
    Bare([u8; 8]),
    Padded(Box<[u8]>),
}

impl Value {
    fn new(bytes: &[u8]) -> Self {
        bytes.try_into().map_or_else(|_| Value::Padded(bytes.into()), Value::Bare)
    }

    fn bytes(&self) -> &[u8] {
        match self {
            Value::Bare(number) => number,
            Value::Padded(bytes) => bytes,
        }
    }
}

const READ: u8 = 0;
const WRITE: u8 = 1;
const CAS: u8 = 2;
/// An operation on another object. `[object, function, key, value]` follows.
const CALL: u8 = 3;

const DONE: u8 = 0;
const VALUE: u8 = 1;
const MISSING: u8 = 2;
const CONFLICT: u8 = 3;
const INVALID: u8 = 4;
/// The reply of another object follows.
const ANSWER: u8 = 5;

/// In a snapshot, this reserved key precedes the cells of the other objects.
const CELLS: u32 = u32::MAX;

impl Kv {
    /// The number that key `key` holds, or [`NIL`].
    pub fn get(&self, key: u32) -> u64 {
        self.values.get(&key).map_or(NIL, |(value, _)| number(value.bytes()))
    }

    fn set(&mut self, key: u32, value: &[u8]) {
        let mut hasher = Fingerprint::new();
        hasher.word(u64::from(key));
        hasher.write(value);
        let new = hasher.finish();
        let entry = (Value::new(value), new);
        let old = match self.values.get_mut(&key) {
            Some(existing) => std::mem::replace(existing, entry).1,
            None => self.values.insert(key, entry).map_or(0, |(_, old)| old),
        };
        self.digest = self.digest.wrapping_sub(old).wrapping_add(new);
    }

    fn reply(&self, query_bytes: &[u8]) -> Bytes {
        if query_bytes.first() == Some(&CALL) {
            return call(CellAccess::Query(&self.cells), query_bytes);
        }
        match head(query_bytes) {
            Some((READ, key)) => match self.values.get(&key) {
                Some((value, _)) => [&[VALUE], value.bytes()].concat().into(),
                None => Bytes::from_static(&[MISSING]),
            },
            _ => Bytes::from_static(&[INVALID]),
        }
    }
}

impl StateMachine for Kv {
    fn apply(&mut self, command: &[u8]) -> Bytes {
        if command.first() == Some(&CALL) {
            return call(CellAccess::Command(&mut self.cells), command);
        }
        let Some((function, key)) = head(command) else { return Bytes::from_static(&[INVALID]) };
        match function {
            WRITE if command.len() >= 13 => {
                self.set(key, &command[5..]);
                Bytes::from_static(&[DONE])
            }
            CAS if command.len() >= 21 => {
                let expected = number(&command[5..13]);
                if self.get(key) != expected {
                    return Bytes::from_static(&[CONFLICT]);
                }
                self.set(key, &command[13..]);
                Bytes::from_static(&[DONE])
            }
            _ => self.reply(command),
        }
    }

    fn query(&self, query_bytes: &Bytes) -> Bytes {
        self.reply(query_bytes)
    }

    fn snapshot(&self) -> Bytes {
        let mut bytes = Vec::new();
        for (key, (value, _)) in &self.values {
            let value = value.bytes();
            bytes.extend_from_slice(&key.to_le_bytes());
            bytes.extend_from_slice(&(value.len() as u32).to_le_bytes());
            bytes.extend_from_slice(value);
        }
        if self.cells != Cells::default() {
            bytes.extend_from_slice(&CELLS.to_le_bytes());
            self.cells.snapshot(&mut bytes);
        }
        bytes.into()
    }

    fn restore(snapshot: &Bytes) -> Result<Self, DecodeError> {
        let mut store = Kv::default();
        let mut at = 0;
        while at < snapshot.len() {
            if snapshot[at..].starts_with(&CELLS.to_le_bytes()) {
                store.cells = Cells::restore(&snapshot[at + 4..])?;
                break;
            }
            let head = snapshot.get(at..at + 8).ok_or_else(|| DecodeError("snapshot ends in a key".into()))?;
            let key = u32::from_le_bytes(head[..4].try_into().expect("four bytes"));
            let length = u32::from_le_bytes(head[4..].try_into().expect("four bytes")) as usize;
            if snapshot.len() < at + 8 + length {
                return Err(DecodeError("snapshot ends in a value".into()));
            }
            store.set(key, &snapshot[at + 8..at + 8 + length]);
            at += 8 + length;
        }
        Ok(store)
    }

    fn digest(&self) -> u64 {
        self.digest.wrapping_add(self.cells.digest())
    }

    fn foresee(&self, command: &[u8]) -> Option<(u64, Bytes)> {
        let fields = decode_call(command)?;
        let [object, _, key, steps] = fields.items() else { return None };
        let prefix = [object.clone(), key.clone()];
        let written = objects::touched(&self.cells, &prefix, steps, |kind| kind != "r")?.digest();
        let mut touched = objects::touched(&self.cells, &prefix, steps, |_| true)?;
        Some((written, call(CellAccess::Command(&mut touched), command)))
    }

    fn lose_prefetched(&mut self) {
        objects::lose_prefetched(&mut CellAccess::Command(&mut self.cells));
    }
}

impl Service for Kv {
    fn access(request: &Request) -> Access {
        let padding = (request.size as usize).saturating_sub(8);
        let (function, size) = match request.function {
            Function::Write => (WRITE, 13 + padding),
            Function::Cas => (CAS, 21 + padding),
            _ => (READ, 5),
        };
        // The exact capacity avoids a copy in the conversion to `Bytes`.
        let mut bytes = Vec::with_capacity(size);
        bytes.push(function);
        bytes.extend_from_slice(&request.key.to_le_bytes());
        if request.function == Function::Cas {
            bytes.extend_from_slice(&request.expected.to_le_bytes());
        }
        if request.function.is_mutation() {
            binary::write(&mut bytes, request);
            Access::Command(bytes.into())
        } else {
            Access::Query(bytes.into())
        }
    }

    fn completion(_request: &Request, reply: &Bytes) -> Completion {
        match reply.first() {
            Some(&(DONE | MISSING)) => Completion::ok(NIL),
            Some(&VALUE) if reply.len() >= 9 => binary::read(&reply[1..]).completion,
            Some(&CONFLICT) => Completion::fail(ErrorKind::Precondition),
            _ => Completion::info(ErrorKind::Malformed),
        }
    }

    fn access_to(invocation: &Invocation) -> Option<Access> {
        if invocation.is_plain() {
            return Some(Self::access(&invocation.request));
        }
        let Request { function, key, .. } = invocation.request;
        let fields: Datum = [invocation.object.into(), function.name().into(), key.into(), invocation.value()].into();
        let bytes = format!("{}{fields}", char::from(CALL)).into();
        Some(if is_read_only(invocation) { Access::Query(bytes) } else { Access::Command(bytes) })
    }

    fn answer(invocation: &Invocation, reply: &Bytes) -> Answer {
        let read = |text: &[u8]| Datum::parse(std::str::from_utf8(text).ok()?).ok();
        match reply.split_first() {
            Some((&ANSWER, text)) => {
                read(text).map_or_else(|| Completion::info(ErrorKind::Malformed).into(), Answer::ok)
            }
            Some((&VALUE, value)) if value.len() >= 8 => binary::read(value),
            _ => Self::completion(&invocation.request, reply).into(),
        }
    }
}

/// Decodes an operation on an object other than a register.
fn decode_call(command: &[u8]) -> Option<Datum> {
    let text = command.strip_prefix(&[CALL])?;
    Datum::parse(std::str::from_utf8(text).ok()?).ok()
}

/// Executes a command or a query on an object other than a register.
fn call(mut cells: CellAccess<'_>, command: &[u8]) -> Bytes {
    let fields = decode_call(command).unwrap_or_default();
    let [object, function, key, value] = fields.items() else { return Bytes::from_static(&[INVALID]) };
    let (Some(name), Some(function)) = (object.text(), function.text().and_then(Function::find)) else {
        return Bytes::from_static(&[INVALID]);
    };
    match objects::serve(&mut cells, name, &Call { prefix: [object.clone(), key.clone()], function, value }) {
        Ok(answer) => format!("{}{answer}", char::from(ANSWER)).into(),
        Err(Rejection) => Bytes::from_static(&[CONFLICT]),
    }
}

/// Whether the operation is read-only, so that it can be a query that bypasses the log.
fn is_read_only(invocation: &Invocation) -> bool {
    let is_read = |step: &Datum| matches!(step.items().first().and_then(Datum::text), Some("r" | "poll"));
    match invocation.request.function {
        Function::Txn => invocation.body.items().iter().all(is_read),
        function => !function.is_mutation(),
    }
}

fn head(command: &[u8]) -> Option<(u8, u32)> {
    let key = command.get(1..5)?.try_into().ok()?;
    Some((command[0], u32::from_le_bytes(key)))
}

fn number(value: &[u8]) -> u64 {
    value.first_chunk::<8>().map_or(NIL, |bytes| u64::from_le_bytes(*bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(kv: &mut Kv, request: Request) -> Completion {
        let reply = match Kv::access(&request) {
            Access::Command(command) => kv.apply(&command),
            Access::Query(query_bytes) => kv.query(&query_bytes),
        };
        Kv::completion(&request, &reply)
    }

    #[test]
    fn a_store_answers_what_was_written() {
        let mut kv = Kv::default();
        assert_eq!(ask(&mut kv, Request::read(3)), Completion::ok(NIL));
        assert_eq!(ask(&mut kv, Request { size: 100, ..Request::write(3, 7) }), Completion::ok(NIL));
        assert_eq!(ask(&mut kv, Request::cas(3, 6, 8)), Completion::fail(ErrorKind::Precondition));
        assert_eq!(ask(&mut kv, Request::cas(3, 7, 8)), Completion::ok(NIL));
        assert_eq!(ask(&mut kv, Request::read(3)), Completion::ok(8));
        assert_eq!(ask(&mut kv, Request::cas(4, NIL, 1)), Completion::ok(NIL), "from missing");
    }

    #[test]
    fn a_snapshot_restores_the_same_state_and_a_cut_one_is_refused() {
        let mut kv = Kv::default();
        ask(&mut kv, Request::write(1, 10));
        ask(&mut kv, Request { size: 64, ..Request::write(2, 20) });
        let snapshot = kv.snapshot();
        let restored = Kv::restore(&snapshot).expect("restores");
        assert_eq!(restored, kv);
        assert_eq!(restored.digest(), kv.digest());
        assert!(Kv::restore(&snapshot.slice(..snapshot.len() - 1)).is_err());
    }

    /// Asks objects one thing after another: each line is an object, a function, an argument, and
    /// what is answered.
    fn converse(lines: &[(&'static str, Function, &str, &str)]) -> Kv {
        let mut kv = Kv::default();
        for (object, function, argument, expected) in lines {
            let invocation = Invocation::new(object, *function, 0, Datum::parse(argument).expect(argument));
            let reply = match Kv::access_to(&invocation).expect("it is served") {
                Access::Command(command) => kv.apply(&command),
                Access::Query(query_bytes) => kv.query(&query_bytes),
            };
            let answer = Kv::answer(&invocation, &reply);
            let shown = if answer.is_ok() { answer.value().to_string() } else { answer.completion.outcome.to_string() };
            assert_eq!(shown, *expected, "{object} {function} {argument}");
        }
        kv
    }

    #[test]
    fn every_object_answers_as_it_should() {
        use Function::*;
        let kv = converse(&[
            (
                "txn",
                Txn,
                r#"[["append","x",1],["r","x",null],["w","y",5]]"#,
                r#"[["append","x",1],["r","x",[1]],["w","y",5]]"#,
            ),
            (
                "txn",
                Txn,
                r#"[["r","x",null],["r","y",null],["r","z",null]]"#,
                r#"[["r","x",[1]],["r","y",5],["r","z",null]]"#,
            ),
            ("txn", Txn, r#"[["drop","x",null]]"#, "fail"),
            ("set", Read, "null", "[]"),
            ("set", Add, "7", "null"),
            ("set", Add, r#""a""#, "null"),
            ("set", Contains, "7", "1"),
            ("set", Remove, "7", "null"),
            ("set", Read, "null", r#"["a"]"#),
            ("counter", Add, "-3", "null"),
            ("counter", Read, "null", "-3"),
            ("queue", Dequeue, "null", "null"),
            ("queue", Enqueue, "1", "null"),
            ("queue", Enqueue, "2", "null"),
            ("queue", Enqueue, "3", "null"),
            ("queue", Dequeue, "null", "1"),
            ("queue", Drain, "null", "[2,3]"),
            ("queue", Dequeue, "null", "null"),
            ("lock", Acquire, "4", "1"),
            ("lock", Acquire, "5", "fail"),
            ("lock", Release, "5", "fail"),
            ("lock", Release, "4", "null"),
            ("lock", Acquire, "5", "2"),
            ("guarded-file", Acquire, "4", "1"),
            ("guarded-file", Write, "[1,7]", "null"),
            ("guarded-file", Write, "[0,8]", "fail"),
            ("guarded-file", Release, "4", "null"),
            ("guarded-file", Write, "[1,8]", "fail"),
            ("guarded-file", Read, "null", "7"),
            ("log", Send, r#"[["send",0,9]]"#, r#"[["send",0,[0,9]]]"#),
            ("log", Send, r#"[["send",0,8]]"#, r#"[["send",0,[1,8]]]"#),
            ("log", Poll, r#"[["poll",{"0":1,"1":0}]]"#, r#"[["poll",{"0":[[1,8]],"1":[]}]]"#),
            ("log", Commit, r#"{"0":2}"#, "null"),
            ("bank", Transfer, r#"{"from":0,"to":1,"amount":4}"#, "null"),
            ("bank", Transfer, r#"{"from":0,"to":1,"amount":7}"#, "fail"),
            ("bank", Read, "[0,1,2]", r#"{"0":6,"1":14,"2":10}"#),
            ("ids", Generate, "null", "1"),
            ("ids", Generate, "null", "2"),
            ("shelf", Read, "null", "fail"),
        ]);
        let restored = Kv::restore(&kv.snapshot()).expect("restores");
        assert_eq!(restored, kv);
        assert_eq!(restored.digest(), kv.digest());
        assert_ne!(kv.digest(), Kv::default().digest());
    }
}
