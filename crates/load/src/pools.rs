//! Balances requests within pools of nodes. The nodes of a pool can do each other's work, and those of
//! different pools cannot. So each pool gets a fixed share, however slow or broken it is.

use std::time::Duration;

use balance::{Balancer, RequestInfo, Rule};
use base::{NodeId, Seed, Time};

use crate::shard::Shard;

pub(crate) struct PoolBalancer {
    rule: Rule,
    seed: Seed,
    pools: Vec<NodePool>,
    /// By node: the index of its pool, and its index in there.
    members: Vec<(usize, usize)>,
    /// Goes round the nodes. The pool of that node gets the next request.
    turn: usize,
}

struct NodePool {
    nodes: Vec<NodeId>,
    balancer: Balancer,
}

impl PoolBalancer {
    /// All nodes are in one pool. Parallel engines begin their rounds at different nodes.
    pub(crate) fn new(rule: Rule, nodes: usize, seed: Seed, shard: Shard) -> PoolBalancer {
        let mut balancer =
            PoolBalancer { rule, seed, pools: Vec::new(), members: Vec::new(), turn: shard.first as usize };
        balancer.divide(&vec![0; nodes]);
        balancer
    }

    /// `labels` has one entry for each node. Nodes with the same label form a pool.
    pub(crate) fn divide(&mut self, labels: &[usize]) {
        self.pools.clear();
        self.members = vec![(0, 0); labels.len()];
        for label in std::collections::BTreeSet::from_iter(labels) {
            let nodes = Vec::from_iter(NodeId::all(labels.len()).filter(|node| labels[node.index()] == *label));
            for (index, node) in nodes.iter().enumerate() {
                self.members[node.index()] = (self.pools.len(), index);
            }
            let balancer = Balancer::new(self.rule, nodes.len(), self.seed);
            self.pools.push(NodePool { nodes, balancer });
        }
    }

    /// The request counts as open until [`done`](Self::done).
    pub(crate) fn choose(&mut self, request: RequestInfo) -> NodeId {
        let (pool, _) = self.members[self.turn % self.members.len()];
        self.turn += 1;
        let pool = &mut self.pools[pool];
        pool.nodes[pool.balancer.choose(request)]
    }

    /// Records the end of a request, with its latency if it succeeded.
    pub(crate) fn done(&mut self, node: NodeId, now: Time, latency: Option<Duration>) {
        let (pool, index) = self.members[node.index()];
        self.pools[pool].balancer.done(index, now, latency);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of 300 requests each node gets, if the last one fails them all.
    fn shares(rule: Rule, labels: &[usize]) -> Vec<usize> {
        let mut balancer = PoolBalancer::new(rule, labels.len(), Seed(1), Shard::WHOLE);
        balancer.divide(labels);
        let mut counts = vec![0; labels.len()];
        for client in 0..300 {
            let node = balancer.choose(RequestInfo { now: Time::ZERO, client, key: client.into() });
            counts[node.index()] += 1;
            let is_broken = node.index() == labels.len() - 1;
            balancer.done(node, Time::ZERO, (!is_broken).then_some(Duration::from_millis(1)));
        }
        counts
    }

    #[test]
    fn a_broken_pool_keeps_its_share_under_every_rule() {
        for (name, rule) in Rule::NAMES {
            let counts = shares(*rule, &[7, 7, 2]);
            assert_eq!((counts[0] + counts[1], counts[2]), (200, 100), "{name}");
        }
    }

    #[test]
    fn a_broken_node_is_spared_only_in_favor_of_its_own_pool() {
        assert_eq!(shares(Rule::RoundRobin, &[0, 1, 1]), [100, 197, 3]);
    }
}
