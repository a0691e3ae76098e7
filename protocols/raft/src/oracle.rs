//! The invariants of Raft (paper figure 3), which the simulator checks after every step.
//!
//! Each oracle inspects only the server that took the step, and runs only when an aspect that it
//! depends on has changed (`OnChange`), so checking is cheap compared with the step. The generic
//! consensus oracles of [`proto::consensus`] run too.

mod commit;
mod leadership;
mod logs;
mod members;
mod state;

use std::hash::Hasher;

use base::{Fingerprint, NodeId, Time};
use proto::consensus::{self, ConsensusNode, Instance};
use proto::{Oracle, StateMachine};

use crate::log::Entry;
use crate::replica::Replica;

/// All oracles, for a cluster of `nodes` servers.
pub fn all<S: StateMachine>(nodes: usize) -> Vec<Box<dyn Oracle<Replica<S>>>> {
    let mut oracles = leadership::oracles(nodes);
    oracles.extend(members::oracles(nodes));
    oracles.extend(logs::oracles(nodes));
    oracles.extend(commit::oracles(nodes));
    oracles.extend(consensus::oracles(nodes).into_iter().map(|oracle| (LEADERSHIP | LOG | COMMIT, oracle)));
    oracles.extend(state::oracles(nodes));
    vec![Box::new(OnChange { seen: vec![AspectSnapshot::default(); nodes], oracles, broken: "" })]
}

/// The parts of a server's state that an oracle depends on, as bits. Its result cannot change
/// unless one of them does.
type Aspects = u8;

/// The term, the vote, and whether the server leads or has halted.
const LEADERSHIP: Aspects = 1;
/// The log's last index, base and number of truncations.
const LOG: Aspects = 2;
/// The commit index.
const COMMIT: Aspects = 4;
/// The applied index and the latest snapshot.
const STATE: Aspects = 8;
/// The current members.
const MEMBERS: Aspects = 16;
/// A leader's progress of its followers.
const PROGRESS: Aspects = 32;
const EVERYTHING: Aspects = u8::MAX;

/// An oracle and the aspects that it depends on.
type FilteredOracle<S> = (Aspects, Box<dyn Oracle<Replica<S>>>);

/// Runs an oracle only if an aspect that it depends on has changed. Half of all steps (heartbeats,
/// their replies, timer resets) change none, and most others change one.
struct OnChange<S> {
    /// Each node's aspects after its last step. They are derived from the server's own state.
    seen: Vec<AspectSnapshot>,
    oracles: Vec<FilteredOracle<S>>,
    /// The property that was broken last.
    broken: &'static str,
}

/// Enough of a server's state to detect which aspects have changed.
#[derive(Clone, Copy, Debug, Default)]
struct AspectSnapshot {
    /// Whether the server has been checked since its last boot.
    checked: bool,
    term: u64,
    vote: Option<NodeId>,
    leads: bool,
    halted: bool,
    base: u64,
    last_index: u64,
    truncations: u64,
    commit: u64,
    applied: u64,
    snapshot: u64,
    members_since: u64,
    /// A hash of the followers' progress, if the server leads.
    progress: Fingerprint,
}

impl AspectSnapshot {
    /// Updates the snapshot, and returns the aspects that changed.
    #[inline]
    fn update<S: StateMachine>(&mut self, server: &Replica<S>) -> Aspects {
        let log = server.log();
        let progress = server.progress();
        let mut changes = if std::mem::replace(&mut self.checked, true) { 0 } else { EVERYTHING };
        changes |= track(&mut self.term, server.term(), LEADERSHIP);
        changes |= track(&mut self.vote, server.vote(), LEADERSHIP);
        changes |= track(&mut self.leads, progress.is_some(), LEADERSHIP);
        changes |= track(&mut self.halted, server.halted().is_some(), LEADERSHIP);
        changes |= track(&mut self.base, log.base(), LOG);
        changes |= track(&mut self.last_index, log.last_index(), LOG);
        // After a truncation, the same index may hold a different configuration.
        changes |= track(&mut self.truncations, log.truncations(), LOG | MEMBERS);
        changes |= track(&mut self.members_since, log.members_since(), MEMBERS);
        changes |= track(&mut self.commit, server.commit(), COMMIT);
        changes |= track(&mut self.applied, server.applied(), STATE);
        changes |= track(&mut self.snapshot, server.snapshot().map_or(0, |snapshot| snapshot.index), STATE);
        if let Some(peers) = progress {
            let mut hash = Fingerprint::new();
            peers.iter().for_each(|peer| hash.word(peer.matched ^ peer.session.rotate_right(16)));
            changes |= track(&mut self.progress, hash, PROGRESS);
        }
        changes
    }
}

/// Stores `now` in `seen`, and returns `aspect` if they differed.
#[inline(always)]
fn track<T: PartialEq>(seen: &mut T, now: T, aspect: Aspects) -> Aspects {
    let changes = if *seen == now { 0 } else { aspect };
    *seen = now;
    changes
}

impl<S: StateMachine> Oracle<Replica<S>> for OnChange<S> {
    /// The property that was broken last.
    fn name(&self) -> &'static str {
        self.broken
    }

    fn after_step(&mut self, at: Time, node: NodeId, server: &Replica<S>) -> Result<(), String> {
        let changes = self.seen[node.index()].update(server);
        if changes == 0 {
            return Ok(());
        }
        let mut first = None;
        for (aspects, oracle) in &mut self.oracles {
            // Every affected oracle runs, even after a violation, to stay in sync with the server.
            if *aspects & changes != 0
                && let Err(message) = oracle.after_step(at, node, server)
            {
                first.get_or_insert((oracle.name(), message));
            }
        }
        let Some((property, message)) = first else { return Ok(()) };
        self.broken = property;
        Err(message)
    }

    fn after_crash(&mut self, at: Time, node: NodeId) {
        self.seen[node.index()].checked = false;
        self.oracles.iter_mut().for_each(|(_, oracle)| oracle.after_crash(at, node));
    }

    fn fork(&self) -> Option<Box<dyn Oracle<Replica<S>>>> {
        let copy = |(aspects, oracle): &FilteredOracle<S>| Some((*aspects, oracle.fork()?));
        let oracles: Option<_> = self.oracles.iter().map(copy).collect();
        Some(Box::new(OnChange { seen: self.seen.clone(), oracles: oracles?, broken: self.broken }))
    }

    fn fingerprint(&self, state: &mut dyn Hasher) {
        self.oracles.iter().for_each(|(_, oracle)| oracle.fingerprint(state));
    }
}

/// Each log index is an instance, and a leader proposes the entries that it appends.
impl<S: StateMachine> ConsensusNode for Replica<S> {
    fn proposed(&self, cursor: u64, report: &mut dyn FnMut(Instance, u64)) -> u64 {
        let log = self.log();
        if !self.is_leader() {
            return log.last_index();
        }
        // The entries already in a new leader's log were proposed by others.
        let from = cursor.min(log.last_index()).max(log.base());
        for index in from + 1..=log.last_index() {
            let own_entry = log.entry(index).filter(|entry| entry.term == self.term());
            own_entry.into_iter().for_each(|entry| report((index, 0), digest(&entry)));
        }
        log.last_index()
    }

    fn decided(&self, cursor: u64, report: &mut dyn FnMut(Instance, u64)) -> u64 {
        for index in cursor.max(self.log().base()) + 1..=self.commit() {
            if let Some(entry) = self.log().entry(index) {
                report((index, 0), digest(&entry));
            }
        }
        self.commit()
    }

    fn show((index, _): Instance) -> String {
        format!("entry {index}")
    }
}

fn digest(entry: &Entry<'_>) -> u64 {
    let mut hasher = Fingerprint::new();
    hasher.write(entry.record);
    hasher.finish()
}
