//! Measures the resources that the load phase uses: CPU time and syncs of the nodes, messages
//! between them, and the CPU time of assize itself.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use base::NodeId;
use base::thread::lock;
use runner::leader::LeaderTracker;
use runner::machine::process_cpu;
use runner::record::{NodeUsage, Usage};
use sut::System;

use crate::nodes::LocalNodes;

/// How often counters are read while faults may restart nodes. A killed node loses at most this
/// much of its count.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// Counts from [`begin`](UsageMeter::begin) to [`end`](UsageMeter::end).
pub(crate) struct UsageMeter<'a> {
    system: &'a System,
    deployed: &'a dyn LocalNodes,
    leaders: &'a LeaderTracker,
    counts: Mutex<UsageCounters>,
}

#[derive(Default)]
struct UsageCounters {
    began: Option<UsageBaseline>,
    syncs: BTreeMap<NodeId, RestartingCounter>,
}

/// The counters at the start of the load phase.
struct UsageBaseline {
    at: Instant,
    bench: Duration,
    nodes: BTreeMap<NodeId, Duration>,
    messages: u64,
}

/// A counter that starts again from zero whenever its node does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct RestartingCounter {
    /// The total across restarts.
    total: u64,
    last: u64,
}

impl RestartingCounter {
    fn starting_at(value: u64) -> RestartingCounter {
        RestartingCounter { total: 0, last: value }
    }

    fn update(&mut self, value: u64) {
        self.total += value.checked_sub(self.last).unwrap_or(value);
        self.last = value;
    }
}

impl<'a> UsageMeter<'a> {
    /// A meter that has not begun.
    pub(crate) fn new(system: &'a System, deployed: &'a dyn LocalNodes, leaders: &'a LeaderTracker) -> UsageMeter<'a> {
        UsageMeter { system, deployed, leaders, counts: Mutex::default() }
    }

    /// Takes the baseline at the start of the load phase.
    pub(crate) fn begin(&self) {
        let syncs =
            self.poll_syncs().into_iter().map(|(node, value)| (node, RestartingCounter::starting_at(value))).collect();
        let nodes = self.read_cpu();
        let messages = self.count_messages();
        let began = UsageBaseline { nodes, messages, bench: process_cpu(), at: Instant::now() };
        *lock(&self.counts) = UsageCounters { began: Some(began), syncs };
    }

    /// Periodically reads the counters that a restart resets, until `should_stop` returns true.
    pub(crate) fn watch(&self, should_stop: &dyn Fn() -> bool) {
        let mut next = Instant::now() + SAMPLE_INTERVAL;
        while !should_stop() {
            std::thread::sleep(Duration::from_millis(50));
            if Instant::now() >= next {
                self.sample();
                next = Instant::now() + SAMPLE_INTERVAL;
            }
        }
    }

    /// Returns the usage of the load phase. `generator` is the CPU time of the load engine's
    /// thread.
    pub(crate) fn end(&self, generator: Duration) -> Option<Usage> {
        self.sample();
        let now = self.read_cpu();
        let bench = process_cpu();
        let messages = self.count_messages();
        let state = lock(&self.counts);
        let began = state.began.as_ref()?;
        let usage = |node: NodeId| NodeUsage {
            cpu_ns: now.get(&node).map(|cpu| nanos(cpu.saturating_sub(*began.nodes.get(&node).unwrap_or(cpu)))),
            syncs: state.syncs.get(&node).map(|count| count.total),
        };
        Some(Usage {
            span_ns: nanos(began.at.elapsed()),
            nodes: NodeId::all(self.system.nodes()).map(|node| (node.to_string(), usage(node))).collect(),
            generator_cpu_ns: nanos(generator),
            bench_cpu_ns: nanos(bench.saturating_sub(began.bench)),
            messages: Some(messages.saturating_sub(began.messages)).filter(|count| *count > 0),
        })
    }

    fn sample(&self) {
        if lock(&self.counts).began.is_none() {
            return;
        }
        let syncs = self.poll_syncs();
        let mut state = lock(&self.counts);
        for (node, value) in syncs {
            // A node that did not answer at the start is counted from its first answer.
            state.syncs.entry(node).or_insert(RestartingCounter::starting_at(value)).update(value);
        }
    }

    fn poll_syncs(&self) -> Vec<(NodeId, u64)> {
        let site = self.deployed.site();
        let count = |node| self.leaders.probe(node, || self.system.instrumentation().sync_count(node, site));
        let syncs = NodeId::all(self.system.nodes()).filter_map(|node| Some((node, count(node)?)));
        // The load's thread calls this too, and may be in a distant region.
        self.deployed.clients().run_inside(|| syncs.collect())
    }

    fn count_messages(&self) -> u64 {
        self.deployed.as_link_traffic().map_or(0, |links| links.messages())
    }

    fn read_cpu(&self) -> BTreeMap<NodeId, Duration> {
        NodeId::all(self.system.nodes())
            .filter_map(|node| Some((node, self.deployed.as_resource_meter()?.cpu(node)?)))
            .collect()
    }
}

fn nanos(span: Duration) -> u64 {
    span.as_nanos() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_counter_goes_on_over_restarts() {
        let mut count = RestartingCounter::starting_at(100);
        count.update(110);
        count.update(4); // the node was restarted and has done four since
        count.update(9);
        assert_eq!(count.total, 19);
    }
}
