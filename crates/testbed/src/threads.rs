//! Samples what the threads of each node do. It needs no privilege, also for containers.

mod control_group;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::Instant;

use base::NodeId;
use diagnosis::NodeSample;
use rustix::process::Pid;
use rustix::thread::sched_getaffinity;

use self::control_group::ControlGroups;
use crate::cpu_account::CpuAccount;
use crate::process::{self, Process};

/// Follows the processes of all nodes.
#[derive(Default)]
pub struct ThreadSampler {
    /// All processes of the machine. Each is looked at only once.
    processes: BTreeMap<u32, Process>,
    nodes: BTreeMap<NodeId, SampledNode>,
}

#[derive(Default)]
struct SampledNode {
    account: CpuAccount,
    sampled_at: Option<Instant>,
    /// The process and the id of each thread that was runnable or blocked.
    awake: BTreeSet<(u32, u32)>,
    /// Those of its busiest process.
    groups: ControlGroups,
}

impl ThreadSampler {
    /// Looks for processes that have begun or ended.
    pub fn find_processes(&mut self) {
        let known = std::mem::take(&mut self.processes);
        let look = |pid| Some((pid, known.get(&pid).copied().or_else(|| Process::look(pid))?));
        self.processes = process::other_ids().into_iter().filter_map(look).collect();
    }

    /// Samples the `roots` and their descendants; `None` the first time, and while none lives.
    pub fn sample(&mut self, node: NodeId, roots: &[u32]) -> Option<NodeSample> {
        let mut processes = Vec::from_iter(roots.iter().filter_map(|pid| self.processes.get(pid)).copied());
        if processes.is_empty() {
            return None;
        }
        let mut members = BTreeSet::from_iter(roots.iter().copied());
        let mut known = 0;
        // Children may have lower pids than their parents.
        while known < members.len() {
            known = members.len();
            let is_new_child = |it: &&Process| members.contains(&it.parent) && members.insert(it.pid);
            processes.extend(self.processes.values().filter(is_new_child));
        }
        self.nodes.entry(node).or_default().sample(&processes)
    }
}

impl SampledNode {
    fn sample(&mut self, processes: &[Process]) -> Option<NodeSample> {
        let cpu_before = self.account.cpu();
        let wait_before = self.account.wait();
        self.account.update(processes);
        let mut sample = NodeSample {
            seconds: self.sampled_at.replace(Instant::now())?.elapsed().as_secs_f64(),
            cpu: (self.account.cpu() - cpu_before).as_secs_f64(),
            processor_wait: (self.account.wait() - wait_before).as_secs_f64(),
            ..NodeSample::default()
        };

        let active = self.account.active_processes();
        let threads = active.iter().flat_map(|process| process.threads.iter().map(|(id, time)| (*time, *id)));
        if let Some((time, thread)) = threads.max() {
            sample.busiest_thread = time.as_secs_f64();
            sample.thread = name(thread);
        }
        if let Some(busiest) = active.iter().max_by_key(|process| process.cpu) {
            sample.busiest_process = busiest.cpu.as_secs_f64();
            sample.program = program(busiest.pid);
            self.groups.follow(busiest.pid);
            sample.group = self.groups.take_counters();
            let limits = allowed_processors(busiest.pid).into_iter().chain(self.groups.processors());
            sample.cpu_limit = limits.reduce(f64::min);
        }

        // A thread that slept and has not run since is still asleep.
        self.awake.extend(active.iter().flat_map(|process| process.threads.iter().map(|(id, _)| (process.pid, *id))));
        self.awake.retain(|&(pid, thread)| {
            let stat = fs::read_to_string(format!("/proc/{pid}/task/{thread}/stat")).unwrap_or_default();
            let state = process::parse_stat(thread, &stat).map(|thread| thread.state);
            sample.runnable += u32::from(state == Some('R'));
            sample.blocked += u32::from(state == Some('D'));
            matches!(state, Some('R' | 'D'))
        });
        Some(sample)
    }
}

fn allowed_processors(pid: u32) -> Option<f64> {
    Some(sched_getaffinity(Some(Pid::from_raw(pid as i32)?)).ok()?.count().into())
}

/// Of a process or a thread.
fn name(id: u32) -> String {
    fs::read_to_string(format!("/proc/{id}/comm")).unwrap_or_default().trim().into()
}

fn program(pid: u32) -> String {
    let name = name(pid);
    // Only its owner may read this link.
    let executable = fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_else(|_| name.clone().into());
    format!("{name}/{}", executable.file_name().unwrap_or_default().to_string_lossy())
}
