//! Compares the service after a heal with that before the faults. Samples are in order of due time.

use std::time::Duration;

use base::Time;
use measure::recovery::{GOODPUT_SHARE, HOLD};

/// Fewer requests than this show nothing.
const MIN_SAMPLES: usize = 5;
/// A system that answers less than this share does not serve its load.
const MIN_SERVED_SHARE: f64 = 0.75;
/// Two shares differ if they are this many standard errors apart. A run compares many pairs.
const MIN_Z_SCORE: f64 = 3.5;
/// Smaller differences of latency are noise.
const JITTER: Duration = Duration::from_millis(5);
/// A latency that changes by less than this factor shows no trend.
const TREND_FACTOR: f64 = 1.25;
/// Answers come out of a backlog if they take this many times as long as before, and at least so long.
const BACKLOG_FACTOR: u32 = 10;
const MIN_BACKLOG: Duration = Duration::from_millis(500);

#[derive(Clone, Copy)]
pub(super) struct RequestSample {
    pub due: Time,
    pub latency: Duration,
    pub outcome: RequestOutcome,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestOutcome {
    Answered,
    /// An error that may only mean that data has run out or a session has ended.
    Rejected,
    Failed,
    TimedOut,
}

/// How the service after the deadline is worse than before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shortfall {
    Failures { failed: usize, of: usize, are_timeouts: bool },
    GrowingBacklog,
    Slow,
}

/// The service before the faults.
pub(super) struct Baseline {
    served: ServedShare,
    /// The 90th percentile.
    latency: Duration,
    /// How many requests in a row show the state of the system: about those of [`HOLD`].
    window: usize,
}

impl Baseline {
    /// `None` unless the requests were served.
    pub fn from_samples(samples: &[RequestSample]) -> Option<Baseline> {
        let served = ServedShare::count(samples, is_answered);
        if samples.len() < MIN_SAMPLES || served.share() < GOODPUT_SHARE {
            return None;
        }
        let last = samples.last()?.due;
        let window = samples.iter().filter(|sample| sample.due + HOLD > last).count().max(2 * MIN_SAMPLES);
        Some(Baseline { served, latency: latency_quantile(samples, 0.9)?, window })
    }

    /// Judges the requests from a heal on. `None` if the system has recovered or is catching up.
    pub fn shortfall(&self, samples: &[RequestSample], deadline: Time) -> Option<Shortfall> {
        let (in_time, late) = samples.split_at(samples.partition_point(|sample| sample.due < deadline));
        if late.len() < MIN_SAMPLES || in_time.chunks_exact(self.window).any(|window| self.is_as_before(window)) {
            return None;
        }
        let [_, middle, last] = thirds(samples);
        let end = &late[late.len().saturating_sub(self.window)..];
        if served(end).share() >= GOODPUT_SHARE {
            return self.late_recovery(late).or_else(|| self.backlog(middle, last, end));
        }
        let is_catching_up = served(last).clearly_exceeds(served(middle));
        if is_catching_up { None } else { self.failures(late) }
    }

    fn is_as_before(&self, samples: &[RequestSample]) -> bool {
        let quick = ServedShare::count(samples, |sample| is_served(sample) && self.is_quick(sample));
        quick.share() > GOODPUT_SHARE * self.served.share()
    }

    /// Failures past the deadline that have ended since. A backlog that shrank ends with slow answers.
    fn late_recovery(&self, late: &[RequestSample]) -> Option<Shortfall> {
        let first_answer = late.iter().position(is_served)?;
        let is_clearly_late = late[first_answer].due >= late[0].due + HOLD;
        if is_clearly_late && self.is_quick(&late[first_answer]) { self.failures(&late[..first_answer]) } else { None }
    }

    fn backlog(&self, middle: &[RequestSample], last: &[RequestSample], end: &[RequestSample]) -> Option<Shortfall> {
        let earlier = latency_quantile(middle, 0.5)?;
        let later = latency_quantile(last, 0.5)?.min(latency_quantile(end, 0.5)?);
        if later < MIN_BACKLOG.max(BACKLOG_FACTOR * self.latency) || later + JITTER < earlier {
            return None;
        }
        Some(if later > earlier.mul_f64(TREND_FACTOR) { Shortfall::GrowingBacklog } else { Shortfall::Slow })
    }

    fn failures(&self, samples: &[RequestSample]) -> Option<Shortfall> {
        let served = served(samples);
        let failed = served.of - served.count;
        let timeouts = samples.iter().filter(|sample| sample.outcome == RequestOutcome::TimedOut).count();
        let is_worse = served.share() < MIN_SERVED_SHARE && self.served.clearly_exceeds(served);
        is_worse.then_some(Shortfall::Failures { failed, of: served.of, are_timeouts: 2 * timeouts > failed })
    }

    fn is_quick(&self, sample: &RequestSample) -> bool {
        sample.latency <= 2 * self.latency + JITTER
    }
}

/// Whether a queue builds up. One that is stable runs empty now and then, so some request is quick.
pub(super) fn is_falling_behind(samples: &[RequestSample]) -> bool {
    let [first, _, last] = thirds(samples);
    let latencies = latency_quantile(first, 0.5).zip(latency_quantile(last, 0.0));
    let has_grown = latencies.is_some_and(|(usual, quickest)| quickest > usual.mul_f64(TREND_FACTOR) + JITTER);
    samples.len() >= MIN_SAMPLES && has_grown
}

#[derive(Clone, Copy)]
struct ServedShare {
    count: usize,
    of: usize,
}

impl ServedShare {
    fn count(samples: &[RequestSample], is_served: impl Fn(&RequestSample) -> bool) -> ServedShare {
        ServedShare { count: samples.iter().filter(|sample| is_served(sample)).count(), of: samples.len() }
    }

    fn share(self) -> f64 {
        self.count as f64 / self.of as f64
    }

    /// The two-proportion z-test.
    fn clearly_exceeds(self, other: ServedShare) -> bool {
        let pooled = ServedShare { count: self.count + other.count, of: self.of + other.of }.share();
        let variance = pooled * (1.0 - pooled) * (1.0 / self.of as f64 + 1.0 / other.of as f64);
        self.share() - other.share() > MIN_Z_SCORE * variance.sqrt()
    }
}

fn served(samples: &[RequestSample]) -> ServedShare {
    ServedShare::count(samples, is_served)
}

fn is_served(sample: &RequestSample) -> bool {
    is_answered(sample) || sample.outcome == RequestOutcome::Rejected
}

fn is_answered(sample: &RequestSample) -> bool {
    sample.outcome == RequestOutcome::Answered
}

/// Of the requests that were answered.
fn latency_quantile(samples: &[RequestSample], quantile: f64) -> Option<Duration> {
    let mut latencies = Vec::from_iter(samples.iter().filter(|it| is_answered(it)).map(|it| it.latency));
    latencies.sort_unstable();
    latencies.get((latencies.len() as f64 * quantile) as usize).copied()
}

fn thirds(samples: &[RequestSample]) -> [&[RequestSample]; 3] {
    [0, 1, 2].map(|part| &samples[samples.len() * part / 3..samples.len() * (part + 1) / 3])
}

#[cfg(test)]
mod tests {
    use super::RequestOutcome::{Answered, Failed, Rejected, TimedOut};
    use super::*;

    /// Ten requests a second. `respond` gives the outcome and the milliseconds of each.
    fn samples(count: u64, respond: impl Fn(u64) -> (RequestOutcome, u64)) -> Vec<RequestSample> {
        let sample = |index| {
            let (outcome, latency) = respond(index);
            RequestSample { due: Time(index * 100_000_000), latency: Duration::from_millis(latency), outcome }
        };
        (0..count).map(sample).collect()
    }

    /// Judges 300 requests, of which 200 are due before the deadline.
    fn judge(respond: impl Fn(u64) -> (RequestOutcome, u64)) -> Option<Shortfall> {
        let baseline = Baseline::from_samples(&samples(30, |_| (Answered, 50))).unwrap();
        baseline.shortfall(&samples(300, respond), Time(20_000_000_000))
    }

    fn failures(failed: usize, of: usize) -> Option<Shortfall> {
        Some(Shortfall::Failures { failed, of, are_timeouts: false })
    }

    #[test]
    fn failures_count_if_they_last_from_the_heal_past_the_deadline() {
        let fails = |when: fn(u64) -> bool| judge(|at| (if when(at) { Failed } else { Answered }, 50));
        assert_eq!(fails(|_| true), failures(100, 100));
        assert_eq!(fails(|at| at.is_multiple_of(2)), failures(50, 100));
        assert_eq!(fails(|at| at < 250), failures(50, 50));
        assert_eq!(fails(|at| at < 195), None);
        assert_eq!(fails(|at| at > 100), None, "it had recovered");
        assert_eq!(fails(|at| at.is_multiple_of(10)), None);
    }

    #[test]
    fn a_backlog_counts_unless_it_shrinks() {
        assert_eq!(judge(|at| (Answered, 1000 + 10 * at)), Some(Shortfall::GrowingBacklog));
        assert_eq!(judge(|_| (Answered, 1000)), Some(Shortfall::Slow));
        assert_eq!(judge(|at| (Answered, 9000 - at)), None);
        for first_answer in [250, 285] {
            assert_eq!(judge(|at| (if at < first_answer { TimedOut } else { Answered }, 4000 - 10 * at)), None);
        }
    }

    #[test]
    fn a_rejection_is_service() {
        assert_eq!(judge(|_| (Rejected, 50)), None);
    }

    #[test]
    fn an_overloaded_system_has_no_baseline() {
        assert!(is_falling_behind(&samples(20, |at| (Answered, 110 + 10 * at))));
        assert!(!is_falling_behind(&samples(20, |at| (Answered, 50 + 50 * (at % 4)))));
        assert!(Baseline::from_samples(&samples(20, |at| (if at < 15 { Answered } else { Failed }, 50))).is_none());
    }
}
