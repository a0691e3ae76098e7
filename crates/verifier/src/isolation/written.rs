//! Replays an order under read uncommitted: every value read was written, and the writes to each
//! key follow the order of the transactions.
//!
//! A list that was read reveals the order of its appends. A register that was read and then written
//! reveals that the second write follows the first. A transaction that is not in the order was
//! rolled back.

use history::Outcome;
use history::txn::{INITIAL, MicroOpKind, Transactions, UNREAD};
use history::verdicts::Variant;

use super::super::file::Flaw;
use super::sessions::OrderConstraints;

const NONE: u32 = u32::MAX;

/// The first flaw in the order. O(micro-operations + list elements).
pub(super) fn flaw(transactions: &Transactions, order: &[u32], variant: Variant) -> Option<Flaw> {
    let mut constraints = OrderConstraints::new(transactions, variant);
    for (position, &t) in order.iter().enumerate() {
        let exists = (t as usize) < transactions.len() && transactions.outcome[t as usize] != Outcome::Fail;
        if !exists || !constraints.start(t) || !constraints.commit(t) {
            return Some(Flaw::at_transaction(position, t, "is at an impossible position in the order"));
        }
    }
    let mut written = WriteOrderReplay::new(transactions, order);
    let reads = (0..transactions.len() as u32).filter(|t| transactions.outcome[*t as usize] == Outcome::Ok);
    let bad_reader = reads.clone().find(|t| !written.record_reads(*t));
    let bad_reader = bad_reader.or_else(|| reads.clone().find(|t| !written.reads_are_prefixes(*t)));
    let bad_reader = bad_reader.or_else(|| (!written.assign_positions()).then_some(0));
    if let Some(t) = bad_reader {
        return Some(Flaw::at_transaction(order.len(), t, "reads what nobody wrote, or in another order than others"));
    }
    let out_of_order = order.iter().enumerate().find(|(_, t)| !written.follows(**t));
    let out_of_order =
        out_of_order.map(|(position, t)| Flaw::at_transaction(position, *t, "writes before one that it follows"));
    out_of_order.or_else(|| constraints.missing().map(|t| Flaw::at_transaction(order.len(), t, "is not in the order")))
}

struct WriteOrderReplay<'a> {
    transactions: &'a Transactions,
    /// The writer of each version; a failed transaction counts only if there is no other.
    writer: Vec<u32>,
    /// The position of each version in the longest read of its key.
    position: Vec<u32>,
    /// The longest read of each key, without aborted appends.
    longest: Vec<Vec<u32>>,
    /// Per key: the position of the last write so far.
    last: Vec<u32>,
    /// Which transactions were replayed.
    replayed: Vec<bool>,
    /// Which transactions were rolled back.
    aborted: Vec<bool>,
}

impl<'a> WriteOrderReplay<'a> {
    fn new(transactions: &'a Transactions, order: &[u32]) -> WriteOrderReplay<'a> {
        let mut aborted: Vec<bool> = transactions.outcome.iter().map(|outcome| *outcome != Outcome::Ok).collect();
        order.iter().for_each(|t| aborted[*t as usize] = false);
        let (keys, versions) = transactions.sizes();
        let mut writer = vec![NONE; versions];
        for t in 0..transactions.len() as u32 {
            for op in transactions.ops(t).iter().filter(|op| op.kind.is_write()) {
                if writer[op.value as usize] == NONE || !aborted[t as usize] {
                    writer[op.value as usize] = t;
                }
            }
        }
        let longest = vec![Vec::new(); keys];
        let replayed = vec![false; transactions.len()];
        let position = vec![NONE; versions];
        let last = vec![0; keys];
        WriteOrderReplay { transactions, writer, position, longest, last, replayed, aborted }
    }

    /// Records the lists that `t` read, and returns whether all that it read was written.
    fn record_reads(&mut self, t: u32) -> bool {
        let transactions = self.transactions;
        transactions.ops(t).iter().all(|op| {
            let list = transactions.list(op);
            if self.non_aborted(list).count() > self.longest[op.key as usize].len() {
                self.longest[op.key as usize] = self.non_aborted(list).collect();
            }
            let single = op.kind == MicroOpKind::Read && op.value != UNREAD && op.value != INITIAL;
            !single || self.writer[op.value as usize] != NONE
        })
    }

    fn reads_are_prefixes(&self, t: u32) -> bool {
        self.transactions.ops(t).iter().all(|op| {
            let list = self.transactions.list(op);
            let is_repeated = |at: usize| self.is_aborted(list[at]) && list[..at].contains(&list[at]);
            self.non_aborted(list).zip(&self.longest[op.key as usize]).all(|(one, other)| one == *other)
                && !(0..list.len()).any(is_repeated)
        })
    }

    fn non_aborted(&self, list: &[u32]) -> impl Iterator<Item = u32> {
        list.iter().copied().filter(|version| !self.is_aborted(*version))
    }

    fn is_aborted(&self, version: u32) -> bool {
        self.aborted.get(self.writer[version as usize] as usize) == Some(&true)
    }

    /// Whether every element of the longest lists was written, and occurs once.
    fn assign_positions(&mut self) -> bool {
        let lists = std::mem::take(&mut self.longest);
        let mut all = lists.iter().flat_map(|list| list.iter().zip(0..));
        all.all(|(version, at)| {
            self.writer[*version as usize] != NONE
                && std::mem::replace(&mut self.position[*version as usize], at) == NONE
        })
    }

    /// Whether the writes of `t` follow all earlier writes to their keys. Unread appends come last.
    fn follows(&mut self, t: u32) -> bool {
        self.replayed[t as usize] = true;
        let ops = self.transactions.ops(t);
        let ok = self.transactions.outcome[t as usize] == Outcome::Ok;
        ops.iter().filter(|op| op.kind.is_write()).all(|op| {
            let position = self.position[op.value as usize];
            let before = std::mem::replace(&mut self.last[op.key as usize], position);
            // Its first access to the key, if that is a read.
            let replaced =
                ops.iter().find(|first| first.key == op.key).filter(|first| ok && first.kind == MicroOpKind::Read);
            let writer = replaced.and_then(|read| self.writer.get(read.value as usize));
            let is_earlier_or_aborted =
                |writer: &u32| self.replayed[*writer as usize] || self.aborted[*writer as usize];
            (op.kind == MicroOpKind::Write || before <= position) && writer.is_none_or(is_earlier_or_aborted)
        })
    }
}
