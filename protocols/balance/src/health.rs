//! Outlier detection: ejects a server after consecutive failures, for exponentially longer periods.

use std::time::Duration;

use base::Time;

/// Whether a server receives requests. After several consecutive failures it is ejected, for longer
/// each time, until it responds again.
#[derive(Clone, Copy, Debug, Default)]
pub struct Health {
    /// Failures since the last answer.
    failed: u32,
    /// How often in a row it was left out.
    times: u32,
    until: Time,
    /// The result of the last active health check.
    down: bool,
}

/// A server is ejected after this many consecutive failures.
const MAX_CONSECUTIVE_FAILURES: u32 = 3;
/// How long a server is left out first, and at most.
const MIN_EJECTION: Duration = Duration::from_secs(1);
const MAX_EJECTION: Duration = Duration::from_secs(60);

impl Health {
    /// Whether it gets requests now.
    pub fn is_well(&self, now: Time) -> bool {
        !self.down && now >= self.until
    }

    /// A request to it has ended.
    pub fn ended(&mut self, now: Time, answered: bool) {
        if answered {
            (self.failed, self.times) = (0, 0);
            return;
        }
        self.failed += 1;
        // One that was left out is on probation: its next failure is enough.
        if now >= self.until && (self.failed >= MAX_CONSECUTIVE_FAILURES || self.times > 0) {
            self.until = now + (MIN_EJECTION * 2u32.saturating_pow(self.times)).min(MAX_EJECTION);
            self.times = (self.times + 1).min(16);
            self.failed = 0;
        }
    }

    /// Records the result of an active health check.
    pub fn checked(&mut self, there: bool) {
        self.down = !there;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Time {
        Time::ZERO + Duration::from_secs(seconds)
    }

    #[test]
    fn who_fails_three_times_in_a_row_is_left_out_longer_each_time() {
        let mut health = Health::default();
        health.ended(at(0), false);
        health.ended(at(0), false);
        assert!(health.is_well(at(0)), "twice may be an accident");
        health.ended(at(0), false);
        assert!(!health.is_well(at(0)) && health.is_well(at(1)));
        health.ended(at(1), false);
        assert!(!health.is_well(at(2)) && health.is_well(at(3)), "on probation one failure is enough");
        health.ended(at(3), true);
        health.ended(at(3), false);
        assert!(health.is_well(at(3)), "it has answered again");
    }

    #[test]
    fn a_check_counts_at_once() {
        let mut health = Health::default();
        health.checked(false);
        assert!(!health.is_well(at(100)));
        health.checked(true);
        assert!(health.is_well(at(100)));
    }
}
