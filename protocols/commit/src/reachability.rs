//! Tracks which servers are unresponsive. A transaction that needs one of them is rejected
//! immediately, so that it does not hold locks elsewhere in vain.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{NodeId, Time};

/// The servers that have sent nothing since they were asked for a vote.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Reachability {
    /// For each server, when the first and the last unanswered request were sent.
    unanswered: BTreeMap<NodeId, (Time, Time)>,
}

impl Reachability {
    pub(crate) fn on_request_sent(&mut self, node: NodeId, now: Time) {
        self.unanswered.entry(node).or_insert((now, now)).1 = now;
    }

    /// Marks the server as responsive, because a message arrived from it.
    pub(crate) fn on_message(&mut self, node: NodeId) {
        self.unanswered.remove(&node);
    }

    /// Marks the server as unresponsive, because the connection to it broke.
    pub(crate) fn lost(&mut self, node: NodeId, now: Time) {
        self.unanswered.insert(node, (Time::ZERO, now));
    }

    /// Whether it has been silent for `silence`.
    pub(crate) fn is_silent(&self, node: NodeId, now: Time, silence: Duration) -> bool {
        self.unanswered.get(&node).is_some_and(|(since, _)| now.since(*since) >= silence)
    }

    /// Whether it is responsive, or due for another try.
    pub(crate) fn should_contact(&self, node: NodeId, now: Time, (silence, repeat): (Duration, Duration)) -> bool {
        !self.is_silent(node, now, silence)
            || self.unanswered.get(&node).is_none_or(|(_, last_sent)| now.since(*last_sent) >= repeat)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_server_is_retried_periodically() {
        let ms = |millis| Time::ZERO + Duration::from_millis(millis);
        let mut reachability = Reachability::default();
        let node = NodeId(1);
        let limits = (Duration::from_millis(100), Duration::from_millis(20));
        reachability.on_request_sent(node, ms(1_000));
        reachability.on_request_sent(node, ms(1_090));
        assert!(reachability.should_contact(node, ms(1_099), limits));
        assert!(
            !reachability.should_contact(node, ms(1_100), limits) && reachability.is_silent(node, ms(1_100), limits.0)
        );
        assert!(reachability.should_contact(node, ms(1_110), limits), "once more");
        reachability.on_message(node);
        assert!(reachability.should_contact(node, ms(2_000), limits));
        reachability.lost(node, ms(2_000));
        assert!(!reachability.should_contact(node, ms(2_001), limits));
    }
}
