//! The client library of the lock service. It keeps its processes' sessions alive, and stops using
//! their locks before the leases expire.
//!
//! Like Chubby's proxies, one client serves several processes. Each has its own session, and one
//! KeepAlive covers all. Commands go through the Raft client, which finds the leader and decides
//! their outcomes.
//!
//! | a process | the client |
//! | --- | --- |
//! | has a valid lease | serves it |
//! | is in *jeopardy*: no server confirmed the session in time | blocks it, and keeps trying for the *grace period* |
//! | has lost its session | fails its operations, and forgets its locks |
//! | had an operation time out | forgets it. It continues as a new process, and its session expires |

mod holder;
mod steps;

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

use base::{Bytes, Time};
use history::{Answer, Completion, Datum, ErrorKind, Function, Invocation, NIL};
use proto::{Access, Actor, Context, Input, TimerId, Token};
use raft::Message;

use crate::command::{Command, Mode, Query, Reply, number};
use crate::marks::Mark;
use crate::service::LockService;
use crate::settings::Settings;

use holder::{Holder, LockAction, PendingOperation};

/// The KeepAlive timer. The Raft client's timers have lower ids.
const KEEP_ALIVE_TIMER: TimerId = TimerId(1 << 16);

/// The tokens of commands given to the Raft client start here. Those of operations are lower.
const FIRST_COMMAND_TOKEN: u32 = 1 << 31;

type Ctx<'a, 'b> = &'a mut Context<'b, Message>;

/// A client of the lock service.
#[derive(Clone, Debug)]
pub struct Client {
    settings: Settings,
    raft: raft::Client<LockService>,
    /// Its listener id, to which events are addressed.
    listener: u64,
    /// The processes, by name.
    holders: BTreeMap<String, Holder>,
    purposes: BTreeMap<Token, CommandPurpose>,
    /// Counts commands, to give them tokens.
    sent: u32,
    /// The pending KeepAlive, and when it was sent.
    pending_keep_alive: Option<(Token, Time)>,
    is_timer_set: bool,
}

/// What a command was sent for.
#[derive(Clone, Debug, Hash)]
enum CommandPurpose {
    /// The operation of the process with this name.
    Process(String),
    /// A read without a lock.
    Reader(Token),
    /// A KeepAlive for these sessions.
    KeepAlive(Vec<u64>),
}

impl Actor for Client {
    type Message = Message;

    fn step(&mut self, ctx: Ctx, input: Input<Message>) {
        match input {
            Input::Ask { token, invocation, .. } if invocation.object == GUARDED_FILE => {
                self.on_invocation(ctx, token, &invocation);
            }
            Input::Ask { token, ref invocation, .. } if !matches!(invocation.object, "set" | history::REGISTER) => {
                ctx.out.complete(token, Completion::fail(ErrorKind::Malformed));
            }
            Input::Message { message: Message::Reply { answer: raft::Answer::Done(ref reply), .. }, .. }
                if Reply::is_event(reply) =>
            {
                self.on_event(ctx, reply);
            }
            Input::Timer(KEEP_ALIVE_TIMER) => self.on_keep_alive_timer(ctx),
            Input::Abandon(token) if self.on_abandon(ctx, token) => {}
            input => self.raft.step(ctx, input),
        }
        for (purpose, reply) in self.raft.take_submitted() {
            self.on_reply(ctx, purpose, reply);
        }
    }

    fn fingerprint(&self, mut state: &mut dyn Hasher) -> bool {
        let Client { settings: _, raft, listener, holders, purposes, sent, pending_keep_alive, is_timer_set } = self;
        (listener, holders, purposes, sent, pending_keep_alive, is_timer_set).hash(&mut state);
        raft.fingerprint(state)
    }

    fn fork(&self) -> Option<Self> {
        Some(self.clone())
    }
}

/// The object that is a file and its lock.
const GUARDED_FILE: &str = "guarded-file";

/// The path of a guarded file.
pub fn path_of(key: u32) -> String {
    format!("/locks/{key}")
}

impl Client {
    /// A client without processes.
    pub fn new(settings: Settings, ctx: Ctx) -> Self {
        let raft = raft::Client::new(settings.raft.clone(), ctx);
        let (holders, purposes) = Default::default();
        let listener = ctx.rng.next_u64();
        Client { settings, raft, listener, holders, purposes, sent: 0, pending_keep_alive: None, is_timer_set: false }
    }

    /// Handles a process's operation. The invocation identifies the process, by its name or by its
    /// fencing token.
    fn on_invocation(&mut self, ctx: Ctx, token: Token, invocation: &Invocation) {
        let key = invocation.request.key;
        let value = invocation.value();
        let sequencer = |value: &Datum| value.integer().and_then(|token| u64::try_from(token).ok());
        let (name, lock_action) = match invocation.request.function {
            Function::Acquire => {
                let (name, mode) = match value.items() {
                    [name, mode] if mode.text() == Some("shared") => (name.text(), Mode::Shared),
                    _ => (value.text(), Mode::Exclusive),
                };
                (name.map(str::to_string), LockAction::Acquire(mode))
            }
            Function::Release => (value.text().map(str::to_string), LockAction::Release),
            Function::Read => match sequencer(&value).and_then(|token| self.holder_of(key, token)) {
                Some(name) => (Some(name), LockAction::Read { pause_drawn: false }),
                None => {
                    let query = Access::Query(Query::Read(path_of(key)).encode());
                    self.submit(ctx, CommandPurpose::Reader(token), query);
                    return;
                }
            },
            Function::Write => match value.items() {
                [token, value] => match (sequencer(token), sequencer(value)) {
                    (Some(token), Some(value)) => {
                        (self.holder_of(key, token), LockAction::Write { token, value, is_checked: false })
                    }
                    _ => (None, LockAction::Release),
                },
                _ => (None, LockAction::Release),
            },
            _ => return ctx.out.complete(token, Completion::fail(ErrorKind::Malformed)),
        };
        // A process that does not hold the lock has lost it without being told.
        let Some(name) = name else { return ctx.out.complete(token, Completion::fail(ErrorKind::Precondition)) };
        let session = ctx.rng.next_u64();
        let holder = self.holders.entry(name.clone()).or_insert_with(|| Holder::new(session));
        if holder.pending.is_some() {
            return ctx.out.complete(token, Completion::fail(ErrorKind::Overloaded));
        }
        holder.pending = Some(PendingOperation { token, key, since: ctx.now.monotonic, lock_action, purpose: None });
        if !std::mem::replace(&mut self.is_timer_set, true) {
            ctx.out.set_timer(KEEP_ALIVE_TIMER, self.settings.keep_alive_interval());
        }
        self.advance(ctx, &name);
    }

    /// The name of the process that holds the lock of this file with this sequencer.
    fn holder_of(&self, key: u32, token: u64) -> Option<String> {
        let holds = |holder: &Holder| holder.held.get(&key).is_some_and(|held| held.token == token);
        self.holders.iter().find(|(_, holder)| holds(holder)).map(|(name, _)| name.clone())
    }

    fn submit(&mut self, ctx: Ctx, purpose: CommandPurpose, access: Access) -> Token {
        self.sent = (self.sent + 1) % FIRST_COMMAND_TOKEN;
        let token = Token(FIRST_COMMAND_TOKEN + self.sent);
        self.purposes.insert(token, purpose);
        self.raft.submit(ctx, token, access);
        token
    }

    fn on_reply(&mut self, ctx: Ctx, token: Token, reply: Result<Bytes, Completion>) {
        let reply = reply.and_then(|reply| Reply::decode(&reply).map_err(|_| Completion::info(ErrorKind::Malformed)));
        match self.purposes.remove(&token) {
            Some(CommandPurpose::Process(name)) => self.on_process_reply(ctx, &name, token, reply),
            Some(CommandPurpose::Reader(token)) => ctx.out.answer(token, read(reply)),
            Some(CommandPurpose::KeepAlive(sessions)) => self.on_keep_alive_reply(ctx, token, &sessions, reply),
            None => {}
        }
    }

    /// The runtime abandoned an operation. Its process continues under a new id, and its session is
    /// no longer kept alive.
    fn on_abandon(&mut self, ctx: Ctx, token: Token) -> bool {
        let has_token = |holder: &Holder| holder.pending.as_ref().is_some_and(|pending| pending.token == token);
        if let Some(name) = self.holders.iter().find(|(_, holder)| has_token(holder)).map(|(name, _)| name.clone()) {
            let purpose = self.holders.remove(&name).and_then(|holder| holder.pending?.purpose);
            if let Some((purpose, _)) = purpose {
                self.abandon(ctx, purpose);
            }
            return true;
        }
        let is_read = |purpose: &CommandPurpose| matches!(purpose, CommandPurpose::Reader(reader) if *reader == token);
        let read = self.purposes.iter().find(|(_, purpose)| is_read(purpose)).map(|(token, _)| *token);
        read.inspect(|purpose| self.abandon(ctx, *purpose)).is_some()
    }

    fn abandon(&mut self, ctx: Ctx, purpose: Token) {
        self.purposes.remove(&purpose);
        self.raft.step(ctx, Input::Abandon(purpose));
    }

    /// Sends a KeepAlive, wakes paused processes, and times out those that waited too long.
    fn on_keep_alive_timer(&mut self, ctx: Ctx) {
        let now = ctx.now.monotonic;
        self.is_timer_set = !self.holders.is_empty();
        if !self.is_timer_set {
            return;
        }
        ctx.out.set_timer(KEEP_ALIVE_TIMER, self.settings.keep_alive_interval());
        let is_lost = |since: Time| now.since(since) >= self.settings.keep_alive_interval() * 2;
        if let Some((purpose, _)) = self.pending_keep_alive.filter(|(_, since)| is_lost(*since)) {
            self.pending_keep_alive = None;
            self.abandon(ctx, purpose);
        }
        for holder in self.holders.values_mut() {
            holder.paused_until = holder.paused_until.filter(|until| now < *until);
        }
        if self.pending_keep_alive.is_none() {
            self.keep_alive(ctx);
        }
        let names: Vec<String> = self.holders.keys().cloned().collect();
        for name in names {
            self.check_lease(ctx, &name);
        }
    }

    fn keep_alive(&mut self, ctx: Ctx) {
        let is_active = |holder: &&Holder| holder.is_open && !holder.is_paused();
        let sessions: Vec<u64> = self.holders.values().filter(is_active).map(|holder| holder.session).collect();
        if !sessions.is_empty() {
            let command = Command::KeepAlive { listener: self.listener, sessions: sessions.clone() };
            let purpose = self.submit(ctx, CommandPurpose::KeepAlive(sessions), Access::Command(command.encode()));
            self.pending_keep_alive = Some((purpose, ctx.now.monotonic));
        }
    }

    /// A server confirms which sessions are alive. Each lasts one lease from its renewal, which was
    /// after the client sent the KeepAlive.
    fn on_keep_alive_reply(&mut self, ctx: Ctx, purpose: Token, sessions: &[u64], reply: Result<Reply, Completion>) {
        let Some((_, since)) = self.pending_keep_alive.take_if(|(token, _)| *token == purpose) else { return };
        let Ok(Reply::Alive(alive, locks)) = reply else { return };
        for session in sessions {
            let Some(name) = self.name_of(*session) else { continue };
            if !alive.contains(session) {
                self.on_session_lost(ctx, &name);
                continue;
            }
            self.extend_lease(ctx, &name, since);
            let held = locks.iter().filter(|(owner, _, _)| owner == session);
            for (_, path, token) in held {
                if self.on_grant(ctx, &name, path, *token, None) {
                    ctx.out.mark(Mark::GrantMissed.number());
                }
            }
            self.advance(ctx, &name);
        }
    }

    fn on_event(&mut self, ctx: Ctx, event: &Bytes) {
        match Reply::decode(event) {
            Ok(Reply::Got(session, path, token, content)) => {
                if let Some(name) = self.name_of(session)
                    && self.on_grant(ctx, &name, &path, token, Some(number(&content)))
                {
                    self.advance(ctx, &name);
                }
            }
            Ok(Reply::Ended(session)) => {
                self.name_of(session).into_iter().for_each(|name| self.on_session_lost(ctx, &name));
            }
            _ => {}
        }
    }

    /// The process that has this session, unless it is paused.
    fn name_of(&self, session: u64) -> Option<String> {
        let has_session = |holder: &Holder| holder.session == session && !holder.is_paused();
        self.holders.iter().find(|(_, holder)| has_session(holder)).map(|(name, _)| name.clone())
    }
}

fn read(reply: Result<Reply, Completion>) -> Answer {
    match reply {
        Ok(Reply::Content(content)) => Completion::ok(number(&content)).into(),
        Ok(Reply::Missing) => Completion::ok(NIL).into(),
        Ok(_) => Completion::fail(ErrorKind::Malformed).into(),
        Err(completion) => completion.into(),
    }
}
