//! Repeats the faults of a run whose load has ended before the system served it again, and keeps the
//! load up until `recovery.timeout` is over. Only that tells a slow recovery from a lasting overload.

use base::Rng;

use crate::case::{Case, DrawnFault};
use crate::drawing::DrawContext;
use crate::space::BasePlan;
use crate::strategies::{Strategy, StrategyKind, Weights};

pub(crate) const LONGER_LOAD: StrategyKind = StrategyKind {
    name: "longer-load",
    description: "longer load",
    weights: Weights { one_node: 2.0, cluster: 2.0, application: 2.0 },
    late_factor: 0.25,
    repeats_failpoints: true,
    new: || Box::new(LongerLoad::default()),
};

/// These runs are long, and a system that is only slow to recover would get one after another.
const MAX_CASES: usize = 3;
/// The verdict compares so much load before the faults with so much after the timeout.
const SAMPLE_MS: u64 = 5_000;

#[derive(Default)]
struct LongerLoad {
    draws: usize,
}

impl Strategy for LongerLoad {
    fn draw(&self, context: &mut DrawContext<'_>, _rng: &mut Rng) -> Option<Case> {
        if self.draws >= MAX_CASES {
            return None;
        }
        let plan = context.plan;
        let recover_ms = plan.times.timeout_under_load_ms? + SAMPLE_MS;
        let cases = context.coverage.unrecovered.iter().map(|earlier| prolonged(earlier, plan, recover_ms));
        cases.filter(|case| plan.render(case).is_ok()).nth(self.draws)
    }

    fn count_draw(&mut self, _case: &Case) {
        self.draws += 1;
    }
}

fn prolonged(earlier: &Case, plan: &BasePlan, recover_ms: u64) -> Case {
    let first_ms = earlier.faults.iter().filter_map(|fault| fault.began_ms).min().unwrap_or(0);
    let moved = |fault: &DrawnFault| Some(fault.at_time(fault.began_ms? - first_ms + SAMPLE_MS));
    let faults = earlier.faults.iter().filter_map(moved).collect();
    let mut case = Case { faults, records_functions: false, is_aimed: false, ..earlier.clone() };
    case.sort_faults();
    // Nobody has promised that the system carries its load with drawn latencies and timeouts.
    case.settings.retain(|key, _| plan.ranges.iter().any(|(listed, _)| listed == key));
    let healed_ms = case.faults.iter().map(DrawnFault::end_ms).max().unwrap_or(0);
    case.set_load_ms((healed_ms + recover_ms).next_multiple_of(1000));
    case.set_recover_ms(recover_ms);
    case
}
