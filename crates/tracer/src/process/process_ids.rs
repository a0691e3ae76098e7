//! Chooses the id of a program's first process outside containers. Each program has a pid namespace
//! of its own, but ids must not come back: a pid file would then name a live process after a restart.

use crate::ids::OwnTid;

const FIRST: u32 = 1_000;
/// Ids wrap around below the smallest usual `pid_max`, 32768.
const LAST: u32 = 31_000;
/// Leaves room for the threads and children of a program that has only just started.
const STEP: u32 = 101;

/// The ids of one node.
pub(crate) struct ProcessIds {
    highest: u32,
}

impl ProcessIds {
    pub fn new() -> ProcessIds {
        ProcessIds { highest: FIRST - STEP }
    }

    /// An id above all that the node has had, until they wrap around.
    pub fn next(&mut self) -> u32 {
        self.highest = if self.highest + STEP > LAST { FIRST } else { self.highest + STEP };
        self.highest
    }

    /// The kernel has given this id to a thread.
    pub fn note(&mut self, OwnTid(id): OwnTid) {
        self.highest = self.highest.max(id.unsigned_abs());
    }

    /// Goes on far from the ids with which a world begins.
    pub fn skip(&mut self) {
        self.highest = self.highest.max((FIRST + LAST) / 2);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_program_begins_above_the_children_of_the_last() {
        let mut ids = ProcessIds::new();
        assert_eq!([ids.next(), ids.next()], [FIRST, FIRST + STEP]);
        ids.note(OwnTid(5_000));
        ids.note(OwnTid(1));
        assert_eq!(ids.next(), 5_000 + STEP);
        ids.note(OwnTid(LAST as i32));
        assert_eq!(ids.next(), FIRST);
    }
}
