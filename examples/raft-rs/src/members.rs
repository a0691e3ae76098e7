//! Reads the current voters from raft-rs, and builds the configuration changes that lead to a
//! requested membership.

use base::{NodeId, NodeSet};
use proto::consensus::replicas::{LogEntry, LogReplica, ReplicaStatus, ReplicaVoters};
use raft::eraftpb::{ConfChange, ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, EntryType};
use raft::{RawNode, StateRole};

use crate::journal::Journal;
use crate::server::{Server, id_of, node_of};
use crate::settings::{Changes, Settings};

/// The current voters, according to the library.
pub fn voters(node: &RawNode<Journal>) -> ReplicaVoters {
    let state = node.raft.prs().conf().to_conf_state();
    let set = |ids: &[u64]| ids.iter().copied().map(node_of).collect::<NodeSet>();
    ReplicaVoters { incoming: set(&state.voters), outgoing: set(&state.voters_outgoing) }
}

pub enum Change {
    /// Adds or removes one server.
    One(ConfChange),
    /// Enters or leaves a joint configuration, which may change several servers.
    Joint(ConfChangeV2),
}

/// The next configuration change towards `wanted`; `None` if none is needed.
pub fn change(now: ReplicaVoters, wanted: NodeSet, settings: Settings) -> Option<Change> {
    if !now.outgoing.is_empty() {
        return (settings.changes == Changes::Explicit).then(|| Change::Joint(ConfChangeV2::default()));
    }
    let removal = if settings.learners { ConfChangeType::AddLearnerNode } else { ConfChangeType::RemoveNode };
    let single = |node: NodeId, kind| {
        let mut change = ConfChangeSingle { node_id: id_of(node), ..ConfChangeSingle::default() };
        change.set_change_type(kind);
        change
    };
    // Additions come first, so that a voter always remains.
    let adds = wanted.without(now.incoming).iter().map(|node| single(node, ConfChangeType::AddNode));
    let changes: Vec<_> = adds.chain(now.incoming.without(wanted).iter().map(|node| single(node, removal))).collect();
    let first = changes.first()?;
    if settings.changes == Changes::One {
        let mut change = ConfChange { node_id: first.node_id, ..ConfChange::default() };
        change.set_change_type(first.get_change_type());
        return Some(Change::One(change));
    }
    let mut change = ConfChangeV2 { changes: changes.into(), ..ConfChangeV2::default() };
    change.set_transition(match settings.changes {
        Changes::Explicit => ConfChangeTransition::Explicit,
        _ => ConfChangeTransition::Implicit,
    });
    Some(Change::Joint(change))
}

/// Exposes the state that the generic oracles need to check election safety, leader completeness
/// and the other Raft invariants.
impl LogReplica for Server {
    fn status(&self) -> ReplicaStatus {
        let raft = &self.node.raft;
        ReplicaStatus {
            term: raft.term,
            leads: raft.state == StateRole::Leader,
            campaigns: matches!(raft.state, StateRole::Candidate | StateRole::PreCandidate),
            vote: (raft.vote != 0).then(|| node_of(raft.vote)),
            log: self.node.store().span(),
            commit: raft.raft_log.committed,
            applied: Some(self.applied),
            durable: Some(self.node.store().durable()),
            may_forget_term: self.leadership > self.durable,
            state: Some(proto::StateMachine::digest(&self.store)),
            voters: Some(self.voters),
        }
    }

    fn entry(&self, index: u64) -> Option<LogEntry> {
        let entry = self.node.store().entry(index)?;
        let value = base::Fingerprint::of(&(&entry.data[..], &entry.context[..]));
        let changes_voters = entry.get_entry_type() != EntryType::EntryNormal;
        Some(LogEntry { term: entry.term, value, changes_voters })
    }

    fn matched(&self, peer: NodeId) -> Option<u64> {
        self.node.raft.prs().get(id_of(peer)).map(|progress| progress.matched)
    }
}
