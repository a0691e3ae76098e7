//! The online checker of counters, by bounds on each read.
//!
//! The lower bound is an earlier read plus what was added in between, and is known at invocation.
//! The upper bound is all increments invoked before the read ended; it may shrink when one of them
//! fails later. So a read keeps its *slack* to the upper bound until all concurrent operations have
//! ended. Only reads that no other read dominates are kept.
//!
//! This is exact for increments by one without a result. Other amounts are still bounded, but leave
//! the counter undecided.

use history::object::{NOTHING, ObjectAction};

use super::Span;
use super::object::{KeyChecker, OpenCall, Reply, StopReason};

pub(super) struct Counter {
    /// The sum of the acknowledged increments.
    added: i64,
    /// The sum of the invoked increments that have not failed.
    attempted: i64,
    /// Earlier reads as (rank of completion, lower bound implied now); both ascend.
    floors: Vec<(u64, i64)>,
    /// Reads that a failure can still contradict, as (rank of completion, slack); both ascend.
    reads: Vec<(u64, i64)>,
    /// Whether something other than an increment by one was invoked.
    has_other_amounts: bool,
}

impl Counter {
    pub(super) fn new() -> Counter {
        Counter { added: 0, attempted: 0, floors: vec![(0, 0)], reads: Vec::new(), has_other_amounts: false }
    }

    fn check_read(&mut self, value: i64, floor: i64, now: u64) -> Result<(), StopReason> {
        if value < floor {
            let because = format!("{value} was read, and {floor} had been there before");
            return Err(StopReason::Broken("counter too low", because));
        }
        let slack = self.attempted - value;
        if slack < 0 {
            let because = format!("{value} was read, and at most {} can have been added by then", self.attempted);
            return Err(StopReason::Broken("counter too high", because));
        }
        if value > self.floor() {
            self.floors.push((now, value));
        }
        // A later read with no more slack than an earlier one dominates it.
        while self.reads.last().is_some_and(|(_, earlier)| *earlier >= slack) {
            self.reads.pop();
        }
        if slack < self.attempted - self.added {
            self.reads.push((now, slack));
        }
        Ok(())
    }

    fn floor(&self) -> i64 {
        self.floors.last().map_or(0, |(_, bound)| *bound)
    }

    /// An increment invoked at `invoked` succeeded, after every read that had ended by then.
    fn add(&mut self, amount: i64, invoked: u64) {
        self.added += amount;
        let until = self.floors.partition_point(|(ended, _)| *ended < invoked);
        self.floors[..until].iter_mut().for_each(|(_, bound)| *bound += amount);
        let mut max = i64::MIN;
        self.floors.retain(|(_, bound)| {
            let is_higher = *bound > max;
            max = max.max(*bound);
            is_higher
        });
    }

    /// An increment that was invoked at `invoked` did not happen.
    fn fail(&mut self, amount: i64, invoked: u64) -> Result<(), StopReason> {
        self.attempted -= amount;
        let from = self.reads.partition_point(|(ended, _)| *ended < invoked);
        self.reads[from..].iter_mut().for_each(|(_, slack)| *slack -= amount);
        if self.reads[from..].iter().any(|(_, slack)| *slack < 0) {
            let because = "what was read needs an increment that failed".to_string();
            return Err(StopReason::Broken("counter too high", because));
        }
        Ok(())
    }
}

impl KeyChecker for Counter {
    fn begin(&mut self, open_call: &OpenCall, _now: u64) -> Result<i64, StopReason> {
        match open_call.action {
            ObjectAction::Read => Ok(self.floor()),
            ObjectAction::Add if open_call.argument >= 0 => {
                self.has_other_amounts |= open_call.argument != 1;
                let sum = self.attempted.checked_add(open_call.argument);
                self.attempted = sum.ok_or_else(|| StopReason::Undecided("it leaves the numbers".to_string()))?;
                Ok(0)
            }
            ObjectAction::Add => Err(StopReason::Undecided("it is decremented".to_string())),
            action => Err(StopReason::Undecided(format!("`{action}` of a counter"))),
        }
    }

    fn end(&mut self, open_call: &OpenCall, answer: &Reply<'_>, span: Span) -> Result<(), StopReason> {
        match (open_call.action, answer.outcome) {
            (ObjectAction::Add, history::Outcome::Fail) => self.fail(open_call.argument, span.invoked),
            (ObjectAction::Add, history::Outcome::Ok) => {
                self.add(open_call.argument, span.invoked);
                self.has_other_amounts |= answer.result != NOTHING;
                Ok(())
            }
            (ObjectAction::Read, history::Outcome::Ok) if answer.result != NOTHING => {
                self.check_read(answer.result, open_call.note, span.now)
            }
            _ => Ok(()),
        }
    }

    fn settle(&mut self, watermark: u64) -> Result<(), StopReason> {
        let settled = self.reads.partition_point(|(ended, _)| *ended < watermark);
        self.reads.drain(..settled);
        // All future increments follow these reads, so the highest lower bound stays the highest.
        let settled = self.floors.partition_point(|(ended, _)| *ended < watermark);
        self.floors.drain(..settled.saturating_sub(1));
        Ok(())
    }

    fn undecided_reason(&self) -> Option<&'static str> {
        self.has_other_amounts.then_some("not all increments are of one, and answer nothing")
    }

    fn entries(&self) -> usize {
        self.reads.len() + self.floors.len()
    }
}
