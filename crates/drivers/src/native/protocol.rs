//! The [`Protocol`] trait: one conversation with one server at a time.

use base::NodeId;
use history::{Answer, Completion, Datum};
use proto::client::Effects;

use crate::native::operation::Operation;

/// Speaks a wire protocol for a [`RoutingClient`](crate::native::RoutingClient). Each of `log_in`,
/// `check_role` and `send` begins a conversation, which `receive` continues.
pub trait Protocol: Send {
    /// Opens a session on a new connection, and learns the server's role.
    fn log_in(&mut self, node: NodeId, effects: &mut Effects);

    /// Asks again for the role of a replica, which may have been promoted.
    fn check_role(&mut self, node: NodeId, effects: &mut Effects);

    /// Begins an operation.
    fn send(&mut self, node: NodeId, operation: &mut Operation, effects: &mut Effects);

    /// Reads at most one message. Returns its length and the resulting progress, or `None` if it is
    /// incomplete.
    fn receive(
        &mut self,
        node: NodeId,
        bytes: &[u8],
        operation: &mut Operation,
        effects: &mut Effects,
    ) -> Option<(usize, Progress)>;

    /// Whether the operation may take effect if the connection is lost now. `last_unsent`: no byte
    /// of the last write has left.
    fn is_in_doubt(&self, last_unsent: bool) -> bool;

    /// A new operation begins. Returns the node that owns its key, if the system has shards.
    fn locate(&mut self, _operation: &Operation) -> Option<NodeId> {
        None
    }

    /// A node has failed, so what is known about shards may be outdated.
    fn forget_shards(&mut self) {}
}

/// Whether a server accepts writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Accepts writes.
    Primary,
    /// Refuses writes.
    Replica,
}

/// The state of a conversation after a message.
#[derive(Debug)]
pub enum Progress {
    /// More messages are expected.
    Pending,
    /// The session is ready for an operation.
    Ready(Role),
    /// The operation is over, and the session can be used again.
    Done(Answer),
    /// The operation is over, and so is the session.
    Broken(Answer),
    /// The operation had no effect, and another node may serve it. The session is over.
    Refused(Answer),
    /// The operation had no effect, and must be sent to this node.
    Redirected(NodeId),
}

/// An answer with the text of its error.
pub fn error_answer(completion: Completion, text: &str) -> Answer {
    Answer { completion, body: if text.is_empty() { Datum::Nil } else { text.into() } }
}
