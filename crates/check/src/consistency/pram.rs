//! Checks PRAM (pipelined RAM, or FIFO) consistency (Lipton & Sandberg, 1988): each process can
//! merge its operations with all other processes' writes, in program order, so that its own reads
//! are explained. Other processes' reads do not count, so causality is not transitive.

use history::verdicts::Limit;

use super::check_patterns;
use super::clocks::Reason;
use super::counterexample::Refutation;
use super::memory::each_view;
use super::sessions::{NONE, Sessions};
use crate::consistency::model::Model;

/// PRAM. `O(n k)` where all processes can agree, else at most `O(n k)` a process and round; exact
/// where values are unique.
pub const PRAM: Model = Model {
    name: "pram",
    summary: "each process sees the writes of every other in the order in which that one wrote them",
    decide: |history, options| check_patterns(history, options, "pram", refute),
};

fn refute(sessions: &Sessions, limit: &Limit) -> Result<Option<Refutation>, Reason> {
    each_view(sessions, limit, |session| {
        let session_source = |(op, from): (usize, &u32)| if sessions.session[op] == session { *from } else { NONE };
        sessions.from.iter().enumerate().map(session_source).collect()
    })
}
