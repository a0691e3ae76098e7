//! Formats the statistics that people tune Maelstrom nodes for, messages per operation and stable
//! latency, and compares them with the targets of the Gossip Glomers challenges.

use std::time::Duration;

use base::units::show_duration;

use super::stable_latency::StableLatency;

/// The number of messages, by kind of link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct MessageCounts {
    /// Between nodes.
    pub nodes: u64,
    /// Between nodes and services.
    pub services: u64,
    /// Between nodes and clients.
    pub clients: u64,
}

impl MessageCounts {
    /// A note about the messages per operation.
    pub(super) fn describe(&self, operations: u64) -> String {
        let MessageCounts { nodes, services, clients } = *self;
        let all = nodes + services + clients;
        let with_services = if services > 0 {
            format!(", {:.1} with services", per_operation(services, operations))
        } else {
            String::new()
        };
        let nodes = per_operation(nodes, operations);
        let total_per_operation = per_operation(all, operations);
        format!(
            "messages for each operation: {nodes:.1} between nodes{with_services}, {total_per_operation:.1} in all ({all} messages)"
        )
    }
}

fn per_operation(count: u64, operations: u64) -> f64 {
    count as f64 / operations.max(1) as f64
}

impl StableLatency {
    pub(super) fn describe(&self) -> String {
        let [median, p99, max] = [self.median, self.p99, self.max].map(show_duration);
        format!("time until every node had a value: median {median}, 99 % {p99}, all {max}")
    }
}

/// The targets of an efficient-broadcast challenge, for 25 nodes with 100 ms of latency.
struct ChallengeTarget {
    challenge: &'static str,
    messages: f64,
    median: Duration,
    max: Duration,
}

const TARGETS: [ChallengeTarget; 2] = [
    ChallengeTarget {
        challenge: "3d",
        messages: 30.0,
        median: Duration::from_millis(400),
        max: Duration::from_millis(600),
    },
    ChallengeTarget { challenge: "3e", messages: 20.0, median: Duration::from_secs(1), max: Duration::from_secs(2) },
];

/// A line for each challenge that says whether it is met.
pub(super) fn challenges(
    message_counts: &MessageCounts,
    operations: u64,
    latencies: &StableLatency,
) -> impl Iterator<Item = String> {
    let messages = per_operation(message_counts.nodes, operations);
    let latencies = *latencies;
    TARGETS.iter().map(move |target| {
        let met = messages < target.messages && latencies.median < target.median && latencies.max < target.max;
        format!(
            "challenge {}: {} (less than {} messages, median {}, all {})",
            target.challenge,
            if met { "met" } else { "not met" },
            target.messages,
            show_duration(target.median),
            show_duration(target.max)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_challenge_is_met_only_if_all_its_targets_are() {
        let met = |nodes, max| {
            let latencies = StableLatency { median: Duration::from_millis(300), p99: max, max };
            let message_counts = MessageCounts { nodes, ..MessageCounts::default() };
            challenges(&message_counts, 100, &latencies).map(|text| text.contains(": met")).collect::<Vec<_>>()
        };
        assert_eq!(met(2_500, Duration::from_millis(500)), [true, false]);
        assert_eq!(met(1_500, Duration::from_millis(700)), [false, true]);
        assert_eq!(met(1_500, Duration::from_millis(500)), [true, true]);
    }
}
