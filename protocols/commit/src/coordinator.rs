//! The transaction coordinator. It collects the participants' votes, decides, and resends the
//! decision until each has acknowledged it.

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
    /// The client that waits, and the id of its request.
    waits: Option<(u32, u64)>,
    age: Age,
    /// What each participant does.
    works: Arc<BTreeMap<NodeId, Steps>>,
    /// Whether anything is written.
    writes: bool,
    participants: NodeSet,
    /// When the client's request arrived.
    began: Time,
    pub(crate) phase: CoordinatorPhase,
    /// When the phase began.
    since: Time,
    /// Who has answered in this phase.
    pub(crate) heard: NodeSet,
    /// When to resend, and how often that has happened.
    due: Time,
    tries: u32,
    /// The latest logical time of a vote: when it will have been committed.
    at: u64,
    reads: Vec<(u16, Value)>,
}

/// What the coordinator waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum CoordinatorPhase {
    /// Votes. Until the last has come, the coordinator is free to abort.
    Voting,
    /// Three-phase commit: that every participant knows how all voted.
    PreCommitting,
    /// Replicated coordinator: that a majority has the decision.
    Proposing,
    /// Three-phase commit: all had voted yes when the server crashed. Only the others know the
    /// outcome.
    Doubtful,
    /// It is committed: that every participant has done it.
    Telling,
}

impl CoordinatorTxn {
    /// What a coordinator remembers of a transaction after a restart: all had voted yes.
    pub(crate) fn restored(participants: NodeSet, at: u64, phase: CoordinatorPhase, now: Time) -> CoordinatorTxn {
        CoordinatorTxn {
            waits: None,
            age: Age::default(),
            works: Arc::default(),
            writes: true,
            participants,
            began: now,
            phase,
            since: now,
            heard: NodeSet::EMPTY,
            due: now,
            tries: 0,
            at,
            reads: Vec::new(),
        }
    }

    /// The client that still waits.
    pub(crate) fn waited_for(&self) -> Option<u32> {
        self.waits.map(|(client, _)| client)
    }

    /// What has to be remembered of it, if anything.
    pub(crate) fn record(&self, id: TxnId) -> Option<Record> {
        let CoordinatorTxn { participants, at, .. } = *self;
        (self.phase != CoordinatorPhase::Voting).then_some(Record::Ready { id, participants, at })
    }

    fn is_alone(&self) -> bool {
        self.participants.count() == 1
    }

    /// What is known when votes do not come: a single participant may have committed it.
    fn answer_without_votes(&self) -> Answer {
        if self.is_alone() && self.writes { Answer::Unknown } else { Answer::Unavailable }
    }

    fn turn(&mut self, phase: CoordinatorPhase, now: Time) {
        (self.phase, self.since, self.heard, self.tries) = (phase, now, NodeSet::EMPTY, 0);
    }
}

impl Server {
    pub(crate) fn on_request(&mut self, ctx: Ctx<'_, '_>, client: u32, id: u64, steps: &[(u16, Step)]) {
        if steps.is_empty() {
            return reply(ctx, (client, id), Answer::Done(Arc::default()));
        }
        if !self.serving {
            return reply(ctx, (client, id), Answer::Unavailable);
        }
        if self.tasks.len() >= MAX_TRANSACTIONS {
            return reply(ctx, (client, id), Answer::Overloaded);
        }
        let works = self.share(steps);
        let limits = (self.settings.silence, self.settings.repeat);
        if !works.keys().all(|node| self.reach.is_worth_asking(*node, self.now, limits)) {
            self.figures.aborted += 1;
            return reply(ctx, (client, id), Answer::Unavailable);
        }
        self.clock = self.clock.saturating_add(1);
        let age = Age { stamp: self.clock, node: self.me, count: self.sequence };
        let participants = works.keys().copied().collect();
        let mut task = CoordinatorTxn::restored(participants, 0, CoordinatorPhase::Voting, self.now);
        (task.waits, task.age, task.works) = (Some((client, id)), age, Arc::new(works));
        task.writes = steps.iter().any(|(_, step)| step.act.writes());
        self.begin(ctx, task);
    }

    /// Who does which steps: all who keep the key of a write, and one who keeps that of a read;
    /// this server, if it does.
    fn share(&self, steps: &[(u16, Step)]) -> BTreeMap<NodeId, Steps> {
        let mut works: BTreeMap<NodeId, Vec<(u16, Step)>> = BTreeMap::new();
        for (place, step) in steps {
            let homes = step.key.homes(self.settings.nodes, self.settings.copies);
            let reader = if homes.contains(self.me) { self.me } else { step.key.home(self.settings.nodes) };
            let doers = if step.act.writes() { homes } else { NodeSet::only(reader) };
            doers.iter().for_each(|node| works.entry(node).or_default().push((*place, step.clone())));
        }
        works.into_iter().map(|(node, steps)| (node, steps.into())).collect()
    }

    fn begin(&mut self, ctx: Ctx<'_, '_>, task: CoordinatorTxn) {
        self.sequence += 1;
        let id = TxnId { node: self.me, sequence: self.sequence };
        self.tasks.insert(id, task);
        self.request_answers(ctx, id);
    }

    /// Sends the current phase's message to every server that has not responded to it.
    fn request_answers(&mut self, ctx: Ctx<'_, '_>, id: TxnId) {
        let oldest = self.tasks.keys().next().map_or(0, |first| first.sequence);
        let Some(task) = self.tasks.get_mut(&id) else { return };
        task.due = self.now + self.settings.repeat * (1 << task.tries.min(3));
        task.tries += 1;
        let CoordinatorTxn { age, participants, phase, heard, at, .. } = *task;
        let works = task.works.clone();
        let asked = if phase == CoordinatorPhase::Proposing { self.settings.acceptors(id) } else { participants };
        for node in asked.without(heard).iter() {
            match phase {
                // No promise has been made yet.
                CoordinatorPhase::Voting => {
                    if node != self.me {
                        self.reach.asked(node, self.now);
                    }
                    let steps = works.get(&node).cloned().unwrap_or_default();
                    self.send_immediately(
                        ctx,
                        node,
                        Message::Prepare { id, work: Work { age, oldest, participants, steps } },
                    );
                }
                CoordinatorPhase::PreCommitting => self.send_durably(ctx, node, Message::PreCommit { id, at }),
                CoordinatorPhase::Proposing => {
                    let (ballot, decision) = (Ballot::default(), Decision::Commit(at));
                    self.send_durably(ctx, node, Message::Accept { id, ballot, decision, oldest });
                }
                CoordinatorPhase::Doubtful => self.send_immediately(ctx, node, Message::Inquire { id }),
                CoordinatorPhase::Telling => {
                    let message = Message::Decided { id, decision: Decision::Commit(at) };
                    match self.has(PlantedBug::DecisionNotDurable) {
                        true => self.send_immediately(ctx, node, message),
                        false => self.send_durably(ctx, node, message),
                    }
                }
            }
        }
    }

    pub(crate) fn on_yes(&mut self, ctx: Ctx<'_, '_>, from: NodeId, id: TxnId, at: u64, reads: &[(u16, Value)]) {
        self.clock = self.clock.max(at);
        let Some(task) = self.tasks.get_mut(&id) else {
            // It was given up: the participant need not find out by asking.
            return self.on_inquire(ctx, from, id);
        };
        if task.phase != CoordinatorPhase::Voting || task.heard.contains(from) {
            return;
        }
        task.heard.insert(from);
        task.at = task.at.max(at);
        task.reads.extend_from_slice(reads);
        if task.participants.without(task.heard).is_empty() {
            self.on_all_yes(ctx, id);
        }
    }

    /// All can commit.
    fn on_all_yes(&mut self, ctx: Ctx<'_, '_>, id: TxnId) {
        let Some(task) = self.tasks.get(&id) else { return };
        if task.is_alone() {
            // The only participant has done it already.
            return self.finish(ctx, id, |reads| Answer::Done(reads.into()));
        }
        let CoordinatorTxn { participants, at, .. } = *task;
        if !self.has(PlantedBug::NoCommitRecord) {
            self.append(ctx, &Record::Ready { id, participants, at });
        }
        match self.settings.protocol {
            _ if self.settings.is_replicated() => self.turn(ctx, id, CoordinatorPhase::Proposing),
            Commitment::ThreePhase => self.turn(ctx, id, CoordinatorPhase::PreCommitting),
            Commitment::TwoPhase => self.commit(ctx, id),
        }
    }

    fn turn(&mut self, ctx: Ctx<'_, '_>, id: TxnId, phase: CoordinatorPhase) {
        if let Some(task) = self.tasks.get_mut(&id) {
            task.turn(phase, self.now);
            self.request_answers(ctx, id);
        }
    }

    /// The decision is made, and durable before anybody hears of it.
    pub(crate) fn commit(&mut self, ctx: Ctx<'_, '_>, id: TxnId) {
        let Some(task) = self.tasks.get_mut(&id) else { return };
        self.rounds.remove(&id);
        let (waits, reads) = (task.waits.take(), std::mem::take(&mut task.reads));
        let (decision, participants) = (Decision::Commit(task.at), task.participants);
        self.note_durable(ctx, Event::Decided { id, decision, participants });
        self.turn(ctx, id, CoordinatorPhase::Telling);
        if let Some((client, request)) = waits {
            self.figures.committed += 1;
            let reply = Message::Reply { id: request, answer: Answer::Done(reads.into()) };
            match self.has(PlantedBug::DecisionNotDurable) {
                true => ctx.out.send_now(Address::Client(client), reply),
                false => ctx.out.send(Address::Client(client), reply),
            }
        }
    }

    /// Learns a decision made by another coordinator or by the participants.
    pub(crate) fn learn(&mut self, ctx: Ctx<'_, '_>, id: TxnId, decision: Decision) {
        let Some(task) = self.tasks.get_mut(&id) else { return };
        match (task.phase, decision) {
            (CoordinatorPhase::Telling, _) | (CoordinatorPhase::Voting, Decision::Commit(_)) => {}
            (CoordinatorPhase::Voting, Decision::Abort) => self.try_again(ctx, id),
            (_, Decision::Commit(at)) => {
                task.at = at;
                self.commit(ctx, id);
            }
            (_, Decision::Abort) => {
                self.append(ctx, &Record::Ended { id });
                self.give_up(ctx, id, Answer::Unavailable);
            }
        }
    }

    pub(crate) fn on_no(&mut self, ctx: Ctx<'_, '_>, id: TxnId, precondition: bool) {
        match self.tasks.get(&id) {
            Some(task) if task.phase != CoordinatorPhase::Voting => {}
            Some(_) if precondition => self.give_up(ctx, id, Answer::Precondition),
            Some(_) => self.try_again(ctx, id),
            None => {}
        }
    }

    /// An older transaction waits for this one. It gives way if it can still be aborted; a single
    /// participant has no locks that last.
    pub(crate) fn on_wound(&mut self, ctx: Ctx<'_, '_>, id: TxnId) {
        if self.tasks.get(&id).is_some_and(|task| task.phase == CoordinatorPhase::Voting && !task.is_alone()) {
            ctx.out.mark(Mark::Wounded);
            self.try_again(ctx, id);
        }
    }

    /// A server cannot be reached: there is no sense in keeping the locks of others until it votes.
    pub(crate) fn on_lost(&mut self, ctx: Ctx<'_, '_>, node: NodeId) {
        self.reach.lost(node, self.now);
        let waits_for_it = |task: &CoordinatorTxn| {
            task.phase == CoordinatorPhase::Voting && task.participants.without(task.heard).contains(node)
        };
        let hit = self.tasks.iter().filter(|(_, task)| waits_for_it(task));
        let hit: Vec<(TxnId, Answer)> = hit.map(|(id, task)| (*id, task.answer_without_votes())).collect();
        hit.into_iter().for_each(|(id, answer)| self.give_up(ctx, id, answer));
    }

    /// Aborts this attempt and begins another, which is as old.
    fn try_again(&mut self, ctx: Ctx<'_, '_>, id: TxnId) {
        let Some(mut task) = self.tasks.remove(&id) else { return };
        self.send_abort(ctx, id, task.participants);
        if self.now.since(task.began) >= self.settings.patience {
            self.tasks.insert(id, task);
            return self.give_up(ctx, id, Answer::Unavailable);
        }
        task.turn(CoordinatorPhase::Voting, self.now);
        (task.at, task.reads) = (0, Vec::new());
        self.begin(ctx, task);
    }

    /// Nothing happened, and nothing will.
    fn give_up(&mut self, ctx: Ctx<'_, '_>, id: TxnId, answer: Answer) {
        if let Some(task) = self.tasks.get(&id) {
            self.send_abort(ctx, id, task.participants);
        }
        self.finish(ctx, id, |_| answer);
    }

    /// Aborts are presumed, so they are neither logged nor acknowledged.
    fn send_abort(&mut self, ctx: Ctx<'_, '_>, id: TxnId, participants: NodeSet) {
        for node in participants.iter() {
            self.send_immediately(ctx, node, Message::Decided { id, decision: Decision::Abort });
        }
    }

    /// Answers the client, and forgets the transaction. What the answer relies on is durable
    /// elsewhere.
    fn finish(&mut self, ctx: Ctx<'_, '_>, id: TxnId, answer: impl FnOnce(Vec<(u16, Value)>) -> Answer) {
        let Some(task) = self.tasks.remove(&id) else { return };
        self.rounds.remove(&id);
        let answer = answer(task.reads);
        match answer {
            Answer::Done(_) => self.figures.committed += 1,
            _ => self.figures.aborted += 1,
        }
        task.waits.into_iter().for_each(|waits| reply(ctx, waits, answer.clone()));
    }

    pub(crate) fn on_done(&mut self, ctx: Ctx<'_, '_>, from: NodeId, id: TxnId) {
        let Some(task) = self.tasks.get_mut(&id).filter(|task| task.phase == CoordinatorPhase::Telling) else { return };
        task.heard.insert(from);
        if task.participants.without(task.heard).is_empty() {
            self.tasks.remove(&id);
            self.append(ctx, &Record::Ended { id });
        }
    }

    /// Replies to an in-doubt participant. Returns false if the transaction is unknown, which means
    /// that it was not committed.
    pub(crate) fn answer_as_coordinator(&mut self, ctx: Ctx<'_, '_>, from: NodeId, id: TxnId) -> bool {
        let Some(task) = self.tasks.get(&id) else { return false };
        match task.phase {
            CoordinatorPhase::Voting if self.has(PlantedBug::RecoveryAbortsActive) => {
                self.send_immediately(ctx, from, Message::Decided { id, decision: Decision::Abort });
            }
            CoordinatorPhase::Voting | CoordinatorPhase::PreCommitting | CoordinatorPhase::Proposing => {
                self.send_immediately(ctx, from, Message::Wait { id })
            }
            CoordinatorPhase::Doubtful => {}
            CoordinatorPhase::Telling => {
                let decision = Decision::Commit(task.at);
                self.send_durably(ctx, from, Message::Decided { id, decision });
            }
        }
        true
    }

    /// Resends where responses are missing, or times out.
    pub(crate) fn hasten_tasks(&mut self, ctx: Ctx<'_, '_>) {
        let (now, patience, silence) = (self.now, self.settings.patience, self.settings.silence);
        let reach = self.reach.clone();
        let is_vain = |task: &CoordinatorTxn| {
            let missing = task.participants.without(task.heard);
            task.phase == CoordinatorPhase::Voting && missing.iter().any(|node| reach.is_silent(node, now, silence))
        };
        let is_late = |task: &CoordinatorTxn| now.since(task.began) > patience || is_vain(task);
        let due = |task: &CoordinatorTxn| task.due <= now || task.phase == CoordinatorPhase::Voting && is_late(task);
        let due: Vec<TxnId> = self.tasks.iter().filter(|(_, task)| due(task)).map(|(id, _)| *id).collect();
        for id in due {
            let Some(task) = self.tasks.get_mut(&id) else { continue };
            let late = is_late(task);
            let silent = self.now.since(task.since) > self.settings.silence;
            match task.phase {
                CoordinatorPhase::Voting if late => {
                    ctx.out.mark(Mark::GivenUp);
                    let answer = task.answer_without_votes();
                    self.give_up(ctx, id, answer);
                    continue;
                }
                // All voted yes, and who does not answer is dead: it will hear of it when it comes
                // back (Skeen 1981).
                CoordinatorPhase::PreCommitting if silent => {
                    self.commit(ctx, id);
                    continue;
                }
                _ if late => task.waits.take().into_iter().for_each(|waits| reply(ctx, waits, Answer::Unknown)),
                _ => {}
            }
            self.request_answers(ctx, id);
            if silent && self.tasks.get(&id).is_some_and(|task| task.phase == CoordinatorPhase::Proposing) {
                self.take_over(ctx, id);
            }
        }
    }

    /// Three-phase commit: another participant knows that all voted yes. Says whether all of them
    /// do, which the coordinator waits for.
    pub(crate) fn on_informed(&mut self, from: NodeId, id: TxnId) -> bool {
        let Some(task) = self.tasks.get_mut(&id).filter(|task| task.phase == CoordinatorPhase::PreCommitting) else {
            return false;
        };
        task.heard.insert(from);
        task.participants.without(task.heard).is_empty()
    }

    /// Who takes part in a transaction, if this server knows it.
    pub(crate) fn participants_of(&self, id: TxnId) -> NodeSet {
        let as_coordinator = self.tasks.get(&id).map(|task| task.participants);
        as_coordinator.or_else(|| Some(self.parts.get(&id)?.work.participants)).unwrap_or_default()
    }
}

/// An answer that this server's disk has no say in.
fn reply(ctx: Ctx<'_, '_>, (client, id): (u32, u64), answer: Answer) {
    ctx.out.send_now(Address::Client(client), Message::Reply { id, answer });
}
