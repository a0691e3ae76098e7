//! The positions of nodes and keys on the hash ring of size 2^64, which all members compute alike.

use balance::hashing::{Member, Ring};
use base::{NodeId, mix};

/// Keeps the positions of keys independent of those of nodes.
const KEY_SALT: u64 = 0x6b65_7973;

/// The members of a cluster in ring order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Circle {
    /// The position of each node.
    positions: Vec<u64>,
    /// The nodes in clockwise order, twice, so that the successors of any position form a slice.
    order: Vec<NodeId>,
}

impl Circle {
    /// The ring of `nodes` nodes: consistent hashing with one point each.
    pub fn new(nodes: usize) -> Self {
        let members: Vec<Member> = (0..nodes as u64).map(Member::new).collect();
        let ring =
            Ring::new(balance::hashing::Settings { points: 1, ..balance::hashing::Settings::default() }, &members);
        let mut positions = vec![0; nodes];
        let mut order = Vec::with_capacity(2 * nodes);
        for (position, id) in ring.points() {
            positions[id as usize] = position;
            order.push(NodeId(id as u16));
        }
        order.extend_from_within(..);
        Circle { positions, order }
    }

    /// How many nodes there are.
    pub fn nodes(&self) -> usize {
        self.positions.len()
    }

    /// The position of a node.
    pub fn position(&self, node: NodeId) -> u64 {
        self.positions[node.index()]
    }

    /// The position of a key.
    pub fn key_position(key: u32) -> u64 {
        mix(KEY_SALT, u64::from(key))
    }

    /// The first `count` nodes clockwise from a position, or all if there are fewer.
    pub fn clockwise_from(&self, position: u64, count: usize) -> &[NodeId] {
        let nodes = self.nodes();
        let first = self.order[..nodes].partition_point(|node| self.position(*node) < position) % nodes;
        &self.order[first..first + count.min(nodes)]
    }

    /// Whether `node` lies strictly between `from` and `to`, clockwise. From a node to itself is
    /// the whole ring.
    pub fn is_between(&self, from: NodeId, node: NodeId, to: NodeId) -> bool {
        node != to && in_interval(self.position(from), self.position(node), self.position(to))
    }
}

/// Whether `position` is in the clockwise interval (`from`, `to`].
pub fn in_interval(from: u64, position: u64, to: u64) -> bool {
    position.wrapping_sub(from).wrapping_sub(1) <= to.wrapping_sub(from).wrapping_sub(1)
}

#[cfg(test)]
mod tests {
    use balance::hashing::Placement;

    use super::*;

    #[test]
    fn nodes_have_the_keys_that_consistent_hashing_gives_them() {
        let members: Vec<Member> = (0..7).map(Member::new).collect();
        let ring =
            Ring::new(balance::hashing::Settings { points: 1, ..balance::hashing::Settings::default() }, &members);
        let circle = Circle::new(7);
        for key in 0..500 {
            let position = Circle::key_position(key);
            let theirs: Vec<NodeId> = ring.owners(position, 3).into_iter().map(|id| NodeId(id as u16)).collect();
            assert_eq!(circle.clockwise_from(position, 3), theirs, "key {key}");
        }
        assert_eq!(circle.clockwise_from(0, 99).len(), 7);
    }

    #[test]
    fn intervals_wrap_around() {
        assert!(in_interval(10, 20, 20) && !in_interval(10, 10, 20) && !in_interval(10, 21, 20));
        assert!(in_interval(u64::MAX - 5, 3, 10) && !in_interval(u64::MAX - 5, 11, 10));
        assert!(in_interval(7, 7, 7) && in_interval(7, 8, 7), "the whole circle");
        let circle = Circle::new(3);
        let [a, b, c] = circle.clockwise_from(0, 3) else { panic!("there are three") };
        assert!(circle.is_between(*a, *b, *c) && !circle.is_between(*a, *c, *b));
        assert!(circle.is_between(*a, *b, *a) && !circle.is_between(*a, *a, *a));
    }
}
