//! Changes the members again and again, while other faults go on. Which nodes are members shows only during the run,
//! so all faults name roles such as the leader.

use std::ops::RangeInclusive;

use base::{Rng, Seed};
use plan::FromValue;

use crate::case::{Case, DrawnFault};
use crate::drawing::DrawContext;
use crate::drawing::series::{Series, SeriesDraw};
use crate::drawing::settings::{SettingsPolicy, Variation};
use crate::kinds::{BRIEF, Kind, MEDIUM, MEMBERS, Overlap, SHORT, Targets};
use crate::space::BasePlan;
use crate::strategies::{Strategy, StrategyKind, Weights};

pub(super) const MEMBER_CHANGES: StrategyKind = StrategyKind {
    name: "members",
    description: "changes of members",
    weights: Weights { one_node: 10.0, cluster: 60.0, application: 10.0 },
    late_factor: 1.0,
    repeats_failpoints: false,
    new: || Box::new(MemberChanges),
};

/// Between the starts of a change and of its fault: a few round trips, or enough for a timeout to pass.
const DELAYS_MS: [RangeInclusive<u64>; 3] = [0..=30, 0..=30, 30..=1_000];
const GAPS_MS: [RangeInclusive<u64>; 2] = [50..=300, 300..=1_500];
const MAX_CHANGES: usize = 25;
const SETTINGS: SettingsPolicy = SettingsPolicy { variation: Variation::Share(0.7), needs_overlapping_requests: false };

struct MemberChanges;

impl Strategy for MemberChanges {
    fn draw(&self, context: &mut DrawContext<'_>, rng: &mut Rng) -> Option<Case> {
        let plan = context.plan;
        if !plan.allows(&MEMBERS) || !plan.nodes.may_hit_all() || plan.faults.min_gap_ms.is_some() {
            return None;
        }
        let mut others = context.coverage.possible_kinds(plan);
        others.retain(|kind| fits_beside_change(kind));
        let outages = Vec::from_iter(others.iter().copied().filter(|kind| kind.causes_failover));
        let mut source = SeriesDraw::new(plan, context.coverage, Seed(rng.next_u64()));
        let gap_ms = rng.pick(&GAPS_MS).clone();
        let end_ms = context.rounds * plan.times.load_ms - plan.times.recover_ms;
        let mut case = Case::default();
        let mut at_ms = rng.within(gap_ms.clone()).min(end_ms / 2);
        for _ in 0..MAX_CHANGES {
            let faults = match rng.below(4) {
                0 => interrupted_change(at_ms, &[], plan, &mut source),
                1 | 2 if !outages.is_empty() => change_during_outage(at_ms, &outages, plan, &mut source),
                _ => interrupted_change(at_ms, &others, plan, &mut source),
            };
            let in_time = faults.into_iter().filter(|fault| fault.at_ms < end_ms);
            case.faults.extend(in_time.map(|it| DrawnFault { lasts_ms: it.lasts_ms.min(end_ms - it.at_ms), ..it }));
            at_ms = case.faults.iter().map(DrawnFault::end_ms).max()?;
            at_ms += rng.within(gap_ms.clone());
            if at_ms >= end_ms {
                break;
            }
        }
        if context.rounds > 1 {
            let last_end_ms = case.faults.iter().map(DrawnFault::end_ms).max()?;
            case.set_load_ms((last_end_ms + plan.times.recover_ms).next_multiple_of(1000));
        }
        case.sort_faults();
        Some(context.complete(case, SETTINGS, rng))
    }
}

fn fits_beside_change(kind: Kind) -> bool {
    let hits_nodes = matches!(kind.targets, Targets::Nodes | Targets::NodesOrLink | Targets::SomeNodesOrLink);
    hits_nodes && kind.overlap == Overlap::Any
}

/// A change, and a fault of one of these kinds that interrupts it, if there are any.
fn interrupted_change(at_ms: u64, kinds: &[Kind], plan: &BasePlan, source: &mut SeriesDraw<'_>) -> Vec<DrawnFault> {
    let mut faults = vec![change(at_ms, source.rng.pick::<&str>(targets(plan, true)))];
    if !kinds.is_empty() {
        let kind = source.kind(kinds);
        let target = *source.rng.pick(targets(plan, may_hit_majority(kind, plan)));
        let length = source.rng.pick(&[BRIEF, SHORT, MEDIUM]).clone();
        let at_ms = at_ms + draw_delay_ms(&mut source.rng);
        faults.extend(one_fault(kind, target, length, source).map(|fault| DrawnFault { at_ms, ..fault }));
    }
    faults
}

/// A fault that takes members away, and a change that removes or replaces them. If they have only been cut off, they
/// may meanwhile go on by themselves.
fn change_during_outage(at_ms: u64, kinds: &[Kind], plan: &BasePlan, source: &mut SeriesDraw<'_>) -> Vec<DrawnFault> {
    let kind = source.kind(kinds);
    let target = if may_hit_majority(kind, plan) && source.rng.chance(0.7) { "majority" } else { "random" };
    let Some(mut outage) = one_fault(kind, target, MEDIUM, source) else { return Vec::new() };
    outage.at_ms = at_ms;
    outage.options.remove("shape");
    vec![outage, change(at_ms + 1 + draw_delay_ms(&mut source.rng), target)]
}

fn change(at_ms: u64, target: &str) -> DrawnFault {
    let mut change = DrawnFault::new(&MEMBERS, at_ms, 1);
    change.options.insert("target".into(), target.to_string().literal());
    change
}

fn one_fault(kind: Kind, target: &str, length: RangeInclusive<u64>, source: &mut SeriesDraw<'_>) -> Option<DrawnFault> {
    let series = Series { target: Some(target.into()), length, ..source.series(vec![kind]) };
    source.faults(&series).into_iter().next()
}

fn draw_delay_ms(rng: &mut Rng) -> u64 {
    let range = rng.pick(&DELAYS_MS).clone();
    rng.within(range)
}

/// As in other runs, a fault of the network may leave no majority connected.
fn may_hit_majority(kind: Kind, plan: &BasePlan) -> bool {
    plan.faults.beyond_quorum || kind.fits_on_link()
}

fn targets(plan: &BasePlan, includes_majority: bool) -> &'static [&'static str] {
    match (plan.nodes.has_leader, includes_majority) {
        (true, true) => &["leader", "random", "majority"],
        (true, false) => &["leader", "random"],
        (false, true) => &["random", "majority"],
        (false, false) => &["random"],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{DrySearch, cluster, read};

    #[test]
    fn other_faults_interrupt_the_changes_and_name_no_node() {
        assert_eq!(DrySearch::new(cluster("")).cases(&MEMBER_CHANGES), []);
        let plan = read("system = { kind = 'raft-kv', nodes = 5, members = 3 }", "");
        assert_eq!(plan.nodes.targets, ["n1", "n2", "n3"]);
        let faults =
            Vec::from_iter(DrySearch::new(plan).cases(&MEMBER_CHANGES).into_iter().flat_map(|case| case.faults));
        let is_interruption = |pair: &[DrawnFault]| {
            *pair[0].kind == MEMBERS && pair[1].kind.is_crash() && pair[1].at_ms <= pair[0].at_ms + 30
        };
        assert!(faults.windows(2).any(is_interruption));
        for fault in faults.iter().filter(|fault| fault.kind.is_crash()) {
            assert!(matches!(fault.name_in("target"), Some("leader" | "random")), "{fault:?}");
        }
    }
}
