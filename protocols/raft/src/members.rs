//! Cluster configurations and their quorums (dissertation §4).
//!
//! A change of one server takes effect directly, because any majority of the old members overlaps
//! any majority of the new ones. A change of several goes through a *joint* configuration in which
//! majorities of both must agree (§4.3). New servers start as *learners*, which receive the log but
//! do not vote until they have nearly caught up (§4.2.1); a lagging voter would be as bad as a dead
//! one.

use base::{NodeId, NodeSet};

/// The members of a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Members {
    /// The voters.
    pub voters: NodeSet,
    /// The voters of the old configuration, whose majority is still required. It is empty outside a
    /// joint configuration.
    pub outgoing: NodeSet,
    /// The learners, which receive the log but do not vote.
    pub learners: NodeSet,
}

/// The encoded size of a configuration in an entry or a snapshot.
pub const MEMBERS_BYTES: usize = 24;

impl Members {
    /// A configuration with these voters and no learners.
    pub fn from_voters(voters: NodeSet) -> Self {
        Members { voters, ..Members::default() }
    }

    /// Whether this is a joint configuration.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// All servers that receive the log.
    pub fn all(&self) -> NodeSet {
        self.voters.or(self.outgoing).or(self.learners)
    }

    /// Whether a server may campaign and is counted.
    pub fn is_voter(&self, node: NodeId) -> bool {
        self.voters.or(self.outgoing).contains(node)
    }

    /// Whether `nodes` is a majority; in a joint configuration, of both the old and the new voters.
    pub fn has_quorum(&self, nodes: NodeSet) -> bool {
        let majority = |half: NodeSet| half.and(nodes).count() > half.count() / 2;
        majority(self.voters) && (self.outgoing.is_empty() || majority(self.outgoing))
    }

    /// The highest value that a quorum has reached.
    pub fn quorum_value(&self, value: impl Fn(NodeId) -> u64) -> u64 {
        let new = majority_value(self.voters, &value);
        if self.outgoing.is_empty() { new } else { new.min(majority_value(self.outgoing, &value)) }
    }

    /// The next configuration towards `target`: `target` itself if one server changes, otherwise a
    /// joint configuration.
    pub fn towards(&self, target: NodeSet) -> Members {
        let changes = target.without(self.voters).or(self.voters.without(target)).count();
        let outgoing = if changes > 1 { self.voters } else { NodeSet::EMPTY };
        Members { voters: target, outgoing, learners: self.learners.without(target) }
    }

    /// The configuration that follows this joint one, without the old voters.
    pub fn leave_joint(&self) -> Members {
        Members { outgoing: NodeSet::EMPTY, ..*self }
    }

    /// Encodes the configuration.
    pub fn encode(&self) -> [u8; MEMBERS_BYTES] {
        let mut bytes = [0; MEMBERS_BYTES];
        for (word, set) in bytes.chunks_exact_mut(8).zip([self.voters, self.outgoing, self.learners]) {
            word.copy_from_slice(&set.0.to_le_bytes());
        }
        bytes
    }

    /// Decodes a configuration. It must have a voter, and no learner may be a voter.
    pub fn decode(bytes: &[u8]) -> Option<Members> {
        let bytes: &[u8; MEMBERS_BYTES] = bytes.try_into().ok()?;
        let mut sets = bytes.chunks_exact(8).map(|word| NodeSet(u64::from_le_bytes(word.try_into().expect("8 bytes"))));
        let voters = sets.next()?;
        let outgoing = sets.next()?;
        let learners = sets.next()?;
        let valid = !voters.is_empty() && voters.or(outgoing).and(learners).is_empty();
        valid.then_some(Members { voters, outgoing, learners })
    }
}

impl std::fmt::Display for Members {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.voters)?;
        if self.is_joint() {
            write!(f, ", before {}", self.outgoing)?;
        }
        if !self.learners.is_empty() {
            write!(f, ", learning {}", self.learners)?;
        }
        Ok(())
    }
}

/// The highest value that a majority of `nodes` has reached.
fn majority_value(nodes: NodeSet, value: &impl Fn(NodeId) -> u64) -> u64 {
    let has_majority = |minimum: u64| nodes.iter().filter(|node| value(*node) >= minimum).count() > nodes.count() / 2;
    let values = nodes.iter().map(value);
    values.fold(0, |best, reached| if reached > best && has_majority(reached) { reached } else { best })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(text: &str) -> NodeSet {
        text.parse().unwrap()
    }

    #[test]
    fn a_quorum_has_what_its_slowest_member_has() {
        let reached = |values: &'static [u64]| move |node: NodeId| values[node.index()];
        let members = |count| Members::from_voters(NodeSet::first(count));
        assert_eq!(members(3).quorum_value(reached(&[5, 3, 4])), 4);
        assert_eq!(members(5).quorum_value(reached(&[5, 0, 0, 7, 6])), 5);
        assert_eq!(members(4).quorum_value(reached(&[5, 4, 3, 2])), 3);
        assert_eq!(members(1).quorum_value(reached(&[9])), 9);
        let joint = Members { outgoing: set("n3 n4 n5"), ..members(3) };
        assert_eq!(joint.quorum_value(reached(&[9, 9, 1, 3, 2])), 2);
    }

    #[test]
    fn in_a_joint_step_both_halves_must_agree() {
        let joint = Members::from_voters(set("n1 n2 n3")).towards(set("n3 n4 n5"));
        assert_eq!(joint.to_string(), "n3 n4 n5, before n1 n2 n3");
        assert!(!joint.has_quorum(set("n1 n2 n3")) && !joint.has_quorum(set("n4 n5")));
        assert!(joint.has_quorum(set("n1 n3 n4")));
        assert_eq!(joint.leave_joint(), Members::from_voters(set("n3 n4 n5")));
    }

    #[test]
    fn one_server_is_changed_at_once_and_a_learner_becomes_a_voter() {
        let before = Members { learners: set("n4 n5"), ..Members::from_voters(set("n1 n2 n3")) };
        let after = before.towards(set("n1 n2 n3 n4"));
        assert_eq!(after.to_string(), "n1 n2 n3 n4, learning n5");
        assert!(after.all().contains(NodeId(4)) && !after.is_voter(NodeId(4)));
        assert_eq!(Members::decode(&after.encode()), Some(after));
        assert_eq!(Members::decode(&[0; MEMBERS_BYTES]), None, "nobody votes");
        assert_eq!(Members::decode(&Members { learners: set("n1"), ..after }.encode()), None, "a voter learns");
    }
}
