//! What the load costs at each rate. That decides the rate of the next case.

use std::collections::BTreeMap;

use crate::search_run::SearchRun;
use crate::space::{BasePlan, PlanLoad, PlanTimes};

/// A run with fewer system calls takes about a second, and a lower rate is not worth its fewer operations.
pub(crate) const CHEAP_RUN_CALLS: u64 = 50_000;
/// After a light first run, one run may add about 1 / this to the work so far.
pub(crate) const GROWTH_DIVISOR: u64 = 4;

#[derive(Default)]
pub(crate) struct RateCosts {
    /// By the index of the rate: 0 is the plan's own, and its `lower_rates` follow.
    work: BTreeMap<usize, Work>,
    has_begun_light: bool,
}

/// Sums over runs. Invariant in the map: both are positive.
#[derive(Clone, Copy, Default)]
struct Work {
    load_ms: u64,
    calls: u64,
}

impl RateCosts {
    pub(crate) fn add(&mut self, run: &SearchRun, load: &PlanLoad) {
        self.has_begun_light |= run.work.is_light;
        let Some(index) = load.rate_index(&run.case) else { return };
        if run.work.load_ms > 0 && run.load_calls() > 0 && !run.case.has_moves() {
            let work = self.work.entry(index).or_default();
            work.load_ms += run.work.load_ms;
            work.calls += run.load_calls();
        }
    }

    /// The lower rate for the next case, if any. Rates get equal shares of the work, so the lowest gets most runs.
    pub(crate) fn next_rate(&self, plan: &BasePlan) -> Option<String> {
        let index = if self.has_begun_light { self.next_from_below(plan) } else { self.next_from_above(plan) };
        Some(plan.load.lower_rates[index?.checked_sub(1)?].clone())
    }

    /// How much load at the plan's own rate the next run can afford.
    pub(crate) fn affordable_ms(&self, plan: &BasePlan) -> u64 {
        let calls = self.work.values().map(|work| work.calls).sum::<u64>() / GROWTH_DIVISOR;
        match self.expected_calls(0, plan) {
            Some(expected) if self.has_begun_light => calls.saturating_mul(plan.times.load_ms) / expected.max(1),
            _ => u64::MAX,
        }
    }

    /// A higher rate has its turn once each lower one has had as much work as its run will take.
    fn next_from_below(&self, plan: &BasePlan) -> Option<usize> {
        let calls_afterwards = |index: &usize| {
            let so_far = self.work.get(index).map_or(0, |work| work.calls);
            self.expected_calls(*index, plan).map_or(u64::MAX, |expected| so_far + expected)
        };
        (0..=plan.load.lower_rates.len()).min_by_key(calls_afterwards)
    }

    /// A rate is used if it saves a third of the work of the next higher one.
    fn next_from_above(&self, plan: &BasePlan) -> Option<usize> {
        let mut higher = self.work.get(&0)?;
        let mut best = 0;
        for index in 1..=plan.load.lower_rates.len() {
            if higher.calls_per_run(&plan.times) < CHEAP_RUN_CALLS {
                break;
            }
            let Some(work) = self.work.get(&index) else { return Some(index) };
            if work.load_ms > plan.times.load_ms
                && 3 * work.calls_per_run(&plan.times) > 2 * higher.calls_per_run(&plan.times)
            {
                break;
            }
            if work.calls < self.work[&best].calls {
                best = index;
            }
            higher = work;
        }
        Some(best)
    }

    /// Of a run at this rate. An untried rate is estimated from the next lower one that has run.
    fn expected_calls(&self, index: usize, plan: &BasePlan) -> Option<u64> {
        let (tried, work) = self.work.range(index..).next()?;
        Some(work.calls_per_run(&plan.times) * PlanLoad::rate_ratio(tried - index))
    }
}

impl Work {
    fn calls_per_run(&self, times: &PlanTimes) -> u64 {
        self.calls.saturating_mul(times.load_ms) / self.load_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{cluster, passed_run};

    /// The rates of the runs of a plan with 160 operations a second, each of which takes 100 calls.
    fn rates(is_light: bool) -> Vec<u64> {
        let mut plan = cluster("");
        plan.load.lower_rates = vec!["40".into(), "10".into()];
        let mut costs = RateCosts::default();
        let mut next = is_light.then(|| "10".to_string());
        let next_rate = |_| {
            let rate: u64 = next.as_ref().map_or(160, |rate| rate.parse().unwrap());
            let mut run = SearchRun { calls: rate * plan.times.load_ms / 10, ..passed_run() };
            run.work.is_light = is_light;
            run.work.load_ms = plan.times.load_ms;
            run.case.settings.extend(next.take().map(|rate| (plan.load.rate_setting.to_string(), rate)));
            costs.add(&run, &plan.load);
            next = costs.next_rate(&plan);
            rate
        };
        (0..21).map(next_rate).collect()
    }

    #[test]
    fn after_a_light_first_run_the_rate_grows_to_that_of_the_plan() {
        let rates = rates(true);
        assert_eq!([10, 40, 160].map(|rate| rates.iter().position(|it| *it == rate)), [Some(0), Some(3), Some(18)]);
    }

    #[test]
    fn after_a_whole_first_run_the_rate_falls() {
        assert_eq!(rates(false)[..4], [160, 40, 10, 10]);
    }
}
