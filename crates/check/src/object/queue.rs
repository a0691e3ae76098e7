//! Checks linearizability of FIFO queues. With unique values `O(n log n)`, and linear on nearly
//! ordered histories; otherwise by search (`fifo`).
//!
//! A value `v` is enqueued in `[ei, er]` and dequeued in `[di, dr]`. The conditions for complete
//! histories are those of Abdulla et al. (*Efficient linearizability monitoring*, PLDI 2025):
//!
//! - A dequeued value was enqueued, is dequeued once, and not before it was enqueued.
//! - If the enqueue of `a` ended before that of `b` began, the dequeue of `b` must not end before
//!   that of `a` begins.
//! - An empty dequeue needs an instant outside every `(er, di)`.
//!
//! Unknown outcomes are our addition. An enqueue whose value nobody saw is left out. Values that
//! were not seen to leave are matched, in order of `er`, to the dequeues with unknown outcome, in
//! order of invocation; an exchange argument shows that this is optimal. The remaining values stay
//! forever.

use std::collections::BTreeMap;

use crate::report::words::client;
use history::object::{Call, NEVER, NOTHING, ObjectAction, Objects};
use history::verdicts::prefetch::prefetch_for_write;
use history::verdicts::sort::sort_nearly_sorted;
use history::verdicts::{AnomalyType, Options};

use super::model::Fifo;
use super::search::decide_container;
use super::values::Values;
use super::{Exactness, Findings, KeyHistory, Object, each_key};

/// A queue, first in, first out.
pub const FIFO_QUEUE: Object = Object {
    name: "fifo-queue",
    summary: "a dequeue returns the value that was enqueued first and not dequeued yet, linearizably",
    exactness: Exactness::Exact,
    decide,
};

fn decide(history: &Objects, options: &Options) -> Findings {
    each_key(history, options, &|part| match Queue::gather(part) {
        Some(queue) => queue.check_key(),
        None => decide_container(part, options, Fifo),
    })
}

const NONE: u32 = u32::MAX;

/// A value and its two operations.
#[derive(Clone, Copy)]
struct Item {
    ei: u64,
    er: u64,
    di: u64,
    dr: u64,
    enqueue: u32,
    dequeue: u32,
}

impl Item {
    const UNKNOWN: Item = Item { ei: NEVER, er: NEVER, di: NEVER, dr: NEVER, enqueue: NONE, dequeue: NONE };

    /// Whether the value is not known to have been in the queue.
    fn is_unconfirmed(&self) -> bool {
        self.enqueue == NONE || self.dequeue == NONE && self.er == NEVER
    }

    fn operations(&self) -> impl Iterator<Item = usize> {
        [self.enqueue, self.dequeue].into_iter().filter(|&i| i != NONE).map(|i| i as usize)
    }
}

struct Queue<'a> {
    part: KeyHistory<'a>,
    /// The values that are known to have been in the queue, in order of `ei`.
    items: Vec<Item>,
    /// Invocations of dequeues of unknown outcome, in order.
    pending: Vec<u64>,
    /// Dequeues that found nothing.
    empties: Vec<u32>,
    findings: Findings,
}

impl<'a> Queue<'a> {
    /// Pairs enqueues with dequeues. `None`: a value repeats, or there are other operations.
    fn gather(part: KeyHistory<'a>) -> Option<Self> {
        let mut queue =
            Queue { part, items: Vec::new(), pending: Vec::new(), empties: Vec::new(), findings: Findings::default() };
        let mut values = Values::new(part.indices.len());
        let mut duplicates: Vec<(usize, usize)> = Vec::new();
        queue.items.reserve(part.indices.len() / 2 + 1);
        part.for_each_possible(|i, call| queue.record(&mut values, &mut duplicates, i, call))?;
        queue.check_dequeued_values(&duplicates);
        if queue.items.iter().any(Item::is_unconfirmed) {
            queue.items.retain(|item| !item.is_unconfirmed());
        }
        sort_nearly_sorted(&mut queue.items, |item| item.ei);
        Some(queue)
    }

    #[inline]
    fn record(
        &mut self,
        values: &mut Values,
        duplicates: &mut Vec<(usize, usize)>,
        i: usize,
        call: &Call,
    ) -> Option<()> {
        match call.action {
            ObjectAction::Enqueue => {
                let item = self.item(values.number(call.argument));
                if item.enqueue != NONE {
                    return None;
                }
                item.enqueue = i as u32;
                item.ei = call.invoked;
                item.er = call.completed;
            }
            ObjectAction::Dequeue if !call.is_ok() => self.pending.push(call.invoked),
            ObjectAction::Dequeue if call.result == NOTHING => self.empties.push(i as u32),
            ObjectAction::Dequeue => {
                let number = values.number(call.result);
                let item = self.item(number);
                if item.dequeue == NONE {
                    item.dequeue = i as u32;
                    item.di = call.invoked;
                    item.dr = call.completed;
                } else {
                    duplicates.push((number, i));
                }
            }
            _ => return None,
        }
        Some(())
    }

    #[inline]
    fn item(&mut self, number: usize) -> &mut Item {
        if number == self.items.len() {
            prefetch_for_write(&self.items, 16, 1);
            self.items.push(Item::UNKNOWN);
        }
        &mut self.items[number]
    }

    /// Reports dequeues of values that were never enqueued, already dequeued, or not yet enqueued.
    fn check_dequeued_values(&mut self, duplicates: &[(usize, usize)]) {
        for &(number, dequeue) in duplicates.iter().filter(|(number, _)| self.items[*number].enqueue != NONE) {
            let item = self.items[number];
            let because = format!("{} was enqueued once and dequeued twice", self.value(&item));
            self.findings.add(
                AnomalyType::Duplicate,
                self.part.location(),
                because,
                item.operations().chain([dequeue]),
            );
        }
        let mut failed: Option<BTreeMap<i64, usize>> = None;
        for item in &self.items {
            if item.enqueue == NONE {
                let value = self.call(item.dequeue).result;
                let failed = failed.get_or_insert_with(|| self.failed_enqueues()).get(&value).copied();
                let because = format!("{value} was dequeued, but nobody put it there");
                let witness = failed.into_iter().chain(item.operations());
                self.findings.add(AnomalyType::PhantomValue, self.part.location(), because, witness);
            } else if item.dr < item.ei {
                let because = format!("{} was dequeued before anybody began to enqueue it", self.value(item));
                self.findings.add(AnomalyType::ValueFromTheFuture, self.part.location(), because, item.operations());
            }
        }
    }

    /// By value, the first enqueue that failed.
    fn failed_enqueues(&self) -> BTreeMap<i64, usize> {
        let calls = self.part.indices.iter().rev().map(|&i| (self.call(i), i as usize));
        let failed = calls.filter(|(call, _)| call.action == ObjectAction::Enqueue && !call.may_have_happened());
        failed.map(|(call, i)| (call.argument, i)).collect()
    }

    fn call(&self, i: u32) -> &Call {
        &self.part.history.calls[i as usize]
    }

    fn value(&self, item: &Item) -> i64 {
        self.call(item.enqueue).argument
    }

    fn check_key(mut self) -> Findings {
        if !self.pending.is_empty() {
            self.assign_pending_dequeues();
        }
        if !self.is_in_order() {
            self.check_fifo_order();
        }
        if !self.empties.is_empty() {
            self.check_empty_dequeues();
        }
        self.findings
    }

    /// The selected items, sorted by `er`. Enqueues with unknown outcome come last.
    fn by_end(&self, select: impl Fn(&Item) -> bool) -> Vec<(u64, u32)> {
        let ended = self.items.iter().zip(0..).filter(|(item, _)| item.er != NEVER && select(item));
        let mut by_end: Vec<(u64, u32)> = ended.map(|(item, i)| (item.er, i)).collect();
        sort_nearly_sorted(&mut by_end, |(er, _)| *er);
        by_end
    }

    /// Checks FIFO order in one pass, without branching on times. Also returns `false` if too many
    /// enqueues are concurrent for this method.
    fn is_in_order(&self) -> bool {
        // For each open enqueue: its `er` and `di`. `latest` is the greatest `di` of the ended
        // ones.
        let mut open = [(0, 0); 64];
        let mut count = 0;
        let mut latest = 0;
        let mut is_fifo = true;
        for item in &self.items {
            let mut still_open = 0;
            for at in 0..count {
                let (end, dequeued) = open[at];
                let has_ended = end < item.ei;
                latest = latest.max(if has_ended { dequeued } else { 0 });
                open[still_open] = (end, dequeued);
                still_open += usize::from(!has_ended);
            }
            is_fifo &= item.dr >= latest;
            open[still_open] = (item.er, item.di);
            // An enqueue with unknown outcome precedes nothing.
            count = still_open + usize::from(item.er != NEVER);
            if count == open.len() {
                return false;
            }
        }
        is_fifo
    }

    /// Assigns the values that were not seen to leave to the dequeues with unknown outcome.
    fn assign_pending_dequeues(&mut self) {
        let never_dequeued = self.by_end(|item| item.dequeue == NONE);
        for ((_, i), &invoked) in never_dequeued.iter().zip(&self.pending) {
            self.items[*i as usize].di = invoked;
        }
    }

    /// Reports the first pair of values that violates FIFO order.
    fn check_fifo_order(&mut self) {
        let by_end = self.by_end(|_| true);
        let mut next: usize = 0;
        let mut latest: Option<&Item> = None;
        for b in &self.items {
            while let Some((_, a)) = by_end.get(next).filter(|(er, _)| *er < b.ei) {
                let a = &self.items[*a as usize];
                latest = Some(latest.filter(|latest| latest.di >= a.di).unwrap_or(a));
                next += 1;
            }
            if let Some(a) = latest.filter(|a| b.dr < a.di) {
                let va = self.value(a);
                let vb = self.value(b);
                let (kind, because) = if a.dequeue == NONE {
                    let because =
                        format!("{va} was in the queue before {vb}, but {vb} was dequeued and {va} never was");
                    (AnomalyType::LostValue, because)
                } else {
                    let because = format!(
                        "{va} was in the queue before anybody began to enqueue {vb}, but {vb} was out before anybody began to take {va}"
                    );
                    (AnomalyType::OutOfOrder, because)
                };
                return self.findings.add(kind, self.part.location(), because, a.operations().chain(b.operations()));
            }
        }
    }

    /// A superset of the values that are certainly queued during an empty dequeue, sorted by `er`.
    fn occupants(&self) -> Vec<&Item> {
        let mut empties = self.empties.iter().map(|&i| self.call(i)).peekable();
        let mut occupants: Vec<&Item> = Vec::new();
        for item in &self.items {
            while empties.next_if(|call| call.completed <= item.ei).is_some() {}
            let Some(empty) = empties.peek() else { break };
            if empty.invoked < item.di && item.er < item.di {
                occupants.push(item);
            }
        }
        sort_nearly_sorted(&mut occupants, |item| item.er);
        occupants
    }

    fn check_empty_dequeues(&mut self) {
        let occupants = self.occupants();
        // Unions of overlapping open intervals, in order.
        let mut unions: Vec<(u64, u64)> = Vec::new();
        for item in &occupants {
            match unions.last_mut() {
                Some((_, end)) if item.er < *end => *end = (*end).max(item.di),
                _ => unions.push((item.er, item.di)),
            }
        }
        for &i in &self.empties {
            let call = self.call(i);
            let before = unions.partition_point(|(begin, _)| *begin < call.invoked);
            if before > 0 && unions[before - 1].1 > call.completed {
                let witness = cover(&occupants, call.invoked, call.completed).into_iter().chain([i as usize]);
                let process = client(&self.part.history.labels, call.process);
                let because = format!("{process} found the queue empty, but all the time some value was in it");
                return self.findings.add(AnomalyType::NotEmpty, self.part.location(), because, witness);
            }
        }
    }
}

/// The operations of a few items whose certain intervals cover `from..=to`.
fn cover(occupants: &[&Item], from: u64, to: u64) -> Vec<usize> {
    let mut witness = Vec::new();
    let mut at = from;
    while at <= to {
        let furthest = occupants.iter().filter(|item| item.er < at).max_by_key(|item| item.di);
        let Some(best) = furthest.filter(|best| best.di > at) else { break };
        witness.extend(best.operations());
        at = best.di;
    }
    witness
}
