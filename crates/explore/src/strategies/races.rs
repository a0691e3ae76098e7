//! Looks for races: the load has one hold of threads after another, and perhaps actions to race with.
//! Some cases also have a drawn order of the threads.

use base::Rng;
use plan::FromValue;

use crate::case::{Case, DrawnFault};
use crate::coverage::{Coverage, Novelty};
use crate::drawing::settings::{SettingsPolicy, Variation};
use crate::drawing::{DrawContext, actions, holds, orders};
use crate::kinds::{ACTION, HOLD};
use crate::space::BasePlan;
use crate::strategies::{Strategy, StrategyKind, Weights};

pub(super) const RACES: StrategyKind = StrategyKind {
    name: "hold",
    description: "races",
    weights: Weights { one_node: 3.0, cluster: 1.0, application: 0.3 },
    // Bugs at crash points mostly show early, and races take many tries.
    late_factor: 3.0,
    repeats_failpoints: false,
    new: || Box::new(Races::default()),
};

/// A run with fewer operations gets up to so many rounds, since holds need no restart.
const OPERATIONS_PER_RUN: u64 = 600;
const MAX_EXTRA_ROUNDS: u64 = 3;
const MAX_HOLD_MS: u64 = 1_000;
const MIN_HOLDS_PER_RUN: u64 = 3;
/// One in so many cases has an order.
const ORDER_INTERVAL: u64 = 3;
const HANDOVER_SHARE: f64 = 0.6;
/// The spans of holds are made for the plan's latencies, so most cases keep those.
const SETTINGS: SettingsPolicy = SettingsPolicy { variation: Variation::Share(0.25), needs_overlapping_requests: true };

#[derive(Default)]
struct Races {
    draws: u64,
}

impl Strategy for Races {
    fn draw(&self, context: &mut DrawContext<'_>, rng: &mut Rng) -> Option<Case> {
        let case = draw_holds(context.plan, context.coverage, context.rounds, rng)?;
        let mut case = context.complete(case, SETTINGS, rng);
        if (self.draws + 1).is_multiple_of(ORDER_INTERVAL) {
            case.thread_order = Some(orders::for_nodes(&context.coverage.functions, rng));
        }
        Some(case)
    }

    fn count_draw(&mut self, _case: &Case) {
        self.draws += 1;
    }

    fn has_yield(&self, novelty: &Novelty) -> bool {
        novelty.has_held_at_new_place
    }
}

/// A case without settings; `None` if no thread can be held.
fn draw_holds(plan: &BasePlan, coverage: &Coverage, rounds: u64, rng: &mut Rng) -> Option<Case> {
    let places = &coverage.functions;
    if !plan.allows(&HOLD) || !places.can_hold() || plan.faults.min_gap_ms.is_some() {
        return None;
    }
    let operations = (places.operations_per_second * plan.times.load_ms / 1000).max(1);
    let is_long = plan.load.is_steady && plan.testbed.is_traced && !places.modules.is_empty();
    let rounds =
        if is_long { rounds.max(OPERATIONS_PER_RUN.div_ceil(operations).min(MAX_EXTRA_ROUNDS)) } else { rounds };
    // The load ends soon after the last hold.
    let affordable_ms = coverage.rates.affordable_ms(plan).max(MIN_HOLDS_PER_RUN * MAX_HOLD_MS);
    let end_ms = (rounds * plan.times.load_ms - plan.times.recover_ms).min(affordable_ms);
    let lasts_ms = (end_ms / MIN_HOLDS_PER_RUN).clamp(1, MAX_HOLD_MS);
    let has_actions = plan.allows(&ACTION) && !plan.nodes.actions.is_empty() && rng.chance(0.5);
    let mut case = Case::default();
    for at_ms in (0..end_ms / lasts_ms).map(|index| index * lasts_ms) {
        let node = rng.pick(&plan.nodes.targets).as_str();
        let target = if plan.nodes.may_hit_all() { "all" } else { node };
        let mut hold = DrawnFault::new(&HOLD, at_ms, lasts_ms);
        hold.options.insert("target".into(), target.to_string().literal());
        if plan.load.workload.has_bursts && rng.chance(HANDOVER_SHARE) {
            holds::hand_over_locks(&mut hold);
        } else {
            holds::aim(places, &mut hold, &case.faults, rng);
        }
        case.faults.push(hold);
        if has_actions {
            let mut action = DrawnFault::new(&ACTION, at_ms + lasts_ms / 4, lasts_ms / 2);
            action.options = actions::options(&plan.nodes, node, rng.next_u64(), rng);
            case.faults.push(action);
        }
    }
    if rounds > 1 {
        case.set_load_ms(rounds * plan.times.load_ms);
    }
    Some(case)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{DrySearch, cluster, run_with_threads};

    #[test]
    fn one_thread_has_no_races() {
        assert_eq!(DrySearch::new(cluster("")).after(run_with_threads(1)).cases(&RACES), []);
    }

    #[test]
    fn holds_follow_each_other_at_places_that_have_run() {
        let cases = DrySearch::new(cluster("")).after(run_with_threads(2)).cases(&RACES);
        assert!(!cases.is_empty());
        for case in cases {
            assert!(case.faults.len() >= 3);
            assert!(case.faults.iter().all(|fault| fault.kind == &HOLD && fault.functions == ["syscall:write"]));
            assert!(case.faults.windows(2).all(|pair| pair[0].end_ms() == pair[1].at_ms));
            assert!(!case.settings.contains_key("virtual.sync"));
        }
    }
}
