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

use base::NodeId;
use history::{Completion, ErrorKind, NIL, Request};
use proto::padding::binary;
use proto::retry::{PendingOperations, Retryable};
use proto::{Actor, Address, Context, Input, Target, Token};

use crate::message::{Answer, Message};
use crate::server::Ctx;
use crate::settings::Settings;

/// A client of a cluster. Any number of operations can be in flight.
#[derive(Clone, Debug)]
pub struct Client {
    /// The default target for keys without a known coordinator. It changes only when that server
    /// fails.
    default_server: NodeId,
    /// The coordinator of each key, from redirects.
    coordinators: BTreeMap<u32, NodeId>,
    pending: PendingOperations<Operation>,
}

#[derive(Clone, Debug)]
struct Operation {
    request: Request,
    /// Whether the server that is asked must coordinate it instead of redirecting.
    here: bool,
}

impl Retryable for Operation {
    type Message = Message;

    fn request(&self, id: u64) -> Message {
        Message::Request { id, request: self.request, here: self.here }
    }

    fn writes(&self) -> bool {
        self.request.function.is_mutation()
    }

    fn on_retry(&mut self) {
        self.here = false;
    }
}

impl Actor for Client {
    type Message = Message;

    fn step(&mut self, ctx: &mut Context<'_, Message>, input: Input<Message>) {
        match input {
            Input::Invoke { token, request, target } => self.on_invoke(ctx, token, request, target),
            Input::Message { from: Address::Node(from), message: Message::Reply { id, answer } } => {
                self.on_reply(ctx, from, id, answer);
            }
            Input::Lost { peer: Address::Node(node), unsent } => {
                self.avoid(node);
                self.pending.on_lost(ctx, node, unsent);
            }
            Input::Timer(timer) => self.pending.on_timer(ctx, timer),
            // The server did not respond in time. It may be paused or partitioned.
            Input::Abandon(token) => {
                if let Some(node) = self.pending.abandon(ctx, token) {
                    self.avoid(node);
                }
            }
            _ => {}
        }
    }

    fn fork(&self) -> Option<Self> {
        Some(self.clone())
    }
}

impl Client {
    /// A client whose default server is random.
    pub fn new(settings: Arc<Settings>, ctx: &mut Context<'_, Message>) -> Self {
        let default_server = NodeId(ctx.rng.below(settings.nodes as u64) as u16);
        let pending = PendingOperations::new(ctx, settings.nodes, settings.patience);
        Client { default_server, coordinators: BTreeMap::new(), pending }
    }

    fn on_invoke(&mut self, ctx: Ctx, token: Token, request: Request, target: Target) {
        let default = self.coordinators.get(&request.key).copied().unwrap_or(self.default_server);
        let here = matches!(target, Target::Only(_));
        self.pending.invoke(ctx, token, Operation { request, here }, target, default);
    }

    fn on_reply(&mut self, ctx: Ctx, from: NodeId, id: u64, answer: Answer) {
        let nodes = self.pending.nodes();
        let Some((token, pending)) = self.pending.waiting_for(id).filter(|(_, pending)| pending.node == from) else {
            return;
        };
        let completion = match answer {
            Answer::Done => Completion::ok(NIL),
            Answer::Holds(value) => return self.pending.complete(ctx, token, binary::read(&value)),
            Answer::Unknown => Completion::info(ErrorKind::Unavailable),
            Answer::Strange => Completion::fail(ErrorKind::Other),
            Answer::Unavailable => {
                self.avoid(from);
                return self.pending.retry(ctx, token, ErrorKind::Unavailable);
            }
            // The named server coordinates even if the lookup was wrong, so redirects cannot loop.
            Answer::Elsewhere(node) if node.index() < nodes => {
                self.coordinators.insert(pending.operation.request.key, node);
                pending.node = node;
                pending.operation.here = true;
                return self.pending.send(ctx, token);
            }
            Answer::Elsewhere(_) => Completion::fail(ErrorKind::Malformed),
        };
        self.pending.complete(ctx, token, completion);
    }

    /// Stops using this server by default.
    fn avoid(&mut self, node: NodeId) {
        self.coordinators.retain(|_, coordinator| *coordinator != node);
        if self.default_server == node {
            self.default_server = self.pending.next_node(node);
        }
    }
}
