//! The termination protocol of three-phase commit (Skeen 1981), by which participants decide when
//! their coordinator is down.
//!
//! The first participant whose timeout expires takes over; lower node numbers have shorter
//! timeouts. It collects the others' states. If any knows that all voted yes, the coordinator may
//! have committed, so it sends the pre-commit to all and then commits. Otherwise none can have
//! committed, and it aborts.
//!
//! **A silent server is assumed to be dead.** That holds only if messages and servers are never
//! slower than `silence`. In a partition it is wrong on both sides, and the two halves can decide
//! differently.

use std::collections::BTreeMap;

use base::{NodeId, NodeSet, Time};

use crate::id::{Decision, TxnId};
use crate::journal::Record;
use crate::message::Message;
use crate::participant::ParticipantPhase;
use crate::server::{Ctx, Server};

/// The state of a termination protocol that this participant runs.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Termination {
    /// When it began to collect states, or to send pre-commits.
    since: Time,
    /// Each participant's reply: the commit time, if it has pre-committed.
    stages: BTreeMap<NodeId, Option<u64>>,
    /// The participants that must acknowledge the pre-commit before the commit. It is `None` while
    /// states are collected.
    unacknowledged: Option<NodeSet>,
}

impl Server {
    /// Starts the termination protocol, if this participant's timeout has expired.
    pub(crate) fn terminate(&mut self, ctx: Ctx, id: TxnId) {
        let Some(part) = self.parts.get(&id).filter(|_| !self.terminations.contains_key(&id)) else { return };
        let others = part.work.participants.without(NodeSet::only(self.me));
        let rank = others.iter().filter(|other| *other < self.me && *other != id.node).count() as u32;
        if self.now.since(part.last_contact) < self.settings.silence * (1 + 2 * rank) {
            return;
        }
        let termination = Termination { since: self.now, stages: BTreeMap::new(), unacknowledged: None };
        self.terminations.insert(id, termination);
        others.iter().for_each(|other| self.send_immediately(ctx, other, Message::Collect { id }));
    }

    /// Another participant considers the coordinator dead, and asks for this one's state.
    pub(crate) fn on_collect(&mut self, ctx: Ctx, from: NodeId, id: TxnId) {
        let is_coordinating = id.node == self.me && self.coordinating.contains_key(&id);
        let pre_committed = match self.parts.get_mut(&id).filter(|_| !is_coordinating) {
            Some(part) if part.stage != ParticipantPhase::Waiting => {
                part.last_contact = self.now;
                part.stage.pre_committed()
            }
            _ => return self.on_inquire(ctx, from, id),
        };
        self.send_durably(ctx, from, Message::Stage { id, pre_committed });
    }

    pub(crate) fn on_stage(&mut self, ctx: Ctx, from: NodeId, id: TxnId, pre_committed: Option<u64>) {
        let is_collecting = |termination: &&mut Termination| termination.unacknowledged.is_none();
        let Some(termination) = self.terminations.get_mut(&id).filter(is_collecting) else { return };
        termination.stages.insert(from, pre_committed);
        if self.has_all_stages(id) {
            self.conclude(ctx, id);
        }
    }

    fn has_all_stages(&self, id: TxnId) -> bool {
        let (Some(part), Some(termination)) = (self.parts.get(&id), self.terminations.get(&id)) else { return false };
        termination.stages.len() + 1 >= part.work.participants.count()
    }

    /// Decides how to proceed once no more responses are expected.
    fn conclude(&mut self, ctx: Ctx, id: TxnId) {
        let (Some(part), Some(termination)) = (self.parts.get(&id), self.terminations.get(&id)) else { return };
        if part.recovered && !self.has_all_stages(id) {
            // After a restart it needs all states, because the others may have decided and crashed
            // meanwhile (total failure).
            self.terminations.remove(&id);
            return;
        }
        let own_time = part.stage.pre_committed();
        let Some(at) = own_time.or_else(|| termination.stages.values().find_map(|at| *at)) else {
            return self.decide_without_coordinator(ctx, id, Decision::Abort);
        };
        let mut unacknowledged: NodeSet =
            termination.stages.iter().filter(|(_, at)| at.is_none()).map(|(node, _)| *node).collect();
        if own_time.is_none() {
            unacknowledged.insert(self.me);
        }
        if unacknowledged.is_empty() {
            return self.decide_without_coordinator(ctx, id, Decision::Commit(at));
        }
        self.terminations.entry(id).and_modify(|termination| {
            (termination.since, termination.unacknowledged) = (self.now, Some(unacknowledged))
        });
        unacknowledged.iter().for_each(|node| self.send_durably(ctx, node, Message::PreCommit { id, at }));
    }

    /// All voted yes. A participant that knows this commits, whichever servers crash.
    pub(crate) fn on_pre_commit(&mut self, ctx: Ctx, from: NodeId, id: TxnId, at: u64) {
        let Some(part) = self.parts.get_mut(&id) else {
            if let Some(decision) = self.outcomes.get(id) {
                self.send_durably(ctx, from, Message::Decided { id, decision });
            }
            return;
        };
        if part.stage == ParticipantPhase::Prepared {
            part.stage = ParticipantPhase::PreCommitted(at);
            part.last_contact = self.now;
            self.append(ctx, &Record::PreCommitted { id, at });
        }
        self.send_durably(ctx, from, Message::PreCommitted { id });
    }

    pub(crate) fn on_pre_committed(&mut self, ctx: Ctx, from: NodeId, id: TxnId) {
        if id.node == self.me && self.on_pre_commit_ack(from, id) {
            return self.commit(ctx, id);
        }
        let Some(termination) = self.terminations.get_mut(&id) else { return };
        let Some(unacknowledged) = &mut termination.unacknowledged else { return };
        *unacknowledged = unacknowledged.without(NodeSet::only(from));
        if unacknowledged.is_empty() {
            self.commit_if_pre_committed(ctx, id);
        }
    }

    /// Proceeds without the participants that have timed out.
    pub(crate) fn tick_terminations(&mut self, ctx: Ctx) {
        let silence = self.settings.silence;
        let due = self.terminations.iter().filter(|(_, termination)| self.now.since(termination.since) >= silence);
        let due: Vec<_> = due.map(|(id, termination)| (*id, termination.unacknowledged.is_none())).collect();
        for (id, is_collecting) in due {
            if is_collecting { self.conclude(ctx, id) } else { self.commit_if_pre_committed(ctx, id) }
        }
    }

    fn commit_if_pre_committed(&mut self, ctx: Ctx, id: TxnId) {
        if let Some(at) = self.parts.get(&id).and_then(|part| part.stage.pre_committed()) {
            self.decide_without_coordinator(ctx, id, Decision::Commit(at));
        }
    }

    /// Decides, and broadcasts the decision.
    fn decide_without_coordinator(&mut self, ctx: Ctx, id: TxnId, decision: Decision) {
        ctx.out.label(format!("{} decides {id} without its coordinator: {decision}", self.me));
        self.publish(ctx, id, decision);
    }

    /// Announces a decision that the coordinator did not make, to this server, all participants and
    /// the coordinator.
    pub(crate) fn publish(&mut self, ctx: Ctx, id: TxnId, decision: Decision) {
        let mut recipients = self.participants_of(id);
        recipients.insert(id.node);
        self.on_decided(ctx, id, decision);
        for other in recipients.without(NodeSet::only(self.me)).iter() {
            self.send_durably(ctx, other, Message::Decided { id, decision });
        }
    }
}
