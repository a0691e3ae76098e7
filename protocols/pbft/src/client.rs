//! The PBFT client. It sends each request to all servers, and retransmits until f + 1 replies
//! agree.
//!
//! Servers execute each (client, number) pair once, so retransmission is safe. An operation's
//! outcome is unknown only if the runtime abandons it.

use std::collections::BTreeMap;
use std::hash::{Hash as _, Hasher};
use std::marker::PhantomData;

use base::{Bytes, NodeId};
use history::{Answer, Completion, ErrorKind, Invocation, Request as RegisterRequest};
use proto::{Access, Actor, Address, Context, Input, Service, Target, TimerId, Token};

use crate::keys::Signer;
use crate::message::{Message, Request};
use crate::replica::Ctx;
use crate::settings::Settings;

/// The low bits of a client id, which identify one of its concurrent operations. A server caches
/// one reply per id.
const SLOT_BITS: u32 = 16;

/// A client of a cluster that serves `S`. Up to 65 536 operations can be in flight.
#[derive(Clone, Debug)]
pub struct Client<S> {
    settings: Settings,
    id: u64,
    /// How many operations each slot has had.
    numbers: Vec<u64>,
    free: Vec<u16>,
    pending: BTreeMap<u16, PendingOperation>,
    service: PhantomData<fn() -> S>,
}

#[derive(Clone, Debug)]
struct PendingOperation {
    token: Token,
    kind: OperationKind,
    /// The server whose own reply is required, if any.
    only: Option<NodeId>,
    request: Request,
    replies: BTreeMap<NodeId, Bytes>,
    /// How often the request was broadcast.
    broadcasts: u32,
}

/// How often a client asks for the reply of one specific server before it accepts the others'.
const MAX_TARGETED_ATTEMPTS: u32 = 3;

#[derive(Clone, Debug)]
enum OperationKind {
    Register(RegisterRequest),
    Other(Box<Invocation>),
}

impl<S: Service> Actor for Client<S> {
    type Message = Message;

    fn step(&mut self, ctx: &mut Context<'_, Message>, input: Input<Message>) {
        match input {
            Input::Invoke { token, request, target } => {
                self.start_operation(ctx, token, OperationKind::Register(request), Some(S::access(&request)), target);
            }
            Input::Ask { token, invocation, target } => {
                let access = S::access_to(&invocation);
                self.start_operation(ctx, token, OperationKind::Other(invocation), access, target);
            }
            Input::Administer { token, .. } => ctx.out.complete(token, Completion::fail(ErrorKind::Other)),
            Input::Message { from: Address::Node(from), message: Message::Reply { client, number, reply } } => {
                self.on_reply(ctx, from, (client, number), reply);
            }
            Input::Timer(TimerId(slot)) => self.broadcast(ctx, slot as u16),
            Input::Abandon(token) => {
                let slot = self.pending.iter().find(|(_, pending)| pending.token == token).map(|(slot, _)| *slot);
                slot.into_iter().for_each(|slot| drop(self.release(ctx, slot)));
            }
            _ => {}
        }
    }

    fn fingerprint(&self, mut state: &mut dyn Hasher) -> bool {
        for (slot, PendingOperation { request, replies, .. }) in &self.pending {
            (slot, request.number, replies).hash(&mut state);
        }
        true
    }

    fn fork(&self) -> Option<Self> {
        Some(self.clone())
    }
}

impl<S: Service> Client<S> {
    /// A client with a random id.
    pub fn new(settings: Settings, ctx: &mut Context<'_, Message>) -> Self {
        let id = ctx.rng.next_u64() >> SLOT_BITS << SLOT_BITS;
        Client { settings, id, numbers: Vec::new(), free: Vec::new(), pending: BTreeMap::new(), service: PhantomData }
    }

    fn start_operation(&mut self, ctx: Ctx, token: Token, kind: OperationKind, access: Option<Access>, target: Target) {
        let Some(access) = access else { return ctx.out.complete(token, Completion::fail(ErrorKind::Other)) };
        let only = if let Target::Only(node) = target { Some(node) } else { None };
        let is_bad_target = only.is_some_and(|node| node.index() >= self.settings.nodes);
        let Some(slot) = (!is_bad_target).then(|| self.free_slot()).flatten() else {
            return ctx.out.complete(token, Completion::fail(ErrorKind::Unreachable));
        };
        let number = &mut self.numbers[usize::from(slot)];
        *number += 1;
        let client = self.id | u64::from(slot);
        let number = *number;
        let signature =
            self.settings.keys.sign(Signer::Client(client), &Request::signed_bytes(client, number, &access));
        let request = Request { client, number, access, signature };
        self.pending
            .insert(slot, PendingOperation { token, kind, only, request, replies: BTreeMap::new(), broadcasts: 0 });
        self.broadcast(ctx, slot);
    }

    /// Sends to all servers, because a server can only reply on a connection that the client has
    /// used.
    fn broadcast(&mut self, ctx: Ctx, slot: u16) {
        let Some(pending) = self.pending.get_mut(&slot) else { return };
        for node in NodeId::all(self.settings.nodes) {
            ctx.out.send(Address::Node(node), Message::Request(pending.request.clone()));
        }
        ctx.out.set_timer(TimerId(u32::from(slot)), self.settings.repeat);
        pending.broadcasts += 1;
        self.try_complete(ctx, slot);
    }

    fn on_reply(&mut self, ctx: Ctx, from: NodeId, (client, number): (u64, u64), reply: Bytes) {
        let slot = (client & ((1 << SLOT_BITS) - 1)) as u16;
        let Some(pending) = self.pending.get_mut(&slot) else { return };
        if (pending.request.client, pending.request.number) != (client, number) {
            return;
        }
        pending.replies.insert(from, reply);
        self.try_complete(ctx, slot);
    }

    /// Completes the operation once f + 1 replies agree.
    fn try_complete(&mut self, ctx: Ctx, slot: u16) {
        let Some(pending) = self.pending.get(&slot) else { return };
        // One of f + 1 is honest.
        let needed = self.settings.max_faulty() + 1;
        let votes_for = |reply: &Bytes| pending.replies.values().filter(|other| *other == reply).count();
        let Some(agreed) = pending.replies.values().find(|reply| votes_for(reply) >= needed) else { return };
        let answer: Answer = match (pending.only.map(|node| pending.replies.get(&node)), &pending.kind) {
            // A client that targets one server wants that server's view. But the server may be
            // Byzantine, and stay silent or disagree.
            (Some(None), _) if pending.broadcasts <= MAX_TARGETED_ATTEMPTS => return,
            (Some(Some(theirs)), _) if theirs != agreed && matches!(pending.request.access, Access::Query(_)) => {
                Completion::fail(ErrorKind::Other).into()
            }
            (_, OperationKind::Register(request)) => S::register_answer(request, agreed),
            (_, OperationKind::Other(invocation)) => S::answer(invocation, agreed),
        };
        if let Some(pending) = self.release(ctx, slot) {
            ctx.out.answer(pending.token, answer);
        }
    }

    fn release(&mut self, ctx: Ctx, slot: u16) -> Option<PendingOperation> {
        let pending = self.pending.remove(&slot)?;
        ctx.out.cancel_timer(TimerId(u32::from(slot)));
        self.free.push(slot);
        Some(pending)
    }

    fn free_slot(&mut self) -> Option<u16> {
        if let Some(slot) = self.free.pop() {
            return Some(slot);
        }
        let slot = u16::try_from(self.numbers.len()).ok()?;
        self.numbers.push(0);
        Some(slot)
    }
}
