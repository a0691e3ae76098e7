//! Decides parallel snapshot isolation by trying every arbitration order and visibility relation.

use history::Outcome;
use history::txn::{INITIAL, MicroOpKind, Transactions};

use super::{Keep, any_committed_subset, is_known_read, must_precede, orders, writes};

/// Parallel snapshot isolation by the axioms of Cerone, Bernardi & Gotsman (2015). Some arbitration
/// order and some transitive visibility within it must explain every read by the last visible
/// writer. Visibility relates any two writers of a key, and includes `keep`.
pub fn parallel(history: &Transactions, keep: Keep) -> bool {
    any_committed_subset(history, |members| {
        orders(members, &|a, b| must_precede(history, keep, a, b), &mut |order| {
            let pairs: Vec<(usize, usize)> = (0..order.len()).flat_map(|b| (0..b).map(move |a| (a, b))).collect();
            let required = pairs.iter().map(|(a, b)| {
                must_precede(history, keep, order[*a], order[*b]) || conflict(history, order[*a], order[*b])
            });
            let required = required.enumerate().fold(0u64, |mask, (bit, required)| mask | u64::from(required) << bit);
            (0..1u64 << pairs.len()).filter(|mask| mask & required == required).any(|mask| {
                // The pairs are sorted by their second element, then by their first.
                let sees = |a: usize, b: usize| mask >> (b * b.saturating_sub(1) / 2 + a) & 1 == 1;
                is_transitive(order.len(), &sees) && explains(history, order, &sees)
            })
        })
    })
}

fn conflict(history: &Transactions, a: u32, b: u32) -> bool {
    let left = history.ops(a);
    let right = history.ops(b);
    left.iter().any(|l| writes(l) && right.iter().any(|r| writes(r) && r.key == l.key))
}

fn is_transitive(count: usize, sees: &dyn Fn(usize, usize) -> bool) -> bool {
    let through = |a: usize, b: usize| (b + 1..count).all(|c| !sees(b, c) || sees(a, c));
    (0..count).all(|b| (0..b).all(|a| !sees(a, b) || through(a, b)))
}

fn explains(history: &Transactions, order: &[u32], sees: &dyn Fn(usize, usize) -> bool) -> bool {
    let read = (0..order.len()).filter(|at| history.outcome[order[*at] as usize] == Outcome::Ok);
    read.into_iter().all(|at| {
        let ops = history.ops(order[at]);
        ops.iter().enumerate().filter(|(_, op)| is_known_read(op)).all(|(index, op)| {
            let written = |t: u32| history.ops(t).iter().filter(|o| writes(o) && o.key == op.key).map(|o| o.value);
            let mut versions: Vec<u32> = (0..at).filter(|a| sees(*a, at)).flat_map(|a| written(order[a])).collect();
            versions.extend(ops[..index].iter().filter(|o| writes(o) && o.key == op.key).map(|o| o.value));
            match op.kind {
                MicroOpKind::Read => versions.last().copied().unwrap_or(INITIAL) == op.value,
                _ => versions == history.list(op),
            }
        })
    })
}
