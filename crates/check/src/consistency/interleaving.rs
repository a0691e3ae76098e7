//! The exact search for a sequentially consistent order: depth first over the progress of each
//! session, with memoised dead ends.
//!
//! - A read of the current value is scheduled at once, and so is a write that no read needs.
//! - A value that must still be read, and cannot be written again, is never overwritten.
//! - With unique values the state is just each session's progress; otherwise it includes the keys.
//! - Choices are tried in order of invocation, which is usually close to a valid order.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use base::mix;
use history::NIL;
use history::verdicts::Limit;

use super::clocks::Edges;
use super::sessions::{INITIAL, NONE, Observation, Sessions};

/// The result of the search.
pub(super) enum Interleaving {
    /// An order, as indices into the sessions.
    Order(Vec<u32>),
    /// No order exists.
    None,
    /// The budget ran out, or the check was cancelled.
    GaveUp(&'static str),
}

/// Searches for an order that respects `edges`, visiting at most `budget` states.
pub(super) fn interleave(sessions: &Sessions, edges: &[(u32, u32)], budget: usize, limit: &Limit) -> Interleaving {
    InterleavingSearch::new(sessions, edges).run(budget, limit)
}

/// What an operation must observe.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Requirement {
    Anything,
    Value(u32),
    Not(u32),
}

/// A choice point for backtracking.
struct ChoicePoint {
    /// The number of operations scheduled before this choice.
    scheduled: usize,
    /// The write that was tried last.
    last_tried: u32,
    /// Whether no alternative needs to be tried.
    is_forced: bool,
}

struct InterleavingSearch<'a> {
    sessions: &'a Sessions,
    requirements: Vec<Requirement>,
    /// The value that each operation sets, or [`NONE`].
    written: Vec<u32>,
    optional: Vec<bool>,
    /// The next operation of each operation's session.
    next: Vec<u32>,
    /// The first unscheduled operation of each session.
    heads: Vec<u32>,
    successors: Edges,
    /// By operation: the number of its unscheduled predecessors.
    in_degree: Vec<u32>,
    /// The id of each key's current value.
    current: Vec<u32>,
    /// The operations that must observe each value.
    readers: Edges,
    /// By value: the number of unscheduled, non-optional operations that must read it.
    reads_left: Vec<u32>,
    /// By value: the number of its unscheduled writes.
    writes_left: Vec<u32>,
    /// By key: whether a failed or optional compare-and-set depends on its value.
    is_value_sensitive: Vec<bool>,
    /// The failed compare-and-sets, which accept any value but one.
    failed_cas_ops: Vec<u32>,
    /// Session heads that write and have no unscheduled predecessor.
    ready: BTreeSet<u32>,
    /// The number of non-optional operations still to schedule.
    required_left: usize,
    /// The order so far: each operation, with its key's previous value for backtracking.
    scheduled: Vec<(u32, u32)>,
    state_hash: u128,
    /// Whether the keys' values are part of the state.
    values_matter: bool,
}

impl<'a> InterleavingSearch<'a> {
    fn new(sessions: &'a Sessions, edges: &[(u32, u32)]) -> InterleavingSearch<'a> {
        let n = sessions.len();
        let values = ValueNumbers::from_sessions(sessions);
        let mut optional = vec![false; n];
        sessions.optional.iter().for_each(|op| optional[*op as usize] = true);
        let mut next = vec![NONE; n];
        let mut heads = vec![NONE; sessions.sessions];
        let mut in_degree = vec![0; n];
        for op in 0..n {
            match sessions.previous[op] {
                NONE => heads[sessions.session[op] as usize] = op as u32,
                previous => next[previous as usize] = op as u32,
            }
        }
        edges.iter().for_each(|(_, target)| in_degree[*target as usize] += 1);
        let mut reads_left = vec![0; values.count];
        let mut writes_left = vec![0; values.count];
        let mut is_value_sensitive = vec![false; sessions.keys];
        let mut readers = Vec::new();
        let mut failed_cas_ops = Vec::new();
        for op in 0..n {
            let key = sessions.key[op] as usize;
            match values.requirements[op] {
                Requirement::Value(value) => {
                    readers.push((op as u32, value));
                    reads_left[value as usize] += u32::from(!optional[op]);
                    is_value_sensitive[key] |= optional[op];
                }
                Requirement::Not(_) => {
                    failed_cas_ops.push(op as u32);
                    is_value_sensitive[key] = true;
                }
                Requirement::Anything => {}
            }
            if values.written[op] != NONE {
                writes_left[values.written[op] as usize] += 1;
            }
        }
        let swapped: Vec<(u32, u32)> = edges.iter().map(|(source, target)| (*target, *source)).collect();
        let mut search = InterleavingSearch {
            sessions,
            required_left: optional.iter().filter(|optional| !**optional).count(),
            optional,
            next,
            successors: Edges::new(&swapped, n),
            in_degree,
            current: values.initial,
            readers: Edges::new(&readers, values.count),
            reads_left,
            writes_left,
            values_matter: !sessions.ambiguous.is_empty() || is_value_sensitive.contains(&true),
            is_value_sensitive,
            failed_cas_ops,
            ready: BTreeSet::new(),
            scheduled: Vec::with_capacity(n),
            state_hash: 0,
            requirements: values.requirements,
            written: values.written,
            heads,
        };
        (0..sessions.sessions).for_each(|session| search.mark_if_ready(search.heads[session]));
        search
    }

    fn run(mut self, budget: usize, limit: &Limit) -> Interleaving {
        let mut visited: HashSet<u128> = HashSet::new();
        let mut choices: Vec<ChoicePoint> = Vec::new();
        self.schedule_reads(self.heads.clone());
        loop {
            if self.required_left == 0 {
                return Interleaving::Order(self.scheduled.iter().map(|(op, _)| *op).collect());
            }
            let is_new = visited.insert(self.state_hash);
            if visited.len() > budget {
                return Interleaving::GaveUp("too many orders to try");
            }
            if let Some(reason) = limit.exceeded() {
                return Interleaving::GaveUp(reason);
            }
            let choice = if is_new { self.next_write(0) } else { None };
            let mut choice = choice.map(|op| (op, self.scheduled.len()));
            while choice.is_none() {
                let Some(point) = choices.pop() else { return Interleaving::None };
                self.backtrack_to(point.scheduled);
                if !point.is_forced {
                    choice = self.next_write(point.last_tried + 1).map(|op| (op, point.scheduled));
                }
            }
            let Some((op, scheduled)) = choice else { return Interleaving::None };
            choices.push(ChoicePoint { scheduled, last_tried: op, is_forced: self.is_safe_to_schedule(op) });
            self.schedule(op);
            self.schedule_reads_after(op);
        }
    }

    /// The first write from index `start` on that can be scheduled.
    fn next_write(&self, start: u32) -> Option<u32> {
        self.ready.range(start..).copied().find(|op| self.may_write(*op))
    }

    fn may_write(&self, op: u32) -> bool {
        let current_value = self.current[self.sessions.key[op as usize] as usize] as usize;
        let reads_current = self.requirements[op as usize] == Requirement::Value(current_value as u32);
        let is_required_reader = reads_current && !self.optional[op as usize];
        let is_enabled = self.requirements[op as usize] == Requirement::Anything || reads_current;
        is_enabled
            && (self.reads_left[current_value] <= u32::from(is_required_reader) || self.writes_left[current_value] > 0)
    }

    /// Whether scheduling a write rules out no order: no read needs the old or the new value.
    fn is_safe_to_schedule(&self, op: u32) -> bool {
        let i = op as usize;
        let key = self.sessions.key[op as usize] as usize;
        self.requirements[i] == Requirement::Anything
            && !self.optional[i]
            && !self.is_value_sensitive[key]
            && self.reads_left[self.written[i] as usize] == 0
            && self.reads_left[self.current[key] as usize] == 0
    }

    /// Schedules every enabled read-only operation among `candidates` and their successors.
    fn schedule_reads(&mut self, mut candidates: Vec<u32>) {
        while let Some(op) = candidates.pop() {
            if op == NONE || self.written[op as usize] != NONE || !self.is_head(op) || self.in_degree[op as usize] > 0 {
                continue;
            }
            let current_value = self.current[self.sessions.key[op as usize] as usize];
            let is_enabled = match self.requirements[op as usize] {
                Requirement::Anything => true,
                Requirement::Value(value) => value == current_value,
                Requirement::Not(value) => value != current_value,
            };
            if is_enabled {
                self.schedule(op);
                candidates.push(self.next[op as usize]);
                candidates.extend_from_slice(self.successors.to(op));
            }
        }
    }

    /// Schedules the reads that a write enables.
    fn schedule_reads_after(&mut self, op: u32) {
        let key = self.sessions.key[op as usize] as usize;
        let mut candidates = vec![self.next[op as usize]];
        candidates.extend_from_slice(self.successors.to(op));
        let readers = self.readers.to(self.written[op as usize]);
        let failed_cas_count = if self.is_value_sensitive[key] { self.failed_cas_ops.len() } else { 0 };
        if readers.len() + failed_cas_count > self.heads.len() {
            candidates.extend_from_slice(&self.heads);
        } else {
            candidates.extend_from_slice(readers);
            candidates.extend_from_slice(&self.failed_cas_ops[..failed_cas_count]);
        }
        self.schedule_reads(candidates);
    }

    fn is_head(&self, op: u32) -> bool {
        self.heads[self.sessions.session[op as usize] as usize] == op
    }

    /// Adds a write to `ready` if it is a session head with no unscheduled predecessor.
    fn mark_if_ready(&mut self, op: u32) {
        if op != NONE && self.written[op as usize] != NONE && self.in_degree[op as usize] == 0 && self.is_head(op) {
            self.ready.insert(op);
        }
    }

    fn schedule(&mut self, op: u32) {
        let i = op as usize;
        let session = self.sessions.session[i] as usize;
        let key = self.sessions.key[i] as usize;
        self.scheduled.push((op, self.current[key]));
        self.required_left -= usize::from(!self.optional[i]);
        if let Requirement::Value(value) = self.requirements[i] {
            self.reads_left[value as usize] -= u32::from(!self.optional[i]);
        }
        if self.written[i] != NONE {
            self.ready.remove(&op);
            self.writes_left[self.written[i] as usize] -= 1;
            self.set_current(key, self.written[i]);
        }
        self.state_hash = self.state_hash.wrapping_add(hash_term(session as u64, 0));
        self.heads[session] = self.next[i];
        for at in 0..self.successors.to(op).len() {
            let later = self.successors.to(op)[at];
            self.in_degree[later as usize] -= 1;
            self.mark_if_ready(later);
        }
        self.mark_if_ready(self.next[i]);
    }

    fn set_current(&mut self, key: usize, value: u32) {
        if self.values_matter {
            let value_hash = |value: u32| hash_term(u64::MAX - key as u64, u64::from(value) + 1);
            self.state_hash =
                self.state_hash.wrapping_sub(value_hash(self.current[key])).wrapping_add(value_hash(value));
        }
        self.current[key] = value;
    }

    fn backtrack_to(&mut self, scheduled: usize) {
        while self.scheduled.len() > scheduled
            && let Some((op, current_value)) = self.scheduled.pop()
        {
            self.unschedule(op, current_value);
        }
    }

    fn unschedule(&mut self, op: u32, current_value: u32) {
        let i = op as usize;
        let session = self.sessions.session[i] as usize;
        let key = self.sessions.key[i] as usize;
        if self.next[i] != NONE {
            self.ready.remove(&self.next[i]);
        }
        for at in 0..self.successors.to(op).len() {
            let later = self.successors.to(op)[at];
            self.in_degree[later as usize] += 1;
            self.ready.remove(&later);
        }
        self.heads[session] = op;
        self.state_hash = self.state_hash.wrapping_sub(hash_term(session as u64, 0));
        if self.written[i] != NONE {
            self.set_current(key, current_value);
            self.writes_left[self.written[i] as usize] += 1;
            self.ready.insert(op);
        }
        if let Requirement::Value(value) = self.requirements[i] {
            self.reads_left[value as usize] += u32::from(!self.optional[i]);
        }
        self.required_left += usize::from(!self.optional[i]);
    }
}

/// One summand of the 128-bit hash that identifies a state.
fn hash_term(a: u64, b: u64) -> u128 {
    u128::from(mix(a, b)) << 64 | u128::from(mix(b ^ 0x5851_F42D_4C95_7F2D, a))
}

/// Dense value numbers.
struct ValueNumbers {
    count: usize,
    requirements: Vec<Requirement>,
    written: Vec<u32>,
    initial: Vec<u32>,
}

impl ValueNumbers {
    fn from_sessions(sessions: &Sessions) -> ValueNumbers {
        if sessions.ambiguous.is_empty() { ValueNumbers::by_write(sessions) } else { ValueNumbers::by_value(sessions) }
    }

    /// With unique values, a write stands for its value.
    fn by_write(sessions: &Sessions) -> ValueNumbers {
        let n = sessions.len() as u32;
        let need = |(op, from): (usize, &u32)| match *from {
            NONE => Requirement::Anything,
            INITIAL => Requirement::Value(n + sessions.key[op]),
            from => Requirement::Value(from),
        };
        ValueNumbers {
            count: sessions.len() + sessions.keys,
            requirements: sessions.from.iter().enumerate().map(need).collect(),
            written: (0..n).map(|op| if sessions.writes[op as usize] { op } else { NONE }).collect(),
            initial: (0..sessions.keys as u32).map(|key| n + key).collect(),
        }
    }

    fn by_value(sessions: &Sessions) -> ValueNumbers {
        let mut numbers: BTreeMap<(u32, u64), u32> = BTreeMap::new();
        let mut number = |key: u32, value: u64| {
            let next_number = numbers.len() as u32;
            *numbers.entry((key, value)).or_insert(next_number)
        };
        let initial = (0..sessions.keys as u32).map(|key| number(key, NIL)).collect();
        let ambiguous: BTreeMap<u32, Observation> = sessions.ambiguous.iter().copied().collect();
        let mut requirements = Vec::new();
        let mut written = Vec::new();
        for op in 0..sessions.len() {
            let key = sessions.key[op];
            requirements.push(match (ambiguous.get(&(op as u32)), sessions.from[op]) {
                (Some(Observation::Value(value)), _) => Requirement::Value(number(key, *value)),
                (Some(Observation::Not(value)), _) => Requirement::Not(number(key, *value)),
                (None, NONE) => Requirement::Anything,
                (None, INITIAL) => Requirement::Value(number(key, NIL)),
                (None, from) => Requirement::Value(number(key, sessions.value(from))),
            });
            written.push(if sessions.writes[op] { number(key, sessions.value(op as u32)) } else { NONE });
        }
        ValueNumbers { count: numbers.len(), requirements, written, initial }
    }
}
