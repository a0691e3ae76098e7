//! The Raft client. It finds the leader, matches replies to operations, and decides each
//! operation's outcome.
//!
//! | event | write | read |
//! | --- | --- | --- |
//! | the node replies that it is not the leader | is sent to the leader | the same |
//! | nothing sent to the node was delivered | is sent to another node | the same |
//! | the connection broke later | `info`: it may have happened | is sent to another node, since reads are idempotent |
//! | the leader was deposed with the entry in its log | `info` | gets "not leader" |
//! | no leader is found in time | `fail`: it was never executed | `fail` |
//!
//! A write is thus retried only when the first attempt certainly had no effect. Every attempt has
//! its own id, so a late reply to one attempt is never mistaken for the reply to another.

use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::time::Duration;

use base::{Bytes, NodeId, Time};
use history::{AdminAction, Answer as Outcome, Completion, ErrorKind, Invocation, NIL, Request};
use proto::{Access, Actor, Address, Context, Input, Service, Target, TimerId, Token};

use crate::message::{Answer, Message};
use crate::replica::Ctx;
use crate::settings::Settings;

/// The low bits of an attempt's id, which hold the operation's slot.
const SLOT_BITS: u32 = 16;

/// The first backoff. It doubles with each attempt.
const MIN_BACKOFF: Duration = Duration::from_millis(5);
/// The longest backoff, a fraction of an election timeout.
const MAX_BACKOFF: Duration = Duration::from_millis(80);
/// The number of redirects that are followed without backoff. Two nodes that each name the other as
/// leader must not cause a tight loop.
const MAX_IMMEDIATE_REDIRECTS: u32 = 3;

/// A client of a cluster that serves `S`. Up to 65 536 operations can be in flight.
#[derive(Clone, Debug)]
pub struct Client<S> {
    settings: Settings,
    /// The presumed leader.
    leader: NodeId,
    /// Counts attempts. It starts at a random value, so that ids stay distinct if a node reuses
    /// this client's number.
    attempts: u64,
    /// The pending operations. An operation's index is part of the ids of its attempts.
    slots: Vec<Option<PendingOperation>>,
    free: Vec<u16>,
    /// The results of submitted commands and queries.
    submitted: Vec<SubmitResult>,
    service: PhantomData<fn() -> S>,
}

/// The result of a [submitted](Client::submit) command or query: the reply, or the reason why there
/// is none.
pub type SubmitResult = (Token, Result<Bytes, Completion>);

#[derive(Clone, Debug, Hash)]
struct PendingOperation {
    token: Token,
    kind: OperationKind,
    target: Target,
    invoked: Time,
    /// The id of the current attempt, or 0 during backoff.
    id: u64,
    /// The target of the current or last attempt.
    node: NodeId,
    tries: u32,
}

#[derive(Clone, Debug, Hash)]
enum OperationKind {
    /// A register operation.
    Request(Request),
    /// An operation on any other object.
    Invocation(Box<Invocation>),
    Action(AdminAction),
    /// A raw command or query of the service.
    Access(Access),
}

impl OperationKind {
    /// Whether a retry could apply the operation twice.
    fn is_mutation(&self) -> bool {
        match self {
            OperationKind::Request(request) => request.function.is_mutation(),
            OperationKind::Invocation(invocation) => invocation.request.function.is_mutation(),
            OperationKind::Action(_) => true,
            OperationKind::Access(access) => matches!(access, Access::Command(_)),
        }
    }
}

impl<S: Service> Actor for Client<S> {
    type Message = Message;

    fn step(&mut self, ctx: &mut Context<'_, Message>, input: Input<Message>) {
        match input {
            Input::Invoke { token, request, target } => {
                self.on_invoke(ctx, token, OperationKind::Request(request), target)
            }
            Input::Ask { token, invocation, target } => {
                self.on_invoke(ctx, token, OperationKind::Invocation(invocation), target)
            }
            Input::Administer { token, action, target } => {
                self.on_invoke(ctx, token, OperationKind::Action(action), target)
            }
            Input::Message { from: Address::Node(from), message: Message::Reply { id, answer } } => {
                self.on_reply(ctx, from, id, answer);
            }
            Input::Lost { peer: Address::Node(node), unsent } => self.on_lost(ctx, node, unsent),
            Input::Timer(TimerId(slot)) => self.on_backoff_end(ctx, slot as usize),
            Input::Abandon(token) => self.on_abandon(ctx, token),
            _ => {}
        }
    }

    fn fingerprint(&self, mut state: &mut dyn Hasher) -> bool {
        let Client { settings: _, leader, attempts, slots, free, submitted, service: _ } = self;
        (leader, attempts, slots, free, submitted).hash(&mut state);
        true
    }

    fn fork(&self) -> Option<Self> {
        Some(self.clone())
    }
}

impl<S: Service> Client<S> {
    /// A client that takes a random node for the leader.
    pub fn new(settings: Settings, ctx: &mut Context<'_, Message>) -> Self {
        let leader = NodeId(ctx.rng.below(settings.nodes as u64) as u16);
        let attempts = ctx.rng.next_u64() >> SLOT_BITS;
        Client {
            settings,
            leader,
            attempts,
            slots: Vec::new(),
            free: Vec::new(),
            submitted: Vec::new(),
            service: PhantomData,
        }
    }

    /// The node that the client believes to lead.
    pub fn leader(&self) -> NodeId {
        self.leader
    }

    /// Sends a command or query to the leader, for clients that are built on this one. The token
    /// must not belong to a pending operation. The result appears in
    /// [`take_submitted`](Self::take_submitted) after a later step.
    pub fn submit(&mut self, ctx: &mut Context<'_, Message>, token: Token, access: Access) {
        self.on_invoke(ctx, token, OperationKind::Access(access), Target::Leader);
    }

    /// The results of submissions since the last call.
    pub fn take_submitted(&mut self) -> Vec<SubmitResult> {
        std::mem::take(&mut self.submitted)
    }

    /// The id of the attempt that an operation waits for.
    #[cfg(test)]
    pub(crate) fn attempt_of(&self, token: Token) -> Option<u64> {
        self.slots.iter().flatten().find(|pending| pending.token == token).map(|pending| pending.id)
    }

    /// The node that an operation waits for.
    #[cfg(test)]
    pub(crate) fn node_of(&self, token: Token) -> Option<NodeId> {
        self.slots.iter().flatten().find(|pending| pending.token == token).map(|pending| pending.node)
    }

    fn on_invoke(&mut self, ctx: Ctx, token: Token, kind: OperationKind, target: Target) {
        let node = target.node_or(self.leader);
        if node.index() >= self.settings.nodes {
            return ctx.out.complete(token, Completion::fail(ErrorKind::Unreachable));
        }
        let Some(slot) = self.free_slot() else {
            let refused = Completion::fail(ErrorKind::Overloaded);
            return match kind {
                OperationKind::Access(_) => self.submitted.push((token, Err(refused))),
                _ => ctx.out.complete(token, refused),
            };
        };
        let invoked = ctx.now.monotonic;
        self.slots[slot] = Some(PendingOperation { token, kind, target, invoked, id: 0, node, tries: 0 });
        self.attempt(ctx, slot, node);
    }

    fn on_reply(&mut self, ctx: Ctx, from: NodeId, id: u64, answer: Answer) {
        let slot = (id & ((1 << SLOT_BITS) - 1)) as usize;
        let Some(pending) = self.slots.get_mut(slot).and_then(Option::as_mut) else { return };
        if pending.id != id || pending.node != from {
            return; // a late reply to an earlier attempt
        }
        match answer {
            Answer::Done(reply) if matches!(pending.kind, OperationKind::Access(_)) => {
                self.leader = from;
                let done = self.release(ctx, slot).map(|pending| (pending.token, Ok(reply)));
                self.submitted.extend(done);
            }
            Answer::Done(reply) => {
                let outcome: Outcome = match &pending.kind {
                    OperationKind::Request(request) => S::register_answer(request, &reply),
                    OperationKind::Invocation(invocation) => S::answer(invocation, &reply),
                    OperationKind::Action(_) | OperationKind::Access(_) => Completion::ok(NIL).into(),
                };
                if !matches!(pending.target, Target::Only(_)) {
                    self.leader = from;
                }
                self.complete(ctx, slot, outcome);
            }
            Answer::NotLeader(hint) => self.on_not_leader(ctx, slot, hint),
            Answer::Refused => self.complete(ctx, slot, Completion::fail(ErrorKind::Other)),
            Answer::Overloaded => self.complete(ctx, slot, Completion::fail(ErrorKind::Overloaded)),
            Answer::Unavailable => self.retry_elsewhere(ctx, slot, ErrorKind::Unavailable),
            Answer::LeaderChanged => {
                self.suspect(from);
                self.complete(ctx, slot, Completion::info(ErrorKind::LeaderChanged));
            }
        }
    }

    /// Follows the first few redirects immediately. After that, or without a hint, it tries the
    /// next node after a backoff.
    fn on_not_leader(&mut self, ctx: Ctx, slot: usize, hint: Option<NodeId>) {
        let Some(pending) = &self.slots[slot] else { return };
        let last_node = pending.node;
        let hint = hint.filter(|hint| hint.index() < self.settings.nodes && *hint != last_node);
        let immediate = pending.tries < MAX_IMMEDIATE_REDIRECTS && !matches!(pending.target, Target::Only(_));
        let Some(leader) = hint else { return self.retry_elsewhere(ctx, slot, ErrorKind::NoLeader) };
        self.leader = leader;
        if immediate {
            self.attempt(ctx, slot, leader);
        } else {
            self.back_off(ctx, slot, leader, ErrorKind::NoLeader);
        }
    }

    fn on_lost(&mut self, ctx: Ctx, node: NodeId, unsent: bool) {
        self.suspect(node);
        for slot in 0..self.slots.len() {
            let Some(pending) = &self.slots[slot] else { continue };
            if pending.id == 0 || pending.node != node {
                continue;
            }
            if unsent {
                self.retry_elsewhere(ctx, slot, ErrorKind::Unreachable);
            } else if pending.kind.is_mutation() {
                self.complete(ctx, slot, Completion::info(ErrorKind::Disconnected));
            } else {
                self.retry_elsewhere(ctx, slot, ErrorKind::Disconnected);
            }
        }
    }

    fn on_backoff_end(&mut self, ctx: Ctx, slot: usize) {
        if let Some(Some(pending)) = self.slots.get(slot)
            && pending.id == 0
        {
            self.attempt(ctx, slot, pending.node);
        }
    }

    /// The node did not respond in time. It may be paused or partitioned, so try another one next.
    fn on_abandon(&mut self, ctx: Ctx, token: Token) {
        let has_token = |slot: &Option<PendingOperation>| slot.as_ref().is_some_and(|pending| pending.token == token);
        let Some(slot) = self.slots.iter().position(has_token) else { return };
        if let Some(pending) = self.release(ctx, slot) {
            self.suspect(pending.node);
        }
    }

    /// The attempt had no effect. Tries the next node, or the leader if one is known by then.
    fn retry_elsewhere(&mut self, ctx: Ctx, slot: usize, error: ErrorKind) {
        let Some(pending) = &self.slots[slot] else { return };
        let last_node = pending.node;
        self.suspect(last_node);
        let node = if self.leader == last_node { self.next_node(last_node) } else { self.leader };
        self.back_off(ctx, slot, node, error);
    }

    /// Retries at `node` after a backoff, unless the operation must end.
    fn back_off(&mut self, ctx: Ctx, slot: usize, node: NodeId, error: ErrorKind) {
        let timeout = self.settings.patience;
        let Some(pending) = &mut self.slots[slot] else { return };
        let backoff = (MIN_BACKOFF * 2u32.saturating_pow(pending.tries.min(10))).min(MAX_BACKOFF);
        let waited = ctx.now.monotonic.since(pending.invoked) + backoff;
        if matches!(pending.target, Target::Only(_)) || waited > timeout {
            return self.complete(ctx, slot, Completion::fail(error));
        }
        pending.id = 0;
        pending.node = node;
        pending.tries += 1;
        // Jitter keeps clients that were rejected together from retrying together.
        let jitter = ctx.rng.duration(Duration::ZERO..=backoff / 4);
        ctx.out.set_timer(TimerId(slot as u32), backoff + jitter);
    }

    fn attempt(&mut self, ctx: Ctx, slot: usize, node: NodeId) {
        let Some(pending) = &mut self.slots[slot] else { return };
        self.attempts = self.attempts.wrapping_add(1) & (u64::MAX >> SLOT_BITS);
        // Id 0 is reserved for backoff.
        self.attempts = self.attempts.max(1);
        pending.id = self.attempts << SLOT_BITS | slot as u64;
        pending.node = node;
        pending.tries += 1;
        let here = matches!(pending.target, Target::Only(_));
        let id = pending.id;
        let message = match &pending.kind {
            OperationKind::Request(request) => Message::Request { id, here, access: S::access(request) },
            OperationKind::Invocation(invocation) => match S::access_to(invocation) {
                Some(access) => Message::Request { id, here, access },
                None => return self.complete(ctx, slot, Completion::fail(ErrorKind::Other)),
            },
            OperationKind::Action(action) => Message::Admin { id, action: *action },
            OperationKind::Access(access) => Message::Request { id, here, access: access.clone() },
        };
        ctx.out.send(Address::Node(node), message);
    }

    fn complete(&mut self, ctx: Ctx, slot: usize, outcome: impl Into<Outcome>) {
        let Some(pending) = self.release(ctx, slot) else { return };
        let outcome = outcome.into();
        match pending.kind {
            OperationKind::Access(_) => self.submitted.push((pending.token, Err(outcome.completion))),
            _ => ctx.out.answer(pending.token, outcome),
        }
    }

    fn release(&mut self, ctx: Ctx, slot: usize) -> Option<PendingOperation> {
        let pending = self.slots[slot].take()?;
        self.free.push(slot as u16);
        if pending.id == 0 {
            ctx.out.cancel_timer(TimerId(slot as u32));
        }
        Some(pending)
    }

    fn free_slot(&mut self) -> Option<usize> {
        if let Some(slot) = self.free.pop() {
            return Some(usize::from(slot));
        }
        let slot = self.slots.len();
        (slot < 1 << SLOT_BITS).then(|| self.slots.push(None)).map(|()| slot)
    }

    /// The presumed leader may not be one, so the next operation goes to the next node.
    fn suspect(&mut self, node: NodeId) {
        if self.leader == node {
            self.leader = self.next_node(node);
        }
    }

    fn next_node(&self, node: NodeId) -> NodeId {
        NodeId(((node.index() + 1) % self.settings.nodes) as u16)
    }
}
