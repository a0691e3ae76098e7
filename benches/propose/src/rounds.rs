//! A minimal runtime for libraries without one: three replicas, the first of which leads, and the
//! queue of messages between them.

use crate::workload::{Digest, System, Workload, value};

/// A replica.
pub trait Node {
    type Message;

    /// Submits a value for replication.
    fn propose(&mut self, value: Vec<u8>);

    /// Handles a message from another replica.
    fn receive(&mut self, message: Self::Message);

    /// Processes the round's input, and passes each outgoing message to `send` with its receiver.
    fn end_round(&mut self, send: impl FnMut(usize, Self::Message));

    /// Advances the replica's clock. Not called during the measurement.
    fn tick(&mut self);

    fn is_leader(&self) -> bool;

    fn digest(&self) -> Digest;
}

pub struct RoundCluster<N: Node> {
    nodes: [N; 3],
    /// For each node, whether it has had input since its last `end_round`.
    dirty: [bool; 3],
    /// The messages for the next round, each with the index of its receiver.
    queue: Vec<(usize, N::Message)>,
    /// A spare buffer that is swapped with `queue`, so that rounds do not allocate.
    delivered: Vec<(usize, N::Message)>,
}

impl<N: Node> RoundCluster<N> {
    /// Ticks all nodes until the first one is the leader.
    pub fn new(nodes: [N; 3]) -> Self {
        let mut cluster = RoundCluster { nodes, dirty: [true; 3], queue: Vec::new(), delivered: Vec::new() };
        while !cluster.nodes[0].is_leader() {
            cluster.tick();
        }
        cluster
    }

    fn tick(&mut self) {
        self.nodes.iter_mut().for_each(N::tick);
        self.dirty = [true; 3];
        self.round();
        while !self.queue.is_empty() {
            self.round();
        }
    }

    fn round(&mut self) {
        self.end_rounds();
        let mut delivered = std::mem::replace(&mut self.queue, std::mem::take(&mut self.delivered));
        for (to, message) in delivered.drain(..) {
            self.dirty[to] = true;
            self.nodes[to].receive(message);
        }
        self.delivered = delivered;
        self.end_rounds();
    }

    fn end_rounds(&mut self) {
        for (node, dirty) in self.nodes.iter_mut().zip(&mut self.dirty) {
            if std::mem::take(dirty) {
                node.end_round(|to, message| self.queue.push((to, message)));
            }
        }
    }
}

impl<N: Node> System for RoundCluster<N> {
    async fn run(&mut self, workload: Workload, count: u64) {
        let mut applied = self.nodes[0].digest().applied;
        let (mut proposed, end) = (applied, applied + count);
        while applied < end {
            while proposed < applied + workload.clients {
                proposed += 1;
                self.dirty[0] = true;
                self.nodes[0].propose(value(proposed, workload.size));
            }
            self.round();
            applied = self.nodes[0].digest().applied;
        }
    }

    async fn settle(&mut self) -> [Digest; 3] {
        self.tick();
        [0, 1, 2].map(|node| self.nodes[node].digest())
    }
}
