//! Detects when the replicas of a set or counter have converged, so that a real-time run can start
//! its final reads early. The verdict comes from those reads alone.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::maelstrom::MaelstromWorkload;

/// The additions of clients, and each node's last reply to a probe.
#[derive(Default)]
pub(super) struct ConvergenceTracker {
    /// Elements or deltas that were acknowledged.
    added: Vec<i64>,
    /// Additions without an acknowledgement: they may still take effect.
    unacknowledged: u64,
    /// By node: its elements, or its sum as the only element.
    states: BTreeMap<usize, BTreeSet<i64>>,
}

impl ConvergenceTracker {
    /// Whether a workload is eventually consistent, with a `read` of the whole state.
    pub(super) fn applies_to(workload: MaelstromWorkload) -> bool {
        matches!(
            workload,
            MaelstromWorkload::Broadcast
                | MaelstromWorkload::GSet
                | MaelstromWorkload::GCounter
                | MaelstromWorkload::PnCounter
        )
    }

    pub(super) fn sent(&mut self, request: &Value) {
        self.unacknowledged += u64::from(addition(request).is_some());
    }

    pub(super) fn on_reply(&mut self, request: &Value, reply: &Value) {
        if let Some(added) = addition(request).filter(|_| reply["type"] != "error") {
            self.added.push(added);
            self.unacknowledged -= 1;
        }
    }

    /// A node has answered a probe.
    pub(super) fn probed(&mut self, node: usize, reply: &Value) {
        let Some(state) = reply.get("messages").or(reply.get("value")) else { return };
        let items = state.as_array().map_or(std::slice::from_ref(state), Vec::as_slice);
        self.states.insert(node, items.iter().filter_map(Value::as_i64).collect());
    }

    /// Whether all nodes show exactly what was added, and nothing more can arrive.
    pub(super) fn is_reached(&self, workload: MaelstromWorkload, nodes: usize) -> bool {
        let expected: BTreeSet<i64> = match workload {
            MaelstromWorkload::GCounter | MaelstromWorkload::PnCounter => {
                [self.added.iter().fold(0, |sum: i64, delta| sum.wrapping_add(*delta))].into()
            }
            _ => self.added.iter().copied().collect(),
        };
        self.unacknowledged == 0 && self.states.len() == nodes && self.states.values().all(|states| *states == expected)
    }
}

fn addition(request: &Value) -> Option<i64> {
    ["message", "element", "delta"].into_iter().find_map(|name| request[name].as_i64())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn replicas_have_converged_when_all_show_every_addition() {
        let mut convergence = ConvergenceTracker::default();
        for add in [2, 3].map(|delta| json!({ "type": "add", "delta": delta })) {
            convergence.sent(&add);
            convergence.on_reply(&add, &json!({ "type": "add_ok" }));
        }
        let mut reached = |node, sum: i64| {
            convergence.probed(node, &json!({ "value": sum }));
            convergence.is_reached(MaelstromWorkload::GCounter, 2)
        };
        assert_eq!([reached(0, 5), reached(1, 2), reached(1, 5)], [false, false, true]);
        convergence.sent(&json!({ "type": "add", "delta": 1 }));
        assert!(!convergence.is_reached(MaelstromWorkload::GCounter, 2), "the last addition may still take effect");
    }
}
