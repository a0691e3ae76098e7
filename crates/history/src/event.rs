//! The common form of all imported histories: a flat list of Jepsen-style events.
//!
//! A client process *invokes* a function and later *completes* it as `ok`, `fail` or `info`.
//! [`Events`] stores one fixed-size row per event, and all values as eight-byte tokens in one
//! arena, so a list of a thousand elements costs eight kilobytes and no allocation. Every importer
//! fills it. Every checker's input is built from [`Events::operations`], which pairs invocations
//! with completions.
//!
//! - A missing completion means an unknown outcome, like `info`.
//! - The order in the file is the real-time order. An operation's ranks are the positions of its
//!   two events, so A happened before B if A's completion precedes B's invocation. In a format
//!   without real time ([`Events::real_time`] is false) every completion has the rank [`NEVER`],
//!   and all operations are concurrent.
//! - An unknown outcome breaks process order: a process that continues after `info` starts a new
//!   [`EventPair::session`].
//! - A transaction must complete with the micro-operations that it was invoked with, and an update
//!   must complete with the same key and value. Other completions are rejected.
//! - If events have no process, a completion belongs to the earliest pending invocation that it
//!   matches.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use crate::labels::{self, Labels, ProcessNames};
use crate::operation::OperationClass;
use crate::operation::Outcome;
use reply::ReplyValidator;

mod export;
mod intern;
mod name_cache;
mod normalize;
mod reply;
mod value;

pub use export::{Notation, export};
pub use intern::Interner;
pub(crate) use name_cache::NameCache;
pub(crate) use value::{Arena, ArenaPos, ShortText, Sink};
pub use value::{Symbol, Value};

/// The rank of a completion that is missing, or whose time is unknown.
pub const NEVER: u32 = u32::MAX;

base::named_enum! {
    /// The `:type` of an event.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum EventKind {
        /// The client invokes the operation.
        Invoke => "invoke",
        /// It happened.
        Ok => "ok",
        /// It certainly did not happen.
        Fail => "fail",
        /// Unknown: it may take effect at any later time, or never.
        Info => "info",
    }
}

impl EventKind {
    /// The kind of this name.
    pub fn find(name: &str) -> Option<EventKind> {
        ShortText::of(name).and_then(EventKind::find_short)
    }

    #[inline]
    pub(crate) fn find_short(name: ShortText) -> Option<EventKind> {
        const NAMES: [(Option<ShortText>, EventKind); 4] = [
            (ShortText::of("invoke"), EventKind::Invoke),
            (ShortText::of("ok"), EventKind::Ok),
            (ShortText::of("fail"), EventKind::Fail),
            (ShortText::of("info"), EventKind::Info),
        ];
        NAMES.iter().find(|(known, _)| *known == Some(name)).map(|(_, kind)| *kind)
    }
}

/// One event of a client.
#[derive(Clone, Copy, Debug)]
pub struct Event<'a> {
    arena: &'a Arena,
    row: &'a Row,
}

impl<'a> Event<'a> {
    /// The process, or `None` if the history names no processes.
    #[inline]
    pub fn process(self) -> Option<u32> {
        (self.row.process != NO_PROCESS).then_some(self.row.process)
    }

    /// The event's `:type`.
    #[inline]
    pub fn kind(self) -> EventKind {
        self.row.kind
    }

    /// The function: `read`, `cas`, `enqueue`, `txn`, ... Transactions without a function are
    /// `txn`.
    #[inline]
    pub fn function(self) -> &'a str {
        self.arena.name(self.row.function)
    }

    /// Parses the event's function name with `find`, which is called once per name.
    #[inline]
    pub(crate) fn parse_function<T: Copy>(
        self,
        cache: &mut FunctionCache<T>,
        find: impl Fn(&str) -> Option<T>,
    ) -> Option<T> {
        cache.get_or_find(self.row.function, || find(self.function()))
    }

    /// The key if it is a separate field, and nil otherwise. A tuple `[key value]` is part of the
    /// value.
    #[inline]
    pub fn key(self) -> Value<'a> {
        self.arena.value(self.row.key)
    }

    /// The argument or the result.
    #[inline]
    pub fn value(self) -> Value<'a> {
        self.arena.value(self.row.value)
    }

    /// The error, or nil.
    #[inline]
    pub fn error(self) -> Value<'a> {
        self.arena.value(self.row.error)
    }

    /// A map of assize's additional fields (`:due`, `:node`, `:phase`, `:size`, `:error-status`,
    /// `:error-response`), or nil.
    #[inline]
    pub fn extra(self) -> Value<'a> {
        self.arena.value(self.row.extra)
    }

    /// The time in nanoseconds since some instant, if the history has times. The checkers use ranks
    /// instead.
    #[inline]
    pub fn time(self) -> Option<u64> {
        (self.row.time != NO_TIME).then_some(self.row.time)
    }

    /// The event's byte offset in the text.
    #[inline]
    pub fn at(self) -> usize {
        self.row.at
    }

    /// The byte offset of its value; [`Event::at`] if it has none.
    #[inline]
    pub fn value_at(self) -> usize {
        self.row.at + self.row.value_offset as usize
    }
}

/// A cache of parsed function names.
pub(crate) type FunctionCache<T> = NameCache<Symbol, T>;

/// An invocation and its completion.
#[derive(Clone, Copy, Debug)]
pub struct EventPair<'a> {
    /// The process. If the history names none, it is the first free number.
    pub process: u32,
    /// The session: a process's operations up to an unknown outcome. Sessions are numbered densely,
    /// in order of their first invocation.
    pub session: u32,
    /// The outcome, which is `Info` if the completion is missing.
    pub outcome: Outcome,
    /// The invocation.
    pub invoke: Event<'a>,
    /// The completion, if there is one.
    pub complete: Option<Event<'a>>,
    /// The rank of the invocation among all events.
    pub invoked: u32,
    /// The rank of the completion; [`NEVER`] for `Info`, and for everything in a history without
    /// real time.
    pub completed: u32,
    /// The rank of the completion, even without real time, where it only gives process order.
    pub(crate) ended: u32,
}

impl<'a> EventPair<'a> {
    /// The function name.
    #[inline]
    pub fn function(&self) -> &'a str {
        self.invoke.function()
    }

    /// The completion's value if the operation is `ok`, else the invocation's.
    #[inline]
    pub fn value(&self) -> Value<'a> {
        match self.complete {
            Some(event) if self.outcome == Outcome::Ok => event.value(),
            _ => self.invoke.value(),
        }
    }

    /// The reason why it is not `ok`, or nil if none is given.
    pub fn error(&self) -> Value<'a> {
        self.complete.map_or(self.invoke.error(), |event| event.error())
    }
}

/// An error in an event, with its byte offset in the text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventError {
    /// Its byte offset in the text.
    pub at: usize,
    /// What was expected, and what was found.
    pub message: String,
}

impl EventError {
    /// An error at this byte offset.
    pub fn new(at: usize, message: impl Into<String>) -> EventError {
        EventError { at, message: crate::excerpt(&message.into()).into_owned() }
    }
}

pub(crate) const NO_PROCESS: u32 = u32::MAX;
const NO_TIME: u64 = u64::MAX;

/// One event in 56 bytes. Values are positions in the arena.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row {
    pub time: u64,
    pub at: usize,
    /// Bytes from `at` to the value.
    pub value_offset: u32,
    pub process: u32,
    pub function: Symbol,
    pub key: ArenaPos,
    pub value: ArenaPos,
    pub error: ArenaPos,
    pub extra: ArenaPos,
    pub kind: EventKind,
}

impl Row {
    pub(crate) fn new(at: usize, kind: EventKind, function: Symbol, process: u32) -> Row {
        let nil = ArenaPos::NIL;
        Row {
            time: NO_TIME,
            at,
            value_offset: 0,
            process,
            function,
            key: nil,
            value: nil,
            error: nil,
            extra: nil,
            kind,
        }
    }
}

/// All client events, in file order. Events of the `nemesis` are left out.
#[derive(Clone, Debug)]
pub struct Events {
    /// Whether the order of the events is an order in real time.
    pub real_time: bool,
    /// The tool that this format belongs to, if all of its isolation levels include session order.
    pub levels_with_sessions: Option<&'static str>,
    /// Whether the functions are a user's own, so that an `add` or a `write` may return anything.
    pub has_own_functions: bool,
    /// If these events are an excerpt of a run: how many operations of each class it leaves out.
    pub omitted: BTreeMap<OperationClass, usize>,
    /// Whether keys have a field of their own, so that a value `[1 2]` is never a key and its
    /// value.
    pub(crate) has_key_field: bool,
    pub(crate) arena: Arena,
    pub(crate) rows: Vec<Row>,
    pub(crate) processes: ProcessNames,
}

impl Default for Events {
    fn default() -> Self {
        Events {
            real_time: true,
            levels_with_sessions: None,
            has_own_functions: false,
            omitted: BTreeMap::new(),
            has_key_field: false,
            arena: Arena::default(),
            rows: Vec::new(),
            processes: ProcessNames::default(),
        }
    }
}

impl Events {
    /// How many operations of these classes an excerpt leaves out.
    pub fn count_omitted(&self, is_counted: impl Fn(&OperationClass) -> bool) -> usize {
        self.omitted.iter().filter(|(class, _)| is_counted(class)).map(|(_, count)| count).sum()
    }

    /// The number of events.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// One event. Panics when `index` is not below [`Events::len`].
    #[inline]
    pub fn get(&self, index: usize) -> Event<'_> {
        Event { arena: &self.arena, row: &self.rows[index] }
    }

    /// The events, in order.
    pub fn iter(&self) -> impl Iterator<Item = Event<'_>> + '_ {
        (0..self.len()).map(|index| self.get(index))
    }

    /// The process's name in the file: `3`, `reader`. A name that is not an integer below 2^31 is
    /// numbered from the top of `u32` downwards.
    pub fn process_name(&self, process: u32) -> Cow<'_, str> {
        labels::name_or_number(self.processes.all(), process)
    }

    /// The file's process names, and whether it has times and nodes.
    pub(crate) fn labels(&self) -> Labels {
        let lacks_node = |event: Event<'_>| event.kind() == EventKind::Invoke && event.extra().get("node").is_none();
        Labels {
            processes: self.processes.all().to_vec(),
            lacks_times: self.rows.iter().any(|row| row.time == NO_TIME),
            lacks_order: !self.real_time,
            lacks_nodes: self.iter().any(lacks_node),
            ..Labels::default()
        }
    }

    /// Whether this name or string occurs in any event, including skipped ones.
    pub fn contains_text(&self, text: &str) -> bool {
        self.arena.has(text)
    }

    /// The distinct function names.
    pub fn functions(&self) -> impl Iterator<Item = &str> + '_ {
        let mut seen = Vec::new();
        let mut is_new = move |symbol: Symbol| {
            let index = symbol.0 as usize;
            if seen.len() <= index {
                seen.resize(index + 1, false);
            }
            !std::mem::replace(&mut seen[index], true)
        };
        self.rows.iter().filter(move |row| is_new(row.function)).map(|row| self.arena.name(row.function))
    }

    /// Pairs invocations with completions, in order of invocation. It takes linear time, except for
    /// pending operations without a process.
    pub fn operations(&self) -> Result<Operations<'_>, EventError> {
        let mut pairing = Pairing::new(self);
        for index in 0..self.rows.len() {
            pairing.event(index as u32)?;
        }
        Ok(Operations { events: self, pairs: pairing.pairs })
    }

    /// Puts the rows in the order of their indices, if every row has one.
    pub(crate) fn sort_by_indices(&mut self, indices: &[u64]) {
        if indices.len() == self.rows.len() && !indices.is_sorted() {
            let mut order: Vec<usize> = (0..indices.len()).collect();
            order.sort_by_key(|row| indices[*row]);
            self.rows = order.into_iter().map(|row| self.rows[row]).collect();
        }
    }

    /// Drops the operation at this byte offset. If the offset is in a completion, the outcome
    /// becomes unknown instead. Returns false if there is no event.
    pub(crate) fn skip(&mut self, at: usize) -> bool {
        let indices = (0..self.rows.len()).filter(|index| self.rows[*index].at <= at);
        let Some(index) = indices.max_by_key(|index| self.rows[*index].at) else { return false };
        let pairs = self.operations().map(|operations| operations.pairs).unwrap_or_default();
        let has_row = |pair: &&Pair| [pair.invoke, pair.complete].contains(&(index as u32));
        let pair = pairs.iter().find(has_row).copied();
        match pair {
            // Only the completion is bad, so the outcome is unknown.
            Some(pair)
                if pair.complete == index as u32
                    && self.rows[index].kind != EventKind::Info
                    && self.rows[pair.invoke as usize].at != self.rows[index].at =>
            {
                self.rows[index].kind = EventKind::Info;
            }
            Some(Pair { invoke, complete, .. }) => {
                let mut index = 0..;
                self.rows.retain(|_| index.next().is_some_and(|index: u32| index != invoke && index != complete));
            }
            None => _ = self.rows.remove(index),
        }
        true
    }

    /// Drops completions without an invocation, and gives an unknown outcome to operations that
    /// their process abandoned. [`Events::operations`] then succeeds. Each error is passed to
    /// `note`.
    pub(crate) fn repair(&mut self, mut note: impl FnMut(EventError)) {
        let mut rows = Vec::with_capacity(self.rows.len());
        let mut pairing = Pairing::new(self);
        for index in 0..self.rows.len() {
            let row = self.rows[index];
            let Err(error) = pairing.event(index as u32) else {
                rows.push(row);
                continue;
            };
            note(error);
            let pending = pairing.pending_function(row.process);
            if row.kind == EventKind::Invoke {
                rows.push(Row::new(row.at, EventKind::Info, pending.unwrap_or(Symbol(0)), row.process));
                pairing.abandon(row.process);
                rows.push(row);
                let _ = pairing.event(index as u32);
            } else if let Some(function) = pending {
                // The completion is of another function, so the outcome is unknown.
                pairing.abandon(row.process);
                rows.push(Row { function, kind: EventKind::Info, ..row });
            }
        }
        self.rows = rows;
    }
}

/// The operations of a history, in order of invocation.
#[derive(Clone, Debug)]
pub struct Operations<'a> {
    events: &'a Events,
    pairs: Vec<Pair>,
}

#[derive(Clone, Copy, Debug)]
struct Pair {
    invoke: u32,
    complete: u32,
    process: u32,
    session: u32,
}

impl<'a> Operations<'a> {
    /// The number of operations.
    pub fn len(&self) -> usize {
        self.pairs.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.pairs.is_empty()
    }

    /// One operation. Panics when `index` is not below [`Operations::len`].
    #[inline]
    pub fn get(&self, index: usize) -> EventPair<'a> {
        let pair = self.pairs[index];
        let invoke = self.events.get(pair.invoke as usize);
        let complete = (pair.complete != NEVER).then(|| self.events.get(pair.complete as usize));
        let outcome = match complete.map(|event| event.kind()) {
            Some(EventKind::Ok) => Outcome::Ok,
            Some(EventKind::Fail) => Outcome::Fail,
            _ => Outcome::Info,
        };
        let has_rank = self.events.real_time && outcome != Outcome::Info;
        EventPair {
            process: pair.process,
            session: pair.session,
            outcome,
            invoke,
            complete,
            invoked: pair.invoke,
            completed: if has_rank { pair.complete } else { NEVER },
            ended: if outcome == Outcome::Info { NEVER } else { pair.complete },
        }
    }

    /// The operations, in order of invocation.
    pub fn iter(&self) -> impl Iterator<Item = EventPair<'a>> + '_ {
        (0..self.len()).map(|index| self.get(index))
    }
}

/// Finds the completion of each invocation.
struct Pairing<'a> {
    events: &'a Events,
    pairs: Vec<Pair>,
    /// The pending operation of each process.
    open: ProcessStates,
    /// Pending operations without a process, by their temporary process number.
    anonymous: BTreeMap<u32, u32>,
    /// The processes that events name. It is computed at the first operation without a process.
    named_processes: Option<BTreeSet<u32>>,
    sessions: u32,
    replies: ReplyValidator,
}

#[derive(Clone, Copy)]
struct ProcessState {
    /// Its pending operation, or [`NEVER`].
    pair: u32,
    /// Its session, or [`NEVER`] if the next invocation begins one.
    session: u32,
}

const IDLE: ProcessState = ProcessState { pair: NEVER, session: NEVER };

/// The state of each process. Processes below [`DENSE_PROCESSES`] are kept in an array.
#[derive(Default)]
struct ProcessStates {
    dense: Vec<ProcessState>,
    sparse: BTreeMap<u32, ProcessState>,
}

const DENSE_PROCESSES: u32 = 1 << 16;

impl ProcessStates {
    #[inline]
    fn get_mut(&mut self, process: u32) -> &mut ProcessState {
        if process >= DENSE_PROCESSES {
            return self.sparse.entry(process).or_insert(IDLE);
        }
        if self.dense.len() <= process as usize {
            self.dense.resize(process as usize + 1, IDLE);
        }
        &mut self.dense[process as usize]
    }
}

impl<'a> Pairing<'a> {
    fn new(events: &'a Events) -> Pairing<'a> {
        Pairing {
            events,
            pairs: Vec::with_capacity(events.len() / 2),
            open: ProcessStates::default(),
            anonymous: BTreeMap::new(),
            named_processes: None,
            sessions: 0,
            replies: ReplyValidator::default(),
        }
    }

    fn event(&mut self, index: u32) -> Result<(), EventError> {
        let row = &self.events.rows[index as usize];
        match (row.kind, row.process) {
            (EventKind::Invoke, NO_PROCESS) => {
                let process = self.first_free();
                self.anonymous.insert(process, self.pairs.len() as u32);
                self.invoke(index, process)
            }
            (EventKind::Invoke, process) => self.invoke(index, process),
            (_, NO_PROCESS) => {
                let unmatched = || EventError::new(row.at, "expected an open invocation that this completes");
                let process = self.matching_process(index).ok_or_else(unmatched)?;
                self.anonymous.remove(&process);
                self.complete(index, process)
            }
            (_, process) => self.complete(index, process),
        }
    }

    fn invoke(&mut self, index: u32, process: u32) -> Result<(), EventError> {
        let pair = self.pairs.len() as u32;
        let slot = self.open.get_mut(process);
        if slot.pair != NEVER {
            let message = format!(
                "process {} invokes before its last operation has completed",
                self.events.process_name(process)
            );
            return Err(EventError::new(self.events.rows[index as usize].at, message));
        }
        if slot.session == NEVER {
            slot.session = self.sessions;
            self.sessions += 1;
        }
        slot.pair = pair;
        self.pairs.push(Pair { invoke: index, complete: NEVER, process, session: slot.session });
        Ok(())
    }

    fn complete(&mut self, index: u32, process: u32) -> Result<(), EventError> {
        let row = &self.events.rows[index as usize];
        let slot = self.open.get_mut(process);
        if slot.pair == NEVER {
            let message =
                format!("process {} completes an operation that it did not invoke", self.events.process_name(process));
            return Err(EventError::new(row.at, message));
        }
        let pair = &mut self.pairs[slot.pair as usize];
        let invoked = self.events.rows[pair.invoke as usize].function;
        if invoked != row.function {
            let name = |symbol| self.events.arena.name(symbol);
            let message = format!("expected the completion of a {}, not of a {}", name(invoked), name(row.function));
            return Err(EventError::new(row.at, message));
        }
        if row.kind == EventKind::Ok && !self.events.has_own_functions {
            let invocation = self.events.get(pair.invoke as usize);
            let completion = self.events.get(index as usize);
            if let Some(message) = self.replies.mismatch(invocation, completion) {
                return Err(EventError::new(row.at, message));
            }
        }
        pair.complete = index;
        slot.pair = NEVER;
        if row.kind == EventKind::Info {
            slot.session = NEVER;
        }
        Ok(())
    }

    fn pending_function(&mut self, process: u32) -> Option<Symbol> {
        let pair = if process == NO_PROCESS { NEVER } else { self.open.get_mut(process).pair };
        (pair != NEVER).then(|| self.events.rows[self.pairs[pair as usize].invoke as usize].function)
    }

    fn abandon(&mut self, process: u32) {
        *self.open.get_mut(process) = IDLE;
    }

    /// The lowest number that is neither a named process nor in temporary use.
    fn first_free(&mut self) -> u32 {
        let rows = &self.events.rows;
        let named = self.named_processes.get_or_insert_with(|| rows.iter().map(|row| row.process).collect());
        (0..NO_PROCESS).find(|number| !self.anonymous.contains_key(number) && !named.contains(number)).unwrap_or(0)
    }

    /// The earliest pending operation without a process that has the same function and a compatible
    /// value.
    fn matching_process(&self, index: u32) -> Option<u32> {
        let completion = self.events.get(index as usize);
        let is_match = |pair: u32| {
            let invoke = self.events.get(self.pairs[pair as usize].invoke as usize);
            invoke.function() == completion.function() && completion.value().can_complete(invoke.value())
        };
        let candidates = self.anonymous.iter().filter(|(_, pair)| is_match(**pair));
        candidates.min_by_key(|(_, pair)| **pair).map(|(process, _)| *process)
    }
}
