//! Draws cases by swarm testing (Groce et al., ISSTA 2012): each case has only a few fault kinds,
//! with its own timing and settings. Mixing everything in every run finds fewer bugs, because one
//! fault can mask the conditions that another needs.
//!
//! These cases are independent, except that they use the crash points and functions of earlier runs.

use std::ops::RangeInclusive;

use base::{Rng, Seed};
use fault::FlowFault;
use plan::FromValue;
use virtual_backend::saved_start::DESTRUCTIVE_FAULTS;

use crate::base_plan::{BasePlan, EXCLUSIVE_FAULTS};
use crate::case::{CRASHES, Case, DrawnFault, Failpoint};
use crate::coverage::Coverage;
use crate::{aim, fault_options, lookups};

/// How long faults last, in milliseconds: from a restart within one election to a long outage.
const LENGTHS: [RangeInclusive<u64>; 4] = [10..=200, 200..=1_000, 1_000..=3_000, 4_000..=10_000];
/// The pauses between faults, in milliseconds.
const GAPS: [RangeInclusive<u64>; 3] = [100..=600, 500..=2_000, 1_500..=4_000];
/// Restarts cost most of a run's time, and more faults than this rarely add anything.
const MAX_FAULTS_PER_SERIES: usize = 25;
/// The pause between faults in a run with one that overlaps with no other.
const EXCLUSIVE_GAP_MS: u64 = 500;

pub(crate) struct Swarm<'a> {
    plan: &'a BasePlan,
    coverage: &'a Coverage,
    rng: Rng,
    /// The only node whose synced data may be destroyed.
    victim: String,
    /// Actions are taken in turn, so that one run shows the crash points of all.
    next_action: u64,
}

/// Consecutive faults with common ranges for length and gap.
struct Series {
    kinds: Vec<&'static str>,
    length: RangeInclusive<u64>,
    gap: RangeInclusive<u64>,
    /// The target of all faults; if `None`, each fault draws a node.
    target: Option<String>,
    /// Whether each fault waits for a change of leader, and hits the new one.
    follows_election: bool,
    /// Whether the kinds come in turn instead of at random.
    alternates: bool,
}

impl<'a> Swarm<'a> {
    pub(crate) fn new(plan: &'a BasePlan, coverage: &'a Coverage, seed: Seed) -> Swarm<'a> {
        let mut rng = seed.rng();
        Swarm { victim: rng.pick(&plan.targets).clone(), next_action: rng.below(1000), plan, coverage, rng }
    }

    /// A case without settings.
    pub(crate) fn draw(mut self, rounds: u64) -> Case {
        let mut case = Case::default();
        for round in 0..rounds {
            self.add_round(&mut case, round * self.plan.load_ms);
        }
        self.plan.min_gap_ms.into_iter().for_each(|min_gap_ms| keep_apart(&mut case.faults, min_gap_ms));
        lookups::force_lookups(&mut case, self.plan, &self.coverage.services);
        if rounds > 1 {
            case.set_load_ms(rounds * self.plan.load_ms);
        }
        case
    }

    /// One series of faults of one of these kinds, in the first round.
    pub(crate) fn draw_series(&mut self, kinds: &[&'static str]) -> Vec<DrawnFault> {
        let kind = self.kind(kinds);
        let series = self.series(vec![kind]);
        self.faults(&series)
    }

    /// Adds faults of a few kinds, which end in time for the system to recover before the next round.
    fn add_round(&mut self, case: &mut Case, start_ms: u64) {
        let plan = self.plan;
        let mut kinds = self.coverage.possible_kinds(plan);
        // A fault of an earlier round may still wait for its event.
        if case.faults.iter().any(|fault| fault.trigger.is_some()) {
            kinds.retain(|kind| !EXCLUSIVE_FAULTS.contains(kind));
        }
        if kinds.is_empty() {
            return;
        }
        let mut round = Case::default();
        for series in self.all_series(kinds, &case.faults) {
            round.faults.extend(self.faults(&series));
        }
        let is_exclusive = round.faults.iter().any(|fault| EXCLUSIVE_FAULTS.contains(&&*fault.kind));
        let min_gap_ms = plan.min_gap_ms.max(is_exclusive.then_some(EXCLUSIVE_GAP_MS));
        if min_gap_ms.is_none() && self.rng.chance(0.4) {
            let span_ms = 0..=plan.load_ms - plan.recover_ms;
            round.faults.extend(aim::further_faults(plan, &self.coverage.points, span_ms, &mut self.rng));
        }
        round.sort_faults();
        min_gap_ms.into_iter().for_each(|min_gap_ms| keep_apart(&mut round.faults, min_gap_ms));
        case.faults.extend(round.faults.into_iter().map(|fault| DrawnFault { at_ms: start_ms + fault.at_ms, ..fault }));
    }

    /// One to three kinds, either in turn or overlapping. The first is the one that was drawn least,
    /// of those that the `earlier` rounds lack.
    fn all_series(&mut self, mut model: Vec<&'static str>, earlier: &[DrawnFault]) -> Vec<Series> {
        self.rng.shuffle(&mut model);
        if let Some(crash) = model.iter().find(|kind| CRASHES.contains(kind))
            && model.contains(&"action")
            && self.rng.chance(0.25)
        {
            return vec![self.crashes_after_actions(crash)];
        }
        let uses =
            |kind: &&str| (earlier.iter().filter(|fault| fault.kind == *kind).count(), self.coverage.draws(kind));
        let mut kinds = Vec::from_iter(model.iter().copied().min_by_key(uses));
        for _ in 0..*self.rng.pick(&[0, 1, 1, 2, 2]) {
            kinds.push(self.kind(&model));
        }
        // Slowdowns that overlap multiply, and one sync could then outlast the time for recovery.
        let mut has_slow_disk = false;
        kinds.retain(|kind| *kind != "slow-disk" || !std::mem::replace(&mut has_slow_disk, true));
        let may_overlap = self.plan.min_gap_ms.is_none() && !kinds.iter().any(|kind| EXCLUSIVE_FAULTS.contains(kind));
        let mut all = match may_overlap && self.rng.chance(0.6) {
            true => kinds.into_iter().map(|kind| self.series(vec![kind])).collect(),
            false => vec![self.series(kinds)],
        };
        model.retain(|kind| ["kill", "power-cut", "pause", "partition"].contains(kind));
        let has_elections = self.plan.has_leader && self.plan.node_count > 1 && self.plan.may_hit_all();
        if may_overlap && has_elections && !model.is_empty() && self.rng.chance(0.15) {
            let kind = self.kind(&model);
            all.push(Series { follows_election: true, ..self.series(vec![kind]) });
        }
        all
    }

    /// What an action has stored, such as a snapshot, is often read only by the node's next start.
    fn crashes_after_actions(&mut self, crash: &'static str) -> Series {
        let node = self.rng.pick(&Vec::from_iter(self.plan.actions.keys())).to_string();
        Series { kinds: vec!["action", crash], target: Some(node), alternates: true, ..self.series(vec!["action"]) }
    }

    /// Crashes and partitions find most bugs, so they are added to other kinds more often.
    fn kind(&mut self, model: &[&'static str]) -> &'static str {
        let weight = |kind: &str| match kind {
            "partition" => 6,
            _ if CRASHES.contains(&kind) => 4,
            "pause" | "hold" | "action" | "reset" | "lost-reply" | "http-error" => 2,
            _ => 1,
        };
        let weighted: Vec<&str> = model.iter().flat_map(|kind| vec![*kind; weight(kind)]).collect();
        self.rng.pick::<&str>(&weighted)
    }

    fn series(&mut self, kinds: Vec<&'static str>) -> Series {
        // TCP hides a short outage. A short crash is as good as a long one, and leaves room for more.
        let length = *self.rng.pick::<usize>(match kinds[..] {
            _ if kinds.iter().all(|kind| CRASHES.contains(kind)) => &[0, 0, 1, 1, 2, 3],
            ["action" | "reset"] => &[1],
            ["hold" | "kill-process"] => &[2],
            _ => &[1, 2, 2, 3, 3, 3],
        });
        let target = match self.rng.below(6) {
            _ if !self.plan.may_hit_all() => None,
            0 | 1 if self.plan.has_leader => Some("leader".to_string()),
            2 if self.plan.beyond_quorum => Some(self.rng.pick(&["majority", "all"]).to_string()),
            3 if self.plan.node_count >= 5 && self.plan.min_gap_ms.is_none() => Some("minority".to_string()),
            _ => None,
        };
        let gap = if matches!(kinds[..], ["action" | "hold"]) { &GAPS[0] } else { self.rng.pick(&GAPS) };
        let min_gap = self.plan.min_gap_ms.unwrap_or(0);
        let gap = gap.start() + min_gap..=gap.end() + min_gap;
        Series { kinds, length: LENGTHS[length].clone(), gap, target, follows_election: false, alternates: false }
    }

    fn faults(&mut self, series: &Series) -> Vec<DrawnFault> {
        let end_ms = self.plan.load_ms - self.plan.recover_ms;
        let mut faults = Vec::new();
        // The first fault comes in the first half, however short the load is.
        let mut at_ms = (self.rng.within(series.gap.clone()) - self.plan.min_gap_ms.unwrap_or(0)).min(end_ms / 2);
        while at_ms < end_ms && faults.len() < MAX_FAULTS_PER_SERIES {
            let in_turn = series.kinds[faults.len() % series.kinds.len()];
            let kind = if faults.is_empty() || series.alternates { in_turn } else { *self.rng.pick(&series.kinds) };
            // A rolling restart ends as soon as it is done, and `lasts` only limits it.
            let length = if kind == "rolling-restart" { &LENGTHS[3] } else { &series.length };
            let lasts_ms = self.rng.within(length.clone()).min(end_ms - at_ms);
            let mut fault = DrawnFault {
                at_ms,
                lasts_ms,
                kind: kind.into(),
                options: fault_options::draw(self.plan, kind, &mut self.rng),
                ..DrawnFault::default()
            };
            if series.follows_election {
                let (event, matching) = ("leader-change".into(), String::new());
                fault.trigger = Some((Failpoint { event, matching, following: None, before: false }, 1));
            } else {
                fault.options.insert("target".into(), self.target(series, kind).literal());
            }
            match kind {
                "hold" => self.coverage.functions.aim(&mut fault, &faults, &mut self.rng),
                "action" => {
                    self.next_action += 1;
                    let node = series.target.as_deref().unwrap_or_default();
                    fault.options = fault_options::of_action(self.plan, node, self.next_action, &mut self.rng);
                }
                _ if FlowFault::is_possible(kind) && !series.follows_election => self.limit_to_link(&mut fault),
                _ => {}
            }
            faults.push(fault);
            at_ms += lasts_ms + self.rng.within(series.gap.clone());
        }
        faults
    }

    /// Puts a network fault on a link between two services. If the nodes form a cluster, it may
    /// also stay on all links of its target.
    fn limit_to_link(&mut self, fault: &mut DrawnFault) {
        let links = self.coverage.services.links_for(&fault.kind, self.plan);
        let is_cluster = self.plan.has_leader || self.plan.applications.is_empty();
        let may_stay = is_cluster && !["reset", "lost-reply", "http-error"].contains(&&*fault.kind);
        if links.is_empty() || (may_stay && self.rng.chance(0.5)) {
            return;
        }
        let (from, to) = self.rng.pick(&links);
        fault.put_on_link(from, to);
    }

    fn target(&mut self, series: &Series, kind: &str) -> String {
        let has_no_limits = self.plan.may_hit_all() && self.plan.min_gap_ms.is_none();
        match &series.target {
            _ if DESTRUCTIVE_FAULTS.contains(&kind) => self.victim.clone(),
            _ if lookups::KINDS.contains(&kind) => {
                self.rng.pick(&lookups::targets(kind, self.plan, &self.coverage.services)).clone()
            }
            _ if kind == "kill-process" => {
                // Only one node, because `faults.max_down` does not count it.
                let nodes = self.coverage.services.with_workers(self.plan);
                nodes.iter().find(|node| **node == self.victim).unwrap_or(&nodes[0]).clone()
            }
            _ if ["hold", "rolling-restart"].contains(&kind) && has_no_limits => "all".into(),
            // Partitioning `all` nodes from the rest would cut no link.
            Some(target) if !(target == "all" && kind == "partition") => target.clone(),
            _ => self.rng.pick(&self.plan.targets).clone(),
        }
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
    use run::PlanSource;

    use super::*;

    /// Valid cases for five nodes and this `[explore]`.
    fn cases(explore: &str) -> Vec<Case> {
        let text = format!("system = {{ kind = 'raft-kv', nodes = 5 }}\nload.rate = '10/s'\n[explore]\n{explore}");
        let plan = BasePlan::read(&PlanSource { name: "plan", text: &text, ..PlanSource::default() }, false).unwrap();
        let mut coverage = Coverage::default();
        let cases = (0..60).map(|seed| {
            let mut case = Swarm::new(&plan, &coverage, Seed(seed)).draw(1 + seed % 3);
            crate::settings::SettingsDraw { plan: &plan, coverage: &coverage, rng: &mut Seed(seed).rng() }
                .add_to(&mut case);
            coverage.count_draws(&case);
            case
        });
        cases.inspect(|case| assert!(plan.render(case).unwrap().contains("max_down = 2"))).collect()
    }

    #[test]
    fn by_default_nothing_unsynced_or_stored_is_destroyed() {
        let kinds: std::collections::BTreeSet<String> =
            cases("").into_iter().flat_map(|it| it.faults).map(|it| it.kind).collect();
        assert_eq!(
            Vec::from_iter(kinds),
            ["delay", "flaky", "kill", "loss", "partition", "pause", "rolling-restart", "slow-disk"]
        );
    }

    #[test]
    fn every_kind_gets_its_share_of_the_runs() {
        let cases = cases("faults = ['kill', 'partition', 'clock', 'full-disk', 'duplicate', 'rolling-restart']");
        for kind in ["clock", "full-disk", "duplicate", "rolling-restart"] {
            let runs = cases.iter().filter(|case| case.faults.iter().any(|fault| fault.kind == kind)).count();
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
                assert!(["power-cut", "partition", "wipe"].contains(&&*fault.kind));
                assert!(["\"n2\"", "\"n4\""].contains(&&*node(fault)));
            }
            let wiped: Vec<String> = case.faults.iter().filter(|it| it.kind == "wipe").map(node).collect();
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
