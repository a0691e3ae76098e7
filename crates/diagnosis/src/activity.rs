//! `activity.jsonl`: what the nodes did, as sums over short intervals. It has no values of calls.
//!
//! Times are seconds. Counts are fractions where they were scaled up from a sample.

use std::collections::BTreeMap;

use calls::{CallProtocol, TlsContent};
use serde::{Deserialize, Serialize};

/// The name of every caller that is no service of the run.
pub const CLIENTS: &str = "clients";

/// The calls and the nodes between two moments of a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ActivityInterval {
    pub(crate) start: f64,
    pub(crate) end: f64,
    /// The time in which no client waited for an answer.
    pub(crate) idle: f64,
    pub(crate) dropped_packets: u64,
    pub(crate) links: Vec<LinkActivity>,
    pub(crate) nodes: BTreeMap<String, NodeActivity>,
    pub(crate) lone_requests: Vec<LoneRequest>,
}

impl ActivityInterval {
    /// Its file of JSON lines in the run folder.
    pub const FILE: &str = "activity.jsonl";
    /// The version of the format, which the first line has.
    pub const VERSION: u32 = 1;

    /// Gives the nodes other names.
    pub fn rename(&mut self, name_of: &dyn Fn(&str) -> String) {
        for link in &mut self.links {
            link.from = name_of(&link.from);
            link.to = name_of(&link.to);
        }
        for call in self.lone_requests.iter_mut().flat_map(|request| &mut request.calls) {
            call.to = name_of(&call.to);
        }
        self.nodes = std::mem::take(&mut self.nodes).into_iter().map(|(node, it)| (name_of(&node), it)).collect();
    }

    pub(crate) fn seconds(&self) -> f64 {
        self.end - self.start
    }
}

/// The connections from one host to one port of another.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LinkActivity {
    pub from: String,
    pub to: String,
    pub port: u16,
    /// `None` if no call was decoded.
    pub protocol: Option<CallProtocol>,
    pub tls: Option<TlsContent>,
    /// The share of the traffic that was watched, unless that was all.
    pub sampled: Option<f64>,
    /// For how long so many connections had a call or a transaction open.
    pub busy_connections: BTreeMap<u32, f64>,
    /// For how long transactions were open during each call.
    pub held_during: BTreeMap<String, f64>,
    pub calls: BTreeMap<String, CallActivity>,
}

/// The calls of one name on a link.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct CallActivity {
    pub sent: f64,
    /// Those sent while no client waited for an answer.
    pub sent_while_idle: f64,
    pub answered: f64,
    pub errors: f64,
    /// The errors with which a server sheds load or gives up, and the connections that it has closed early.
    #[serde(skip_serializing_if = "is_zero")]
    pub refused: f64,
    /// The last of those, like `503`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub refusal: String,
    /// Those whose caller has closed the connection before the reply, and their whole time.
    #[serde(skip_serializing_if = "is_zero")]
    pub abandoned: f64,
    #[serde(skip_serializing_if = "is_zero")]
    pub abandoned_seconds: f64,
    /// The part of all calls' time that lies in the interval, answered or not.
    pub open_seconds: f64,
    /// The whole time of the answered ones.
    pub answered_seconds: f64,
    /// The part of that after the first line of their replies.
    #[serde(skip_serializing_if = "is_zero")]
    pub body_seconds: f64,
    /// The time of the last one that found its server idle.
    pub unqueued_seconds: Option<f64>,
    /// Those that had their server to themselves.
    pub alone: f64,
    pub alone_seconds: f64,
    /// The part of `alone_seconds` in which the server waited for no call of its own.
    pub own_seconds: f64,
    /// From its replies until their transactions ended.
    pub held_seconds: f64,
    /// The parts of `held_seconds` that other calls took.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub held_during: BTreeMap<String, f64>,
}

impl CallActivity {
    pub fn refuse(&mut self, refusal: &str) {
        self.refused += 1.0;
        refusal.clone_into(&mut self.refusal);
    }

    /// Adds the counts and times of `other`, each times `factor`.
    pub fn add(&mut self, other: &CallActivity, factor: f64) {
        self.sent += factor * other.sent;
        self.sent_while_idle += factor * other.sent_while_idle;
        self.answered += factor * other.answered;
        self.errors += factor * other.errors;
        self.refused += factor * other.refused;
        if !other.refusal.is_empty() {
            self.refusal.clone_from(&other.refusal);
        }
        self.abandoned += factor * other.abandoned;
        self.abandoned_seconds += factor * other.abandoned_seconds;
        self.open_seconds += factor * other.open_seconds;
        self.answered_seconds += factor * other.answered_seconds;
        self.body_seconds += factor * other.body_seconds;
        self.held_seconds += factor * other.held_seconds;
        add_times(&mut self.held_during, &other.held_during, factor);
    }
}

fn is_zero(amount: &f64) -> bool {
    *amount == 0.0
}

pub(crate) fn add_times<K: Ord + Clone>(sum: &mut BTreeMap<K, f64>, times: &BTreeMap<K, f64>, factor: f64) {
    for (key, seconds) in times {
        *sum.entry(key.clone()).or_default() += factor * seconds;
    }
}

/// A request of a client that overlapped no other, so that the calls which served it are known.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LoneRequest {
    pub sent: f64,
    pub calls: Vec<crate::CallCount>,
    /// When a node next made a call, after the response had begun.
    pub next_call: Option<f64>,
}

/// One look at the threads of a node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeSample {
    /// The time since the last look, which the next four fields cover.
    pub seconds: f64,
    /// The CPU time of all threads.
    pub cpu: f64,
    /// How long they have waited for a processor.
    pub processor_wait: f64,
    /// The most that one thread has run or waited for a processor.
    pub busiest_thread: f64,
    /// The most CPU time of one process.
    pub busiest_process: f64,
    /// That process's name, and after a slash that of its executable.
    pub program: String,
    /// The name of the busiest thread.
    pub thread: String,
    /// How many processors its affinity and its control groups allow it.
    pub cpu_limit: Option<f64>,
    /// What its control groups have counted since the last look.
    #[serde(skip_serializing_if = "GroupCounters::is_empty")]
    pub group: GroupCounters,
    /// The threads that run or wait for a processor now.
    pub runnable: u32,
    /// The threads in uninterruptible sleep, which is nearly always for a disk.
    pub blocked: u32,
}

/// The kernel's counters for the control group of a node, and for the groups above it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupCounters {
    /// For how long a CPU quota has stopped the group.
    pub throttled: f64,
    /// The path of the group with that quota, if it is not the node's own.
    pub throttled_parent: Option<String>,
    /// The lowest limit on memory, in bytes.
    pub memory_limit: Option<u64>,
    /// How often the use of memory has met a limit.
    pub memory_limit_hits: f64,
    /// The pages that were read again after they had been evicted.
    pub refaults: f64,
    /// For how long any thread has stalled for lack of memory. Only cgroup v2 says that.
    pub memory_stall: f64,
}

impl GroupCounters {
    fn is_empty(&self) -> bool {
        *self == GroupCounters::default()
    }

    fn add(&mut self, other: &GroupCounters) {
        if other.throttled > 0.0 {
            self.throttled_parent.clone_from(&other.throttled_parent);
        }
        self.throttled += other.throttled;
        self.memory_limit = other.memory_limit.or(self.memory_limit);
        self.memory_limit_hits += other.memory_limit_hits;
        self.refaults += other.refaults;
        self.memory_stall += other.memory_stall;
    }
}

/// The samples of a node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct NodeActivity {
    pub samples: u32,
    pub sum: NodeSample,
    /// For how long the thread of each name has run or waited for a processor while it was the busiest.
    pub busiest_threads: BTreeMap<String, f64>,
    pub samples_runnable: u32,
    pub samples_blocked: u32,
    /// Those with a runnable or a blocked thread.
    pub samples_busy: u32,
    /// How often its sockets were looked at, and the sum of those with unread data.
    pub socket_samples: u32,
    pub unread: f64,
    /// How often so many requests were in service while others lay unread.
    pub in_service: BTreeMap<u32, f64>,
}

impl NodeActivity {
    pub fn from_sample(sample: NodeSample) -> NodeActivity {
        NodeActivity {
            samples: 1,
            busiest_threads: [(sample.thread.clone(), sample.busiest_thread)].into(),
            samples_runnable: (sample.runnable > 0).into(),
            samples_blocked: (sample.blocked > 0).into(),
            samples_busy: (sample.runnable + sample.blocked > 0).into(),
            sum: sample,
            ..NodeActivity::default()
        }
    }

    /// `open_requests` is how many connections await the node's answer, if that is known.
    pub fn add_unread(&mut self, unread: u32, open_requests: Option<u32>) {
        self.socket_samples += 1;
        self.unread += f64::from(unread);
        if let Some(open) = open_requests
            && (1..open).contains(&unread)
        {
            *self.in_service.entry(open - unread).or_default() += 1.0;
        }
    }

    pub fn add(&mut self, other: &NodeActivity) {
        let is_busier = other.sum.busiest_process * self.sum.seconds >= self.sum.busiest_process * other.sum.seconds;
        if is_busier && !other.sum.program.is_empty() {
            self.sum.program.clone_from(&other.sum.program);
            self.sum.cpu_limit = other.sum.cpu_limit;
        }
        self.sum.group.add(&other.sum.group);
        add_times(&mut self.busiest_threads, &other.busiest_threads, 1.0);
        self.samples += other.samples;
        self.samples_runnable += other.samples_runnable;
        self.samples_blocked += other.samples_blocked;
        self.samples_busy += other.samples_busy;
        self.sum.seconds += other.sum.seconds;
        self.sum.cpu += other.sum.cpu;
        self.sum.processor_wait += other.sum.processor_wait;
        self.sum.busiest_thread += other.sum.busiest_thread;
        self.sum.busiest_process += other.sum.busiest_process;
        self.sum.runnable = self.sum.runnable.saturating_add(other.sum.runnable);
        self.sum.blocked = self.sum.blocked.saturating_add(other.sum.blocked);
        self.socket_samples += other.socket_samples;
        self.unread += other.unread;
        add_times(&mut self.in_service, &other.in_service, 1.0);
    }
}
