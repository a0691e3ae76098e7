//! Derives session order and the reads-from relation from a proposed order of register operations,
//! for verifying the models that ignore real time.
//!
//! An operation reads from the last write of its value before it in the order. With unique values
//! that is the only choice; otherwise the order makes a choice, which suffices, because a model
//! holds if it holds for some choice. A failed compare-and-set reads from the write that its
//! process last knew of the key, if that fits, and otherwise from the last write of another value.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;

use base::Fingerprint;
use history::{Columns, ErrorKind, Function, NIL, Outcome};

use super::file::Flaw;
use super::register::must_happen;

/// No operation.
pub(super) const NONE: u32 = u32::MAX;
/// Stands in for the write of a key's initial value.
pub(super) const INITIAL: u32 = u32::MAX - 1;

type Map<K, V> = HashMap<K, V, BuildHasherDefault<Fingerprint>>;

/// How far an order has advanced in each session.
pub(super) struct SessionProgress<'a> {
    columns: &'a Columns,
    /// The session of each operation. A session ends at an operation with unknown outcome, because
    /// later operations of the process need not follow it.
    session: Vec<u32>,
    /// Per session: the last operation taken, plus 1.
    next: Vec<u32>,
    taken: Vec<bool>,
}

impl<'a> SessionProgress<'a> {
    pub fn new(columns: &'a Columns) -> SessionProgress<'a> {
        let mut open = Map::<u32, u32>::default();
        let mut count = 0;
        let session = columns.process.iter().zip(&columns.outcome).map(|(process, outcome)| {
            let session = *open.entry(*process).or_insert_with(|| {
                count += 1;
                count - 1
            });
            if *outcome == Outcome::Info {
                open.remove(process);
            }
            session
        });
        let session = session.collect();
        SessionProgress { columns, session, next: vec![0; count as usize], taken: vec![false; columns.len()] }
    }

    /// Takes operation `i` and returns its session. `None`: no such operation, or out of order.
    pub fn take(&mut self, i: u32) -> Option<u32> {
        let session = *self.session.get(i as usize)?;
        let next = &mut self.next[session as usize];
        if i < *next {
            return None;
        }
        (*next, self.taken[i as usize]) = (i + 1, true);
        Some(session)
    }

    /// An operation that took effect but was not taken.
    pub fn missing(&self) -> Option<u32> {
        let missing = |i: &usize| !self.taken[*i] && must_happen(self.columns, *i);
        (0..self.taken.len()).find(missing).map(|i| i as u32)
    }
}

/// The predecessors of each operation. All columns are indexed by position in the order.
#[derive(Default)]
pub(super) struct CausalOrder {
    pub session: Vec<u32>,
    /// The operation before it in its session, or [`NONE`].
    pub previous: Vec<u32>,
    /// The write that it read from, [`INITIAL`], or [`NONE`] if it read nothing.
    pub source: Vec<u32>,
    /// Keys are numbered in order of appearance.
    pub key: Vec<u32>,
    pub writes: Vec<bool>,
    observation: Vec<Observation>,
    /// The value that it wrote.
    value: Vec<u64>,
    /// The operations of each session.
    pub sessions: Vec<Vec<u32>>,
    pub keys: usize,
}

impl CausalOrder {
    /// Takes linear time. Fails if the order breaks session order, omits an operation that took
    /// effect, or has a read of a value that was not written before.
    pub fn from_order(columns: &Columns, order: &[u32]) -> Result<CausalOrder, Flaw> {
        let mut progress = SessionProgress::new(columns);
        let mut writes = Writes::default();
        // By session and key: the write that the process last saw or made.
        let mut last_seen: Map<(u32, u32), u32> = Map::default();
        let mut causality = CausalOrder { sessions: vec![Vec::new(); progress.next.len()], ..CausalOrder::default() };
        for (position, &i) in order.iter().enumerate() {
            let flaw = |why| Flaw::at(position, i, why);
            let session =
                progress.take(i).ok_or_else(|| flaw("is in the order twice, or before one that it follows"))?;
            let (observation, written) = effect(columns, i as usize).ok_or_else(|| flaw("did not happen"))?;
            let key = writes.key(columns.key[i as usize]);
            let last_known = || last_seen.get(&(session, key)).copied().unwrap_or(INITIAL);
            let source = match observation {
                Observation::Not(_) if observation.fits(causality.value_of(last_known())) => Some(last_known()),
                _ => writes.source(key, observation),
            };
            let source = source.ok_or_else(|| flaw("saw what nobody wrote before it"))?;
            if let Some(value) = written {
                writes.add(key, value, position as u32);
            }
            if written.is_some() || source != NONE {
                last_seen.insert((session, key), if written.is_some() { position as u32 } else { source });
            }
            let session_ops = &mut causality.sessions[session as usize];
            causality.previous.push(session_ops.last().copied().unwrap_or(NONE));
            session_ops.push(position as u32);
            causality.session.push(session);
            causality.key.push(key);
            causality.writes.push(written.is_some());
            causality.source.push(source);
            causality.observation.push(observation);
            causality.value.push(written.unwrap_or(NIL));
        }
        causality.keys = writes.last.len();
        progress.missing().map_or(Ok(causality), |i| Err(Flaw::at(order.len(), i, "is not in the order")))
    }

    /// The value of a write, or the initial one.
    fn value_of(&self, write: u32) -> u64 {
        self.value.get(write as usize).copied().unwrap_or(NIL)
    }

    /// Whether a write (or the initial value) is consistent with what `op` observed.
    pub fn explains(&self, write: u32, op: u32) -> bool {
        self.observation[op as usize].fits(self.value_of(write))
    }

    /// Groups sessions that do not overlap, giving as many groups as there are concurrent sessions.
    pub fn group_sessions(&self) -> Vec<Vec<u32>> {
        let bounds = |ops: &Vec<u32>| Some((*ops.first()?, *ops.last()?));
        let sessions = self.sessions.iter().zip(0..);
        let mut sessions: Vec<_> = sessions.filter_map(|(ops, session)| Some((bounds(ops)?, session))).collect();
        sessions.sort_unstable();
        let mut groups: Vec<(u32, Vec<u32>)> = Vec::new();
        for ((first, last), session) in sessions {
            // The session that ended last is most likely the same client under a new process id.
            match groups.iter_mut().filter(|(end, _)| *end < first).max_by_key(|(end, _)| *end) {
                Some((end, group)) => {
                    *end = last;
                    group.push(session);
                }
                None => groups.push((last, vec![session])),
            }
        }
        groups.into_iter().map(|(_, group)| group).collect()
    }

    /// Per write: the previous write of its process to the same key, or [`NONE`].
    pub fn previous_writes(&self) -> Vec<u32> {
        let mut previous_writes = vec![NONE; self.key.len()];
        let mut last = vec![(NONE, NONE); self.keys];
        for (ops, session) in self.sessions.iter().zip(0..) {
            for op in ops.iter().filter(|op| self.writes[**op as usize]) {
                let key = self.key[*op as usize] as usize;
                let (writer, before) = std::mem::replace(&mut last[key], (session, *op));
                previous_writes[*op as usize] = if writer == session { before } else { NONE };
            }
        }
        previous_writes
    }
}

/// What an operation observed of its key.
#[derive(Clone, Copy)]
enum Observation {
    Nothing,
    Value(u64),
    /// Any value but this.
    Not(u64),
}

impl Observation {
    fn fits(self, value: u64) -> bool {
        match self {
            Observation::Nothing => true,
            Observation::Value(seen) => seen == value,
            Observation::Not(other) => other != value,
        }
    }
}

/// What an operation observed and what it wrote. `None`: it had no effect and observed nothing.
fn effect(columns: &Columns, i: usize) -> Option<(Observation, Option<u64>)> {
    let argument = columns.argument[i];
    let expected = columns.expected[i];
    match (columns.function[i], columns.outcome[i]) {
        (Function::Read, Outcome::Ok) => Some((Observation::Value(columns.result[i]), None)),
        (Function::Write, Outcome::Ok | Outcome::Info) => Some((Observation::Nothing, Some(argument))),
        (Function::Cas, Outcome::Ok | Outcome::Info) => Some((Observation::Value(expected), Some(argument))),
        (Function::Cas, Outcome::Fail) if columns.error[i] == ErrorKind::Precondition => {
            Some((Observation::Not(expected), None))
        }
        _ => None,
    }
}

/// The writes of an order so far.
#[derive(Default)]
struct Writes {
    keys: Map<u32, u32>,
    /// The last write of each value.
    of_value: Map<(u32, u64), u32>,
    /// Per key: the last write, and the last write of a different value.
    last: Vec<[(u64, u32); 2]>,
}

impl Writes {
    /// The dense number of a key.
    fn key(&mut self, key: u32) -> u32 {
        let number = *self.keys.entry(key).or_insert(self.last.len() as u32);
        if number as usize == self.last.len() {
            self.last.push([(NIL, INITIAL); 2]);
        }
        number
    }

    fn add(&mut self, key: u32, value: u64, position: u32) {
        let [last, other] = &mut self.last[key as usize];
        if last.0 != value {
            *other = *last;
        }
        *last = (value, position);
        self.of_value.insert((key, value), position);
    }

    /// The last write that is consistent with an observation.
    fn source(&self, key: u32, observation: Observation) -> Option<u32> {
        match observation {
            Observation::Nothing => Some(NONE),
            Observation::Value(value) => {
                let write = self.of_value.get(&(key, value)).copied();
                write.or_else(|| (value == NIL).then_some(INITIAL))
            }
            Observation::Not(_) => {
                let explains = self.last[key as usize].iter().find(|(value, _)| observation.fits(*value));
                explains.map(|(_, position)| *position)
            }
        }
    }
}
