//! Draws cases by swarm testing (Groce et al., ISSTA 2012): each case has only a few fault kinds,
//! with its own timing and settings. Mixing everything in every run finds fewer bugs, because one
//! fault can mask the conditions that another needs.
//!
//! These cases are independent, except that they use the crash points and functions of earlier runs.

use std::collections::{BTreeMap, BTreeSet};

use base::{Rng, Seed};

use crate::case::{Case, DrawnFault};
use crate::coverage::Coverage;
use crate::drawing::DrawContext;
use crate::drawing::failpoints::further_faults;
use crate::drawing::resets::force_lookups;
use crate::drawing::series::{Series, SeriesDraw};
use crate::drawing::settings::{SettingsPolicy, Variation};
use crate::kinds::{Kind, Overlap};
use crate::space::BasePlan;
use crate::strategies::{Strategy, StrategyKind, Weights};

pub(super) const SWARM: StrategyKind = StrategyKind {
    name: "swarm",
    description: "random faults",
    weights: Weights { one_node: 2.0, cluster: 4.0, application: 2.0 },
    late_factor: 1.0,
    repeats_failpoints: false,
    new: || Box::new(Swarm::default()),
};

/// The pause between faults in a run with one that overlaps with no other.
const EXCLUSIVE_GAP_MS: u64 = 500;
const SETTINGS: SettingsPolicy = SettingsPolicy { variation: Variation::Always, needs_overlapping_requests: false };

#[derive(Default)]
struct Swarm {
    /// In how many cases each kind was drawn.
    draws: BTreeMap<Kind, u32>,
}

impl Strategy for Swarm {
    fn draw(&self, context: &mut DrawContext<'_>, rng: &mut Rng) -> Option<Case> {
        let plan = context.plan;
        let coverage = &*context.coverage;
        let source = SeriesDraw::new(plan, coverage, Seed(rng.next_u64()));
        let case = SwarmDraw { plan, coverage, draws: &self.draws, source }.draw(context.rounds);
        Some(context.complete(case, SETTINGS, rng))
    }

    fn count_draw(&mut self, case: &Case) {
        // Early releases stored no strategy, so their aimed cases come here too.
        if case.is_aimed {
            return;
        }
        for kind in case.timed_kinds() {
            *self.draws.entry(kind).or_default() += 1;
        }
    }
}

/// Draws the faults of one case.
struct SwarmDraw<'a> {
    plan: &'a BasePlan,
    coverage: &'a Coverage,
    draws: &'a BTreeMap<Kind, u32>,
    source: SeriesDraw<'a>,
}

impl SwarmDraw<'_> {
    /// A case without settings.
    fn draw(mut self, rounds: u64) -> Case {
        let mut case = Case::default();
        for round in 0..rounds {
            self.add_round(&mut case, round * self.plan.times.load_ms);
        }
        self.plan.faults.min_gap_ms.into_iter().for_each(|min_gap_ms| keep_apart(&mut case.faults, min_gap_ms));
        force_lookups(&mut case, self.plan, &self.coverage.services);
        if rounds > 1 {
            case.set_load_ms(rounds * self.plan.times.load_ms);
        }
        case
    }

    /// Adds faults of a few kinds, which end in time for the system to recover before the next round.
    fn add_round(&mut self, case: &mut Case, start_ms: u64) {
        let plan = self.plan;
        let mut kinds = self.coverage.possible_kinds(plan);
        // A fault of an earlier round may still wait for its event.
        if case.faults.iter().any(|fault| fault.trigger.is_some()) {
            kinds.retain(|kind| !kind.is_exclusive());
        }
        if kinds.is_empty() {
            return;
        }
        let mut round = Case::default();
        for series in self.all_series(kinds, &case.faults) {
            round.faults.extend(self.source.faults(&series));
        }
        let is_exclusive = round.faults.iter().any(|fault| fault.kind.is_exclusive());
        let min_gap_ms = plan.faults.min_gap_ms.max(is_exclusive.then_some(EXCLUSIVE_GAP_MS));
        if min_gap_ms.is_none() && self.source.rng.chance(0.4) {
            let span_ms = 0..=plan.times.load_ms - plan.times.recover_ms;
            round.faults.extend(further_faults(plan, &self.coverage.points, span_ms, &mut self.source.rng));
        }
        round.sort_faults();
        min_gap_ms.into_iter().for_each(|min_gap_ms| keep_apart(&mut round.faults, min_gap_ms));
        case.faults.extend(round.faults.into_iter().map(|fault| DrawnFault { at_ms: start_ms + fault.at_ms, ..fault }));
    }

    /// One to three kinds, either in turn or overlapping. The first is the one that was drawn least,
    /// of those that the `earlier` rounds lack.
    fn all_series(&mut self, mut model: Vec<Kind>, earlier: &[DrawnFault]) -> Vec<Series> {
        self.source.rng.shuffle(&mut model);
        let uses = |kind: &Kind| (earlier.iter().filter(|fault| fault.kind == *kind).count(), self.draws.get(kind));
        let mut kinds = Vec::from_iter(model.iter().copied().min_by_key(uses));
        for _ in 0..*self.source.rng.pick(&[0, 1, 1, 2, 2]) {
            kinds.push(self.source.kind(&model));
        }
        let mut taken = BTreeSet::new();
        kinds.retain(|kind| kind.overlap != Overlap::OtherKinds || taken.insert(*kind));
        let may_overlap = self.plan.faults.min_gap_ms.is_none() && !kinds.iter().any(|kind| kind.is_exclusive());
        let mut all = if may_overlap && self.source.rng.chance(0.6) {
            kinds.into_iter().map(|kind| self.source.series(vec![kind])).collect()
        } else {
            vec![self.source.series(kinds)]
        };
        model.retain(|kind| kind.causes_failover);
        let has_elections = self.plan.nodes.has_leader && self.plan.nodes.count > 1 && self.plan.nodes.may_hit_all();
        if may_overlap && has_elections && !model.is_empty() && self.source.rng.chance(0.15) {
            let kind = self.source.kind(&model);
            all.push(Series { follows_election: true, ..self.source.series(vec![kind]) });
        }
        all
    }
}

/// Removes faults that begin too soon after another. A triggered fault has no known start time, so
/// all later faults are removed.
fn keep_apart(faults: &mut Vec<DrawnFault>, min_gap_ms: u64) {
    let mut free_from_ms = 0;
    faults.retain(|fault| {
        let fits = fault.at_ms >= free_from_ms;
        if fits {
            free_from_ms = if fault.trigger.is_some() { u64::MAX } else { fault.end_ms() + min_gap_ms };
        }
        fits
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{DrySearch, cluster};

    /// Valid cases for five nodes and this `[explore]`.
    fn cases(explore: &str) -> Vec<Case> {
        let mut search = DrySearch::new(cluster(&format!("[explore]\n{explore}")));
        let cases = search.cases(&SWARM);
        assert!(cases.iter().all(|case| search.plan.render(case).unwrap().contains("max_down = 2")));
        cases
    }

    #[test]
    fn by_default_nothing_unsynced_or_stored_is_destroyed() {
        let kinds: BTreeSet<String> =
            cases("").into_iter().flat_map(|it| it.faults).map(|it| it.kind.to_string()).collect();
        assert_eq!(
            Vec::from_iter(kinds),
            ["delay", "flaky", "kill", "loss", "partition", "pause", "rolling-restart", "slow-disk"]
        );
    }

    #[test]
    fn every_kind_gets_its_share_of_the_runs() {
        let cases = cases("faults = ['kill', 'partition', 'clock', 'full-disk', 'duplicate', 'rolling-restart']");
        for kind in ["clock", "full-disk", "duplicate", "rolling-restart"] {
            let runs = cases.iter().filter(|case| case.faults.iter().any(|fault| fault.kind.name() == kind)).count();
            assert!(runs >= cases.len() / 6, "{kind} is in {runs} runs");
        }
    }

    #[test]
    fn each_round_ends_with_time_to_recover() {
        let cases = cases("");
        let faults = Vec::from_iter(cases.iter().flat_map(|case| &case.faults));
        assert!(faults.iter().any(|fault| fault.at_ms > 60_000));
        assert!(faults.iter().all(|fault| fault.at_ms % 30_000 + fault.lasts_ms <= 27_000));
    }

    #[test]
    fn slow_disks_never_overlap() {
        for case in cases("faults = ['slow-disk']") {
            assert!(case.faults.windows(2).all(|pair| pair[0].end_ms() <= pair[1].at_ms));
        }
    }

    #[test]
    fn faults_stay_within_the_declared_model() {
        for case in cases("faults = ['power-cut', 'partition', 'wipe']\nnodes = ['n2', 'n4']\nmin_gap = '3s'") {
            assert!(
                !case.faults.is_empty() && case.faults.windows(2).all(|pair| pair[0].end_ms() + 3_000 <= pair[1].at_ms)
            );
            let node = |fault: &DrawnFault| fault.options.get("target").or(fault.options.get("node")).unwrap().clone();
            for fault in &case.faults {
                assert!(["power-cut", "partition", "wipe"].contains(&fault.kind.name()));
                assert!(["\"n2\"", "\"n4\""].contains(&&*node(fault)));
            }
            let wiped: Vec<String> = case.faults.iter().filter(|it| it.kind.is_destructive()).map(node).collect();
            assert!(wiped.windows(2).all(|pair| pair[0] == pair[1]));
        }
    }

    #[test]
    fn listed_settings_win_and_ranges_reach_their_ends() {
        let cases = cases("settings = { 'workload.keys' = [7], system.heartbeat = '20ms..40ms' }");
        assert!(cases.iter().all(|case| case.settings["workload.keys"] == "7"));
        let heartbeats = cases.iter().map(|case| &case.settings["system.heartbeat"]);
        assert_eq!([heartbeats.clone().min().unwrap(), heartbeats.max().unwrap()], ["20ms", "40ms"]);
    }
}
