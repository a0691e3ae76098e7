//! Shrinks the operations of an argument to a minimal witness of a weak model's violation.

use crate::search::minimal;
use history::verdicts::Limit;

use super::sessions::Sessions;

/// The total number of operations that all attempts may check.
const MAX_SHRINK_WORK: usize = 2_000_000;

/// Returns the ascending indices of a smaller violation, including the writes that it read. If the
/// budget runs out, the result may not be minimal.
pub(super) fn shrink(sessions: &Sessions, limit: &Limit, broken: &mut dyn FnMut(&Sessions) -> bool) -> Vec<u32> {
    let mut work = MAX_SHRINK_WORK;
    let broken = |indices: &[u32]| {
        if limit.exceeded().is_some() {
            return None;
        }
        work = work.checked_sub(indices.len())?;
        Some(broken(&sessions.only(indices)))
    };
    minimal((0..sessions.len() as u32).collect(), |indices| sessions.closed(&indices), broken)
}
