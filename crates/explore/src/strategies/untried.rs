//! Gives a turn to each kind of the failure model, and each listed value of a setting, that no case has
//! had yet. Its runs are short: one fault of each kind, one after another.

use base::{Rng, Seed};
use fault::SettingRange;

use crate::case::Case;
use crate::drawing::DrawContext;
use crate::drawing::resets::force_lookups;
use crate::drawing::series::{Series, SeriesDraw};
use crate::drawing::settings::{SettingsPolicy, Variation};
use crate::kinds::{Kind, SHORT};
use crate::strategies::{Strategy, StrategyKind, Weights};

pub(super) const UNTRIED: StrategyKind = StrategyKind {
    name: "untried",
    description: "untried kinds and values",
    weights: Weights { one_node: f64::INFINITY, cluster: f64::INFINITY, application: f64::INFINITY },
    late_factor: 1.0,
    repeats_failpoints: false,
    new: || Box::new(Untried::default()),
};

/// Where runs are cheap, the shares alone decide so many cases.
pub(crate) const EARLY_CASES: u64 = 8;
/// A long list of values must not keep the other strategies waiting.
const MAX_CASES: u64 = 8;
const FIRST_FAULT_MS: u64 = 500;
/// Long enough for a run to notice that the system has not recovered.
const GAP_MS: u64 = 2_000;
const SETTINGS: SettingsPolicy = SettingsPolicy { variation: Variation::Never, needs_overlapping_requests: false };

#[derive(Default)]
struct Untried {
    cases: u64,
}

impl Strategy for Untried {
    fn draw(&self, context: &mut DrawContext<'_>, rng: &mut Rng) -> Option<Case> {
        let coverage = &*context.coverage;
        let is_light = coverage.costs.has_begun_light;
        let is_due = is_light || coverage.drawn_cases >= EARLY_CASES;
        if !is_due || self.cases >= MAX_CASES || context.plan.api.is_tested {
            return None;
        }
        let mut possible = coverage.possible_kinds(context.plan);
        rng.shuffle(&mut possible);
        let mut kinds = Vec::from_iter(possible.iter().copied().filter(|kind| !coverage.tried_kinds.contains(kind)));
        if kinds.is_empty() && has_untried_value(context) {
            kinds = possible;
        }
        if is_light && self.cases == 0 && coverage.moves.runs == 0 {
            kinds = Vec::from_iter(kinds.into_iter().max_by_key(|kind| kind.weight));
        }
        let case = one_of_each(&kinds, context, rng);
        (!case.faults.is_empty()).then(|| context.complete(case, SETTINGS, rng))
    }

    fn count_draw(&mut self, _case: &Case) {
        self.cases += 1;
    }
}

fn has_untried_value(context: &DrawContext<'_>) -> bool {
    context.plan.ranges.iter().any(|(key, range)| {
        let is_drawn = |value: &String| context.coverage.drawn_values.get(key).is_some_and(|it| it.contains(value));
        matches!(range, SettingRange::OneOf(listed) if !listed.iter().all(is_drawn))
    })
}

/// A case without settings, with as many of the kinds as fit into the plan's load.
fn one_of_each(kinds: &[Kind], context: &DrawContext<'_>, rng: &mut Rng) -> Case {
    let plan = context.plan;
    let end_ms = plan.times.load_ms - plan.times.recover_ms;
    let mut source = SeriesDraw::new(plan, context.coverage, Seed(rng.next_u64()));
    let mut case = Case::default();
    let mut at_ms = FIRST_FAULT_MS.min(end_ms / 2);
    for kind in kinds {
        let series = Series { length: SHORT, ..source.series(vec![*kind]) };
        let Some(mut fault) = source.faults(&series).into_iter().next() else { continue };
        if at_ms + fault.lasts_ms > end_ms && !case.faults.is_empty() {
            continue;
        }
        fault.at_ms = at_ms;
        fault.lasts_ms = fault.lasts_ms.min(end_ms - at_ms);
        at_ms = fault.end_ms() + GAP_MS.max(plan.faults.min_gap_ms.unwrap_or(0));
        case.faults.push(fault);
    }
    force_lookups(&mut case, plan, &context.coverage.services);
    case
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{DrySearch, cluster, passed_run};

    fn cases(explore: &str) -> Vec<Case> {
        let plan = cluster(&format!("[explore]\n{explore}"));
        let mut light = passed_run();
        light.work.is_light = true;
        DrySearch::new(plan).after(light).cases(&UNTRIED)
    }

    #[test]
    fn a_cheap_search_begins_with_other_strategies() {
        assert_eq!(DrySearch::new(cluster("")).after(passed_run()).cases(&UNTRIED), []);
    }

    #[test]
    fn a_light_search_begins_with_one_fault_and_then_has_each_kind_once() {
        let cases = cases("faults = ['kill', 'partition', 'clock', 'wipe', 'pause']\nmin_gap = '10s'");
        assert_eq!(cases[0].faults.len(), 1);
        let mut kinds = Vec::from_iter(cases.iter().flat_map(|case| &case.faults).map(|fault| fault.kind.name()));
        kinds.sort_unstable();
        assert_eq!(kinds, ["clock", "kill", "partition", "pause", "wipe"]);
        assert!(cases.iter().flat_map(|case| case.faults.windows(2)).all(|it| it[0].end_ms() + 10_000 <= it[1].at_ms));
    }

    #[test]
    fn each_listed_value_gets_a_case() {
        let cases = cases("faults = ['kill']\nsettings.workload.keys = [3, 5, 7]");
        let mut keys = Vec::from_iter(cases.iter().map(|case| case.settings["workload.keys"].as_str()));
        keys.sort_unstable();
        assert_eq!(keys, ["3", "5", "7"]);
    }
}
