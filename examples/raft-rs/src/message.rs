//! The messages of the example: those of raft-rs, unchanged, and the requests and replies of
//! clients.

use std::hash::{Hash, Hasher};

use base::{Bytes, NodeId};
use history::AdminAction;
use proto::codec::{self, Reader};
use proto::{Access, DecodeError};
use protobuf::Message as _;
use raft::eraftpb::{self, MessageType};

#[derive(Clone, Debug)]
pub enum Message {
    /// Between servers.
    Raft(Box<eraftpb::Message>),
    /// A client's request. If `here` is set, only this server may answer it.
    Ask { id: u64, here: bool, access: Access },
    /// An admin request.
    Administer { id: u64, action: AdminAction },
    /// A server's reply.
    Answer { id: u64, answer: Answer },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    Done(Bytes),
    /// A redirect, with the leader if it is known.
    Elsewhere(Option<NodeId>),
    /// The request may or may not take effect.
    Unknown,
}

impl Hash for Message {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let mut buffer = Vec::new();
        proto::Message::encode(self, &mut buffer);
        buffer.hash(state);
    }
}

impl proto::Message for Message {
    fn encode(&self, buffer: &mut Vec<u8>) {
        match self {
            Message::Raft(message) => {
                codec::put(buffer, &[0]);
                message.write_to_vec(buffer).expect("it fits in memory");
            }
            Message::Ask { id, here, access } => {
                let (query, bytes) = match access {
                    Access::Command(bytes) => (0, bytes),
                    Access::Query(bytes) => (1, bytes),
                };
                codec::put(buffer, &[1, *id, u64::from(*here), query]);
                buffer.extend_from_slice(bytes);
            }
            Message::Administer { id, action } => {
                codec::put(buffer, &[2, *id]);
                buffer.extend_from_slice(action.to_string().as_bytes());
            }
            Message::Answer { id, answer } => {
                let (kind, rest) = match answer {
                    Answer::Done(reply) => (0, &reply[..]),
                    Answer::Elsewhere(None) => (1, &[][..]),
                    Answer::Elsewhere(Some(node)) => (2 + u64::from(node.0), &[][..]),
                    Answer::Unknown => (u64::MAX, &[][..]),
                };
                codec::put(buffer, &[3, *id, kind]);
                buffer.extend_from_slice(rest);
            }
        }
    }

    fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let malformed = |what: &str| DecodeError(what.into());
        Ok(match reader.number()? {
            0 => {
                let message = eraftpb::Message::parse_from_bytes(&reader.rest());
                Message::Raft(Box::new(message.map_err(|error| malformed(&error.to_string()))?))
            }
            1 => {
                let id = reader.number()?;
let here = reader.number()? == 1;
let query = reader.number()? == 1;
                let access = if query { Access::Query(reader.rest()) } else { Access::Command(reader.rest()) };
                Message::Ask { id, here, access }
            }
            2 => {
                let id = reader.number()?;
let text = reader.rest();
                let text = std::str::from_utf8(&text).map_err(|_| malformed("no text"))?;
                Message::Administer { id, action: text.parse().map_err(DecodeError)? }
            }
            _ => {
                let id = reader.number()?;
let kind = reader.number()?;
                let answer = match kind {
                    0 => Answer::Done(reader.rest()),
                    1 => Answer::Elsewhere(None),
                    u64::MAX => Answer::Unknown,
                    node => Answer::Elsewhere(Some(NodeId((node - 2) as u16))),
                };
                Message::Answer { id, answer }
            }
        })
    }

    /// Triggers select messages by kind, and transcripts show it.
    fn kind(&self) -> &'static str {
        match self {
            Message::Ask { .. } => "ask",
            Message::Administer { .. } => "administer",
            Message::Answer { .. } => "answer",
            Message::Raft(message) => match message.get_msg_type() {
                MessageType::MsgAppend => "append",
                MessageType::MsgAppendResponse => "append-reply",
                MessageType::MsgRequestVote => "vote",
                MessageType::MsgRequestVoteResponse => "vote-reply",
                MessageType::MsgRequestPreVote => "pre-vote",
                MessageType::MsgRequestPreVoteResponse => "pre-vote-reply",
                MessageType::MsgHeartbeat => "heartbeat",
                MessageType::MsgHeartbeatResponse => "heartbeat-reply",
                MessageType::MsgSnapshot => "snapshot",
                MessageType::MsgTimeoutNow => "timeout-now",
                MessageType::MsgReadIndex => "read-index",
                MessageType::MsgReadIndexResp => "read-index-reply",
                _ => "other",
            },
        }
    }
}
