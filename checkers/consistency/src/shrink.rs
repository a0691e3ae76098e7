//! From the operations that an argument names to a witness: a contradiction alone, and no longer
//! one when any operation is taken away (with what saw it).

use check_search::minimal;

use super::sessions::Sessions;

/// Operations judged over all attempts.
const WORK: usize = 2_000_000;

/// Fewer operations that are broken, with the writes of what was seen. Returns places, ascending.
/// When the work runs out the witness is a contradiction, but perhaps not the smallest.
pub(super) fn shrink(sessions: &Sessions, broken: &mut dyn FnMut(&Sessions) -> bool) -> Vec<u32> {
    let mut work = WORK;
    let broken = |places: &[u32]| {
        work = work.checked_sub(places.len())?;
        Some(broken(&sessions.only(places)))
    };
    minimal((0..sessions.len() as u32).collect(), |places| sessions.closed(&places), broken)
}
