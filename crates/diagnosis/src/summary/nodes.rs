//! The means of the nodes and of the machine.

use std::collections::BTreeMap;

use measure::ProcessorSample;

use super::links::longest;
use super::ratio;
use crate::ObservedLoad;
use crate::activity::NodeActivity;

/// Amounts are mean numbers of processors, threads or connections.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeSummary {
    pub name: String,
    pub program: String,
    pub samples: u32,
    pub cpu: f64,
    pub cpu_limit: Option<f64>,
    pub processor_wait: f64,
    pub disk_wait: f64,
    pub busiest_thread: f64,
    /// The name of the thread that was the busiest for most of that time.
    pub thread: String,
    pub busiest_process: f64,
    /// The share of the time in which a quota stops it, and the group above its own that has that quota.
    pub throttled: f64,
    pub throttled_parent: Option<String>,
    /// In bytes, and only if it is met.
    pub memory_limit: Option<u64>,
    /// Evicted pages that are read again, a second.
    pub refaults: f64,
    /// The share of the time in which a thread stalls for lack of memory.
    pub memory_stall: f64,
    /// The shares of the time in which any thread was runnable, waited for the disk, or did either.
    pub runnable_share: f64,
    pub blocked_share: f64,
    pub busy_share: f64,
    pub unread: f64,
    /// The lower and the upper median of the number of requests in service while others lay unread.
    pub in_service: Option<(f64, f64)>,
}

impl NodeSummary {
    pub fn new(name: &str, activity: &NodeActivity) -> NodeSummary {
        let sum = &activity.sum;
        let per_sample = |count: u32| ratio(count.into(), activity.samples.into());
        let cpu = ratio(sum.cpu, sum.seconds);
        let is_throttled = sum.cpu_limit.is_some_and(|limit| cpu >= limit / 2.0);
        // Some kernels do not count the wait for a control group's quota.
        let seen_waiting = if is_throttled { per_sample(sum.runnable) - cpu } else { 0.0 };
        NodeSummary {
            name: name.into(),
            program: sum.program.clone(),
            samples: activity.samples,
            cpu,
            cpu_limit: sum.cpu_limit,
            processor_wait: ratio(sum.processor_wait, sum.seconds).max(seen_waiting),
            disk_wait: per_sample(sum.blocked),
            busiest_thread: ratio(sum.busiest_thread, sum.seconds),
            thread: longest(&activity.busiest_threads).unwrap_or_default().0,
            busiest_process: ratio(sum.busiest_process, sum.seconds),
            throttled: ratio(sum.group.throttled, sum.seconds),
            throttled_parent: sum.group.throttled_parent.clone(),
            memory_limit: sum.group.memory_limit.filter(|_| sum.group.memory_limit_hits > 0.0),
            refaults: ratio(sum.group.refaults, sum.seconds),
            memory_stall: ratio(sum.group.memory_stall, sum.seconds),
            runnable_share: per_sample(activity.samples_runnable),
            blocked_share: per_sample(activity.samples_blocked),
            busy_share: per_sample(activity.samples_busy),
            unread: ratio(activity.unread, activity.socket_samples.into()),
            in_service: weighted_median(activity.in_service.iter())
                .zip(weighted_median(activity.in_service.iter().rev())),
        }
    }

    /// The threads that run, or wait for a processor or the disk.
    pub fn active_threads(&self) -> f64 {
        self.cpu + self.processor_wait + self.disk_wait
    }
}

/// Of two values in the middle, it is the one that comes first.
fn weighted_median<'a>(mut counts: impl Iterator<Item = (&'a u32, &'a f64)> + Clone) -> Option<f64> {
    let mut below = counts.clone().map(|(_, count)| count).sum::<f64>() / 2.0;
    counts.find_map(|(value, count)| {
        below -= count;
        (below <= 0.0).then_some(f64::from(*value))
    })
}

pub(crate) fn sum_nodes<'a>(load: &'a ObservedLoad<'_>, indices: &[usize]) -> BTreeMap<&'a str, NodeActivity> {
    let mut sums = BTreeMap::<&str, NodeActivity>::new();
    for (name, activity) in indices.iter().flat_map(|index| &load.activity[*index].nodes) {
        sums.entry(name).or_default().add(activity);
    }
    sums.retain(|_, sum| sum.samples > 0);
    sums
}

/// In processors; all 0 if the machine was not sampled.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MachineSummary {
    pub processors: f64,
    pub busy: f64,
    /// What work outside the run uses.
    pub outside: f64,
}

impl MachineSummary {
    pub fn new(load: &ObservedLoad<'_>, indices: &[usize]) -> MachineSummary {
        let is_chosen = |pair: &&[ProcessorSample]| {
            let middle = pair[0].at_ns.midpoint(pair[1].at_ns) as f64 / 1e9;
            indices.binary_search(&load.activity.partition_point(|interval| interval.end <= middle)).is_ok()
        };
        let pairs = Vec::from_iter(load.processors.windows(2).filter(is_chosen));
        let growth = |total: fn(&ProcessorSample) -> u64| -> f64 {
            pairs.iter().map(|pair| total(&pair[1]).saturating_sub(total(&pair[0])) as f64).sum()
        };
        let length = growth(|it| it.at_ns);
        let own = growth(|it| it.own_ns);
        let busy = growth(|it| it.busy_ns).max(own) + growth(|it| it.stolen_ns);
        MachineSummary {
            processors: load.processors.first().map_or(0.0, |sample| sample.processors.into()),
            busy: ratio(busy, length),
            outside: ratio(busy - own, length),
        }
    }
}
