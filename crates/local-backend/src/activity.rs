//! Writes `activity.jsonl`: gives the network's segments and the samples of the nodes to a
//! [`NetworkWatcher`], in order of time.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant, SystemTime};

use base::{NodeId, Time};
use diagnosis::{ActivityInterval, NetworkWatcher, NodeSample};
use report::NoteKind;
use runner::Journal;
use runner::folder::JsonLinesFile;
use serde_json::json;
use sut::RunError;
use testbed::PacketTap;

use crate::nodes::LocalNodes;
use crate::sampler::SamplingPace;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const MIN_INTERVAL: Duration = Duration::from_millis(500);
/// An interval is this part of the time since the nodes were ready, so a day has under 1 000.
const INTERVAL_DIVISOR: u32 = 100;
const SOCKETS: SamplingPace = SamplingPace { interval: MIN_INTERVAL, max_cpu: 0.01 };

pub(crate) struct SampledThreads {
    pub node: NodeId,
    /// One of its processes.
    pub process: u32,
    pub sample: NodeSample,
}

struct UnreadCount {
    at: Time,
    node: NodeId,
    connections: u32,
}

pub(crate) struct ActivityRecorder {
    taps: Vec<PacketTap>,
    watcher: NetworkWatcher,
    lines: JsonLinesFile,
    epoch: Instant,
    /// A process of each node that was sampled since its sockets were.
    processes: BTreeMap<NodeId, u32>,
    /// The ports of the nodes that share a network.
    shared_ports: BTreeMap<NodeId, Vec<u16>>,
    /// Those that are newer than the segments so far.
    unread: VecDeque<UnreadCount>,
    /// The time of the first sample, which comes once the nodes are ready.
    ready: Time,
    interval_end: Time,
}

impl ActivityRecorder {
    /// Call it before the nodes start, or their prepared statements have no names.
    pub fn open(deployed: &dyn LocalNodes, journal: &mut Journal<'_>) -> Result<ActivityRecorder, RunError> {
        let network = deployed.as_tapped_network();
        let taps = match network.map(|network| network.open_taps()) {
            Some(Err(why)) => journal
                .note(NoteKind::MissingDiagnostics.note(format!("the calls are not measured: {why}")))
                .map(|()| Vec::new())?,
            Some(Ok(taps)) => taps,
            None => Vec::new(),
        };
        let mut lines = journal.folder().append(ActivityInterval::FILE)?;
        lines.push(&json!({ "version": ActivityInterval::VERSION }))?;
        let hosts = if deployed.as_services().is_some() { &[] } else { &deployed.site().layout.nodes[..] };
        let on_loopback = hosts.iter().filter(|host| host.ip.is_loopback());
        Ok(ActivityRecorder {
            taps,
            watcher: NetworkWatcher::new(network.map(|network| network.hosts()).unwrap_or_default()),
            lines,
            epoch: journal.epoch(),
            processes: BTreeMap::new(),
            shared_ports: on_loopback.map(|host| (host.node, host.ports.values().copied().collect())).collect(),
            unread: VecDeque::new(),
            ready: Time::ZERO,
            interval_end: Time::ZERO + journal.epoch().elapsed(),
        })
    }

    /// Records until `should_stop` returns true.
    pub fn record(mut self, samples: &Receiver<SampledThreads>, should_stop: &dyn Fn() -> bool) -> io::Result<()> {
        let mut sockets_due = Instant::now();
        loop {
            let is_over = should_stop();
            if !is_over || !self.taps.is_empty() {
                std::thread::sleep(if is_over { PacketTap::DELAY } else { POLL_INTERVAL });
            }
            let until = Time::ZERO + self.epoch.elapsed().saturating_sub(PacketTap::DELAY);
            samples.try_iter().for_each(|threads| self.add_threads(threads, until));
            self.watcher.add_dropped(self.taps.iter().map(PacketTap::take_drops).sum());
            while self.interval_end <= until {
                self.end_interval()?;
            }
            self.read_until(until);
            if is_over {
                return self.lines.push(&self.watcher.end_interval(until));
            }
            if let Some(chosen) = self.watcher.resample(until) {
                self.taps.iter().try_for_each(|tap| tap.set_samples(&chosen))?;
            }
            if Instant::now() >= sockets_due {
                sockets_due = SOCKETS.take(|| self.count_unread());
            }
        }
    }

    fn add_threads(&mut self, threads: SampledThreads, now: Time) {
        if self.ready == Time::ZERO {
            self.ready = now;
        }
        self.processes.insert(threads.node, threads.process);
        self.watcher.add_sample(&threads.node.to_string(), threads.sample);
    }

    /// That is expensive, so it skips the nodes that are known to have no queue.
    fn count_unread(&mut self) {
        for (node, process) in std::mem::take(&mut self.processes) {
            let began = self.epoch.elapsed();
            let connections = match self.watcher.open_requests(&node.to_string()) {
                Some(0 | 1) => 0,
                _ => testbed::unread_connections(process, self.shared_ports.get(&node).map(Vec::as_slice)),
            };
            self.unread.push_back(UnreadCount {
                at: Time::ZERO + (began + self.epoch.elapsed()) / 2,
                node,
                connections,
            });
        }
    }

    fn end_interval(&mut self) -> io::Result<()> {
        let end = self.interval_end;
        self.read_until(end);
        self.interval_end = end + MIN_INTERVAL.max(end.since(self.ready) / INTERVAL_DIVISOR);
        self.lines.push(&self.watcher.end_interval(end))
    }

    fn read_until(&mut self, until: Time) {
        let due = self.unread.partition_point(|count| count.at <= until);
        for count in Vec::from_iter(self.unread.drain(..due)) {
            self.read_segments(count.at);
            self.watcher.add_unread(&count.node.to_string(), count.connections);
        }
        self.read_segments(until);
    }

    fn read_segments(&mut self, until: Time) {
        // The kernel stamps segments with the date, which may be adjusted.
        let epoch = SystemTime::now() - self.epoch.elapsed();
        loop {
            let next = self.taps.iter_mut().filter_map(|tap| Some((tap.next_time()?, tap)));
            let Some((sent, tap)) = next.min_by_key(|(sent, _)| *sent) else { return };
            let at = Time::ZERO + sent.duration_since(epoch).unwrap_or_default();
            // After the date was set back, older segments seem to come from the future.
            if at > until && sent <= SystemTime::now() {
                return;
            }
            tap.read(|segment| self.watcher.add_segment(at.min(until), segment));
        }
    }
}
