//! Detects nodes harmed by malformed requests, and restarts them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use base::NodeId;
use runner::folder::log_tail;
use sut::log_scan::FindingKind;

use super::samples::Samples;
use crate::checks::sockets::listeners;
use crate::outcome::Severity;
use crate::programs::files_below;
use crate::settings::Action;
use crate::target::Target;

const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// The limit on new log bytes that are read after a batch.
const MAX_LOG_BYTES: u64 = 64 << 20;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Symptom {
    /// A process has ended, or its log reports a crash.
    Crash,
    Hang,
    Memory,
    /// The log reports a panic or an exception, which the node has survived.
    Logged,
}

impl Symptom {
    pub fn rule(self) -> &'static str {
        match self {
            Symptom::Crash => "malformed-crash",
            Symptom::Hang => "malformed-hang",
            Symptom::Memory => "malformed-memory",
            Symptom::Logged => "malformed-exception",
        }
    }

    pub fn describe(self) -> (Severity, &'static str) {
        match self {
            Symptom::Crash => (Severity::High, "a malformed request crashes a node"),
            Symptom::Hang => (Severity::High, "a node stops serving after a malformed request"),
            Symptom::Memory => (Severity::High, "malformed requests make a node's memory grow beyond the limit"),
            Symptom::Logged => (Severity::Low, "a malformed request causes an uncaught exception or a panic"),
        }
    }
}

pub struct Harm {
    pub symptom: Symptom,
    /// At least one line.
    pub evidence: Vec<String>,
}

pub struct Health<'a> {
    target: &'a Target<'a>,
    samples: &'a Samples<'a>,
    /// The nodes that have answered a read before the first input. The others have only their
    /// readiness probe.
    readers: BTreeSet<NodeId>,
    /// The memory of each node before the first input, or after its restart.
    baseline: BTreeMap<NodeId, u64>,
    /// How much of each log has been read.
    offsets: BTreeMap<PathBuf, u64>,
    /// The nodes to restart.
    harmed: BTreeSet<NodeId>,
    pub largest_growth: u64,
}

impl<'a> Health<'a> {
    pub fn new(target: &'a Target<'a>, samples: &'a Samples<'a>) -> Result<Health<'a>, String> {
        let (readers, baseline, offsets, harmed) = Default::default();
        let mut health = Health { target, samples, readers, baseline, offsets, harmed, largest_growth: 0 };
        if target.plan.has_standard_client() {
            health.readers = target.servers().filter(|node| health.answers_read(*node)).collect();
        }
        for node in health.nodes() {
            health
                .wait_serving(node, target.system.info().start_timeout)
                .map_err(|harm| format!("before the first request, {}", harm.evidence[0]))?;
            health.start_watching(node);
        }
        Ok(health)
    }

    fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        NodeId::all(self.target.system.nodes())
    }

    /// A node that never replied, so only its open port is known. Reference protocols are exempt,
    /// because their readiness probe is a request.
    pub fn silent_node(&self) -> Option<NodeId> {
        let is_reference = self.samples.login.is_some() && !self.target.plan.has_standard_client();
        let has_answered =
            |node: &NodeId| self.readers.contains(node) || self.samples.responsive.borrow().contains(node);
        self.target.servers().find(|node| !is_reference && !has_answered(node))
    }

    /// Whether the client port is still the node's. On loopback, any program may take the port of a
    /// node that has ended.
    pub fn holds_port(&self, node: NodeId) -> bool {
        let port = self.target.route(None, node).address.port();
        self.target.nodes.clients().is_separate()
            || listeners(self.target, node).iter().any(|it| it.protocol == "tcp" && it.address.port() == port)
    }

    /// The worst harm since the last call. The inputs went to `node`, but it may have passed them on.
    pub fn examine(&mut self, node: NodeId) -> Option<Harm> {
        let silent =
            self.wait_serving(node, self.target.plan.security.malformed.timeout).err().map(|harm| (node, harm));
        let mut found: Vec<(NodeId, Harm)> = silent.into_iter().collect();
        for other in self.nodes() {
            let harms = [self.exit(other), self.memory_growth(other).filter(|_| other == node), self.logged(other)];
            found.extend(harms.into_iter().flatten().map(|harm| (other, harm)));
        }
        self.harmed.extend(found.iter().filter(|(_, harm)| harm.symptom != Symptom::Logged).map(|(node, _)| *node));
        found.into_iter().map(|(_, harm)| harm).min_by_key(|harm| harm.symptom as u8)
    }

    /// Restarts the harmed nodes, and waits until they serve.
    pub fn restore(&mut self) -> Result<(), Harm> {
        let target = self.target;
        let harmed = self.harmed.clone();
        harmed.iter().for_each(|node| drop(target.nodes.restart(&target.system, *node, None)));
        for node in harmed {
            self.wait_serving(node, target.system.info().start_timeout)?;
            self.start_watching(node);
            self.harmed.remove(&node);
        }
        Ok(())
    }

    /// Marks a node for restart by the next `restore`.
    pub fn request_restart(&mut self, node: NodeId) {
        self.harmed.insert(node);
    }

    fn start_watching(&mut self, node: NodeId) {
        for pid in self.target.nodes.process_ids(node) {
            // Resets the peak of its resident memory: see proc_pid_clear_refs(5).
            let _ = std::fs::write(format!("/proc/{pid}/clear_refs"), "5");
        }
        self.baseline.insert(node, self.peak_memory(node));
        self.logged(node);
    }

    fn answers_read(&self, node: NodeId) -> bool {
        let target = self.target;
        let keys = &self.samples.keys;
        let read = self.samples.login.as_ref().zip(target.operations.next(Action::Read, keys));
        // Any reply will do: a corrupted write may have left a value that is not understood, and a
        // leader may have changed.
        read.is_some_and(|(login, read)| !target.call(login, keys, node, &read).received.is_empty())
    }

    fn wait_serving(&self, node: NodeId, limit: Duration) -> Result<(), Harm> {
        let target = self.target;
        let deadline = Instant::now() + limit;
        loop {
            if let Some(harm) = self.exit(node) {
                return Err(harm);
            }
            let serves = if self.readers.contains(&node) {
                self.answers_read(node)
            } else {
                target.system.deployment.poll_ready(node, target.site()).is_ok()
            };
            if serves {
                return Ok(());
            }
            if Instant::now() >= deadline || target.is_aborted() {
                return Err(Harm {
                    symptom: Symptom::Hang,
                    evidence: vec![format!("{node} does not serve within {limit:?}")],
                });
            }
            std::thread::sleep(RETRY_PAUSE);
        }
    }

    fn exit(&self, node: NodeId) -> Option<Harm> {
        let mut evidence = vec![format!("{node} ended with {}", self.target.nodes.node_exit(node)?.description)];
        let log = self.target.site().node_folder(node).join("log");
        evidence.extend(
            log_tail(&log, self.offsets.get(&log).copied().unwrap_or_default(), 4)
                .iter()
                .map(|line| format!("| {line}")),
        );
        Some(Harm { symptom: Symptom::Crash, evidence })
    }

    /// The peak resident memory of a node's processes, summed.
    fn peak_memory(&self, node: NodeId) -> u64 {
        let peak = |pid: u32| {
            let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
            status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")?.parse::<u64>().ok())
        };
        self.target.nodes.process_ids(node).into_iter().filter_map(peak).sum::<u64>() << 10
    }

    fn memory_growth(&mut self, node: NodeId) -> Option<Harm> {
        let growth = self.peak_memory(node).saturating_sub(self.baseline[&node]);
        let limit = self.target.plan.security.malformed.memory;
        self.largest_growth = self.largest_growth.max(growth);
        let line = format!(
            "the memory of {node} grew by {} MiB; `security.malformed.memory` is {} MiB",
            growth >> 20,
            limit >> 20
        );
        (growth > limit).then(|| Harm { symptom: Symptom::Memory, evidence: vec![line] })
    }

    /// The first crash report in a node's new log lines.
    fn logged(&mut self, node: NodeId) -> Option<Harm> {
        let folder = self.target.site().node_folder(node);
        let mut text = Vec::new();
        for log in ["log", "logs"].iter().flat_map(|name| files_below(&folder.join(name)).unwrap_or_default()) {
            let (Ok(mut file), offset) = (File::open(&log), self.offsets.entry(log).or_default()) else { continue };
            let _ = file
                .seek(SeekFrom::Start(*offset))
                .and_then(|_| file.by_ref().take(MAX_LOG_BYTES).read_to_end(&mut text));
            *offset = file.stream_position().unwrap_or(*offset);
        }
        let text = String::from_utf8_lossy(&text);
        // Servers that refuse a huge request often log that they are out of memory for it.
        let found = sut::log_scan::scan_text(&text).into_iter().find(|it| it.kind != FindingKind::OutOfMemory)?;
        let is_survived = matches!(found.kind, FindingKind::Panic | FindingKind::Exception);
        let mut evidence = vec![format!("{node} logged: {}", found.text)];
        // A traceback names its exception after the indented lines.
        let is_cause = |line: &&str| !line.starts_with([' ', '\t']) && !line.starts_with("Traceback (");
        let cause = text.lines().skip(found.line as usize).find(is_cause);
        evidence.extend(cause.map(|line| format!("| {}", base::draw::shorten(&plan::secret::redact(line), 200))));
        Some(Harm { symptom: if is_survived { Symptom::Logged } else { Symptom::Crash }, evidence })
    }
}
