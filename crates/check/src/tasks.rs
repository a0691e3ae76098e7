//! Decides from the history of a set what has become of each background task. An `add` submits a
//! task, and a read lists each task as often as it was done.
//!
//! A task is accepted when its `add` ends `ok`, and `deadline = max(accepted, last heal) + within`.
//! A read takes effect at some moment of its interval. So only a read that ended by the deadline
//! proves a task on time, and only one that began at or after it proves a task late.
//!
//! The time is `O(n log n)` in the number of operations and listed tasks.

use std::collections::BTreeMap;
use std::time::Duration;

use base::Time;
use history::event::{EventPair, Events, Value};
use history::{Outcome, Phase};

/// A task that was submitted, with any outcome.
pub struct Task {
    /// `None` if the history has only one key.
    pub key: Option<i64>,
    /// The element that its `add` has added.
    pub id: i64,
    /// The index of its `add` in the history.
    pub operation: u32,
    /// When its `add` began.
    pub submitted: Time,
    /// `None` if it was not accepted.
    pub deadline: Option<Time>,
    /// The start of the last read that lacks it, of those that began before `done_by`.
    pub missing_at: Option<Time>,
    /// The earliest end of a read that lists it.
    pub done_by: Option<Time>,
    /// The highest number of times that one read lists it.
    pub times_done: usize,
    /// Whether the read that ended last is a final read, and lacks it.
    is_missing_at_end: bool,
}

/// What has become of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TaskStatus {
    /// Its `add` failed or has an unknown outcome, so it need not be done.
    NotAccepted,
    /// A read that ended by its deadline lists it.
    OnTime,
    /// A read that began at or after its deadline lacks it.
    Late,
    /// The last final read lacks it.
    Lost,
    /// The reads do not show whether it has met its deadline.
    Undecided,
}

impl Task {
    /// The tasks of a history in order of submission. `healed` is zero without faults.
    pub fn all_from_events(events: &Events, healed: Time, within: Duration) -> Vec<Task> {
        let Ok(operations) = events.operations() else { return Vec::new() };
        let mut reads = BTreeMap::<Option<i64>, KeyReads>::new();
        for read in operations.iter().filter(|it| it.function() == "read" && it.outcome == Outcome::Ok) {
            reads.entry(read.invoke.key().integer()).or_default().add(&read);
        }
        let task = |(index, add): (u32, EventPair<'_>)| {
            let deadline = (add.outcome == Outcome::Ok).then(|| end(&add).max(healed) + within);
            reads.entry(add.invoke.key().integer()).or_default().task(index, &add, deadline)
        };
        (0..).zip(operations.iter()).filter(|(_, it)| it.function() == "add").filter_map(task).collect()
    }

    /// What the reads prove about it.
    pub fn status(&self) -> TaskStatus {
        match self.deadline {
            None => TaskStatus::NotAccepted,
            Some(_) if self.is_missing_at_end => TaskStatus::Lost,
            Some(deadline) if self.done_by.is_some_and(|done| done <= deadline) => TaskStatus::OnTime,
            Some(deadline) if self.missing_at.is_some_and(|missing| missing >= deadline) => TaskStatus::Late,
            Some(_) => TaskStatus::Undecided,
        }
    }

    /// Whether it was accepted, and no read has listed it yet.
    pub fn is_pending(&self) -> bool {
        self.deadline.is_some() && self.done_by.is_none()
    }
}

/// The successful reads of one key.
#[derive(Default)]
struct KeyReads {
    listed: BTreeMap<i64, ListedTask>,
    /// When each began, in order.
    starts: Vec<Time>,
    last_end: Time,
    /// How often the read that ended last lists each task, if it is a final read.
    final_counts: Option<BTreeMap<i64, usize>>,
}

/// A task that some read lists.
struct ListedTask {
    /// The indices of the reads that list it, in order, up to those that began at `done_by`.
    reads: Vec<usize>,
    done_by: Time,
    times_done: usize,
}

impl KeyReads {
    /// Reads must be added in order of invocation.
    fn add(&mut self, read: &EventPair<'_>) {
        let ended = end(read);
        let mut counts = BTreeMap::<i64, usize>::new();
        for id in read.value().items().filter_map(Value::integer) {
            *counts.entry(id).or_default() += 1;
        }
        for (&id, &count) in &counts {
            let first = ListedTask { reads: Vec::new(), done_by: ended, times_done: count };
            let task = self.listed.entry(id).or_insert(first);
            task.done_by = task.done_by.min(ended);
            task.times_done = task.times_done.max(count);
            if start(read) <= task.done_by {
                task.reads.push(self.starts.len());
            }
        }
        self.starts.push(start(read));
        if ended >= self.last_end {
            let is_final = read.invoke.extra().get("phase").and_then(Value::word) == Some(Phase::Final.name());
            self.last_end = ended;
            self.final_counts = is_final.then_some(counts);
        }
    }

    fn task(&self, operation: u32, add: &EventPair<'_>, deadline: Option<Time>) -> Option<Task> {
        let id = add.invoke.value().integer()?;
        let listed = self.listed.get(&id);
        Some(Task {
            key: add.invoke.key().integer(),
            id,
            operation,
            submitted: start(add),
            deadline,
            missing_at: self.missing_at(listed),
            done_by: listed.map(|task| task.done_by),
            times_done: listed.map_or(0, |task| task.times_done),
            is_missing_at_end: self.final_counts.as_ref().is_some_and(|counts| !counts.contains_key(&id)),
        })
    }

    fn missing_at(&self, listed: Option<&ListedTask>) -> Option<Time> {
        let Some(task) = listed else { return self.starts.last().copied() };
        let earlier = self.starts.partition_point(|start| *start < task.done_by);
        let lacking = (0..earlier).rfind(|read| task.reads.binary_search(read).is_err())?;
        Some(self.starts[lacking])
    }
}

fn start(operation: &EventPair<'_>) -> Time {
    operation.invoke.time().map_or(Time::ZERO, Time)
}

fn end(operation: &EventPair<'_>) -> Time {
    operation.complete.and_then(|event| event.time()).map_or(Time::MAX, Time)
}
