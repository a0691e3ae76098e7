//! Checks read your writes: a process reads its own last write of a key, or one that may be newer.

use history::verdicts::{AnomalyType, Limit};

use super::check_patterns;
use super::clocks::Reason;
use super::counterexample::{Argument, Refutation};
use super::guarantees::{BySession, SessionTable};
use super::sessions::{INITIAL, NONE, Sessions};
use crate::consistency::model::Model;

/// Read your writes (a session guarantee): all earlier writes of the process are visible to its
/// reads. Linear; exact where values are unique.
pub const READ_YOUR_WRITES: Model = Model {
    name: "read-your-writes",
    summary: "a process sees its own last write of a key, or one of another process",
    decide: |history, options| check_patterns(history, options, "read-your-writes", refute),
};

/// After writing a key, a process must not read it as empty or read an older write of its own. Any
/// other process's write may be newer.
fn refute(sessions: &Sessions, _limit: &Limit) -> Result<Option<Refutation>, Reason> {
    let mut latest: SessionTable<u32> = SessionTable::new(sessions.keys);
    for (session, ops) in BySession::from_sessions(sessions).iter() {
        for &op in ops {
            let key = sessions.key[op as usize];
            let from = sessions.from[op as usize];
            if let Some(own_write) = latest.get(session, key)
                && from != NONE
            {
                if from == INITIAL {
                    return Ok(Some(violation(Argument::new("{0} did not see {1}.", vec![op, own_write]))));
                }
                if sessions.session[from as usize] == session && from < own_write {
                    let text = "{0} saw {1}, but the process had replaced that by {2}.";
                    return Ok(Some(violation(Argument::new(text, vec![op, from, own_write]))));
                }
            }
            if sessions.writes[op as usize] {
                latest.set(session, key, op);
            }
        }
    }
    Ok(None)
}

fn violation(argument: Argument) -> Refutation {
    Refutation::new(AnomalyType::OwnWriteUnseen, argument)
}
