//! Decides whether the load generator kept its schedule well enough for the measurements to be
//! trusted.
//!
//! *Lateness* is the time from when an operation was due to when it was sent. Its part that is the
//! generator's own (it was not running, or busy, although a process and a connection were free)
//! distorts what is measured: a starved generator looks exactly like a slow server. The part spent
//! waiting for a free process is the system's and counts as latency.
//!
//! Latency counts from when an operation was due, so a late generator can only raise the latency
//! and lower the rate. An objective that is met anyway would also be met with a punctual generator.

use std::time::Duration;

use crate::histogram::{Histogram, Latency};

/// Lateness up to this, at the 99th percentile, is compared only with the reported p99.
pub const LIMIT: Duration = Duration::from_millis(1);
/// Lateness above this share of a reported percentile makes latencies untrusted.
pub const LIMIT_SHARE: f64 = 0.1;

/// Whether latencies and rates are trustworthy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trust {
    /// The generator kept its schedule.
    Trusted,
    /// The generator was late, as this message describes. The system was no worse than measured,
    /// but may have been better.
    Late(String),
    /// The measurements mean nothing, for this reason.
    Untrusted(String),
}

impl Trust {
    /// Whether this is [`Trust::Trusted`].
    pub fn is_trusted(&self) -> bool {
        *self == Trust::Trusted
    }

    /// Why the measurements are untrusted; `None` if they are trusted.
    pub fn warning(&self) -> Option<&str> {
        match self {
            Trust::Trusted => None,
            Trust::Late(reason) | Trust::Untrusted(reason) => Some(reason),
        }
    }
}

/// Compares the generator's own lateness with the reported latency. A run is untrusted when the p99
/// of the lateness is more than [`LIMIT_SHARE`] of the reported p99, or if it is above [`LIMIT`] and
/// the same holds for p50 or p90.
pub fn trust(lateness: &Histogram, latency: &Histogram) -> Trust {
    let Some(late) = lateness.percentile(0.99) else {
        return Trust::Untrusted("the load generator sent nothing, so its lateness is not known".into());
    };
    let Some(reported) = latency.percentile(0.99) else {
        return Trust::Untrusted("no operation was due, so there is no latency".into());
    };
    if late <= Latency::from(LIMIT) && late.micros() <= reported.micros() * LIMIT_SHARE {
        return Trust::Trusted;
    }
    match [99, 90, 50].into_iter().find_map(|percent| distortion(lateness, latency, percent)) {
        Some(how) => Trust::Late(format!("the load generator was late: {how}")),
        None => Trust::Trusted,
    }
}

/// Describes the lateness at a percentile, if it is too much for the latency there.
fn distortion(lateness: &Histogram, latency: &Histogram, percent: u8) -> Option<String> {
    let quantile = f64::from(percent) / 100.0;
    let late = lateness.percentile(quantile)?;
    let mut reported = latency.percentile(quantile)?;
    let mut whose = "reported";
    // Operations without an answer would excuse any lateness.
    if reported == Latency::Infinite {
        let answered = latency.count() - latency.infinite();
        if answered == 0 {
            return Some(format!("p{percent} {late}, and nothing was answered"));
        }
        reported = latency.percentile(quantile * answered as f64 / latency.count() as f64)?;
        whose = "answers'";
    }
    if late.micros() <= reported.micros() * LIMIT_SHARE {
        return None;
    }
    let share = LIMIT_SHARE * 100.0;
    Some(format!("p{percent} {late}, more than {share} % of the {whose} p{percent} of {reported}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn always(nanos: u64) -> Histogram {
        let mut histogram = Histogram::new();
        histogram.record(nanos);
        histogram
    }

    fn describe(lateness: &Histogram, latency: &Histogram) -> String {
        trust(lateness, latency).warning().unwrap_or("trusted").into()
    }

    #[test]
    fn a_late_generator_is_not_believed() {
        assert_eq!(describe(&always(90_000), &always(1_000_000)), "trusted");
        assert_eq!(
            describe(&always(200_000), &always(1_000_000)),
            "the load generator was late: p99 200 us, more than 10 % of the reported p99 of 1.00 ms"
        );
    }

    #[test]
    fn lateness_is_compared_with_each_figure() {
        let late = always(42_000_000);
        let mut latency = always(7_500_000_000);
        assert_eq!(describe(&late, &latency), "trusted");
        latency.record_infinite();
        assert_eq!(describe(&late, &latency), "trusted");
        (0..5).for_each(|_| latency.record(50_000_000));
        assert_eq!(
            describe(&late, &latency),
            "the load generator was late: p50 42.0 ms, more than 10 % of the reported p50 of 50.0 ms"
        );
    }

    #[test]
    fn a_dead_server_does_not_excuse_a_late_generator_and_silence_is_not_trust() {
        let mut dead = Histogram::new();
        dead.record_infinite();
        assert_eq!(describe(&always(900_000), &dead), "trusted");
        assert!(!trust(&always(2_000_000), &dead).is_trusted());
        assert!(!trust(&Histogram::new(), &always(1)).is_trusted());
        assert!(!trust(&always(1), &Histogram::new()).is_trusted());
    }
}
