//! The gossip protocol's messages and their wire encoding.

use std::sync::Arc;

use base::{Bytes, NodeId};
use proto::DecodeError;
use proto::codec::{Reader, put};

use crate::status::MemberStatus;
use crate::store::{Branch, Item, ItemId, ItemValue, Object};

/// A membership update: a member's status and its accusers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct News {
    /// The member.
    pub node: NodeId,
    /// The decision.
    pub standing: MemberStatus,
    /// The members that suspect it independently.
    pub accusers: Vec<NodeId>,
}

/// A client's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ClientRequest {
    /// The whole of an object.
    Read(Object, u32),
    /// Puts an element into a set, or adds to a counter.
    Add(Object, u32, i64),
    /// Takes an element out of a set.
    Remove(u32, i64),
    /// Whether an element is in a set.
    Contains(u32, i64),
    /// Writes a register.
    Write(u32, u64),
}

impl ClientRequest {
    /// Whether it changes anything.
    pub fn changes(self) -> bool {
        matches!(self, ClientRequest::Add(..) | ClientRequest::Remove(..) | ClientRequest::Write(..))
    }
}

/// A server's reply.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Reply {
    /// It is done; or there is nothing.
    Nothing,
    /// A counter, a register, or whether an element is there.
    Number(i64),
    /// A set.
    Elements(Arc<[i64]>),
}

/// A gossip message. Membership updates are piggybacked on every kind.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client's request.
    Request {
        /// Names the attempt; the reply carries it. Never used for two attempts.
        id: u64,
        /// For what.
        ask: ClientRequest,
    },
    /// A server answers.
    Reply {
        /// The attempt that is answered.
        id: u64,
        /// The answer.
        reply: Reply,
    },
    /// "Are you there?"
    Ping {
        /// Names the probe; the answer carries it.
        number: u64,
        /// Of members.
        news: Vec<News>,
    },
    /// "Yes", or "yes, it is".
    Ack {
        /// The probe that is answered.
        number: u64,
        /// Of members.
        news: Vec<News>,
    },
    /// "See whether that member is there."
    Relay {
        /// The probe of which this is a part.
        number: u64,
        /// Who does not answer.
        node: NodeId,
        /// Of members.
        news: Vec<News>,
    },
    /// "It does not answer me either, but I am well."
    Nack {
        /// The probe that was to be helped.
        number: u64,
    },
    /// Recent updates.
    Rumours {
        /// Of members.
        news: Vec<News>,
        /// Of data.
        items: Vec<Item>,
        /// "And what is new with you?"
        asks: bool,
    },
    /// Digests for anti-entropy.
    Compare {
        /// Of the view.
        view: Option<u64>,
        /// Of parts of the store.
        branches: Vec<(Branch, u64)>,
    },
    /// The whole view.
    Members {
        /// By node.
        all: Arc<[MemberStatus]>,
        /// "And yours?"
        asks: bool,
    },
    /// Items of parts of the store that differ.
    Items {
        /// What the sender has there.
        items: Vec<Item>,
        /// The leaves of which it wants what the other has.
        wanted: Vec<Branch>,
    },
}

impl proto::Message for Message {
    fn encode(&self, buffer: &mut Vec<u8>) {
        match self {
            Message::Request { id, ask } => {
                put(buffer, &[1, *id]);
                put_ask(buffer, *ask);
            }
            Message::Reply { id, reply } => {
                put(buffer, &[2, *id]);
                put_reply(buffer, reply);
            }
            Message::Ping { number, news } => {
                put(buffer, &[3, *number]);
                put_news(buffer, news);
            }
            Message::Ack { number, news } => {
                put(buffer, &[4, *number]);
                put_news(buffer, news);
            }
            Message::Relay { number, node, news } => {
                put(buffer, &[5, *number, u64::from(node.0)]);
                put_news(buffer, news);
            }
            Message::Nack { number } => put(buffer, &[6, *number]),
            Message::Rumours { news, items, asks } => {
                put(buffer, &[7, u64::from(*asks)]);
                put_news(buffer, news);
                put_items(buffer, items);
            }
            Message::Compare { view, branches } => {
                put(buffer, &[8, u64::from(view.is_some()), view.unwrap_or(0), branches.len() as u64]);
                branches.iter().for_each(|(branch, digest)| put(buffer, &[u64::from(*branch), *digest]));
            }
            Message::Members { all, asks } => {
                put(buffer, &[9, u64::from(*asks), all.len() as u64]);
                all.iter().for_each(|standing| put(buffer, &[standing.word()]));
            }
            Message::Items { items, wanted } => {
                put(buffer, &[10]);
                put_items(buffer, items);
                put(buffer, &[wanted.len() as u64]);
                wanted.iter().for_each(|leaf| put(buffer, &[u64::from(*leaf)]));
            }
        }
    }

    fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let reader = &mut reader;
        let message = match reader.byte()? {
            1 => Message::Request { id: reader.number()?, ask: ask(reader)? },
            2 => Message::Reply { id: reader.number()?, reply: reply(reader)? },
            3 => Message::Ping { number: reader.number()?, news: news(reader)? },
            4 => Message::Ack { number: reader.number()?, news: news(reader)? },
            5 => Message::Relay { number: reader.number()?, node: node(reader)?, news: news(reader)? },
            6 => Message::Nack { number: reader.number()? },
            7 => {
                let asks = reader.flag()?;
                Message::Rumours { news: news(reader)?, items: items(reader)?, asks }
            }
            8 => {
                let (is_told, view) = (reader.flag()?, reader.number()?);
                let branches = list(reader, |reader| Ok((reader.small("branch")?, reader.number()?)))?;
                Message::Compare { view: is_told.then_some(view), branches }
            }
            9 => {
                let asks = reader.flag()?;
                let all = list(reader, |reader| MemberStatus::from_word(reader.number()?))?;
                Message::Members { all: all.into(), asks }
            }
            10 => Message::Items { items: items(reader)?, wanted: list(reader, |reader| reader.small("leaf"))? },
            other => return Err(DecodeError(format!("message of kind {other}"))),
        };
        reader.finish(message.kind())?;
        Ok(message)
    }

    fn kind(&self) -> &'static str {
        match self {
            Message::Request { .. } => "request",
            Message::Reply { .. } => "reply",
            Message::Ping { .. } => "ping",
            Message::Ack { .. } => "ack",
            Message::Relay { .. } => "relay",
            Message::Nack { .. } => "nack",
            Message::Rumours { .. } => "rumours",
            Message::Compare { .. } => "compare",
            Message::Members { .. } => "members",
            Message::Items { .. } => "items",
        }
    }
}

/// A list behind its length. Each thing takes a byte at least, so a wrong length ends with the
/// message.
fn list<T>(
    reader: &mut Reader<'_>,
    mut read: impl FnMut(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    let length = reader.number()?;
    if length > reader.left() as u64 {
        return Err(DecodeError(format!("a list of {length} in {} bytes", reader.left())));
    }
    (0..length).map(|_| read(reader)).collect()
}

fn node(reader: &mut Reader<'_>) -> Result<NodeId, DecodeError> {
    Ok(NodeId(reader.small("node")?))
}

fn put_news(buffer: &mut Vec<u8>, news: &[News]) {
    put(buffer, &[news.len() as u64]);
    for News { node, standing, accusers } in news {
        put(buffer, &[u64::from(node.0), standing.word(), accusers.len() as u64]);
        accusers.iter().for_each(|accuser| put(buffer, &[u64::from(accuser.0)]));
    }
}

fn news(reader: &mut Reader<'_>) -> Result<Vec<News>, DecodeError> {
    list(reader, |reader| {
        let (of, standing) = (node(reader)?, MemberStatus::from_word(reader.number()?)?);
        Ok(News { node: of, standing, accusers: list(reader, node)? })
    })
}

/// Also what the log and checkpoints of a server are made of.
pub(crate) fn put_items(buffer: &mut Vec<u8>, items: &[Item]) {
    put(buffer, &[items.len() as u64]);
    for (ItemId { object, key, part }, ItemValue { rank, content }) in items {
        put(buffer, &[*object as u64, u64::from(*key), *part, *rank, *content]);
    }
}

pub(crate) fn items(reader: &mut Reader<'_>) -> Result<Vec<Item>, DecodeError> {
    list(reader, |reader| {
        let id = ItemId { object: object(reader)?, key: reader.small("key")?, part: reader.number()? };
        Ok((id, ItemValue { rank: reader.number()?, content: reader.number()? }))
    })
}

fn object(reader: &mut Reader<'_>) -> Result<Object, DecodeError> {
    let number = reader.byte()?;
    Object::ALL.get(usize::from(number)).copied().ok_or_else(|| DecodeError(format!("object of kind {number}")))
}

fn put_ask(buffer: &mut Vec<u8>, ask: ClientRequest) {
    match ask {
        ClientRequest::Read(object, key) => put(buffer, &[0, object as u64, u64::from(key)]),
        ClientRequest::Add(object, key, value) => put(buffer, &[1, object as u64, u64::from(key), value as u64]),
        ClientRequest::Remove(key, value) => put(buffer, &[2, u64::from(key), value as u64]),
        ClientRequest::Contains(key, value) => put(buffer, &[3, u64::from(key), value as u64]),
        ClientRequest::Write(key, value) => put(buffer, &[4, u64::from(key), value]),
    }
}

fn ask(reader: &mut Reader<'_>) -> Result<ClientRequest, DecodeError> {
    Ok(match reader.byte()? {
        0 => ClientRequest::Read(object(reader)?, reader.small("key")?),
        1 => ClientRequest::Add(object(reader)?, reader.small("key")?, reader.number()? as i64),
        2 => ClientRequest::Remove(reader.small("key")?, reader.number()? as i64),
        3 => ClientRequest::Contains(reader.small("key")?, reader.number()? as i64),
        4 => ClientRequest::Write(reader.small("key")?, reader.number()?),
        other => return Err(DecodeError(format!("request of kind {other}"))),
    })
}

fn put_reply(buffer: &mut Vec<u8>, reply: &Reply) {
    match reply {
        Reply::Nothing => put(buffer, &[0]),
        Reply::Number(number) => put(buffer, &[1, *number as u64]),
        Reply::Elements(elements) => {
            put(buffer, &[2, elements.len() as u64]);
            elements.iter().for_each(|element| put(buffer, &[*element as u64]));
        }
    }
}

fn reply(reader: &mut Reader<'_>) -> Result<Reply, DecodeError> {
    Ok(match reader.byte()? {
        0 => Reply::Nothing,
        1 => Reply::Number(reader.number()? as i64),
        2 => Reply::Elements(list(reader, |reader| Ok(reader.number()? as i64))?.into()),
        other => return Err(DecodeError(format!("reply of kind {other}"))),
    })
}

#[cfg(test)]
mod tests {
    use proto::Message as _;

    use super::*;
    use crate::status::Condition;

    #[test]
    fn every_message_comes_back_and_no_part_of_one_panics() {
        let standing = MemberStatus::new(3, Condition::Suspect);
        let news = || vec![News { node: NodeId(300), standing, accusers: vec![NodeId(1), NodeId(2)] }];
        let id = ItemId { object: Object::Set, key: 7, part: u64::MAX };
        let items = || vec![(id, ItemValue { rank: 1, content: 2 })];
        let asks = [
            ClientRequest::Read(Object::Counter, 1),
            ClientRequest::Add(Object::Set, 1, -5),
            ClientRequest::Remove(1, 2),
            ClientRequest::Contains(1, 2),
            ClientRequest::Write(1, 2),
        ];
        let replies = [Reply::Nothing, Reply::Number(-1), Reply::Elements([1, -2].into())];
        let mut all = vec![
            Message::Ping { number: 1, news: news() },
            Message::Ack { number: 1, news: Vec::new() },
            Message::Relay { number: 1, node: NodeId(2), news: news() },
            Message::Nack { number: 9 },
            Message::Rumours { news: news(), items: items(), asks: true },
            Message::Compare { view: Some(5), branches: vec![(1, 9)] },
            Message::Compare { view: None, branches: Vec::new() },
            Message::Members { all: [standing, MemberStatus::UNKNOWN].into(), asks: false },
            Message::Items { items: items(), wanted: vec![4096] },
        ];
        all.extend(asks.map(|ask| Message::Request { id: 1, ask }));
        all.extend(replies.map(|reply| Message::Reply { id: 1, reply }));
        for message in all {
            let mut buffer = Vec::new();
            message.encode(&mut buffer);
            let bytes = Bytes::from(buffer);
            assert_eq!(Message::decode(&bytes), Ok(message));
            (0..bytes.len()).for_each(|end| assert!(Message::decode(&bytes.slice(..end)).is_err()));
        }
        assert!(
            Message::decode(&Bytes::from_static(&[9, 0, 0xff, 0xff, 0xff, 0x7f])).is_err(),
            "a long list of nothing"
        );
    }
}
