//! Shrinks a witness while keeping the writes that its reads depend on; without them every read
//! would be a trivial violation.

use std::collections::BTreeSet;

use crate::search::minimal;
use history::object::Call;
use history::verdicts::Limit;

/// The total number of operations searched while shrinking one witness.
const MAX_SHRINK_WORK: usize = 1_000_000;

/// Returns the ascending indices of a smaller violation. `needs[i]` lists the operations that must
/// stay with operation `i`. It may lack some once `limit` has stopped the check.
pub(super) fn shrink_with_needs(needs: &[Vec<u32>], limit: &Limit, contradicts: impl Fn(&[u32]) -> bool) -> Vec<u32> {
    let mut work = MAX_SHRINK_WORK;
    let contradicts = |indices: &[u32]| {
        if limit.exceeded().is_some() {
            return None;
        }
        work = work.checked_sub(indices.len() + 1)?;
        Some(contradicts(indices))
    };
    minimal((0..needs.len() as u32).collect(), |indices| closure(needs, indices), contradicts)
}

/// The writes of a value (ascending) that `read` may have seen, plus the first that came too late.
/// A write is left out if it ended before the start of one that `overwrites` and precedes the read.
pub(super) fn possible_sources<'a>(
    read: &Call,
    writes: &[u32],
    call: impl Fn(u32) -> &'a Call,
    overwrites: impl Fn(u32) -> bool,
) -> Vec<u32> {
    let begun = writes.partition_point(|&i| call(i).invoked <= read.completed);
    let last = writes[..begun].iter().rfind(|&&i| call(i).completed < read.invoked && overwrites(i));
    let since = last.map_or(0, |&i| call(i).invoked);
    writes.iter().copied().take(begun + 1).filter(|&i| call(i).completed >= since).collect()
}

/// The transitive closure of `open` under `needs`.
fn closure(needs: &[Vec<u32>], mut open: Vec<u32>) -> Vec<u32> {
    let mut closure = BTreeSet::new();
    while let Some(next) = open.pop() {
        if closure.insert(next) {
            open.extend(&needs[next as usize]);
        }
    }
    closure.into_iter().collect()
}
