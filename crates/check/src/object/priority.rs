//! A specialised linearizability search for priority queues, least value first.
//!
//! A dequeue needs an instant at which nothing smaller is queued; greater values do not matter
//! (compare Bouajjani, Enea & Wang, CONCUR 2017). [`unique`] decides histories in which each value is
//! enqueued once.
//!
//! If values repeat, they are placed in ascending order, each for the shortest possible time: from
//! its enqueue's return to the first instant at which its dequeue can take effect.
//!
//! - Equal values are matched greedily by return time, and a dequeue that could wait gives its
//!   value back if needed. This usually finds an order, but failure proves nothing.
//! - A smaller value that is in the way is assigned to a dequeue with unknown outcome, and the
//!   sweep restarts.

mod unique;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::search::{Budget, Interval, SearchResult};
use history::object::{NOTHING, ObjectAction};
use history::verdicts::sort::sort_by_key;

use super::search::ObjectCall;

type Op = Interval<ObjectCall, Vec<i64>>;

/// The total number of operations placed, over all restarts, before giving up.
const MAX_PLACEMENTS: usize = 20_000_000;
/// The maximum number of dequeues that are tried for giving back a value.
const MAX_REMATCHES: usize = 64;

/// Searches for an order of priority queue operations. `None`: other operations, or undecided.
pub(super) fn search(operations: &[Op], budget: &Budget) -> Option<SearchResult> {
    let problem = PriorityProblem::from_operations(operations)?;
    if problem.values.values().all(|value| value.enqueues.len() <= 1) {
        return Some(unique::search(&problem, budget));
    }
    let mut removals: Vec<ForcedRemoval> = Vec::new();
    for _ in 0..MAX_PLACEMENTS / operations.len().max(1) {
        if budget.limit.exceeded().is_some() {
            return None;
        }
        let removal_count = removals.len();
        let mut sweep = Sweep::new(&problem, removals)?;
        let outcome = sweep.run(&problem);
        if outcome.is_ok() && sweep.removals.len() == removal_count {
            return Some(SearchResult::Order(sweep.order()));
        }
        if outcome == Err(Blocker::NoValue) {
            return None;
        }
        removals = sweep.removals;
    }
    None
}

/// An operation and its interval (`u64::MAX`: it never returned).
#[derive(Clone, Copy)]
struct TimedOperation {
    invoked: u64,
    returned: u64,
    operation: u32,
}

#[derive(Default)]
struct ValueOperations {
    enqueues: Vec<TimedOperation>,
    dequeues: Vec<TimedOperation>,
}

#[derive(Default)]
struct PriorityProblem {
    values: BTreeMap<i64, ValueOperations>,
    /// Dequeues that found nothing.
    empties: Vec<TimedOperation>,
    /// Dequeues of unknown outcome, in order of invocation.
    unknown_dequeues: Vec<TimedOperation>,
}

impl PriorityProblem {
    fn from_operations(operations: &[Op]) -> Option<PriorityProblem> {
        let mut problem = PriorityProblem::default();
        for (operation, op) in (0..).zip(operations) {
            let timed = TimedOperation { invoked: op.invoked, returned: op.completed.unwrap_or(u64::MAX), operation };
            let seen = op.answer.as_ref().and_then(|answer| answer.first()).copied();
            match (op.call.1, op.completed, seen) {
                (ObjectAction::Enqueue, ..) => problem.values.entry(op.call.2).or_default().enqueues.push(timed),
                (ObjectAction::Dequeue, None, _) => problem.unknown_dequeues.push(timed),
                (ObjectAction::Dequeue, Some(_), Some(NOTHING)) => problem.empties.push(timed),
                (ObjectAction::Dequeue, Some(_), Some(value)) => {
                    problem.values.entry(value).or_default().dequeues.push(timed)
                }
                _ => return None,
            }
        }
        sort_by_key(&mut problem.unknown_dequeues, |unknown| unknown.invoked);
        Some(problem)
    }
}

/// Why a dequeue cannot be placed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Blocker {
    /// A smaller value that is dequeued later is queued throughout.
    SmallerValue,
    /// No value is available.
    NoValue,
}

/// A value that a dequeue with unknown outcome must remove, and the window for that.
#[derive(Clone, Copy)]
struct ForcedRemoval {
    value: i64,
    from: u64,
    by: u64,
}

/// The interval in which a value is queued, and the forced removal that ended it, if any.
struct QueuedSpan {
    value: i64,
    from: u64,
    until: u64,
    removal: Option<usize>,
}

/// One pass over the values in ascending order.
#[derive(Default)]
struct Sweep {
    /// By value: the unknown dequeues that remove it, each with the index of its forced removal.
    unknown_dequeues: BTreeMap<i64, Vec<(TimedOperation, usize)>>,
    removals: Vec<ForcedRemoval>,
    /// The intervals in which a smaller value is queued that is dequeued later.
    busy: Spans,
    queued: Vec<QueuedSpan>,
    /// The smaller values that are never dequeued, by the return and the operation of their
    /// enqueue.
    never_dequeued: BTreeMap<(u64, u32), i64>,
    /// When each operation takes effect, and its rank within that instant.
    placed: Vec<(u64, InstantRank, u32)>,
}

/// The order within an instant: dequeues (least value first), empty dequeues, then enqueues.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum InstantRank {
    Leaves(i64, u32),
    Empty,
    Enters,
}

impl Sweep {
    /// Assigns the unknown dequeues to the forced removals by deadline. `None`: one comes too late.
    fn new(problem: &PriorityProblem, removals: Vec<ForcedRemoval>) -> Option<Sweep> {
        let mut sweep = Sweep { removals, ..Sweep::default() };
        let mut order: Vec<usize> = (0..sweep.removals.len()).collect();
        sort_by_key(&mut order, |&removal| sweep.removals[removal].by);
        for (i, removal) in order.into_iter().enumerate() {
            let ForcedRemoval { value, from, by } = sweep.removals[removal];
            let unknown = problem.unknown_dequeues.get(i).filter(|unknown| unknown.invoked <= by)?;
            let invoked = unknown.invoked.max(from);
            let returned = if from > 0 { by } else { u64::MAX };
            let taken = TimedOperation { invoked, returned, ..*unknown };
            sweep.unknown_dequeues.entry(value).or_default().push((taken, removal));
        }
        Some(sweep)
    }

    fn run(&mut self, problem: &PriorityProblem) -> Result<(), Blocker> {
        for (&value, ValueOperations { enqueues, dequeues }) in &problem.values {
            let first = enqueues.iter().map(|enqueue| enqueue.invoked).min().ok_or(Blocker::NoValue)?;
            let unknown_dequeues = self.unknown_dequeues.remove(&value).unwrap_or_default();
            let unknown_dequeues = unknown_dequeues.into_iter().map(|(unknown, removal)| (unknown, Some(removal)));
            let all = dequeues.iter().map(|take| (*take, None)).chain(unknown_dequeues);
            let dequeues =
                all.map(|(take, removal)| self.window(take, first, removal)).collect::<Result<Vec<_>, _>>()?;
            let pairs = Matching::default().run(enqueues, &dequeues, &self.busy).ok_or(Blocker::NoValue)?;
            self.place_pairs(value, enqueues, &pairs);
        }
        for empty in &problem.empties {
            let DequeueWindow { from, operation, .. } = self.window(*empty, 0, None)?;
            self.placed.push((from, InstantRank::Empty, operation));
        }
        Ok(())
    }

    /// The window in which a dequeue can take effect, not before `first`.
    fn window(&mut self, take: TimedOperation, first: u64, removal: Option<usize>) -> Result<DequeueWindow, Blocker> {
        let begin = take.invoked.max(first);
        let from = self.busy.next(begin);
        let until = self.busy.last(take.returned);
        if begin > take.returned {
            return Err(Blocker::NoValue);
        }
        if from > until {
            self.force_removals(begin, take.returned);
            return Err(Blocker::SmallerValue);
        }
        while let Some(entry) = self.never_dequeued.first_entry().filter(|entry| entry.key().0 < from) {
            self.removals.push(ForcedRemoval { value: entry.remove(), from: 0, by: until });
        }
        let until = self
            .never_dequeued
            .first_key_value()
            .map_or(until, |((returned, _), _)| self.busy.last(until.min(*returned)));
        Ok(DequeueWindow { from, until, removal, operation: take.operation })
    }

    /// Picks the instant in `begin..=end` with the fewest smaller values, and forces them out.
    fn force_removals(&mut self, begin: u64, end: u64) {
        let overlapping: Vec<&QueuedSpan> =
            self.queued.iter().filter(|span| span.from < end && begin < span.until).collect();
        let present = |at: u64| overlapping.iter().filter(move |span| span.from < at && at < span.until);
        let instants = overlapping.iter().map(|span| span.until).filter(|until| *until < end).chain([begin, end]);
        let Some(at) = instants.min_by_key(|at| (present(*at).count(), *at)) else { return };
        for span in present(at) {
            match span.removal {
                Some(removal) => (self.removals[removal].from, self.removals[removal].by) = (at, at),
                None => self.removals.push(ForcedRemoval { value: span.value, from: at, by: at }),
            }
        }
    }

    fn place_pairs(&mut self, value: i64, enqueues: &[TimedOperation], pairs: &[Pair]) {
        let mut taken = BTreeSet::new();
        for (Pair { enqueue, take, at }, number) in pairs.iter().zip(0..) {
            taken.insert(enqueue.operation);
            if enqueue.returned < *at {
                self.placed.push((enqueue.returned, InstantRank::Enters, enqueue.operation));
                self.busy.insert(enqueue.returned, *at);
                self.queued.push(QueuedSpan { value, from: enqueue.returned, until: *at, removal: take.removal });
            } else {
                self.placed.push((*at, InstantRank::Leaves(value, 2 * number), enqueue.operation));
            }
            self.placed.push((*at, InstantRank::Leaves(value, 2 * number + 1), take.operation));
        }
        let returned = enqueues.iter().filter(|enqueue| enqueue.returned != u64::MAX);
        for enqueue in returned.filter(|enqueue| !taken.contains(&enqueue.operation)) {
            self.never_dequeued.insert((enqueue.returned, enqueue.operation), value);
            self.placed.push((enqueue.returned, InstantRank::Enters, enqueue.operation));
        }
    }

    fn order(mut self) -> Vec<u32> {
        self.placed.sort_unstable();
        self.placed.into_iter().map(|(.., operation)| operation).collect()
    }
}

/// A dequeue, its window and, if its outcome is unknown, the forced removal that it performs.
#[derive(Clone, Copy)]
struct DequeueWindow {
    from: u64,
    until: u64,
    removal: Option<usize>,
    operation: u32,
}

/// An enqueue, its dequeue, and the instant of the dequeue.
struct Pair {
    enqueue: TimedOperation,
    take: DequeueWindow,
    at: u64,
}

/// The events of matching one value, in their order within an instant.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    /// An enqueue is invoked; an enqueue must have taken effect.
    Invoked(u32),
    Enqueued(u32),
    /// A dequeue's window opens; it closes.
    WindowOpens(u32),
    WindowCloses(u32),
}

/// Matches dequeues to the enqueues of one value.
#[derive(Default)]
struct Matching {
    /// The open enqueues, by return.
    open_enqueues: BTreeSet<(u64, u32)>,
    /// The enqueues that have taken effect and are not matched.
    present: VecDeque<u32>,
    /// The dequeues that wait for a value, by deadline.
    waiting: BTreeSet<(u64, u32)>,
    pairs: Vec<(u32, u32, u64)>,
}

impl Matching {
    /// `None`: some dequeue gets no value. No dequeue can take effect within `busy`.
    fn run(mut self, enqueues: &[TimedOperation], dequeues: &[DequeueWindow], busy: &Spans) -> Option<Vec<Pair>> {
        let mut events = Vec::with_capacity(2 * (enqueues.len() + dequeues.len()));
        for (enqueue, i) in enqueues.iter().zip(0..) {
            events.push((enqueue.invoked, Event::Invoked(i)));
            events.extend((enqueue.returned != u64::MAX).then(|| (busy.next(enqueue.returned), Event::Enqueued(i))));
        }
        for (take, i) in dequeues.iter().zip(0..) {
            events.extend([(take.from, Event::WindowOpens(i)), (take.until, Event::WindowCloses(i))]);
        }
        events.sort_unstable();
        for (at, event) in events {
            self.step(at, event, enqueues, dequeues)?;
        }
        let pair =
            |(enqueue, take, at)| Pair { enqueue: enqueues[enqueue as usize], take: dequeues[take as usize], at };
        Some(self.pairs.into_iter().map(pair).collect())
    }

    fn step(&mut self, at: u64, event: Event, enqueues: &[TimedOperation], dequeues: &[DequeueWindow]) -> Option<()> {
        match event {
            Event::Invoked(enqueue) => drop(self.open_enqueues.insert((enqueues[enqueue as usize].returned, enqueue))),
            Event::Enqueued(enqueue) if self.open_enqueues.remove(&(enqueues[enqueue as usize].returned, enqueue)) => {
                match self.waiting.pop_first() {
                    Some((_, take)) => self.pairs.push((enqueue, take, at)),
                    None => self.present.push_back(enqueue),
                }
            }
            Event::WindowOpens(take) => match self.present.pop_front() {
                Some(enqueue) => self.pairs.push((enqueue, take, at)),
                None => drop(self.waiting.insert((dequeues[take as usize].until, take))),
            },
            Event::WindowCloses(take)
                if self.waiting.remove(&(at, take)) && dequeues[take as usize].removal.is_none() =>
            {
                let has_acknowledged = self.open_enqueues.first().is_some_and(|(returned, _)| *returned != u64::MAX);
                if has_acknowledged || !self.rematch(take, at, dequeues) {
                    let (_, enqueue) = self.open_enqueues.pop_first()?;
                    self.pairs.push((enqueue, take, at));
                }
            }
            Event::Enqueued(_) | Event::WindowCloses(_) => {}
        }
        Some(())
    }

    /// Gives `take`, which is due, the value of a dequeue that can wait longer, if there is one.
    fn rematch(&mut self, take: u32, now: u64, dequeues: &[DequeueWindow]) -> bool {
        let can_wait = |pair: &&mut (u32, u32, u64)| dequeues[pair.1 as usize].until > now;
        let Some(pair) = self.pairs.iter_mut().rev().take(MAX_REMATCHES).find(can_wait) else { return false };
        let other = std::mem::replace(&mut pair.1, take);
        pair.2 = pair.2.max(dequeues[take as usize].from);
        self.waiting.insert((dequeues[other as usize].until, other));
        true
    }
}

/// Disjoint open intervals, as a map from start to end.
#[derive(Default)]
struct Spans(BTreeMap<u64, u64>);

impl Spans {
    /// The interval that contains this instant.
    fn around(&self, at: u64) -> Option<(u64, u64)> {
        self.0.range(..at).next_back().map(|(begin, end)| (*begin, *end)).filter(|(_, end)| at < *end)
    }

    /// The first free instant from `at` on.
    fn next(&self, at: u64) -> u64 {
        self.around(at).map_or(at, |(_, end)| end)
    }

    /// The last free instant up to `at`.
    fn last(&self, at: u64) -> u64 {
        self.around(at).map_or(at, |(begin, _)| begin)
    }

    fn insert(&mut self, mut begin: u64, mut end: u64) {
        while let Some((first, last)) = self.0.range(..end).next_back().map(|(first, last)| (*first, *last)) {
            if last <= begin {
                break;
            }
            self.0.remove(&first);
            begin = begin.min(first);
            end = end.max(last);
        }
        self.0.insert(begin, end);
    }
}
