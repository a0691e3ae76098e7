//! Bounds the controller's clock from an agent's, as in Cristian's algorithm.
//!
//! A message is received after it is sent. So a message from the controller gives a lower bound of
//! the controller's time, and a message to it gives an upper bound. Neither assumes that the two
//! directions are equally fast. A bound gets weaker with its age, by the drift that clocks may have.

use std::time::Duration;

use base::Time;
use serde::{Deserialize, Serialize};

/// The timestamps of one message on the agent's and the controller's clock.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct ClockSample {
    pub agent_ns: u64,
    pub controller_ns: u64,
}

/// The tightest bounds so far. Methods take an agent time and return a controller time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClockBounds {
    lower: ClockSample,
    upper: ClockSample,
    max_drift: f64,
}

impl ClockBounds {
    /// Bounds from one message to the agent and one from it.
    pub(crate) fn new(to_agent: ClockSample, from_agent: ClockSample, max_drift: f64) -> ClockBounds {
        ClockBounds { lower: to_agent, upper: from_agent, max_drift }
    }

    /// Keeps the better of each bound. Returns false if they contradict each other, because a clock
    /// has jumped or drifts too fast. The newer bounds then replace these.
    pub(crate) fn tighten(&mut self, newer: ClockBounds) -> bool {
        let now = Time(newer.lower.agent_ns);
        if newer.earliest(now) > self.earliest(now) {
            self.lower = newer.lower;
        }
        if newer.latest(now) < self.latest(now) {
            self.upper = newer.upper;
        }
        let is_consistent = self.earliest(now) <= self.latest(now);
        if !is_consistent {
            *self = newer;
        }
        is_consistent
    }

    pub(crate) fn earliest(&self, time: Time) -> Time {
        extrapolate(self.lower, time, -self.max_drift)
    }

    pub(crate) fn latest(&self, time: Time) -> Time {
        extrapolate(self.upper, time, self.max_drift)
    }

    pub(crate) fn uncertainty(&self, time: Time) -> Duration {
        self.latest(time).since(self.earliest(time))
    }

    /// The best estimate of the controller's time minus the agent's.
    pub(crate) fn offset_ns(&self, time: Time) -> i64 {
        self.earliest(time).0.midpoint(self.latest(time).0) as i64 - time.0 as i64
    }

    /// A time at which the controller's clock is certainly past `self.latest(time)`.
    pub(crate) fn certainly_after(&self, time: Time) -> Time {
        // The last microsecond covers rounding.
        time + self.uncertainty(time).div_f64(1.0 - self.max_drift) + Duration::from_micros(1)
    }
}

fn extrapolate(sample: ClockSample, time: Time, drift: f64) -> Time {
    let age = time.0 as i64 - sample.agent_ns as i64;
    Time(sample.controller_ns.saturating_add_signed(age + (age.abs() as f64 * drift) as i64))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    /// Polls an agent whose clock is 50 ms ahead and has this drift, over a link with uneven delays.
    /// Returns whether all samples were consistent.
    fn poll_for_a_minute(drift: f64, check: impl Fn(&ClockBounds, Time, Time)) -> bool {
        let agent = |controller: u64| 50 * MS + (controller as f64 * (1.0 + drift)) as u64;
        let exchange = |poll: u64| {
            let at = poll * 50 * MS;
            let delay = |way| base::mix(way, poll) % (5 * MS);
            let from_agent = ClockSample { agent_ns: agent(at), controller_ns: at + delay(1) / 10 };
            let to_agent = ClockSample { controller_ns: at + MS, agent_ns: agent(at + MS + delay(2)) };
            ClockBounds::new(to_agent, from_agent, 0.001)
        };
        let mut bounds = exchange(0);
        (1..1200).all(|poll| {
            let is_consistent = bounds.tighten(exchange(poll));
            let later = (poll * 50 + 40) * MS;
            check(&bounds, Time(agent(later)), Time(later));
            is_consistent
        })
    }

    #[test]
    fn the_true_time_stays_within_the_bounds() {
        for drift in [-0.00099, 0.0, 0.00099] {
            assert!(poll_for_a_minute(drift, |bounds, agent, truth| {
                assert!((bounds.earliest(agent)..=bounds.latest(agent)).contains(&truth));
                assert!(bounds.uncertainty(agent) < Duration::from_millis(6));
                assert!(bounds.earliest(bounds.certainly_after(agent)) > bounds.latest(agent));
            }));
        }
    }

    #[test]
    fn too_much_drift_is_noticed() {
        assert!(!poll_for_a_minute(0.003, |_, _, _| {}));
        assert!(!poll_for_a_minute(-0.003, |_, _, _| {}));
    }
}
