//! The Paxos proposer (paper §2.2). It runs one operation per key at a time, through the query,
//! prepare and accept phases.
//!
//! ```text
//!            nothing in flight                      nothing accepted, nothing to write
//! read ──► query ───────────────► answer   prepare ───────────────────────────────────► answer
//!            │ in flight, 3 times             ▲ │ promises                                ▲
//!            └────────────────────────────────┘ └──► accept ──► chosen: learn ── mine ────┘
//! write, cas ─────────────────────────────────►         │          │ another's
//!                      ▲──────── backoff ◄── refused ───┘◄─────────┘
//! ```

use std::collections::VecDeque;
use std::time::Duration;

use base::{NodeId, NodeSet, Time};
use history::{Function, Request};
use proto::padding::binary;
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
    attempt: Option<Attempt>,
}

#[derive(Clone, Debug, Hash)]
struct ClientOperation {
    client: u32,
    id: u64,
    request: Request,
    since: Time,
    /// The version and value last proposed for this operation, while its outcome is unknown.
    proposed: Option<(u64, Value)>,
    /// For a read that found a pending proposal, the version that must be decided first.
    awaited_version: Option<u64>,
    /// How often a read has queried.
    queries: u32,
}

#[derive(Clone, Debug, Hash)]
struct Attempt {
    operation: ClientOperation,
    /// The instance that is prepared or proposed.
    version: u64,
    ballot: Ballot,
    phase: AttemptPhase,
    /// Consecutive rejections, which set the backoff.
    refusals: u32,
    /// The acceptors that were sent missing decisions since the last broadcast.
    caught_up: NodeSet,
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
    Backoff,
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
    /// Retry for the next version.
    Retry,
    /// The attempt is unaffected.
    Continue,
}

impl Attempt {
    /// The effect of a newly decided version on this attempt.
    fn effect_of(&mut self, register: &Register) -> DecisionEffect {
        let operation = &mut self.operation;
        if operation.awaited_version.is_some_and(|version| register.version >= version) {
            return DecisionEffect::Answer(Answer::Holds(register.value.payload.clone()));
        }
        if let Some((version, value)) = &operation.proposed
            && *version <= register.version
        {
            match register.value.author(register.version - version) {
                Some(author) if author == value.author => return DecisionEffect::Answer(Answer::Done),
                // Another value was chosen, so this one never will be and can be proposed again.
                Some(_) => operation.proposed = None,
                None => return DecisionEffect::Answer(Answer::Unknown),
            }
        }
        match self.phase {
            AttemptPhase::Prepare { .. } | AttemptPhase::Accept { .. } => DecisionEffect::Retry,
            AttemptPhase::Query { .. } | AttemptPhase::Backoff => DecisionEffect::Continue,
        }
    }

    /// The current phase's message, for the acceptors that have not responded.
    fn message(&self, key: u32, latest: u64) -> Option<(Message, Responses)> {
        let version = self.version;
        let ballot = self.ballot;
        Some(match &self.phase {
            AttemptPhase::Query { id, answers, .. } => (Message::Query { key, id: *id, version: latest }, *answers),
            AttemptPhase::Prepare { promises, .. } => (Message::Prepare { key, version, ballot }, *promises),
            AttemptPhase::Accept { acceptances, value } => {
                (Message::Accept { key, version, ballot, value: value.clone() }, *acceptances)
            }
            AttemptPhase::Backoff => return None,
        })
    }
}

impl Server {
    pub(crate) fn on_request(&mut self, ctx: Ctx, client: u32, id: u64, request: Request) {
        if !self.serving {
            return reply(ctx, client, id, Answer::Unavailable);
        }
        let since = ctx.now.monotonic;
        let key = self.keys.entry(request.key).or_default();
        if key.waiting.len() >= MAX_QUEUED_OPERATIONS {
            return reply(ctx, client, id, Answer::Overloaded);
        }
        let operation =
            ClientOperation { client, id, request, since, proposed: None, awaited_version: None, queries: 0 };
        key.waiting.push_back(operation);
        if key.attempt.is_none() {
            self.start_next(ctx, request.key);
        }
    }

    /// Starts the oldest queued operation.
    fn start_next(&mut self, ctx: Ctx, key: u32) {
        let Some(operation) = self.keys.get_mut(&key).and_then(|key| key.waiting.pop_front()) else {
            return ctx.out.cancel_timer(TimerId(key));
        };
        match operation.request.function {
            Function::Read => self.query(ctx, key, operation),
            _ => self.prepare(ctx, key, operation, 0),
        }
    }

    /// Queries the latest decided version.
    fn query(&mut self, ctx: Ctx, key: u32, operation: ClientOperation) {
        self.query_count += 1;
        let id = self.query_count;
        let me = self.me;
        let wiped = self.wiped;
        let Some(entry) = self.keys.get_mut(&key) else { return };
        let latest = entry.register.version;
        let mut answers = Responses::default();
        if !wiped {
            answers.add(me);
        }
        let in_flight = if entry.register.accepted.is_some() { latest + 1 } else { 0 };
        let phase = AttemptPhase::Query { id, answers, in_flight };
        let ballot = Ballot::ZERO;
        entry.attempt = Some(Attempt { operation, version: 0, ballot, phase, refusals: 0, caught_up: NodeSet::EMPTY });
        self.send_phase(ctx, key);
        self.answer_query(ctx, key);
    }

    pub(crate) fn on_current(&mut self, ctx: Ctx, from: NodeId, answer: Message) {
        let Message::Current { key, id, version, value, in_flight } = answer else { return };
        let Some(attempt) = self.attempt(key) else { return };
        let AttemptPhase::Query { id: query_id, answers, in_flight: highest } = &mut attempt.phase else { return };
        if *query_id != id {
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

    /// Completes a read once a quorum has replied. Any value chosen before the read began is then
    /// either known or reported as in flight.
    fn answer_query(&mut self, ctx: Ctx, key: u32) {
        let bug_local = self.settings.has(PlantedBug::ReadLocal);
        let quorum = self.settings.promises();
        let bug_skips = self.settings.has(PlantedBug::ReadSkipsInFlight);
        let Some(entry) = self.keys.get_mut(&key) else { return };
        let Some(attempt) = &mut entry.attempt else { return };
        let AttemptPhase::Query { answers, in_flight, .. } = &attempt.phase else { return };
        if answers.count(&self.settings) < quorum && !bug_local {
            return;
        }
        let open_version = entry.register.version + 1;
        if *in_flight < open_version || bug_skips || bug_local {
            let payload = entry.register.value.payload.clone();
            return self.finish(ctx, key, Answer::Holds(payload));
        }
        attempt.operation.awaited_version = Some(open_version);
        attempt.operation.queries += 1;
        ctx.out.mark(Mark::ReadWaits);
        self.start_backoff(ctx, key);
    }

    /// Phase 1 for the open instance, at a ballot above all that this server has seen.
    fn prepare(&mut self, ctx: Ctx, key: u32, operation: ClientOperation, refusals: u32) {
        let node = self.me;
        let life = self.life;
        let Some(entry) = self.keys.get_mut(&key) else { return };
        entry.round = entry.round.max(entry.register.promised.round) + 1;
        let ballot = Ballot { round: entry.round, node, life };
        let version = entry.register.version + 1;
        let phase = AttemptPhase::Prepare { promises: Responses::default(), accepted: None };
        entry.attempt = Some(Attempt { operation, version, ballot, phase, refusals, caught_up: NodeSet::EMPTY });
        self.send_phase(ctx, key);
        self.on_prepare(ctx, node, key, version, ballot);
    }

    pub(crate) fn on_promise(&mut self, ctx: Ctx, from: NodeId, promise: Message) {
        let Message::Promise { key, ballot, accepted: reported, .. } = promise else { return };
        let keep_old = self.settings.has(PlantedBug::FirstAcceptedWins);
        let quorum = self.settings.promises();
        let Some(attempt) = self.attempt(key).filter(|attempt| attempt.ballot == ballot) else { return };
        let AttemptPhase::Prepare { promises, accepted } = &mut attempt.phase else { return };
        promises.add(from);
        let wins = |(at, _): &(Ballot, Value)| accepted.as_ref().is_none_or(|(highest, _)| !keep_old && at > highest);
        if reported.as_ref().is_some_and(wins) {
            if accepted.is_some() {
                ctx.out.mark(Mark::SeveralAccepted);
            }
            *accepted = reported;
        }
        if promises.nodes.count_ones() as usize >= quorum {
            self.propose(ctx, key);
        }
    }

    /// Phase 2: proposes the reported value with the highest ballot, or else the operation's own.
    fn propose(&mut self, ctx: Ctx, key: u32) {
        let own_first = self.settings.has(PlantedBug::OwnValueFirst);
        let Some(KeyState { register, attempt: Some(attempt), .. }) = self.keys.get_mut(&key) else { return };
        let AttemptPhase::Prepare { accepted, .. } = &mut attempt.phase else { return };
        let reported = accepted.take().map(|(_, value)| value);
        let value = match reported {
            Some(value) if !own_first || attempt.operation.request.function == Function::Read => {
                ctx.out.mark(Mark::ValueAdopted);
                value
            }
            _ => match own_value(&mut attempt.operation, register, attempt.version, attempt.ballot) {
                Ok(value) => value,
                Err(answer) => return self.finish(ctx, key, answer),
            },
        };
        let version = attempt.version;
        let ballot = attempt.ballot;
        attempt.phase = AttemptPhase::Accept { acceptances: Responses::default(), value: value.clone() };
        self.events.push(Event::proposed(key, version, ballot, &value));
        self.send_phase(ctx, key);
        self.on_accept(ctx, self.me, key, version, ballot, &value);
    }

    pub(crate) fn on_accepted(&mut self, ctx: Ctx, from: NodeId, key: u32, version: u64, ballot: Ballot) {
        let Some(KeyState { attempt: Some(attempt), .. }) = self.keys.get_mut(&key) else { return };
        let AttemptPhase::Accept { acceptances, value } = &mut attempt.phase else { return };
        if (attempt.ballot, attempt.version) != (ballot, version) && !self.settings.has(PlantedBug::AcksOfAnyInstance) {
            return ctx.out.mark(Mark::LateAnswer);
        }
        acceptances.add(from);
        if acceptances.count(&self.settings) < self.settings.acceptances() {
            return;
        }
        let value = value.clone();
        let ballot = attempt.ballot;
        let version = attempt.version;
        // This announces a fact and promises nothing, so it need not wait for the disk.
        self.to_peers(ctx, &Message::Chosen { key, version, ballot }, Responses::default());
        self.learn(ctx, key, version, &value);
    }

    /// A higher ballot was promised. Backs off, and retries with a higher one.
    pub(crate) fn on_refused(&mut self, ctx: Ctx, key: u32, ballot: Ballot, promised: Ballot) {
        let retries_blindly = self.settings.has(PlantedBug::RetriesBlindly);
        let Some(entry) = self.keys.get_mut(&key) else { return };
        entry.round = entry.round.max(promised.round);
        let Some(attempt) = entry.attempt.as_mut().filter(|attempt| attempt.ballot == ballot) else { return };
        match attempt.phase {
            AttemptPhase::Accept { .. } if retries_blindly => attempt.operation.proposed = None,
            AttemptPhase::Query { .. } | AttemptPhase::Backoff => return,
            AttemptPhase::Prepare { .. } => ctx.out.mark(Mark::PromiseRefused),
            AttemptPhase::Accept { .. } => ctx.out.mark(Mark::AcceptRefused),
        }
        self.start_backoff(ctx, key);
    }

    /// An acceptor lacks an earlier decision, so send it and ask again. This happens once per
    /// broadcast, because a network that duplicates messages would otherwise multiply them without
    /// bound.
    pub(crate) fn on_behind(&mut self, ctx: Ctx, from: NodeId, key: u32, ballot: Ballot) {
        let Some(KeyState { register, attempt: Some(attempt), .. }) = self.keys.get_mut(&key) else { return };
        let latest = register.version;
        if attempt.ballot != ballot || attempt.caught_up.contains(from) {
            return;
        }
        attempt.caught_up.insert(from);
        let Some((request, _)) = attempt.message(key, latest) else { return };
        ctx.out.mark(Mark::Behind);
        let decided = Message::Decided { key, version: latest, value: register.value.clone() };
        ctx.out.send_now(Address::Node(from), decided);
        ctx.out.send_now(Address::Node(from), request);
    }

    /// Updates the current attempt after a version was decided.
    pub(crate) fn on_decided(&mut self, ctx: Ctx, key: u32) {
        let Some(KeyState { register, attempt: Some(attempt), .. }) = self.keys.get_mut(&key) else { return };
        let had_proposed = attempt.operation.proposed.is_some();
        let effect = attempt.effect_of(register);
        if had_proposed && attempt.operation.proposed.is_none() {
            ctx.out.mark(Mark::OwnValueLost);
        }
        match effect {
            DecisionEffect::Answer(Answer::Unknown) => {
                ctx.out.mark(Mark::OutcomeUnknown);
                self.finish(ctx, key, Answer::Unknown);
            }
            DecisionEffect::Answer(answer) => self.finish(ctx, key, answer),
            DecisionEffect::Retry => self.start_backoff(ctx, key),
            DecisionEffect::Continue => {}
        }
    }

    /// A backoff ended, or a reply is overdue.
    pub(crate) fn on_timer(&mut self, ctx: Ctx, key: u32) {
        let timeout = self.settings.patience;
        let Some(attempt) = self.attempt(key) else { return };
        if ctx.now.monotonic.since(attempt.operation.since) > timeout {
            let answer = if attempt.operation.proposed.is_some() { Answer::Unknown } else { Answer::Unavailable };
            return self.finish(ctx, key, answer);
        }
        if !matches!(attempt.phase, AttemptPhase::Backoff) {
            return self.send_phase(ctx, key);
        }
        let Some(Attempt { operation, refusals, .. }) = self.take_attempt(key) else { return };
        if operation.request.function == Function::Read {
            if operation.queries < MAX_READ_RETRIES {
                return self.query(ctx, key, operation);
            }
            ctx.out.mark(Mark::ReadProposes);
        }
        self.prepare(ctx, key, operation, refusals);
    }

    /// Backs off for a random time, whose limit doubles with each rejection.
    fn start_backoff(&mut self, ctx: Ctx, key: u32) {
        let Settings { back_off, longest_back_off, .. } = self.settings;
        let Some(attempt) = self.attempt(key) else { return };
        attempt.phase = AttemptPhase::Backoff;
        attempt.refusals += 1;
        let limit = (back_off * 2u32.saturating_pow(attempt.refusals.min(10) - 1)).min(longest_back_off);
        ctx.out.set_timer(TimerId(key), ctx.rng.duration(Duration::from_micros(1)..=limit));
    }

    /// Sends the current phase's message to all that have not responded, and sets the retry timer.
    ///
    /// It is sent without waiting for the disk, because queries and proposals promise nothing and
    /// the boot count is durable.
    fn send_phase(&mut self, ctx: Ctx, key: u32) {
        let Some(KeyState { register, attempt: Some(attempt), .. }) = self.keys.get_mut(&key) else { return };
        attempt.caught_up = NodeSet::EMPTY;
        let Some((message, answered)) = attempt.message(key, register.version) else { return };
        self.to_peers(ctx, &message, answered);
        ctx.out.set_timer(TimerId(key), self.settings.repeat);
    }

    fn to_peers(&self, ctx: Ctx, message: &Message, except: Responses) {
        for peer in NodeId::all(self.settings.nodes).filter(|peer| *peer != self.me && !except.has(*peer)) {
            ctx.out.send_now(Address::Node(peer), message.clone());
        }
    }

    fn finish(&mut self, ctx: Ctx, key: u32, answer: Answer) {
        let Some(attempt) = self.take_attempt(key) else { return };
        reply(ctx, attempt.operation.client, attempt.operation.id, answer);
        self.start_next(ctx, key);
    }

    fn attempt(&mut self, key: u32) -> Option<&mut Attempt> {
        self.keys.get_mut(&key)?.attempt.as_mut()
    }

    fn take_attempt(&mut self, key: u32) -> Option<Attempt> {
        self.keys.get_mut(&key)?.attempt.take()
    }

    /// The number of pending operations.
    pub(crate) fn attempt_count(&self) -> usize {
        self.keys.values().filter(|entry| entry.attempt.is_some()).count()
    }

    /// The phases that proposers are in, as coverage bits.
    pub(crate) fn phases(&self) -> u64 {
        let phase = |entry: &KeyState| match entry.attempt.as_ref().map(|attempt| &attempt.phase) {
            None => 0,
            Some(AttemptPhase::Query { in_flight, .. }) => 1 << u64::from(*in_flight > 0),
            Some(AttemptPhase::Prepare { accepted, .. }) => 4 << u64::from(accepted.is_some()),
            Some(AttemptPhase::Accept { .. }) => 16,
            Some(AttemptPhase::Backoff) => 32,
        };
        self.keys.values().fold(0, |phases, entry| phases | phase(entry))
    }
}

/// The value that the operation proposes, or its answer if it writes nothing (a read, or a
/// compare-and-set that does not match).
fn own_value(
    operation: &mut ClientOperation,
    register: &Register,
    version: u64,
    ballot: Ballot,
) -> Result<Value, Answer> {
    if let Some((_, value)) = operation.proposed.as_ref().filter(|(proposed_version, _)| *proposed_version == version) {
        return Ok(value.clone());
    }
    match operation.request.function {
        Function::Read => return Err(Answer::Holds(register.value.payload.clone())),
        Function::Cas if register.value.number() != operation.request.expected => return Err(Answer::Precondition),
        _ => {}
    }
    let value = Value::after(&register.value, ballot, binary::value(&operation.request).into());
    operation.proposed = Some((version, value.clone()));
    Ok(value)
}

/// Replies without waiting for the disk, because a chosen value is durable at a quorum.
fn reply(ctx: Ctx, client: u32, id: u64, answer: Answer) {
    ctx.out.send_now(Address::Client(client), Message::Reply { id, answer });
}
