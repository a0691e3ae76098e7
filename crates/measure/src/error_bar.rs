//! Bounds how much better the measurements would be with a punctual load generator.
//!
//! If all but `n` operations were delayed by at most `d`, then the operation of rank `r` would have
//! taken at least `latency(r - n) - d`. Several pairs `(n, d)` are kept, because one long stall and
//! constant small delays need different ones.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::histogram::{Histogram, Latency};
use crate::lateness::LIMIT;

/// The delays that a load generator has added to the operations of a stage.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ErrorBar {
    /// `(n, d)`, with `d` in nanoseconds.
    bounds: Vec<(u64, u64)>,
    /// The mean delay, as a share of the mean service time.
    share: f64,
    /// Whether the p99 of a kind of delay is above [`LIMIT`].
    #[serde(default)]
    pub(crate) is_wide: bool,
}

/// The shares of operations that a bound leaves out, of each kind of delay.
const LEFT_OUT: [f64; 6] = [0.0, 0.001, 0.01, 0.03, 0.1, 0.2];
/// From this share on, the generator keeps the processes busy too, so the wait for one may be its fault.
const SATURATED_SHARE: f64 = 0.1;

impl ErrorBar {
    /// `own` has the generator's delays in sending and in reading. `waiting` is the wait for a free
    /// process, infinite for operations that were never sent.
    pub fn new(own: [&Histogram; 2], waiting: &Histogram, service: &Histogram) -> ErrorBar {
        let mean_delay: f64 = own.iter().filter_map(|delays| delays.mean()).sum();
        let share = service.mean().map_or(0.0, |service| mean_delay / service.max(1.0));
        let kinds = Vec::from_iter(own.into_iter().chain((share > SATURATED_SHARE).then_some(waiting)));
        let bound = |left_out: &f64| {
            kinds.iter().try_fold((0, 0), |(count, nanos), delays| {
                let delay = delays.percentile(1.0 - left_out).map_or(Some(0), Latency::nanos)?;
                Some((count + (delays.count() as f64 * left_out) as u64, nanos + delay))
            })
        };
        let is_wide = own.iter().any(|delays| delays.percentile(0.99) > Some(Latency::from(LIMIT)));
        ErrorBar { bounds: LEFT_OUT.iter().filter_map(bound).collect(), share, is_wide }
    }

    /// The lowest that a percentile of these latencies could have been.
    pub fn least_latency(&self, latency: &Histogram, quantile: f64) -> Latency {
        let least = |&(count, delay): &(u64, u64)| {
            // A generator that catches up sends a burst, which delays as many operations again.
            let quantile = quantile - 2.0 * count as f64 / latency.count() as f64;
            let measured = latency.percentile(Some(quantile).filter(|quantile| *quantile > 0.0)?)?;
            Some(measured.nanos().map_or(Latency::Infinite, |nanos| Latency::Nanos(nanos.saturating_sub(delay))))
        };
        self.bounds.iter().filter_map(least).max().unwrap_or(Latency::Nanos(0))
    }

    /// The lowest that the mean of the answered operations could have been.
    pub fn least_mean(&self, latency: &Histogram) -> Duration {
        const SLICES: u32 = 1000;
        let answered = latency.answered();
        // Each slice of the operations counts with its quickest one.
        let least = |slice| self.least_latency(&answered, f64::from(slice) / f64::from(SLICES)).nanos();
        Duration::from_nanos((0..SLICES).filter_map(least).sum()) / SLICES
    }

    /// The highest that the achieved rate of a load of this length could have been.
    pub fn most_rate(&self, achieved: f64, asked: f64, length: Duration) -> f64 {
        let missing = self.bounds.iter().map(|&(count, delay)| count as f64 + asked * delay as f64 / 1e9);
        achieved * (1.0 + self.share) + missing.fold(f64::INFINITY, f64::min) / length.as_secs_f64()
    }

    /// The longest delay of any operation, if it is known.
    pub fn longest(&self) -> Option<Duration> {
        self.bounds.first().filter(|(count, _)| *count == 0).map(|(_, delay)| Duration::from_nanos(*delay))
    }

    /// Whether the delays are too small to move a median.
    pub(crate) fn is_negligible(&self) -> bool {
        self.share < 0.02
    }
}

#[cfg(test)]
mod tests {
    use base::{Rng, Seed};

    use super::*;

    const MS: u64 = 1_000_000;

    fn histogram(nanos: impl IntoIterator<Item = u64>) -> Histogram {
        let mut histogram = Histogram::new();
        nanos.into_iter().for_each(|nanos| histogram.record(nanos));
        histogram
    }

    #[test]
    fn the_least_latency_is_never_above_that_of_a_punctual_generator() {
        for seed in 0..200 {
            let mut rng = Rng::new(Seed(seed));
            let count = 1 + rng.below(500);
            let scale = 1 + rng.below(20 * MS);
            let stalls = 1 + rng.below(100);
            let service = Vec::from_iter((0..count).map(|_| rng.below(10 * MS)));
            let late = Vec::from_iter((0..count).map(|_| if rng.below(stalls) == 0 { rng.below(scale) } else { 0 }));
            let measured = histogram(service.iter().zip(&late).map(|(service, late)| service + late));
            let service = histogram(service);
            let none = Histogram::new();
            let error_bar = ErrorBar::new([&histogram(late), &none], &none, &service);
            // A mean costs a thousand of the latencies that are checked below.
            if seed % 20 == 0 {
                let punctual_mean = service.mean().expect("there are operations");
                assert!(error_bar.least_mean(&measured).as_nanos() as f64 <= punctual_mean + 30e3, "seed {seed}");
            }
            for quantile in [0.5, 0.99, 1.0] {
                let punctual = service.percentile(quantile).expect("there are operations").micros();
                // A histogram has three digits.
                assert!(error_bar.least_latency(&measured, quantile).micros() <= punctual + 30.0, "seed {seed}");
            }
        }
    }

    #[test]
    fn one_long_stall_does_not_excuse_a_server_that_is_always_slow() {
        let late = || (0..1000).map(|index| if index < 5 { 500 * MS } else { MS });
        let service = histogram([150 * MS; 1000]);
        let none = Histogram::new();
        let error_bar = ErrorBar::new([&histogram(late()), &none], &none, &service);
        let least = error_bar.least_latency(&histogram(late().map(|late| late + 150 * MS)), 0.99);
        assert!((149e3..151e3).contains(&least.micros()), "{least}");
        let least = error_bar.least_mean(&histogram(late().map(|late| late + 150 * MS)));
        assert!((140..151).contains(&least.as_millis()), "{least:?}");
    }

    #[test]
    fn a_trusted_figure_misses_only_a_limit_beyond_the_lateness() {
        use crate::{LoopMode, Measurement, Objective, ObjectiveInputs, ObjectiveStatus, Span, Trust};

        let none = Histogram::new();
        let error_bar = ErrorBar::new([&histogram([42 * MS; 100]), &none], &none, &histogram([7458 * MS; 100]));
        let span = Span { start: base::Time::ZERO, end: base::Time(1000 * MS) };
        let mut measured = Measurement::new(Vec::new, span, &[], LoopMode::Open);
        measured.latency = histogram([7500 * MS; 100]);
        let inputs = ObjectiveInputs { measured: &measured, trust: &Trust::Trusted, lost_writes: None, models: &[] };
        let standing = |limit_ms| {
            Objective::Latency(0.99, Duration::from_millis(limit_ms))
                .evaluate_within(&inputs, Some(&error_bar))
                .standing
        };
        assert_eq!(standing(200), ObjectiveStatus::Missed);
        assert_eq!(standing(7480), ObjectiveStatus::Unknown);
        assert_eq!(standing(7600), ObjectiveStatus::Met);
    }

    #[test]
    fn a_saturated_generator_answers_for_its_queue() {
        let late = histogram([MS; 100]);
        let waiting = histogram([900 * MS; 100]);
        let error_bar = ErrorBar::new([&late, &Histogram::new()], &waiting, &histogram([MS; 100]));
        assert!(error_bar.least_latency(&histogram([902 * MS; 100]), 0.99).micros() < 2e3);
    }
}
