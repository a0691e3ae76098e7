//! The few operations of a contradiction, where what was read needs those that wrote it: without
//! them every read would be a contradiction, which explains nothing.

use std::collections::BTreeSet;

use check_search::minimal;

/// Operations searched for one witness, over all searches. When it runs out the witness is what it
/// is then: a contradiction, but perhaps not the smallest.
const WORK: usize = 1_000_000;

/// Of operations that contradict each other, fewer that do, ascending. `needs` says for each
/// operation which others must stay with it; `contradicts` decides some of them.
pub(super) fn shrink_with_needs(needs: &[Vec<u32>], contradicts: impl Fn(&[u32]) -> bool) -> Vec<u32> {
    let mut work = WORK;
    let contradicts = |places: &[u32]| {
        work = work.checked_sub(places.len() + 1)?;
        Some(contradicts(places))
    };
    minimal((0..needs.len() as u32).collect(), |places| closed(needs, places), contradicts)
}

/// These and all that they need.
fn closed(needs: &[Vec<u32>], mut open: Vec<u32>) -> Vec<u32> {
    let mut closed = BTreeSet::new();
    while let Some(next) = open.pop() {
        if closed.insert(next) {
            open.extend(&needs[next as usize]);
        }
    }
    closed.into_iter().collect()
}
