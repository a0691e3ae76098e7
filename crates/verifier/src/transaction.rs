//! Verifies a serial order of transactions by executing it on lists and registers.
//!
//! If the order explains every read and respects real time (or session order, in a history without
//! times), the history is strict serializable, and so every level holds.

use history::Outcome;
use history::txn::{INITIAL, MicroOp, MicroOpKind, Transactions, UNREAD};
use history::verdicts::Variant;

use super::file::Flaw;
use super::isolation::OrderConstraints;

/// Why the order does not prove that the transactions are strict serializable; `None`: it does.
/// Linear in micro-operations and list elements.
pub fn refute_order(transactions: &Transactions, order: &[u32]) -> Option<String> {
    flaw(transactions, order, Variant::Realtime).map(|flaw| flaw.why)
}

/// Like [`refute_order`], with the position of the flaw.
pub(super) fn flaw(transactions: &Transactions, order: &[u32], keep: Variant) -> Option<Flaw> {
    let mut store = SerialStore::new(transactions);
    let mut constraints = OrderConstraints::new(transactions, keep);
    for (position, &t) in order.iter().enumerate() {
        let at = t as usize;
        if at >= transactions.len() || constraints.has_committed(t) || transactions.outcome[at] == Outcome::Fail {
            return Some(Flaw::at_transaction(position, t, "is in the order twice, failed, or does not exist"));
        }
        if !constraints.start(t) || !constraints.commit(t) {
            return Some(Flaw::at_transaction(position, t, "was over before one that precedes it had begun"));
        }
        if !transactions.ops(t).iter().all(|op| store.run(op)) {
            return Some(Flaw::at_transaction(position, t, "does not read what the ones before it have written"));
        }
    }
    constraints.missing().map(|t| Flaw::at_transaction(order.len(), t, "is not in the order"))
}

/// The current value of every key.
struct SerialStore<'a> {
    transactions: &'a Transactions,
    /// The elements of all lists, grouped by key.
    elements: Vec<u32>,
    /// Per key: the start and the current end of its list.
    lists: Vec<(u32, u32)>,
    registers: Vec<u32>,
}

impl<'a> SerialStore<'a> {
    /// Allocates room for all appends, so that no list ever moves.
    fn new(transactions: &'a Transactions) -> SerialStore<'a> {
        let keys = transactions.keys.len();
        let mut lists = vec![(0, 0); keys];
        let appends = transactions.ops.iter().filter(|op| op.kind == MicroOpKind::Append);
        appends.for_each(|op| lists[op.key as usize].1 += 1);
        let mut end = 0;
        for list in &mut lists {
            let begin = end;
            end += list.1;
            *list = (begin, begin);
        }
        SerialStore { transactions, elements: vec![0; end as usize], lists, registers: vec![INITIAL; keys] }
    }

    /// Applies a micro-operation. Returns false if a read returned something else.
    #[inline]
    fn run(&mut self, op: &MicroOp) -> bool {
        let key = op.key as usize;
        match op.kind {
            MicroOpKind::Append => {
                let (_, end) = &mut self.lists[key];
                self.elements[*end as usize] = op.value;
                *end += 1;
            }
            MicroOpKind::Write => self.registers[key] = op.value,
            MicroOpKind::Read | MicroOpKind::ReadList if op.value == UNREAD => {}
            MicroOpKind::Read => return self.registers[key] == op.value,
            MicroOpKind::ReadList => {
                let (begin, end) = self.lists[key];
                return self.elements[begin as usize..end as usize] == *self.transactions.list(op);
            }
        }
        true
    }
}
