//! PBFT's messages, their signatures and their wire encoding.

use std::sync::Arc;

use base::{Bytes, NodeId};
use proto::codec::{Reader, put, put_bytes};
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
        /// Its operation.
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
    /// "The primary does not do its work; this I know of its order."
    ViewChange(Arc<ViewChange>),
    /// The next primary begins, and shows why it may.
    NewView(Arc<NewView>),
    /// A server's progress, so that others send what it lacks.
    Status(Status),
    /// A batch that is committed, with the proof.
    Committed(Proof, Batch),
    /// Requests a batch of which only the digest is known.
    Missing {
        /// Its place.
        slot: u64,
        /// Its digest.
        digest: Digest,
    },
    /// The answer.
    Found {
        /// Its place.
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
    /// The client's name.
    pub client: u64,
    /// Counts its operations: each is executed once, however often it is sent.
    pub number: u64,
    /// The operation.
    pub access: Access,
    /// The client's.
    pub signature: Signature,
}

impl Request {
    /// The bytes that the client signs.
    pub fn text(client: u64, number: u64, access: &Access) -> Vec<u8> {
        let (kind, bytes) = parts(access);
        let mut text = Vec::with_capacity(bytes.len() + 24);
        put(&mut text, &[client, number, kind]);
        text.extend_from_slice(bytes);
        text
    }

    /// Whether the named client signed it.
    pub fn is_signed(&self, keys: &dyn Keys) -> bool {
        let text = Request::text(self.client, self.number, &self.access);
        keys.is_signed(Signer::Client(self.client), &text, &self.signature)
    }

    fn encode(&self, buffer: &mut Vec<u8>) {
        let (kind, bytes) = parts(&self.access);
        put(buffer, &[self.client, self.number, kind]);
        put_bytes(buffer, bytes);
        put_bytes(buffer, &self.signature);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Request, DecodeError> {
        let (client, number, kind, bytes) = (reader.number()?, reader.number()?, reader.number()?, reader.bytes()?);
        let access = match kind {
            0 => Access::Command(bytes),
            1 => Access::Query(bytes),
            other => return Err(DecodeError(format!("access of kind {other}"))),
        };
        Ok(Request { client, number, access, signature: signature(reader)? })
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
    /// Puts requests together.
    pub fn of(requests: &[Request]) -> Batch {
        let mut bytes = Vec::new();
        requests.iter().for_each(|request| request.encode(&mut bytes));
        Batch(bytes.into())
    }

    /// Takes them apart.
    pub fn requests(&self) -> Result<Vec<Request>, DecodeError> {
        let mut reader = Reader::new(&self.0);
        let mut requests = Vec::new();
        while reader.left() > 0 {
            requests.push(Request::decode(&mut reader)?);
        }
        Ok(requests)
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
    /// The primary's.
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

/// "My state after this many batches has this digest."
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Checkpoint {
    /// The last batch in it.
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
    /// The view that it wants.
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
    /// 2f + 1 servers that want it.
    pub changes: Vec<Arc<ViewChange>>,
    /// The re-proposals, which follow from the view-change messages.
    pub proposals: Vec<Proposal>,
    /// The new primary's.
    pub signature: Signature,
}

/// A server's progress report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Status {
    /// Its view.
    pub view: u64,
    /// Whether it has given up on that view's primary, or waits for it to begin.
    pub changing: bool,
    /// Up to where it has executed.
    pub executed: u64,
    /// The server that should send large items.
    pub helper: NodeId,
}

impl Checkpoint {
    pub(crate) fn encode(&self, buffer: &mut Vec<u8>) {
        put(buffer, &[self.slot, u64::from(self.node.0)]);
        buffer.extend_from_slice(&self.digest.0);
        put_bytes(buffer, &self.signature);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Checkpoint, DecodeError> {
        let (slot, node) = (reader.number()?, NodeId(reader.small("node")?));
        Ok(Checkpoint { slot, node, digest: digest(reader)?, signature: signature(reader)? })
    }
}

impl Proposal {
    fn encode(&self, buffer: &mut Vec<u8>) {
        put(buffer, &[self.view, self.slot]);
        buffer.extend_from_slice(&self.digest.0);
        put_bytes(buffer, &self.signature);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Proposal, DecodeError> {
        let (view, slot) = (reader.number()?, reader.number()?);
        Ok(Proposal { view, slot, digest: digest(reader)?, signature: signature(reader)? })
    }
}

impl Vote {
    fn encode(&self, buffer: &mut Vec<u8>) {
        put(buffer, &[self.view, self.slot, u64::from(self.node.0)]);
        buffer.extend_from_slice(&self.digest.0);
        put_bytes(buffer, &self.signature);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Vote, DecodeError> {
        let (view, slot, node) = (reader.number()?, reader.number()?, NodeId(reader.small("node")?));
        Ok(Vote { view, slot, node, digest: digest(reader)?, signature: signature(reader)? })
    }
}

impl Proof {
    /// Appends its bytes.
    pub fn encode(&self, buffer: &mut Vec<u8>) {
        self.proposal.encode(buffer);
        put_list(buffer, &self.votes, Vote::encode);
    }

    /// Reads it back.
    pub fn decode(reader: &mut Reader<'_>) -> Result<Proof, DecodeError> {
        Ok(Proof { proposal: Proposal::decode(reader)?, votes: list(reader, Vote::decode)? })
    }
}

impl ViewChange {
    fn encode(&self, buffer: &mut Vec<u8>) {
        put(buffer, &[self.view, u64::from(self.node.0)]);
        put_list(buffer, &self.stable, Checkpoint::encode);
        put_list(buffer, &self.prepared, Proof::encode);
        put_bytes(buffer, &self.signature);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<ViewChange, DecodeError> {
        let (view, node) = (reader.number()?, NodeId(reader.small("node")?));
        let (stable, prepared) = (list(reader, Checkpoint::decode)?, list(reader, Proof::decode)?);
        Ok(ViewChange { view, node, stable, prepared, signature: signature(reader)? })
    }
}

/// Puts a list behind its length.
pub(crate) fn put_list<T>(buffer: &mut Vec<u8>, items: &[T], encode: impl Fn(&T, &mut Vec<u8>)) {
    put(buffer, &[items.len() as u64]);
    items.iter().for_each(|item| encode(item, buffer));
}

fn list<T>(
    reader: &mut Reader<'_>,
    decode: impl Fn(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    let count = reader.number()?;
    // No item takes less than a byte: a length that cannot be is refused before room is made for
    // it.
    if count > reader.left() as u64 {
        return Err(DecodeError(format!("list of {count} items in {} bytes", reader.left())));
    }
    (0..count).map(|_| decode(reader)).collect()
}

fn digest(reader: &mut Reader<'_>) -> Result<Digest, DecodeError> {
    Ok(Digest(reader.slice(32)?.try_into().expect("32 bytes")))
}

fn signature(reader: &mut Reader<'_>) -> Result<Signature, DecodeError> {
    let length = reader.number()?;
    Ok(Signature::new(reader.slice(length)?))
}

/// The state at a checkpoint with its proof, as it is sent and kept.
pub(crate) fn put_state(buffer: &mut Vec<u8>, proof: &[Checkpoint], state: &[u8]) {
    put_list(buffer, proof, Checkpoint::encode);
    put_bytes(buffer, state);
}

pub(crate) fn state(reader: &mut Reader<'_>) -> Result<(Vec<Checkpoint>, Bytes), DecodeError> {
    Ok((list(reader, Checkpoint::decode)?, reader.bytes()?))
}

/// A proposal with its batch, as it is sent and kept.
pub(crate) fn put_proposal(buffer: &mut Vec<u8>, proposal: &Proposal, batch: &Batch) {
    proposal.encode(buffer);
    put_bytes(buffer, &batch.0);
}

pub(crate) fn proposal(reader: &mut Reader<'_>) -> Result<(Proposal, Batch), DecodeError> {
    Ok((Proposal::decode(reader)?, Batch(reader.bytes()?)))
}

/// Proposals without their batches.
pub(crate) fn put_proposals(buffer: &mut Vec<u8>, proposals: &[Proposal]) {
    put_list(buffer, proposals, Proposal::encode);
}

pub(crate) fn proposals(reader: &mut Reader<'_>) -> Result<Vec<Proposal>, DecodeError> {
    list(reader, Proposal::decode)
}

impl proto::Message for Message {
    fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.push(self.tag());
        match self {
            Message::Request(request) => request.encode(buffer),
            Message::Reply { client, number, reply } => {
                put(buffer, &[*client, *number]);
                put_bytes(buffer, reply);
            }
            Message::PrePrepare(proposal, batch) => put_proposal(buffer, proposal, batch),
            Message::Prepare(vote) | Message::Commit(vote) => vote.encode(buffer),
            Message::Checkpoint(checkpoint) => checkpoint.encode(buffer),
            Message::ViewChange(change) => change.encode(buffer),
            Message::NewView(new) => {
                put(buffer, &[new.view]);
                put_list(buffer, &new.changes, |change, buffer| change.encode(buffer));
                put_proposals(buffer, &new.proposals);
                put_bytes(buffer, &new.signature);
            }
            Message::Status(Status { view, changing, executed, helper }) => {
                put(buffer, &[*view, u64::from(*changing), *executed, u64::from(helper.0)]);
            }
            Message::Committed(proof, batch) => {
                proof.encode(buffer);
                put_bytes(buffer, &batch.0);
            }
            Message::Missing { slot, digest } => {
                put(buffer, &[*slot]);
                buffer.extend_from_slice(&digest.0);
            }
            Message::Found { slot, batch } => {
                put(buffer, &[*slot]);
                put_bytes(buffer, &batch.0);
            }
            Message::State(proof, state) => put_state(buffer, proof, state),
        }
    }

    fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let message = decode(&mut reader)?;
        reader.finish(message.kind())?;
        Ok(message)
    }

    fn kind(&self) -> &'static str {
        KINDS[usize::from(self.tag())]
    }
}

const KINDS: [&str; 13] = [
    "request",
    "reply",
    "pre-prepare",
    "prepare",
    "commit",
    "checkpoint",
    "view-change",
    "new-view",
    "status",
    "committed",
    "missing",
    "found",
    "state",
];

impl Message {
    fn tag(&self) -> u8 {
        match self {
            Message::Request(_) => 0,
            Message::Reply { .. } => 1,
            Message::PrePrepare(..) => 2,
            Message::Prepare(_) => 3,
            Message::Commit(_) => 4,
            Message::Checkpoint(_) => 5,
            Message::ViewChange(_) => 6,
            Message::NewView(_) => 7,
            Message::Status(_) => 8,
            Message::Committed(..) => 9,
            Message::Missing { .. } => 10,
            Message::Found { .. } => 11,
            Message::State(..) => 12,
        }
    }
}

fn decode(reader: &mut Reader<'_>) -> Result<Message, DecodeError> {
    Ok(match reader.byte()? {
        0 => Message::Request(Request::decode(reader)?),
        1 => Message::Reply { client: reader.number()?, number: reader.number()?, reply: reader.bytes()? },
        2 => {
            let (proposal, batch) = proposal(reader)?;
            Message::PrePrepare(proposal, batch)
        }
        3 => Message::Prepare(Vote::decode(reader)?),
        4 => Message::Commit(Vote::decode(reader)?),
        5 => Message::Checkpoint(Checkpoint::decode(reader)?),
        6 => Message::ViewChange(Arc::new(ViewChange::decode(reader)?)),
        7 => {
            let view = reader.number()?;
            let changes = list(reader, |reader| ViewChange::decode(reader).map(Arc::new))?;
            let proposals = proposals(reader)?;
            Message::NewView(Arc::new(NewView { view, changes, proposals, signature: signature(reader)? }))
        }
        8 => Message::Status(Status {
            view: reader.number()?,
            changing: reader.flag()?,
            executed: reader.number()?,
            helper: NodeId(reader.small("node")?),
        }),
        9 => Message::Committed(Proof::decode(reader)?, Batch(reader.bytes()?)),
        10 => Message::Missing { slot: reader.number()?, digest: digest(reader)? },
        11 => Message::Found { slot: reader.number()?, batch: Batch(reader.bytes()?) },
        12 => {
            let (proof, state) = state(reader)?;
            Message::State(proof, state)
        }
        other => return Err(DecodeError(format!("message of kind {other}"))),
    })
}
