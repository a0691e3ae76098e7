//! A member's view of the cluster: the status of every node, and a digest for comparing views.

use base::{NodeId, mix};

use crate::status::MemberStatus;

/// The status of every configured node.
#[derive(Clone, Debug)]
pub struct View {
    all: Vec<MemberStatus>,
    /// The sum of the entries' hashes, which is updated incrementally.
    digest: u64,
    /// How many are members.
    members: usize,
}

impl View {
    /// A view in which all nodes have the same status.
    pub(crate) fn new(nodes: usize, status: MemberStatus) -> Self {
        let digest = NodeId::all(nodes).fold(0, |sum: u64, node| sum.wrapping_add(entry_hash(node, status)));
        View { all: vec![status; nodes], digest, members: if status.is_member() { nodes } else { 0 } }
    }

    /// The status of a node.
    pub fn get(&self, node: NodeId) -> MemberStatus {
        self.all.get(node.index()).copied().unwrap_or_default()
    }

    /// How many are members: alive or suspect.
    pub fn members(&self) -> usize {
        self.members
    }

    /// A number that is equal for equal views.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// The status of every node, in order.
    pub fn all(&self) -> &[MemberStatus] {
        &self.all
    }

    pub(crate) fn set(&mut self, node: NodeId, after: MemberStatus) {
        let before = std::mem::replace(&mut self.all[node.index()], after);
        self.members = self.members + usize::from(after.is_member()) - usize::from(before.is_member());
        self.digest = self.digest.wrapping_add(entry_hash(node, after)).wrapping_sub(entry_hash(node, before));
    }
}

fn entry_hash(node: NodeId, status: MemberStatus) -> u64 {
    if status == MemberStatus::UNKNOWN { 0 } else { mix(u64::from(node.0), status.word()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::Condition;

    #[test]
    fn equal_views_have_equal_digests_whatever_led_there() {
        let alive = MemberStatus::new(1, Condition::Alive);
        let mut joined = View::new(3, alive);
        let mut grown = View::new(3, MemberStatus::UNKNOWN);
        NodeId::all(3).for_each(|node| grown.set(node, alive));
        assert_eq!((joined.digest(), joined.members()), (grown.digest(), 3));
        joined.set(NodeId(1), alive.with_condition(Condition::Dead));
        assert_ne!(joined.digest(), grown.digest());
        assert_eq!(joined.members(), 2);
    }
}
