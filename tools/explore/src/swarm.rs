//! Draws cases by swarm testing (Groce et al., ISSTA 2012): each case has only a few fault kinds,
//! with its own timing and settings. Mixing everything in every run finds fewer bugs, because one
//! fault can mask the conditions that another needs.
//!
//! These cases are independent, except that they use the crash points and functions of earlier runs.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use base::{Rng, Seed};
use fault::{FlowFault, SettingRange};
use plan::FromValue;

use crate::base_plan::{BasePlan, DESTRUCTIVE_FAULTS, EXCLUSIVE_FAULTS};
use crate::case::{Case, DrawnFault, Failpoint};
use crate::coverage::Coverage;
use crate::{aim, value_size};

/// How long faults last, in milliseconds: from a restart within one election to a long outage.
const LENGTHS: [RangeInclusive<u64>; 4] = [10..=200, 200..=1_000, 1_000..=3_000, 4_000..=10_000];
/// The pauses between faults, in milliseconds.
const GAPS: [RangeInclusive<u64>; 3] = [100..=600, 500..=2_000, 1_500..=4_000];
/// Restarts cost most of a run's time, and more faults than this rarely add anything.
const MAX_FAULTS_PER_SERIES: usize = 25;
/// Clients that wait through a fault need more processes, or the load stops.
const LONG_TIMEOUT_PROCESSES: usize = 100;
/// The pause between faults in a run with one that overlaps with no other.
const EXCLUSIVE_GAP_MS: u64 = 500;
/// The shortest times for which a thread is held, in microseconds. The longest is three times that.
const HOLD_SPANS_US: [u64; 8] = [5, 30, 100, 300, 1_000, 1_000, 3_000, 20_000];
/// Holding at more functions at once finds a window sooner, but slows the threads that must pass it.
const FUNCTIONS_PER_HOLD: [usize; 4] = [1, 4, 8, 16];
const CRASHES: [&str; 2] = ["kill", "power-cut"];

pub(crate) struct Swarm<'a> {
    plan: &'a BasePlan,
    coverage: &'a Coverage,
    rng: Rng,
    /// The only node whose synced data may be destroyed.
    victim: String,
    /// Actions are taken in turn, so that one run shows the crash points of all.
    next_action: usize,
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
}

impl<'a> Swarm<'a> {
    pub(crate) fn new(plan: &'a BasePlan, coverage: &'a Coverage, seed: Seed) -> Swarm<'a> {
        let mut rng = seed.rng();
        Swarm { victim: rng.pick(&plan.targets).clone(), next_action: rng.below(1000) as usize, plan, coverage, rng }
    }

    pub(crate) fn draw(mut self, seed: u64, rounds: u64) -> Case {
        let costs = &self.coverage.costs;
        let mut case = Case { seed, takes_shortcuts: costs.takes_shortcuts, ..Case::default() };
        for round in 0..rounds {
            self.add_round(&mut case, round * self.plan.load_ms);
        }
        self.plan.min_gap_ms.into_iter().for_each(|min_gap_ms| keep_apart(&mut case.faults, min_gap_ms));
        if rounds > 1 {
            case.set_load_ms(rounds * self.plan.load_ms);
        }
        case.records_functions = self.plan.is_traced && self.rng.chance(0.2);
        case.settings.extend(self.settings(case.longest_fault_ms()));
        case.uses_saved_start = !self.plan.varies_first_start() && self.rng.chance(costs.saved_start.share());
        case
    }

    fn settings(&mut self, longest_fault_ms: u64) -> BTreeMap<String, String> {
        let plan = self.plan;
        let mut settings = BTreeMap::new();
        if plan.is_traced {
            self.draw_setting(&mut settings, "virtual.threads", &["drawn".into(), "drawn".into()]);
            self.draw_setting(&mut settings, "virtual.sync", &["1ms..10ms".into(), "200us..100ms".into()]);
            self.draw_setting(&mut settings, "virtual.latency", &["200us..5ms".into(), "1ms..20ms".into()]);
        }
        self.draw_timeout(&mut settings, longest_fault_ms);
        // Few keys make conflicts. With many, a lost write is not overwritten before it is read.
        if let Some(keys) = plan.keys {
            let counts = [(keys / 4).max(2), keys * 4].map(|count| count.to_string());
            self.draw_setting(&mut settings, "workload.keys", &counts);
        }
        if plan.value_size.is_some_and(|size| size < 1024) && self.rng.chance(0.5) {
            self.draw_setting(&mut settings, value_size::SETTING, &["1KiB".into(), "16KiB".into()]);
        }
        // Padding gives all values one length.
        if plan.can_vary_length && !settings.contains_key(value_size::SETTING) {
            self.draw_setting(&mut settings, "workload.vary_length", &["true".into()]);
        }
        settings.extend(self.coverage.next_rate(plan).map(|rate| (plan.rate_setting.to_string(), rate)));
        settings.extend(plan.ranges.iter().filter_map(|(key, range)| Some((key.clone(), self.value_in(range)?))));
        settings
    }

    /// Draws the client timeout. A short one causes retries; a long one shows what a node answers
    /// after a fault. Most cases get a timeout longer than their faults.
    fn draw_timeout(&mut self, settings: &mut BTreeMap<String, String>, longest_fault_ms: u64) {
        let (plan_timeout_ms, long_timeout_ms) = (self.plan.timeout_ms, (2 * longest_fault_ms).next_multiple_of(5_000));
        if long_timeout_ms > plan_timeout_ms && self.rng.chance(0.65) {
            settings.insert("client.timeout".into(), format!("{}s", long_timeout_ms / 1000));
            let processes = self.plan.cheap_processes.filter(|processes| *processes < LONG_TIMEOUT_PROCESSES);
            if processes.is_some()
                && !self.coverage.is_unusable("client.processes", &LONG_TIMEOUT_PROCESSES.to_string())
            {
                settings.insert("client.processes".into(), LONG_TIMEOUT_PROCESSES.to_string());
            }
        } else if plan_timeout_ms >= 2_000
            && !settings.contains_key("virtual.latency")
            && !settings.contains_key("virtual.sync")
        {
            self.draw_setting(settings, "client.timeout", &[format!("{}ms", plan_timeout_ms / 2)]);
        }
    }

    /// Draws one of these values or the plan's own, except those that the system cannot run with.
    fn draw_setting(&mut self, settings: &mut BTreeMap<String, String>, key: &str, values: &[String]) {
        let value = values.get(self.rng.below(values.len() as u64 + 1) as usize);
        let usable = value.filter(|value| !self.coverage.is_unusable(key, value));
        settings.extend(usable.map(|value| (key.to_string(), value.clone())));
    }

    /// Bugs sit at the ends of a range, so each end gets a fifth of the draws.
    fn value_in(&mut self, range: &SettingRange) -> Option<String> {
        match range {
            SettingRange::OneOf(values) => Some(self.rng.pick(values).clone()),
            SettingRange::Numbers(range, unit) => Some(match self.rng.below(5) {
                0 => format!("{}{unit}", range.start()),
                1 => format!("{}{unit}", range.end()),
                _ => format!("{}{unit}", self.rng.within(range.clone())),
            }),
            _ => None,
        }
    }

    /// Adds faults of a few kinds, which end in time for the system to recover before the next round.
    fn add_round(&mut self, case: &mut Case, start_ms: u64) {
        let plan = self.plan;
        let mut kinds = plan.kinds.clone();
        kinds.retain(|kind| *kind != "hold" || self.coverage.can_hold());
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

    /// Crashes and partitions find most bugs, so they are added to other kinds more often.
    fn kind(&mut self, model: &[&'static str]) -> &'static str {
        let weight = |kind: &str| match kind {
            "partition" => 6,
            _ if CRASHES.contains(&kind) => 4,
            "pause" | "hold" | "action" | "reset" | "lost-reply" => 2,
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
            ["hold"] => &[2],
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
        Series { kinds, length: LENGTHS[length].clone(), gap, target, follows_election: false }
    }

    fn faults(&mut self, series: &Series) -> Vec<DrawnFault> {
        let end_ms = self.plan.load_ms - self.plan.recover_ms;
        let mut faults = Vec::new();
        // The first fault comes in the first half, however short the load is.
        let mut at_ms = (self.rng.within(series.gap.clone()) - self.plan.min_gap_ms.unwrap_or(0)).min(end_ms / 2);
        while at_ms < end_ms && faults.len() < MAX_FAULTS_PER_SERIES {
            let kind = if faults.is_empty() { series.kinds[0] } else { *self.rng.pick(&series.kinds) };
            // A rolling restart ends as soon as it is done, and `lasts` only limits it.
            let length = if kind == "rolling-restart" { &LENGTHS[3] } else { &series.length };
            let lasts_ms = self.rng.within(length.clone()).min(end_ms - at_ms);
            let mut fault =
                DrawnFault { at_ms, lasts_ms, kind: kind.into(), options: self.options(kind), ..DrawnFault::default() };
            if series.follows_election {
                let (event, matching) = ("leader-change".into(), String::new());
                fault.trigger = Some((Failpoint { event, matching, following: None, before: false }, 1));
            } else {
                fault.options.insert("target".into(), self.target(series, kind).literal());
            }
            if !self.plan.applications.is_empty() && FlowFault::is_possible(kind) {
                self.limit_to_link(&mut fault);
            }
            if kind == "hold" {
                let count = *self.rng.pick(&FUNCTIONS_PER_HOLD);
                fault.functions.extend((0..count).filter_map(|_| self.coverage.draw_function(&mut self.rng).cloned()));
            }
            faults.push(fault);
            at_ms += lasts_ms + self.rng.within(series.gap.clone());
        }
        faults
    }

    /// Puts a network fault between an application and its target. A partition may also stay one
    /// between the nodes, if they form a cluster.
    fn limit_to_link(&mut self, fault: &mut DrawnFault) {
        if fault.kind != "partition" || !self.plan.has_leader || self.rng.chance(0.5) {
            fault.options.retain(|key, value| key != "reset_on_heal" && (key != "shape" || value.contains("one-way")));
            fault.options.insert("from".into(), self.rng.pick(&self.plan.applications).literal());
        }
    }

    fn target(&mut self, series: &Series, kind: &str) -> String {
        let has_no_limits = self.plan.may_hit_all() && self.plan.min_gap_ms.is_none();
        match &series.target {
            _ if DESTRUCTIVE_FAULTS.contains(&kind) => self.victim.clone(),
            _ if ["hold", "rolling-restart"].contains(&kind) && has_no_limits => "all".into(),
            // Partitioning `all` nodes from the rest would cut no link.
            Some(target) if !(target == "all" && kind == "partition") => target.clone(),
            _ => self.rng.pick(&self.plan.targets).clone(),
        }
    }

    /// Kinds that are not named here keep their defaults.
    fn options(&mut self, kind: &str) -> BTreeMap<String, String> {
        let rng = &mut self.rng;
        let mut number = |range, unit: &str| format!("\"{}{unit}\"", rng.within(range));
        let options = match kind {
            "delay" => vec![("delay", number(10..=400, "ms")), ("jitter", number(0..=10, "ms"))],
            "loss" => vec![("loss", number(5..=50, "%"))],
            "flaky" => vec![("loss", number(5..=40, "%")), ("delay", number(10..=200, "ms"))],
            "clock" => {
                let step = number(1..=10_000, "ms");
                vec![(*rng.pick(&["ahead", "behind"]), step)]
            }
            "rolling-restart" => vec![
                ("pause", number(0..=500, "ms")),
                ("grace", number(500..=3_000, "ms")),
                ("optional", "true".into()),
            ],
            "action" => {
                self.next_action += 1;
                vec![("name", self.plan.actions[self.next_action % self.plan.actions.len()].literal())]
            }
            "hold" => {
                let shortest = rng.pick(&HOLD_SPANS_US);
                let span = format!("\"{shortest}us..{}us\"", 3 * shortest);
                vec![("span", span), ("share", rng.pick(&["\"10%\"", "\"50%\"", "\"50%\""]).to_string())]
            }
            "lost-reply" => vec![("share", number(2..=30, "%"))],
            "slow-disk" => vec![("times", rng.pick(&["10", "100"]).to_string())],
            "partition" => {
                let shapes = [
                    "isolate",
                    "isolate",
                    "isolate",
                    "isolate",
                    "one-way-in",
                    "one-way-out",
                    "bridge",
                    "halves",
                    "ring",
                ];
                // The last three need more nodes to cut any link.
                let shape_count = match self.plan.node_count {
                    // The last three would also cut links between nodes that are not targets.
                    _ if !self.plan.may_hit_all() => 6,
                    ..3 => 6,
                    3 => 7,
                    _ => 9,
                };
                let shape = format!("\"{}\"", rng.pick(&shapes[..shape_count]));
                vec![("shape", shape), ("reset_on_heal", rng.chance(0.25).to_string())]
            }
            _ => Vec::new(),
        };
        options.into_iter().map(|(key, value)| (key.to_string(), value)).collect()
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
            let case = Swarm::new(&plan, &coverage, Seed(seed)).draw(seed, 1 + seed % 3);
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
