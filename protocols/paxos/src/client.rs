//! The Paxos client. It sends operations to any server, matches replies to them, and decides each
//! outcome.
//!
//! | event | write or compare-and-set | read |
//! | --- | --- | --- |
//! | the server proposed nothing | is sent to another server | the same |
//! | nothing sent to the server was delivered | is sent to another server | the same |
//! | the connection broke later | `info`: it may have happened | is sent to another server, since reads are idempotent |
//! | the server proposed, and does not know the result | `info` | - |
//! | no server responds in time | `fail`: it was never proposed | `fail` |

use std::hash::{Hash, Hasher};

use base::NodeId;
use history::{Completion, ErrorKind, NIL, Request};
use proto::padding::binary;
use proto::retry::{PendingOperations, Retryable};
use proto::{Actor, Address, Context, Input};

use crate::message::{Answer, Message};
use crate::server::Ctx;
use crate::settings::Settings;

/// A client of a cluster. Any number of operations can be in flight.
#[derive(Clone, Debug)]
pub struct Client {
    /// The default target. It changes only when that server fails.
    default_server: NodeId,
    pending: PendingOperations<Operation>,
}

#[derive(Clone, Debug, Hash)]
struct Operation(Request);

impl Retryable for Operation {
    type Message = Message;

    fn request(&self, id: u64) -> Message {
        Message::Request { id, request: self.0 }
    }

    fn writes(&self) -> bool {
        self.0.function.is_mutation()
    }
}

impl Actor for Client {
    type Message = Message;

    fn step(&mut self, ctx: &mut Context<'_, Message>, input: Input<Message>) {
        match input {
            Input::Invoke { token, request, target } => {
                self.pending.invoke(ctx, token, Operation(request), target, self.default_server)
            }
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

    fn fingerprint(&self, mut state: &mut dyn Hasher) -> bool {
        (self.default_server, &self.pending).hash(&mut state);
        true
    }

    fn fork(&self) -> Option<Self> {
        Some(self.clone())
    }
}

impl Client {
    /// A client whose default server is random.
    pub fn new(settings: Settings, ctx: &mut Context<'_, Message>) -> Self {
        let default_server = NodeId(ctx.rng.below(settings.nodes as u64) as u16);
        Client { default_server, pending: PendingOperations::new(ctx, settings.nodes, settings.patience) }
    }

    fn on_reply(&mut self, ctx: Ctx, from: NodeId, id: u64, answer: Answer) {
        let Some((token, _)) = self.pending.waiting_for(id).filter(|(_, pending)| pending.node == from) else { return };
        let completion = match answer {
            Answer::Done => Completion::ok(NIL),
            Answer::Holds(payload) => return self.pending.complete(ctx, token, binary::read(&payload)),
            Answer::Precondition => Completion::fail(ErrorKind::Precondition),
            Answer::Overloaded => Completion::fail(ErrorKind::Overloaded),
            Answer::Unknown => Completion::info(ErrorKind::Unavailable),
            Answer::Unavailable => {
                self.avoid(from);
                return self.pending.retry(ctx, token, ErrorKind::Unavailable);
            }
        };
        self.pending.complete(ctx, token, completion);
    }

    /// If this is the default server, switches to the next one.
    fn avoid(&mut self, node: NodeId) {
        if self.default_server == node {
            self.default_server = self.pending.next_node(node);
        }
    }
}
