//! The participant of two-phase commit (Gray 1978). It executes its part of a transaction, votes,
//! and waits for the decision.
//!
//! Between its vote and the decision it is *in doubt*: it can neither commit nor abort alone, and
//! keeps its locks.

use std::time::Duration;

use base::{NodeId, Time};

use crate::bugs::PlantedBug;
use crate::id::{Decision, TxnId};
use crate::journal::Record;
use crate::locks::{Keys, Rank, keys_of};
use crate::marks::Mark;
use crate::message::{Message, Work};
use crate::outcomes::drop_before;
use crate::server::{Ctx, Event, Server};
use crate::settings::Commitment;
use crate::store::TxnEffect;

/// A transaction that this server takes part in.
#[derive(Clone, Debug, Hash)]
pub(crate) struct ParticipantTxn {
    pub(crate) work: Work,
    pub(crate) keys: Keys,
    pub(crate) stage: ParticipantPhase,
    /// Its reads and writes, which are known once it has voted.
    pub(crate) effect: TxnEffect,
    /// The logical time of the vote.
    pub(crate) at: u64,
    /// When the server last heard from a node that is driving the transaction. If it is in doubt,
    /// it has been blocked since then.
    pub(crate) last_contact: Time,
    /// It was recovered from the log after a restart.
    pub(crate) recovered: bool,
}

/// The progress of a transaction at a participant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ParticipantPhase {
    /// Waiting for locks, before the vote.
    Waiting,
    /// It voted yes.
    Prepared,
    /// Three-phase commit: it knows that all voted yes, and the commit time.
    PreCommitted(u64),
}

impl ParticipantPhase {
    /// The commit time, if the participant has pre-committed.
    pub(crate) fn pre_committed(self) -> Option<u64> {
        if let ParticipantPhase::PreCommitted(at) = self { Some(at) } else { None }
    }
}

impl ParticipantTxn {
    pub(crate) fn new(id: TxnId, work: Work, now: Time) -> (Rank, ParticipantTxn) {
        let rank = (work.age, id);
        let keys = keys_of(&work.steps);
        let stage = ParticipantPhase::Waiting;
        let effect = TxnEffect::default();
        (rank, ParticipantTxn { work, keys, stage, effect, at: 0, last_contact: now, recovered: false })
    }
}

impl Server {
    pub(crate) fn on_prepare(&mut self, ctx: Ctx, from: NodeId, id: TxnId, work: Work) {
        if from != id.node {
            return;
        }
        self.clock = self.clock.max(work.age.stamp);
        self.forget(id.node, work.oldest);
        if self.outcomes.is_finished(id) {
            return ctx.out.mark(Mark::Late);
        }
        match self.outcomes.get(id) {
            Some(Decision::Abort) => return self.send_durably(ctx, from, Message::No { id, precondition: false }),
            Some(Decision::Commit(_)) => return,
            None => {}
        }
        if let Some(part) = self.parts.get_mut(&id) {
            part.last_contact = self.now;
            if part.stage != ParticipantPhase::Waiting {
                return self.vote(ctx, id);
            }
            self.wound(ctx, id);
            return self.send_immediately(ctx, from, Message::Wait { id });
        }
        let (rank, part) = ParticipantTxn::new(id, work, self.now);
        self.locks.claim(rank, &part.keys);
        self.parts.insert(id, part);
        self.candidates.insert(rank);
    }

    /// Grants locks to the waiting transactions that can have them, oldest first.
    pub(crate) fn serve_candidates(&mut self, ctx: Ctx) {
        while let Some(rank) = self.candidates.pop_first() {
            let Some(part) = self.parts.get(&rank.1).filter(|part| part.stage == ParticipantPhase::Waiting) else {
                continue;
            };
            if self.locks.take(rank, &part.keys) {
                self.prepare(ctx, rank.1);
            } else {
                self.wound(ctx, rank.1);
            }
        }
    }

    /// Asks the coordinators of younger lock holders to abort them.
    fn wound(&mut self, ctx: Ctx, id: TxnId) {
        let Some(part) = self.parts.get(&id) else { return };
        for younger in self.locks.younger_holders((part.work.age, id), &part.keys) {
            self.send_immediately(ctx, younger.node, Message::Wound { id: younger });
        }
    }

    /// Executes a transaction that has its locks, and votes. The vote waits for the log record,
    /// from which a restart restores the locks.
    fn prepare(&mut self, ctx: Ctx, id: TxnId) {
        let Some(part) = self.parts.get_mut(&id) else { return };
        let Ok(effect) = self.store.run(&part.work.steps) else { return self.vote_no(ctx, id, true) };
        self.clock = self.clock.saturating_add(1);
        let at = self.clock;
        let reads_only = effect.writes.is_empty();
        let is_sole = part.work.is_alone();
        part.effect = effect;
        part.at = at;
        part.stage = ParticipantPhase::Prepared;
        part.last_contact = self.now;
        if !(is_sole && reads_only) {
            let record = Record::Prepared { id, work: part.work.clone(), at };
            self.append(ctx, &record);
        }
        self.vote(ctx, id);
        self.events.push(Event::Voted { id, at });
        if is_sole {
            self.apply_decision(id, Decision::Commit(at));
        } else if reads_only && self.has(PlantedBug::ReadLocksEarly) {
            self.release_locks(id);
        }
    }

    fn release_locks(&mut self, id: TxnId) {
        if let Some(part) = self.parts.get(&id) {
            self.candidates.extend(self.locks.release((part.work.age, id), &part.keys));
        }
    }

    fn vote(&mut self, ctx: Ctx, id: TxnId) {
        if let Some(part) = self.parts.get(&id) {
            let at = part.at;
            let reads = part.effect.reads.clone().into();
            self.send_durably(ctx, id.node, Message::Yes { id, at, reads });
        }
    }

    /// Applies a decision. It may be duplicated, or arrive before the prepare.
    pub(crate) fn decide(&mut self, ctx: Ctx, id: TxnId, decision: Decision) {
        let Some(part) = self.parts.get(&id) else {
            match (self.outcomes.get(id), decision) {
                (Some(Decision::Commit(_)), Decision::Commit(_)) => {
                    self.send_durably(ctx, id.node, Message::Done { id })
                }
                (None, Decision::Abort) => self.outcomes.insert(id, decision),
                _ => {}
            }
            return;
        };
        let participants = part.work.participants;
        if part.stage != ParticipantPhase::Waiting {
            self.append(ctx, &Record::Decided { id, decision });
            self.emit_when_durable(ctx, Event::Decided { id, decision, participants });
        } else if decision.is_commit() {
            return; // impossible without this participant's vote
        }
        self.apply_decision(id, decision);
        if decision.is_commit() {
            self.send_durably(ctx, id.node, Message::Done { id });
        }
    }

    /// Applies or discards the transaction's writes, and releases its locks.
    pub(crate) fn apply_decision(&mut self, id: TxnId, decision: Decision) {
        self.outcomes.insert(id, decision);
        self.terminations.remove(&id);
        self.rounds.remove(&id);
        self.release_locks(id);
        let Some(part) = self.parts.remove(&id) else { return };
        if let Decision::Commit(at) = decision {
            self.clock = self.clock.max(at);
            self.store.apply(part.effect.writes, at);
        }
        if part.stage != ParticipantPhase::Waiting {
            self.counters.blocked = self.counters.blocked.max(self.now.since(part.last_contact));
        }
    }

    /// Discards the state of a coordinator's transactions before `oldest`, which have all finished.
    pub(crate) fn forget(&mut self, node: NodeId, oldest: u64) {
        if self.outcomes.forget(node, oldest) {
            drop_before(&mut self.instances, node, oldest);
        }
    }

    /// Asks for the outcomes of in-doubt transactions, and proceeds without a coordinator that has
    /// been silent for too long.
    pub(crate) fn tick_participant(&mut self, ctx: Ctx) {
        self.tick_terminations(ctx);
        let repeat = self.settings.repeat;
        let silence = self.settings.silence;
        let parts = self.parts.iter().map(|(id, part)| (*id, part.stage, self.now.since(part.last_contact)));
        let overdue: Vec<_> = parts.filter(|(_, _, idle)| *idle >= repeat).collect();
        for (id, stage, idle) in overdue {
            if stage == ParticipantPhase::Waiting {
                self.on_lock_wait(ctx, id, idle);
                continue;
            }
            ctx.out.mark(Mark::InDoubt);
            self.send_immediately(ctx, id.node, Message::Inquire { id });
            if idle >= silence {
                self.terminate_cooperatively(ctx, id);
            }
        }
    }

    /// Wounds the holders again for a transaction that waits for locks, or votes no once its
    /// coordinator must have timed out.
    fn on_lock_wait(&mut self, ctx: Ctx, id: TxnId, idle: Duration) {
        if idle < 2 * self.settings.patience {
            return self.wound(ctx, id);
        }
        self.vote_no(ctx, id, false);
    }

    /// Votes no. A sole participant commits by voting yes, so it logs its no, or a duplicate
    /// prepare could commit after a restart. Other participants cannot commit without the
    /// coordinator.
    fn vote_no(&mut self, ctx: Ctx, id: TxnId, precondition: bool) {
        let Some(part) = self.parts.get(&id) else { return };
        if part.work.is_alone() && part.work.steps.iter().any(|(_, step)| step.act.writes()) {
            self.append(ctx, &Record::Decided { id, decision: Decision::Abort });
        }
        self.apply_decision(id, Decision::Abort);
        self.send_durably(ctx, id.node, Message::No { id, precondition });
    }

    /// Cooperative termination: another participant may know the outcome, or may not have voted. If
    /// all are in doubt, two-phase commit blocks.
    fn terminate_cooperatively(&mut self, ctx: Ctx, id: TxnId) {
        let Some(part) = self.parts.get(&id) else { return };
        let others = part.work.participants.without([self.me, id.node].into_iter().collect());
        for other in others.iter() {
            self.send_immediately(ctx, other, Message::Inquire { id });
        }
        if self.settings.is_replicated() {
            self.start_recovery_round(ctx, id);
        } else if self.settings.protocol == Commitment::ThreePhase {
            self.terminate(ctx, id);
        }
    }

    /// Handles an in-doubt participant's inquiry, as coordinator or as another participant.
    pub(crate) fn on_inquire(&mut self, ctx: Ctx, from: NodeId, id: TxnId) {
        if id.node == self.me && self.answer_as_coordinator(ctx, from, id) {
            return;
        }
        let outcome = self.outcomes.get(id);
        let in_doubt = self.parts.get(&id).is_some_and(|part| part.stage != ParticipantPhase::Waiting);
        if outcome.is_none() && in_doubt && id.node != self.me {
            return;
        }
        ctx.out.mark(if outcome.is_some() { Mark::PeerKnew } else { Mark::PeerRefused });
        let decision = outcome.unwrap_or(Decision::Abort);
        if !decision.is_commit() && id.node != self.me && !self.outcomes.is_finished(id) {
            // Log the abort, so that this participant never votes yes later.
            self.append(ctx, &Record::Decided { id, decision });
            self.apply_decision(id, decision);
        }
        self.send_durably(ctx, from, Message::Decided { id, decision });
    }

    /// The coordinator is up and has not decided, so reset the timeout.
    pub(crate) fn on_wait(&mut self, id: TxnId) {
        self.terminations.remove(&id);
        if let Some(part) = self.parts.get_mut(&id) {
            part.last_contact = self.now;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use base::{NodeSet, Rng, Seed};
    use history::Datum;
    use proto::{Actor as _, Address, Context, DiskWrite, Input, Now, Out, Output, RecoveredState};

    use super::*;
    use crate::id::Age;
    use crate::settings::Settings;
    use crate::step::{Key, KeyOperation, Object, Step, Value};

    const COORDINATOR: NodeId = NodeId(2);

    fn deliver(server: &mut Server, disk: &mut RecoveredState, message: Message) -> Vec<Message> {
        let mut rng = Rng::new(Seed(1));
        let mut out = Out::new();
        for input in [Input::Message { from: Address::Node(COORDINATOR), message }, Input::BatchEnd] {
            server.step(&mut Context { now: Now::default(), rng: &mut rng, out: &mut out }, input);
        }
        let mut answers = Vec::new();
        for output in out.drain() {
            match output {
                Output::Write { write: DiskWrite::Append(record), .. } => disk.log.push(record),
                Output::Send { message, .. } => answers.push(message),
                _ => {}
            }
        }
        answers
    }

    fn boot(disk: &RecoveredState) -> Server {
        let mut rng = Rng::new(Seed(1));
        let mut out = Out::new();
        let mut ctx = Context { now: Now::default(), rng: &mut rng, out: &mut out };
        Server::boot(NodeId(0), Settings::new(3), disk.clone(), &mut ctx)
    }

    fn prepare(sequence: u64, act: KeyOperation) -> Message {
        let key = Key { object: Object::Register, part: 0, cell: Datum::Nil };
        let steps = Arc::from([(0, Step { key, act })]);
        let age = Age { stamp: sequence, node: COORDINATOR, count: sequence };
        let work = Work { age, oldest: 0, participants: NodeSet::only(NodeId(0)), steps };
        Message::Prepare { id: TxnId { node: COORDINATOR, sequence }, work }
    }

    fn value(number: i64) -> Value {
        Value { datum: Datum::Integer(number), size: 0 }
    }

    /// The client was told that nothing happened, while a duplicate prepare was still in flight.
    #[test]
    fn a_sole_participant_keeps_its_no_vote_across_a_restart() {
        let mut disk = RecoveredState::default();
        let mut server = boot(&disk);
        let replace = || prepare(1, KeyOperation::Cas(Datum::Integer(7), value(8)));
        let answers = deliver(&mut server, &mut disk, replace());
        assert!(matches!(answers[..], [Message::No { precondition: true, .. }]), "{answers:?}");
        let answers = deliver(&mut server, &mut disk, prepare(2, KeyOperation::Write(value(7))));
        assert!(matches!(answers[..], [Message::Yes { .. }]), "{answers:?}");
        let answers = deliver(&mut boot(&disk), &mut disk, replace());
        assert!(matches!(answers[..], [Message::No { .. }]), "{answers:?}");
    }
}
