//! A specialised linearizability search for FIFO queues with repeated values.
//!
//! The dequeued values must be a prefix of the enqueued values. So each step of the search picks a
//! *pair*: the next enqueue and the dequeue that removes its value. A wrong enqueue then fails at
//! once, not only when the queue has drained to it. The two orders merge into one if no dequeue
//! returned before the invocation of its own enqueue or an earlier one.
//!
//! - An empty dequeue goes between two pairs, at an instant that separates them.
//! - An enqueue with unknown outcome can be in a pair, and such a dequeue can take any value. Among
//!   equal ones, the first invoked goes first.
//! - The search is best-first (more pairs, fewer operations out of turn, far fewer unknown ones)
//!   and memoised.

use std::collections::BTreeMap;

use crate::search::{BestFirstQueue, Budget, Interner, Interval, Map, SearchResult};
use history::object::{NOTHING, ObjectAction};
use history::verdicts::sort::sort_by_key;

use super::cut::ProcessedSet;
use super::search::ObjectCall;

type Op = Interval<ObjectCall, Vec<i64>>;

/// Searches for an order of queue operations. `None`: there are operations of other kinds.
pub(super) fn search(operations: &[Op], budget: &Budget) -> Option<SearchResult> {
    let problem = FifoProblem::from_operations(operations)?;
    let open = BestFirstQueue::default();
    let seen = Map::default();
    let used = Interner::default();
    FifoSearch { problem: &problem, open, seen, visited: Vec::new(), used, path: Vec::new() }.run(budget)
}

/// The completed operations of one kind, in order of invocation.
#[derive(Default)]
struct OperationList {
    invoked: Vec<u64>,
    completed: Vec<u64>,
    value: Vec<u32>,
    operation: Vec<u32>,
}

impl OperationList {
    fn push(&mut self, op: &Op, value: u32, operation: u32) {
        self.invoked.push(op.invoked);
        self.completed.push(op.completed.unwrap_or(u64::MAX));
        self.value.push(value);
        self.operation.push(operation);
    }

    fn len(&self) -> usize {
        self.invoked.len()
    }

    /// The first return among the remaining operations; nothing invoked later can come next.
    fn first_return(&self, cut: ProcessedSet) -> u64 {
        let mut first = u64::MAX;
        for at in cut.low as usize..self.len() {
            if self.invoked[at] > first {
                break;
            }
            if !cut.has(at) {
                first = first.min(self.completed[at]);
            }
        }
        first
    }

    /// The remaining operations that were invoked by `until`.
    fn remaining(&self, cut: ProcessedSet, until: u64) -> impl Iterator<Item = usize> {
        let invoked = (cut.low as usize..self.len()).take_while(move |&at| self.invoked[at] <= until);
        invoked.filter(move |&at| !cut.has(at))
    }

    /// The candidates among `remaining`: those that no operation of the same value beats in both
    /// invocation and return.
    fn next(&self, cut: ProcessedSet, until: u64) -> Vec<usize> {
        let all: Vec<usize> = self.remaining(cut, until).collect();
        let dominates = |a: usize, b: usize| {
            let left = (self.completed[a], self.invoked[a], a);
            let right = (self.completed[b], self.invoked[b], b);
            self.value[a] == self.value[b] && left.0 <= right.0 && left.1 <= right.1 && left < right
        };
        all.iter().copied().filter(|&b| !all.iter().any(|&a| dominates(a, b))).collect()
    }
}

#[derive(Default)]
struct FifoProblem {
    enqueues: OperationList,
    dequeues: OperationList,
    empties: OperationList,
    /// Per value: its enqueues with unknown outcome, as (invocation, operation), sorted.
    pending: Vec<Vec<(u64, u32)>>,
    /// Dequeues of unknown outcome.
    unknown_dequeues: Vec<(u64, u32)>,
}

impl FifoProblem {
    fn from_operations(operations: &[Op]) -> Option<FifoProblem> {
        let mut problem = FifoProblem::default();
        let mut value_ids: BTreeMap<i64, u32> = BTreeMap::new();
        let mut order: Vec<u32> = (0..operations.len() as u32).collect();
        sort_by_key(&mut order, |&i| operations[i as usize].invoked);
        for i in order {
            let op = &operations[i as usize];
            let result = op.answer.as_ref().and_then(|answer| answer.first()).copied();
            let value = match op.call.1 {
                ObjectAction::Enqueue => op.call.2,
                ObjectAction::Dequeue => result.unwrap_or(NOTHING),
                _ => return None,
            };
            let next = value_ids.len() as u32;
            let id = *value_ids.entry(value).or_insert(next);
            problem.pending.resize_with(value_ids.len(), Vec::new);
            match (op.call.1, op.completed, result) {
                (ObjectAction::Enqueue, None, _) => problem.pending[id as usize].push((op.invoked, i)),
                (ObjectAction::Enqueue, Some(_), _) => problem.enqueues.push(op, id, i),
                (_, None, _) => problem.unknown_dequeues.push((op.invoked, i)),
                (_, Some(_), None) => return None,
                (_, Some(_), Some(NOTHING)) => problem.empties.push(op, id, i),
                (_, Some(_), Some(_)) => problem.dequeues.push(op, id, i),
            }
        }
        Some(problem)
    }
}

/// A search state: the operations that are already linearized.
#[derive(Clone, Copy, Default)]
struct FifoConfig {
    enqueues: ProcessedSet,
    dequeues: ProcessedSet,
    empties: ProcessedSet,
    /// The pending operations used: the enqueues as an id in [`FifoSearch::used`] and as a count,
    /// and the number of dequeues.
    used: u32,
    pending_enqueues: u32,
    pending_dequeues: u32,
    /// The latest invocation of anything in the order.
    latest: u64,
    /// The index of its last step in `path`, plus 1.
    path: u32,
}

#[derive(Clone, Copy)]
enum Step {
    Pair(u32, u32),
    Empty(u32),
}

impl FifoConfig {
    /// Rewards pairs, and penalises operations out of turn and those with unknown outcome.
    fn rank(&self) -> i64 {
        let early = self.enqueues.mask.count_ones() + self.dequeues.mask.count_ones();
        let letters = i64::from(self.dequeues.count() + self.pending_dequeues);
        letters - i64::from(early) - 8 * i64::from(self.pending_dequeues + self.pending_enqueues)
    }
}

/// A linked list of the visited states with the same enqueues and dequeues.
struct VisitedEntry {
    empties: ProcessedSet,
    used: u32,
    next: u32,
}

const NONE: u32 = u32::MAX;

struct FifoSearch<'a> {
    problem: &'a FifoProblem,
    open: BestFirstQueue<i64, FifoConfig>,
    seen: Map<(ProcessedSet, ProcessedSet), u32>,
    visited: Vec<VisitedEntry>,
    used: Interner<Vec<u16>>,
    path: Vec<(u32, Step)>,
}

impl FifoSearch<'_> {
    /// `None`: an operation is too far ahead of another for a [`ProcessedSet`].
    fn run(&mut self, budget: &Budget) -> Option<SearchResult> {
        let used = self.used.intern(Vec::new());
        self.push_config(FifoConfig { used, ..FifoConfig::default() });
        let mut max_dequeues = 0;
        let mut at = 0;
        while let Some(config) = self.open.pop() {
            let config = self.take_empty_dequeues(config)?;
            if !self.is_new(&config) {
                continue;
            }
            if config.dequeues.count() > max_dequeues {
                max_dequeues = config.dequeues.count();
                at = config.latest;
            }
            let dequeues = self.problem.dequeues.len();
            let empties = self.problem.empties.len();
            if config.dequeues.low as usize == dequeues && config.empties.low as usize == empties {
                return Some(SearchResult::Order(self.order(&config)));
            }
            if let Some(reason) = self.budget_exceeded(budget) {
                return Some(SearchResult::GaveUp { at, reason });
            }
            self.branch(config)?;
        }
        Some(SearchResult::None)
    }

    fn push_config(&mut self, config: FifoConfig) {
        self.open.push(config.rank(), config);
    }

    fn budget_exceeded(&self, budget: &Budget) -> Option<&'static str> {
        let full = self.visited.len() == self.visited.capacity();
        let entry_bytes =
            2 * size_of::<VisitedEntry>() + 2 * size_of::<(ProcessedSet, ProcessedSet)>() + 4 * size_of::<FifoConfig>();
        if self.visited.len() > budget.configurations {
            return Some("the budget of the exact search ran out");
        }
        if full && !budget.limit.reserve((self.visited.len() * entry_bytes) as u64) {
            return Some(budget.limit.exceeded().unwrap_or("there is no room for more configurations"));
        }
        budget.limit.exceeded()
    }

    /// Takes every empty dequeue that fits here, which excludes no order.
    fn take_empty_dequeues(&mut self, mut config: FifoConfig) -> Option<FifoConfig> {
        let FifoProblem { enqueues, dequeues, empties, .. } = self.problem;
        if config.empties.low as usize == empties.len() {
            return Some(config);
        }
        let next = enqueues.first_return(config.enqueues).min(dequeues.first_return(config.dequeues));
        if config.latest > next {
            return Some(config);
        }
        for at in empties.remaining(config.empties, next) {
            if config.latest <= empties.completed[at] {
                self.path.push((config.path, Step::Empty(empties.operation[at])));
                config.empties = config.empties.with(at)?;
                config.path = self.path.len() as u32;
            }
        }
        Some(config)
    }

    /// Whether no visited state dominates this one, with as many empty dequeues done and no more
    /// pending operations used.
    fn is_new(&mut self, config: &FifoConfig) -> bool {
        let first = self.seen.entry((config.enqueues, config.dequeues)).or_insert(NONE);
        let mut at = *first;
        while at != NONE {
            let visited = &self.visited[at as usize];
            if visited.empties.includes(config.empties) && self.used.is_at_most(visited.used, config.used) {
                return false;
            }
            at = visited.next;
        }
        let next = self.visited.len() as u32;
        self.visited.push(VisitedEntry { empties: config.empties, used: config.used, next: *first });
        *first = next;
        true
    }

    /// Branches on every possible next pair. `None`: an operation is too far ahead.
    fn branch(&mut self, config: FifoConfig) -> Option<()> {
        let problem = self.problem;
        let empty_by = problem.empties.first_return(config.empties);
        let dequeued_by = problem.dequeues.first_return(config.dequeues).min(empty_by);
        // Every remaining dequeue follows this enqueue, so none may return before its invocation.
        let enqueued_by = problem.enqueues.first_return(config.enqueues).min(dequeued_by);
        let enqueues = problem.enqueues.next(config.enqueues, enqueued_by);
        for d in problem.dequeues.next(config.dequeues, dequeued_by) {
            let value = problem.dequeues.value[d];
            let dequeue = problem.dequeues.operation[d];
            let latest = config.latest.max(problem.dequeues.invoked[d]);
            let taken = FifoConfig { dequeues: config.dequeues.with(d)?, latest, ..config };
            for &e in enqueues.iter().filter(|&&e| problem.enqueues.value[e] == value) {
                self.pair(taken, e, dequeue)?;
            }
            self.pair_pending(taken, value, enqueued_by, dequeue);
        }
        let unknown =
            problem.unknown_dequeues.get(config.pending_dequeues as usize).filter(|unknown| unknown.0 <= dequeued_by);
        if let Some(&(invoked, unknown)) = unknown {
            let pending_dequeues = config.pending_dequeues + 1;
            let latest = config.latest.max(invoked);
            let taken = FifoConfig { pending_dequeues, latest, ..config };
            enqueues.iter().try_for_each(|&e| self.pair(taken, e, unknown))?;
        }
        Some(())
    }

    /// Linearizes the enqueue at `e` next, paired with the `dequeue` that removes its value.
    fn pair(&mut self, config: FifoConfig, e: usize, dequeue: u32) -> Option<()> {
        let side = &self.problem.enqueues;
        self.path.push((config.path, Step::Pair(side.operation[e], dequeue)));
        let latest = config.latest.max(side.invoked[e]);
        let path = self.path.len() as u32;
        self.push_config(FifoConfig { enqueues: config.enqueues.with(e)?, latest, path, ..config });
        Some(())
    }

    /// Like `pair`, with a pending enqueue of `value` that was invoked by `until`.
    fn pair_pending(&mut self, config: FifoConfig, value: u32, until: u64, dequeue: u32) {
        let mut counts = self.used.all[config.used as usize].clone();
        counts.resize(counts.len().max(value as usize + 1), 0);
        let count = &mut counts[value as usize];
        let next = self.problem.pending[value as usize].get(usize::from(*count));
        let Some(&(invoked, enqueue)) = next.filter(|(invoked, _)| *invoked <= until) else { return };
        *count += 1;
        self.path.push((config.path, Step::Pair(enqueue, dequeue)));
        let used = self.used.intern(counts);
        let latest = config.latest.max(invoked);
        let path = self.path.len() as u32;
        self.push_config(FifoConfig { used, pending_enqueues: config.pending_enqueues + 1, latest, path, ..config });
    }

    /// The linearization, with each operation as early as its predecessors allow.
    fn order(&self, config: &FifoConfig) -> Vec<u32> {
        let mut steps = Vec::new();
        let mut cursor = config.path;
        while cursor != 0 {
            let (before, step) = self.path[cursor as usize - 1];
            steps.push(step);
            cursor = before;
        }
        let FifoProblem { enqueues, dequeues, empties, pending, unknown_dequeues } = self.problem;
        let mut invoked: Map<u32, u64> = Map::default();
        for side in [enqueues, dequeues, empties] {
            invoked.extend(side.operation.iter().copied().zip(side.invoked.iter().copied()));
        }
        invoked.extend(pending.iter().flatten().chain(unknown_dequeues).map(|(at, operation)| (*operation, *at)));
        let invoked_at = |operation: u32| invoked.get(&operation).copied().unwrap_or(0);
        // The instants of the last enqueue and dequeue, and the position of the last pair.
        let mut enqueued = 0;
        let mut dequeued = 0;
        let mut position = 0u32;
        // (instant, position, tie-break: enqueue 0 < dequeue 1 < empty dequeue 2, operation)
        let mut placed: Vec<(u64, u32, u8, u32)> = Vec::new();
        for step in steps.into_iter().rev() {
            match step {
                Step::Pair(enqueue, dequeue) => {
                    position += 1;
                    enqueued = invoked_at(enqueue).max(enqueued);
                    dequeued = invoked_at(dequeue).max(enqueued).max(dequeued);
                    placed.extend([(enqueued, position, 0, enqueue), (dequeued, position, 1, dequeue)]);
                }
                Step::Empty(operation) => {
                    let instant = invoked_at(operation).max(enqueued).max(dequeued);
                    enqueued = instant;
                    dequeued = instant;
                    placed.push((instant, position, 2, operation));
                }
            }
        }
        for remaining in enqueues.remaining(config.enqueues, u64::MAX) {
            position += 1;
            enqueued = enqueues.invoked[remaining].max(enqueued);
            placed.push((enqueued, position, 0, enqueues.operation[remaining]));
        }
        placed.sort_unstable();
        placed.into_iter().map(|(.., operation)| operation).collect()
    }
}
