//! Sees a loop spin although it makes calls that are not idle, such as `getrusage` or `stat`.
//!
//! A start-up or a scan makes as many harmless calls in a row, but on ever new files. A loop repeats
//! the same few.

use std::collections::BTreeSet;

use crate::time::{MICROSECOND, MILLISECOND};

/// The first calls without an effect are only counted, because telling them apart has a cost.
const UNEXAMINED_CALLS: u32 = 1_000;
/// A loop with more different calls is not recognised.
const MAX_DIFFERENT_CALLS: usize = 64;
/// After this many further calls without a new one, the thread spins.
const MAX_REPEATS: u32 = 2_000;
/// As for a thread that makes only idle calls.
const IDLE_PAUSE_NS: i64 = MILLISECOND;
/// A loop without idle calls may also be work, such as drawing ids. It only gets a slow machine.
const HARMLESS_PAUSE_NS: i64 = 100 * MICROSECOND;

/// The calls of one thread since it has last waited or had an effect.
#[derive(Default)]
pub(super) struct RepeatedCalls {
    count: u32,
    fingerprints: BTreeSet<u64>,
    /// The examined calls since the last new fingerprint.
    repeats: u32,
}

impl RepeatedCalls {
    pub fn needs_fingerprints(&self) -> bool {
        self.count >= UNEXAMINED_CALLS
    }

    /// Counts an idle call. Returns for how long to preempt the thread, if it spins.
    pub fn count_idle(&mut self) -> Option<i64> {
        self.count_repeat().then_some(IDLE_PAUSE_NS)
    }

    /// The same for a harmless call.
    pub fn count_harmless(&mut self, fingerprint: Option<u64>) -> Option<i64> {
        if fingerprint.is_some_and(|fingerprint| self.fingerprints.insert(fingerprint)) {
            self.repeats = 0;
        }
        if self.fingerprints.len() > MAX_DIFFERENT_CALLS {
            *self = RepeatedCalls::default();
        }
        self.count_repeat().then_some(HARMLESS_PAUSE_NS)
    }

    fn count_repeat(&mut self) -> bool {
        self.repeats = self.repeats.saturating_add(self.needs_fingerprints().into());
        self.count = self.count.saturating_add(1);
        self.repeats > MAX_REPEATS
    }
}
