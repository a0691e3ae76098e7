//! Generates large linearizable histories of queues, stacks, sets, counters and locks.

use std::collections::BTreeMap;

use base::{Rng, Seed};
use history::Outcome;
use history::object::{Call, NOTHING, ObjectAction, Objects};

use crate::ClosedLoop;

/// A kind of object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    /// First in, first out.
    Queue,
    /// Last in, first out.
    Stack,
    /// A priority queue: smallest value first.
    PriorityQueue,
    /// Add, remove and contains.
    Set,
    /// Add and whole reads.
    GrowingSet,
    /// Increments of one and reads.
    Counter,
    /// Additions and subtractions of any amount, and reads.
    Amounts,
    /// Acquire and release.
    Lock,
}

/// The parameters of a large history of an object.
#[derive(Clone, Copy, Debug)]
pub struct LargeObject {
    /// The kind of object.
    pub kind: ObjectKind,
    /// Operations.
    pub operations: u64,
    /// Processes in a closed loop, busy four fifths of the time.
    pub processes: u32,
    /// Keys, chosen uniformly.
    pub keys: u32,
    /// Share of operations with unknown outcome.
    pub pending: f64,
    /// The number of distinct values, or 0 for unique values.
    pub values: u64,
    /// The seed.
    pub seed: u64,
}

impl LargeObject {
    /// A million operations of twenty processes on one object, with unique values.
    pub const fn million(kind: ObjectKind) -> LargeObject {
        LargeObject { kind, operations: 1_000_000, processes: 20, keys: 1, pending: 0.0, values: 0, seed: 1 }
    }

    /// A linearizable history.
    pub fn history(self) -> Objects {
        let mut rng = Rng::new(Seed(self.seed).derive("large object"));
        let mut clients = ClosedLoop::new(self.processes);
        let mut contents = vec![Contents::default(); self.keys as usize];
        let mut calls: Vec<(Call, Vec<i64>)> = Vec::with_capacity(self.operations as usize);
        for number in 1..=self.operations as i64 {
            let turn = clients.next(&mut rng);
            let key = rng.below(u64::from(self.keys)) as u32;
            let mut call = Call::new(turn.process, ObjectAction::Read, turn.sent, turn.done);
            call.key = key;
            let lost = rng.chance(self.pending);
            // A lock acquired with an unknown outcome would never be released.
            let happens = !lost || (self.kind != ObjectKind::Lock && rng.chance(0.5));
            let value = if self.values > 0 { rng.below(self.values) as i64 } else { number };
            let list = self.execute(&mut rng, &mut call, value, &mut contents[key as usize], happens);
            if lost {
                call.outcome = Outcome::Info;
                call.result = NOTHING;
            }
            // A process that neither holds the lock nor can have it does nothing.
            if call.action != ObjectAction::Generate {
                calls.push((call, if lost { Vec::new() } else { list }));
            }
            clients.done(&mut rng, turn, lost);
        }
        calls.sort_by_key(|(call, _)| call.invoked);
        let mut history = Objects::default();
        calls.iter().for_each(|(call, list)| history.push(*call, list));
        history
    }

    fn execute(self, rng: &mut Rng, call: &mut Call, value: i64, contents: &mut Contents, happens: bool) -> Vec<i64> {
        let mutates = rng.chance(0.5);
        let mut list = Vec::new();
        let mut after = (!happens).then(|| contents.clone());
        let contents = after.as_mut().unwrap_or(contents);
        match self.kind {
            ObjectKind::Queue | ObjectKind::PriorityQueue => {
                (call.action, call.argument) =
                    if mutates { (ObjectAction::Enqueue, value) } else { (ObjectAction::Dequeue, NOTHING) };
                call.result = match (mutates, self.kind) {
                    (true, kind) => contents.put(value, kind == ObjectKind::PriorityQueue),
                    (false, _) => contents.take_first(),
                };
            }
            ObjectKind::Stack => {
                (call.action, call.argument) =
                    if mutates { (ObjectAction::Push, value) } else { (ObjectAction::Pop, NOTHING) };
                call.result = if mutates { contents.put(value, false) } else { contents.take_last() };
            }
            ObjectKind::Set => {
                call.argument = if self.values > 0 { value } else { (value - 1) / 4 };
                call.action = *rng.pick(&[
                    ObjectAction::Add,
                    ObjectAction::Remove,
                    ObjectAction::Contains,
                    ObjectAction::Contains,
                ]);
                let has = contents.counts.contains_key(&call.argument);
                match call.action {
                    ObjectAction::Add => drop(contents.counts.insert(call.argument, 1)),
                    ObjectAction::Remove => drop(contents.counts.remove(&call.argument)),
                    _ => call.result = i64::from(has),
                }
            }
            ObjectKind::GrowingSet => {
                // Reads get rarer, because they get longer.
                if rng.below(contents.counts.len() as u64 + 2) == 0 {
                    list = contents.counts.keys().copied().collect();
                } else {
                    call.action = ObjectAction::Add;
                    call.argument = value;
                    contents.counts.insert(value, 1);
                }
            }
            ObjectKind::Counter | ObjectKind::Amounts => {
                if mutates {
                    let amount = if self.kind == ObjectKind::Counter { 1 } else { rng.within(1..=9) as i64 - 4 };
                    call.action = ObjectAction::Add;
                    call.argument = amount;
                    contents.sum += amount;
                } else {
                    call.result = contents.sum;
                }
            }
            ObjectKind::Lock => match contents.holder {
                None => (call.action, contents.holder) = (ObjectAction::Acquire, Some(call.process)),
                Some(holder) if holder == call.process => {
                    call.action = ObjectAction::Release;
                    contents.holder = None;
                }
                Some(_) => call.action = ObjectAction::Generate,
            },
        }
        list
    }
}

#[derive(Clone, Default)]
struct Contents {
    values: std::collections::VecDeque<i64>,
    counts: BTreeMap<i64, u32>,
    sum: i64,
    holder: Option<u32>,
}

impl Contents {
    fn put(&mut self, value: i64, sorted: bool) -> i64 {
        let at = if sorted { self.values.partition_point(|other| *other < value) } else { self.values.len() };
        self.values.insert(at, value);
        NOTHING
    }

    fn take_first(&mut self) -> i64 {
        self.values.pop_front().unwrap_or(NOTHING)
    }

    fn take_last(&mut self) -> i64 {
        self.values.pop_back().unwrap_or(NOTHING)
    }
}
