//! Reads the nodes' own metrics, and keeps those requests away from the faults.
//!
//! A scrape comes from the clients' address. It could use up a fault's `limit`, count as its
//! evidence, or be the event that it waits for. So a node is not scraped while such a fault covers
//! it, and such a fault does not begin while a scrape is pending.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{NodeId, Time};
use fault::{EventKind, FaultSpec, FaultTarget, FlowFault};
use report::NoteKind;
use sut::RunError;

use super::FaultScheduler;
use crate::backend::interface::Cluster;
use crate::backend::journal::Journal;
use crate::extension::scrape::{ScrapeSender, SharedScrapePlan};
use crate::plan::RunPlan;
use crate::run_folder::scrapes::{FILE, FORMAT, ScrapeOutcome, ScrapeRecord, ScrapesHeader};

/// Scrapes pause this long before a fault that they could meet, so that it seldom has to wait.
const LOOKAHEAD: Duration = Duration::from_millis(250);
/// The time for the packets that close a scrape's connection.
const CLOSE_TIME: Duration = Duration::from_millis(20);
const MAX_FILE_BYTES: usize = 64 << 20;

pub(super) struct NodeScraper {
    plan: SharedScrapePlan,
    next_round: Time,
    /// When each pending scrape was sent.
    pending: BTreeMap<NodeId, Time>,
    /// From then on, the finished scrapes cause no more traffic.
    closed_at: Time,
    /// How often each node has answered.
    answers: BTreeMap<NodeId, u64>,
    /// The nodes that were down at the last poll.
    down: BTreeSet<NodeId>,
    written_bytes: usize,
}

impl FaultScheduler {
    pub(super) fn poll_scrapes(
        &mut self,
        cluster: &mut dyn Cluster,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        if self.scraper.is_none() || self.start.is_none() {
            return Ok(());
        }
        let now = cluster.now();
        let nodes = cluster.nodes();
        let down = &self.down_nodes() | &self.nodes_in_restart();
        let guarded = self.nodes_to_guard(now, nodes);
        let (Some(scraper), Some(sender)) = (&mut self.scraper, cluster.as_scrape_sender()) else {
            return Err(RunError::Unavailable(
                "this testbed cannot read the nodes' metrics; remove `[metrics]`".into(),
            ));
        };
        let mut records = scraper.collect(sender, now);
        records.extend(scraper.set_down(down, now));
        if now >= scraper.next_round {
            records.extend(scraper.begin_round(sender, nodes, &guarded, now));
        }
        scraper.write(&records, journal)
    }

    /// Whether a fault must wait before it begins or is armed, because it could meet a pending scrape.
    pub(super) fn awaits_scrape(&self, spec: &FaultSpec, cluster: &dyn Cluster) -> bool {
        let Some(scraper) = &self.scraper else { return false };
        let is_busy = |node: &NodeId| scraper.pending.contains_key(node) || cluster.now() < scraper.closed_at;
        exposed_nodes(spec, cluster.nodes()).iter().any(is_busy)
    }

    /// The nodes whose scrapes could meet a fault that is in force, armed, or about to begin.
    fn nodes_to_guard(&self, now: Time, nodes: usize) -> BTreeSet<NodeId> {
        let horizon = now.since(Time::ZERO) + LOOKAHEAD;
        let soon = self.transitions.iter().take_while(|transition| transition.at <= horizon);
        let beginning = soon.filter(|transition| transition.begins).map(|transition| transition.injection.clone());
        let mut guarded = BTreeSet::new();
        for injection in beginning.chain(self.events.waiting()) {
            guarded.extend(exposed_nodes(&injection.spec, nodes));
        }
        for open in self.open.values().filter(|open| can_hit_scrape(&open.fault.spec)) {
            guarded.extend(open.fault.nodes(|_| true));
        }
        guarded
    }
}

impl NodeScraper {
    pub fn from_plan(plan: &RunPlan) -> Option<NodeScraper> {
        Some(NodeScraper {
            plan: plan.extensions.get::<SharedScrapePlan>()?.clone(),
            next_round: Time::ZERO,
            pending: BTreeMap::new(),
            closed_at: Time::ZERO,
            answers: BTreeMap::new(),
            down: BTreeSet::new(),
            written_bytes: 0,
        })
    }

    /// Takes the results of the scrapes that have ended.
    fn collect(&mut self, sender: &mut dyn ScrapeSender, now: Time) -> Vec<ScrapeRecord> {
        let mut records = Vec::new();
        for (node, sent) in self.pending.clone() {
            let Some(result) = sender.poll_scrape(node) else { continue };
            self.pending.remove(&node);
            self.closed_at = now + CLOSE_TIME;
            if result.is_ok() {
                *self.answers.entry(node).or_default() += 1;
            }
            records.push(record(node, sent, result.map_or_else(ScrapeOutcome::Error, ScrapeOutcome::Values)));
        }
        records
    }

    /// Records each outage, also one that falls between two scrapes.
    fn set_down(&mut self, down: BTreeSet<NodeId>, now: Time) -> Vec<ScrapeRecord> {
        let records = down.difference(&self.down).map(|node| record(*node, now, ScrapeOutcome::Down)).collect();
        self.down = down;
        records
    }

    /// Scrapes the nodes that are up, and returns records of those that it has skipped.
    fn begin_round(
        &mut self,
        sender: &mut dyn ScrapeSender,
        nodes: usize,
        guarded: &BTreeSet<NodeId>,
        now: Time,
    ) -> Vec<ScrapeRecord> {
        self.next_round = now + self.plan.interval();
        let mut skipped = Vec::new();
        for node in NodeId::all(nodes) {
            if self.pending.contains_key(&node) || self.down.contains(&node) {
                continue;
            }
            // Hints are costly, but many series appear only after their first use.
            let wants_hints = self.answers.get(&node).is_none_or(|count| count.is_power_of_two());
            let Some(probe) = self.plan.probe(node, &sender.servers(), wants_hints) else { continue };
            if guarded.contains(&node) {
                skipped.push(record(node, now, ScrapeOutcome::Skipped));
            } else {
                sender.begin_scrape(node, probe);
                self.pending.insert(node, now);
            }
        }
        skipped
    }

    fn write(&mut self, records: &[ScrapeRecord], journal: &mut Journal<'_>) -> Result<(), RunError> {
        if records.is_empty() || self.written_bytes >= MAX_FILE_BYTES {
            return Ok(());
        }
        let mut file = journal.folder().append(FILE)?;
        if self.written_bytes == 0 {
            file.push(&ScrapesHeader { format: FORMAT, series: self.plan.series() })?;
        }
        self.written_bytes += file.push_all(records)?;
        if self.written_bytes >= MAX_FILE_BYTES {
            self.next_round = Time::MAX;
            let limit = MAX_FILE_BYTES >> 20;
            let text = format!("the nodes' metrics end after {limit} MiB; raise `metrics.interval`");
            journal.note(NoteKind::MissingDiagnostics.note(text))?;
        }
        Ok(())
    }
}

fn record(node: NodeId, at: Time, outcome: ScrapeOutcome) -> ScrapeRecord {
    ScrapeRecord { at_ns: at.nanos(), node: node.to_string(), outcome }
}

/// Whether a fault in force acts on the clients' traffic, or could hold the thread that answers.
fn can_hit_scrape(spec: &FaultSpec) -> bool {
    spec.flows().is_some_and(FlowFault::includes_clients) || spec.kind.impact == fault::FaultImpact::HeldThreads
}

/// The nodes at which a scrape could meet or trigger a fault whose target is not resolved yet.
fn exposed_nodes(spec: &FaultSpec, count: usize) -> Vec<NodeId> {
    let one_or_all = |node: Option<NodeId>| node.map_or_else(|| NodeId::all(count).collect(), |node| vec![node]);
    let mut exposed: Vec<NodeId> = match &spec.trigger {
        Some(trigger) if trigger.event == EventKind::Send => one_or_all(trigger.node),
        Some(trigger) if trigger.event == EventKind::Call && trigger.node.is_none() => one_or_all(trigger.to),
        _ => Vec::new(),
    };
    if can_hit_scrape(spec) {
        match &spec.target {
            FaultTarget::Node(node) => exposed.push(*node),
            FaultTarget::Role { nodes, .. } => exposed.extend(nodes),
            _ => exposed.extend(NodeId::all(count)),
        }
    }
    exposed
}
