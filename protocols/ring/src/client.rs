//! The client of the ring store. It sends operations to any server or to the one it was redirected
//! to, and decides each outcome.
//!
//! | event | write | read |
//! | --- | --- | --- |
//! | the server redirects, or wrote nothing | is sent to the named server, or the next one | the same |
//! | nothing sent to the server was delivered | is sent to the next server | the same |
//! | the connection broke later, or too few replicas acknowledged | `info`: it may have happened | is sent to the next server |
//! | no server responds in time | `fail`: it was never written | `fail` |

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, Time};
use history::{Completion, ErrorKind, NIL, Request};
use proto::{Actor, Address, Context, Input, Target, TimerId, Token};

use crate::message::{Answer, Message};
use crate::server::Ctx;
use crate::settings::Settings;
use crate::version_vector::number;

/// The delay before the first retry. It doubles for each further one.
const MIN_BACKOFF: Duration = Duration::from_millis(5);
/// The longest delay between retries.
const MAX_BACKOFF: Duration = Duration::from_millis(80);

/// A client of a cluster. Any number of operations can be in flight.
#[derive(Clone, Debug)]
pub struct Client {
    settings: Arc<Settings>,
    /// The default target for keys without a known coordinator. It changes only when that server
    /// fails.
    home: NodeId,
    /// Who keeps a key, as the ring has said.
    guide: BTreeMap<u32, NodeId>,
    /// Names attempts. Starts at random, so that a server which gives this client's number to
    /// another does not confuse them.
    attempts: u64,
    pending: BTreeMap<Token, PendingOperation>,
    /// Which operation waits for the answer to an attempt.
    waiting: BTreeMap<u64, Token>,
}

#[derive(Clone, Copy, Debug)]
struct PendingOperation {
    request: Request,
    target: Target,
    invoked: Time,
    /// The current attempt, or `None` during backoff.
    attempt: Option<u64>,
    /// The target of the current or next attempt.
    node: NodeId,
    /// Whether that one is to do it itself.
    here: bool,
    hops: u32,
}

impl Actor for Client {
    type Message = Message;

    fn step(&mut self, ctx: &mut Context<'_, Message>, input: Input<Message>) {
        match input {
            Input::Invoke { token, request, target } => self.on_invoke(ctx, token, request, target),
            Input::Message { from: Address::Node(from), message: Message::Reply { id, answer } } => {
                self.on_reply(ctx, from, id, answer);
            }
            Input::Lost { peer: Address::Node(node), unsent } => self.on_lost(ctx, node, unsent),
            Input::Timer(TimerId(token)) => self.on_pause_over(ctx, Token(token)),
            Input::Abandon(token) => self.on_abandon(ctx, token),
            _ => {}
        }
    }

    fn fork(&self) -> Option<Self> {
        Some(self.clone())
    }
}

impl Client {
    /// A client with a home drawn at random.
    pub fn new(settings: Arc<Settings>, ctx: &mut Context<'_, Message>) -> Self {
        let home = NodeId(ctx.rng.below(settings.nodes as u64) as u16);
        let attempts = ctx.rng.next_u64() >> 16;
        let (guide, pending, waiting) = Default::default();
        Client { settings, home, guide, attempts, pending, waiting }
    }

    fn on_invoke(&mut self, ctx: Ctx<'_, '_>, token: Token, request: Request, target: Target) {
        let (node, here) = match target {
            Target::Leader => (self.guide.get(&request.key).copied().unwrap_or(self.home), false),
            Target::Node(node) => (node, false),
            Target::Only(node) => (node, true),
        };
        if node.index() >= self.settings.nodes {
            return ctx.out.complete(token, Completion::fail(ErrorKind::Unreachable));
        }
        let invoked = ctx.now.monotonic;
        self.pending.insert(token, PendingOperation { request, target, invoked, attempt: None, node, here, hops: 0 });
        self.attempt(ctx, token);
    }

    fn on_reply(&mut self, ctx: Ctx<'_, '_>, from: NodeId, id: u64, answer: Answer) {
        let Some(&token) = self.waiting.get(&id) else { return };
        let Some(pending) = self.pending.get(&token).filter(|pending| pending.node == from) else { return };
        let key = pending.request.key;
        let completion = match answer {
            Answer::Done => Completion::ok(NIL),
            Answer::Holds(value) => Completion::ok(number(&value)),
            Answer::Unknown => Completion::info(ErrorKind::Unavailable),
            Answer::Strange => Completion::fail(ErrorKind::Other),
            Answer::Unavailable => return self.go_elsewhere(ctx, token, ErrorKind::Unavailable),
            Answer::Elsewhere(node) if node.index() < self.settings.nodes => {
                self.guide.insert(key, node);
                return self.follow(ctx, token, node);
            }
            Answer::Elsewhere(_) => Completion::fail(ErrorKind::Malformed),
        };
        self.complete(ctx, token, completion);
    }

    /// Follows a redirect. The named server coordinates even if the lookup was wrong, so redirects
    /// cannot loop.
    fn follow(&mut self, ctx: Ctx<'_, '_>, token: Token, node: NodeId) {
        let Some(pending) = self.pending.get_mut(&token) else { return };
        if let Some(attempt) = pending.attempt.take() {
            self.waiting.remove(&attempt);
        }
        (pending.node, pending.here) = (node, true);
        self.attempt(ctx, token);
    }

    fn on_lost(&mut self, ctx: Ctx<'_, '_>, node: NodeId, unsent: bool) {
        self.avoid(node);
        let is_hit = |pending: &PendingOperation| pending.attempt.is_some() && pending.node == node;
        let hit: Vec<Token> =
            self.pending.iter().filter(|(_, pending)| is_hit(pending)).map(|(token, _)| *token).collect();
        for token in hit {
            let changes = self.pending.get(&token).is_some_and(|pending| pending.request.function.is_mutation());
            if changes && !unsent {
                self.complete(ctx, token, Completion::info(ErrorKind::Disconnected));
            } else {
                self.go_elsewhere(ctx, token, if unsent { ErrorKind::Unreachable } else { ErrorKind::Disconnected });
            }
        }
    }

    fn on_pause_over(&mut self, ctx: Ctx<'_, '_>, token: Token) {
        if self.pending.get(&token).is_some_and(|pending| pending.attempt.is_none()) {
            self.attempt(ctx, token);
        }
    }

    /// The server did not respond in time. It may be paused or partitioned, so try another one
    /// next.
    fn on_abandon(&mut self, ctx: Ctx<'_, '_>, token: Token) {
        if let Some(pending) = self.release(ctx, token) {
            self.avoid(pending.node);
        }
    }

    /// The attempt had no effect. Retries at the next server after a backoff, unless the operation
    /// must end.
    fn go_elsewhere(&mut self, ctx: Ctx<'_, '_>, token: Token, why: ErrorKind) {
        let (nodes, patience) = (self.settings.nodes, self.settings.patience);
        let Some(pending) = self.pending.get_mut(&token) else { return };
        let asked = pending.node;
        let pause = (MIN_BACKOFF * 2u32.saturating_pow(pending.hops.min(10))).min(MAX_BACKOFF);
        let waited = ctx.now.monotonic.since(pending.invoked) + pause;
        if matches!(pending.target, Target::Only(_)) || waited > patience {
            self.avoid(asked);
            return self.complete(ctx, token, Completion::fail(why));
        }
        if let Some(attempt) = pending.attempt.take() {
            self.waiting.remove(&attempt);
        }
        (pending.node, pending.here) = (NodeId(((asked.index() + 1) % nodes) as u16), false);
        pending.hops += 1;
        let jitter = ctx.rng.duration(Duration::ZERO..=pause / 4);
        ctx.out.set_timer(TimerId(token.0), pause + jitter);
        self.avoid(asked);
    }

    fn attempt(&mut self, ctx: Ctx<'_, '_>, token: Token) {
        self.attempts += 1;
        let id = self.attempts;
        let Some(pending) = self.pending.get_mut(&token) else { return };
        pending.attempt = Some(id);
        self.waiting.insert(id, token);
        let PendingOperation { request, here, .. } = *pending;
        ctx.out.send(Address::Node(pending.node), Message::Request { id, request, here });
    }

    fn complete(&mut self, ctx: Ctx<'_, '_>, token: Token, completion: Completion) {
        if self.release(ctx, token).is_some() {
            ctx.out.complete(token, completion);
        }
    }

    fn release(&mut self, ctx: Ctx<'_, '_>, token: Token) -> Option<PendingOperation> {
        let pending = self.pending.remove(&token)?;
        match pending.attempt {
            Some(attempt) => _ = self.waiting.remove(&attempt),
            None => ctx.out.cancel_timer(TimerId(token.0)),
        }
        Some(pending)
    }

    /// The next operations go to others.
    fn avoid(&mut self, node: NodeId) {
        self.guide.retain(|_, guide| *guide != node);
        if self.home == node {
            self.home = NodeId(((node.index() + 1) % self.settings.nodes) as u16);
        }
    }
}
