//! The invariants of the Chord ring and the convergence of replicas. The simulator checks them with
//! global knowledge of which nodes are alive.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::{Fingerprint, NodeId, Time};
use proto::Oracle;

use crate::circle::Circle;
use crate::server::Server;
use crate::settings::Settings;

/// All oracles, for a cluster with these settings.
pub fn all(settings: &Settings, circle: &Arc<Circle>) -> Vec<Box<dyn Oracle<Server>>> {
    let nodes = settings.nodes;
    let tries = u64::from(settings.tries);
    vec![
        Box::new(ChordInvariant::new(settings, circle)),
        Box::new(DropsDeadSuccessors { tries, down: vec![false; nodes], since: vec![None; nodes] }),
        Box::new(OneRing { circle: Arc::clone(circle), up: vec![false; nodes] }),
        Box::new(ReplicasAgree::default()),
    ]
}

/// Zave's invariant: every member has a live successor, and the number of *principals* (members
/// that no successor list skips) exceeds the length of a successor list.
///
/// It holds under Chord's assumptions: failure detection is accurate, and fewer members fail at
/// once than a successor list is long. A crash may therefore break it, as may any step for a while
/// after a live member was considered dead, as in a partition. No other step may leave a member
/// without a successor. The second half is checked only after a period without faults, because a
/// node that joins during a partition skips the other side.
#[derive(Clone, Debug)]
pub struct ChordInvariant {
    circle: Arc<Circle>,
    min_principals: usize,
    /// The successors of each member that is alive and in the ring.
    members: Vec<Option<Vec<NodeId>>>,
    /// For each member, its latest exchange and when it began.
    exchanges: Vec<(u64, Time)>,
    /// The time of the last crash.
    crashed: Time,
    /// Whether each node is up, in the ring or not.
    up: Vec<bool>,
    /// When a live member was last declared dead.
    false_suspicion: Option<Time>,
    /// Whether every member had a live successor at the last check.
    held: bool,
}

/// How long the effects of a partition may last.
const PARTITION_GRACE: Duration = Duration::from_secs(5);

impl ChordInvariant {
    /// The oracle for a ring with these settings.
    pub fn new(settings: &Settings, circle: &Arc<Circle>) -> Self {
        ChordInvariant {
            circle: Arc::clone(circle),
            min_principals: settings.successors + 1,
            members: vec![None; settings.nodes],
            exchanges: vec![(0, Time::ZERO); settings.nodes],
            crashed: Time::ZERO,
            up: vec![false; settings.nodes],
            false_suspicion: None,
            held: false,
        }
    }

    fn members(&self) -> impl Iterator<Item = NodeId> + '_ {
        NodeId::all(self.members.len()).filter(|node| self.members[node.index()].is_some())
    }

    fn successors_of(&self, node: NodeId) -> &[NodeId] {
        self.members[node.index()].as_deref().unwrap_or_default()
    }

    /// A member without a successor that is alive.
    fn member_without_successor(&self) -> Option<NodeId> {
        self.members().find(|node| !self.successors_of(*node).iter().any(|next| self.up[next.index()]))
    }

    /// The number of members that no successor list skips.
    fn principals(&self) -> usize {
        // Two neighbours in a list skip every node between them.
        let skips = |owner: NodeId, member: NodeId| {
            let mut last = owner;
            self.successors_of(owner).iter().any(|next| {
                let is_skipped = self.circle.is_between(last, member, *next);
                last = *next;
                is_skipped
            })
        };
        self.members().filter(|member| !self.members().any(|other| skips(other, *member))).count()
    }
}

impl Oracle<Server> for ChordInvariant {
    fn name(&self) -> &'static str {
        "chord-invariant"
    }

    fn after_step(&mut self, at: Time, node: NodeId, server: &Server) -> Result<(), String> {
        let chord = server.chord();
        self.up[node.index()] = true;
        if chord.suspected().is_some_and(|dead| self.up[dead.index()]) {
            self.false_suspicion = Some(at);
        }
        let (exchange, began) = self.exchanges[node.index()];
        if exchange != chord.exchange() {
            self.exchanges[node.index()] = (chord.exchange(), at);
        }
        let now = Some(chord.successors()).filter(|after| !after.is_empty());
        if self.members[node.index()].as_deref() == now {
            return Ok(());
        }
        self.members[node.index()] = now.map(<[NodeId]>::to_vec);
        let held = self.held;
        let orphan = self.member_without_successor();
        self.held = orphan.is_none();
        let is_excused = self.crashed >= began
            || self.false_suspicion.is_some_and(|false_suspicion| at.since(false_suspicion) < PARTITION_GRACE);
        match orphan {
            Some(orphan) if held && !is_excused => {
                Err(format!("after a step of {node}, {orphan} has no successor that is alive"))
            }
            _ => Ok(()),
        }
    }

    fn after_crash(&mut self, at: Time, node: NodeId) {
        (self.members[node.index()], self.up[node.index()]) = (None, false);
        self.held = self.member_without_successor().is_none();
        self.crashed = at;
    }

    fn rests_after(&self) -> Option<Duration> {
        Some(CONVERGENCE_TIMEOUT)
    }

    fn at_rest(&mut self, _at: Time, _node: NodeId, _server: &Server) -> Result<(), String> {
        let min_principals = self.min_principals.min(self.members().count());
        let principals = self.principals();
        if principals < min_principals {
            Err(format!("only {principals} members are skipped by nobody; the ring needs {min_principals}"))
        } else {
            Ok(())
        }
    }

    fn fork(&self) -> Option<Box<dyn Oracle<Server>>> {
        Some(Box::new(self.clone()))
    }
}

/// A member drops a dead successor within a few rounds.
#[derive(Clone, Debug)]
struct DropsDeadSuccessors {
    tries: u64,
    down: Vec<bool>,
    /// For each member, its dead successor and the round in which it was first seen.
    since: Vec<Option<(NodeId, u64)>>,
}

impl Oracle<Server> for DropsDeadSuccessors {
    fn name(&self) -> &'static str {
        "lets-go-of-the-dead"
    }

    fn after_step(&mut self, _at: Time, node: NodeId, server: &Server) -> Result<(), String> {
        self.down[node.index()] = false;
        let successor = server.chord().successor();
        let rounds = server.chord().rounds();
        if !self.down[successor.index()] {
            self.since[node.index()] = None;
            return Ok(());
        }
        let known = self.since[node.index()].filter(|(dead, _)| *dead == successor);
        let (_, first) = *self.since[node.index()].insert(known.unwrap_or((successor, rounds)));
        // A request to another unresponsive node may be in flight first.
        if rounds - first > 2 * (self.tries + 2) {
            Err(format!("{node} has queried {successor}, which is dead, for {} rounds", rounds - first))
        } else {
            Ok(())
        }
    }

    fn after_crash(&mut self, _at: Time, node: NodeId) {
        (self.down[node.index()], self.since[node.index()]) = (true, None);
    }

    fn fork(&self) -> Option<Box<dyn Oracle<Server>>> {
        Some(Box::new(self.clone()))
    }
}

/// The time after the last fault by which the ring and the replicas must have converged.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(4);

/// After a period without faults, each member's successor is the next live node.
#[derive(Clone, Debug)]
struct OneRing {
    circle: Arc<Circle>,
    up: Vec<bool>,
}

impl Oracle<Server> for OneRing {
    fn name(&self) -> &'static str {
        "one-ring"
    }

    fn after_step(&mut self, _at: Time, node: NodeId, _server: &Server) -> Result<(), String> {
        self.up[node.index()] = true;
        Ok(())
    }

    fn after_crash(&mut self, _at: Time, node: NodeId) {
        self.up[node.index()] = false;
    }

    fn rests_after(&self) -> Option<Duration> {
        Some(CONVERGENCE_TIMEOUT)
    }

    fn at_rest(&mut self, _at: Time, node: NodeId, server: &Server) -> Result<(), String> {
        let next_position = self.circle.position(node).wrapping_add(1);
        let next = self.circle.clockwise_from(next_position, usize::MAX).iter().find(|other| self.up[other.index()]);
        let successor = server.chord().successor();
        if next == Some(&successor) {
            return Ok(());
        }
        let next = next.map_or("nobody".into(), NodeId::to_string);
        Err(format!("{node} takes {successor} for its successor, and {next} is: the ring is not one"))
    }

    fn fork(&self) -> Option<Box<dyn Oracle<Server>>> {
        Some(Box::new(self.clone()))
    }
}

/// After a period without faults, all replicas of a key have the same versions.
#[derive(Clone, Debug, Default)]
struct ReplicasAgree {
    /// When the servers are being checked, and the versions of each key's first replica.
    at: Time,
    seen: BTreeMap<u32, (NodeId, u64)>,
}

impl Oracle<Server> for ReplicasAgree {
    fn name(&self) -> &'static str {
        "replicas-agree"
    }

    fn after_step(&mut self, _at: Time, _node: NodeId, _server: &Server) -> Result<(), String> {
        Ok(())
    }

    fn rests_after(&self) -> Option<Duration> {
        Some(CONVERGENCE_TIMEOUT)
    }

    fn at_rest(&mut self, at: Time, node: NodeId, server: &Server) -> Result<(), String> {
        if at != self.at {
            self.at = at;
            self.seen = BTreeMap::new();
        }
        for (key, cell) in server.store().cells(0).filter(|(key, _)| server.is_replica(*key)) {
            let digest = Fingerprint::of(&cell.versions);
            let (first, first_digest) = *self.seen.entry(key).or_insert((node, digest));
            if first_digest != digest {
                return Err(format!(
                    "{first} and {node} have different versions of key {key}, and they do not converge"
                ));
            }
        }
        Ok(())
    }

    fn fork(&self) -> Option<Box<dyn Oracle<Server>>> {
        Some(Box::new(self.clone()))
    }
}
