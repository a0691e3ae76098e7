//! Builds the order of a FIFO queue with unique values.
//!
//! A value is enqueued within `[ei, er]` and dequeued within `[di, dr]`. An empty dequeue counts as
//! a value that passes at an instant at which nothing is certainly in the queue. Values are taken
//! in order of `ei`, and each overtakes the earlier ones whose dequeue began after its own ended
//! (`dr < di`). Whatever must follow an overtaken value is overtaken too, or no order exists.
//! Values that are never dequeued come last.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};

use history::object::{NEVER, Objects};
use history::verdicts::sort::{sort_by_key, sort_nearly_sorted};
use verifier::queue::{EMPTY_DEQUEUE, NONE, QueueOperations, QueueOrder, Queues};

use super::KeyHistory;

/// Why the order of values does not prove the queues; `None` if it proves all with unique values.
pub(crate) fn refute(history: &Objects) -> Option<String> {
    let queues = Queues::from_history(history, None);
    let order = value_order(&queues);
    queues.refute(&order)
}

/// Whether the order of values proves all queues.
pub(super) fn proves(history: &Objects) -> bool {
    let queues = Queues::from_history(history, None);
    let order = value_order(&queues);
    queues.others.is_empty() && queues.refute(&order).is_none()
}

/// The order in which each key's values pass through the queue.
fn value_order(queues: &Queues) -> QueueOrder {
    let mut order = QueueOrder::default();
    for key in &queues.keys {
        OrderBuilder::new(queues, key, &mut order.taken).order(&mut order.through);
        order.ends.push(order.through.len());
    }
    order
}

/// An order of the operations on one key. `None`: a value is duplicated or was never enqueued.
pub(super) fn order(part: KeyHistory<'_>) -> Option<Vec<u32>> {
    let queues = Queues::from_history(part.history, Some(part.indices));
    let has_phantom = queues.items.iter().any(|item| item.operations[0] == NONE && item.operations[1] != NONE);
    (queues.others.is_empty() && !has_phantom).then(|| operations(&queues, value_order(&queues)))
}

/// A value or an empty dequeue.
#[derive(Clone, Copy)]
struct QueueEntry {
    ei: u64,
    di: u64,
    dr: u64,
    /// Its entry in a [`QueueOrder`].
    entry: u64,
}

struct OrderBuilder<'a> {
    queues: &'a Queues<'a>,
    key: &'a QueueOperations,
    /// The earliest dequeue time of each item assigned to a dequeue with unknown outcome.
    taken: BTreeMap<u32, u64>,
    /// The empty dequeues, each at a fixed instant.
    empties: Vec<QueueEntry>,
}

impl<'a> OrderBuilder<'a> {
    fn new(queues: &'a Queues<'a>, key: &'a QueueOperations, taken: &mut Vec<(u32, u32)>) -> OrderBuilder<'a> {
        let mut builder = OrderBuilder { queues, key, taken: BTreeMap::new(), empties: Vec::new() };
        if !key.pending.is_empty() {
            builder.assign_pending_dequeues(taken);
        }
        if !key.empties.is_empty() {
            builder.place_empties();
        }
        builder
    }

    /// The interval in which an item is dequeued.
    #[inline]
    fn dequeue_span(&self, at: u32) -> Option<(u64, u64)> {
        let item = &self.queues.items[at as usize];
        if item.operations[1] != NONE {
            return Some(item.spans[1]);
        }
        self.taken.get(&at).map(|&since| (since, NEVER))
    }

    /// Assigns the values that were not seen to leave to unknown dequeues, in order.
    fn assign_pending_dequeues(&mut self, taken: &mut Vec<(u32, u32)>) {
        let remaining = self.key.entering().iter().filter(|at| self.queues.items[**at as usize].operations[1] == NONE);
        let remaining = remaining.map(|&at| (self.queues.items[at as usize].spans[0].1, at));
        let mut by_end: Vec<(u64, u32)> = remaining.filter(|(end, _)| *end != NEVER).collect();
        sort_nearly_sorted(&mut by_end, |end| *end);
        for ((_, at), &dequeue) in by_end.iter().zip(&self.key.pending) {
            taken.push((*at, dequeue));
            self.taken.insert(*at, self.queues.span(dequeue).0);
        }
    }

    /// Places each empty dequeue at the first instant at which the queue may be empty.
    fn place_empties(&mut self) {
        // The sorted open intervals in which the queue is certainly not empty.
        let mut non_empty: Vec<(u64, u64)> = Vec::new();
        for (begin, end) in self.occupied() {
            match non_empty.last_mut() {
                Some((_, last)) if begin < *last => *last = end.max(*last),
                _ => non_empty.push((begin, end)),
            }
        }
        for &dequeue in &self.key.empties {
            let (invoked, _) = self.queues.span(dequeue);
            let before = non_empty.partition_point(|(begin, _)| *begin < invoked);
            let time = non_empty[..before].last().map_or(invoked, |(_, until)| invoked.max(*until));
            self.empties.push(QueueEntry { ei: time, di: time, dr: time, entry: u64::from(dequeue) + EMPTY_DEQUEUE });
        }
        self.empties.sort_unstable_by_key(|empty| empty.ei);
    }

    /// The sorted intervals in which a value is certainly queued during an empty dequeue.
    fn occupied(&self) -> Vec<(u64, u64)> {
        let mut empties = self.key.empties.iter().map(|&dequeue| self.queues.span(dequeue)).peekable();
        let mut occupied: Vec<(u64, u64)> = Vec::new();
        for &at in self.key.entering() {
            let (ei, er) = self.queues.items[at as usize].spans[0];
            while empties.next_if(|(_, completed)| *completed <= ei).is_some() {}
            let Some((invoked, _)) = empties.peek() else { break };
            let until = self.dequeue_span(at).map_or(NEVER, |(since, _)| since);
            if *invoked < until && er < until {
                occupied.push((er, until));
            }
        }
        sort_nearly_sorted(&mut occupied, |(begin, _)| *begin);
        occupied
    }

    /// Visits everything that is dequeued, in order of `ei`.
    #[inline]
    fn for_each_dequeued(&self, mut visit: impl FnMut(QueueEntry) -> Option<()>) -> Option<()> {
        let mut empties = self.empties.iter().peekable();
        for &at in self.key.entering() {
            let Some((di, dr)) = self.dequeue_span(at) else { continue };
            let ei = self.queues.items[at as usize].spans[0].0;
            while let Some(empty) = empties.next_if(|empty| empty.ei < ei) {
                visit(*empty)?;
            }
            visit(QueueEntry { ei, di, dr, entry: at.into() })?;
        }
        empties.try_for_each(|empty| visit(*empty))
    }

    fn order(&self, order: &mut Vec<u64>) {
        let start = order.len();
        order.reserve(self.key.entering().len() + self.empties.len());
        if self.order_by_insertion(order).is_none() {
            order.truncate(start);
            self.order_by_heap(order);
        }
        self.append_never_dequeued(start, order);
    }

    /// Appends the items that were certainly enqueued and never dequeued.
    fn append_never_dequeued(&self, start: usize, order: &mut Vec<u64>) {
        let stays = |at: &u32| self.dequeue_span(*at).is_none() && self.queues.items[*at as usize].spans[0].1 != NEVER;
        if order.len() - start < self.key.entering().len() + self.empties.len() {
            order.extend(self.key.entering().iter().filter(|at| stays(at)).map(|&at| u64::from(at)));
        }
    }

    /// The fast method: insertion in order of `ei`. `None`: it takes too many moves.
    fn order_by_insertion(&self, order: &mut Vec<u64>) -> Option<()> {
        let mut moves_left = 32 * self.key.entering().len() + 1024;
        let mut queue: Vec<QueuedItem> = Vec::with_capacity(self.key.entering().len() + self.empties.len());
        let mut displaced: Vec<QueuedItem> = Vec::new();
        let mut latest = 0;
        self.for_each_dequeued(|value| {
            if latest <= value.dr {
                latest = value.di.max(latest);
                queue.push(QueuedItem { di: value.di, latest, entry: value.entry });
                return Some(());
            }
            let mut start = queue.len();
            while start > 0 && queue[start - 1].latest > value.dr {
                start -= 1;
            }
            moves_left = moves_left.checked_sub(queue.len() - start)?;
            latest = if start == 0 { 0 } else { queue[start - 1].latest };
            displaced.clear();
            displaced.push(QueuedItem { di: value.di, latest: 0, entry: value.entry });
            displaced.extend(queue[start..].iter().filter(|waiting| waiting.di > value.dr));
            let mut end = start;
            for at in start..queue.len() {
                let waiting = queue[at];
                if waiting.di <= value.dr {
                    latest = waiting.di.max(latest);
                    queue[end] = QueuedItem { latest, ..waiting };
                    end += 1;
                }
            }
            queue.truncate(end);
            for &waiting in &displaced {
                latest = waiting.di.max(latest);
                queue.push(QueuedItem { latest, ..waiting });
            }
            Some(())
        })?;
        order.extend(queue.iter().map(|waiting| waiting.entry));
        Some(())
    }

    /// The general `O(n log n)` version: among the values whose dequeue begins before any remaining
    /// one ends, the one whose enqueue begins first goes next.
    fn order_by_heap(&self, order: &mut Vec<u64>) {
        let mut entries: Vec<QueueEntry> = Vec::new();
        let _all = self.for_each_dequeued(|entry| {
            entries.push(entry);
            Some(())
        });
        let mut by_di: Vec<u32> = (0..entries.len() as u32).collect();
        sort_by_key(&mut by_di, |&i| entries[i as usize].di);
        let mut by_di = by_di.into_iter().peekable();
        let mut by_dr = BinaryHeap::new();
        let mut ready = BinaryHeap::new();
        let mut emitted = vec![false; entries.len()];
        loop {
            while by_dr.peek().is_some_and(|Reverse((_, i))| emitted[*i as usize]) {
                by_dr.pop();
            }
            let until = by_dr.peek().map_or(NEVER, |Reverse((end, _))| *end);
            if let Some(i) = by_di.next_if(|&i| entries[i as usize].di <= until) {
                by_dr.push(Reverse((entries[i as usize].dr, i)));
                ready.push(Reverse((entries[i as usize].ei, i)));
                continue;
            }
            let Some(Reverse((_, next))) = ready.pop() else { return };
            emitted[next as usize] = true;
            order.push(entries[next as usize].entry);
        }
    }
}

/// A value that can still be overtaken.
#[derive(Clone, Copy)]
struct QueuedItem {
    di: u64,
    /// The greatest `di` up to here.
    latest: u64,
    entry: u64,
}

/// The operations of one key, each as early as the order allows.
fn operations(queues: &Queues, order: QueueOrder) -> Vec<u32> {
    let taken: BTreeMap<u32, u32> = order.taken.into_iter().collect();
    let mut result = Vec::new();
    // The queued values' earliest dequeues; the last enqueue and dequeue instants.
    let mut queued: VecDeque<(u64, u32)> = VecDeque::new();
    let mut enqueued_at: u64 = 0;
    let mut dequeued_at: u64 = 0;
    for entry in order.through {
        let empty_dequeue = entry.checked_sub(EMPTY_DEQUEUE).map(|dequeue| dequeue as u32);
        let instant =
            if empty_dequeue.is_some() { NEVER } else { queues.items[entry as usize].spans[0].0.max(enqueued_at) };
        while let Some(&(since, dequeue)) = queued.front().filter(|(since, _)| dequeued_at.max(*since) <= instant) {
            dequeued_at = dequeued_at.max(since);
            result.push(dequeue);
            queued.pop_front();
        }
        if let Some(dequeue) = empty_dequeue {
            dequeued_at = dequeued_at.max(enqueued_at).max(queues.span(dequeue).0);
            enqueued_at = dequeued_at;
            result.push(dequeue);
            continue;
        }
        enqueued_at = instant;
        let [enqueue, dequeue] = queues.items[entry as usize].operations;
        result.push(enqueue);
        let dequeue = if dequeue == NONE { taken.get(&(entry as u32)).copied() } else { Some(dequeue) };
        queued.extend(dequeue.map(|dequeue| (queues.span(dequeue).0.max(enqueued_at), dequeue)));
    }
    result.extend(queued.into_iter().map(|(_, dequeue)| dequeue));
    result
}

#[cfg(test)]
mod tests {
    use base::{Rng, Seed};
    use history::object::{Call, ObjectAction};
    use testkit::brute_objects::{self as brute, ObjectMix, random_objects};

    use super::*;

    const MIX: ObjectMix = ObjectMix {
        rule: brute::fifo,
        actions: &[ObjectAction::Enqueue, ObjectAction::Dequeue],
        operations: 8,
        unique: true,
        pending: 0.2,
        lies: 0.15,
        sequential: false,
    };

    fn histories(name: &'static str, rounds: usize) -> impl Iterator<Item = Objects> {
        let mut rng = Rng::new(Seed(2).derive(name));
        let mixes = [MIX, ObjectMix { pending: 0.0, ..MIX }, ObjectMix { pending: 0.4, lies: 0.05, ..MIX }];
        mixes.into_iter().flat_map(move |mix| (0..rounds).map(|_| random_objects(&mut rng, mix)).collect::<Vec<_>>())
    }

    /// The order by the general method.
    fn by_heap(queues: &Queues) -> QueueOrder {
        let mut order = value_order(queues);
        order.through = Vec::new();
        order.ends = Vec::new();
        for key in &queues.keys {
            let builder = OrderBuilder::new(queues, key, &mut Vec::new());
            let start = order.through.len();
            builder.order_by_heap(&mut order.through);
            builder.append_never_dequeued(start, &mut order.through);
            order.ends.push(order.through.len());
        }
        order
    }

    /// Queues of unique values are proven without a search, even with unknown outcomes.
    #[test]
    fn the_value_order_proves_exactly_the_linearizable_queues() {
        let mut shown = 0;
        for history in histories("passages", 7_000) {
            let valid = brute::linearizable(&history, brute::fifo);
            assert_eq!(refute(&history).is_none(), valid, "{history:#?}");
            let queues = Queues::from_history(&history, None);
            let order = by_heap(&queues);
            assert_eq!(queues.refute(&order).is_none(), valid, "{history:#?}");
            shown += u32::from(valid);
        }
        assert!((2_000..19_000).contains(&shown), "{shown}");
    }

    /// Omitting, duplicating or changing any entry of the order is detected.
    #[test]
    fn an_order_is_refused_when_anything_in_it_is_changed() {
        let mut changed = 0;
        for history in histories("changed", 700).filter(|history| refute(history).is_none()) {
            let order = || value_order(&Queues::from_history(&history, None));
            for at in 0..order().through.len() {
                let mut without = order();
                let mut twice = order();
                let entry = without.through.remove(at);
                without.ends[0] -= 1;
                twice.through.push(entry);
                twice.ends[0] += 1;
                let unknown = |entry: u64| {
                    let queues = Queues::from_history(&history, None);
                    let item = queues.items.get(entry as usize).map(|item| item.operations);
                    let happened = |i: u32| i != NONE && history.calls[i as usize].is_ok();
                    item.is_some_and(|operations| !operations.into_iter().any(happened))
                };
                assert!(
                    unknown(entry) || Queues::from_history(&history, None).refute(&without).is_some(),
                    "{history:#?} without {entry}"
                );
                assert!(Queues::from_history(&history, None).refute(&twice).is_some(), "{history:#?} twice {entry}");
                changed += 1;
            }
            let mut taken = order();
            if let Some(&(item, dequeue)) = taken.taken.first() {
                taken.taken.push((item, dequeue));
                assert!(
                    Queues::from_history(&history, None).refute(&taken).is_some(),
                    "{history:#?} {dequeue} takes two"
                );
            }
        }
        assert!(changed > 2_000, "{changed}");
    }

    /// Ten thousand concurrent dequeues are proven too, and a late value is detected.
    #[test]
    fn many_concurrent_dequeues_are_checked() {
        let enqueue = |value: i64, at: u64| Call { argument: value, ..Call::new(0, ObjectAction::Enqueue, at, at + 1) };
        let dequeue =
            |value: i64, from, to| Call { result: value, ..Call::new(value as u32, ObjectAction::Dequeue, from, to) };
        let mut history = Objects::default();
        (1..=10_000).for_each(|value| history.push(dequeue(value, 1, 1_000_000), &[]));
        (1..=10_000).for_each(|value| history.push(enqueue(value, 10 * value as u64), &[]));
        assert_eq!(refute(&history), None);
        history.calls[4_999].completed = 49_999;
        assert!(refute(&history).is_some());
    }
}
