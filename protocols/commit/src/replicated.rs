//! Replicates the commit decision with Paxos, so that participants can recover it when the
//! coordinator is down.
//!
//! Each transaction is one single-decree Paxos instance among its coordinator and the following
//! nodes ("Consensus on Transaction Commit", Gray & Lamport 2006; `protocols/paxos` explains the
//! algorithm). The coordinator owns the lowest ballot, so it starts in phase 2. Only it proposes a
//! commit of its own accord: a node that takes over proposes what an acceptor has accepted, or
//! abort if there is nothing. A coordinator that has not proposed can therefore abort unilaterally,
//! as in two-phase commit, which is the case of one acceptor.

use std::time::Duration;

use base::{NodeId, NodeSet, Time};

use crate::bugs::PlantedBug;
use crate::coordinator::CoordinatorPhase;
use crate::id::{Decision, TxnId};
use crate::journal::Record;
use crate::marks::Mark;
use crate::message::{Ballot, Message};
use crate::server::{Ctx, Server};

/// An acceptor's state for one transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Instance {
    /// Nothing below this ballot is accepted any more.
    pub(crate) promised: Ballot,
    pub(crate) accepted: Option<(Ballot, Decision)>,
}

/// A Paxos round in which this server recovers or makes the decision of a silent coordinator.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct RecoveryRound {
    ballot: Ballot,
    /// The highest round that was promised to another server.
    rival_round: u64,
    /// When the round times out.
    deadline: Time,
    promises: NodeSet,
    /// The accepted decision with the highest ballot among the promises so far.
    best: Option<(Ballot, Decision)>,
    /// The proposed decision, once a majority has promised.
    proposal: Option<Decision>,
    accepted: NodeSet,
}

impl Server {
    fn majority(&self) -> usize {
        self.settings.coordinators / 2 + 1
    }

    /// The key of a transaction's instance. It is the same for all ballots, unless a bug is
    /// planted.
    fn instance_key(&self, id: TxnId, ballot: Ballot) -> TxnId {
        if self.has(PlantedBug::AbortOfOtherKey) && ballot.round > 0 {
            return TxnId { sequence: id.sequence | 1 << 63, ..id };
        }
        id
    }

    /// Starts a round, unless one is in progress.
    pub(crate) fn start_recovery_round(&mut self, ctx: Ctx, id: TxnId) {
        let last = self.rounds.get(&id);
        if last.is_some_and(|last| self.now < last.deadline) {
            return;
        }
        let highest = last.map_or(0, |last| last.rival_round.max(last.ballot.round));
        let ballot = Ballot { round: highest.saturating_add(1), node: self.me, life: self.life };
        // A random timeout keeps competing proposers from preempting each other for ever.
        let timeout = self.settings.silence + ctx.rng.duration(Duration::ZERO..=self.settings.silence);
        let round = RecoveryRound { ballot, deadline: self.now + timeout, ..RecoveryRound::default() };
        self.rounds.insert(id, round);
        for acceptor in self.settings.acceptors(id).iter() {
            // The ballot must not be reused after a restart, so it waits for the disk.
            self.send_durably(ctx, acceptor, Message::Recover { id, ballot });
        }
    }

    pub(crate) fn on_recover(&mut self, ctx: Ctx, from: NodeId, id: TxnId, ballot: Ballot) {
        if self.outcomes.is_finished(id) {
            return self.send_durably(ctx, from, Message::Decided { id, decision: Decision::Abort });
        }
        let key = self.instance_key(id, ballot);
        let instance = self.instances.entry(key).or_default();
        if ballot < instance.promised {
            let promised = instance.promised;
            return self.send_durably(ctx, from, Message::Refused { id, promised });
        }
        instance.promised = ballot;
        let instance = *instance;
        self.append(ctx, &Record::Accepted { id: key, instance });
        self.send_durably(ctx, from, Message::Promise { id, ballot, accepted: instance.accepted });
    }

    pub(crate) fn on_promise(
        &mut self,
        ctx: Ctx,
        from: NodeId,
        id: TxnId,
        ballot: Ballot,
        accepted: Option<(Ballot, Decision)>,
    ) {
        let majority = self.majority();
        let is_preparing = |round: &&mut RecoveryRound| round.ballot == ballot && round.proposal.is_none();
        let Some(round) = self.rounds.get_mut(&id).filter(is_preparing) else { return };
        round.promises.insert(from);
        if accepted.map(|(at, _)| at) >= round.best.map(|(at, _)| at) {
            round.best = accepted;
        }
        if round.promises.count() < majority {
            return;
        }
        let decision = round.best.map_or(Decision::Abort, |(_, decision)| decision);
        round.proposal = Some(decision);
        ctx.out.mark(if decision.is_commit() { Mark::CommitTakenOver } else { Mark::TakenOver });
        for acceptor in self.settings.acceptors(id).iter() {
            self.send_immediately(ctx, acceptor, Message::Accept { id, ballot, decision, oldest: 0 });
        }
    }

    /// Remembers the higher ballot, so that the next round exceeds it.
    pub(crate) fn on_refused(&mut self, id: TxnId, promised: Ballot) {
        if let Some(round) = self.rounds.get_mut(&id) {
            round.rival_round = round.rival_round.max(promised.round);
        }
    }

    pub(crate) fn on_accept(&mut self, ctx: Ctx, from: NodeId, id: TxnId, ballot: Ballot, decision: Decision) {
        if self.outcomes.is_finished(id) {
            return;
        }
        let key = self.instance_key(id, ballot);
        let instance = self.instances.entry(key).or_default();
        if ballot < instance.promised {
            return; // the proposer learns the decision, or retries with a higher ballot
        }
        let new = Instance { promised: ballot, accepted: Some((ballot, decision)) };
        if std::mem::replace(instance, new) != new {
            self.append(ctx, &Record::Accepted { id: key, instance: new });
        }
        self.send_durably(ctx, from, Message::Accepted { id, ballot });
    }

    pub(crate) fn on_accepted(&mut self, ctx: Ctx, from: NodeId, id: TxnId, ballot: Ballot) {
        let majority = self.majority();
        if ballot.round == 0 {
            let txn = self.coordinating.get_mut(&id);
            let Some(txn) = txn.filter(|txn| txn.phase == CoordinatorPhase::Proposing) else { return };
            txn.responded.insert(from);
            if txn.responded.count() >= majority {
                self.commit(ctx, id);
            }
            return;
        }
        let Some(round) = self.rounds.get_mut(&id).filter(|round| round.ballot == ballot) else { return };
        round.accepted.insert(from);
        if let Some(decision) = round.proposal.filter(|_| round.accepted.count() >= majority) {
            ctx.out.label(format!("{} settles {id} without its coordinator: {decision}", self.me));
            self.rounds.remove(&id);
            self.publish(ctx, id, decision);
        }
    }
}
