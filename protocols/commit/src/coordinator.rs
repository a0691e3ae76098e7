//! The coordinator of two-phase commit (Gray 1978). It collects the participants' votes, decides,
//! and resends the decision until each has acknowledged it.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::{NodeId, NodeSet, Time};
use proto::Address;

use crate::bugs::PlantedBug;
use crate::id::{Age, Decision, TxnId};
use crate::journal::Record;
use crate::marks::Mark;
use crate::message::{Answer, Ballot, Message, Work};
use crate::server::{Ctx, Event, Server};
use crate::settings::Commitment;
use crate::step::{Step, Steps, Value};

/// A server that coordinates this many transactions rejects more.
const MAX_TRANSACTIONS: usize = 1 << 14;

/// A transaction that this server coordinates.
#[derive(Clone, Debug, Hash)]
pub(crate) struct CoordinatorTxn {
    /// The waiting client and its request id.
    pub(crate) waiter: Option<(u32, u64)>,
    age: Age,
    /// The steps of each participant.
    steps_by_node: Arc<BTreeMap<NodeId, Steps>>,
    /// Whether anything is written.
    writes: bool,
    participants: NodeSet,
    /// When the client's request arrived.
    began: Time,
    pub(crate) phase: CoordinatorPhase,
    /// When the phase began.
    since: Time,
    /// The servers that have responded in the current phase.
    pub(crate) responded: NodeSet,
    /// When to resend the current phase's message; `tries` counts its sends.
    due: Time,
    tries: u32,
    /// The highest logical time of any vote, which becomes the commit time.
    at: u64,
    reads: Vec<(u16, Value)>,
}

/// The progress of a transaction at its coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum CoordinatorPhase {
    /// Collecting votes. Until the last arrives, the coordinator may abort.
    Voting,
    /// Three-phase commit: waiting for all participants to acknowledge the pre-commit.
    PreCommitting,
    /// Replicated coordinator: waiting for a majority to accept the decision.
    Proposing,
    /// Three-phase commit: all had voted yes before a crash, and only the others know the outcome.
    InDoubt,
    /// Committed: waiting for all participants to acknowledge.
    Committing,
}

impl CoordinatorTxn {
    /// A transaction without client or steps, as it is recovered from the log.
    pub(crate) fn restored(participants: NodeSet, at: u64, phase: CoordinatorPhase, now: Time) -> CoordinatorTxn {
        CoordinatorTxn {
            waiter: None,
            age: Age::default(),
            steps_by_node: Arc::default(),
            writes: true,
            participants,
            began: now,
            phase,
            since: now,
            responded: NodeSet::EMPTY,
            due: now,
            tries: 0,
            at,
            reads: Vec::new(),
        }
    }

    /// The log record that a checkpoint must keep for this transaction, if any.
    pub(crate) fn record(&self, id: TxnId) -> Option<Record> {
        let CoordinatorTxn { participants, at, .. } = *self;
        (self.phase != CoordinatorPhase::Voting).then_some(Record::Ready { id, participants, at })
    }

    fn is_alone(&self) -> bool {
        self.participants.count() == 1
    }

    /// The answer if a vote is missing. A sole participant may have committed on its own.
    fn answer_without_votes(&self) -> Answer {
        if self.is_alone() && self.writes { Answer::Unknown } else { Answer::Unavailable }
    }

    fn enter_phase(&mut self, phase: CoordinatorPhase, now: Time) {
        self.phase = phase;
        self.since = now;
        self.responded = NodeSet::EMPTY;
        self.tries = 0;
    }
}

impl Server {
    pub(crate) fn on_request(&mut self, ctx: Ctx, client: u32, id: u64, steps: &[(u16, Step)]) {
        if steps.is_empty() {
            return reply(ctx, (client, id), Answer::Done(Arc::default()));
        }
        if !self.serving {
            return reply(ctx, (client, id), Answer::Unavailable);
        }
        if self.coordinating.len() >= MAX_TRANSACTIONS {
            return reply(ctx, (client, id), Answer::Overloaded);
        }
        let steps_by_node = self.assign_steps(steps);
        let limits = (self.settings.silence, self.settings.repeat);
        if !steps_by_node.keys().all(|node| self.reachability.should_contact(*node, self.now, limits)) {
            self.counters.aborted += 1;
            return reply(ctx, (client, id), Answer::Unavailable);
        }
        self.clock = self.clock.saturating_add(1);
        let age = Age { stamp: self.clock, node: self.me, count: self.sequence };
        let participants = steps_by_node.keys().copied().collect();
        let mut txn = CoordinatorTxn::restored(participants, 0, CoordinatorPhase::Voting, self.now);
        txn.waiter = Some((client, id));
        txn.age = age;
        txn.steps_by_node = Arc::new(steps_by_node);
        txn.writes = steps.iter().any(|(_, step)| step.act.writes());
        self.begin(ctx, txn);
    }

    /// Assigns steps to participants. A write goes to all replicas of its key, and a read to one,
    /// preferably this server.
    fn assign_steps(&self, steps: &[(u16, Step)]) -> BTreeMap<NodeId, Steps> {
        let mut steps_by_node: BTreeMap<NodeId, Vec<(u16, Step)>> = BTreeMap::new();
        for (index, step) in steps {
            let replicas = step.key.replicas(self.settings.nodes, self.settings.copies);
            let reader = if replicas.contains(self.me) { self.me } else { step.key.home(self.settings.nodes) };
            let executors = if step.act.writes() { replicas } else { NodeSet::only(reader) };
            executors.iter().for_each(|node| steps_by_node.entry(node).or_default().push((*index, step.clone())));
        }
        steps_by_node.into_iter().map(|(node, steps)| (node, steps.into())).collect()
    }

    fn begin(&mut self, ctx: Ctx, txn: CoordinatorTxn) {
        self.sequence += 1;
        let id = TxnId { node: self.me, sequence: self.sequence };
        self.coordinating.insert(id, txn);
        self.send_phase_message(ctx, id);
    }

    /// Sends the current phase's message to every server that has not responded to it.
    fn send_phase_message(&mut self, ctx: Ctx, id: TxnId) {
        let oldest = self.coordinating.keys().next().map_or(0, |first| first.sequence);
        let Some(txn) = self.coordinating.get_mut(&id) else { return };
        txn.due = self.now + self.settings.repeat * (1 << txn.tries.min(3));
        txn.tries += 1;
        let CoordinatorTxn { age, participants, phase, responded, at, .. } = *txn;
        let steps_by_node = txn.steps_by_node.clone();
        let recipients = if phase == CoordinatorPhase::Proposing { self.settings.acceptors(id) } else { participants };
        for node in recipients.without(responded).iter() {
            match phase {
                // A prepare promises nothing, so it need not wait for the disk.
                CoordinatorPhase::Voting => {
                    if node != self.me {
                        self.reachability.on_request_sent(node, self.now);
                    }
                    let steps = steps_by_node.get(&node).cloned().unwrap_or_default();
                    let work = Work { age, oldest, participants, steps };
                    self.send_immediately(ctx, node, Message::Prepare { id, work });
                }
                CoordinatorPhase::PreCommitting => self.send_durably(ctx, node, Message::PreCommit { id, at }),
                CoordinatorPhase::Proposing => {
                    let ballot = Ballot::default();
                    let decision = Decision::Commit(at);
                    self.send_durably(ctx, node, Message::Accept { id, ballot, decision, oldest });
                }
                CoordinatorPhase::InDoubt => self.send_immediately(ctx, node, Message::Inquire { id }),
                CoordinatorPhase::Committing => {
                    let message = Message::Decided { id, decision: Decision::Commit(at) };
                    if self.has(PlantedBug::DecisionNotDurable) {
                        self.send_immediately(ctx, node, message)
                    } else {
                        self.send_durably(ctx, node, message)
                    }
                }
            }
        }
    }

    pub(crate) fn on_yes(&mut self, ctx: Ctx, from: NodeId, id: TxnId, at: u64, reads: &[(u16, Value)]) {
        self.clock = self.clock.max(at);
        let Some(txn) = self.coordinating.get_mut(&id) else {
            // The transaction was aborted; tell the participant without waiting for its inquiry.
            return self.on_inquire(ctx, from, id);
        };
        if txn.phase != CoordinatorPhase::Voting || txn.responded.contains(from) {
            return;
        }
        txn.responded.insert(from);
        txn.at = txn.at.max(at);
        txn.reads.extend_from_slice(reads);
        if txn.participants.without(txn.responded).is_empty() {
            self.on_all_yes(ctx, id);
        }
    }

    fn on_all_yes(&mut self, ctx: Ctx, id: TxnId) {
        let Some(txn) = self.coordinating.get(&id) else { return };
        if txn.is_alone() {
            // A sole participant has already committed.
            return self.finish(ctx, id, |reads| Answer::Done(reads.into()));
        }
        let CoordinatorTxn { participants, at, .. } = *txn;
        if !self.has(PlantedBug::NoCommitRecord) {
            self.append(ctx, &Record::Ready { id, participants, at });
        }
        match self.settings.protocol {
            _ if self.settings.is_replicated() => self.enter_phase(ctx, id, CoordinatorPhase::Proposing),
            Commitment::ThreePhase => self.enter_phase(ctx, id, CoordinatorPhase::PreCommitting),
            Commitment::TwoPhase => self.commit(ctx, id),
        }
    }

    fn enter_phase(&mut self, ctx: Ctx, id: TxnId, phase: CoordinatorPhase) {
        if let Some(txn) = self.coordinating.get_mut(&id) {
            txn.enter_phase(phase, self.now);
            self.send_phase_message(ctx, id);
        }
    }

    /// Commits. The decision is durable before it is announced.
    pub(crate) fn commit(&mut self, ctx: Ctx, id: TxnId) {
        let Some(txn) = self.coordinating.get_mut(&id) else { return };
        self.rounds.remove(&id);
        let waiter = txn.waiter.take();
        let reads = std::mem::take(&mut txn.reads);
        let decision = Decision::Commit(txn.at);
        let participants = txn.participants;
        self.emit_when_durable(ctx, Event::Decided { id, decision, participants });
        self.enter_phase(ctx, id, CoordinatorPhase::Committing);
        if let Some((client, request)) = waiter {
            self.counters.committed += 1;
            let reply = Message::Reply { id: request, answer: Answer::Done(reads.into()) };
            if self.has(PlantedBug::DecisionNotDurable) {
                ctx.out.send_now(Address::Client(client), reply)
            } else {
                ctx.out.send(Address::Client(client), reply)
            }
        }
    }

    /// Learns a decision made by another coordinator or by the participants.
    pub(crate) fn learn(&mut self, ctx: Ctx, id: TxnId, decision: Decision) {
        let Some(txn) = self.coordinating.get_mut(&id) else { return };
        match (txn.phase, decision) {
            (CoordinatorPhase::Committing, _) | (CoordinatorPhase::Voting, Decision::Commit(_)) => {}
            (CoordinatorPhase::Voting, Decision::Abort) => self.retry(ctx, id),
            (_, Decision::Commit(at)) => {
                txn.at = at;
                self.commit(ctx, id);
            }
            (_, Decision::Abort) => {
                self.append(ctx, &Record::Ended { id });
                self.abort(ctx, id, Answer::Unavailable);
            }
        }
    }

    pub(crate) fn on_no(&mut self, ctx: Ctx, id: TxnId, precondition: bool) {
        match self.coordinating.get(&id) {
            Some(txn) if txn.phase != CoordinatorPhase::Voting => {}
            Some(_) if precondition => self.abort(ctx, id, Answer::Precondition),
            Some(_) => self.retry(ctx, id),
            None => {}
        }
    }

    /// Wound-wait: aborts and retries this transaction, because an older one waits for it. This
    /// applies only while it is undecided and has several participants; a sole one releases its
    /// locks at once.
    pub(crate) fn on_wound(&mut self, ctx: Ctx, id: TxnId) {
        if self.coordinating.get(&id).is_some_and(|txn| txn.phase == CoordinatorPhase::Voting && !txn.is_alone()) {
            ctx.out.mark(Mark::Wounded);
            self.retry(ctx, id);
        }
    }

    /// Aborts the transactions that wait for an unreachable server's vote, to free their other
    /// locks.
    pub(crate) fn on_lost(&mut self, ctx: Ctx, node: NodeId) {
        self.reachability.lost(node, self.now);
        let awaits_vote = |txn: &CoordinatorTxn| {
            txn.phase == CoordinatorPhase::Voting && txn.participants.without(txn.responded).contains(node)
        };
        let affected = self.coordinating.iter().filter(|(_, txn)| awaits_vote(txn));
        let affected: Vec<(TxnId, Answer)> = affected.map(|(id, txn)| (*id, txn.answer_without_votes())).collect();
        affected.into_iter().for_each(|(id, answer)| self.abort(ctx, id, answer));
    }

    /// Aborts this attempt and starts another with the same age.
    fn retry(&mut self, ctx: Ctx, id: TxnId) {
        let Some(mut txn) = self.coordinating.remove(&id) else { return };
        self.send_abort(ctx, id, txn.participants);
        if self.now.since(txn.began) >= self.settings.patience {
            self.coordinating.insert(id, txn);
            return self.abort(ctx, id, Answer::Unavailable);
        }
        txn.enter_phase(CoordinatorPhase::Voting, self.now);
        txn.at = 0;
        txn.reads = Vec::new();
        self.begin(ctx, txn);
    }

    /// Aborts the transaction without a retry.
    fn abort(&mut self, ctx: Ctx, id: TxnId, answer: Answer) {
        if let Some(txn) = self.coordinating.get(&id) {
            self.send_abort(ctx, id, txn.participants);
        }
        self.finish(ctx, id, |_| answer);
    }

    /// Aborts are presumed, so they are neither logged nor acknowledged.
    fn send_abort(&mut self, ctx: Ctx, id: TxnId, participants: NodeSet) {
        for node in participants.iter() {
            self.send_immediately(ctx, node, Message::Decided { id, decision: Decision::Abort });
        }
    }

    /// Replies to the client, and drops the transaction. Its outcome is durable elsewhere.
    fn finish(&mut self, ctx: Ctx, id: TxnId, answer: impl FnOnce(Vec<(u16, Value)>) -> Answer) {
        let Some(txn) = self.coordinating.remove(&id) else { return };
        self.rounds.remove(&id);
        let answer = answer(txn.reads);
        match answer {
            Answer::Done(_) => self.counters.committed += 1,
            _ => self.counters.aborted += 1,
        }
        txn.waiter.into_iter().for_each(|waiter| reply(ctx, waiter, answer.clone()));
    }

    pub(crate) fn on_done(&mut self, ctx: Ctx, from: NodeId, id: TxnId) {
        let txn = self.coordinating.get_mut(&id);
        let Some(txn) = txn.filter(|txn| txn.phase == CoordinatorPhase::Committing) else { return };
        txn.responded.insert(from);
        if txn.participants.without(txn.responded).is_empty() {
            self.coordinating.remove(&id);
            self.append(ctx, &Record::Ended { id });
        }
    }

    /// Replies to an in-doubt participant. Returns false if the transaction is unknown, which means
    /// that it was not committed.
    pub(crate) fn answer_as_coordinator(&mut self, ctx: Ctx, from: NodeId, id: TxnId) -> bool {
        let Some(txn) = self.coordinating.get(&id) else { return false };
        match txn.phase {
            CoordinatorPhase::Voting if self.has(PlantedBug::RecoveryAbortsActive) => {
                self.send_immediately(ctx, from, Message::Decided { id, decision: Decision::Abort });
            }
            CoordinatorPhase::Voting | CoordinatorPhase::PreCommitting | CoordinatorPhase::Proposing => {
                self.send_immediately(ctx, from, Message::Wait { id })
            }
            CoordinatorPhase::InDoubt => {}
            CoordinatorPhase::Committing => {
                let decision = Decision::Commit(txn.at);
                self.send_durably(ctx, from, Message::Decided { id, decision });
            }
        }
        true
    }

    /// Resends unanswered messages, and times out overdue transactions.
    pub(crate) fn tick_coordinator(&mut self, ctx: Ctx) {
        let now = self.now;
        let timeout = self.settings.patience;
        let silence = self.settings.silence;
        let reachability = self.reachability.clone();
        let has_silent_participant = |txn: &CoordinatorTxn| {
            let missing = txn.participants.without(txn.responded);
            txn.phase == CoordinatorPhase::Voting
                && missing.iter().any(|node| reachability.is_silent(node, now, silence))
        };
        let is_late = |txn: &CoordinatorTxn| now.since(txn.began) > timeout || has_silent_participant(txn);
        let due = |txn: &CoordinatorTxn| txn.due <= now || txn.phase == CoordinatorPhase::Voting && is_late(txn);
        let due: Vec<TxnId> = self.coordinating.iter().filter(|(_, txn)| due(txn)).map(|(id, _)| *id).collect();
        for id in due {
            let Some(txn) = self.coordinating.get_mut(&id) else { continue };
            let timed_out = is_late(txn);
            let phase_expired = self.now.since(txn.since) > self.settings.silence;
            match txn.phase {
                CoordinatorPhase::Voting if timed_out => {
                    ctx.out.mark(Mark::VotesTimedOut);
                    let answer = txn.answer_without_votes();
                    self.abort(ctx, id, answer);
                    continue;
                }
                // All voted yes. A silent participant is assumed dead, and learns the decision when
                // it restarts (Skeen 1981).
                CoordinatorPhase::PreCommitting if phase_expired => {
                    self.commit(ctx, id);
                    continue;
                }
                _ if timed_out => txn.waiter.take().into_iter().for_each(|waiter| reply(ctx, waiter, Answer::Unknown)),
                _ => {}
            }
            self.send_phase_message(ctx, id);
            if phase_expired && self.coordinating.get(&id).is_some_and(|txn| txn.phase == CoordinatorPhase::Proposing) {
                self.start_recovery_round(ctx, id);
            }
        }
    }

    /// Records the acknowledgement of a pre-commit. Returns whether all participants have sent one.
    pub(crate) fn on_pre_commit_ack(&mut self, from: NodeId, id: TxnId) -> bool {
        let txn = self.coordinating.get_mut(&id);
        let Some(txn) = txn.filter(|txn| txn.phase == CoordinatorPhase::PreCommitting) else { return false };
        txn.responded.insert(from);
        txn.participants.without(txn.responded).is_empty()
    }

    /// The participants of a transaction, if this server knows it.
    pub(crate) fn participants_of(&self, id: TxnId) -> NodeSet {
        let as_coordinator = self.coordinating.get(&id).map(|txn| txn.participants);
        as_coordinator.or_else(|| Some(self.parts.get(&id)?.work.participants)).unwrap_or_default()
    }
}

/// Replies without waiting for the disk.
fn reply(ctx: Ctx, (client, id): (u32, u64), answer: Answer) {
    ctx.out.send_now(Address::Client(client), Message::Reply { id, answer });
}
