//! How the strategies share the time: by weighted fair queueing. A strategy's
//! weight grows while its runs reach something new.

use std::collections::BTreeMap;

use crate::coverage::costs::RUN_COST;
use crate::kinds::Targets;
use crate::search_run::SearchRun;
use crate::space::BasePlan;
use crate::strategies::StrategyId;
use crate::strategies::untried::EARLY_CASES;

/// About what the breakpoints of one hold cost.
const HOLD_COST: f64 = 400.0;
/// The share of its weight that a strategy keeps without any yield.
const MIN_WEIGHT: f64 = 0.3;
/// How much the latest run counts in the averages.
const SMOOTHING: f64 = 0.3;
/// After this cost, about five seconds, the `late_factor` of a strategy applies.
const EARLY_COST: f64 = 100_000.0;

#[derive(Default)]
pub(crate) struct StrategyShares(BTreeMap<StrategyId, Account>);

struct Account {
    /// The costs of its runs, each divided by the weight at that time.
    used: f64,
    total_cost: f64,
    running: u32,
    mean_cost: f64,
    /// The share of its recent runs that have reached something new.
    mean_yield: f64,
}

impl StrategyShares {
    /// All strategies, from the one whose turn it is. After the early cases, those that have had none go first.
    pub(crate) fn in_turn(&self, plan: &BasePlan, drawn_cases: u64) -> Vec<StrategyId> {
        let are_all_due = drawn_cases >= EARLY_CASES && !plan.api.is_tested;
        let finish = |strategy: &StrategyId| {
            let Some(account) = self.0.get(strategy) else { return 0.0 };
            let is_overdue = are_all_due && account.running == 0 && account.total_cost == 0.0;
            let cost = if is_overdue { 1.0 } else { f64::from(account.running + 1) * account.mean_cost };
            account.used + cost / account.weight(*strategy, plan)
        };
        let mut all = Vec::from_iter(StrategyId::all());
        all.sort_by(|a, b| finish(a).total_cmp(&finish(b)));
        all.sort_by_key(|strategy| !strategy.suits(plan));
        all
    }

    pub(crate) fn count_start(&mut self, strategy: StrategyId) {
        self.0.entry(strategy).and_modify(|account| account.running += 1);
    }

    pub(crate) fn add(&mut self, run: &SearchRun, has_yield: bool, plan: &BasePlan) {
        let Some(account) = self.0.get_mut(&run.case.strategy) else {
            let (_, calls) = run.work_of_whole_load(&plan.times);
            let account = || Account {
                used: 0.0,
                total_cost: 0.0,
                running: 0,
                mean_cost: RUN_COST + calls as f64,
                mean_yield: 1.0,
            };
            self.0 = StrategyId::all().map(|strategy| (strategy, account())).collect();
            return;
        };
        let holds = run.case.effective_faults().filter(|fault| fault.kind.targets == Targets::Threads).count();
        let recorded = RUN_COST + run.calls as f64 + HOLD_COST * holds as f64;
        // A run that ends with an error records no calls.
        let cost = if run.calls == 0 { account.mean_cost } else { recorded };
        account.running = account.running.saturating_sub(1);
        account.mean_cost += SMOOTHING * (cost - account.mean_cost);
        account.mean_yield += SMOOTHING * (f64::from(has_yield) - account.mean_yield);
        account.total_cost += cost;
        account.used += cost / account.weight(run.case.strategy, plan);
    }
}

impl Account {
    fn weight(&self, strategy: StrategyId, plan: &BasePlan) -> f64 {
        let kind = strategy.kind();
        let factor = if self.total_cost > EARLY_COST { kind.late_factor } else { 1.0 };
        factor * kind.weights.for_plan(plan) * (MIN_WEIGHT + (1.0 - MIN_WEIGHT) * self.mean_yield)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{cluster, passed_run};

    #[test]
    fn cheap_runs_of_another_strategy_do_not_keep_races_waiting() {
        let plan = cluster("");
        let mut shares = StrategyShares::default();
        shares.add(&SearchRun { calls: 1_000_000, ..passed_run() }, true, &plan);
        (0..EARLY_CASES).for_each(|_| shares.add(&SearchRun { calls: 100, ..passed_run() }, true, &plan));
        let next = |drawn_cases| {
            let mut names = shares.in_turn(&plan, drawn_cases).into_iter().map(|strategy| strategy.kind().name);
            names.find(|name| ["swarm", "hold"].contains(name)).unwrap()
        };
        assert_eq!([EARLY_CASES - 1, EARLY_CASES].map(next), ["swarm", "hold"]);
    }
}
