//! The exact search for a priority queue whose values are enqueued once.
//!
//! Each enqueue takes effect as late as possible. A value is *unclaimed* if no dequeue returned it.
//! A dequeue with unknown outcome may have removed such a value, and that is best assumed only when
//! the dequeue of a greater value needs it gone. So the search walks through time, and a dequeue can
//! take effect at an instant if:
//!
//! - no smaller value is queued whose own dequeue has not been invoked yet, and
//! - enough unknown dequeues have been invoked to remove the smaller unclaimed values.
//!
//! The dequeues of smaller values take effect with it. A dequeue that needs no unknown one takes
//! effect at once. Any other may have to wait, to leave the unknown dequeues to a more urgent one.
//! That is the only choice, and waiting is rarely needed. So the first pass keeps one configuration,
//! in which nothing waits, and takes `O(n log n)`. Further passes keep more, until one finds an order
//! or has dropped no configuration.

use std::collections::{BTreeMap, BTreeSet};

use crate::search::{Budget, SearchResult};

use super::{PriorityProblem, ValueOperations};

/// Each pass keeps this many times the configurations of the one before.
const WIDTH_GROWTH: usize = 8;
/// The comparisons of configurations that are allowed for each event, and for each unit of the budget.
const COMPARISONS_PER_UNIT: usize = 50;

/// Searches for an order. No value may have more than one enqueue.
pub(super) fn search(problem: &PriorityProblem, budget: &Budget) -> SearchResult {
    let Some(timeline) = Timeline::from_problem(problem) else { return SearchResult::None };
    let mut comparisons_left = budget.configurations.saturating_add(timeline.events.len());
    comparisons_left = comparisons_left.saturating_mul(COMPARISONS_PER_UNIT);
    let mut width = 1;
    loop {
        let mut pass = Pass::new(width, comparisons_left, budget);
        match pass.run(&timeline) {
            Ok(Some(choices)) => return SearchResult::Order(timeline.order(problem, &choices)),
            Ok(None) if !pass.has_dropped || width == 1 && timeline.is_clearly_impossible() => {
                return SearchResult::None;
            }
            Ok(None) => {}
            Err(reason) => return SearchResult::GaveUp { at: pass.now, reason },
        }
        comparisons_left = pass.comparisons_left;
        width *= WIDTH_GROWTH;
    }
}

/// The position of a value in ascending order. Empty dequeues have the ranks after all values.
type Rank = u32;

/// What happens to a rank. The variants are in their order within an instant.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    UnknownDequeueInvoked,
    /// Both the dequeue and its enqueue have been invoked.
    DequeueOpens(Rank),
    DequeueReturns(Rank),
    /// The enqueue of a value returns before its dequeue is invoked.
    BlockerEnqueued(Rank),
    UnclaimedEnqueued(Rank),
    /// The enqueue of a value returns after its dequeue was invoked.
    OtherEnqueued(Rank),
}

impl Event {
    /// Whether the event can only help the waiting dequeues. They take effect after a run of such events.
    fn is_invocation(self) -> bool {
        matches!(self, Event::UnknownDequeueInvoked | Event::DequeueOpens(_))
    }
}

/// Before the event at index `event`, the waiting dequeues up to `rank` take effect.
#[derive(Clone, Copy)]
struct Choice {
    event: u32,
    rank: Rank,
}

/// The events in time order, and the operations of each rank.
#[derive(Default)]
struct Timeline {
    events: Vec<(u64, Event)>,
    enqueues: Vec<Option<u32>>,
    dequeues: Vec<Option<u32>>,
}

impl Timeline {
    /// `None`: a value was dequeued twice, or before any enqueue of it.
    fn from_problem(problem: &PriorityProblem) -> Option<Timeline> {
        let mut timeline = Timeline::default();
        for value in problem.values.values() {
            timeline.add_value(value)?;
        }
        for (empty, rank) in problem.empties.iter().zip(problem.values.len() as Rank..) {
            timeline.events.push((empty.invoked, Event::DequeueOpens(rank)));
            timeline.events.push((empty.returned, Event::DequeueReturns(rank)));
            timeline.enqueues.push(None);
            timeline.dequeues.push(Some(empty.operation));
        }
        let unknown = problem.unknown_dequeues.iter().map(|dequeue| (dequeue.invoked, Event::UnknownDequeueInvoked));
        timeline.events.extend(unknown);
        timeline.events.sort_unstable();
        Some(timeline)
    }

    fn add_value(&mut self, value: &ValueOperations) -> Option<()> {
        let rank = self.enqueues.len() as Rank;
        let enqueue = value.enqueues.first()?;
        let enqueued = match value.dequeues[..] {
            [] => Event::UnclaimedEnqueued(rank),
            [dequeue] if enqueue.invoked <= dequeue.returned => {
                self.events.push((dequeue.invoked.max(enqueue.invoked), Event::DequeueOpens(rank)));
                self.events.push((dequeue.returned, Event::DequeueReturns(rank)));
                if enqueue.returned < dequeue.invoked {
                    Event::BlockerEnqueued(rank)
                } else {
                    Event::OtherEnqueued(rank)
                }
            }
            _ => return None,
        };
        if enqueue.returned != u64::MAX {
            self.events.push((enqueue.returned, enqueued));
        }
        self.enqueues.push(Some(enqueue.operation));
        self.dequeues.push(value.dequeues.first().map(|dequeue| dequeue.operation));
        Some(())
    }

    /// Whether there is no order even if each dequeue takes effect as early as the blockers allow,
    /// and needs the unknown dequeues only at its return. This refutes most histories in one pass.
    fn is_clearly_impossible(&self) -> bool {
        let mut blockers = BTreeSet::new();
        let mut waiting = BTreeSet::new();
        // Both have indices of events: when a dequeue took effect, and when a value was enqueued.
        let mut dequeued_at = vec![0; self.dequeues.len()];
        let mut unclaimed = BTreeMap::new();
        let mut spare = 0;
        for (index, &(_, event)) in self.events.iter().enumerate() {
            while let Some(rank) = waiting.first().copied().filter(|rank| is_unblocked(*rank, &blockers)) {
                waiting.remove(&rank);
                dequeued_at[rank as usize] = index;
            }
            match event {
                Event::UnknownDequeueInvoked => spare += 1,
                Event::DequeueOpens(rank) => {
                    blockers.remove(&rank);
                    waiting.insert(rank);
                }
                Event::DequeueReturns(rank) => {
                    let in_the_way = unclaimed.range(..rank).filter(|(_, at)| **at < dequeued_at[rank as usize]);
                    let in_the_way: Vec<Rank> = in_the_way.map(|(smaller, _)| *smaller).collect();
                    if waiting.contains(&rank) || in_the_way.len() > spare {
                        return true;
                    }
                    spare -= in_the_way.len();
                    in_the_way.iter().for_each(|smaller| _ = unclaimed.remove(smaller));
                }
                Event::BlockerEnqueued(rank) => _ = blockers.insert(rank),
                Event::UnclaimedEnqueued(rank) => _ = unclaimed.insert(rank, index),
                Event::OtherEnqueued(_) => {}
            }
        }
        false
    }

    /// The order of the operations that follows from these choices.
    fn order(&self, problem: &PriorityProblem, choices: &[Choice]) -> Vec<u32> {
        let mut order = Vec::new();
        let mut choices = choices.iter().peekable();
        let mut unplaced_enqueues = self.enqueues.clone();
        let mut unknown_dequeues = problem.unknown_dequeues.iter().map(|dequeue| dequeue.operation);
        let mut removable = BTreeSet::new();
        for (&(_, event), index) in self.events.iter().zip(0..) {
            if let Some(choice) = choices.next_if(|choice| choice.event == index) {
                while let Some(rank) = removable.first().copied().filter(|rank| *rank <= choice.rank) {
                    removable.remove(&rank);
                    order.extend(unplaced_enqueues[rank as usize].take());
                    order.extend(self.dequeues[rank as usize].or_else(|| unknown_dequeues.next()));
                }
            }
            if let Event::DequeueOpens(rank) | Event::UnclaimedEnqueued(rank) = event {
                removable.insert(rank);
            }
            if let Event::BlockerEnqueued(rank) | Event::UnclaimedEnqueued(rank) | Event::OtherEnqueued(rank) = event {
                order.extend(unplaced_enqueues[rank as usize].take());
            }
        }
        order
    }
}

fn is_unblocked(rank: Rank, blockers: &BTreeSet<Rank>) -> bool {
    blockers.first().is_none_or(|blocker| rank < *blocker)
}

/// One way to explain the events so far.
#[derive(Clone, Default)]
struct QueueConfig {
    /// The open dequeues that have not taken effect, ascending.
    waiting: Vec<Rank>,
    /// The values of [`Pass::unclaimed`] that unknown dequeues have removed, descending.
    removed: Vec<Rank>,
    /// Its latest entry in [`Pass::choices`].
    last_choice: Option<u32>,
}

impl QueueConfig {
    /// Whether this explains all that `other` can. Having removed a smaller value is better than having
    /// removed a greater one, because more dequeues need the smaller one gone.
    fn dominates(&self, other: &QueueConfig) -> bool {
        self.removed.len() <= other.removed.len()
            && self.removed.iter().zip(&other.removed).all(|(own, other)| own <= other)
            && self.waiting.iter().all(|rank| other.waiting.binary_search(rank).is_ok())
    }
}

/// A configuration, and the greatest dequeue that has just taken effect in it.
type Successor = (QueueConfig, Option<Rank>);

/// One walk over the events with at most `width` configurations.
struct Pass<'a> {
    width: usize,
    configs: Vec<QueueConfig>,
    /// Whether an undominated configuration did not fit. Then a failure proves nothing.
    has_dropped: bool,
    /// The queued values whose dequeue has not been invoked yet.
    blockers: BTreeSet<Rank>,
    /// The unclaimed values that are queued in some configuration.
    unclaimed: BTreeSet<Rank>,
    /// The unknown dequeues that were invoked, less one for each value that has left `unclaimed`.
    spare: usize,
    /// Linked lists: each choice, and the index of the one before it.
    choices: Vec<(Choice, Option<u32>)>,
    now: u64,
    comparisons_left: usize,
    budget: &'a Budget,
}

impl<'a> Pass<'a> {
    fn new(width: usize, comparisons_left: usize, budget: &'a Budget) -> Pass<'a> {
        Pass {
            width,
            configs: vec![QueueConfig::default()],
            has_dropped: false,
            blockers: BTreeSet::new(),
            unclaimed: BTreeSet::new(),
            spare: 0,
            choices: Vec::new(),
            now: 0,
            comparisons_left,
            budget,
        }
    }

    /// The choices of an order, if this pass finds one. `Err`: why it has given up.
    fn run(&mut self, timeline: &Timeline) -> Result<Option<Vec<Choice>>, &'static str> {
        let mut follows_invocation = false;
        for (&(at, event), index) in timeline.events.iter().zip(0..) {
            self.now = at;
            if follows_invocation && !event.is_invocation() {
                self.branch(index)?;
            }
            follows_invocation = event.is_invocation();
            self.apply(event);
            if self.configs.is_empty() {
                return Ok(None);
            }
        }
        let entry = |index: Option<u32>| index.map(|index| self.choices[index as usize]);
        let entries = std::iter::successors(entry(self.configs[0].last_choice), |(_, previous)| entry(*previous));
        let mut choices: Vec<Choice> = entries.map(|(choice, _)| choice).collect();
        choices.reverse();
        Ok(Some(choices))
    }

    fn apply(&mut self, event: Event) {
        match event {
            Event::UnknownDequeueInvoked => self.spare += 1,
            Event::DequeueOpens(rank) => {
                self.blockers.remove(&rank);
                for QueueConfig { waiting, .. } in &mut self.configs {
                    waiting.insert(waiting.partition_point(|smaller| *smaller < rank), rank);
                }
            }
            Event::DequeueReturns(rank) => self.configs.retain(|config| config.waiting.binary_search(&rank).is_err()),
            Event::BlockerEnqueued(rank) => _ = self.blockers.insert(rank),
            Event::UnclaimedEnqueued(rank) => _ = self.unclaimed.insert(rank),
            Event::OtherEnqueued(_) => {}
        }
    }

    /// Lets waiting dequeues take effect before the event at this index, in each possible way.
    fn branch(&mut self, event: u32) -> Result<(), &'static str> {
        let mut successors = Vec::new();
        for config in std::mem::take(&mut self.configs) {
            self.add_successors(config, &mut successors);
        }
        // A configuration comes after all that dominate it.
        successors.sort_by(|(a, _), (b, _)| {
            (a.waiting.len(), a.removed.len(), &a.removed).cmp(&(b.waiting.len(), b.removed.len(), &b.removed))
        });
        for (mut config, greatest) in successors {
            self.spend(self.configs.len())?;
            if self.configs.iter().any(|kept| kept.dominates(&config)) {
                continue;
            }
            if self.configs.len() == self.width {
                self.has_dropped = true;
                break;
            }
            if let Some(rank) = greatest {
                self.choices.push((Choice { event, rank }, config.last_choice));
                config.last_choice = Some(self.choices.len() as u32 - 1);
            }
            self.configs.push(config);
        }
        self.forget_common_removals();
        Ok(())
    }

    /// Adds one successor for each number of unknown dequeues that is worth using now.
    fn add_successors(&self, config: QueueConfig, successors: &mut Vec<Successor>) {
        let is_queued = |rank: &Rank| config.removed.binary_search_by(|removed| rank.cmp(removed)).is_err();
        let mut unclaimed = self.unclaimed.iter().copied().filter(is_queued).peekable();
        let spare = self.spare - config.removed.len();
        let successor = |dequeues: usize, newly_removed: &[Rank]| {
            let mut removed = [&config.removed, newly_removed].concat();
            removed.sort_unstable_by(|a, b| b.cmp(a));
            let (done, waiting) = config.waiting.split_at(dequeues);
            (QueueConfig { waiting: waiting.to_vec(), removed, last_choice: config.last_choice }, done.last().copied())
        };
        let mut in_the_way = Vec::new();
        let unblocked = config.waiting.partition_point(|rank| is_unblocked(*rank, &self.blockers));
        for (dequeues, rank) in config.waiting[..unblocked].iter().enumerate() {
            if unclaimed.peek().is_some_and(|smaller| smaller < rank) {
                successors.push(successor(dequeues, &in_the_way));
            }
            while let Some(smaller) = unclaimed.next_if(|smaller| smaller < rank) {
                if in_the_way.len() == spare {
                    return;
                }
                in_the_way.push(smaller);
            }
        }
        successors.push(successor(unblocked, &in_the_way));
    }

    /// Takes the values that all configurations have removed out of them, which keeps them small.
    fn forget_common_removals(&mut self) {
        let mut common = self.configs[0].removed.clone();
        for config in &self.configs[1..] {
            common.retain(|rank| config.removed.binary_search_by(|removed| rank.cmp(removed)).is_ok());
        }
        common.iter().for_each(|rank| _ = self.unclaimed.remove(rank));
        self.spare -= common.len();
        for config in &mut self.configs {
            config.removed.retain(|rank| self.unclaimed.contains(rank));
        }
    }

    fn spend(&mut self, comparisons: usize) -> Result<(), &'static str> {
        let left = self.comparisons_left.checked_sub(comparisons);
        self.comparisons_left = left.ok_or("the budget of the exact search ran out")?;
        self.budget.limit.exceeded().map_or(Ok(()), Err)
    }
}
