//! Checks monotonic writes: a process that sees a write also sees the earlier writes of that
//! write's process, on any key.

use history::verdicts::{AnomalyType, Limit};

use super::check_patterns;
use super::clocks::Reason;
use super::counterexample::{Argument, Refutation};
use super::guarantees::{BySession, SessionTable, WriteSequences};
use super::sessions::{INITIAL, NONE, Sessions};
use crate::consistency::model::Model;

/// Monotonic writes (a session guarantee), assuming monotonic reads, without which the order of
/// writes cannot be observed. Linear; exact where values are unique.
pub const MONOTONIC_WRITES: Model = Model {
    name: "monotonic-writes",
    summary: "monotonic reads, and nobody sees a write before what its process had written before it",
    decide: |history, options| check_patterns(history, options, "monotonic-writes", refute),
};

fn refute(sessions: &Sessions, _limit: &Limit) -> Result<Option<Refutation>, Reason> {
    let by_session = BySession::from_sessions(sessions);
    let writes = WriteSequences::from_sessions(sessions, &by_session);
    let mut first_writes: Vec<Vec<u32>> = vec![Vec::new(); sessions.keys];
    writes.first.iter().for_each(|first| first_writes[sessions.key[*first as usize] as usize].push(*first));
    let mut view = View { sessions, seen: SessionTable::new(sessions.sessions), advances: Vec::new() };
    let mut last_read: SessionTable<u32> = SessionTable::new(sessions.keys);
    for (session, ops) in by_session.iter() {
        view.advances.clear();
        for &op in ops.iter().filter(|op| sessions.from[**op as usize] != NONE) {
            let key = sessions.key[op as usize];
            let from = sessions.from[op as usize];
            let before = last_read.get(session, key);
            if from == INITIAL {
                let firsts = first_writes[key as usize].iter();
                let missed = firsts.filter_map(|first| Some((*first, view.revealing_read(session, *first)?))).next();
                if let Some((first, revealing)) = missed {
                    let text = "{0} showed {1}, so {2} was there, too; but later {3} found nothing.";
                    let ops = vec![revealing, sessions.from[revealing as usize], first, op];
                    return Ok(Some(violation(Argument::new(text, ops))));
                }
                continue;
            }
            let newer = writes.next[from as usize];
            if newer != NONE
                && let Some(revealing) = view.revealing_read(session, newer)
            {
                let text = "{0} showed {1}, so {2} was there, too; but later {3} saw {4}, which that replaces.";
                let ops = vec![revealing, sessions.from[revealing as usize], newer, op, from];
                return Ok(Some(violation(Argument::new(text, ops))));
            }
            if let Some(before) = before.filter(|before| sessions.from[*before as usize] != from)
                && let Some(revealing) = view.revealing_read(session, from).filter(|revealing| *revealing <= before)
            {
                let text = "{0} showed {1}, so {2} was there, too, when {3} saw another value: that one is newer. But later {4} saw the former.";
                let ops = vec![revealing, sessions.from[revealing as usize], from, before, op];
                return Ok(Some(violation(Argument::new(text, ops))));
            }
            view.record_read(session, op);
            last_read.set(session, key, op);
        }
    }
    Ok(None)
}

fn violation(argument: Argument) -> Refutation {
    Refutation::new(AnomalyType::NonMonotonicWrite, argument)
}

/// How much of each process's writes one process has seen so far.
struct View<'a> {
    sessions: &'a Sessions,
    /// Per writing session: the index of its latest entry in `advances`.
    seen: SessionTable<u32>,
    /// Linked lists of the reads that saw further into a session: the read, and the previous entry.
    advances: Vec<(u32, u32)>,
}

impl View<'_> {
    fn record_read(&mut self, session: u32, read: u32) {
        let from = self.sessions.from[read as usize];
        let writer = self.sessions.session[from as usize];
        let index = self.seen.get(session, writer).unwrap_or(NONE);
        if index == NONE || self.sessions.from[self.advances[index as usize].0 as usize] < from {
            self.advances.push((read, index));
            self.seen.set(session, writer, self.advances.len() as u32 - 1);
        }
    }

    /// The first read of `session` that returned `write` or a later write of the same writer.
    fn revealing_read(&self, session: u32, write: u32) -> Option<u32> {
        let mut index = self.seen.get(session, self.sessions.session[write as usize])?;
        let mut found = None;
        while index != NONE {
            let (read, before) = self.advances[index as usize];
            if self.sessions.from[read as usize] < write {
                break;
            }
            found = Some(read);
            index = before;
        }
        found
    }
}
