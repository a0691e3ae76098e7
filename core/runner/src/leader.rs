//! Watches who leads, from outside, as a client could.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use base::{NodeId, Time};
use sut::{NodeStatus, Site, System};

use crate::record::LeaderRecord;

/// How often every node is asked. Commands cost more than requests.
pub fn period(system: &System, site: &Site) -> Duration {
    Duration::from_millis(
        if matches!(system.deployment.leader_probe(NodeId(0), site), Some(sut::LeaderProbe::Command(_))) {
            500
        } else {
            100
        },
    )
}

/// What is known of the cluster, shared between monitor, faults and conductor.
#[derive(Debug, Default)]
pub struct LeaderTracker {
    seen: Mutex<LeaderState>,
}

#[derive(Debug, Default)]
struct LeaderState {
    leader: Option<(NodeId, u64)>,
    /// The last leader says that it no longer leads, or several nodes claim to and no epoch decides.
    in_doubt: bool,
    /// Changes of leader that nobody has been told.
    elected: Vec<LeaderRecord>,
    /// Nodes that a fault has killed or paused: asking them would only cost time.
    away: BTreeSet<NodeId>,
    gauges: BTreeMap<String, BTreeMap<String, u64>>,
}

impl LeaderTracker {
    /// Who led when last asked, and not known to be away.
    pub fn leader(&self) -> Option<NodeId> {
        let state = self.lock();
        state.leader.map(|(node, _)| node).filter(|node| !state.in_doubt && !state.away.contains(node))
    }

    /// Says that a node was killed or paused, or is back.
    pub fn set_away(&self, node: NodeId, away: bool) {
        let mut state = self.lock();
        if away {
            state.away.insert(node);
        } else {
            state.away.remove(&node);
        }
    }

    /// Whether a fault has killed or paused the node.
    pub fn is_away(&self, node: NodeId) -> bool {
        self.lock().away.contains(&node)
    }

    /// Every change of leader since this was last asked, in order.
    pub fn take_elected(&self) -> Vec<LeaderRecord> {
        std::mem::take(&mut self.lock().elected)
    }

    /// What each node last said of itself.
    pub fn gauges(&self) -> BTreeMap<String, BTreeMap<String, u64>> {
        self.lock().gauges.clone()
    }

    /// Asks every node once.
    fn look(&self, system: &System, site: &Site, epoch: Instant) {
        let away = self.lock().away.clone();
        let here = NodeId::all(system.nodes()).filter(|node| !away.contains(node));
        let seen = here.filter_map(|node| Some((node, system.deployment.poll_status(node, site)?))).collect();
        self.take_in(Time(epoch.elapsed().as_nanos() as u64), seen);
    }

    /// Takes in what the nodes say of themselves, all asked at about the same time.
    pub fn take_in(&self, at: Time, seen: Vec<(NodeId, NodeStatus)>) {
        let claims = seen.iter().filter(|(_, seen)| seen.leads).map(|(node, seen)| (*node, seen.epoch));
        let newest = claims.clone().map(|(_, epoch)| epoch).max();
        let claims: Vec<(NodeId, u64)> = claims.filter(|(_, epoch)| Some(*epoch) == newest).collect();
        let mut state = self.lock();
        let last = state.leader.map(|(node, _)| node);
        let resigned = seen.iter().any(|(node, seen)| Some(*node) == last && !seen.leads);
        state.gauges.extend(seen.into_iter().map(|(node, seen)| (node.to_string(), seen.gauges.into_iter().collect())));
        let [(node, term)] = claims[..] else {
            state.in_doubt |= resigned || !claims.is_empty();
            return;
        };
        state.in_doubt = resigned && state.leader.is_some_and(|(_, epoch)| epoch > term);
        // An old leader that was cut off still says that it leads, in an older epoch.
        if state.leader.is_some_and(|(known, epoch)| (known, epoch) == (node, term) || epoch > term) {
            return;
        }
        state.leader = Some((node, term));
        state.elected.push(LeaderRecord { at_ns: at.nanos(), node: node.to_string(), epoch: term });
    }

    /// Looks again and again until `over`.
    pub fn watch(&self, system: &System, site: &Site, epoch: Instant, over: &dyn Fn() -> bool) {
        while !over() {
            let start = Instant::now();
            self.look(system, site, epoch);
            std::thread::sleep(period(system, site).saturating_sub(start.elapsed()));
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, LeaderState> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
