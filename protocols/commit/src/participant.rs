//! The transaction participant. It executes its part of a transaction, votes, and waits for the
//! decision.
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
    /// What it will do. Known from the vote on.
    pub(crate) effect: TxnEffect,
    /// The logical time of the vote.
    pub(crate) at: u64,
    /// When the server last heard from a node that is driving the transaction. If it is in doubt,
    /// it has been blocked since then.
    pub(crate) heard: Time,
    /// The server was down in between.
    pub(crate) recovered: bool,
}

/// The progress of a transaction at a participant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ParticipantPhase {
    /// For locks. It has not voted.
    Waiting,
    /// It voted yes.
    Prepared,
    /// Three-phase commit: it knows that all voted yes, and when it will have been committed.
    PreCommitted(u64),
}

impl ParticipantTxn {
    pub(crate) fn new(id: TxnId, work: Work, now: Time) -> (Rank, ParticipantTxn) {
        let (rank, keys) = ((work.age, id), keys_of(&work.steps));
        let part = ParticipantTxn {
            work,
            keys,
            stage: ParticipantPhase::Waiting,
            effect: TxnEffect::default(),
            at: 0,
            heard: now,
            recovered: false,
        };
        (rank, part)
    }
}

impl Server {
    pub(crate) fn on_prepare(&mut self, ctx: Ctx<'_, '_>, from: NodeId, id: TxnId, work: Work) {
        if from != id.node {
            return;
        }
        self.clock = self.clock.max(work.age.stamp);
        self.forget(id.node, work.oldest);
        if self.fates.is_past(id) {
            return ctx.out.mark(Mark::Late);
        }
        match self.fates.get(id) {
            Some(Decision::Abort) => return self.send_durably(ctx, from, Message::No { id, precondition: false }),
            Some(Decision::Commit(_)) => return,
            None => {}
        }
        if let Some(part) = self.parts.get_mut(&id) {
            part.heard = self.now;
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

    /// Gives locks to those that can have them now, the oldest first.
    pub(crate) fn serve_candidates(&mut self, ctx: Ctx<'_, '_>) {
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

    /// Younger transactions that have what this one waits for should give way. Their coordinators
    /// say whether they can.
    fn wound(&mut self, ctx: Ctx<'_, '_>, id: TxnId) {
        let Some(part) = self.parts.get(&id) else { return };
        for younger in self.locks.younger_holders((part.work.age, id), &part.keys) {
            self.send_immediately(ctx, younger.node, Message::Wound { id: younger });
        }
    }

    /// It has its locks: does its part, and votes. The vote leaves when the part is durable, with
    /// its locks: a participant that came back without them could let others read and write what
    /// the transaction relies on.
    fn prepare(&mut self, ctx: Ctx<'_, '_>, id: TxnId) {
        let Some(part) = self.parts.get_mut(&id) else { return };
        let Ok(effect) = self.store.run(&part.work.steps) else { return self.refuse(ctx, id, true) };
        self.clock = self.clock.saturating_add(1);
        let (at, reads_only, alone) = (self.clock, effect.writes.is_empty(), part.work.is_alone());
        (part.effect, part.at, part.stage, part.heard) = (effect, at, ParticipantPhase::Prepared, self.now);
        if !(alone && reads_only) {
            let record = Record::Prepared { id, work: part.work.clone(), at };
            self.append(ctx, &record);
        }
        self.vote(ctx, id);
        self.note(Event::Voted { id, at });
        if alone {
            self.settle(id, Decision::Commit(at));
        } else if reads_only && self.has(PlantedBug::ReadLocksEarly) {
            self.release_locks(id);
        }
    }

    fn release_locks(&mut self, id: TxnId) {
        if let Some(part) = self.parts.get(&id) {
            self.candidates.extend(self.locks.release((part.work.age, id), &part.keys));
        }
    }

    fn vote(&mut self, ctx: Ctx<'_, '_>, id: TxnId) {
        if let Some(part) = self.parts.get(&id) {
            let (at, reads) = (part.at, part.effect.reads.clone().into());
            self.send_durably(ctx, id.node, Message::Yes { id, at, reads });
        }
    }

    /// Takes a decision. It may come twice, or before the question.
    pub(crate) fn decide(&mut self, ctx: Ctx<'_, '_>, id: TxnId, decision: Decision) {
        let Some(part) = self.parts.get(&id) else {
            match (self.fates.get(id), decision) {
                (Some(Decision::Commit(_)), Decision::Commit(_)) => {
                    self.send_durably(ctx, id.node, Message::Done { id })
                }
                (None, Decision::Abort) => self.fates.insert(id, decision),
                _ => {}
            }
            return;
        };
        let participants = part.work.participants;
        if part.stage != ParticipantPhase::Waiting {
            self.append(ctx, &Record::Decided { id, decision });
            self.note_durable(ctx, Event::Decided { id, decision, participants });
        } else if decision.is_commit() {
            return; // nobody can have decided that
        }
        self.settle(id, decision);
        if decision.is_commit() {
            self.send_durably(ctx, id.node, Message::Done { id });
        }
    }

    /// Ends its part: does the writes, or forgets them, and gives back the locks.
    pub(crate) fn settle(&mut self, id: TxnId, decision: Decision) {
        self.fates.insert(id, decision);
        self.terminations.remove(&id);
        self.rounds.remove(&id);
        self.release_locks(id);
        let Some(part) = self.parts.remove(&id) else { return };
        if let Decision::Commit(at) = decision {
            self.clock = self.clock.max(at);
            self.store.apply(part.effect.writes, at);
        }
        if part.stage != ParticipantPhase::Waiting {
            self.figures.blocked = self.figures.blocked.max(self.now.since(part.heard));
        }
    }

    /// All transactions of a coordinator before this one are over everywhere.
    pub(crate) fn forget(&mut self, node: NodeId, oldest: u64) {
        if self.fates.forget(node, oldest) {
            drop_before(&mut self.instances, node, oldest);
        }
    }

    /// Asks for the outcomes of in-doubt transactions, and proceeds without a coordinator that has
    /// been silent for too long.
    pub(crate) fn resolve_doubts(&mut self, ctx: Ctx<'_, '_>) {
        self.hasten_terminations(ctx);
        let (repeat, silence) = (self.settings.repeat, self.settings.silence);
        let quiet = |part: &ParticipantTxn| self.now.since(part.heard);
        let doubts: Vec<(TxnId, ParticipantPhase, Duration)> = self
            .parts
            .iter()
            .map(|(id, part)| (*id, part.stage, quiet(part)))
            .filter(|doubt| doubt.2 >= repeat)
            .collect();
        for (id, stage, quiet) in doubts {
            if stage == ParticipantPhase::Waiting {
                self.wait_on(ctx, id, quiet);
                continue;
            }
            ctx.out.mark(Mark::InDoubt);
            self.send_immediately(ctx, id.node, Message::Inquire { id });
            if quiet >= silence {
                self.do_without_coordinator(ctx, id);
            }
        }
    }

    /// A transaction still waits for locks. It has not voted, so that it can be given up when the
    /// coordinator must have done so too.
    fn wait_on(&mut self, ctx: Ctx<'_, '_>, id: TxnId, quiet: Duration) {
        if quiet < 2 * self.settings.patience {
            return self.wound(ctx, id);
        }
        self.refuse(ctx, id, false);
    }

    /// Votes no. If there are other participants, a late question for another vote does no harm:
    /// without its coordinator nothing is committed. But who is alone commits by its vote, so it
    /// must not forget a no when it restarts.
    fn refuse(&mut self, ctx: Ctx<'_, '_>, id: TxnId, precondition: bool) {
        let Some(part) = self.parts.get(&id) else { return };
        if part.work.is_alone() && part.work.steps.iter().any(|(_, step)| step.act.writes()) {
            self.append(ctx, &Record::Decided { id, decision: Decision::Abort });
        }
        self.settle(id, Decision::Abort);
        self.send_durably(ctx, id.node, Message::No { id, precondition });
    }

    /// Cooperative termination: another participant may know the outcome, or may not have voted. If
    /// all are in doubt, two-phase commit blocks.
    fn do_without_coordinator(&mut self, ctx: Ctx<'_, '_>, id: TxnId) {
        let Some(part) = self.parts.get(&id) else { return };
        let others = part.work.participants.without([self.me, id.node].into_iter().collect());
        for other in others.iter() {
            self.send_immediately(ctx, other, Message::Inquire { id });
        }
        if self.settings.is_replicated() {
            self.take_over(ctx, id);
        } else if self.settings.protocol == Commitment::ThreePhase {
            self.terminate(ctx, id);
        }
    }

    /// Handles an in-doubt participant's inquiry, as coordinator or as another participant.
    pub(crate) fn on_inquire(&mut self, ctx: Ctx<'_, '_>, from: NodeId, id: TxnId) {
        if id.node == self.me && self.answer_as_coordinator(ctx, from, id) {
            return;
        }
        let known = self.fates.get(id);
        let in_doubt = self.parts.get(&id).is_some_and(|part| part.stage != ParticipantPhase::Waiting);
        if known.is_none() && in_doubt && id.node != self.me {
            return;
        }
        ctx.out.mark(if known.is_some() { Mark::PeerKnew } else { Mark::PeerRefused });
        let decision = known.unwrap_or(Decision::Abort);
        if !decision.is_commit() && id.node != self.me && !self.fates.is_past(id) {
            // It has not voted yes, and never will: it must not forget that.
            self.append(ctx, &Record::Decided { id, decision });
            self.settle(id, decision);
        }
        self.send_durably(ctx, from, Message::Decided { id, decision });
    }

    /// The coordinator is up, or a participant that still waits for locks is, which is all that the
    /// coordinator needs to know.
    pub(crate) fn on_wait(&mut self, id: TxnId) {
        self.terminations.remove(&id);
        if let Some(part) = self.parts.get_mut(&id) {
            part.heard = self.now;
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

    fn ask(server: &mut Server, disk: &mut RecoveredState, message: Message) -> Vec<Message> {
        let (mut rng, mut out) = (Rng::new(Seed(1)), Out::new());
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
        let (mut rng, mut out) = (Rng::new(Seed(1)), Out::new());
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

    /// The client was told that nothing happened, and a copy of the question was still on its way.
    #[test]
    fn whoever_takes_part_alone_stays_with_its_no_after_a_restart() {
        let mut disk = RecoveredState::default();
        let mut server = boot(&disk);
        let replace = || prepare(1, KeyOperation::Cas(Datum::Integer(7), value(8)));
        let answers = ask(&mut server, &mut disk, replace());
        assert!(matches!(answers[..], [Message::No { precondition: true, .. }]), "{answers:?}");
        let answers = ask(&mut server, &mut disk, prepare(2, KeyOperation::Write(value(7))));
        assert!(matches!(answers[..], [Message::Yes { .. }]), "{answers:?}");
        let answers = ask(&mut boot(&disk), &mut disk, replace());
        assert!(matches!(answers[..], [Message::No { .. }]), "{answers:?}");
    }
}
