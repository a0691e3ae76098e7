//! An order of operations on registers as the models see it that are weaker than linearizability:
//! what each process did, one operation after another, and whose value each operation saw. Real
//! time plays no part.
//!
//! What an operation saw is the last write of that value before it in the order. Where every value
//! is written once there is no other; elsewhere the order makes a choice, which is all that a proof
//! needs: a history keeps a model if it does by some choice. So does a compare-and-set that found
//! another value than it wanted: it saw what its process knows of the key by its last operation on
//! it, if it can, else the last write of another value.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;

use base::Fingerprint;
use history::{Columns, ErrorKind, Function, NIL, Outcome};

use super::file::Doubt;
use super::register::must_happen;

/// No operation.
pub(super) const NONE: u32 = u32::MAX;
/// In place of a write: the value that the key held at first.
pub(super) const INITIAL: u32 = u32::MAX - 1;

type Map<K, V> = HashMap<K, V, BuildHasherDefault<Fingerprint>>;

/// How far an order has come in each process.
pub(super) struct Progress<'a> {
    columns: &'a Columns,
    /// The session of each operation: a process, until it does not know the outcome of something.
    /// What it does later need not come later.
    session: Vec<u32>,
    /// Of each session, one more than the last operation in the order.
    next: Vec<u32>,
    taken: Vec<bool>,
}

impl<'a> Progress<'a> {
    pub fn new(columns: &'a Columns) -> Progress<'a> {
        let (mut open, mut count) = (Map::<u32, u32>::default(), 0);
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
        Progress { columns, session, next: vec![0; count as usize], taken: vec![false; columns.len()] }
    }

    /// The session of the next operation in the order; `None`: it does not exist, or does not come
    /// after what its process did before.
    pub fn take(&mut self, i: u32) -> Option<u32> {
        let session = *self.session.get(i as usize)?;
        let next = &mut self.next[session as usize];
        if i < *next {
            return None;
        }
        (*next, self.taken[i as usize]) = (i + 1, true);
        Some(session)
    }

    /// What happened and is not in the order.
    pub fn missing(&self) -> Option<u32> {
        let missing = |i: &usize| !self.taken[*i] && must_happen(self.columns, *i);
        (0..self.taken.len()).find(missing).map(|i| i as u32)
    }
}

/// What each operation of an order came after. Operations go by their places in the order, and each
/// column has a row for each.
#[derive(Default)]
pub(super) struct Causes {
    pub session: Vec<u32>,
    /// The operation before it in its session, or [`NONE`].
    pub previous: Vec<u32>,
    /// The write whose value it saw, [`INITIAL`], or [`NONE`] if it did not look.
    pub source: Vec<u32>,
    /// Keys are numbered in order of appearance.
    pub key: Vec<u32>,
    pub writes: Vec<bool>,
    sight: Vec<Sight>,
    /// The value that it left behind.
    value: Vec<u64>,
    /// The operations of each session.
    pub sessions: Vec<Vec<u32>>,
    pub keys: usize,
}

impl Causes {
    /// Linear.
    ///
    /// # Errors
    /// If the order does not keep that of each process, lacks something that happened, or has
    /// somebody see what nobody wrote before it.
    pub fn of(columns: &Columns, order: &[u32]) -> Result<Causes, Doubt> {
        let (mut progress, mut writes) = (Progress::new(columns), Writes::default());
        // By session and key, the write that the process knows of by its last operation.
        let mut known: Map<(u32, u32), u32> = Map::default();
        let mut causes = Causes { sessions: vec![Vec::new(); progress.next.len()], ..Causes::default() };
        for (place, &i) in order.iter().enumerate() {
            let doubt = |why| Doubt::at(place, i, why);
            let session =
                progress.take(i).ok_or_else(|| doubt("is in the order twice, or before one that it follows"))?;
            let (sight, sets) = effect(columns, i as usize).ok_or_else(|| doubt("did not happen"))?;
            let key = writes.key(columns.key[i as usize]);
            let again = || known.get(&(session, key)).copied().unwrap_or(INITIAL);
            let source = match sight {
                Sight::Not(_) if sight.fits(causes.value_of(again())) => Some(again()),
                _ => writes.source(key, sight),
            };
            let source = source.ok_or_else(|| doubt("saw what nobody wrote before it"))?;
            if let Some(value) = sets {
                writes.add(key, value, place as u32);
            }
            if sets.is_some() || source != NONE {
                known.insert((session, key), if sets.is_some() { place as u32 } else { source });
            }
            let own = &mut causes.sessions[session as usize];
            causes.previous.push(own.last().copied().unwrap_or(NONE));
            own.push(place as u32);
            causes.session.push(session);
            causes.key.push(key);
            causes.writes.push(sets.is_some());
            causes.source.push(source);
            causes.sight.push(sight);
            causes.value.push(sets.unwrap_or(NIL));
        }
        causes.keys = writes.last.len();
        progress.missing().map_or(Ok(causes), |i| Err(Doubt::at(order.len(), i, "is not in the order")))
    }

    /// The value of a write, or the initial one.
    fn value_of(&self, write: u32) -> u64 {
        self.value.get(write as usize).copied().unwrap_or(NIL)
    }

    /// Whether a write, or the initial value, shows what an operation saw.
    pub fn shows(&self, write: u32, op: u32) -> bool {
        self.sight[op as usize].fits(self.value_of(write))
    }

    /// The sessions, those together that follow each other. As many groups as there are sessions at
    /// a time.
    pub fn one_after_another(&self) -> Vec<Vec<u32>> {
        let ends = |own: &Vec<u32>| Some((*own.first()?, *own.last()?));
        let sessions = self.sessions.iter().zip(0..);
        let mut sessions: Vec<_> = sessions.filter_map(|(own, session)| Some((ends(own)?, session))).collect();
        sessions.sort_unstable();
        let mut groups: Vec<(u32, Vec<u32>)> = Vec::new();
        for ((first, last), session) in sessions {
            // Most likely the process of the session that ended last goes on under another name.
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

    /// By write, the one that its process wrote to the same key before it, or [`NONE`].
    pub fn older(&self) -> Vec<u32> {
        let mut older = vec![NONE; self.key.len()];
        let mut last = vec![(NONE, NONE); self.keys];
        for (own, session) in self.sessions.iter().zip(0..) {
            for op in own.iter().filter(|op| self.writes[**op as usize]) {
                let key = self.key[*op as usize] as usize;
                let (writer, before) = std::mem::replace(&mut last[key], (session, *op));
                older[*op as usize] = if writer == session { before } else { NONE };
            }
        }
        older
    }
}

/// What an operation saw of its key.
#[derive(Clone, Copy)]
enum Sight {
    Nothing,
    Value(u64),
    /// Another value than this.
    Not(u64),
}

impl Sight {
    fn fits(self, value: u64) -> bool {
        match self {
            Sight::Nothing => true,
            Sight::Value(seen) => seen == value,
            Sight::Not(other) => other != value,
        }
    }
}

/// What an operation saw, and the value that it left behind; `None`: it did not happen, or nothing
/// is known of it.
fn effect(columns: &Columns, i: usize) -> Option<(Sight, Option<u64>)> {
    let (argument, expected) = (columns.argument[i], columns.expected[i]);
    match (columns.function[i], columns.outcome[i]) {
        (Function::Read, Outcome::Ok) => Some((Sight::Value(columns.result[i]), None)),
        (Function::Write, Outcome::Ok | Outcome::Info) => Some((Sight::Nothing, Some(argument))),
        (Function::Cas, Outcome::Ok | Outcome::Info) => Some((Sight::Value(expected), Some(argument))),
        (Function::Cas, Outcome::Fail) if columns.error[i] == ErrorKind::Precondition => {
            Some((Sight::Not(expected), None))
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
    /// Of each key, the last write and the last one of another value than that.
    last: Vec<[(u64, u32); 2]>,
}

impl Writes {
    /// The number of a key.
    fn key(&mut self, key: u32) -> u32 {
        let number = *self.keys.entry(key).or_insert(self.last.len() as u32);
        if number as usize == self.last.len() {
            self.last.push([(NIL, INITIAL); 2]);
        }
        number
    }

    fn add(&mut self, key: u32, value: u64, place: u32) {
        let [last, other] = &mut self.last[key as usize];
        if last.0 != value {
            *other = *last;
        }
        *last = (value, place);
        self.of_value.insert((key, value), place);
    }

    /// The last write that shows this.
    fn source(&self, key: u32, sight: Sight) -> Option<u32> {
        match sight {
            Sight::Nothing => Some(NONE),
            Sight::Value(value) => {
                let write = self.of_value.get(&(key, value)).copied();
                write.or_else(|| (value == NIL).then_some(INITIAL))
            }
            Sight::Not(_) => {
                let shows = self.last[key as usize].iter().find(|(value, _)| sight.fits(*value));
                shows.map(|(_, place)| *place)
            }
        }
    }
}
