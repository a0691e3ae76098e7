//! How late replicas are: from when an element was acknowledged until nobody read without it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::Time;
use serde_json::Value;

/// Elements, and how late the last read without each of them began.
#[derive(Default)]
pub(super) struct Freshness {
    /// When each was acknowledged, and how long after that somebody missed it.
    elements: BTreeMap<String, (Time, Duration)>,
}

/// What people tune against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lateness {
    /// Half of the elements were everywhere so soon.
    pub median: Duration,
    /// All but one of a hundred.
    pub p99: Duration,
    /// All.
    pub most: Duration,
}

impl Freshness {
    /// A client has got a reply to what it asked at `began`.
    pub(super) fn answered(&mut self, now: Time, began: Time, asked: &Value, reply: &Value) {
        match reply["type"].as_str() {
            Some("broadcast_ok" | "add_ok") => {
                let element = ["message", "element"].into_iter().find_map(|name| asked.get(name));
                self.elements.entry(element.map(Value::to_string).unwrap_or_default()).or_insert((now, Duration::ZERO));
            }
            Some("read_ok") => {
                let found = ["messages", "value"].into_iter().find_map(|name| reply[name].as_array());
                let found: BTreeSet<String> = found.into_iter().flatten().map(Value::to_string).collect();
                for (element, (known, late)) in &mut self.elements {
                    if *known < began && !found.contains(element) {
                        *late = (*late).max(began.since(*known));
                    }
                }
            }
            _ => {}
        }
    }

    /// None if nothing was added.
    pub(super) fn lateness(&self) -> Option<Lateness> {
        let mut all: Vec<Duration> = self.elements.values().map(|(_, late)| *late).collect();
        all.sort_unstable();
        let at = |part: f64| all.get(((part * all.len() as f64).ceil() as usize).max(1) - 1).copied();
        Some(Lateness { median: at(0.5)?, p99: at(0.99)?, most: at(1.0)? })
    }
}
