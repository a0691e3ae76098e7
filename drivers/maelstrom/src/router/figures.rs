//! What people tune their nodes against, and what the challenges want.

use std::time::Duration;

use base::units::show_duration;

use super::freshness::Lateness;

/// How many messages there were.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Tally {
    /// Between nodes.
    pub nodes: u64,
    /// Between nodes and services.
    pub services: u64,
    /// Between nodes and clients.
    pub clients: u64,
}

impl Tally {
    /// In words, after so many operations.
    pub(super) fn told(&self, operations: u64) -> String {
        let Tally { nodes, services, clients } = *self;
        let all = nodes + services + clients;
        let asked =
            if services > 0 { format!(", {:.1} with services", each(services, operations)) } else { String::new() };
        let (nodes, each_of_all) = (each(nodes, operations), each(all, operations));
        format!(
            "messages for each operation: {nodes:.1} between nodes{asked}, {each_of_all:.1} in all ({all} messages)"
        )
    }
}

fn each(count: u64, operations: u64) -> f64 {
    count as f64 / operations.max(1) as f64
}

impl Lateness {
    pub(super) fn told(&self) -> String {
        let [median, p99, most] = [self.median, self.p99, self.most].map(show_duration);
        format!("time until every node had a value: median {median}, 99 % {p99}, all {most}")
    }
}

/// What a challenge of efficient broadcast wants, with 25 nodes that are 100 ms apart.
struct Target {
    challenge: &'static str,
    messages: f64,
    median: Duration,
    most: Duration,
}

const TARGETS: [Target; 2] = [
    Target { challenge: "3d", messages: 30.0, median: Duration::from_millis(400), most: Duration::from_millis(600) },
    Target { challenge: "3e", messages: 20.0, median: Duration::from_secs(1), most: Duration::from_secs(2) },
];

/// Which of them are met.
pub(super) fn challenges(tally: &Tally, operations: u64, lateness: &Lateness) -> impl Iterator<Item = String> {
    let (messages, lateness) = (each(tally.nodes, operations), *lateness);
    TARGETS.iter().map(move |target| {
        let met = messages < target.messages && lateness.median < target.median && lateness.most < target.most;
        format!(
            "challenge {}: {} (less than {} messages, median {}, all {})",
            target.challenge,
            if met { "met" } else { "not met" },
            target.messages,
            show_duration(target.median),
            show_duration(target.most)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_challenge_is_met_only_if_all_its_targets_are() {
        let told = |nodes, most| {
            let lateness = Lateness { median: Duration::from_millis(300), p99: most, most };
            let tally = Tally { nodes, ..Tally::default() };
            challenges(&tally, 100, &lateness).map(|text| text.contains(": met")).collect::<Vec<_>>()
        };
        assert_eq!(told(2_500, Duration::from_millis(500)), [true, false]);
        assert_eq!(told(1_500, Duration::from_millis(700)), [false, true]);
        assert_eq!(told(1_500, Duration::from_millis(500)), [true, true]);
    }
}
