//! The search for the highest rate that a system sustains: picks the next rate to try, and
//! summarizes the runs so far.
//!
//! The search doubles the rate until a run fails, and bisects the bracket (by ratio) until it is at
//! most [`WIDTH`] wide. It repeats the upper end, since noise can make one run fail. Rates that have
//! both passed and failed are a range, which ends the bisection. One longer run then confirms the
//! lower end. If that fails, further long runs go down until one passes.
//!
//! The result is a bracket, not a number: the limit moves from run to run, by more than the digits
//! of any mean suggest.

use std::collections::BTreeMap;

/// The lowest rate that failed is at most this much above the highest that passed.
pub const WIDTH: f64 = 0.1;

/// How often the upper end of the bracket must fail.
const FAILURES: u32 = 2;

/// The limit is near a rate that has both passed and failed, so the next is only this much higher.
const STEP_ABOVE_MIXED: f64 = 1.25;

/// After a long run has failed, the next has at least and at most this share of its rate.
const STEP_DOWN: (f64, f64) = (0.7, 0.85);
const MAX_FAILED_CONFIRMATIONS: usize = 5;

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
    /// The index of the first long run.
    first_confirmation: Option<usize>,
    /// The share of its planned time that the last run has lasted.
    last_share: f64,
    has_given_up: bool,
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
        CapacitySearch {
            start,
            max_rate: f64::INFINITY,
            attempts: Vec::new(),
            first_confirmation: None,
            last_share: 1.0,
            has_given_up: false,
        }
    }

    /// The same search, but it tries no rate above this one.
    pub fn up_to(self, max_rate: f64) -> CapacitySearch {
        CapacitySearch { start: self.start.min(max_rate), max_rate, ..self }
    }

    /// Records the outcome of a run.
    pub fn record(&mut self, attempt: RateAttempt) {
        self.record_part(attempt, 1.0);
    }

    /// Records a run that was stopped after this share of its time.
    pub fn record_part(&mut self, attempt: RateAttempt, share: f64) {
        if self.is_confirming() {
            self.first_confirmation.get_or_insert(self.attempts.len());
        }
        self.attempts.push(attempt);
        self.last_share = share;
    }

    /// Ends the search with its last run, which is undecided for a reason that a repeat would have too.
    pub fn give_up(&mut self) {
        self.has_given_up = true;
    }

    /// Whether the next run is a long one, which confirms that its rate lasts.
    pub fn is_confirming(&self) -> bool {
        self.first_confirmation.is_some() || self.next_short_rate().is_none()
    }

    /// The long runs.
    pub fn confirmations(&self) -> &[RateAttempt] {
        &self.attempts[self.first_confirmation.unwrap_or(self.attempts.len())..]
    }

    /// The lowest and the highest rate inside the bracket that have both passed and failed.
    pub fn mixed_rates(&self) -> Option<(f64, f64)> {
        let mixed = Bracket::new(&self.tallies()).mixed;
        mixed.first().copied().zip(mixed.last().copied())
    }

    /// The recorded runs, in order.
    pub fn attempts(&self) -> &[RateAttempt] {
        &self.attempts
    }

    /// The rate to try next; `None` when the search is over.
    pub fn next_rate(&self) -> Option<f64> {
        if self.attempts.len() >= MAX_ATTEMPTS || self.undecided_rate().is_some() {
            return None;
        }
        let Some(last) = self.confirmations().last() else {
            return self.next_short_rate().or_else(|| Some(Bracket::new(&self.tallies()).passed?.0));
        };
        match last.outcome {
            RateOutcome::Passed => None,
            RateOutcome::Undecided(_) => Some(last.rate),
            RateOutcome::Failed(_) if self.failed_confirmations().count() >= MAX_FAILED_CONFIRMATIONS => None,
            // If a request costs more with each one before it, the load grows with the square of the rate.
            RateOutcome::Failed(_) => {
                let share = (STEP_DOWN.1 * self.last_share.sqrt()).clamp(STEP_DOWN.0, STEP_DOWN.1);
                Some(round_to_three_digits(last.rate * share))
            }
        }
    }

    fn next_short_rate(&self) -> Option<f64> {
        let tallies = self.tallies();
        let (Some((lowest, _)), Some((highest, of_highest))) = (tallies.first(), tallies.last()) else {
            return Some(self.start);
        };
        if let Some((undecided, _)) = tallies.iter().find(|(_, tally)| tally.passed + tally.failed == 0) {
            return Some(*undecided);
        }
        let bracket = Bracket::new(&tallies);
        match (bracket.passed, bracket.failed) {
            (Some(_), None) if *highest >= self.max_rate => None,
            (Some(_), None) => {
                let factor = if of_highest.failed > 0 { STEP_ABOVE_MIXED } else { 2.0 };
                Some(round_to_three_digits(highest * factor).min(self.max_rate))
            }
            // Overloaded runs are slow, so the search descends in larger steps.
            (None, _) => Some(round_to_three_digits(lowest / 4.0)).filter(|rate| *rate >= (self.start / 20.0).min(1.0)),
            (Some(_), Some(_)) if !bracket.mixed.is_empty() => None,
            (Some((passed, _)), Some((failed, tally))) => {
                bisect(passed, failed).or((tally.failed < FAILURES).then_some(failed))
            }
        }
    }

    fn failed_confirmations(&self) -> impl Iterator<Item = f64> {
        self.confirmations().iter().filter(|it| matches!(it.outcome, RateOutcome::Failed(_))).map(|it| it.rate)
    }

    /// The rate that has been undecided too often.
    fn undecided_rate(&self) -> Option<f64> {
        let too_often = self.tallies().into_iter().find(|(_, tally)| tally.undecided >= MAX_UNDECIDED_RUNS);
        too_often.map(|(rate, _)| rate).or(self.attempts.last().filter(|_| self.has_given_up).map(|it| it.rate))
    }

    /// The result so far.
    pub fn found(&self) -> Capacity {
        let tallies = self.tallies();
        let bracket = Bracket::new(&tallies);
        let failed = bracket.failed.map(|(rate, _)| rate);
        let reason_at = |rate: f64| {
            self.attempts.iter().filter(|attempt| attempt.rate == rate).find_map(|attempt| match &attempt.outcome {
                RateOutcome::Failed(reason) => Some(reason.clone()),
                _ => None,
            })
        };
        // Once a long run has failed, short ones prove nothing.
        let confirmed = self.confirmations().last().filter(|it| it.outcome == RateOutcome::Passed).map(|it| it.rate);
        let unconfirmed = bracket.passed.filter(|_| self.failed_confirmations().next().is_none());
        Capacity {
            passed: confirmed.or(unconfirmed.map(|(rate, _)| rate)),
            failed,
            failed_by: failed.and_then(reason_at),
            undecided: self.undecided_rate().and_then(|rate| Some((rate, self.undecided_reason(rate)?))),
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
        let did_not_last = self.failed_confirmations().fold(f64::INFINITY, f64::min);
        for attempt in &self.attempts {
            let tally = tallies.entry(attempt.rate.to_bits()).or_default();
            match attempt.outcome {
                RateOutcome::Passed => tally.passed += u32::from(attempt.rate < did_not_last),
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
}

/// The geometric middle, if the bracket is too wide.
fn bisect(passed: f64, failed: f64) -> Option<f64> {
    (failed > passed * (1.0 + WIDTH)).then(|| round_to_three_digits((passed * failed).sqrt()))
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
    fn it_doubles_then_halves_the_bracket_then_confirms_its_lower_end() {
        let search = MadeUp::new(750.0).search(100.0);
        assert_eq!(rates(&search), [100.0, 200.0, 400.0, 800.0, 566.0, 673.0, 734.0, 800.0, 734.0]);
        assert_eq!(search.confirmations(), &search.attempts()[8..]);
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
    fn with_noise_19_of_20_results_are_just_below_the_limit() {
        let mut above = 0;
        let mut far_below = 0;
        let mut tries = 0;
        for seed in 0..1000 {
            let mut rng = Seed(seed).rng();
            let limit = 10f64.powf(2.0 + 3.0 * rng.unit());
            let search = MadeUp { limit, noise: 0.02, stolen: 0.03, rng }.search(100.0);
            let passed = search.found().passed.unwrap_or(0.0);
            above += u32::from(passed > limit * 1.02);
            far_below += u32::from(passed < limit / 1.5);
            tries += search.attempts().len();
        }
        assert!(above + far_below <= 50, "{above} of 1000 too high, {far_below} too low");
        assert!(tries < 15_000, "{tries} runs for 1000 searches");
    }

    #[test]
    fn a_rate_that_passes_and_fails_is_a_range_and_ends_the_bisection() {
        let mut server = MadeUp::new(750.0);
        let mut search = CapacitySearch::new(100.0);
        [100.0, 200.0, 400.0, 800.0, 566.0, 673.0, 734.0].into_iter().for_each(|rate| search.record(server.run(rate)));
        search.record(RateAttempt { outcome: RateOutcome::Passed, ..server.run(800.0) });
        let search = server.finish(search);
        assert_eq!(rates(&search)[8..], [1000.0, 734.0]);
        let found = search.found();
        assert_eq!(
            (found.passed, search.mixed_rates(), found.failed),
            (Some(734.0), Some((800.0, 800.0)), Some(1000.0))
        );
    }

    #[test]
    fn a_rate_that_does_not_last_is_no_capacity() {
        let search_with = |lasting: f64| {
            let mut search = CapacitySearch::new(100.0);
            while let Some(rate) = search.next_rate() {
                search.record(MadeUp::new(if search.is_confirming() { lasting } else { 750.0 }).run(rate));
            }
            search
        };
        let search = search_with(550.0);
        assert_eq!(rates(&search)[8..], [734.0, 624.0, 530.0]);
        assert_eq!(
            (search.found().passed, search.found().failed, search.mixed_rates()),
            (Some(530.0), Some(624.0), None)
        );
        assert_eq!(search_with(10.0).found().passed, None);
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
        assert_eq!(tried(100.0, 300.0), [100.0, 200.0, 300.0, 300.0]);
        assert_eq!(tried(500.0, 300.0), [300.0; 2]);
        assert_eq!(tried(700.0, 760.0), [700.0, 760.0, 760.0, 700.0]);
    }
}
