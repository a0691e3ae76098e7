//! Builds the order of a counter that is only incremented by one.
//!
//! The k-th increment falls between the latest invocation of a read below `k` and the earliest
//! completion of a read of at least `k`. Of the increments invoked by then, the first to complete
//! is chosen.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use history::object::{NEVER, ObjectAction};
use history::verdicts::sort::sort_nearly_sorted;
use verifier::counter::Counts;

use super::KeyHistory;

/// Why an order of increments does not prove the counter. `Err`: not all increments are by one.
pub(super) fn refute(part: KeyHistory<'_>) -> Result<Option<String>, ()> {
    let counts = Counts::from_calls(part.calls().map(|(_, call)| call), part.indices.len()).ok_or(())?;
    Ok(counts.refute(&increments(&counts)))
}

/// An order of the operations.
pub(super) fn order(part: KeyHistory<'_>) -> Option<Vec<u32>> {
    let counts = Counts::from_calls(part.calls().map(|(_, call)| call), part.indices.len())?;
    let indices: Vec<u32> = part.calls().filter(|(_, call)| call.action == ObjectAction::Add).map(|(i, _)| i).collect();
    let reads = part.calls().filter(|(_, call)| call.action == ObjectAction::Read && call.is_ok());
    let mut reads: Vec<(i64, u64, u32)> = reads.map(|(i, call)| (call.result, call.invoked, i)).collect();
    sort_nearly_sorted(&mut reads, |read| *read);
    let adds: Vec<u32> = increments(&counts).into_iter().map(|at| indices[at as usize]).collect();
    Some(merged(&reads, &adds))
}

/// The increments in order; optional ones come last or are left out.
fn increments(counts: &Counts) -> Vec<u32> {
    let mut deadlines: Vec<u64> = counts.reads.iter().map(|(_, deadline)| *deadline).collect();
    for k in (1..deadlines.len()).rev() {
        deadlines[k - 1] = deadlines[k - 1].min(deadlines[k]);
    }
    let mut waiting = BinaryHeap::new();
    let mut order = Vec::with_capacity(counts.adds.len());
    let mut adds = counts.adds.iter().zip(0..).peekable();
    for deadline in &deadlines[1..] {
        while let Some(((_, completed), at)) = adds.next_if(|((invoked, _), _)| invoked <= deadline) {
            waiting.push(Reverse((*completed, at)));
        }
        order.extend(waiting.pop().map(|Reverse((_, at))| at));
    }
    let mut unused: Vec<u32> = waiting.into_iter().map(|Reverse((_, at))| at).chain(adds.map(|(_, at)| at)).collect();
    unused.retain(|at| counts.adds[*at as usize].1 != NEVER);
    unused.sort_unstable();
    order.extend(unused);
    order
}

/// Places every read of `v` after the `v`-th increment.
fn merged(reads: &[(i64, u64, u32)], adds: &[u32]) -> Vec<u32> {
    let mut order = Vec::with_capacity(reads.len() + adds.len());
    let mut reads = reads.iter().peekable();
    for count in 0..=adds.len() {
        while let Some((.., i)) = reads.next_if(|(value, ..)| *value <= count as i64) {
            order.push(*i);
        }
        order.extend(adds.get(count));
    }
    order.extend(reads.map(|(.., i)| *i));
    order
}
