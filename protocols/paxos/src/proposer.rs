//! The Paxos proposer. It runs one operation per key at a time, through the query, prepare and
//! accept phases.
//!
//! ```text
//!            nothing in flight                      nothing accepted, nothing to write
//! read ──► query ───────────────► answer   prepare ───────────────────────────────────► answer
//!            │ in flight, 3 times             ▲ │ promises                                ▲
//!            └────────────────────────────────┘ └──► accept ──► chosen: learn ── mine ────┘
//! write, cas ─────────────────────────────────►         │          │ another's
//!                      ▲────────── pause ◄── refused ───┘◄─────────┘
//! ```

use std::collections::VecDeque;
use std::time::Duration;

use base::{Bytes, NodeId, NodeSet, Time};
use history::{Function, Request};
use proto::{Address, TimerId};

use crate::acceptor::Register;
use crate::ballot::{Ballot, Value};
use crate::bugs::PlantedBug;
use crate::marks::Mark;
use crate::message::{Answer, Message};
use crate::server::{Ctx, Event, Server};
use crate::settings::Settings;

/// How often a read that finds a pending proposal queries again before it completes the instance
/// itself.
const MAX_READ_RETRIES: u32 = 3;

/// A key with this many queued operations rejects more.
const MAX_QUEUED_OPERATIONS: usize = 4_096;

/// The acceptor's and the proposer's state for one key at one server.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct KeyState {
    pub register: Register,
    /// The highest round that this server has used or heard of.
    round: u64,
    waiting: VecDeque<ClientOperation>,
    task: Option<Attempt>,
}

/// An operation of a client.
#[derive(Clone, Debug, Hash)]
struct ClientOperation {
    client: u32,
    id: u64,
    request: Request,
    since: Time,
    /// What was proposed for it last, and for which version. Neither chosen nor certainly dead as
    /// far as is known.
    mine: Option<(u64, Value)>,
    /// A read that met a proposal in flight: the version that has to be decided first.
    needs: Option<u64>,
    /// How often a read has queried.
    looks: u32,
}

/// An attempt at an operation.
#[derive(Clone, Debug, Hash)]
struct Attempt {
    job: ClientOperation,
    /// The instance that is prepared or proposed.
    version: u64,
    ballot: Ballot,
    phase: AttemptPhase,
    /// How often it was refused in a row: sets the pause.
    refusals: u32,
    /// The acceptors that were sent missing decisions since the last broadcast.
    told: NodeSet,
}

#[derive(Clone, Debug, Hash)]
enum AttemptPhase {
    Query {
        id: u64,
        answers: Responses,
        /// The highest version for which something was accepted.
        in_flight: u64,
    },
    Prepare {
        promises: Responses,
        accepted: Option<(Ballot, Value)>,
    },
    Accept {
        acceptances: Responses,
        value: Value,
    },
    Pause,
}

/// The servers that have responded.
#[derive(Clone, Copy, Debug, Default, Hash)]
struct Responses {
    nodes: u64,
    messages: usize,
}

impl Responses {
    fn add(&mut self, node: NodeId) {
        self.nodes |= 1 << node.index();
        self.messages += 1;
    }

    fn has(self, node: NodeId) -> bool {
        self.nodes & 1 << node.index() != 0
    }

    fn count(self, settings: &Settings) -> usize {
        if settings.has(PlantedBug::AcksCountedTwice) { self.messages } else { self.nodes.count_ones() as usize }
    }
}

/// What a newly decided version means for the current operation.
enum DecisionEffect {
    Answer(Answer),
    /// It has to be tried for the next version.
    Again,
    /// Nothing.
    GoOn,
}

impl Attempt {
    /// What is to be done now that the register is at a higher version.
    fn meaning(&mut self, register: &Register) -> DecisionEffect {
        let job = &mut self.job;
        if job.needs.is_some_and(|version| register.version >= version) {
            return DecisionEffect::Answer(Answer::Holds(register.value.payload.clone()));
        }
        if let Some((version, value)) = &job.mine
            && *version <= register.version
        {
            match register.value.author(register.version - version) {
                Some(author) if author == value.author => return DecisionEffect::Answer(Answer::Done),
                // Another value was chosen there, for ever: this one is dead and can be proposed
                // anew.
                Some(_) => job.mine = None,
                None => return DecisionEffect::Answer(Answer::Unknown),
            }
        }
        match self.phase {
            AttemptPhase::Prepare { .. } | AttemptPhase::Accept { .. } => DecisionEffect::Again,
            AttemptPhase::Query { .. } | AttemptPhase::Pause => DecisionEffect::GoOn,
        }
    }

    /// The current phase's message, for the acceptors that have not responded.
    fn message(&self, key: u32, known: u64) -> Option<(Message, Responses)> {
        let (version, ballot) = (self.version, self.ballot);
        Some(match &self.phase {
            AttemptPhase::Query { id, answers, .. } => (Message::Query { key, id: *id, version: known }, *answers),
            AttemptPhase::Prepare { promises, .. } => (Message::Prepare { key, version, ballot }, *promises),
            AttemptPhase::Accept { acceptances, value } => {
                (Message::Accept { key, version, ballot, value: value.clone() }, *acceptances)
            }
            AttemptPhase::Pause => return None,
        })
    }
}

impl Server {
    pub(crate) fn on_request(&mut self, ctx: Ctx<'_, '_>, client: u32, id: u64, request: Request) {
        if !self.serving {
            return reply(ctx, client, id, Answer::Unavailable);
        }
        let since = ctx.now.monotonic;
        let key = self.keys.entry(request.key).or_default();
        if key.waiting.len() >= MAX_QUEUED_OPERATIONS {
            return reply(ctx, client, id, Answer::Overloaded);
        }
        key.waiting.push_back(ClientOperation { client, id, request, since, mine: None, needs: None, looks: 0 });
        if key.task.is_none() {
            self.next(ctx, request.key);
        }
    }

    /// Begins the operation that has waited longest.
    fn next(&mut self, ctx: Ctx<'_, '_>, key: u32) {
        let Some(job) = self.keys.get_mut(&key).and_then(|key| key.waiting.pop_front()) else {
            ctx.out.cancel_timer(TimerId(key));
            return;
        };
        match job.request.function {
            Function::Read => self.query(ctx, key, job),
            _ => self.prepare(ctx, key, job, 0),
        }
    }

    /// Queries the latest decided version.
    fn query(&mut self, ctx: Ctx<'_, '_>, key: u32, job: ClientOperation) {
        self.questions += 1;
        let (id, me, forgot) = (self.questions, self.me, self.forgot);
        let Some(entry) = self.keys.get_mut(&key) else { return };
        let known = entry.register.version;
        let mut answers = Responses::default();
        if !forgot {
            answers.add(me);
        }
        let in_flight = if entry.register.accepted.is_some() { known + 1 } else { 0 };
        let phase = AttemptPhase::Query { id, answers, in_flight };
        entry.task = Some(Attempt { job, version: 0, ballot: Ballot::ZERO, phase, refusals: 0, told: NodeSet::EMPTY });
        self.send_phase(ctx, key);
        self.answer_query(ctx, key);
    }

    pub(crate) fn on_current(&mut self, ctx: Ctx<'_, '_>, from: NodeId, answer: Message) {
        let Message::Current { key, id, version, value, in_flight } = answer else { return };
        let Some(Attempt { phase: AttemptPhase::Query { id: asked, answers, in_flight: highest }, .. }) =
            self.task(key)
        else {
            return;
        };
        if *asked != id {
            return;
        }
        answers.add(from);
        if in_flight {
            *highest = (*highest).max(version + 1);
        }
        if let Some(value) = value {
            self.learn(ctx, key, version, &value);
        }
        self.answer_query(ctx, key);
    }

    /// With the answers of a quorum: nothing that was chosen before the read began is unknown, or
    /// in flight.
    fn answer_query(&mut self, ctx: Ctx<'_, '_>, key: u32) {
        let local = self.settings.has(PlantedBug::ReadLocal);
        let (quorum, skips) = (self.settings.promises(), self.settings.has(PlantedBug::ReadSkipsInFlight));
        let Some(entry) = self.keys.get_mut(&key) else { return };
        let Some(Attempt { phase: AttemptPhase::Query { answers, in_flight, .. }, .. }) = &entry.task else { return };
        if answers.count(&self.settings) < quorum && !local {
            return;
        }
        let open = entry.register.version + 1;
        if *in_flight < open || skips || local {
            let payload = entry.register.value.payload.clone();
            return self.finish(ctx, key, Answer::Holds(payload));
        }
        if let Some(task) = &mut entry.task {
            task.job.needs = Some(open);
            task.job.looks += 1;
            ctx.out.mark(Mark::ReadWaits);
        }
        self.pause(ctx, key);
    }

    /// Phase 1 for the open instance, at a ballot above all that were heard of.
    fn prepare(&mut self, ctx: Ctx<'_, '_>, key: u32, job: ClientOperation, refusals: u32) {
        let (node, life) = (self.me, self.life);
        let Some(entry) = self.keys.get_mut(&key) else { return };
        entry.round = entry.round.max(entry.register.promised.round) + 1;
        let ballot = Ballot { round: entry.round, node, life };
        let version = entry.register.version + 1;
        let phase = AttemptPhase::Prepare { promises: Responses::default(), accepted: None };
        entry.task = Some(Attempt { job, version, ballot, phase, refusals, told: NodeSet::EMPTY });
        self.send_phase(ctx, key);
        self.on_prepare(ctx, node, key, version, ballot);
    }

    pub(crate) fn on_promise(&mut self, ctx: Ctx<'_, '_>, from: NodeId, promise: Message) {
        let Message::Promise { key, ballot, accepted: told, .. } = promise else { return };
        let first = self.settings.has(PlantedBug::FirstAcceptedWins);
        let quorum = self.settings.promises();
        let Some(Attempt { ballot: mine, phase: AttemptPhase::Prepare { promises, accepted }, .. }) = self.task(key)
        else {
            return;
        };
        if *mine != ballot {
            return;
        }
        promises.add(from);
        let mut several = false;
        let higher = |(at, _): &(Ballot, Value)| match accepted {
            None => true,
            Some((highest, _)) => !first && at > highest,
        };
        if told.as_ref().is_some_and(higher) {
            several = accepted.is_some();
            *accepted = told;
        }
        let enough = promises.nodes.count_ones() as usize >= quorum;
        if several {
            ctx.out.mark(Mark::SeveralAccepted);
        }
        if enough {
            self.propose(ctx, key);
        }
    }

    /// Phase 2: proposes the reported value with the highest ballot, or else the operation's own.
    fn propose(&mut self, ctx: Ctx<'_, '_>, key: u32) {
        let own_first = self.settings.has(PlantedBug::OwnValueFirst);
        let Some(KeyState { register, task: Some(task), .. }) = self.keys.get_mut(&key) else { return };
        let AttemptPhase::Prepare { accepted, .. } = &mut task.phase else { return };
        let told = accepted.take().map(|(_, value)| value);
        let value = match told {
            Some(value) if !own_first || task.job.request.function == Function::Read => {
                ctx.out.mark(Mark::TakenOver);
                value
            }
            _ => match own_value(&mut task.job, register, task.version, task.ballot) {
                Ok(value) => value,
                Err(answer) => return self.finish(ctx, key, answer),
            },
        };
        let (version, ballot) = (task.version, task.ballot);
        task.phase = AttemptPhase::Accept { acceptances: Responses::default(), value: value.clone() };
        self.events.push(Event::proposed(key, version, ballot, &value));
        self.send_phase(ctx, key);
        self.on_accept(ctx, self.me, key, version, ballot, &value);
    }

    pub(crate) fn on_accepted(&mut self, ctx: Ctx<'_, '_>, from: NodeId, key: u32, version: u64, ballot: Ballot) {
        let Some(KeyState { task: Some(task), .. }) = self.keys.get_mut(&key) else { return };
        let AttemptPhase::Accept { acceptances, value } = &mut task.phase else { return };
        if (task.ballot, task.version) != (ballot, version) && !self.settings.has(PlantedBug::AcksOfAnyInstance) {
            return ctx.out.mark(Mark::LateAnswer);
        }
        acceptances.add(from);
        if acceptances.count(&self.settings) < self.settings.acceptances() {
            return;
        }
        let (value, ballot, version) = (value.clone(), task.ballot, task.version);
        // This announces a fact and promises nothing, so it need not wait for the disk.
        self.to_peers(ctx, &Message::Chosen { key, version, ballot }, Responses::default());
        self.learn(ctx, key, version, &value);
    }

    /// A higher ballot was promised. Backs off, and retries with a higher one.
    pub(crate) fn on_refused(&mut self, ctx: Ctx<'_, '_>, key: u32, ballot: Ballot, promised: Ballot) {
        let blind = self.settings.has(PlantedBug::RetriesBlindly);
        let Some(entry) = self.keys.get_mut(&key) else { return };
        entry.round = entry.round.max(promised.round);
        let Some(task) = entry.task.as_mut().filter(|task| task.ballot == ballot) else { return };
        match task.phase {
            AttemptPhase::Accept { .. } if blind => task.job.mine = None,
            AttemptPhase::Query { .. } | AttemptPhase::Pause => return,
            AttemptPhase::Prepare { .. } => ctx.out.mark(Mark::PromiseRefused),
            AttemptPhase::Accept { .. } => ctx.out.mark(Mark::AcceptRefused),
        }
        self.pause(ctx, key);
    }

    /// An acceptor lacks an earlier decision, so send it and ask again. This happens once per
    /// broadcast, because a network that duplicates messages would otherwise multiply them without
    /// bound.
    pub(crate) fn on_behind(&mut self, ctx: Ctx<'_, '_>, from: NodeId, key: u32, ballot: Ballot) {
        let Some(KeyState { register, task: Some(task), .. }) = self.keys.get_mut(&key) else { return };
        let known = register.version;
        if task.ballot != ballot || task.told.contains(from) {
            return;
        }
        task.told.insert(from);
        let Some((again, _)) = task.message(key, known) else { return };
        ctx.out.mark(Mark::Behind);
        let decided = Message::Decided { key, version: known, value: register.value.clone() };
        ctx.out.send_now(Address::Node(from), decided);
        ctx.out.send_now(Address::Node(from), again);
    }

    /// A version was decided, here or elsewhere.
    pub(crate) fn settle(&mut self, ctx: Ctx<'_, '_>, key: u32) {
        let Some(KeyState { register, task: Some(task), .. }) = self.keys.get_mut(&key) else { return };
        let mine = task.job.mine.is_some();
        let meaning = task.meaning(register);
        if mine && task.job.mine.is_none() {
            ctx.out.mark(Mark::OwnValueLost);
        }
        match meaning {
            DecisionEffect::Answer(Answer::Unknown) => {
                ctx.out.mark(Mark::TooLongAgo);
                self.finish(ctx, key, Answer::Unknown);
            }
            DecisionEffect::Answer(answer) => self.finish(ctx, key, answer),
            DecisionEffect::Again => self.pause(ctx, key),
            DecisionEffect::GoOn => {}
        }
    }

    /// A pause is over, or an answer is overdue.
    pub(crate) fn on_timer(&mut self, ctx: Ctx<'_, '_>, key: u32) {
        let patience = self.settings.patience;
        let Some(task) = self.task(key) else { return };
        if ctx.now.monotonic.since(task.job.since) > patience {
            let answer = if task.job.mine.is_some() { Answer::Unknown } else { Answer::Unavailable };
            return self.finish(ctx, key, answer);
        }
        if !matches!(task.phase, AttemptPhase::Pause) {
            return self.send_phase(ctx, key);
        }
        let (refusals, looks) = (task.refusals, task.job.looks);
        let Some(Attempt { job, .. }) = self.keys.get_mut(&key).and_then(|entry| entry.task.take()) else { return };
        if job.request.function == Function::Read && looks < MAX_READ_RETRIES {
            self.query(ctx, key, job);
        } else {
            if job.request.function == Function::Read {
                ctx.out.mark(Mark::ReadProposes);
            }
            self.prepare(ctx, key, job, refusals);
        }
    }

    /// Leaves the field to others for a random time, which grows with each refusal.
    fn pause(&mut self, ctx: Ctx<'_, '_>, key: u32) {
        let Settings { back_off, longest_back_off, .. } = self.settings;
        let Some(task) = self.task(key) else { return };
        task.phase = AttemptPhase::Pause;
        task.refusals += 1;
        let limit = (back_off * 2u32.saturating_pow(task.refusals.min(10) - 1)).min(longest_back_off);
        ctx.out.set_timer(TimerId(key), ctx.rng.duration(Duration::from_micros(1)..=limit));
    }

    /// Sends the current phase's message to all that have not responded, and sets the retry timer.
    ///
    /// It is sent without waiting for the disk, because queries and proposals promise nothing and
    /// the boot count is durable.
    fn send_phase(&mut self, ctx: Ctx<'_, '_>, key: u32) {
        let Some(KeyState { register, task: Some(task), .. }) = self.keys.get_mut(&key) else { return };
        task.told = NodeSet::EMPTY;
        let Some((message, answered)) = task.message(key, register.version) else { return };
        self.to_peers(ctx, &message, answered);
        ctx.out.set_timer(TimerId(key), self.settings.repeat);
    }

    fn to_peers(&self, ctx: Ctx<'_, '_>, message: &Message, but: Responses) {
        for peer in NodeId::all(self.settings.nodes).filter(|peer| *peer != self.me && !but.has(*peer)) {
            ctx.out.send_now(Address::Node(peer), message.clone());
        }
    }

    fn finish(&mut self, ctx: Ctx<'_, '_>, key: u32, answer: Answer) {
        let Some(task) = self.keys.get_mut(&key).and_then(|entry| entry.task.take()) else { return };
        reply(ctx, task.job.client, task.job.id, answer);
        self.next(ctx, key);
    }

    fn task(&mut self, key: u32) -> Option<&mut Attempt> {
        self.keys.get_mut(&key)?.task.as_mut()
    }

    /// The number of pending operations.
    pub(crate) fn tasks(&self) -> usize {
        self.keys.values().filter(|entry| entry.task.is_some()).count()
    }

    /// What the proposers are doing, for coverage.
    pub(crate) fn phases(&self) -> u64 {
        let phase = |entry: &KeyState| match entry.task.as_ref().map(|task| &task.phase) {
            None => 0,
            Some(AttemptPhase::Query { in_flight, .. }) => 1 << u64::from(*in_flight > 0),
            Some(AttemptPhase::Prepare { accepted, .. }) => 4 << u64::from(accepted.is_some()),
            Some(AttemptPhase::Accept { .. }) => 16,
            Some(AttemptPhase::Pause) => 32,
        };
        self.keys.values().fold(0, |phases, entry| phases | phase(entry))
    }
}

/// What the operation wants the open instance to hold, or its answer if it wants nothing: a read,
/// or a compare-and-set that does not match.
fn own_value(job: &mut ClientOperation, register: &Register, version: u64, ballot: Ballot) -> Result<Value, Answer> {
    if let Some((_, value)) = job.mine.as_ref().filter(|(of, _)| *of == version) {
        return Ok(value.clone());
    }
    match job.request.function {
        Function::Read => return Err(Answer::Holds(register.value.payload.clone())),
        Function::Cas if register.value.number() != job.request.expected => return Err(Answer::Precondition),
        _ => {}
    }
    let value = Value::after(&register.value, ballot, payload(&job.request));
    job.mine = Some((version, value.clone()));
    Ok(value)
}

fn payload(request: &Request) -> Bytes {
    let mut bytes = request.argument.to_le_bytes().to_vec();
    bytes.resize(bytes.len().max(request.size as usize), b'.');
    bytes.into()
}

/// What is answered is chosen, that is durable at a quorum: this server's own disk has no say in
/// it.
fn reply(ctx: Ctx<'_, '_>, client: u32, id: u64, answer: Answer) {
    ctx.out.send_now(Address::Client(client), Message::Reply { id, answer });
}
