//! Checks monotonic reads: a process never reads a version older than one that it has read.

use history::verdicts::{AnomalyType, Limit};

use super::check_patterns;
use super::clocks::Reason;
use super::counterexample::{Argument, Refutation};
use super::guarantees::{BySession, SessionTable, WriteSequences};
use super::sessions::{INITIAL, NONE, Sessions};
use crate::consistency::model::Model;

/// Monotonic reads (a session guarantee): a write that is visible to a read stays visible to later
/// reads of the same process. Linear; exact where values are unique.
pub const MONOTONIC_READS: Model = Model {
    name: "monotonic-reads",
    summary: "no process reads a version again that it has seen replaced, or one that its writer wrote earlier",
    decide: |history, options| check_patterns(history, options, "monotonic-reads", refute),
};

fn refute(sessions: &Sessions, _limit: &Limit) -> Result<Option<Refutation>, Reason> {
    let by_session = BySession::from_sessions(sessions);
    let writes = WriteSequences::from_sessions(sessions, &by_session);
    // The latest non-initial read of each key, and the latest read from each write sequence.
    let mut last_read: SessionTable<u32> = SessionTable::new(sessions.keys);
    let mut newest: SessionTable<u32> = SessionTable::new(writes.first.len());
    for (session, ops) in by_session.iter() {
        for &op in ops.iter().filter(|op| sessions.from[**op as usize] != NONE) {
            let key = sessions.key[op as usize];
            let from = sessions.from[op as usize];
            let before = last_read.get(session, key);
            if from == INITIAL {
                let Some(before) = before else { continue };
                let text = "{0} found a value, and later {1} found nothing.";
                return Ok(Some(violation(Argument::new(text, vec![before, op]))));
            }
            let sequence = writes.id[from as usize];
            let other_read = before.filter(|before| sessions.from[*before as usize] != from);
            if let Some((other_read, newer)) = other_read.zip(newest.get(session, sequence)) {
                let seen = sessions.from[newer as usize];
                if seen == from {
                    let text = "{0} and {2} saw the same value, but {1} between them another: so each would have to replace the other.";
                    return Ok(Some(violation(Argument::new(text, vec![newer, other_read, op]))));
                }
                if seen > from {
                    let text = "{0} saw {1}, and later {2} saw {3}, which the same process had written before that.";
                    return Ok(Some(violation(Argument::new(text, vec![newer, seen, op, from]))));
                }
            }
            last_read.set(session, key, op);
            newest.set(session, sequence, op);
        }
    }
    Ok(None)
}

fn violation(argument: Argument) -> Refutation {
    Refutation::new(AnomalyType::NonMonotonicRead, argument)
}
