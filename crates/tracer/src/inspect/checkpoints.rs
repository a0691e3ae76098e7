//! Keeps a running hash of each node's execution and samples it every few virtual milliseconds, to
//! find where two runs first diverge.

use std::hash::Hasher;

use base::{Fingerprint, Time};

use crate::data::{Checkpoint, Nondeterminism};
use crate::ids::{NodeIndex, PerNode};
use crate::time::{MONOTONIC_START, since_start};

/// The running hashes of all nodes, and their samples so far.
pub(crate) struct Checkpoints {
    hashes: PerNode<Fingerprint>,
    marks: Vec<Checkpoint>,
    interval: i64,
    next_due: i64,
    nondeterminism: Option<(Time, usize, Nondeterminism)>,
}

/// The initial interval between checkpoints. It doubles whenever there are too many.
const MIN_INTERVAL_NS: i64 = 1_000_000;
const MAX_CHECKPOINTS: usize = 4096;

impl Checkpoints {
    pub fn new(nodes: usize) -> Checkpoints {
        Checkpoints {
            hashes: PerNode::from_fn(nodes, |_| Fingerprint::new()),
            marks: Vec::new(),
            interval: MIN_INTERVAL_NS,
            next_due: MONOTONIC_START + MIN_INTERVAL_NS,
            nondeterminism: None,
        }
    }

    /// Hashes something that a node does, or that happens to it.
    pub fn note(&mut self, node: NodeIndex, what: u64, at: i64) {
        self.hashes[node].word(what);
        self.hashes[node].word(at as u64);
    }

    /// Hashes bytes that a node writes.
    pub fn note_bytes(&mut self, node: NodeIndex, bytes: &[u8]) {
        self.hashes[node].write(bytes);
    }

    /// Records the first point from which the run may not be reproducible.
    pub fn note_nondeterminism(&mut self, node: NodeIndex, why: Nondeterminism, at: i64) {
        self.nondeterminism.get_or_insert((since_start(at), node.into(), why));
    }

    /// The first sign of nondeterminism, with its time and node.
    pub fn nondeterminism(&self) -> Option<(Time, usize, Nondeterminism)> {
        self.nondeterminism
    }

    /// Takes a checkpoint if one is due at `now`.
    #[inline]
    pub fn pass(&mut self, now: i64) {
        if now >= self.next_due {
            self.mark(now);
        }
    }

    fn mark(&mut self, now: i64) {
        let intervals = (now - MONOTONIC_START) / self.interval;
        let prints = self.hashes.iter().map(|hash| hash.finish() as u32).collect();
        self.marks.push(Checkpoint { at: Time((intervals * self.interval) as u64), prints });
        if self.marks.len() == MAX_CHECKPOINTS {
            self.interval *= 2;
            // Keep the checkpoints that the doubled interval would have produced.
            let interval = self.interval as u64;
            self.marks.iter_mut().for_each(|mark| mark.at.0 -= mark.at.0 % interval);
            self.marks.dedup_by_key(|mark| mark.at);
        }
        self.next_due = MONOTONIC_START + ((now - MONOTONIC_START) / self.interval + 1) * self.interval;
    }

    /// The checkpoint interval in nanoseconds, and the checkpoints.
    pub fn marks(&self) -> (u64, &[Checkpoint]) {
        (self.interval as u64, &self.marks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn however_long_it_is_it_has_some_thousand_marks() {
        let mut checkpoint_log = Checkpoints::new(2);
        for at in 1..100_000 {
            checkpoint_log.note(NodeIndex(0), at, 0);
            checkpoint_log.pass(MONOTONIC_START + at as i64 * MIN_INTERVAL_NS + 7);
        }
        let (interval, marks) = checkpoint_log.marks();
        assert_eq!(interval, 32_000_000);
        assert!((2000..MAX_CHECKPOINTS).contains(&marks.len()), "{}", marks.len());
        assert!(marks.iter().all(|mark| mark.at.0.is_multiple_of(interval)) && marks.is_sorted_by_key(|mark| mark.at));
        assert!(marks.windows(2).all(|pair| pair[0].prints[0] != pair[1].prints[0]), "one node does something");
        assert!(marks.windows(2).all(|pair| pair[0].prints[1] == pair[1].prints[1]), "the other does not");
    }
}
