//! Sets aside the values that were written more than once, for example by a retry after a timeout.
//! A read of such a value does not identify its writer, so no dependency follows from it.

use history::Outcome;
use history::txn::{INITIAL, MicroOpKind, Transactions, UNREAD};

/// The history without the writes and reads of repeated values. If it violates a level, so does the
/// whole.
pub(crate) fn without_repeats(transactions: &Transactions) -> Transactions {
    let mut writes = vec![0u32; transactions.sizes().1];
    let possible = (0..transactions.len() as u32).filter(|t| transactions.outcome[*t as usize] != Outcome::Fail);
    for op in possible.flat_map(|t| transactions.ops(t)).filter(|op| !op.kind.is_read()) {
        writes[op.value as usize] += 1;
    }
    let is_unique = |version: &u32| *version == INITIAL || writes[*version as usize] < 2;
    let mut rest = transactions.clone();
    rest.elements.clear();
    for op in rest.ops.iter_mut().filter(|op| op.value != UNREAD) {
        match op.kind {
            MicroOpKind::ReadList => {
                let start = rest.elements.len();
                rest.elements.extend(transactions.list(op).iter().copied().filter(is_unique));
                op.value = start as u32;
                op.length = (rest.elements.len() - start) as u32;
            }
            _ if is_unique(&op.value) => {}
            MicroOpKind::Append => (op.kind, op.value) = (MicroOpKind::ReadList, UNREAD),
            _ => (op.kind, op.value) = (MicroOpKind::Read, UNREAD),
        }
    }
    rest
}
