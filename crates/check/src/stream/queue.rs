//! The online checker of FIFO queues.
//!
//! - Dequeuing a value that is not in the queue, or no longer, is a violation.
//! - When `b` is dequeued, every remaining `a` whose enqueue ended before `b`'s began is *overdue*:
//!   a dequeue open at that moment must have taken it, and each needs its own.
//! - An empty dequeue needs an instant at which no value was certainly in the queue. That is
//!   checked once all concurrent operations have ended, and is undecided if a dequeue with unknown
//!   outcome may have emptied the queue.
//!
//! A value is forgotten when it is dequeued and its enqueue has ended.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};
use std::hash::BuildHasherDefault;

use base::Fingerprint;
use history::Outcome;
use history::object::{NOTHING, ObjectAction};

use super::Span;
use super::object::{KeyChecker, OpenCall, Reply, StopReason};

#[derive(Default)]
pub(super) struct Queue {
    values: HashMap<i64, QueuedValue, BuildHasherDefault<Fingerprint>>,
    /// The queued values that are not overdue, by the rank of their enqueue's completion.
    waiting: BTreeMap<u64, i64>,
    /// The overdue values by the same rank, each with the rank at which it became overdue.
    overdue: BTreeMap<u64, u64>,
    /// The invocations of the open dequeues, including those with unknown outcome.
    dequeues: BTreeSet<u64>,
    occupancy: Occupancy,
    /// An empty dequeue can only be explained by a dequeue with unknown outcome.
    uncertain: bool,
}

struct QueuedValue {
    enqueued: u64,
    /// The rank of the enqueue's completion.
    enqueue_completed: Option<u64>,
    /// It was dequeued while its enqueue was open.
    is_dequeued: bool,
}

/// Tracks when the queue was certainly not empty, up to the watermark.
#[derive(Default)]
struct Occupancy {
    /// Events beyond the watermark, by rank: changes in size, and empty dequeues.
    deferred: BinaryHeap<Reverse<(u64, Change)>>,
    count: u64,
    /// The last rank at which the queue may have been empty.
    empty_until: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    Enqueued,
    Dequeued,
    EmptyDequeue { since: u64 },
}

impl Queue {
    fn enqueue_ended(&mut self, value: i64, outcome: Outcome, now: u64) -> Result<(), StopReason> {
        let Some(entry) = self.values.get_mut(&value) else { return Ok(()) };
        match outcome {
            Outcome::Fail if entry.is_dequeued => {
                let because = format!("{value} was dequeued, and its enqueue failed");
                return Err(StopReason::Broken("phantom value", because));
            }
            Outcome::Ok if !entry.is_dequeued => {
                entry.enqueue_completed = Some(now);
                self.waiting.insert(now, value);
                self.occupancy.deferred.push(Reverse((now, Change::Enqueued)));
            }
            Outcome::Info if !entry.is_dequeued => {}
            _ => drop(self.values.remove(&value)),
        }
        Ok(())
    }

    fn dequeued(&mut self, value: i64, span: Span) -> Result<(), StopReason> {
        let Some(entry) = self.values.get_mut(&value).filter(|entry| !entry.is_dequeued) else {
            let because = format!("{value} was dequeued, and it was not in the queue: never, or no more");
            return Err(StopReason::Broken("phantom value", because));
        };
        let enqueued = entry.enqueued;
        match entry.enqueue_completed {
            Some(enqueue_completed) => {
                self.values.remove(&value);
                self.waiting.remove(&enqueue_completed);
                if self.overdue.remove(&enqueue_completed).is_some_and(|deadline| deadline < span.invoked) {
                    let because = format!("{value} should have been dequeued before, and still was there");
                    return Err(StopReason::Broken("out of order", because));
                }
                self.occupancy.deferred.push(Reverse((span.invoked.max(enqueue_completed), Change::Dequeued)));
            }
            None => entry.is_dequeued = true,
        }
        while let Some(first) = self.waiting.first_entry().filter(|first| *first.key() < enqueued) {
            self.overdue.insert(first.remove_entry().0, span.now);
        }
        Ok(())
    }

    /// Every overdue value needs a dequeue of its own, that was invoked before it was overdue
    /// (Hall's condition).
    fn can_match_overdue(&self) -> bool {
        if self.overdue.len() > self.dequeues.len() {
            return false;
        }
        let mut deadlines: Vec<u64> = self.overdue.values().copied().collect();
        deadlines.sort_unstable();
        deadlines.iter().zip(self.dequeues.iter()).all(|(deadline, invoked)| invoked < deadline)
    }
}

impl Occupancy {
    /// Advances to the watermark. Returns the first empty dequeue that overlaps no gap.
    fn advance(&mut self, watermark: u64) -> Option<u64> {
        let mut violation = None;
        while let Some(Reverse((rank, change))) =
            self.deferred.peek().copied().filter(|Reverse((rank, _))| *rank < watermark)
        {
            self.deferred.pop();
            if self.count == 0 {
                self.empty_until = rank;
            }
            match change {
                Change::Enqueued => self.count += 1,
                Change::Dequeued => {
                    self.count -= 1;
                    self.empty_until = if self.count == 0 { rank } else { self.empty_until };
                }
                Change::EmptyDequeue { since } if self.empty_until < since => violation = violation.or(Some(rank)),
                Change::EmptyDequeue { .. } => {}
            }
        }
        violation
    }
}

impl KeyChecker for Queue {
    fn begin(&mut self, open_call: &OpenCall, now: u64) -> Result<i64, StopReason> {
        match open_call.action {
            ObjectAction::Enqueue => {
                let value = QueuedValue { enqueued: now, enqueue_completed: None, is_dequeued: false };
                match self.values.insert(open_call.argument, value) {
                    Some(_) => Err(StopReason::Undecided(format!("{} is enqueued twice", open_call.argument))),
                    None => Ok(0),
                }
            }
            ObjectAction::Dequeue => {
                self.dequeues.insert(now);
                Ok(0)
            }
            action => Err(StopReason::Undecided(format!("`{action}` of a queue"))),
        }
    }

    fn end(&mut self, open_call: &OpenCall, answer: &Reply<'_>, span: Span) -> Result<(), StopReason> {
        if open_call.action == ObjectAction::Enqueue {
            return self.enqueue_ended(open_call.argument, answer.outcome, span.now);
        }
        if answer.outcome == Outcome::Info {
            return Ok(());
        }
        self.dequeues.remove(&span.invoked);
        if answer.is_ok() && answer.result == NOTHING {
            self.occupancy.deferred.push(Reverse((span.now, Change::EmptyDequeue { since: span.invoked })));
        } else if answer.is_ok() {
            self.dequeued(answer.result, span)?;
        }
        if self.can_match_overdue() {
            return Ok(());
        }
        let because = "a value was passed over, and no dequeue under way can have taken it".to_string();
        Err(StopReason::Broken("lost value", because))
    }

    fn settle(&mut self, watermark: u64) -> Result<(), StopReason> {
        let Some(empty_at) = self.occupancy.advance(watermark) else { return Ok(()) };
        if self.dequeues.first().is_some_and(|unknown| *unknown < empty_at) {
            self.uncertain = true;
            return Ok(());
        }
        let because = "a dequeue found nothing, but all the time some value was in the queue".to_string();
        Err(StopReason::Broken("not empty", because))
    }

    fn undecided_reason(&self) -> Option<&'static str> {
        self.uncertain.then_some("whether the queue was empty depends on what dequeues of unknown outcome took")
    }

    fn entries(&self) -> usize {
        let kept = self.values.len() + self.waiting.len() + self.overdue.len() + self.dequeues.len();
        kept + self.occupancy.deferred.len()
    }
}
