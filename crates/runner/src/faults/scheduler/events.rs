//! The faults that wait for an event, and the events that the scheduler can see without a tracer:
//! changes of leader, and lines in the logs of the run folder.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::PathBuf;

use base::{NodeId, Time};
use fault::{ArmedTriggers, CallNames, EventKind, Injection, Trigger, TriggerHit};

use crate::backend::interface::Cluster;
use crate::run_folder::folder::{Folder, node_logs};
use crate::run_folder::record::LeaderRecord;

/// A longer log line counts as several.
const MAX_LINE_BYTES: u64 = 64 << 10;

#[derive(Default)]
pub(super) struct EventFaults {
    waiting: BTreeMap<u32, Injection>,
    /// The triggers that the cluster does not watch.
    armed: ArmedTriggers,
    hits: VecDeque<TriggerHit>,
    /// How far each log has been read; `None` until a fault waits for a line.
    log_offsets: Option<BTreeMap<PathBuf, u64>>,
}

impl EventFaults {
    pub(super) fn arm(&mut self, injection: Injection, trigger: Trigger, cluster: &mut dyn Cluster, folder: &Folder) {
        if !cluster.as_event_source().is_some_and(|source| source.watch(injection.id, &trigger)) {
            if trigger.event == EventKind::Log {
                // Earlier lines must not count.
                self.log_offsets.get_or_insert_default();
                self.read_logs(cluster.nodes(), folder);
            }
            self.armed.arm(injection.id, trigger);
        }
        self.waiting.insert(injection.id, injection);
    }

    /// Stops waiting for a fault's event. Returns the fault if it was waiting.
    pub(super) fn disarm(&mut self, id: u32, cluster: &mut dyn Cluster) -> Option<Injection> {
        let injection = self.waiting.remove(&id)?;
        if let Some(source) = cluster.as_event_source() {
            source.unwatch(id);
        }
        self.armed.disarm(id);
        Some(injection)
    }

    pub(super) fn waiting(&self) -> Vec<Injection> {
        self.waiting.values().cloned().collect()
    }

    pub(super) fn leader_changed(&mut self, leader: &LeaderRecord) {
        if let Ok(node) = leader.node.parse() {
            self.hits.extend(self.armed.observe(node, EventKind::LeaderChange, &leader.node));
        }
    }

    /// Counts the lines that the nodes have logged since the last call.
    pub(super) fn read_logs(&mut self, nodes: usize, folder: &Folder) {
        let Some(offsets) = &mut self.log_offsets else { return };
        for node in NodeId::all(nodes) {
            for log in node_logs(&folder.node(node).join("log")) {
                let Ok(mut reader) = File::open(&log).map(BufReader::new) else { continue };
                let offset = offsets.entry(log).or_default();
                let _ = reader.seek(SeekFrom::Start(*offset));
                while let Some(line) = next_whole_line(&mut reader) {
                    *offset += line.len() as u64;
                    let text = plan::secret::redact(String::from_utf8_lossy(&line).trim_end_matches(['\r', '\n']));
                    self.hits.extend(self.armed.observe(node, EventKind::Log, &text));
                }
            }
        }
    }

    /// The next fault whose event has happened.
    pub(super) fn take_due(&mut self, cluster: &mut dyn Cluster) -> Option<(Injection, TriggerHit)> {
        loop {
            let hit = self.hits.pop_front().or_else(|| cluster.as_event_source()?.take_event())?;
            if let Some(injection) = self.waiting.remove(&hit.id) {
                return Some((injection, hit));
            }
        }
    }
}

/// The evidence of a fault whose event did not come. For a call, it names those that came instead.
pub(super) fn why_missed(injection: &Injection, cluster: &dyn Cluster) -> String {
    let Some(trigger) = &injection.spec.trigger else { return String::new() };
    let why = format!("it was to begin {trigger}, and that event did not come in time");
    let (EventKind::Call, Some(log)) = (trigger.event, cluster.call_log()) else { return why };
    let is_end = |node: Option<NodeId>, name: &str| node.is_none_or(|node| node.to_string() == name);
    let mut names = CallNames::default();
    for call in log.borrow().since(Time::ZERO + injection.at) {
        if is_end(trigger.node, &call.from) && is_end(trigger.to, &call.to) {
            names.add(&call.name);
            if let Some(tls) = call.tls {
                names.set_hint(tls.hint());
            }
        }
    }
    format!("{why}; calls on the link: {names}")
}

fn next_whole_line(reader: &mut BufReader<File>) -> Option<Vec<u8>> {
    let mut line = Vec::new();
    reader.take(MAX_LINE_BYTES).read_until(b'\n', &mut line).ok()?;
    (line.ends_with(b"\n") || line.len() as u64 == MAX_LINE_BYTES).then_some(line)
}
