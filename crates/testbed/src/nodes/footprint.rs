//! Measures the resource usage of each node's processes in one scan of /proc.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use base::NodeId;

use super::Nodes;
use crate::cpu_account::CpuAccount;
use crate::process::{self, Process};
use crate::registry::{NODE_VARIABLE, RUN_VARIABLE};

/// The total resource usage of a node's processes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Footprint {
    /// The node.
    pub node: NodeId,
    /// How often it was started.
    pub starts: u32,
    /// Bytes of anonymous memory, including swap, with shared pages counted once. `None` if the
    /// kernel does not report it.
    pub memory: Option<u64>,
    /// Open files, including sockets; `None` if the kernel does not report them.
    pub files: Option<u64>,
    /// Threads.
    pub threads: u64,
    /// Processor time since the node was first started.
    pub cpu: Duration,
}

impl Nodes {
    /// The resource usage of each running or paused node.
    pub(crate) fn footprints(&mut self) -> Vec<Footprint> {
        let nodes: Vec<NodeId> = self.slots.keys().copied().collect();
        nodes.into_iter().for_each(|node| self.reap(node));
        let found = self.find_all();
        let footprints = found.into_iter().map(|(node, processes)| {
            let slot = self.slots.get_mut(&node).expect("only nodes with a slot are found");
            slot.account.update(&processes);
            Footprint::from_processes(node, slot.starts, &processes, slot.account.cpu())
        });
        footprints.collect()
    }

    /// Like [`Nodes::find`], for all nodes in one scan.
    fn find_all(&mut self) -> BTreeMap<NodeId, Vec<Process>> {
        let living = process::living();
        let mut owners: BTreeMap<u32, NodeId> = BTreeMap::new();
        let mut unowned = BTreeSet::new();
        for process in &living {
            match self.owner(process) {
                Some(node) => drop(owners.insert(process.pid, node)),
                None => drop(unowned.insert((process.pid, process.start))),
            }
        }
        self.unowned = unowned;
        // Children may have lower pids than their parents, so repeat until nothing is added.
        loop {
            let has_no_owner = |process: &&Process| !owners.contains_key(&process.pid);
            let descendants =
                living.iter().filter(has_no_owner).filter_map(|it| Some((it.pid, *owners.get(&it.parent)?)));
            let descendants: Vec<(u32, NodeId)> = descendants.collect();
            if descendants.is_empty() {
                break;
            }
            owners.extend(descendants);
        }
        let mut by_node: BTreeMap<NodeId, Vec<Process>> = BTreeMap::new();
        for process in living {
            if let Some(node) = owners.get(&process.pid) {
                by_node.entry(*node).or_default().push(process);
            }
        }
        by_node
    }

    /// The node that a process belongs to directly. A process that had no owner at the last scan
    /// still has none, unless it is in a node's session.
    fn owner(&self, process: &Process) -> Option<NodeId> {
        let session_owner = self.slots.iter().find(|(_, slot)| slot.has_session(process.session));
        if let Some((node, _)) = session_owner {
            return Some(*node);
        }
        if self.unowned.contains(&(process.pid, process.start)) {
            return None;
        }
        let network = if self.networks.is_empty() { None } else { process.network() };
        let network_owner = self.networks.iter().find(|(_, (_, inode))| Some(*inode) == network).map(|(node, _)| *node);
        let oldest = self.slots.values().filter_map(|slot| slot.first_start).min();
        let tag_owner = || {
            let is_in_run = oldest.is_none_or(|oldest| process.start >= oldest)
                && process.carries(&format!("{RUN_VARIABLE}={}", self.tag.run()));
            let is_tagged_with = |node: &&NodeId| process.carries(&format!("{NODE_VARIABLE}={node}"));
            if is_in_run { self.slots.keys().find(is_tagged_with).copied() } else { None }
        };
        network_owner.filter(|node| self.slots.contains_key(node)).or_else(tag_owner)
    }
}

/// Measures a node whose processes another program has started, such as a container engine.
#[derive(Debug, Default)]
pub struct ProcessTreeMeter {
    /// `None` until it has seen a process.
    account: Option<CpuAccount>,
}

impl ProcessTreeMeter {
    /// The usage of these processes and their descendants; `None` if none of them lives.
    pub fn footprint(&mut self, node: NodeId, starts: u32, roots: &[u32]) -> Option<Footprint> {
        let processes = process::find(|process| roots.contains(&process.pid));
        if processes.is_empty() {
            return None;
        }
        let account = self.account.get_or_insert_default();
        account.update(&processes);
        Some(Footprint::from_processes(node, starts, &processes, account.cpu()))
    }

    /// The CPU time of all processes that it has seen, if there were any.
    pub fn cpu(&self) -> Option<Duration> {
        self.account.as_ref().map(CpuAccount::cpu)
    }
}

impl Footprint {
    fn from_processes(node: NodeId, starts: u32, processes: &[Process], cpu: Duration) -> Footprint {
        let statuses: Vec<ProcStatus> = processes.iter().filter_map(ProcStatus::read).collect();
        let memory = memory(processes, &statuses);
        let files = processes.iter().map(open_files).sum();
        Footprint { node, starts, memory, files, threads: statuses.iter().map(|status| status.threads).sum(), cpu }
    }
}

/// The fields of /proc/PID/status that are used.
struct ProcStatus {
    threads: u64,
    /// Bytes of anonymous memory.
    anonymous: u64,
    /// Bytes of shared memory.
    shared: u64,
}

/// Below this much shared memory, such as a JVM's performance counters, sharing is ignored.
const MIN_SHARED_BYTES: u64 = 1 << 20;

impl ProcStatus {
    fn read(process: &Process) -> Option<ProcStatus> {
        let text = fs::read_to_string(format!("/proc/{}/status", process.pid)).ok()?;
        let bytes = |name| Some(proc_field(&text, name)? * 1024);
        let anonymous = bytes("RssAnon:")? + bytes("VmSwap:").unwrap_or(0);
        Some(ProcStatus { threads: proc_field(&text, "Threads:")?, anonymous, shared: bytes("RssShmem:")? })
    }
}

/// The memory of a node's processes. If they may share pages, it uses the proportional set size,
/// which is exact but slower to read.
fn memory(processes: &[Process], statuses: &[ProcStatus]) -> Option<u64> {
    match statuses {
        [] => None,
        [single] if single.shared < MIN_SHARED_BYTES => Some(single.anonymous + single.shared),
        _ => {
            let exact: Option<u64> = processes.iter().map(proportional).sum();
            exact.or_else(|| Some(statuses.iter().map(|status| status.anonymous).sum()))
        }
    }
}

/// The proportional set size of a process in bytes, without file pages.
fn proportional(process: &Process) -> Option<u64> {
    let text = fs::read_to_string(format!("/proc/{}/smaps_rollup", process.pid)).ok()?;
    Some(
        (proc_field(&text, "Pss_Anon:")?
            + proc_field(&text, "Pss_Shmem:")?
            + proc_field(&text, "SwapPss:").unwrap_or(0))
            * 1024,
    )
}

/// The number after a name at the start of a line, in a file such as `/proc/PID/status`.
pub fn proc_field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

fn open_files(process: &Process) -> Option<u64> {
    let folder = format!("/proc/{}/fd", process.pid);
    // Since Linux 6.2 the folder's size is the number of open files. Older kernels report 0.
    match fs::metadata(&folder).ok()?.size() {
        0 => Some(fs::read_dir(&folder).ok()?.count() as u64),
        count => Some(count),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_has_memory_threads_and_files() {
        let own = Process::own().expect("our own entry in /proc");
        let status = ProcStatus::read(&own).expect("a status");
        let block = vec![1u8; 32 << 20];
        let grown = ProcStatus::read(&own).expect("a status");
        assert!(block.iter().all(|byte| *byte == 1) && grown.anonymous >= status.anonymous + (30 << 20));
        // Other tests may allocate or fork between the two readings.
        let difference = |_| {
            let status = ProcStatus::read(&own).expect("a status");
            proportional(&own).expect("a kernel since 5.4").abs_diff(status.anonymous + status.shared)
        };
        let smallest = (0..20).map(difference).min();
        assert!(smallest < Some(8 << 20), "{smallest:?}");
        assert!(status.threads >= 1 && open_files(&own).expect("our own files") >= 3);
    }
}
