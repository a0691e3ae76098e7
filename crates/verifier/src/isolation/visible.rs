//! Replays a commit order under a visibility rule: each read must return a version such that no
//! later one is visible to it.
//!
//! A visible write committed earlier, so the chain that makes it visible lies between it and the
//! reader in the order. That search is rarely needed: few reads miss a version committed before
//! their own transaction, and those miss it narrowly.

use history::Outcome;
use history::txn::{MicroOp, Transactions, UNREAD};
use history::verdicts::Variant;

use super::super::file::Flaw;
use super::sessions::OrderConstraints;
use super::store::{MISPLACED_APPEND, ReadState, VersionStore};
use super::{Replay, Rule};

const NONE: u32 = u32::MAX;
/// The visibility searches may visit this many transactions per transaction of the history.
const MAX_VISITS_PER_TRANSACTION: usize = 400;

/// Replays an order of commits (without starts).
pub(super) fn replay(transactions: &Transactions, rule: Rule, keep: Variant, order: &[u32]) -> Replay {
    let mut visible = VisibilityReplay::new(transactions, rule, keep, order);
    for (position, &t) in order.iter().enumerate() {
        if let Err(why) = visible.take(position, t) {
            return Replay::Flaw(Flaw::at_transaction(position, t, why));
        }
        if visible.visits > MAX_VISITS_PER_TRANSACTION * (order.len() + 1000) {
            return Replay::TooLong;
        }
    }
    let missing = visible.constraints.missing();
    missing.map(|t| Flaw::at_transaction(order.len(), t, "is not in the order")).into()
}

struct VisibilityReplay<'a> {
    transactions: &'a Transactions,
    order: &'a [u32],
    rule: Rule,
    store: VersionStore<'a>,
    constraints: OrderConstraints<'a>,
    /// Per transaction: its position in the order.
    position: Vec<u32>,
    /// Per transaction: the last one to which it was found visible, plus 1.
    visible_to: Vec<u32>,
    /// Per key: the last reader (plus 1) whose predecessors wrote it, and read it.
    touched: Vec<(u32, u32)>,
    /// The current transaction's reads: statement, key, and the number of versions seen.
    reads: Vec<(usize, u32, u32)>,
    visits: usize,
}

impl<'a> VisibilityReplay<'a> {
    fn new(transactions: &'a Transactions, rule: Rule, keep: Variant, order: &'a [u32]) -> VisibilityReplay<'a> {
        // Under this rule, only what a transaction has read so far counts.
        let new_constraints =
            if rule == Rule::MonotonicAtomic { OrderConstraints::new } else { OrderConstraints::with_sessions };
        VisibilityReplay {
            transactions,
            order,
            rule,
            store: VersionStore::new(transactions),
            constraints: new_constraints(transactions, keep),
            position: vec![NONE; transactions.len()],
            visible_to: vec![0; transactions.len()],
            touched: vec![(0, 0); transactions.keys.len()],
            reads: Vec::new(),
            visits: 0,
        }
    }

    fn take(&mut self, position: usize, t: u32) -> Result<(), &'static str> {
        let at = t as usize;
        if at >= self.transactions.len() || self.transactions.outcome[at] == Outcome::Fail {
            return Err("failed, or does not exist");
        }
        if !self.constraints.start(t) || !self.constraints.commit(t) {
            return Err("is in the order twice, or after one that it precedes");
        }
        self.position[at] = position as u32;
        if self.transactions.outcome[at] == Outcome::Ok {
            self.resolve_reads(t)?;
            self.check_visibility(t)?;
        }
        if !self.store.commit(t, |_| ()) {
            return Err("writes what was written before");
        }
        let ok = self.transactions.outcome[at] == Outcome::Ok;
        if ok && !self.store.reads_are_prefixes(t) { Err(MISPLACED_APPEND) } else { Ok(()) }
    }

    /// Maps the transaction's reads to states of the store.
    fn resolve_reads(&mut self, t: u32) -> Result<(), &'static str> {
        self.reads.clear();
        for (statement, op) in self.transactions.ops(t).iter().enumerate() {
            if op.kind.is_write() {
                self.store.write(t, op);
            } else if op.value != UNREAD {
                match self.store.read(t, op, self.rule.is_strict()) {
                    ReadState::Committed(state) => self.reads.push((statement, op.key, state)),
                    ReadState::Own => {}
                    ReadState::Never => return Err("reads what was not committed before it"),
                }
            }
        }
        Ok(())
    }

    fn check_visibility(&mut self, t: u32) -> Result<(), &'static str> {
        if self.rule == Rule::Cursor && self.loses_update(t) {
            return Err("does not replace the version that it read");
        }
        if self.rule == Rule::Statements && self.reads_go_backwards() {
            return Err("reads an older state than at a statement before");
        }
        if matches!(self.rule, Rule::Cursor | Rule::Committed | Rule::Statements) {
            return Ok(());
        }
        let missed = |(_, key, state): &(usize, u32, u32)| *state < self.store.len(*key);
        if !self.reads.iter().any(missed) {
            return Ok(());
        }
        let reads = std::mem::take(&mut self.reads);
        let stale = match self.rule {
            Rule::Updates => self.writes(t) || self.misses_update(t, &reads),
            _ => self.sees_stale(t, &reads),
        };
        self.reads = reads;
        if stale { Err("does not read the last version that is visible to it") } else { Ok(()) }
    }

    /// Whether another commit came between the transaction's first read of a key and its write.
    fn loses_update(&self, t: u32) -> bool {
        let mut ops = self.transactions.ops(t).iter().filter(|op| op.kind.is_write());
        ops.any(|op| {
            let first = self.reads.iter().find(|(_, key, _)| *key == op.key);
            first.is_some_and(|(_, key, state)| *state < self.store.len(*key))
        })
    }

    /// Whether no monotonic sequence of store states explains the reads.
    fn reads_go_backwards(&self) -> bool {
        let after = |writer: u32| self.position[writer as usize] + 1;
        let mut commits = 0;
        self.reads.iter().any(|(_, key, state)| {
            commits = self.store.writer_of_state(*key, *state).map_or(0, after).max(commits);
            self.store.writers_after(*key, *state).first().is_some_and(|next| commits >= after(*next))
        })
    }

    fn writes(&self, t: u32) -> bool {
        self.transactions.ops(t).iter().any(|op| op.kind.is_write())
    }

    /// Whether a missed update precedes a seen one in every serial order of the updating
    /// transactions. One precedes another if they conflict on a key, or transitively.
    fn misses_update(&mut self, t: u32, reads: &[(usize, u32, u32)]) -> bool {
        for (_, key, state) in reads {
            if let Some(writer) = self.store.writer_of_state(*key, *state) {
                self.visible_to[writer as usize] = t + 1;
            }
        }
        for position in (self.oldest_missed(reads)..self.position[t as usize]).rev() {
            let earlier = self.order[position as usize];
            self.visits += 1;
            if !self.writes(earlier) {
                continue;
            }
            let is_ok = self.transactions.outcome[earlier as usize] == Outcome::Ok;
            let ops =
                self.transactions.ops(earlier).iter().filter(|op| op.kind.is_write() || is_ok && op.value != UNREAD);
            let touched = |op: &MicroOp| {
                let (written, read) = self.touched[op.key as usize];
                written == t + 1 || op.kind.is_write() && read == t + 1
            };
            if self.visible_to[earlier as usize] == t + 1 || ops.clone().any(touched) {
                self.visible_to[earlier as usize] = t + 1;
                for op in ops {
                    let (written, read) = &mut self.touched[op.key as usize];
                    *(if op.kind.is_write() { written } else { read }) = t + 1;
                }
            }
        }
        let visible = |writer: &u32| self.visible_to[*writer as usize] == t + 1;
        reads.iter().any(|(_, key, state)| self.store.writers_after(*key, *state).iter().any(visible))
    }

    fn sees_stale(&mut self, t: u32, reads: &[(usize, u32, u32)]) -> bool {
        let by_statement = matches!(self.rule, Rule::MonotonicView | Rule::MonotonicAtomic);
        if !by_statement {
            self.mark(t, usize::MAX, self.oldest_missed(reads));
        }
        reads.iter().enumerate().any(|(at, (statement, key, state))| {
            if *state == self.store.len(*key) {
                return false;
            }
            if by_statement {
                self.mark(t, *statement, self.oldest_missed(&reads[at..=at]));
            }
            let writers_after = self.store.writers_after(*key, *state);
            let visible = |writer: &u32| self.visible_to[*writer as usize] == t + 1;
            writers_after.iter().any(visible)
        })
    }

    /// The earliest position in the order of a version that these reads missed.
    fn oldest_missed(&self, reads: &[(usize, u32, u32)]) -> u32 {
        let missed = reads.iter().flat_map(|(_, key, state)| self.store.writers_after(*key, *state));
        missed.map(|writer| self.position[*writer as usize]).min().unwrap_or(NONE)
    }

    /// Marks the transactions visible to `t` at `statement`, back to position `oldest_missed`.
    fn mark(&mut self, t: u32, statement: usize, oldest_missed: u32) {
        let until = match self.rule {
            Rule::MonotonicAtomic => statement,
            _ => statement.saturating_add(1),
        };
        self.mark_direct(t, t, until);
        if self.rule == Rule::MonotonicAtomic {
            return;
        }
        if self.rule == Rule::Atomic {
            let mut before = self.constraints.before(t);
            while let Some(earlier) = before.filter(|earlier| self.position[*earlier as usize] >= oldest_missed) {
                self.visible_to[earlier as usize] = t + 1;
                before = self.constraints.before(earlier);
                self.visits += 1;
            }
            return;
        }
        let mut invoked = self.transactions.invoked[t as usize];
        let real_time = self.constraints.is_real_time();
        for position in (oldest_missed..self.position[t as usize]).rev() {
            let earlier = self.order[position as usize];
            self.visits += 1;
            if real_time && self.transactions.completed[earlier as usize] < invoked {
                self.visible_to[earlier as usize] = t + 1;
            }
            if self.visible_to[earlier as usize] == t + 1 {
                invoked = invoked.max(self.transactions.invoked[earlier as usize]);
                self.mark_direct(t, earlier, usize::MAX);
            }
        }
    }

    /// Marks as visible to `t` the wr, session and ww predecessors of `earlier` before `until`.
    fn mark_direct(&mut self, t: u32, earlier: u32, until: usize) {
        let ops = self.transactions.ops(earlier);
        let reads = self.transactions.outcome[earlier as usize] == Outcome::Ok;
        for op in &ops[..until.min(ops.len())] {
            let writer = match op.kind.is_write() {
                true if self.follows_ww_edges() && earlier != t => self.store.previous_writer(op.value, op.key),
                true if self.follows_ww_edges() => self.store.last(op.key),
                false if reads && op.value != UNREAD => self.read_from(earlier, op),
                _ => None,
            };
            if let Some(writer) = writer {
                self.visible_to[writer as usize] = t + 1;
            }
        }
        if let Some(before) = self.constraints.before(earlier).filter(|_| self.rule != Rule::MonotonicAtomic) {
            self.visible_to[before as usize] = t + 1;
        }
    }

    fn follows_ww_edges(&self) -> bool {
        matches!(self.rule, Rule::Parallel | Rule::Consistent | Rule::MonotonicView)
    }

    /// The last writer, other than the reader, of the versions that a read shows.
    fn read_from(&self, reader: u32, op: &MicroOp) -> Option<u32> {
        let single = std::slice::from_ref(&op.value);
        let list = if op.kind == history::txn::MicroOpKind::ReadList { self.transactions.list(op) } else { single };
        let writers = list.iter().rev().map(|version| self.store.writer_of(*version));
        writers.flatten().find(|writer| *writer != reader)
    }
}
