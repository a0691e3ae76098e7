//! Runs the upgrades of the plan's schedule, in their order: once alone, and then with other faults
//! while old and new versions run side by side.

use std::ops::{Range, RangeInclusive};

use base::{Rng, Seed};
use plan::FromValue;

use crate::case::{Case, DrawnFault};
use crate::coverage::Novelty;
use crate::drawing::DrawContext;
use crate::drawing::series::SeriesDraw;
use crate::drawing::settings::{SettingsPolicy, Variation};
use crate::kinds::{Overlap, ROLLING_RESTART};
use crate::space::BasePlan;
use crate::strategies::{Strategy, StrategyKind, Weights};

pub(super) const PLAIN_UPGRADE: StrategyKind = StrategyKind {
    name: "upgrade",
    description: "the plan's upgrade",
    weights: Weights { one_node: f64::INFINITY, cluster: f64::INFINITY, application: f64::INFINITY },
    late_factor: 1.0,
    repeats_failpoints: false,
    new: || Box::new(PlainUpgrade::default()),
};

pub(super) const MIXED_VERSIONS: StrategyKind = StrategyKind {
    name: "mixed-versions",
    description: "faults during the upgrade",
    // A plan with an upgrade was written to test it.
    weights: Weights { one_node: 6.0, cluster: 12.0, application: 10.0 },
    late_factor: 1.0,
    repeats_failpoints: false,
    new: || Box::new(MixedVersions),
};

/// The pauses between two nodes. In a long one the leader can change.
const PAUSES_MS: [RangeInclusive<u64>; 2] = [500..=2_000, 2_000..=6_000];
const MAX_FAULTS_PER_SERIES: usize = 4;

#[derive(Default)]
struct PlainUpgrade {
    is_drawn: bool,
}

impl Strategy for PlainUpgrade {
    fn draw(&self, context: &mut DrawContext<'_>, rng: &mut Rng) -> Option<Case> {
        if self.is_drawn {
            return None;
        }
        Some(complete(planned_upgrades(context.plan)?, Variation::Never, context, rng))
    }

    fn count_draw(&mut self, _case: &Case) {
        self.is_drawn = true;
    }
}

struct MixedVersions;

impl Strategy for MixedVersions {
    fn draw(&self, context: &mut DrawContext<'_>, rng: &mut Rng) -> Option<Case> {
        let plan = context.plan;
        let mut faults = Vec::new();
        let mut delay_ms = 0;
        for mut upgrade in planned_upgrades(plan)? {
            let pauses = rng.pick(&PAUSES_MS).clone();
            let pause_ms = rng.within(pauses);
            let mixed_ms = pause_ms * plan.nodes.count.max(1) as u64;
            upgrade.at_ms += delay_ms;
            let others = other_faults(upgrade.at_ms..upgrade.at_ms + mixed_ms, context, rng);
            if plan.load.is_steady {
                // The upgrade waits while another fault holds a node down.
                let healed_ms = others.iter().map(DrawnFault::end_ms).max().unwrap_or(upgrade.at_ms);
                let extra_ms = mixed_ms + healed_ms - upgrade.at_ms;
                upgrade.options.insert("pause".into(), format!("{pause_ms}ms").literal());
                upgrade.lasts_ms += extra_ms;
                delay_ms += extra_ms;
            }
            upgrade.options.insert("optional".into(), "true".into());
            faults.push(upgrade);
            faults.extend(others);
        }
        Some(complete(faults, Variation::Always, context, rng))
    }

    fn has_yield(&self, _novelty: &Novelty) -> bool {
        true
    }
}

fn planned_upgrades(plan: &BasePlan) -> Option<Vec<DrawnFault>> {
    let upgrades = &plan.faults.restarts.upgrades;
    (!upgrades.is_empty() && plan.allows(&ROLLING_RESTART)).then(|| upgrades.clone())
}

/// One or two series of faults that begin in this span.
fn other_faults(span_ms: Range<u64>, context: &DrawContext<'_>, rng: &mut Rng) -> Vec<DrawnFault> {
    let plan = context.plan;
    let mut kinds = context.coverage.possible_kinds(plan);
    kinds.retain(|kind| kind.overlap == Overlap::Any && !kind.is_destructive());
    if kinds.is_empty() || plan.faults.min_gap_ms.is_some() {
        return Vec::new();
    }
    let mut source = SeriesDraw::new(plan, context.coverage, Seed(rng.next_u64()));
    let mut faults = Vec::new();
    for _ in 0..rng.within(1..=2) {
        let series = source.draw_series(&kinds);
        let first_ms = series.first().map_or(0, |first| first.at_ms);
        let start_ms = rng.within(span_ms.start..=span_ms.start.midpoint(span_ms.end));
        for mut fault in series.into_iter().take(MAX_FAULTS_PER_SERIES) {
            fault.at_ms = start_ms + fault.at_ms - first_ms;
            if plan.faults.beyond_quorum {
                // Without `faults.max_down`, only this spares the node that is being restarted.
                fault.options.insert("optional".into(), "true".into());
            }
            faults.push(fault);
        }
    }
    faults.retain(|fault| span_ms.contains(&fault.at_ms));
    outlast_failover(&mut faults, context, rng);
    faults
}

/// In half of the cases, the last outage is long enough for a node of the other version to take over.
fn outlast_failover(faults: &mut [DrawnFault], context: &DrawContext<'_>, rng: &mut Rng) {
    let last = faults.iter_mut().filter(|fault| fault.is_outage()).max_by_key(|fault| fault.at_ms);
    if let Some(outage) = last
        && context.coverage.expects_failover(context.plan)
        && rng.chance(0.5)
    {
        outage.lasts_ms = outage.lasts_ms.max(context.coverage.failovers.outage_ms(outage.kind, &context.plan.faults));
    }
}

/// Makes the load long enough for the faults, or else the faults short enough.
fn complete(faults: Vec<DrawnFault>, variation: Variation, context: &DrawContext<'_>, rng: &mut Rng) -> Case {
    let plan = context.plan;
    let mut case = Case { faults, ..Case::default() };
    if plan.load.is_steady {
        let end_ms = case.faults.iter().map(DrawnFault::end_ms).max().unwrap_or(0);
        case.set_load_ms(plan.times.load_ms.max(end_ms + plan.times.recover_ms));
    } else {
        let end_ms = plan.times.load_ms - plan.times.recover_ms;
        case.faults.retain(|fault| fault.at_ms < end_ms);
        case.faults.iter_mut().for_each(|fault| fault.lasts_ms = fault.lasts_ms.min(end_ms - fault.at_ms));
    }
    case.sort_faults();
    context.complete(case, SettingsPolicy { variation, needs_overlapping_requests: false }, rng)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coverage::failovers::Takeover;
    use crate::testing::{DrySearch, cluster, read, run_with_outage};

    fn upgrade_and_rollback(more: &str) -> DrySearch {
        let plan = "system.kind = 'etcd'\nfaults.at = [
            { at = '2s', lasts = '9s', kind = 'rolling-restart', target = 'all', bin = 'new' },
            { at = '12s', lasts = '9s', kind = 'rolling-restart', target = 'n1', bin = 'old' }]";
        DrySearch::new(read(plan, more))
    }

    #[test]
    fn the_upgrade_runs_alone_once() {
        let cases = upgrade_and_rollback("").cases(&PLAIN_UPGRADE);
        let versions = cases.iter().flat_map(|case| &case.faults).map(DrawnFault::new_version);
        assert_eq!(Vec::from_iter(versions), [Some("new"), Some("old")]);
        assert_eq!(DrySearch::new(cluster("")).cases(&PLAIN_UPGRADE), []);
    }

    #[test]
    fn other_faults_lie_within_upgrades_that_keep_their_order() {
        let cases = upgrade_and_rollback("").cases(&MIXED_VERSIONS);
        assert!(!cases.is_empty());
        for case in cases {
            let (upgrades, others): (Vec<_>, Vec<_>) = case.faults.iter().partition(|it| it.new_version().is_some());
            assert!(upgrades[0].end_ms() < upgrades[1].at_ms && !others.is_empty());
            for other in others {
                assert!(upgrades.iter().any(|it| it.at_ms <= other.at_ms && other.end_ms() < it.end_ms()));
            }
        }
    }

    #[test]
    fn some_outages_outlast_a_slow_failover() {
        let cases = upgrade_and_rollback("").after(run_with_outage(Takeover::After(20_000))).cases(&MIXED_VERSIONS);
        assert!(cases.iter().flat_map(|case| &case.faults).any(|it| it.is_outage() && it.lasts_ms > 20_000));
    }

    #[test]
    fn an_upgrade_outside_the_failure_model_is_named() {
        let mut search = upgrade_and_rollback("explore.faults = ['kill']");
        assert_eq!(search.cases(&MIXED_VERSIONS), []);
        let untested = search.plan.faults.restarts.untested_upgrade(&search.plan.faults.kinds).unwrap();
        assert!(untested.reason.contains("the upgrade to `new` is left out"));
    }
}
