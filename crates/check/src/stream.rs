//! Online checkers, which run during the load. They take one event at a time, report the event at
//! which a violation became certain, and keep only what a later event can still contradict.
//!
//! - [`RegisterStream`]: registers with compare-and-set, by key.
//! - [`ObjectStream`]: queues, sets, counters and locks.
//! - [`AppendStream`]: list-append transactions.
//! - [`OnlineChecker`]: whichever of these a workload needs, fed in the recorder's format.
//! - [`Ticket`]: an open operation; [`Alarm`]: the first violation of an object.
//!
//! # Input
//!
//! Invocations and completions of all processes, in real-time order; at the same instant,
//! invocations come first. A late completion is harmless, because a longer operation allows more.
//! An invocation must never be late.
//!
//! # Guarantees
//!
//! An alarm is a proof: the events so far, with all open operations counted as unknown, violate the
//! model. Unless stated otherwise, it comes with the first such event. A history that a checker
//! cannot follow (such as a value written again while it may still be seen) leaves its object
//! [`Verdict::Unknown`], and the offline check decides.

mod append;
mod counter;
mod dispatch;
mod frontier;
mod lock;
mod object;
mod open;
mod queue;
mod register;
mod set;
mod zones;

use std::fmt;

use history::verdicts::Verdict;

pub use append::{AppendStream, Step};
pub use dispatch::OnlineChecker;
pub use object::ObjectStream;
pub use register::RegisterStream;

/// Identifies an open operation, from its invocation to its completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticket(u32);

/// The invocation and completion of an operation, as ranks (event numbers).
#[derive(Clone, Copy, Debug)]
struct Span {
    invoked: u64,
    now: u64,
}

/// The first violation of one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alarm {
    /// The time of the completion that made it certain.
    pub at: u64,
    /// The key of the object.
    pub key: u32,
    /// The kind of violation, such as `stale read`.
    pub title: &'static str,
    /// The reason, in a sentence.
    pub because: String,
}

impl fmt::Display for Alarm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of key {}: {}", self.title, self.key, self.because)
    }
}

/// The state of an online check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The number of completed operations.
    pub checked: u64,
    /// The number of objects with a violation.
    pub broken: u64,
    /// The number of objects that the checker cannot decide.
    pub undecided: u64,
    /// Why the first of those is undecided.
    pub reason: Option<String>,
}

impl Progress {
    /// The verdict if the history ended here.
    pub fn verdict(&self) -> Verdict {
        match &self.reason {
            _ if self.broken > 0 => Verdict::Invalid,
            Some(reason) => Verdict::unknown(format!("{reason}: check the history afterwards")),
            None => Verdict::Valid,
        }
    }

    fn give_up(&mut self, reason: impl FnOnce() -> String) {
        self.undecided += 1;
        self.reason.get_or_insert_with(reason);
    }
}
