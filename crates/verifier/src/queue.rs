//! Verifies FIFO queues of unique values, given the order in which the values pass through.
//!
//! Each value is enqueued at the earliest instant after its enqueue's invocation and the previous
//! value's enqueue. It is dequeued at the earliest instant after its dequeue's invocation, the
//! previous value's dequeue and its own enqueue. Values that stay are enqueued last. If every
//! operation is still open at its instant, and every empty dequeue has an instant at which all
//! earlier values are out and no later one is in, then sorting by instant gives a linearization.
//!
//! The order comes from the checker, and [`Queues::refute`] does not trust it.

use std::collections::{BTreeSet, HashMap};
use std::hash::BuildHasherDefault;
use std::hint::select_unpredictable;
use std::ops::Range;

use base::Fingerprint;
use history::object::{Call, NEVER, NOTHING, ObjectAction, Objects};

/// No operation.
pub const NONE: u32 = u32::MAX;

/// The enqueue (index 0) and the dequeue (index 1) of one value.
#[derive(Clone, Copy)]
pub struct QueueItem {
    /// Invocation and completion.
    pub spans: [(u64, u64); 2],
    /// The operations, or [`NONE`].
    pub operations: [u32; 2],
    /// The index of its key.
    key: u32,
}

/// Queues of unique values.
pub struct Queues<'a> {
    history: &'a Objects,
    /// In order of appearance, but allocated in runs per key, for locality.
    pub items: Vec<QueueItem>,
    /// The item of each small value, or [`NONE`].
    dense_items: Vec<u32>,
    /// The bound on values in `dense_items`; a sixteenth of it bounds keys that are their own index.
    dense_limit: u64,
    sparse: Option<SparseIndex>,
    /// By key, or in order of appearance.
    pub keys: Vec<QueueOperations>,
    /// The keys that are not queues of unique values, and are skipped.
    pub others: BTreeSet<u32>,
    /// The number of `ok` operations.
    expected_ok_count: usize,
}

/// The operations on a queue, in order of invocation.
#[derive(Default)]
pub struct QueueOperations {
    /// The enqueued items, and their count.
    entering: Vec<u32>,
    count: usize,
    /// The dequeues with unknown outcome.
    pub pending: Vec<u32>,
    /// The dequeues that found the queue empty.
    pub empties: Vec<u32>,
    /// The rest of its latest run of items.
    run: Range<u32>,
}

impl QueueOperations {
    /// The enqueued items.
    #[inline]
    pub fn entering(&self) -> &[u32] {
        &self.entering[..self.count]
    }

    /// Branch-free, because whether an operation enqueues is unpredictable.
    #[inline(always)]
    fn enter(&mut self, item: u32, enqueues: bool) {
        match self.entering.get_mut(self.count) {
            Some(entry) => *entry = item,
            None => self.entering.push(item),
        }
        self.count += usize::from(enqueues);
    }
}

/// The maximum length of a run of items.
const RUN: usize = 64;

/// The indices of large values, and of keys (under the value [`NOTHING`]).
type SparseIndex = HashMap<(u32, i64), u32, BuildHasherDefault<Fingerprint>>;

/// Values or keys are not small, or two keys share a value.
struct NotDense;

impl<'a> Queues<'a> {
    /// Gathers all queues of a history, or only the operations at `indices`. Linear.
    pub fn from_history(history: &'a Objects, indices: Option<&[u32]>) -> Queues<'a> {
        let mut queues = Queues::new(history, None, BTreeSet::new());
        loop {
            let skipped_count = queues.others.len();
            let is_dense = queues.gather(indices).is_ok();
            let others = std::mem::take(&mut queues.others);
            if is_dense && others.len() == skipped_count {
                return Queues { others, ..queues };
            }
            // With a hash map, every value and key fits.
            let sparse =
                if is_dense { queues.sparse.map(|_| SparseIndex::default()) } else { Some(SparseIndex::default()) };
            queues = Queues::new(history, sparse, others);
        }
    }

    fn new(history: &'a Objects, sparse: Option<SparseIndex>, others: BTreeSet<u32>) -> Queues<'a> {
        let items = Vec::with_capacity(history.len() / 2 + RUN);
        let dense_items = Vec::with_capacity(history.len() + RUN);
        let dense_limit = 4 * history.len() as u64 + 1024;
        Queues { history, items, dense_items, dense_limit, sparse, keys: Vec::new(), others, expected_ok_count: 0 }
    }

    fn gather(&mut self, indices: Option<&[u32]>) -> Result<(), NotDense> {
        let calls = &self.history.calls;
        let skipped = self.others.clone();
        let is_relevant =
            |call: &Call| call.may_have_happened() && (skipped.is_empty() || !skipped.contains(&call.key));
        for at in 0..indices.map_or(calls.len(), <[u32]>::len) {
            let i = indices.map_or(at as u32, |indices| indices[at]);
            let call = &calls[i as usize];
            if is_relevant(call) {
                self.record(i, call)?;
            }
        }
        Ok(())
    }

    #[inline(always)]
    fn record(&mut self, i: u32, call: &Call) -> Result<(), NotDense> {
        let key = self.key(call.key)?;
        self.expected_ok_count += usize::from(call.is_ok());
        let enqueues = call.action == ObjectAction::Enqueue;
        // The result of a dequeue with unknown outcome means nothing.
        let value =
            select_unpredictable(enqueues, call.argument, select_unpredictable(call.is_ok(), call.result, NOTHING));
        if value == NOTHING || !(enqueues | (call.action == ObjectAction::Dequeue)) {
            self.record_without_value(i, key, call);
            return Ok(());
        }
        let at = self.item_of(key, call.key, value)?;
        let side = usize::from(!enqueues);
        let item = &mut self.items[at as usize];
        if item.key != key as u32 {
            return Err(NotDense);
        }
        if item.operations[side] != NONE {
            // A second dequeue of a value counts as having happened, but is not in any order.
            if enqueues {
                self.others.insert(call.key);
            }
            return Ok(());
        }
        item.operations[side] = i;
        let completed = select_unpredictable(call.is_ok(), call.completed, NEVER);
        item.spans[side] = (call.invoked, completed);
        self.keys[key].enter(at, enqueues);
        Ok(())
    }

    fn record_without_value(&mut self, i: u32, key: usize, call: &Call) {
        match call.action {
            ObjectAction::Dequeue if call.is_ok() => self.keys[key].empties.push(i),
            ObjectAction::Dequeue => self.keys[key].pending.push(i),
            _ => _ = self.others.insert(call.key),
        }
    }

    /// The item of a value; a new value gets the next item of its key's run.
    #[inline(always)]
    fn item_of(&mut self, key: usize, name: u32, value: i64) -> Result<u32, NotDense> {
        if self.keys[key].run.is_empty() {
            self.begin_run(key);
        }
        let run = &mut self.keys[key].run;
        let entry = match &mut self.sparse {
            Some(sparse) => sparse.entry((name, value)).or_insert(run.start),
            None => {
                if value as u64 >= self.dense_items.len() as u64 {
                    grow(&mut self.dense_items, value as u64, self.dense_limit)?;
                }
                &mut self.dense_items[value as usize]
            }
        };
        *entry = select_unpredictable(*entry == NONE, run.start, *entry);
        run.start += u32::from(*entry == run.start);
        Ok(*entry)
    }

    /// Allocates a run that doubles the key's items, within bounds.
    #[cold]
    fn begin_run(&mut self, key: usize) {
        let start = self.items.len();
        let more = self.keys[key].count.clamp(1, RUN);
        let unknown = QueueItem { spans: [(NEVER, NEVER); 2], operations: [NONE; 2], key: key as u32 };
        self.items.resize(start + more, unknown);
        self.keys[key].run = start as u32..(start + more) as u32;
    }

    /// The index of a key.
    #[inline(always)]
    fn key(&mut self, key: u32) -> Result<usize, NotDense> {
        if self.sparse.is_none() && (key as usize) < self.keys.len() { Ok(key as usize) } else { self.new_key(key) }
    }

    #[cold]
    fn new_key(&mut self, key: u32) -> Result<usize, NotDense> {
        let next = self.keys.len();
        let at = match &mut self.sparse {
            Some(sparse) => *sparse.entry((key, NOTHING)).or_insert(next as u32) as usize,
            None if u64::from(key) < self.dense_limit / 16 => key as usize,
            None => return Err(NotDense),
        };
        self.keys.resize_with(next.max(at + 1), QueueOperations::default);
        Ok(at)
    }

    /// When an operation was invoked and completed.
    #[inline]
    pub fn span(&self, operation: u32) -> (u64, u64) {
        let call = &self.history.calls[operation as usize];
        (call.invoked, call.completed)
    }
}

/// The order in which values pass through the queues, grouped by key.
#[derive(Default)]
pub struct QueueOrder {
    /// Items, and empty dequeues as their history index plus [`EMPTY_DEQUEUE`].
    pub through: Vec<u64>,
    /// Per key: the end of its part of `through`.
    pub ends: Vec<usize>,
    /// (item, dequeue) for items that are claimed to be taken by a dequeue with unknown outcome.
    pub taken: Vec<(u32, u32)>,
}

/// An offset that is greater than any item index.
pub const EMPTY_DEQUEUE: u64 = 1 << 32;

#[cold]
fn grow(dense_items: &mut Vec<u32>, value: u64, dense_limit: u64) -> Result<(), NotDense> {
    if value >= dense_limit {
        return Err(NotDense);
    }
    dense_items.resize((value as usize + 1).next_multiple_of(RUN), NONE);
    Ok(())
}

/// Replay.
impl Queues<'_> {
    /// Why `order` does not prove the queues linearizable; `None` if it does. Linear, except for
    /// dequeues without a value.
    pub fn refute(mut self, order: &QueueOrder) -> Option<String> {
        let Some(mut used) = self.assign_pending_dequeues(&order.taken) else {
            return Some("an operation takes something out twice, or from another queue".to_string());
        };
        let mut start = 0;
        for key in 0..self.keys.len() {
            let end = order.ends.get(key).copied().unwrap_or(start);
            let mut queue = QueueReplay::default();
            for &entry in order.through.get(start..end).unwrap_or(&[]) {
                let fits = match entry.checked_sub(EMPTY_DEQUEUE) {
                    None => self.passes(key, entry as usize, &mut queue),
                    Some(dequeue) => self.replay_empty_dequeue(key, dequeue as u32, &mut used, &mut queue),
                };
                if !fits {
                    return Some(format!("{entry} does not fit after the values ahead of it"));
                }
            }
            start = end;
            self.expected_ok_count = self.expected_ok_count - queue.ok_count.min(self.expected_ok_count);
        }
        (self.expected_ok_count > 0).then(|| format!("{} operations go not through the queues", self.expected_ok_count))
    }

    /// Assigns dequeues with unknown outcome to items, and returns them. `None`: that is
    /// impossible.
    fn assign_pending_dequeues(&mut self, taken: &[(u32, u32)]) -> Option<BTreeSet<u32>> {
        let mut used = BTreeSet::new();
        for &(at, dequeue) in taken {
            let item = self.items.get_mut(at as usize)?;
            let [enqueue, other] = item.operations;
            let enqueued = self.history.calls.get(enqueue as usize)?;
            let call = self.history.calls.get(dequeue as usize)?;
            let pending = call.action == ObjectAction::Dequeue && call.may_have_happened() && !call.is_ok();
            if other != NONE || !pending || enqueued.key != call.key || !used.insert(dequeue) {
                return None;
            }
            (item.spans[1], item.operations[1]) = ((call.invoked, NEVER), dequeue);
        }
        Some(used)
    }

    /// Whether an item of this key can pass next, and has not passed before.
    #[inline(always)]
    fn passes(&mut self, key: usize, at: usize, queue: &mut QueueReplay) -> bool {
        let Some(item) = self.items.get_mut(at) else { return false };
        let passes = item.operations[0] != NONE && item.key as usize == key && queue.pass(item);
        item.operations[0] = NONE;
        passes
    }

    fn replay_empty_dequeue(
        &self,
        key: usize,
        dequeue: u32,
        used: &mut BTreeSet<u32>,
        queue: &mut QueueReplay,
    ) -> bool {
        let Some(call) = self.history.calls.get(dequeue as usize) else { return false };
        let found_empty = call.action == ObjectAction::Dequeue && call.is_ok() && call.result == NOTHING;
        found_empty && used.insert(dequeue) && self.belongs_to_key(key, dequeue) && queue.is_empty(self.span(dequeue))
    }

    fn belongs_to_key(&self, key: usize, operation: u32) -> bool {
        let name = self.history.calls[operation as usize].key;
        match &self.sparse {
            None => name as usize == key,
            Some(sparse) => sparse.get(&(name, NOTHING)) == Some(&(key as u32)),
        }
    }
}

#[derive(Clone, Copy, Default)]
struct QueueReplay {
    /// The instants of the last enqueue and the last dequeue.
    last_enqueue: u64,
    last_dequeue: u64,
    /// Whether some value is never dequeued.
    has_stuck_value: bool,
    /// The number of successful operations replayed.
    ok_count: usize,
}

impl QueueReplay {
    #[inline(always)]
    fn pass(&mut self, item: &QueueItem) -> bool {
        let [(enqueues, enqueue_done), (dequeue_invoked, dequeue_done)] = item.spans;
        self.ok_count += usize::from(enqueue_done != NEVER) + usize::from(dequeue_done != NEVER);
        self.last_enqueue = self.last_enqueue.max(enqueues);
        let before = self.has_stuck_value;
        if item.operations[1] == NONE {
            self.has_stuck_value = true;
            return self.last_enqueue <= enqueue_done;
        }
        self.last_dequeue = self.last_dequeue.max(self.last_enqueue).max(dequeue_invoked);
        self.last_enqueue <= enqueue_done && self.last_dequeue <= dequeue_done && !before
    }

    /// Whether a dequeue can find the queue empty here.
    fn is_empty(&mut self, (invoked, completed): (u64, u64)) -> bool {
        self.ok_count += 1;
        self.last_dequeue = self.last_dequeue.max(self.last_enqueue).max(invoked);
        self.last_enqueue = self.last_dequeue;
        self.last_dequeue <= completed && !self.has_stuck_value
    }
}

#[cfg(test)]
mod tests {
    use base::{Rng, Seed};
    use testkit::brute_objects::{self as brute, ObjectMix, random_objects};

    use super::*;

    /// Without unknown outcomes, the set of values is known, and only their order is open.
    #[test]
    fn some_order_of_passages_holds_if_and_only_if_the_queue_is_linearizable() {
        let actions = &[ObjectAction::Enqueue, ObjectAction::Dequeue];
        let mix = ObjectMix {
            rule: brute::fifo,
            actions,
            operations: 8,
            unique: true,
            pending: 0.0,
            lies: 0.3,
            sequential: false,
        };
        let mut rng = Rng::new(Seed(1).derive("passages"));
        let mut valid = 0;
        let mut invalid = 0;
        for _ in 0..3_000 {
            let history = random_objects(&mut rng, mix);
            let mut holds = false;
            let queues = Queues::from_history(&history, None);
            let items = queues.items.iter().zip(0..).filter(|(item, _)| item.operations != [NONE; 2]).map(|(_, at)| at);
            let empties = queues.keys.iter().flat_map(|key| &key.empties).map(|&i| u64::from(i) + EMPTY_DEQUEUE);
            permutations(&mut items.chain(empties).collect::<Vec<u64>>(), 0, &mut |through| {
                let order = QueueOrder { through: through.to_vec(), ends: vec![through.len()], taken: Vec::new() };
                holds |= Queues::from_history(&history, None).refute(&order).is_none();
            });
            let expected = brute::linearizable(&history, brute::fifo);
            assert_eq!(holds, expected, "{history:#?}");
            *if expected { &mut valid } else { &mut invalid } += 1;
        }
        assert!(valid > 300 && invalid > 300, "{valid} {invalid}");
    }

    fn permutations(all: &mut [u64], from: usize, see: &mut impl FnMut(&[u64])) {
        if from == all.len() {
            return see(all);
        }
        for at in from..all.len() {
            all.swap(from, at);
            permutations(all, from + 1, see);
            all.swap(from, at);
        }
    }
}
