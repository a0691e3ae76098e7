//! PBFT's messages, their signatures and their wire encoding.

use std::sync::Arc;

use base::{Bytes, NodeId};
use proto::codec::{Codec, Reader, Trailing, put, put_bytes};
use proto::{Access, DecodeError};

use crate::keys::{Digest, Keys, Signature, Signer};

/// A message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client requests an operation. It is sent to every server.
    Request(Request),
    /// A server has executed the request. The client needs f + 1 matching replies.
    Reply {
        /// The requesting client.
        client: u64,
        /// The request's number.
        number: u64,
        /// What the state machine replied.
        reply: Bytes,
    },
    /// Phase 1: the primary assigns a batch to a slot.
    PrePrepare(Proposal, Batch),
    /// Phase 2: the sender received the same proposal.
    Prepare(Vote),
    /// Phase 3: the sender has seen 2f + 1 matching prepares.
    Commit(Vote),
    /// The digest of the sender's state after a number of batches.
    Checkpoint(Checkpoint),
    /// Requests a new view, because the primary seems faulty.
    ViewChange(Arc<ViewChange>),
    /// The next primary starts its view, with the proof.
    NewView(Arc<NewView>),
    /// A server's progress, so that others send what it lacks.
    Status(Status),
    /// A batch that is committed, with the proof.
    Committed(Proof, Batch),
    /// Requests a batch of which only the digest is known.
    Missing {
        /// The batch's slot.
        slot: u64,
        /// Its digest.
        digest: Digest,
    },
    /// The reply to `Missing`.
    Found {
        /// The batch's slot.
        slot: u64,
        /// The batch.
        batch: Batch,
    },
    /// The state at a stable checkpoint, with the proof.
    State(Vec<Checkpoint>, Bytes),
}

/// One operation of a client, signed by it: a primary cannot invent any.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Request {
    /// The client's id.
    pub client: u64,
    /// Counts the client's operations. Each is executed once, however often it is sent.
    pub number: u64,
    /// The operation.
    pub access: Access,
    /// The client's signature.
    pub signature: Signature,
}

impl Request {
    /// The bytes that the client signs.
    pub fn signed_bytes(client: u64, number: u64, access: &Access) -> Vec<u8> {
        let (kind, bytes) = parts(access);
        let mut text = Vec::with_capacity(bytes.len() + 24);
        put(&mut text, &[client, number, kind]);
        text.extend_from_slice(bytes);
        text
    }

    /// Whether the named client signed it.
    pub fn is_signed(&self, keys: &dyn Keys) -> bool {
        let text = Request::signed_bytes(self.client, self.number, &self.access);
        keys.is_signed(Signer::Client(self.client), &text, &self.signature)
    }
}

impl Codec for Request {
    fn write_to(&self, buffer: &mut Vec<u8>) {
        let (kind, bytes) = parts(&self.access);
        put(buffer, &[self.client, self.number, kind]);
        put_bytes(buffer, bytes);
        self.signature.write_to(buffer);
    }

    fn read_from(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let client = reader.number()?;
        let number = reader.number()?;
        let kind = reader.number()?;
        let bytes = reader.bytes()?;
        let access = match kind {
            0 => Access::Command(bytes),
            1 => Access::Query(bytes),
            other => return Err(DecodeError(format!("access of kind {other}"))),
        };
        Ok(Request { client, number, access, signature: reader.read()? })
    }
}

fn parts(access: &Access) -> (u64, &Bytes) {
    match access {
        Access::Command(bytes) => (0, bytes),
        Access::Query(bytes) => (1, bytes),
    }
}

/// The encoded requests that share one slot. An empty batch only fills its slot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Batch(pub Bytes);

impl Batch {
    /// Encodes requests as a batch.
    pub fn from_requests(requests: &[Request]) -> Batch {
        let mut bytes = Vec::new();
        requests.iter().for_each(|request| request.write_to(&mut bytes));
        Batch(bytes.into())
    }

    /// Decodes the requests.
    pub fn requests(&self) -> Result<Vec<Request>, DecodeError> {
        Trailing::read(&mut Reader::new(&self.0))
    }
}

/// The primary's signed assignment of a batch to a slot in a view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Proposal {
    /// The view.
    pub view: u64,
    /// The slot.
    pub slot: u64,
    /// The digest of the batch.
    pub digest: Digest,
    /// The primary's signature.
    pub signature: Signature,
}

/// A server's signed prepare or commit for a proposal.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Vote {
    /// The view.
    pub view: u64,
    /// The slot.
    pub slot: u64,
    /// The digest of the batch.
    pub digest: Digest,
    /// The signing server.
    pub node: NodeId,
    /// Its signature.
    pub signature: Signature,
}

/// A server's signed digest of its state after a slot.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Checkpoint {
    /// The last executed slot.
    pub slot: u64,
    /// The digest of the state.
    pub digest: Digest,
    /// The signing server.
    pub node: NodeId,
    /// Its signature.
    pub signature: Signature,
}

/// Votes of a quorum for one proposal: 2f prepares beside the proposal itself, or 2f + 1 commits.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Proof {
    /// The proposal that the votes are for.
    pub proposal: Proposal,
    /// The votes.
    pub votes: Vec<Vote>,
}

/// A server's request for a new view, with what it has prepared.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ViewChange {
    /// The requested view.
    pub view: u64,
    /// Its last stable checkpoint; empty at the start.
    pub stable: Vec<Checkpoint>,
    /// For each later slot, the proof of the latest proposal that this server has prepared.
    pub prepared: Vec<Proof>,
    /// The sender.
    pub node: NodeId,
    /// Its signature.
    pub signature: Signature,
}

impl ViewChange {
    /// The last slot of its stable checkpoint.
    pub fn base(&self) -> u64 {
        self.stable.first().map_or(0, |checkpoint| checkpoint.slot)
    }
}

/// Starts a view: the view-change messages that justify it, and the proposals that follow from
/// them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NewView {
    /// The view.
    pub view: u64,
    /// The view-change messages of a quorum.
    pub changes: Vec<Arc<ViewChange>>,
    /// The re-proposals, which follow from the view-change messages.
    pub proposals: Vec<Proposal>,
    /// The new primary's signature.
    pub signature: Signature,
}

/// A server's progress report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Status {
    /// Its view.
    pub view: u64,
    /// Whether it waits for that view to start.
    pub changing: bool,
    /// The last executed slot.
    pub executed: u64,
    /// The server that should send large items.
    pub helper: NodeId,
}

impl Proof {
    /// Appends the encoded proof to `buffer`.
    pub fn encode(&self, buffer: &mut Vec<u8>) {
        self.write_to(buffer);
    }

    /// Decodes a proof.
    pub fn decode(reader: &mut Reader<'_>) -> Result<Proof, DecodeError> {
        reader.read()
    }
}

proto::impl_message!(Message {
    0 => Request(request) = "request",
    1 => Reply { client, number, reply } = "reply",
    2 => PrePrepare(proposal, batch) = "pre-prepare",
    3 => Prepare(vote) = "prepare",
    4 => Commit(vote) = "commit",
    5 => Checkpoint(checkpoint) = "checkpoint",
    6 => ViewChange(change) = "view-change",
    7 => NewView(new) = "new-view",
    8 => Status(status) = "status",
    9 => Committed(proof, batch) = "committed",
    10 => Missing { slot, digest } = "missing",
    11 => Found { slot, batch } = "found",
    12 => State(proof, state) = "state",
});

proto::impl_codec!(struct Checkpoint { slot, node, digest, signature });
proto::impl_codec!(struct Proposal { view, slot, digest, signature });
proto::impl_codec!(struct Vote { view, slot, node, digest, signature });
proto::impl_codec!(struct Proof { proposal, votes });
proto::impl_codec!(struct ViewChange { view, node, stable, prepared, signature });
proto::impl_codec!(struct NewView { view, changes, proposals, signature });
proto::impl_codec!(struct Status { view, changing, executed, helper });

impl Codec for Batch {
    fn write_to(&self, buffer: &mut Vec<u8>) {
        self.0.write_to(buffer);
    }

    fn read_from(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.read().map(Batch)
    }
}

impl Codec for Digest {
    fn write_to(&self, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(&self.0);
    }

    fn read_from(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Digest(reader.slice(32)?.try_into().expect("32 bytes")))
    }
}

impl Codec for Signature {
    fn write_to(&self, buffer: &mut Vec<u8>) {
        put_bytes(buffer, self);
    }

    fn read_from(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let length = reader.number()?;
        reader.slice(length).map(Signature::new)
    }
}
