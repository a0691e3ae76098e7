//! The client of the transactional store. It sends operations to any server, matches replies to
//! them, and decides each outcome.
//!
//! | event | transaction that writes | read-only transaction |
//! | --- | --- | --- |
//! | the server replies that nothing happened | is sent to one other server | the same |
//! | nothing sent to the server was delivered | is sent to another server | the same |
//! | the connection broke later, or the server does not know the result | `info`: it may have happened | is sent to another server |
//! | no server completes it in time | `fail` | `fail` |

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::time::Duration;

use base::{NodeId, Time};
use history::{Answer as Outcome, Completion, ErrorKind, Invocation};
use proto::{Actor, Address, Context, Input, Target, TimerId, Token};

use crate::message::{Answer, Message};
use crate::server::Ctx;
use crate::service::{answer_to, steps_of};
use crate::settings::Settings;
use crate::step::Steps;

/// The delay before the first retry. It doubles for each further one.
const MIN_BACKOFF: Duration = Duration::from_millis(5);
/// The longest delay between retries.
const MAX_BACKOFF: Duration = Duration::from_millis(80);

/// A client of a cluster. Any number of operations can be in flight.
#[derive(Clone, Debug)]
pub struct Client {
    settings: Settings,
    /// Names attempts. Starts at random, so that a server which gives this client's number to
    /// another does not confuse them.
    attempts: u64,
    pending: BTreeMap<Token, PendingOperation>,
    /// Which operation waits for the answer to an attempt.
    waiting: BTreeMap<u64, Token>,
}

#[derive(Clone, Debug, Hash)]
struct PendingOperation {
    asked: Invocation,
    steps: Steps,
    target: Target,
    invoked: Time,
    /// The current attempt, or `None` during backoff.
    attempt: Option<u64>,
    /// The target of the current or next attempt.
    node: NodeId,
    hops: u32,
}

impl PendingOperation {
    fn writes(&self) -> bool {
        self.steps.iter().any(|(_, step)| step.act.writes())
    }
}

impl Actor for Client {
    type Message = Message;

    fn step(&mut self, ctx: &mut Context<'_, Message>, input: Input<Message>) {
        match input {
            Input::Invoke { token, request, target } => self.on_invoke(ctx, token, request.into(), target),
            Input::Ask { token, invocation, target } => self.on_invoke(ctx, token, *invocation, target),
            Input::Administer { token, .. } => ctx.out.complete(token, Completion::fail(ErrorKind::Other)),
            Input::Message { from: Address::Node(from), message: Message::Reply { id, answer } } => {
                self.on_reply(ctx, from, id, answer);
            }
            Input::Lost { peer: Address::Node(node), unsent } => self.on_lost(ctx, node, unsent),
            Input::Timer(TimerId(token)) => self.on_pause_over(ctx, Token(token)),
            Input::Abandon(token) => drop(self.release(ctx, token)),
            _ => {}
        }
    }

    fn fingerprint(&self, mut state: &mut dyn Hasher) -> bool {
        (self.attempts, &self.pending, &self.waiting).hash(&mut state);
        true
    }

    fn fork(&self) -> Option<Self> {
        Some(self.clone())
    }
}

impl Client {
    /// A new, idle client.
    pub fn new(settings: Settings, ctx: &mut Context<'_, Message>) -> Self {
        let attempts = ctx.rng.next_u64() >> 16;
        Client { settings, attempts, pending: BTreeMap::new(), waiting: BTreeMap::new() }
    }

    fn on_invoke(&mut self, ctx: Ctx<'_, '_>, token: Token, asked: Invocation, target: Target) {
        let Some(steps) = steps_of(&asked) else {
            return ctx.out.complete(token, Completion::fail(ErrorKind::Other));
        };
        let node = match target {
            // There is no leader. The home of the first key can run a single-key transaction alone.
            Target::Leader => steps.first().map_or(NodeId(0), |(_, step)| step.key.home(self.settings.nodes)),
            Target::Node(node) | Target::Only(node) => node,
        };
        if node.index() >= self.settings.nodes {
            return ctx.out.complete(token, Completion::fail(ErrorKind::Unreachable));
        }
        let invoked = ctx.now.monotonic;
        self.pending.insert(token, PendingOperation { asked, steps, target, invoked, attempt: None, node, hops: 0 });
        self.attempt(ctx, token);
    }

    fn on_reply(&mut self, ctx: Ctx<'_, '_>, from: NodeId, id: u64, answer: Answer) {
        let Some(&token) = self.waiting.get(&id) else { return };
        let Some(pending) = self.pending.get(&token).filter(|pending| pending.node == from) else { return };
        let outcome: Outcome = match answer {
            Answer::Done(reads) => answer_to(&pending.asked, &reads),
            Answer::Precondition => Completion::fail(ErrorKind::Precondition).into(),
            Answer::Overloaded => Completion::fail(ErrorKind::Overloaded).into(),
            Answer::Unknown if pending.writes() => Completion::info(ErrorKind::Unavailable).into(),
            // Two coordinators have tried: it is a participant that does not answer, and no other
            // can do without it.
            Answer::Unavailable if pending.hops > 0 => Completion::fail(ErrorKind::Unavailable).into(),
            Answer::Unknown | Answer::Unavailable => return self.go_elsewhere(ctx, token, ErrorKind::Unavailable),
        };
        self.complete(ctx, token, outcome);
    }

    fn on_lost(&mut self, ctx: Ctx<'_, '_>, node: NodeId, unsent: bool) {
        let is_hit = |pending: &PendingOperation| pending.attempt.is_some() && pending.node == node;
        let hit = self.pending.iter().filter(|(_, pending)| is_hit(pending));
        let hit: Vec<(Token, bool)> = hit.map(|(token, pending)| (*token, pending.writes())).collect();
        for (token, writes) in hit {
            if writes && !unsent {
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

    /// The attempt had no effect. Retries at the next server after a backoff, unless the operation
    /// must end.
    fn go_elsewhere(&mut self, ctx: Ctx<'_, '_>, token: Token, why: ErrorKind) {
        let (nodes, patience) = (self.settings.nodes, self.settings.patience);
        let Some(pending) = self.pending.get_mut(&token) else { return };
        let pause = (MIN_BACKOFF * 2u32.saturating_pow(pending.hops.min(10))).min(MAX_BACKOFF);
        let waited = ctx.now.monotonic.since(pending.invoked) + pause;
        if matches!(pending.target, Target::Only(_)) || waited > patience {
            return self.complete(ctx, token, Completion::fail(why));
        }
        if let Some(attempt) = pending.attempt.take() {
            self.waiting.remove(&attempt);
        }
        pending.node = NodeId(((pending.node.index() + 1) % nodes) as u16);
        pending.hops += 1;
        let jitter = ctx.rng.duration(Duration::ZERO..=pause / 4);
        ctx.out.set_timer(TimerId(token.0), pause + jitter);
    }

    fn attempt(&mut self, ctx: Ctx<'_, '_>, token: Token) {
        self.attempts += 1;
        let id = self.attempts;
        let Some(pending) = self.pending.get_mut(&token) else { return };
        pending.attempt = Some(id);
        self.waiting.insert(id, token);
        ctx.out.send(Address::Node(pending.node), Message::Request { id, steps: pending.steps.clone() });
    }

    fn complete(&mut self, ctx: Ctx<'_, '_>, token: Token, outcome: impl Into<Outcome>) {
        if self.release(ctx, token).is_some() {
            ctx.out.answer(token, outcome.into());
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
}
