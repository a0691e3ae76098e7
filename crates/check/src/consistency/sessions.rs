//! Converts a history into what the weak models need: session order and the reads-from relation,
//! without real time.
//!
//! - Failed mutations and unanswered reads are dropped, but a failed compare-and-set is an
//!   observation: the value was *not* the expected one.
//! - A mutation with unknown outcome is kept only if its value was seen.
//! - A session ends at an unknown outcome, because later operations need not follow it.
//! - A unique value identifies its write. Otherwise [`super::reads_from`] searches for the write.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::BuildHasherDefault;

use base::Fingerprint;
use history::{Columns, ErrorKind, Function, History, NIL, Outcome};

/// No operation: the source of a blind write, or the predecessor of a session's first operation.
pub(super) const NONE: u32 = u32::MAX;
/// Stands in for the write of a key's initial value.
pub(super) const INITIAL: u32 = u32::MAX - 1;

/// What an operation observed, before its write is identified.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Observation {
    /// This value.
    Value(u64),
    /// Any value but this.
    Not(u64),
}

/// Operations in order of invocation, as columns.
#[derive(Clone, Debug, Default)]
pub(super) struct Sessions {
    /// Indices into the checked history.
    pub index: Vec<u32>,
    pub session: Vec<u32>,
    /// The operation before it in its session, or [`NONE`].
    pub previous: Vec<u32>,
    pub key: Vec<u32>,
    /// Whether it set its key to a value.
    pub writes: Vec<bool>,
    /// The write that it read from, [`INITIAL`], or [`NONE`].
    pub from: Vec<u32>,
    /// The number of sessions.
    pub sessions: usize,
    /// The number of keys, which are dense.
    pub keys: usize,
    /// The operations whose write is ambiguous; ascending.
    pub ambiguous: Vec<(u32, Observation)>,
    /// The mutations with unknown outcome, ascending. They took effect only if they were observed.
    pub optional: Vec<u32>,
    /// The value that each operation writes. Only kept while some read is ambiguous.
    pub sets: Vec<u64>,
}

/// The history indices of operations that read a value which nobody wrote.
pub(super) type ThinAir = Vec<u32>;

impl Sessions {
    /// Reads the columns. Linear.
    pub fn from_history(history: &History) -> (Sessions, ThinAir) {
        SessionBuilder::new(&history.operations).run()
    }

    pub fn len(&self) -> usize {
        self.index.len()
    }

    /// Restricts to these operations (ascending). A read whose write is dropped then reads nothing,
    /// so call [`Sessions::closed`] first. Sessions and keys are numbered anew.
    pub fn only(&self, kept: &[u32]) -> Sessions {
        let position: BTreeMap<u32, u32> = kept.iter().enumerate().map(|(new, old)| (*old, new as u32)).collect();
        let new_index = |op: u32| if op == INITIAL { INITIAL } else { position.get(&op).copied().unwrap_or(NONE) };
        let mut last: BTreeMap<u32, u32> = BTreeMap::new();
        let previous = |(new, old): (usize, &u32)| last.insert(self.session[*old as usize], new as u32).unwrap_or(NONE);
        fn pick<T: Copy>(kept: &[u32], column: &[T]) -> Vec<T> {
            kept.iter().map(|op| column[*op as usize]).collect()
        }
        let (session, sessions) = ranks(pick(kept, &self.session));
        let (key, keys) = ranks(pick(kept, &self.key));
        Sessions {
            index: pick(kept, &self.index),
            session,
            previous: kept.iter().enumerate().map(previous).collect(),
            key,
            writes: pick(kept, &self.writes),
            from: kept.iter().map(|op| new_index(self.from[*op as usize])).collect(),
            sessions,
            keys,
            ambiguous: self.ambiguous.iter().filter_map(|(op, seen)| Some((*position.get(op)?, *seen))).collect(),
            optional: self.optional.iter().filter_map(|op| position.get(op).copied()).collect(),
            sets: if self.sets.is_empty() { Vec::new() } else { pick(kept, &self.sets) },
        }
    }

    /// These operations plus every write that they may have read from, ascending.
    pub fn closed(&self, ops: &[u32]) -> Vec<u32> {
        let mut kept = BTreeSet::new();
        let mut observed = BTreeSet::new();
        let mut worklist = ops.to_vec();
        while let Some(op) = worklist.pop() {
            if !kept.insert(op) {
                continue;
            }
            let from = self.from[op as usize];
            worklist.extend((from < INITIAL).then_some(from));
            let is_new = |seen: &Observation| observed.insert((self.key[op as usize], *seen));
            if let Some(observation) = self.observation(op).filter(is_new) {
                worklist.extend(self.writers_of(op, observation));
            }
        }
        kept.into_iter().collect()
    }

    /// The value that an operation writes. Only known while some read is ambiguous.
    pub fn value(&self, op: u32) -> u64 {
        self.sets.get(op as usize).copied().unwrap_or(NIL)
    }

    /// What an operation with an ambiguous source observed.
    pub fn observation(&self, op: u32) -> Option<Observation> {
        self.ambiguous.binary_search_by_key(&op, |(ambiguous, _)| *ambiguous).ok().map(|at| self.ambiguous[at].1)
    }

    /// The writes that an operation may have read from, latest first. Linear.
    pub fn writers_of(&self, op: u32, observation: Observation) -> Vec<u32> {
        let key = self.key[op as usize];
        let fits = |writer: &u32| {
            let i = *writer as usize;
            *writer != op && self.writes[i] && self.key[i] == key && shows(observation, self.sets[i])
        };
        (0..self.len() as u32).rev().filter(fits).collect()
    }

    /// Resolves ambiguous reads by `from`, and drops optional operations that are not `kept`.
    pub fn resolved(&self, from: &[u32], kept: &[bool]) -> Sessions {
        let mut sessions = Sessions { from: from.to_vec(), ambiguous: Vec::new(), ..self.clone() };
        if self.optional.iter().any(|op| !kept[*op as usize]) {
            let kept: Vec<u32> = (0..self.len() as u32).filter(|op| kept[*op as usize]).collect();
            sessions = sessions.only(&kept);
        }
        sessions.optional = Vec::new();
        sessions
    }
}

/// Replaces each number by its rank, so that the tables of a small part are small. Also returns how
/// many different numbers there are.
fn ranks(mut numbers: Vec<u32>) -> (Vec<u32>, usize) {
    let mut distinct = numbers.clone();
    distinct.sort_unstable();
    distinct.dedup();
    for number in &mut numbers {
        *number = distinct.partition_point(|smaller| smaller < number) as u32;
    }
    (numbers, distinct.len())
}

/// Whether a value is consistent with an observation.
pub(super) fn shows(observation: Observation, value: u64) -> bool {
    match observation {
        Observation::Value(seen) => value == seen,
        Observation::Not(denied) => value != denied,
    }
}

/// What an operation observed and wrote; `None` if it had no effect and observed nothing.
fn effect(columns: &Columns, i: usize) -> Option<(Option<Observation>, Option<u64>)> {
    let argument = columns.argument[i];
    let expected = columns.expected[i];
    Some(match (columns.function[i], columns.outcome[i]) {
        (Function::Read, Outcome::Ok) => (Some(Observation::Value(columns.result[i])), None),
        (Function::Read, _) => return None,
        (Function::Write, Outcome::Ok | Outcome::Info) => (None, Some(argument)),
        (Function::Cas, Outcome::Fail) if columns.error[i] == ErrorKind::Precondition => {
            (Some(Observation::Not(expected)), None)
        }
        (_, Outcome::Fail) => return None,
        (_, _) => (Some(Observation::Value(expected)), Some(argument)),
    })
}

/// Dense numbers: the numbers themselves if they are dense enough, otherwise their ranks.
struct Dense {
    count: usize,
    ranked: Option<Vec<u32>>,
}

impl Dense {
    fn from_numbers(numbers: &[u32]) -> Dense {
        let greatest = numbers.iter().max().map_or(0, |&number| number as usize + 1);
        if greatest <= numbers.len() * 2 + 64 {
            return Dense { count: greatest, ranked: None };
        }
        let mut ranked = numbers.to_vec();
        ranked.sort_unstable();
        ranked.dedup();
        Dense { count: ranked.len(), ranked: Some(ranked) }
    }

    fn number(&self, number: u32) -> u32 {
        self.ranked.as_ref().map_or(number, |ranked| ranked.binary_search(&number).unwrap_or(0) as u32)
    }
}

/// The history indices of the mutations that may have written each value.
enum Writers {
    /// By value: values are dense and no two mutations set the same.
    Dense { writers: Vec<u32> },
    /// The first writer by key and value, and for each writer the next of the same value.
    Hashed { first: HashMap<(u32, u64), u32, BuildHasherDefault<Fingerprint>>, next: Vec<u32> },
}

impl Writers {
    fn may_have_happened(columns: &Columns, i: usize) -> bool {
        columns.function[i].is_mutation() && columns.outcome[i] != Outcome::Fail
    }

    fn dense(columns: &Columns) -> Option<Writers> {
        let dense_limit = columns.len() as u64 * 4 + 1024;
        // NIL becomes 0, so that reads do not count.
        let greatest = columns.argument.iter().fold(0, |greatest, &value| value.wrapping_add(1).max(greatest));
        let mut writers = vec![NONE; if greatest <= dense_limit { greatest as usize } else { return None }];
        for i in (0..columns.len()).filter(|&i| Writers::may_have_happened(columns, i)) {
            let writer = writers.get_mut(columns.argument[i] as usize)?;
            if std::mem::replace(writer, i as u32) != NONE {
                return None;
            }
        }
        Some(Writers::Dense { writers })
    }

    fn hashed(columns: &Columns, keys: &Dense) -> Writers {
        let mut first = HashMap::default();
        let mut next = vec![NONE; columns.len()];
        for i in (0..columns.len()).rev().filter(|&i| Writers::may_have_happened(columns, i)) {
            let position = (keys.number(columns.key[i]), columns.argument[i]);
            next[i] = first.insert(position, i as u32).unwrap_or(NONE);
        }
        Writers::Hashed { first, next }
    }

    /// The first mutation that writes this value, other than `except`.
    fn first(&self, columns: &Columns, keys: &Dense, key: u32, value: u64, except: u32) -> u32 {
        match self {
            Writers::Dense { writers } => {
                let writer = writers.get(value as usize).copied().unwrap_or(NONE);
                let other_key = writer != NONE && keys.number(columns.key[writer as usize]) != key;
                if writer == except || other_key { NONE } else { writer }
            }
            Writers::Hashed { first, .. } => {
                let writer = first.get(&(key, value)).copied().unwrap_or(NONE);
                if writer == except && writer != NONE { self.next(writer, except) } else { writer }
            }
        }
    }

    /// The next mutation that writes the same value, other than `except`.
    fn next(&self, writer: u32, except: u32) -> u32 {
        match self {
            Writers::Dense { .. } => NONE,
            Writers::Hashed { next, .. } => match next[writer as usize] {
                next if next == except && next != NONE => self.next(next, except),
                next => next,
            },
        }
    }
}

/// The write that an operation read from, as far as it is certain.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReadSource {
    Nothing,
    Of(u32),
    Ambiguous(Observation),
    ThinAir,
}

struct SessionBuilder<'a> {
    columns: &'a Columns,
    keys: Dense,
    writers: Writers,
    /// By history index: whether a mutation with unknown outcome took effect, may have, or is
    /// unobserved.
    pending: BTreeMap<u32, Status>,
    thin_air: ThinAir,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Status {
    Unseen,
    Optional,
    Happened,
}

impl<'a> SessionBuilder<'a> {
    fn new(columns: &'a Columns) -> SessionBuilder<'a> {
        let keys = Dense::from_numbers(&columns.key);
        let writers = Writers::dense(columns).unwrap_or_else(|| Writers::hashed(columns, &keys));
        SessionBuilder { columns, keys, writers, pending: BTreeMap::new(), thin_air: Vec::new() }
    }

    fn run(mut self) -> (Sessions, ThinAir) {
        self.find_pending();
        let mut sessions = self.collect();
        if sessions.ambiguous.is_empty() {
            sessions.sets = Vec::new();
        }
        (sessions, self.thin_air)
    }

    /// The source of what operation `i` observed.
    fn source_of(&self, i: usize, observation: Option<Observation>) -> ReadSource {
        let key = self.keys.number(self.columns.key[i]);
        let value = match observation {
            None => return ReadSource::Nothing,
            Some(Observation::Value(value)) => value,
            Some(denial) => return ReadSource::Ambiguous(denial),
        };
        let writer = self.writers.first(self.columns, &self.keys, key, value, i as u32);
        match (value == NIL, writer) {
            (true, NONE) => ReadSource::Of(INITIAL),
            (false, NONE) => ReadSource::ThinAir,
            (false, _) if self.writers.next(writer, i as u32) == NONE => ReadSource::Of(writer),
            _ => ReadSource::Ambiguous(Observation::Value(value)),
        }
    }

    /// Finds the mutations with unknown outcome that an effective operation observed.
    fn find_pending(&mut self) {
        let columns = self.columns;
        let is_pending = |i: &usize| columns.outcome[*i] == Outcome::Info && columns.function[*i].is_mutation();
        self.pending = (0..columns.len()).filter(is_pending).map(|i| (i as u32, Status::Unseen)).collect();
        if self.pending.is_empty() {
            return;
        }
        let mut marks = Vec::new();
        for i in (0..columns.len()).filter(|&i| columns.outcome[i] != Outcome::Info) {
            self.mark_sources(i, Status::Happened, &mut marks);
            while let Some((writer, certainty)) = marks.pop() {
                let Some(recorded) = self.pending.get_mut(&writer).filter(|recorded| **recorded < certainty) else {
                    continue;
                };
                *recorded = certainty;
                self.mark_sources(writer as usize, certainty, &mut marks);
            }
        }
    }

    /// Queues the writes that operation `i` saw or may have seen, given how certainly `i` happened.
    fn mark_sources(&self, i: usize, certainty: Status, marks: &mut Vec<(u32, Status)>) {
        let Some((observation, _)) = effect(self.columns, i) else { return };
        match self.source_of(i, observation) {
            ReadSource::Nothing | ReadSource::ThinAir | ReadSource::Of(INITIAL) => {}
            ReadSource::Of(writer) => marks.push((writer, certainty)),
            ReadSource::Ambiguous(observation) => {
                let key = self.columns.key[i];
                let is_candidate = |writer: &u32| {
                    let w = *writer as usize;
                    self.columns.key[w] == key && w != i && shows(observation, self.columns.argument[w])
                };
                marks
                    .extend(self.pending.keys().copied().filter(is_candidate).map(|writer| (writer, Status::Optional)));
            }
        }
    }

    fn collect(&mut self) -> Sessions {
        let columns = self.columns;
        let mut sessions = Sessions { keys: self.keys.count, ..Sessions::default() };
        sessions.reserve(columns.len());
        let processes = Dense::from_numbers(&columns.process);
        let mut session_of = vec![NONE; processes.count];
        let mut last = Vec::new();
        let mut position = vec![NONE; columns.len()];
        for i in 0..columns.len() {
            let session = &mut session_of[processes.number(columns.process[i]) as usize];
            if *session == NONE {
                *session = last.len() as u32;
                last.push(NONE);
            }
            let id = *session;
            if columns.outcome[i] == Outcome::Info {
                *session = NONE;
            }
            let pending = self.pending.get(&(i as u32)).copied().unwrap_or(Status::Happened);
            let Some((observation, sets)) = effect(columns, i).filter(|_| pending != Status::Unseen) else { continue };
            let op = sessions.len() as u32;
            let from = match self.source_of(i, observation) {
                ReadSource::Nothing => NONE,
                ReadSource::Of(writer) => writer,
                ReadSource::Ambiguous(observation) => {
                    sessions.ambiguous.push((op, observation));
                    NONE
                }
                // An operation with unknown outcome is not a violation by itself, but nobody may
                // have seen it.
                ReadSource::ThinAir if columns.outcome[i] == Outcome::Info => {
                    sessions.ambiguous.extend(observation.map(|observation| (op, observation)));
                    NONE
                }
                ReadSource::ThinAir => {
                    self.thin_air.push(i as u32);
                    NONE
                }
            };
            position[i] = op;
            if columns.outcome[i] == Outcome::Info {
                sessions.optional.push(op);
            }
            sessions.index.push(i as u32);
            sessions.session.push(id);
            sessions.previous.push(std::mem::replace(&mut last[id as usize], op));
            sessions.key.push(self.keys.number(columns.key[i]));
            sessions.writes.push(sets.is_some());
            sessions.sets.push(sets.unwrap_or(NIL));
            sessions.from.push(from);
        }
        sessions.sessions = last.len();
        for from in sessions.from.iter_mut().filter(|from| **from < INITIAL) {
            *from = position[*from as usize];
        }
        sessions
    }
}

impl Sessions {
    fn reserve(&mut self, operations: usize) {
        for column in [&mut self.index, &mut self.session, &mut self.previous, &mut self.key, &mut self.from] {
            column.reserve(operations);
        }
        self.writes.reserve(operations);
        self.sets.reserve(operations);
    }
}
