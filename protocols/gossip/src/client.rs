//! The gossip client. It sends operations to any member, matches replies to them, and decides each
//! outcome.
//!
//! | event | update | read |
//! | --- | --- | --- |
//! | nothing sent to the member was delivered | is sent to another member | the same |
//! | the connection broke later | `info`: it may have happened | is sent to another member |
//! | no member responds in time | `fail` | `fail` |

use std::collections::BTreeMap;
use std::time::Duration;

use base::{NodeId, Time};
use history::{Answer, Completion, ErrorKind, Invocation};
use proto::{Actor, Address, Context, Input, Target, TimerId, Token};

use crate::message::{ClientRequest, Message};
use crate::server::Ctx;
use crate::service::{answer_to, ask_for};
use crate::settings::Settings;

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
}

#[derive(Clone, Debug)]
struct PendingOperation {
    ask: ClientRequest,
    target: Target,
    invoked: Time,
    /// The current attempt, or `None` during backoff.
    attempt: Option<u64>,
    /// The target of the current or next attempt.
    node: NodeId,
    hops: u32,
}

impl Actor for Client {
    type Message = Message;

    fn step(&mut self, ctx: &mut Context<'_, Message>, input: Input<Message>) {
        match input {
            Input::Invoke { token, request, target } => self.on_invoke(ctx, token, &request.into(), target),
            Input::Ask { token, invocation, target } => self.on_invoke(ctx, token, &invocation, target),
            Input::Administer { token, .. } => ctx.out.complete(token, Completion::fail(ErrorKind::Other)),
            Input::Message { from: Address::Node(_), message: Message::Reply { id, reply } } => {
                let found = self.pending.iter().find(|(_, pending)| pending.attempt == Some(id));
                let Some((token, answer)) = found.map(|(token, pending)| (*token, answer_to(pending.ask, &reply)))
                else {
                    return;
                };
                self.end(ctx, token, answer);
            }
            Input::Lost { peer: Address::Node(node), unsent } => self.on_lost(ctx, node, unsent),
            Input::Timer(TimerId(token)) => self.attempt(ctx, Token(token)),
            Input::Abandon(token) => drop(self.release(ctx, token)),
            _ => {}
        }
    }

    fn fork(&self) -> Option<Self> {
        Some(self.clone())
    }
}

impl Client {
    /// A new, idle client.
    pub(crate) fn new(settings: Settings, ctx: Ctx<'_, '_>) -> Self {
        Client { settings, attempts: ctx.rng.next_u64() >> 16, pending: BTreeMap::new() }
    }

    fn on_invoke(&mut self, ctx: Ctx<'_, '_>, token: Token, invocation: &Invocation, target: Target) {
        let nodes = self.settings.nodes;
        let node = match target {
            // There is no leader.
            Target::Leader => NodeId(ctx.rng.below(nodes as u64) as u16),
            Target::Node(node) | Target::Only(node) => node,
        };
        let Some(ask) = ask_for(invocation) else {
            return ctx.out.complete(token, Completion::fail(ErrorKind::Other));
        };
        if node.index() >= nodes {
            return ctx.out.complete(token, Completion::fail(ErrorKind::Unreachable));
        }
        let invoked = ctx.now.monotonic;
        self.pending.insert(token, PendingOperation { ask, target, invoked, attempt: None, node, hops: 0 });
        self.attempt(ctx, token);
    }

    fn attempt(&mut self, ctx: Ctx<'_, '_>, token: Token) {
        let Some(pending) = self.pending.get_mut(&token).filter(|pending| pending.attempt.is_none()) else { return };
        self.attempts += 1;
        pending.attempt = Some(self.attempts);
        ctx.out.send(Address::Node(pending.node), Message::Request { id: self.attempts, ask: pending.ask });
    }

    fn on_lost(&mut self, ctx: Ctx<'_, '_>, node: NodeId, unsent: bool) {
        let hit = self.pending.iter().filter(|(_, pending)| pending.attempt.is_some() && pending.node == node);
        let hit: Vec<(Token, bool)> = hit.map(|(token, pending)| (*token, pending.ask.changes())).collect();
        for (token, changes) in hit {
            if changes && !unsent {
                self.end(ctx, token, Completion::info(ErrorKind::Disconnected));
            } else {
                self.go_elsewhere(ctx, token, if unsent { ErrorKind::Unreachable } else { ErrorKind::Disconnected });
            }
        }
    }

    /// The attempt had no effect. Retries at the next member after a backoff, unless the operation
    /// must end.
    fn go_elsewhere(&mut self, ctx: Ctx<'_, '_>, token: Token, why: ErrorKind) {
        let Some(pending) = self.pending.get_mut(&token) else { return };
        let pause = (MIN_BACKOFF * 2u32.saturating_pow(pending.hops.min(10))).min(MAX_BACKOFF);
        let waited = ctx.now.monotonic.since(pending.invoked) + pause;
        if matches!(pending.target, Target::Only(_)) || waited > self.settings.patience {
            return self.end(ctx, token, Completion::fail(why));
        }
        pending.attempt = None;
        pending.node = NodeId(((pending.node.index() + 1) % self.settings.nodes) as u16);
        pending.hops += 1;
        let jitter = ctx.rng.duration(Duration::ZERO..=pause / 4);
        ctx.out.set_timer(TimerId(token.0), pause + jitter);
    }

    fn end(&mut self, ctx: Ctx<'_, '_>, token: Token, answer: impl Into<Answer>) {
        if self.release(ctx, token).is_some() {
            ctx.out.answer(token, answer.into());
        }
    }

    fn release(&mut self, ctx: Ctx<'_, '_>, token: Token) -> Option<PendingOperation> {
        let pending = self.pending.remove(&token)?;
        if pending.attempt.is_none() {
            ctx.out.cancel_timer(TimerId(token.0));
        }
        Some(pending)
    }
}
