//! Compares the online checkers with the offline ones and with brute force: the same verdict, and
//! an alarm at the first event whose prefix is invalid.

mod appends;
mod objects;
mod register;

use check::Verdict;
use check::stream::{Alarm, Progress};

use crate::common::{USUAL_ROUNDS, sample};

/// What a stream said of a history: its first alarm and after how many events it came, and what is
/// known at the end.
type Played = (Option<(usize, Alarm)>, Progress);

/// What came of the histories of a comparison.
#[derive(Debug, Default)]
struct Tally {
    valid: u64,
    invalid: u64,
    undecided: u64,
    /// Invalid, and found at the first event that makes it so.
    earliest: u64,
}

impl Tally {
    fn total(&self) -> u64 {
        self.valid + self.invalid + self.undecided
    }

    /// Notes what a stream said of a history of so many events. `verdict_of` tells whether its first
    /// events are valid, `None` if that is not known; an alarm must come with the first event after
    /// which they are not, if it is to be `exact`.
    fn note(
        &mut self,
        events: usize,
        (first, progress): Played,
        verdict_of: &dyn Fn(usize) -> Option<bool>,
        exact: bool,
        show: &dyn Fn() -> String,
    ) {
        let Some((after, alarm)) = first else {
            return match progress.verdict() {
                Verdict::Valid => {
                    assert_ne!(verdict_of(events), Some(false), "missed:\n{}", show());
                    self.valid += 1;
                }
                Verdict::Unknown { .. } => self.undecided += 1,
                Verdict::Invalid => panic!("invalid without an alarm:\n{}", show()),
            };
        };
        self.invalid += 1;
        assert_eq!(progress.verdict(), Verdict::Invalid);
        assert_ne!(verdict_of(after), Some(true), "false alarm, {alarm}:\n{}", show());
        let early = verdict_of(after - 1) != Some(false);
        assert!(early || !exact, "late, {alarm}:\n{}", show());
        self.earliest += u64::from(early);
    }
}
