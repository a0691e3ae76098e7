//! Outlier detection: ejects a server after consecutive failures, for exponentially longer periods.

use std::time::Duration;

use base::Time;

/// Whether a server receives requests. After several consecutive failures it is ejected, for longer
/// each time, until it responds again.
#[derive(Clone, Copy, Debug, Default)]
pub struct Health {
    /// Failures since the last success.
    failures: u32,
    /// Consecutive ejections.
    ejections: u32,
    /// When the current ejection ends.
    until: Time,
    /// Whether the last active health check failed.
    down: bool,
}

/// A server is ejected after this many consecutive failures.
const MAX_CONSECUTIVE_FAILURES: u32 = 3;
/// The lengths of the first and the longest ejection.
const MIN_EJECTION: Duration = Duration::from_secs(1);
const MAX_EJECTION: Duration = Duration::from_secs(60);

impl Health {
    /// Whether it gets requests now.
    pub fn is_healthy(&self, now: Time) -> bool {
        !self.down && now >= self.until
    }

    /// Records the outcome of a request.
    pub fn record_outcome(&mut self, now: Time, succeeded: bool) {
        if succeeded {
            self.failures = 0;
            self.ejections = 0;
            return;
        }
        self.failures += 1;
        // After an ejection, one failure is enough for the next.
        if now >= self.until && (self.failures >= MAX_CONSECUTIVE_FAILURES || self.ejections > 0) {
            self.until = now + (MIN_EJECTION * 2u32.saturating_pow(self.ejections)).min(MAX_EJECTION);
            self.ejections = (self.ejections + 1).min(16);
            self.failures = 0;
        }
    }

    /// Records the result of an active health check.
    pub fn record_check(&mut self, healthy: bool) {
        self.down = !healthy;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Time {
        Time::ZERO + Duration::from_secs(seconds)
    }

    #[test]
    fn three_consecutive_failures_eject_a_server_for_longer_each_time() {
        let mut health = Health::default();
        health.record_outcome(at(0), false);
        health.record_outcome(at(0), false);
        assert!(health.is_healthy(at(0)), "twice may be an accident");
        health.record_outcome(at(0), false);
        assert!(!health.is_healthy(at(0)) && health.is_healthy(at(1)));
        health.record_outcome(at(1), false);
        assert!(!health.is_healthy(at(2)) && health.is_healthy(at(3)), "on probation one failure is enough");
        health.record_outcome(at(3), true);
        health.record_outcome(at(3), false);
        assert!(health.is_healthy(at(3)), "it has answered again");
    }

    #[test]
    fn a_check_counts_at_once() {
        let mut health = Health::default();
        health.record_check(false);
        assert!(!health.is_healthy(at(100)));
        health.record_check(true);
        assert!(health.is_healthy(at(100)));
    }
}
