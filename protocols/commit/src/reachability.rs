//! Tracks which servers are unresponsive. A transaction that needs one of them is rejected
//! immediately, so that it does not hold locks elsewhere in vain.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{NodeId, Time};

/// The servers that have sent nothing since they were asked for a vote.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Reachability {
    /// When each was first and last asked.
    unanswered: BTreeMap<NodeId, (Time, Time)>,
}

impl Reachability {
    pub(crate) fn asked(&mut self, node: NodeId, now: Time) {
        self.unanswered.entry(node).or_insert((now, now)).1 = now;
    }

    /// Something came from it, whatever it was.
    pub(crate) fn heard(&mut self, node: NodeId) {
        self.unanswered.remove(&node);
    }

    /// The connection to it broke.
    pub(crate) fn lost(&mut self, node: NodeId, now: Time) {
        self.unanswered.insert(node, (Time::ZERO, now));
    }

    /// Whether it has been silent for so long.
    pub(crate) fn is_silent(&self, node: NodeId, now: Time, silence: Duration) -> bool {
        self.unanswered.get(&node).is_some_and(|(since, _)| now.since(*since) >= silence)
    }

    /// Whether it is worth asking: it answers, or it was not tried for a while.
    pub(crate) fn is_worth_asking(&self, node: NodeId, now: Time, (silence, repeat): (Duration, Duration)) -> bool {
        !self.is_silent(node, now, silence)
            || self.unanswered.get(&node).is_none_or(|(_, asked)| now.since(*asked) >= repeat)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_silent_is_tried_now_and_then() {
        let ms = |millis| Time::ZERO + Duration::from_millis(millis);
        let (mut reach, node) = (Reachability::default(), NodeId(1));
        let limits = (Duration::from_millis(100), Duration::from_millis(20));
        reach.asked(node, ms(1_000));
        reach.asked(node, ms(1_090));
        assert!(reach.is_worth_asking(node, ms(1_099), limits));
        assert!(!reach.is_worth_asking(node, ms(1_100), limits) && reach.is_silent(node, ms(1_100), limits.0));
        assert!(reach.is_worth_asking(node, ms(1_110), limits), "once more");
        reach.heard(node);
        assert!(reach.is_worth_asking(node, ms(2_000), limits));
        reach.lost(node, ms(2_000));
        assert!(!reach.is_worth_asking(node, ms(2_001), limits));
    }
}
