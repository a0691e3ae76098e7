//! The client. It follows redirects to the leader and decides each operation's outcome.
//!
//! An operation that may have taken effect ends as `info`. Only one that certainly did not is
//! retried or ends as `fail`.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{NodeId, Time};
use history::{AdminAction, Completion, ErrorKind, NIL, Request};
use proto::{Actor, Address, Context, Input, Service, Target, TimerId, Token, kv::Kv};

use crate::message::{Answer, Message};

/// How long the client looks for a server that responds.
const TIMEOUT: Duration = Duration::from_millis(400);
const PAUSE: Duration = Duration::from_millis(20);

pub struct Client {
    nodes: usize,
    /// The presumed leader.
    leader: NodeId,
    pending: BTreeMap<Token, PendingOperation>,
}

#[derive(Clone, Copy)]
enum OperationKind {
    Request(Request),
    Action(AdminAction),
}

struct PendingOperation {
    kind: OperationKind,
    target: Target,
    invoked: Time,
    /// The globally unique id of the current attempt.
    id: u64,
    node: NodeId,
}

impl PendingOperation {
    fn only_here(&self) -> bool {
        matches!(self.target, Target::Only(_))
    }

    fn is_mutation(&self) -> bool {
        !matches!(self.kind, OperationKind::Request(request) if !request.function.is_mutation())
    }
}

impl Actor for Client {
    type Message = Message;

    fn step(&mut self, ctx: &mut Context<'_, Message>, input: Input<Message>) {
        match input {
            Input::Invoke { token, request, target } => self.begin(ctx, token, OperationKind::Request(request), target),
            Input::Administer { token, action, target } => {
                self.begin(ctx, token, OperationKind::Action(action), target)
            }
            Input::Message { message: Message::Answer { id, answer }, .. } => self.on_answer(ctx, id, answer),
            Input::Lost { peer: Address::Node(peer), unsent } => self.on_lost(ctx, peer, unsent),
            Input::Timer(TimerId(token)) => self.send_attempt(ctx, Token(token)),
            Input::Abandon(token) => {
                let contacted = self.pending.remove(&token).map(|pending| pending.node);
                self.leader = self.next_node(contacted.unwrap_or(self.leader));
            }
            _ => {}
        }
    }
}

impl Client {
    pub fn new(nodes: usize, ctx: &mut Context<'_, Message>) -> Client {
        Client { nodes, leader: NodeId(ctx.rng.below(nodes as u64) as u16), pending: BTreeMap::new() }
    }

    fn begin(&mut self, ctx: &mut Context<'_, Message>, token: Token, kind: OperationKind, target: Target) {
        let node = target.node_or(self.leader);
        self.pending.insert(token, PendingOperation { kind, target, invoked: ctx.now.monotonic, id: 0, node });
        self.send_attempt(ctx, token);
    }

    fn send_attempt(&mut self, ctx: &mut Context<'_, Message>, token: Token) {
        let Some(pending) = self.pending.get_mut(&token) else { return };
        pending.id = ctx.rng.next_u64();
        let id = pending.id;
let here = pending.only_here();
        let message = match pending.kind {
            OperationKind::Request(request) => Message::Ask { id, here, access: Kv::access(&request) },
            OperationKind::Action(action) => Message::Administer { id, action },
        };
        ctx.out.send(Address::Node(pending.node), message);
    }

    fn on_answer(&mut self, ctx: &mut Context<'_, Message>, id: u64, answer: Answer) {
        let Some((&token, pending)) = self.pending.iter().find(|(_, pending)| pending.id == id) else { return };
        let end = match (answer, pending.kind) {
            (Answer::Done(reply), OperationKind::Request(request)) => Kv::completion(&request, &reply),
            (Answer::Done(_), OperationKind::Action(_)) => Completion::ok(NIL),
            (Answer::Unknown, _) => Completion::info(ErrorKind::LeaderChanged),
            (Answer::Elsewhere(hint), _) => return self.retry_elsewhere(ctx, token, hint),
        };
        self.end(ctx, token, end);
    }

    fn on_lost(&mut self, ctx: &mut Context<'_, Message>, peer: NodeId, unsent: bool) {
        let contacted = self.pending.iter().filter(|(_, pending)| pending.node == peer);
        let contacted: Vec<(Token, bool)> = contacted.map(|(token, pending)| (*token, pending.is_mutation())).collect();
        for (token, is_mutation) in contacted {
            if is_mutation && !unsent { self.end(ctx, token, Completion::info(ErrorKind::Disconnected)) } else { self.retry_elsewhere(ctx, token, None) }
        }
    }

    /// The attempt had no effect. Retries at another server after a pause, unless the operation
    /// must end.
    fn retry_elsewhere(&mut self, ctx: &mut Context<'_, Message>, token: Token, hint: Option<NodeId>) {
        let Some(pending) = self.pending.get(&token) else { return };
        let contacted = pending.node;
let waited = ctx.now.monotonic.since(pending.invoked);
        if pending.only_here() || waited > TIMEOUT {
            return self.end(ctx, token, Completion::fail(ErrorKind::NoLeader));
        }
        let next = hint.filter(|hint| *hint != contacted).unwrap_or(self.next_node(contacted));
        self.leader = next;
        self.pending.entry(token).and_modify(|pending| (pending.node, pending.id) = (next, 0));
        ctx.out.set_timer(TimerId(token.0), if hint.is_some() { Duration::ZERO } else { PAUSE });
    }

    fn end(&mut self, ctx: &mut Context<'_, Message>, token: Token, end: Completion) {
        self.pending.remove(&token);
        ctx.out.cancel_timer(TimerId(token.0));
        ctx.out.complete(token, end);
    }

    fn next_node(&self, node: NodeId) -> NodeId {
        NodeId(((node.index() + 1) % self.nodes) as u16)
    }
}
