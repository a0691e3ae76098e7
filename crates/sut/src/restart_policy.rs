//! When a supervisor starts a program again that has ended by itself.

use std::time::Duration;

use base::Time;

/// Docker doubles the delay of restarts, unless the program ran for [`RestartBackoff::STABLE_AFTER`].
const FIRST_DELAY: Duration = Duration::from_millis(100);
const MAX_DELAY: Duration = Duration::from_secs(60);

/// The exits after which a node is started again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RestartPolicy {
    /// None.
    #[default]
    No,
    /// Those by a signal, or with another code than 0.
    OnFailure,
    /// All.
    Always,
}

impl RestartPolicy {
    /// Whether it starts a node again after such an exit.
    pub fn covers(self, is_success: bool) -> bool {
        self == RestartPolicy::Always || (self == RestartPolicy::OnFailure && !is_success)
    }
}

/// The growing delays between the restarts of one program.
#[derive(Clone, Copy, Debug, Default)]
pub struct RestartBackoff {
    delay: Duration,
}

impl RestartBackoff {
    /// A program that has run this long begins again with the shortest delay.
    pub const STABLE_AFTER: Duration = Duration::from_secs(10);

    /// Counts an exit, and returns when the program starts again.
    pub fn after_exit(&mut self, started: Time, now: Time) -> Time {
        let is_stable = now.since(started) >= Self::STABLE_AFTER;
        self.delay = if is_stable { FIRST_DELAY } else { (2 * self.delay).clamp(FIRST_DELAY, MAX_DELAY) };
        now + self.delay
    }

    /// Whether the last exit has followed another one quickly.
    pub fn keeps_exiting(self) -> bool {
        self.delay > FIRST_DELAY
    }
}
