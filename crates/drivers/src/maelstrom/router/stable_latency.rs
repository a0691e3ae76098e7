//! Measures Maelstrom's stable latency: the time from the acknowledgement of an element to the last
//! read that misses it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::Time;
use serde_json::Value;

/// The stable latency of each element so far.
#[derive(Default)]
pub(super) struct StableLatencyTracker {
    /// For each element, when it was acknowledged and its stable latency so far.
    elements: BTreeMap<String, (Time, Duration)>,
}

/// The distribution of stable latencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StableLatency {
    pub median: Duration,
    pub p99: Duration,
    pub max: Duration,
}

impl StableLatencyTracker {
    /// Records the reply to a request that was sent at `began`.
    pub(super) fn on_reply(&mut self, now: Time, began: Time, request: &Value, reply: &Value) {
        match reply["type"].as_str() {
            Some("broadcast_ok" | "add_ok") => {
                let element = ["message", "element"].into_iter().find_map(|name| request.get(name));
                self.elements.entry(element.map(Value::to_string).unwrap_or_default()).or_insert((now, Duration::ZERO));
            }
            Some("read_ok") => {
                let read_elements = ["messages", "value"].into_iter().find_map(|name| reply[name].as_array());
                let read_elements: BTreeSet<String> =
                    read_elements.into_iter().flatten().map(Value::to_string).collect();
                for (element, (acknowledged, latency)) in &mut self.elements {
                    if *acknowledged < began && !read_elements.contains(element) {
                        *latency = (*latency).max(began.since(*acknowledged));
                    }
                }
            }
            _ => {}
        }
    }

    /// None if nothing was added.
    pub(super) fn latencies(&self) -> Option<StableLatency> {
        let mut sorted: Vec<Duration> = self.elements.values().map(|(_, latency)| *latency).collect();
        sorted.sort_unstable();
        let at = |quantile: f64| sorted.get(((quantile * sorted.len() as f64).ceil() as usize).max(1) - 1).copied();
        Some(StableLatency { median: at(0.5)?, p99: at(0.99)?, max: at(1.0)? })
    }
}
