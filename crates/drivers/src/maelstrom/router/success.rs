//! Counts the requests that succeeded. As in Maelstrom, every type of request must succeed at least
//! once, and availability is the share of successes among the requests that were sent.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::maelstrom::MaelstromWorkload;

/// Fewer failures than this prove nothing, since one fault may have caused them all.
const MIN_REQUESTS: u64 = 5;

/// Counts by type of request, then by node.
#[derive(Default)]
pub(super) struct SuccessCounts(BTreeMap<String, BTreeMap<usize, RequestCounts>>);

#[derive(Clone, Copy, Default)]
struct RequestCounts {
    sent: u64,
    succeeded: u64,
}

impl SuccessCounts {
    pub(super) fn sent(&mut self, node: usize, request: &Value) {
        self.counts(node, request).sent += 1;
    }

    /// Records a reply that arrived before the timeout, for a request to this node.
    pub(super) fn on_reply(&mut self, workload: MaelstromWorkload, node: usize, request: &Value, reply: &Value) {
        // A missing key or a failed precondition counts as a success.
        let code = reply["code"].as_i64().or(reply["error"].as_i64());
        let is_result =
            matches!((request["type"].as_str(), code), (Some("read"), Some(20)) | (Some("cas"), Some(20 | 22)));
        self.counts(node, request).succeeded +=
            u64::from(reply["type"] != "error" || (workload == MaelstromWorkload::LinKv && is_result));
    }

    fn counts(&mut self, node: usize, request: &Value) -> &mut RequestCounts {
        let name = request["type"].as_str().unwrap_or_default();
        self.0.entry(name.to_string()).or_default().entry(node).or_default()
    }

    /// The request types that never succeeded, as phrases that follow a node's name.
    pub(super) fn missing(&self) -> impl Iterator<Item = (usize, String)> + '_ {
        self.0.iter().filter_map(|(name, by_node)| {
            let RequestCounts { sent, succeeded } = total(by_node.values());
            let text = format!("never answered `{name}` with `{name}_ok`, nor did any other node, in {sent} requests");
            (succeeded == 0 && sent >= MIN_REQUESTS).then_some((*by_node.keys().next()?, text))
        })
    }

    /// The share of requests that succeeded, in words.
    pub(super) fn availability(&self) -> String {
        let RequestCounts { sent, succeeded } = self.all();
        format!("{succeeded} of {sent} requests succeeded")
    }

    /// If availability is below `required`, the node with the most failures and a phrase that
    /// follows its name.
    pub(super) fn below(&self, required: f64) -> Option<(usize, String)> {
        let RequestCounts { sent, succeeded } = self.all();
        if sent == 0 || succeeded as f64 / sent as f64 >= required {
            return None;
        }
        let mut failures = BTreeMap::<usize, u64>::new();
        for (node, counts) in self.0.values().flatten() {
            *failures.entry(*node).or_default() += counts.sent - counts.succeeded;
        }
        let (node, failed) = failures.into_iter().max_by_key(|(_, failed)| *failed)?;
        let all = self.availability();
        let percent = (required * 1e8).round() / 1e6;
        Some((node, format!("failed {failed} of its requests: in all {all}, and availability must be {percent} %")))
    }

    fn all(&self) -> RequestCounts {
        total(self.0.values().flat_map(BTreeMap::values))
    }
}

fn total<'a>(counts: impl Iterator<Item = &'a RequestCounts>) -> RequestCounts {
    counts.fold(RequestCounts::default(), |sum, counts| RequestCounts {
        sent: sum.sent + counts.sent,
        succeeded: sum.succeeded + counts.succeeded,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Five reads on node 1 that end with this error, and five additions on node 0 that succeed.
    fn reads_fail(workload: MaelstromWorkload, code: i64) -> SuccessCounts {
        let mut success = SuccessCounts::default();
        let [read, add] = ["read", "add"].map(|name| json!({ "type": name }));
        for _ in 0..MIN_REQUESTS {
            success.sent(1, &read);
            success.sent(0, &add);
            success.on_reply(workload, 1, &read, &json!({ "type": "error", "code": code }));
            success.on_reply(workload, 0, &add, &json!({ "type": "add_ok" }));
        }
        success
    }

    #[test]
    fn a_request_that_never_succeeds_is_reported() {
        let missing: Vec<(usize, String)> = reads_fail(MaelstromWorkload::GSet, 20).missing().collect();
        assert_eq!(
            missing,
            [(1, "never answered `read` with `read_ok`, nor did any other node, in 5 requests".into())]
        );
        assert_eq!(reads_fail(MaelstromWorkload::LinKv, 20).missing().count(), 0, "a register may be missing");
    }

    #[test]
    fn aborts_lower_availability() {
        let success = reads_fail(MaelstromWorkload::LinKv, 30);
        assert_eq!(success.below(0.5), None);
        let text = "failed 5 of its requests: in all 5 of 10 requests succeeded, and availability must be 51 %";
        assert_eq!(success.below(0.51), Some((1, text.into())));
    }
}
