//! The search for the highest rate that a system sustains: picks the next rate to try, and
//! summarizes the runs so far.
//!
//! The search doubles the rate until a run fails, bisects the bracket (by ratio) until it is at
//! most [`WIDTH`] wide, and repeats both of its ends twice. Noise can make one run pass or fail, so
//! a rate that has both passed and failed is no longer used as an end. That widens the bracket, and
//! further rates narrow it again.
//!
//! The result is a bracket, not a number: the limit moves from run to run, by more than the digits
//! of any mean suggest.

use std::collections::BTreeMap;

/// The lowest rate that failed is at most this much above the highest that passed.
pub const WIDTH: f64 = 0.1;

/// Rates closer than this ratio are not bisected: their runs differ only by noise.
const MIN_GAP: f64 = 1.04;

/// How often each end of the final bracket must give the same outcome. If the limit varies by 1.5 %
/// between runs, it is outside the bracket in 6 % of searches with two repeats, and 2 % with three.
const REPEATS: u32 = 3;

/// How often a rate is tried while its runs are undecided.
const MAX_UNDECIDED_RUNS: u32 = 3;

/// Ends a search that noise keeps from converging. A search usually needs a third to a half of
/// this.
const MAX_ATTEMPTS: usize = 40;

/// The outcome of a run at one rate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RateOutcome {
    /// Every objective was met, and the verdict is `valid`.
    Passed,
    /// This objective or check failed.
    Failed(String),
    /// Undecided, for this reason: the load generator was late, or the checker gave up.
    Undecided(String),
}

/// One run at one rate.
#[derive(Clone, Debug, PartialEq)]
pub struct RateAttempt {
    /// Operations due per second.
    pub rate: f64,
    /// Whether the system sustained it.
    pub outcome: RateOutcome,
    /// Whether a consistency check failed, and not only an objective.
    pub invalid: bool,
    /// `ok` per second.
    pub achieved: f64,
    /// The p99 latency in microseconds. It is infinite if over 1 % got no answer, and `None` if it
    /// is untrusted.
    pub p99_us: Option<f64>,
}

/// A search for the highest rate that a system sustains. It runs nothing itself: the caller records
/// the outcome of each rate.
#[derive(Clone, Debug)]
pub struct CapacitySearch {
    start: f64,
    max_rate: f64,
    attempts: Vec<RateAttempt>,
}

/// The result of a capacity search.
#[derive(Clone, Debug, PartialEq)]
pub struct Capacity {
    /// The highest rate that passed, below every rate that failed.
    pub passed: Option<f64>,
    /// The lowest rate that failed.
    pub failed: Option<f64>,
    /// The objective or check that failed at that rate.
    pub failed_by: Option<String>,
    /// The rate at which the search ended because its runs stayed undecided, and the reason.
    pub undecided: Option<(f64, String)>,
    /// The most `ok` per second that any run achieved.
    pub saturated: f64,
    /// The first rate from which p99 grows faster than the rate.
    pub knee: Option<f64>,
}

/// How many runs at one rate had each outcome.
#[derive(Clone, Copy, Debug, Default)]
struct RateTally {
    passed: u32,
    failed: u32,
    undecided: u32,
}

/// The rates that bound the search, in order.
struct Bracket {
    passed: Option<(f64, RateTally)>,
    failed: Option<(f64, RateTally)>,
    /// Rates in between that have both passed and failed.
    mixed: Vec<f64>,
}

impl CapacitySearch {
    /// Starts a search at this rate, which must be positive.
    pub fn new(start: f64) -> CapacitySearch {
        assert!(start.is_finite() && start > 0.0, "a search cannot begin at a rate of {start}");
        CapacitySearch { start, max_rate: f64::INFINITY, attempts: Vec::new() }
    }

    /// The same search, but it tries no rate above this one.
    pub fn up_to(self, max_rate: f64) -> CapacitySearch {
        CapacitySearch { start: self.start.min(max_rate), max_rate, ..self }
    }

    /// Records the outcome of a run.
    pub fn record(&mut self, attempt: RateAttempt) {
        self.attempts.push(attempt);
    }

    /// The recorded runs, in order.
    pub fn attempts(&self) -> &[RateAttempt] {
        &self.attempts
    }

    /// The rate to try next; `None` when the search is over.
    pub fn next_rate(&self) -> Option<f64> {
        let tallies = self.tallies();
        let (Some((lowest, _)), Some((highest, _))) = (tallies.first(), tallies.last()) else {
            return Some(self.start);
        };
        if self.attempts.len() >= MAX_ATTEMPTS || undecided_rate(&tallies).is_some() {
            return None;
        }
        if let Some((undecided, _)) = tallies.iter().find(|(_, tally)| tally.passed + tally.failed == 0) {
            return Some(*undecided);
        }
        let bracket = Bracket::new(&tallies);
        match (bracket.passed, bracket.failed) {
            (passed, None) if *highest >= self.max_rate => {
                passed.filter(|(_, tally)| tally.passed < REPEATS).map(|(rate, _)| rate)
            }
            (_, None) => Some(round_to_three_digits(highest * 2.0).min(self.max_rate)),
            // Overloaded runs are slow, so the search descends in larger steps.
            (None, Some(_)) => Some(round_to_three_digits(lowest / 4.0)).filter(|rate| *rate >= 1.0),
            (Some(passed), Some(failed)) => {
                bracket.bisect(passed.0, failed.0).or_else(|| end_to_repeat(passed, failed))
            }
        }
    }

    /// The result so far.
    pub fn found(&self) -> Capacity {
        let tallies = self.tallies();
        let bracket = Bracket::new(&tallies);
        let failed = bracket.failed.map(|(rate, _)| rate);
        let reason_at = |rate: f64| {
            self.attempts.iter().filter(|attempt| attempt.rate == rate).find_map(|attempt| match &attempt.outcome {
                RateOutcome::Failed(reason) | RateOutcome::Undecided(reason) => Some(reason.clone()),
                RateOutcome::Passed => None,
            })
        };
        Capacity {
            passed: bracket.passed.map(|(rate, _)| rate),
            failed,
            failed_by: failed.and_then(reason_at),
            undecided: undecided_rate(&tallies).and_then(|rate| Some((rate, self.undecided_reason(rate)?))),
            saturated: self.attempts.iter().map(|attempt| attempt.achieved).fold(0.0, f64::max),
            knee: knee(&self.attempts),
        }
    }

    fn undecided_reason(&self, rate: f64) -> Option<String> {
        self.attempts.iter().rev().filter(|attempt| attempt.rate == rate).find_map(|attempt| match &attempt.outcome {
            RateOutcome::Undecided(reason) => Some(reason.clone()),
            _ => None,
        })
    }

    /// The outcomes by rate, in ascending order.
    fn tallies(&self) -> Vec<(f64, RateTally)> {
        // Positive floats are ordered like their bits.
        let mut tallies: BTreeMap<u64, RateTally> = BTreeMap::new();
        for attempt in &self.attempts {
            let tally = tallies.entry(attempt.rate.to_bits()).or_default();
            match attempt.outcome {
                RateOutcome::Passed => tally.passed += 1,
                RateOutcome::Failed(_) => tally.failed += 1,
                RateOutcome::Undecided(_) => tally.undecided += 1,
            }
        }
        tallies.into_iter().map(|(bits, tally)| (f64::from_bits(bits), tally)).collect()
    }
}

impl Bracket {
    fn new(tallies: &[(f64, RateTally)]) -> Bracket {
        let failed = tallies.iter().find(|(_, tally)| tally.failed > 0 && tally.passed == 0).copied();
        let below = |rate: f64| failed.is_none_or(|(failed, _)| rate < failed);
        let passed = tallies.iter().rev().find(|(rate, tally)| below(*rate) && tally.passed > 0 && tally.failed == 0);
        let above = |rate: f64| passed.is_none_or(|(passed, _)| rate > *passed);
        let between = tallies.iter().filter(|(rate, _)| above(*rate) && below(*rate));
        let mixed = between.filter(|(_, tally)| tally.passed > 0 && tally.failed > 0);
        Bracket { passed: passed.copied(), failed, mixed: mixed.map(|(rate, _)| *rate).collect() }
    }

    /// The geometric middle of the widest gap, if the bracket is too wide and the gap divisible.
    fn bisect(&self, passed: f64, failed: f64) -> Option<f64> {
        if failed <= passed * (1.0 + WIDTH) {
            return None;
        }
        let rates: Vec<f64> = [passed].into_iter().chain(self.mixed.iter().copied()).chain([failed]).collect();
        let gaps = rates.windows(2).map(|pair| (pair[1] / pair[0], round_to_three_digits((pair[0] * pair[1]).sqrt())));
        let (gap, middle) = gaps.max_by(|a, b| a.0.total_cmp(&b.0))?;
        (gap > MIN_GAP && !rates.contains(&middle)).then_some(middle)
    }
}

/// An end of the bracket that needs another repeat.
fn end_to_repeat(passed: (f64, RateTally), failed: (f64, RateTally)) -> Option<f64> {
    if failed.1.failed < REPEATS {
        return Some(failed.0);
    }
    (passed.1.passed < REPEATS).then_some(passed.0)
}

/// The rate that has been undecided too often.
fn undecided_rate(tallies: &[(f64, RateTally)]) -> Option<f64> {
    tallies.iter().find(|(_, tally)| tally.undecided >= MAX_UNDECIDED_RUNS).map(|(rate, _)| *rate)
}

/// Three significant digits are readable, and finer than any bracket.
fn round_to_three_digits(rate: f64) -> f64 {
    let unit = 10f64.powi(rate.log10().floor() as i32 - 2);
    // Dividing by a whole number gives the nearest fraction; multiplying by 0.01 does not.
    if unit < 1.0 { (rate / unit).round() / (1.0 / unit).round() } else { (rate / unit).round() * unit }
}

/// The first rate after which p99 always grows faster than the rate, and in the end at least
/// doubles.
fn knee(attempts: &[RateAttempt]) -> Option<f64> {
    let mut points: BTreeMap<u64, Vec<f64>> = BTreeMap::new();
    for attempt in attempts {
        points.entry(attempt.rate.to_bits()).or_default().extend(attempt.p99_us);
    }
    let points: Vec<(f64, f64)> =
        points.into_iter().filter_map(|(bits, p99s)| Some((f64::from_bits(bits), lower_median(p99s)?))).collect();
    let is_knee = |from: usize| {
        let (rate, p99) = points[from];
        let later = &points[from + 1..];
        later.last().is_some_and(|last| last.1 >= 2.0 * p99) && later.iter().all(|it| it.1 / p99 > it.0 / rate)
    };
    (0..points.len()).find(|&from| points[from].1.is_finite() && is_knee(from)).map(|from| points[from].0)
}

fn lower_median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    values.get(values.len().checked_sub(1)? / 2).copied()
}

#[cfg(test)]
mod tests {
    use base::{Rng, Seed};

    use super::*;

    /// A made-up server: the most that it can take, and how that varies from run to run.
    struct MadeUp {
        limit: f64,
        /// Standard deviation of the limit of one run, as a share.
        noise: f64,
        /// How often a neighbour on the machine takes half of it for a whole run.
        stolen: f64,
        rng: Rng,
    }

    impl MadeUp {
        fn new(limit: f64) -> MadeUp {
            MadeUp { limit, noise: 0.0, stolen: 0.0, rng: Seed(1).rng() }
        }

        fn run(&mut self, rate: f64) -> RateAttempt {
            let normal = (0..12).map(|_| self.rng.unit()).sum::<f64>() - 6.0;
            let share = if self.rng.chance(self.stolen) { 0.5 } else { 1.0 };
            let limit = self.limit * share * (self.noise * normal).exp();
            let over = rate > limit;
            let outcome = if over { RateOutcome::Failed("p99".into()) } else { RateOutcome::Passed };
            let p99 = if over { 1e6 } else { 100.0 / (1.0 - 0.9 * rate / limit) };
            RateAttempt { rate, outcome, invalid: false, achieved: rate.min(limit), p99_us: Some(p99) }
        }

        fn search(&mut self, start: f64) -> CapacitySearch {
            self.finish(CapacitySearch::new(start))
        }

        fn finish(&mut self, mut search: CapacitySearch) -> CapacitySearch {
            while let Some(rate) = search.next_rate() {
                search.record(self.run(rate));
            }
            search
        }
    }

    /// The rates in the order in which they are tried.
    fn rates(search: &CapacitySearch) -> Vec<f64> {
        search.attempts().iter().map(|attempt| attempt.rate).collect()
    }

    #[test]
    fn it_doubles_then_halves_the_bracket_then_tries_both_sides_again() {
        let search = MadeUp::new(750.0).search(100.0);
        assert_eq!(rates(&search), [100.0, 200.0, 400.0, 800.0, 566.0, 673.0, 734.0, 800.0, 800.0, 734.0, 734.0]);
        let found = search.found();
        assert_eq!((found.passed, found.failed, found.saturated), (Some(734.0), Some(800.0), 750.0));
        assert_eq!((found.failed_by.as_deref(), found.undecided), (Some("p99"), None));
    }

    #[test]
    fn a_start_that_is_too_high_is_left_downwards() {
        let found = MadeUp::new(30.0).search(5000.0).found();
        assert!(found.passed.is_some_and(|rate| rate <= 30.0) && found.failed.is_some_and(|rate| rate > 30.0));
        let none = MadeUp::new(0.5).search(100.0);
        assert_eq!((rates(&none).len(), none.found().passed), (4, None), "100, 25, 6.25, 1.56");
    }

    #[test]
    fn the_limit_lies_in_the_bracket_in_19_of_20_searches_with_noise() {
        let (mut held, mut narrow, mut tries) = (0, 0, 0);
        for seed in 0..1000 {
            let mut rng = Seed(seed).rng();
            let limit = 10f64.powf(2.0 + 3.0 * rng.unit());
            let search = MadeUp { limit, noise: 0.02, stolen: 0.03, rng }.search(100.0);
            let found = search.found();
            let (passed, failed) = (found.passed.unwrap_or(0.0), found.failed.unwrap_or(f64::INFINITY));
            held += u32::from(passed <= limit && limit <= failed);
            narrow += u32::from(failed <= passed * (1.0 + WIDTH));
            tries += search.attempts().len();
        }
        assert!(held >= 950, "{held} of 1000");
        assert!(narrow >= 950, "{narrow} of 1000 at most 10 % wide");
        assert!(tries < 20_000, "{tries} runs for 1000 searches");
    }

    #[test]
    fn a_side_that_does_not_repeat_widens_the_bracket() {
        let mut search = MadeUp::new(750.0).search(100.0);
        search.attempts.truncate(7);
        // The upper side now passes: it is none, and what lies above is open again.
        search.record(RateAttempt { outcome: RateOutcome::Passed, ..MadeUp::new(750.0).run(800.0) });
        let found = search.found();
        assert_eq!((found.passed, found.failed), (Some(734.0), None));
        assert_eq!(search.next_rate(), Some(1600.0));
    }

    #[test]
    fn it_ends_where_nobody_can_say() {
        let mut search = CapacitySearch::new(100.0);
        while let Some(rate) = search.next_rate() {
            let attempt = MadeUp::new(1e9).run(rate);
            let late = RateOutcome::Undecided("late".into());
            search.record(if rate > 500.0 { RateAttempt { outcome: late, ..attempt } } else { attempt });
        }
        assert_eq!(rates(&search), [100.0, 200.0, 400.0, 800.0, 800.0, 800.0]);
        let found = search.found();
        assert_eq!((found.passed, found.failed, found.undecided), (Some(400.0), None, Some((800.0, "late".into()))));
    }

    #[test]
    fn the_knee_is_where_p99_outgrows_the_rate_for_good() {
        let knee_of = |points: &[(f64, f64)]| {
            let attempt = |&(rate, p99): &(f64, f64)| RateAttempt {
                rate,
                outcome: RateOutcome::Passed,
                invalid: false,
                achieved: rate,
                p99_us: Some(p99),
            };
            knee(&points.iter().map(attempt).collect::<Vec<_>>())
        };
        let flat = [(100.0, 500.0), (200.0, 600.0), (400.0, 700.0), (800.0, 900.0)];
        assert_eq!(knee_of(&flat), None);
        assert_eq!(knee_of(&[&flat[..], &[(1600.0, 9000.0), (3200.0, f64::INFINITY)]].concat()), Some(800.0));
        // One bad run on the way is none.
        assert_eq!(knee_of(&[(100.0, 500.0), (200.0, 5000.0), (400.0, 600.0), (800.0, 700.0)]), None);
        assert_eq!(knee_of(&[]), None);
    }

    #[test]
    fn no_rate_is_above_the_maximum() {
        let tried = |start, max| rates(&MadeUp::new(750.0).finish(CapacitySearch::new(start).up_to(max)));
        assert_eq!(tried(100.0, 300.0), [100.0, 200.0, 300.0, 300.0, 300.0]);
        assert_eq!(tried(500.0, 300.0), [300.0; 3]);
        assert_eq!(tried(700.0, 760.0), [700.0, 760.0, 760.0, 760.0, 700.0, 700.0]);
    }
}
