//! Gives each service and each link every kind of fault, one after another. Most mistakes of an
//! application need only one fault, but the right one in the right place.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use base::Rng;
use plan::FromValue;

use crate::case::{Case, DrawnFault};
use crate::coverage::Coverage;
use crate::coverage::services::FaultPlacement;
use crate::drawing::resets::force_lookups;
use crate::drawing::settings::{SettingsPolicy, Variation};
use crate::drawing::{DrawContext, actions};
use crate::kinds::{SweepProfile, Targets};
use crate::space::BasePlan;
use crate::strategies::{Strategy, StrategyKind, Weights};

pub(super) const SWEEP: StrategyKind = StrategyKind {
    name: "sweep",
    description: "each service and link",
    weights: Weights { one_node: 3.0, cluster: 3.0, application: 10.0 },
    late_factor: 1.0,
    repeats_failpoints: false,
    new: || Box::new(Sweep::default()),
};

const SHORT_GAP_MS: RangeInclusive<u64> = 200..=600;
/// Long enough for a run to notice that the system has not recovered.
const CHECK_GAP_MS: u64 = 2_000;
const FAULTS_PER_CHECK: usize = 5;

#[derive(Default)]
struct Sweep {
    /// How often each was drawn.
    draws: BTreeMap<FaultPlacement, u32>,
}

impl Strategy for Sweep {
    fn draw(&self, context: &mut DrawContext<'_>, rng: &mut Rng) -> Option<Case> {
        let case = self.draw_faults(context.plan, context.coverage, context.rounds, rng)?;
        // The plan's own settings come first, until the sweep has come back to a fault.
        let has_come_back = self.draws.values().any(|draws| *draws > 1);
        let variation = if has_come_back { Variation::Always } else { Variation::Never };
        Some(context.complete(case, SettingsPolicy { variation, needs_overlapping_requests: false }, rng))
    }

    fn count_draw(&mut self, case: &Case) {
        let mut free_from_ms = 0;
        for fault in &case.faults {
            // A fault inside another only supports that one.
            if fault.at_ms < free_from_ms {
                continue;
            }
            free_from_ms = fault.at_ms + fault.lasts_ms;
            let from = fault.name_in("from").map(String::from);
            let node = fault.name_in("target").unwrap_or_default().into();
            *self.draws.entry(FaultPlacement { kind: fault.kind, from, node }).or_default() += 1;
        }
    }
}

impl Sweep {
    /// A case without settings; `None` unless the system has services that use each other.
    fn draw_faults(&self, plan: &BasePlan, coverage: &Coverage, rounds: u64, rng: &mut Rng) -> Option<Case> {
        let mut placements = placements(plan, coverage);
        rng.shuffle(&mut placements);
        let mut draws = self.draws.clone();
        let end_ms = rounds * plan.times.load_ms - plan.times.recover_ms;
        let mut case = Case::default();
        loop {
            let (next, profile) = placements
                .iter()
                .min_by_key(|(it, profile)| (2 * draws.get(it).unwrap_or(&0) + 1) * profile.interval)?;
            let earlier_draws = draws.entry(next.clone()).or_default();
            let mut fault = fault(plan, next, profile, *earlier_draws, rng);
            *earlier_draws += 1;
            let Some(last) = case.faults.last() else {
                fault.at_ms = rng.within(SHORT_GAP_MS).min(end_ms / 2);
                fault.lasts_ms = fault.lasts_ms.min(end_ms - fault.at_ms);
                case.faults.push(fault);
                continue;
            };
            let is_at_outage = [last, &fault].iter().any(|it| it.kind.restarts || it.lasts_ms > 2 * CHECK_GAP_MS);
            let is_check_due = is_at_outage || case.faults.len().is_multiple_of(FAULTS_PER_CHECK);
            let gap_ms = if is_check_due { CHECK_GAP_MS } else { rng.within(SHORT_GAP_MS) };
            fault.at_ms = last.end_ms() + gap_ms.max(plan.faults.min_gap_ms.unwrap_or(0));
            if fault.end_ms() > end_ms {
                break;
            }
            case.faults.push(fault);
        }
        force_lookups(&mut case, plan, &coverage.services);
        if rounds > 1 {
            case.set_load_ms(rounds * plan.times.load_ms);
        }
        Some(case)
    }
}

fn placements(plan: &BasePlan, coverage: &Coverage) -> Vec<(FaultPlacement, &'static SweepProfile)> {
    if coverage.services.links_to_break(plan).is_empty() {
        return Vec::new();
    }
    let mut all = Vec::new();
    for kind in coverage.possible_kinds(plan) {
        let Some(profile) = &kind.sweep else { continue };
        let place = |from, node| (FaultPlacement { kind, from, node }, profile);
        if kind.fits_on_link() {
            all.extend(coverage.services.links_for(kind, plan).into_iter().map(|(from, to)| place(Some(from), to)));
        } else {
            all.extend(coverage.nodes_for(kind, plan).into_iter().map(|node| place(None, node)));
        }
    }
    all
}

fn fault(
    plan: &BasePlan,
    placement: &FaultPlacement,
    profile: &SweepProfile,
    earlier_draws: u32,
    rng: &mut Rng,
) -> DrawnFault {
    let FaultPlacement { kind, from, node } = placement;
    let options = (kind.options)(plan, rng);
    let length_ms = profile.lengths_ms[earlier_draws as usize % profile.lengths_ms.len()].clone();
    let mut fault = DrawnFault { options, ..DrawnFault::new(kind, 0, rng.within(length_ms)) };
    match from {
        Some(from) => fault.put_on_link(from, node),
        None if kind.targets == Targets::Actions => {
            fault.options = actions::options(&plan.nodes, node, earlier_draws.into(), rng)
        }
        None => _ = fault.options.insert("target".into(), node.literal()),
    }
    if let Some(in_turn) = profile.options_in_turn {
        fault.options.extend(in_turn(earlier_draws.into()));
    }
    fault
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{DrySearch, cluster, run_with_http_link, services};

    fn cases(kinds: &str) -> Vec<Case> {
        DrySearch::new(services(&format!("explore.faults = [{kinds}]"))).after(run_with_http_link()).cases(&SWEEP)
    }

    #[test]
    fn replicas_are_not_swept() {
        assert_eq!(DrySearch::new(cluster("")).cases(&SWEEP), []);
    }

    #[test]
    fn the_first_case_hits_each_service_and_link_with_the_settings_of_the_plan() {
        let first = cases("'kill', 'reset', 'wipe'").remove(0);
        let describe = |it: &DrawnFault| format!("{} {}", it.kind, it.name_in("target").unwrap());
        let places = std::collections::BTreeSet::from_iter(first.faults.iter().map(describe));
        assert_eq!(Vec::from_iter(places), ["kill n1", "kill n2", "reset n2"]);
        assert!(first.faults.windows(2).all(|pair| pair[0].end_ms() < pair[1].at_ms));
        assert!(first.settings.is_empty());
    }

    #[test]
    fn http_errors_come_in_turn_across_cases() {
        let faults = cases("'http-error'").into_iter().flat_map(|case| case.faults);
        let statuses = Vec::from_iter(faults.take(40).map(|fault| fault.options["status"].clone()));
        assert_eq!(statuses, ["503", "429", "500", "503", "502", "503", "504", "500"].repeat(5));
    }
}
