//! Replays starts and commits under snapshot isolation: a transaction sees what was committed
//! before its start, and its own writes.

use history::Outcome;
use history::txn::{Transactions, UNREAD};
use history::verdicts::Variant;

use super::super::file::Flaw;
use super::sessions::OrderConstraints;
use super::store::{MISPLACED_APPEND, ReadState, VersionStore};

const NONE: u32 = u32::MAX;

/// The first flaw in an order of starts (`2 t`) and commits (`2 t + 1`). With `conflicts`, the
/// first committer wins. O(micro-operations + list elements).
pub(super) fn flaw(transactions: &Transactions, events: &[u32], conflicts: bool, variant: Variant) -> Option<Flaw> {
    let mut replay = Snapshots {
        transactions,
        store: VersionStore::new(transactions),
        constraints: OrderConstraints::new(transactions, variant),
        started: vec![NONE; transactions.len()],
        // Per key: the position of its last commit, plus 1.
        committed: vec![0; transactions.keys.len()],
        conflicts,
    };
    for (position, event) in events.iter().enumerate() {
        let t = event / 2;
        let commits = event % 2 == 1;
        if t as usize >= transactions.len() || transactions.outcome[t as usize] == Outcome::Fail {
            return Some(Flaw::at_transaction(position, t, "failed, or does not exist"));
        }
        let result = if commits { replay.commit(position, t) } else { replay.start(position, t) };
        if let Err(why) = result {
            return Some(Flaw::at_transaction(position, t, why));
        }
    }
    let unfinished =
        replay.started.iter().zip(0..).find(|(at, t)| **at != NONE && !replay.constraints.has_committed(*t));
    let uncommitted = replay.constraints.missing().or(unfinished.map(|(_, t)| t));
    uncommitted.map(|t| Flaw::at_transaction(events.len(), t, "does not commit"))
}

struct Snapshots<'a> {
    transactions: &'a Transactions,
    store: VersionStore<'a>,
    constraints: OrderConstraints<'a>,
    /// Per transaction: the position of its start.
    started: Vec<u32>,
    committed: Vec<u32>,
    conflicts: bool,
}

impl Snapshots<'_> {
    fn start(&mut self, position: usize, t: u32) -> Result<(), &'static str> {
        if std::mem::replace(&mut self.started[t as usize], position as u32) != NONE {
            return Err("starts twice");
        }
        if !self.constraints.start(t) {
            return Err("starts before one that precedes it has committed");
        }
        if self.transactions.outcome[t as usize] != Outcome::Ok {
            return Ok(());
        }
        for op in self.transactions.ops(t) {
            if op.kind.is_write() {
                self.store.write(t, op);
            } else if op.value != UNREAD {
                match self.store.read(t, op, true) {
                    ReadState::Committed(state) if state != self.store.len(op.key) => {
                        return Err("does not read the last version before its start");
                    }
                    ReadState::Never => return Err("does not read what was committed before its start"),
                    _ => {}
                }
            }
        }
        Ok(())
    }

    fn commit(&mut self, position: usize, t: u32) -> Result<(), &'static str> {
        let started = self.started[t as usize];
        if started == NONE {
            return Err("commits before it starts");
        }
        if !self.constraints.commit(t) {
            return Err("commits twice, or was over before another began that has started");
        }
        // One pass over the writes, because a branch on the kind of operation is unpredictable.
        let now = position as u32 + 1;
        let mut has_conflict = false;
        let is_new = self.store.commit(t, |key| {
            let last = std::mem::replace(&mut self.committed[key as usize], now);
            has_conflict |= last > started && last != now;
        });
        // Without write conflicts, its appends land where it read them.
        let ok = self.transactions.outcome[t as usize] == Outcome::Ok;
        match (is_new, has_conflict && self.conflicts) {
            (_, true) => Err("writes to a key that another has written to since its start"),
            (false, _) => Err("writes what was written before"),
            _ if has_conflict && ok && !self.store.reads_are_prefixes(t) => Err(MISPLACED_APPEND),
            _ => Ok(()),
        }
    }
}
