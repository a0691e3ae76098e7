//! `system.require_traffic`: finds the services to which no traffic leads from the endpoints.

use std::collections::BTreeSet;

use sut::System;
use tracer::World;

/// The traffic of the start, which does not count.
pub(crate) struct TrafficBaseline {
    /// By sender and receiver.
    packets: Vec<Vec<u64>>,
    endpoints: usize,
}

impl TrafficBaseline {
    /// `None` unless the plan requires traffic.
    pub fn take(system: &System, world: &World) -> Option<TrafficBaseline> {
        if !system.info().requires_traffic {
            return None;
        }
        let machines = || 0..world.client_node();
        let sent_by = |from| machines().map(|to| world.link_stats(from, to).passed).collect();
        Some(TrafficBaseline { packets: machines().map(sent_by).collect(), endpoints: system.info().serving_nodes() })
    }

    /// A worker that polls a queue is idle too, if the endpoints use neither.
    pub fn idle_services(&self, world: &World) -> Vec<String> {
        let mut idle = BTreeSet::from_iter(self.endpoints..world.client_node());
        let mut pending = Vec::from_iter(0..self.endpoints);
        while let Some(from) = pending.pop() {
            pending.extend(idle.iter().filter(|to| world.link_stats(from, **to).passed > self.packets[from][**to]));
            idle.retain(|machine| !pending.contains(machine));
        }
        idle.into_iter().map(|machine| tracer::name(machine, world.client_node())).collect()
    }
}
