//! Which kinds of faults have had their turn. A fault that was skipped, or has failed, is no turn.

use std::collections::BTreeMap;

use crate::case::Case;
use crate::kinds::Kind;

/// A kind that has had no effect in so many runs is left to chance.
const MAX_MISSES: u32 = 3;

#[derive(Default)]
pub(crate) struct TriedKinds(BTreeMap<Kind, KindTries>);

/// Counts the cases that have a kind at a fixed time.
#[derive(Default)]
struct KindTries {
    drawn: u32,
    ended: u32,
    has_had_effect: bool,
}

impl TriedKinds {
    pub(crate) fn count_draws(&mut self, case: &Case) {
        for kind in case.timed_kinds() {
            self.0.entry(kind).or_default().drawn += 1;
        }
    }

    /// Adds a case that has run.
    pub(crate) fn add(&mut self, case: &Case) {
        for kind in case.timed_kinds() {
            self.0.entry(kind).or_default().ended += 1;
        }
        for fault in case.effective_faults() {
            self.0.entry(fault.kind).or_default().has_had_effect = true;
        }
    }

    /// Whether it has had all its turns without any effect.
    pub(crate) fn has_given_up(&self, kind: Kind) -> bool {
        self.0.get(kind).is_some_and(|tries| !tries.has_had_effect && tries.ended >= MAX_MISSES)
    }

    /// Also true while a case with this kind is running.
    pub(crate) fn contains(&self, kind: Kind) -> bool {
        let Some(tries) = self.0.get(kind) else { return false };
        tries.has_had_effect || tries.drawn > tries.ended || tries.ended >= MAX_MISSES
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::case::DrawnFault;
    use crate::kinds::KILL;

    /// Whether the kind counts as tried after each of three runs.
    fn after_runs(began_ms: Option<u64>) -> [bool; 3] {
        let fault = DrawnFault { began_ms, ..DrawnFault::new(&KILL, 0, 100) };
        let case = Case { faults: vec![fault], ..Case::default() };
        let mut tried = TriedKinds::default();
        std::array::from_fn(|_| {
            tried.count_draws(&case);
            assert!(tried.contains(&KILL));
            tried.add(&case);
            tried.contains(&KILL)
        })
    }

    #[test]
    fn a_skipped_kind_gets_two_more_turns() {
        assert_eq!(after_runs(None), [false, false, true]);
        assert_eq!(after_runs(Some(0)), [true; 3]);
    }
}
