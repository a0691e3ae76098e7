//! Checks that a witness is *closed*: it includes every operation that could explain what it saw.
//!
//! A part of a valid history can look invalid, such as a read without its write. A closed part
//! cannot: restricting any order of the history to it gives an order of the part. What a closed
//! part must include depends on the object; operations invoked after all of it completed never
//! count.
//!
//! - Registers and strings: every possible writer of a value that was read. For a failed
//!   compare-and-set, every write that may have replaced the expected value. On a register, a
//!   write does not count if another of the witness lies wholly between it and the reader.
//! - Queues and stacks: all operations on its values, and removals with unknown outcome.
//! - Sets: all changes to its elements. Whole reads are compared on these elements only.
//! - Owned locks and semaphores: only acquire-release pairs of a process may be left out.
//! - Everything else: every operation that had been invoked.

use std::collections::{BTreeMap, BTreeSet};

use history::object::{Call, ObjectAction, Objects};
use history::verdicts::sort::sort_by_key;
use history::{Columns, ErrorKind, Function, NIL, Outcome};

use super::definition::{ObjectState, elements, string_value};
use super::witness::{self, register_contradicts, visible_to};

/// The result of checking a witness.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WitnessStatus {
    /// It is closed and no order explains it, so the whole history is invalid.
    Contradiction,
    /// An order explains it.
    Explained,
    /// It is not closed without these operations.
    Lacks(Vec<u32>),
    /// It has too many operations to try all orders.
    TooMany,
}

/// The maximum size of a witness.
pub const MAX_WITNESS_OPERATIONS: usize = 128;

/// Adds missing operations to a witness until it is closed, and returns it if it is a violation.
pub fn completed(start: &[u32], trial: &dyn Fn(&[u32]) -> WitnessStatus) -> Result<Vec<u32>, WitnessStatus> {
    let mut witness: BTreeSet<u32> = start.iter().copied().collect();
    loop {
        let all: Vec<u32> = witness.iter().copied().collect();
        match trial(&all) {
            WitnessStatus::Contradiction => return Ok(all),
            WitnessStatus::Lacks(more) if witness.len() + more.len() <= MAX_WITNESS_OPERATIONS => witness.extend(more),
            other => return Err(other),
        }
    }
}

/// Whether an order explains the closure of these operations on an object.
pub fn explains(history: &Objects, first: &ObjectState, witness: &[u32]) -> bool {
    completed(witness, &|witness| objects(history, first, witness)) == Err(WitnessStatus::Explained)
}

fn to_status(contradicts: Option<bool>) -> WitnessStatus {
    match contradicts {
        None => WitnessStatus::TooMany,
        Some(true) => WitnessStatus::Contradiction,
        Some(false) => WitnessStatus::Explained,
    }
}

/// Checks a witness on one register.
pub fn registers(columns: &Columns, witness: &[u32]) -> WitnessStatus {
    let members: BTreeSet<u32> = witness.iter().copied().collect();
    let key = witness.first().map(|&i| columns.key[i as usize]);
    if witness.iter().any(|&i| Some(columns.key[i as usize]) != key) {
        return WitnessStatus::Explained;
    }
    let end = witness.iter().filter(|&&i| columns.outcome[i as usize] != Outcome::Info);
    let end = end.map(|&i| columns.done[i as usize]).max().unwrap_or(0);
    let is_mutation_in_scope = |i: &usize| {
        Some(columns.key[*i]) == key
            && columns.function[*i] != Function::Read
            && columns.outcome[*i] != Outcome::Fail
            && columns.sent[*i] <= end
    };
    let mutations: Vec<usize> = (0..columns.len()).filter(is_mutation_in_scope).collect();
    let mut required: BTreeSet<u32> = BTreeSet::new();
    for &i in witness {
        let i = i as usize;
        let observed = observed_value(columns, i);
        let is_visible = visible_to(columns, witness, i);
        let sources = mutations.iter().filter(|&&m| observed == Some(columns.argument[m]) && is_visible(m));
        required.extend(sources.map(|&m| m as u32));
        if columns.outcome[i] == Outcome::Fail && columns.error[i] == ErrorKind::Precondition {
            let expected = columns.expected[i];
            let writers = || mutations.iter().filter(|&&m| columns.argument[m] == expected);
            let since = if expected == NIL { Some(0) } else { writers().map(|&m| columns.sent[m]).min() };
            let Some(since) = since else { continue };
            let may_follow = |m: &&usize| is_visible(**m) && done(columns, **m) >= since;
            required.extend(mutations.iter().filter(may_follow).map(|&m| m as u32));
        }
    }
    match required.difference(&members).copied().collect::<Vec<u32>>() {
        missing if missing.is_empty() => to_status(register_contradicts(columns, witness)),
        missing => WitnessStatus::Lacks(missing),
    }
}

fn done(columns: &Columns, i: usize) -> u64 {
    if columns.outcome[i] == Outcome::Info { u64::MAX } else { columns.done[i] }
}

/// The value that an operation observed, if any.
fn observed_value(columns: &Columns, i: usize) -> Option<u64> {
    let answered = columns.outcome[i] == Outcome::Ok;
    match columns.function[i] {
        Function::Read => answered.then(|| columns.result[i]),
        Function::Cas => (columns.outcome[i] != Outcome::Fail).then(|| columns.expected[i]),
        _ => None,
    }
}

/// Whether no process has two operations at a time.
fn are_sequential<'a>(mut calls: impl Iterator<Item = &'a Call>) -> bool {
    let mut busy: BTreeMap<u32, u64> = BTreeMap::new();
    calls.all(|call| busy.insert(call.process, call.completed).is_none_or(|until| until < call.invoked))
}

/// Checks a witness on an object.
pub fn objects(history: &Objects, first: &ObjectState, witness: &[u32]) -> WitnessStatus {
    let calls: Vec<(u32, &Call)> = witness.iter().map(|&i| (i, &history.calls[i as usize])).collect();
    let key = calls.first().map(|(_, call)| call.key);
    if calls.is_empty() || !first.spans_keys() && calls.iter().any(|(_, call)| Some(call.key) != key) {
        return WitnessStatus::Explained;
    }
    let part = ObjectWitness { history, first, key: key.filter(|_| !first.spans_keys()), calls };
    if let Some(found) = part.counter_status() {
        return found;
    }
    match part.missing() {
        missing if missing.is_empty() => part.try_all_orders(),
        missing => WitnessStatus::Lacks(missing),
    }
}

struct ObjectWitness<'a> {
    history: &'a Objects,
    first: &'a ObjectState,
    key: Option<u32>,
    calls: Vec<(u32, &'a Call)>,
}

impl<'a> ObjectWitness<'a> {
    /// The operations outside the witness that may have taken effect before it ended.
    fn others(&self) -> impl Iterator<Item = (u32, &'a Call)> {
        let inside: BTreeSet<u32> = self.calls.iter().map(|(i, _)| *i).collect();
        let end = self.calls.iter().filter(|(_, call)| call.is_ok()).map(|(_, call)| call.completed).max().unwrap_or(0);
        let key = self.key;
        let is_relevant = move |(i, call): &(u32, &Call)| {
            call.may_have_happened()
                && call.invoked <= end
                && key.is_none_or(|key| key == call.key)
                && !inside.contains(i)
        };
        self.history.calls.iter().enumerate().map(|(i, call)| (i as u32, call)).filter(is_relevant)
    }

    fn missing(&self) -> Vec<u32> {
        let pick = |needed: &dyn Fn(&Call) -> bool| {
            self.others().filter(|(_, call)| needed(call)).map(|(i, _)| i).collect::<Vec<u32>>()
        };
        let values = || self.calls.iter().flat_map(|(_, call)| [call.argument, call.result]).collect::<BTreeSet<i64>>();
        match self.first {
            ObjectState::Queue(_) | ObjectState::Stack(_) | ObjectState::Least(_) => {
                let values = values();
                let nothing = history::object::NOTHING;
                let is_witness_value = |value: i64| value != nothing && values.contains(&value);
                pick(&|call| match call.action {
                    ObjectAction::Dequeue | ObjectAction::Pop => !call.is_ok() || is_witness_value(call.result),
                    _ => is_witness_value(call.argument),
                })
            }
            ObjectState::Set(_) => {
                let elements = self.elements();
                pick(&|call| {
                    matches!(call.action, ObjectAction::Add | ObjectAction::Remove) && elements.contains(&call.argument)
                })
            }
            ObjectState::Registers(..) => {
                let answered = self.calls.iter().filter(|(_, call)| call.is_ok());
                let read: BTreeSet<(i64, i64)> = answered.flat_map(|(_, call)| self.accesses(call, 0)).collect();
                pick(&|call| self.accesses(call, 1).any(|access| read.contains(&access)))
            }
            ObjectState::Text(_) => {
                let gets = self.calls.iter().filter(|(_, call)| call.action == ObjectAction::Get && call.is_ok());
                let observed: Vec<String> = gets.map(|(_, call)| string_value(self.history, call.result)).collect();
                let inside = |text: &str| observed.iter().any(|observed| observed.contains(text));
                pick(&|call| call.action != ObjectAction::Get && inside(&string_value(self.history, call.argument)))
            }
            ObjectState::Owned { .. } | ObjectState::Fenced(..) | ObjectState::Permits { .. } => self.unpaired(),
            ObjectState::Counter(_) | ObjectState::Lock(_) | ObjectState::Element(_) => pick(&|_| true),
        }
    }

    /// Keys and values that a transaction reads (0) or writes (1).
    fn accesses(&self, call: &Call, kind: i64) -> impl Iterator<Item = (i64, i64)> + use<'a> {
        let list = self.history.list(call).chunks_exact(3);
        list.filter(move |access| access[0] == kind).map(|access| (access[1], access[2]))
    }

    /// The set elements that the witness is about: those that its operations name, and those that a
    /// read saw although nobody added them or another read missed them.
    fn elements(&self) -> BTreeSet<i64> {
        let named =
            self.calls.iter().filter(|(_, call)| call.action != ObjectAction::Read).map(|(_, call)| call.argument);
        let mut all: BTreeSet<i64> = named.collect();
        for read in self.reads() {
            let mut phantoms: BTreeSet<i64> = elements(self.history, read).iter().copied().collect();
            let before = self.additions().filter(|call| call.invoked <= read.completed);
            before.for_each(|call| _ = phantoms.remove(&call.argument));
            all.append(&mut phantoms);
        }
        all.extend(self.differences());
        all
    }

    /// The elements that only some whole reads saw; in a grow-only set, one per pair.
    fn differences(&self) -> BTreeSet<i64> {
        let mut reads: Vec<BTreeSet<i64>> =
            self.reads().map(|call| elements(self.history, call).iter().copied().collect()).collect();
        sort_by_key(&mut reads, BTreeSet::len);
        let is_grow_only = self.history.calls.iter().all(|call| call.action != ObjectAction::Remove);
        let max = if is_grow_only { 1 } else { usize::MAX };
        let between = reads.windows(2).flat_map(|pair| [(&pair[0], &pair[1]), (&pair[1], &pair[0])]);
        between.flat_map(|(one, other)| one.difference(other).copied().take(max)).collect()
    }

    /// The operations of the witness's processes outside it and outside acquire-release pairs.
    fn unpaired(&self) -> Vec<u32> {
        let processes: BTreeSet<u32> = self.calls.iter().map(|(_, call)| call.process).collect();
        let mut open: BTreeMap<u32, u32> = BTreeMap::new();
        let mut missing = Vec::new();
        let inside = self.calls.iter().map(|(i, call)| (*i, *call, true));
        let outside = self.others().map(|(i, call)| (i, call, false));
        let mut all: Vec<_> = inside.chain(outside).filter(|(_, call, _)| processes.contains(&call.process)).collect();
        sort_by_key(&mut all, |(i, ..)| *i);
        if !are_sequential(all.iter().map(|(_, call, _)| *call)) {
            return all.into_iter().filter(|(.., inside)| !inside).map(|(i, ..)| i).collect();
        }
        for (i, call, inside) in all {
            let before = open.remove(&call.process);
            match (before, call.action) {
                (None, ObjectAction::Release) if !inside => missing.push(i),
                (None, ObjectAction::Acquire) if !inside => _ = open.insert(call.process, i),
                (Some(_), ObjectAction::Release) if !inside => {}
                (Some(before), _) => {
                    missing.push(before);
                    missing.extend((!inside).then_some(i));
                }
                (None, _) => {}
            }
        }
        missing.extend(open.into_values());
        missing
    }

    /// For counters: whether a read is out of bounds or went backwards. All additions count,
    /// although none is in the witness.
    fn counter_status(&self) -> Option<WitnessStatus> {
        if !matches!(self.first, ObjectState::Counter(_)) {
            return None;
        }
        let only_grows = || self.additions().all(|call| call.argument >= 0);
        let goes_backwards = self.reads().any(|a| self.reads().any(|b| a.completed < b.invoked && b.result < a.result));
        let is_out_of_bounds = self.reads().any(|read| !self.bounds(read).contains(&i128::from(read.result)));
        (is_out_of_bounds || goes_backwards && only_grows()).then_some(WitnessStatus::Contradiction)
    }

    /// The successful reads of the witness.
    fn reads(&self) -> impl Iterator<Item = &'a Call> {
        self.calls.iter().map(|(_, call)| *call).filter(|call| call.action == ObjectAction::Read && call.is_ok())
    }

    fn additions(&self) -> impl Iterator<Item = &'a Call> {
        let key = self.key;
        let adds =
            self.history.calls.iter().filter(|call| call.action == ObjectAction::Add && call.may_have_happened());
        adds.filter(move |call| Some(call.key) == key)
    }

    /// The range of values that a read can return.
    fn bounds(&self, read: &Call) -> std::ops::RangeInclusive<i128> {
        let mut low = 0;
        let mut high = 0;
        for add in self.additions() {
            let amount = i128::from(add.argument);
            let certain = add.completed < read.invoked;
            if certain || amount < 0 && add.invoked <= read.completed {
                low += amount;
            }
            if certain || amount > 0 && add.invoked <= read.completed {
                high += amount;
            }
        }
        low..=high
    }

    /// Tries all orders.
    fn try_all_orders(&self) -> WitnessStatus {
        let set = matches!(self.first, ObjectState::Set(_)).then(|| self.elements());
        // Other elements do not matter, but no read may show one twice.
        let has_duplicate = |call: &Call| {
            let list = elements(self.history, call);
            list.iter().copied().collect::<BTreeSet<_>>().len() < list.len()
        };
        if set.is_some() && self.reads().any(has_duplicate) {
            return WitnessStatus::Contradiction;
        }
        let intervals: Vec<(u64, Option<u64>)> =
            self.calls.iter().map(|(_, call)| (call.invoked, call.is_ok().then_some(call.completed))).collect();
        to_status(witness::contradicts(&intervals, self.first.clone(), |at, state| {
            let call = self.calls[at].1;
            let mut next = state.clone();
            if let (ObjectState::Set(members), Some(relevant), ObjectAction::Read) = (&next, &set, call.action) {
                let shown = elements(self.history, call).iter().filter(|element| relevant.contains(element));
                return (!call.is_ok() || shown.copied().collect::<BTreeSet<i64>>() == *members).then_some(next);
            }
            next.run(self.history, call).then_some(next)
        }))
    }
}
