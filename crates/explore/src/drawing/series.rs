//! Draws series of faults at random times.

use std::ops::RangeInclusive;

use base::{Rng, Seed};
use plan::FromValue;

use crate::case::{DrawnFault, Failpoint};
use crate::coverage::Coverage;
use crate::drawing::{actions, holds};
use crate::kinds::{BRIEF, Kind, LONG, Lengths, MEDIUM, SHORT, Targets};
use crate::space::BasePlan;

/// The pauses between faults, in milliseconds.
const GAPS: [RangeInclusive<u64>; 3] = [100..=600, 500..=2_000, 1_500..=4_000];
/// Restarts cost most of a run's time, and more faults than this rarely add anything.
const MAX_FAULTS_PER_SERIES: usize = 25;

/// Draws the series of one case.
pub(crate) struct SeriesDraw<'a> {
    plan: &'a BasePlan,
    coverage: &'a Coverage,
    pub rng: Rng,
    /// The only node whose synced data may be destroyed.
    victim: String,
    /// Actions are taken in turn, so that one run shows the crash points of all.
    next_action: u64,
}

/// Consecutive faults with common ranges for length and gap.
pub(crate) struct Series {
    pub kinds: Vec<Kind>,
    pub length: RangeInclusive<u64>,
    pub gap: RangeInclusive<u64>,
    /// The target of all faults; if `None`, each fault draws a node.
    pub target: Option<String>,
    /// Whether each fault waits for a change of leader, and hits the new one.
    pub follows_election: bool,
    /// Whether the kinds come in turn instead of at random.
    pub alternates: bool,
}

impl<'a> SeriesDraw<'a> {
    pub(crate) fn new(plan: &'a BasePlan, coverage: &'a Coverage, seed: Seed) -> SeriesDraw<'a> {
        let mut rng = seed.rng();
        SeriesDraw { victim: rng.pick(&plan.nodes.targets).clone(), next_action: rng.below(1000), plan, coverage, rng }
    }

    /// One series of faults of one of these kinds, in the first round.
    pub(crate) fn draw_series(&mut self, kinds: &[Kind]) -> Vec<DrawnFault> {
        let kind = self.kind(kinds);
        let series = self.series(vec![kind]);
        self.faults(&series)
    }

    /// One of these kinds, by their weights.
    pub(crate) fn kind(&mut self, model: &[Kind]) -> Kind {
        let weighted = Vec::from_iter(model.iter().flat_map(|kind| vec![*kind; kind.weight]));
        self.rng.pick::<Kind>(&weighted)
    }

    pub(crate) fn series(&mut self, kinds: Vec<Kind>) -> Series {
        let length = self.rng.pick(lengths(&kinds)).clone();
        let target = match self.rng.below(6) {
            _ if !self.plan.nodes.may_hit_all() => None,
            0 | 1 if self.plan.nodes.has_leader => Some("leader".to_string()),
            2 if self.plan.faults.beyond_quorum => Some(self.rng.pick(&["majority", "all"]).to_string()),
            3 if self.plan.nodes.count >= 5 && self.plan.faults.min_gap_ms.is_none() => Some("minority".to_string()),
            _ => None,
        };
        let gap = if matches!(kinds[..], [only] if !only.needs_gaps) { &GAPS[0] } else { self.rng.pick(&GAPS) };
        let min_gap = self.plan.faults.min_gap_ms.unwrap_or(0);
        let gap = gap.start() + min_gap..=gap.end() + min_gap;
        Series { kinds, length, gap, target, follows_election: false, alternates: false }
    }

    pub(crate) fn faults(&mut self, series: &Series) -> Vec<DrawnFault> {
        let end_ms = self.plan.times.load_ms - self.plan.times.recover_ms;
        let mut faults = Vec::new();
        // The first fault comes in the first half, however short the load is.
        let mut at_ms =
            (self.rng.within(series.gap.clone()) - self.plan.faults.min_gap_ms.unwrap_or(0)).min(end_ms / 2);
        while at_ms < end_ms && faults.len() < MAX_FAULTS_PER_SERIES {
            let in_turn = series.kinds[faults.len() % series.kinds.len()];
            let kind = if faults.is_empty() || series.alternates { in_turn } else { *self.rng.pick(&series.kinds) };
            let length = if let Lengths::Always(length) = &kind.lengths { length } else { &series.length };
            let lasts_ms = self.rng.within(length.clone()).min(end_ms - at_ms);
            let mut fault = DrawnFault::new(kind, at_ms, lasts_ms);
            fault.options = (kind.options)(self.plan, &mut self.rng);
            self.place(&mut fault, series, &faults);
            faults.push(fault);
            at_ms += lasts_ms + self.rng.within(series.gap.clone());
        }
        faults
    }

    /// Decides what a fault hits.
    fn place(&mut self, fault: &mut DrawnFault, series: &Series, earlier: &[DrawnFault]) {
        if series.follows_election {
            let event = "leader-change".into();
            fault.trigger = Some((Failpoint { event, matching: String::new(), following: None, before: false }, 1));
            return;
        }
        fault.options.insert("target".into(), self.target(series, fault.kind).literal());
        if fault.kind.fits_on_link() {
            self.limit_to_link(fault);
        } else if fault.kind.targets == Targets::Threads {
            holds::aim(&self.coverage.functions, fault, earlier, &mut self.rng);
        } else if fault.kind.targets == Targets::Actions {
            self.next_action += 1;
            let node = series.target.as_deref().unwrap_or_default();
            fault.options = actions::options(&self.plan.nodes, node, self.next_action, &mut self.rng);
        }
    }

    /// Puts a network fault on a link between two services. If the nodes form a cluster, it may
    /// also stay on all links of its target.
    fn limit_to_link(&mut self, fault: &mut DrawnFault) {
        let links = self.coverage.services.links_for(fault.kind, self.plan);
        let is_cluster = self.plan.nodes.has_leader || self.plan.nodes.applications.is_empty();
        let may_stay = is_cluster && !fault.kind.prefers_link();
        if links.is_empty() || (may_stay && self.rng.chance(0.5)) {
            return;
        }
        let (from, to) = self.rng.pick(&links);
        fault.put_on_link(from, to);
    }

    fn target(&mut self, series: &Series, kind: Kind) -> String {
        let has_no_limits = self.plan.nodes.may_hit_all() && self.plan.faults.min_gap_ms.is_none();
        match (kind.targets, series.target.as_deref()) {
            (Targets::Victim, _) => self.victim.clone(),
            (Targets::LookupSource | Targets::LookupTarget, _) => {
                self.rng.pick(&self.coverage.nodes_for(kind, self.plan)).clone()
            }
            (Targets::Workers, _) => {
                // Only one node, because `faults.max_down` does not count it.
                let nodes = self.coverage.nodes_for(kind, self.plan);
                nodes.iter().find(|node| **node == self.victim).unwrap_or(&nodes[0]).clone()
            }
            (Targets::Threads | Targets::AllNodes, _) if has_no_limits => "all".into(),
            (Targets::SomeNodesOrLink, Some("all")) | (_, None) => self.rng.pick(&self.plan.nodes.targets).clone(),
            (_, Some(target)) => target.into(),
        }
    }
}

/// A series of these kinds draws one of these ranges for its lengths.
fn lengths(kinds: &[Kind]) -> &[RangeInclusive<u64>] {
    if let [only] = kinds
        && let Lengths::Alone(length) = &only.lengths
    {
        std::slice::from_ref(length)
    } else if kinds.iter().all(|kind| kind.lengths == Lengths::MostlyShort) {
        &[BRIEF, BRIEF, SHORT, SHORT, MEDIUM, LONG]
    } else {
        &[SHORT, MEDIUM, MEDIUM, LONG, LONG, LONG]
    }
}
