//! Classifies operations as reads or writes, to choose the recovery probes: one write and one read
//! that show whether the system still works after the load.

use history::{Datum, Function, Invocation, NIL};

/// What a probe tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// A write, an enqueue, an acquire, or a transaction that writes.
    Write,
    /// A read, a dequeue, a poll, or a read-only transaction.
    Read,
}

/// How many operations are searched for a probe. Probes whose indices are this far apart write
/// different values, and use different locks.
pub const PROBE_SPACING: u64 = 2_000;

impl Access {
    /// What an operation would test. `None` if it is no use as a probe, because a healthy system
    /// may refuse it or it touches no data.
    pub fn of(invocation: &Invocation) -> Option<Access> {
        use Function::{Assign, Cas, Commit, Crash, Dequeue, Drain, Pop, Release, Submit, Subscribe, Txn, Visit};
        let is_read = |step: &Datum| step.items().first().and_then(Datum::text) == Some("r");
        match invocation.request.function {
            Cas | Commit | Assign | Subscribe | Crash | Release | Visit | Submit => None,
            Txn if crate::kafka::is_aborted(invocation) => None,
            // A store that can no longer write may still delete a key that it lacks.
            Function::Write if invocation.body.is_nil() && invocation.request.argument == NIL => None,
            Dequeue | Drain | Pop => Some(Access::Read),
            Txn if invocation.body.items().iter().all(is_read) => Some(Access::Read),
            function => Some(if function.is_mutation() { Access::Write } else { Access::Read }),
        }
    }

    /// `write` or `read`.
    pub fn name(self) -> &'static str {
        match self {
            Access::Write => "write",
            Access::Read => "read",
        }
    }
}
