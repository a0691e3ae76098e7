//! CPU quotas of nodes. As under the kernel's bandwidth control (`sched-bwc.rst`), the threads of a
//! node that has used up its quota wait for the next period.
//!
//! Computing takes no virtual time, so each system call stands for a fixed amount of work.

use std::collections::BTreeMap;

use fault::{SlowCpu, Throttling};

use crate::ids::{NodeIndex, PerNode};
use crate::time::MILLISECOND;

const PERIOD_NS: i64 = 100 * MILLISECOND;
/// The CPU time that a call stands for, with the computing that leads up to it.
const WORK_PER_CALL_NS: f64 = 20_000.0;
/// A node's use of the processor is measured over one to two windows of this length.
const WINDOW_NS: i64 = 1_000 * MILLISECOND;

pub(crate) struct CpuQuotas(PerNode<NodeCpu>);

#[derive(Default)]
struct NodeCpu {
    /// The calls in the current window of time, and in the one before it.
    window: CallCount,
    calls_in_previous_window: u64,
    /// By the id of their fault.
    quotas: BTreeMap<u32, Quota>,
}

struct Quota {
    calls_per_period: u64,
    /// Periods are counted from here.
    start: i64,
    period: CallCount,
    throttling: Throttling,
}

/// The calls in the interval of time that has this number.
#[derive(Default)]
struct CallCount {
    number: i64,
    calls: u64,
}

impl CpuQuotas {
    pub fn new(nodes: usize) -> CpuQuotas {
        CpuQuotas(PerNode::from_fn(nodes, |_| NodeCpu::default()))
    }

    /// Gives a node a quota, and returns it in processors.
    pub fn begin(&mut self, fault: u32, node: NodeIndex, options: SlowCpu, now: i64) -> f64 {
        let node = &mut self.0[node];
        let processors = options.processors(node.used_processors(now));
        let calls_per_period = (processors * PERIOD_NS as f64 / WORK_PER_CALL_NS).round() as u64;
        let quota =
            Quota { calls_per_period, start: now, period: CallCount::default(), throttling: Throttling::default() };
        node.quotas.insert(fault, quota);
        processors
    }

    pub fn end(&mut self, fault: u32, node: NodeIndex) -> Throttling {
        self.0[node].quotas.remove(&fault).map(|quota| quota.throttling).unwrap_or_default()
    }

    /// Counts a call. Returns until when its thread must wait, if the node has used up a quota.
    pub fn count_call(&mut self, node: NodeIndex, now: i64) -> Option<i64> {
        let node = &mut self.0[node];
        node.advance_window(now);
        node.window.calls += 1;
        node.quotas.values_mut().filter_map(|quota| quota.count_call(now)).max()
    }
}

impl NodeCpu {
    fn advance_window(&mut self, now: i64) {
        let number = now / WINDOW_NS;
        if number != self.window.number {
            self.calls_in_previous_window = if number == self.window.number + 1 { self.window.calls } else { 0 };
            self.window = CallCount { number, calls: 0 };
        }
    }

    fn used_processors(&mut self, now: i64) -> f64 {
        self.advance_window(now);
        let calls = self.calls_in_previous_window + self.window.calls;
        calls as f64 * WORK_PER_CALL_NS / (WINDOW_NS + now % WINDOW_NS) as f64
    }
}

impl Quota {
    fn count_call(&mut self, now: i64) -> Option<i64> {
        let number = (now - self.start) / PERIOD_NS;
        if number != self.period.number {
            self.period = CallCount { number, calls: 0 };
        }
        self.period.calls += 1;
        self.throttling.periods += u64::from(self.period.calls == 1);
        self.throttling.throttled_periods += u64::from(self.period.calls == self.calls_per_period + 1);
        (self.period.calls > self.calls_per_period).then_some(self.start + (number + 1) * PERIOD_NS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn by_default_a_node_gets_half_of_its_calls_and_then_waits_for_the_next_period() {
        let (node, other) = (NodeIndex(0), NodeIndex(1));
        let mut quotas = CpuQuotas::new(2);
        // A hundred calls in each period.
        let start = 3 * WINDOW_NS;
        assert!((0..3_000).all(|call| quotas.count_call(node, call * MILLISECOND).is_none()));
        assert_eq!(quotas.begin(1, node, SlowCpu::default(), start), 0.01);

        assert!((0..50).all(|_| quotas.count_call(node, start + 1).is_none()));
        assert_eq!(quotas.count_call(node, start + 2), Some(start + PERIOD_NS));
        assert_eq!(quotas.count_call(node, start + 3), Some(start + PERIOD_NS));
        assert_eq!(quotas.count_call(other, start + 3), None);
        assert_eq!(quotas.count_call(node, start + PERIOD_NS), None);
        assert_eq!(quotas.end(1, node), Throttling { periods: 2, throttled_periods: 1 });
        assert!((0..100).all(|_| quotas.count_call(node, start + PERIOD_NS).is_none()));
    }
}
