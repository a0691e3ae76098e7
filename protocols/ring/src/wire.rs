//! The wire encoding of the ring store's messages: one byte for the kind, then the fields.

use base::{Bytes, NodeId};
use history::{Function, Request};
use proto::DecodeError;
use proto::codec::{Reader, put};

use crate::message::{Answer, Message};
use crate::version_vector::{VersionVector, Versions};

impl proto::Message for Message {
    fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.push(self.tag());
        match self {
            Message::Request { id, request, here } => encode_request(buffer, *id, request, *here),
            Message::Reply { id, answer } => encode_reply(buffer, *id, answer),
            Message::Ask { id, alone } => put(buffer, &[*id, u64::from(*alone)]),
            Message::Kept { id } => put(buffer, &[*id]),
            Message::Tell { id, before, after } => {
                put(buffer, &[*id, optional(*before)]);
                after.iter().for_each(|node| put(buffer, &[u64::from(node.0)]));
            }
            Message::Notify => {}
            Message::Find { id, origin, place, hops, careful } => {
                put(buffer, &[*id, u64::from(origin.0), *place, u64::from(*hops), u64::from(*careful)]);
            }
            Message::Found { id, node, hops } => put(buffer, &[*id, u64::from(node.0), u64::from(*hops)]),
            Message::Look { id, key } => put(buffer, &[*id, u64::from(*key)]),
            Message::Seen { id, versions } => {
                put(buffer, &[*id]);
                versions.encode(buffer);
            }
            Message::Keep { id, key, versions, home } => {
                put(buffer, &[*id, u64::from(*key), optional(*home)]);
                versions.encode(buffer);
            }
            Message::Compare { first, last, sums } => {
                put(buffer, &[u64::from(*first), u64::from(*last)]);
                sums.iter().for_each(|(key, sum)| put(buffer, &[u64::from(*key), *sum]));
            }
            Message::Hand { key, versions } => {
                put(buffer, &[u64::from(*key)]);
                versions.encode(buffer);
            }
            Message::Took { key, clock } => {
                put(buffer, &[u64::from(*key)]);
                clock.encode(buffer);
            }
        }
    }

    fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let message = decode(&mut reader)?;
        reader.finish(message.kind())?;
        Ok(message)
    }

    fn kind(&self) -> &'static str {
        KINDS[usize::from(self.tag()) - 1]
    }
}

/// The names of the kinds, by tag.
const KINDS: [&str; 14] = [
    "request", "reply", "ask", "tell", "notify", "find", "found", "look", "seen", "keep", "kept", "compare", "hand",
    "took",
];

impl Message {
    /// The first byte on the wire. Never reuse one.
    fn tag(&self) -> u8 {
        match self {
            Message::Request { .. } => 1,
            Message::Reply { .. } => 2,
            Message::Ask { .. } => 3,
            Message::Tell { .. } => 4,
            Message::Notify => 5,
            Message::Find { .. } => 6,
            Message::Found { .. } => 7,
            Message::Look { .. } => 8,
            Message::Seen { .. } => 9,
            Message::Keep { .. } => 10,
            Message::Kept { .. } => 11,
            Message::Compare { .. } => 12,
            Message::Hand { .. } => 13,
            Message::Took { .. } => 14,
        }
    }
}

/// An optional node as a number, where 0 means none.
fn optional(node: Option<NodeId>) -> u64 {
    node.map_or(0, |node| u64::from(node.0) + 1)
}

fn read_optional(reader: &mut Reader<'_>) -> Result<Option<NodeId>, DecodeError> {
    let number = reader.number()?;
    let node = |node| NodeId(node).into();
    match number.checked_sub(1) {
        None => Ok(None),
        Some(index) => u16::try_from(index).map(node).map_err(|_| DecodeError(format!("node {index} is too large"))),
    }
}

fn read_node(reader: &mut Reader<'_>) -> Result<NodeId, DecodeError> {
    reader.small("node").map(NodeId)
}

fn encode_request(buffer: &mut Vec<u8>, id: u64, request: &Request, here: bool) {
    let Request { function, key, argument, expected, size } = request;
    let function = Function::ALL.iter().position(|known| known == function).unwrap_or(0) as u64;
    put(buffer, &[id, u64::from(here), function, u64::from(*key), *argument, *expected, u64::from(*size)]);
    // What a workload's value weighs has to be carried, or a benchmark of it would flatter.
    if request.function.is_mutation() {
        buffer.resize(buffer.len() + (*size as usize).saturating_sub(8), b'.');
    }
}

fn decode_request(reader: &mut Reader<'_>) -> Result<Message, DecodeError> {
    let (id, here) = (reader.number()?, reader.flag()?);
    let function: usize = reader.small("function")?;
    let function =
        *Function::ALL.get(function).ok_or_else(|| DecodeError(format!("request of function {function}")))?;
    let key = reader.small("key")?;
    let (argument, expected) = (reader.number()?, reader.number()?);
    let size: u32 = reader.small("size")?;
    let padding = if function.is_mutation() { (size as usize).saturating_sub(8) } else { 0 };
    if reader.rest().len() != padding {
        return Err(DecodeError(format!("request of {size} bytes, padded otherwise")));
    }
    Ok(Message::Request { id, request: Request { function, key, argument, expected, size }, here })
}

fn encode_reply(buffer: &mut Vec<u8>, id: u64, answer: &Answer) {
    let code = match answer {
        Answer::Done => 0,
        Answer::Holds(_) => 1,
        Answer::Unavailable => 2,
        Answer::Unknown => 3,
        Answer::Strange => 4,
        Answer::Elsewhere(_) => 5,
    };
    put(buffer, &[id, code]);
    match answer {
        Answer::Holds(value) => buffer.extend_from_slice(value),
        Answer::Elsewhere(node) => put(buffer, &[u64::from(node.0)]),
        _ => {}
    }
}

fn decode_reply(reader: &mut Reader<'_>) -> Result<Message, DecodeError> {
    let id = reader.number()?;
    let answer = match reader.number()? {
        0 => Answer::Done,
        1 => Answer::Holds(reader.rest()),
        2 => Answer::Unavailable,
        3 => Answer::Unknown,
        4 => Answer::Strange,
        5 => Answer::Elsewhere(read_node(reader)?),
        code => return Err(DecodeError(format!("reply of code {code}"))),
    };
    Ok(Message::Reply { id, answer })
}

fn decode(reader: &mut Reader<'_>) -> Result<Message, DecodeError> {
    Ok(match reader.byte()? {
        1 => decode_request(reader)?,
        2 => decode_reply(reader)?,
        3 => Message::Ask { id: reader.number()?, alone: reader.flag()? },
        4 => {
            let (id, before, mut after) = (reader.number()?, read_optional(reader)?, Vec::new());
            while reader.left() > 0 {
                after.push(read_node(reader)?);
            }
            Message::Tell { id, before, after }
        }
        5 => Message::Notify,
        6 => Message::Find {
            id: reader.number()?,
            origin: read_node(reader)?,
            place: reader.number()?,
            hops: reader.small("hops")?,
            careful: reader.flag()?,
        },
        7 => Message::Found { id: reader.number()?, node: read_node(reader)?, hops: reader.small("hops")? },
        8 => Message::Look { id: reader.number()?, key: reader.small("key")? },
        9 => Message::Seen { id: reader.number()?, versions: Versions::decode(reader)? },
        10 => {
            let (id, key, home) = (reader.number()?, reader.small("key")?, read_optional(reader)?);
            Message::Keep { id, key, versions: Versions::decode(reader)?, home }
        }
        11 => Message::Kept { id: reader.number()? },
        12 => {
            let (first, last, mut sums) = (reader.small("key")?, reader.small("key")?, Vec::new());
            while reader.left() > 0 {
                sums.push((reader.small("key")?, reader.number()?));
            }
            Message::Compare { first, last, sums }
        }
        13 => Message::Hand { key: reader.small("key")?, versions: Versions::decode(reader)? },
        14 => Message::Took { key: reader.small("key")?, clock: VersionVector::decode(reader)? },
        tag => return Err(DecodeError(format!("message of tag {tag}"))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::version_vector::Version;

    #[test]
    fn every_message_survives_the_wire_and_corrupted_ones_never_panic() {
        let (id, key, node) = (u64::MAX, u32::MAX, NodeId(300));
        let mut clock = VersionVector::of(NodeId(4), 1 << 33);
        let value = Bytes::from_static(b"12345678..");
        let mut versions = Versions::one(Version { clock: clock.clone(), value: value.clone() });
        versions.merge(&Versions::one(Version { clock: VersionVector::of(node, 1), value: Bytes::new() }));
        clock.raise(node, 7);
        let mut samples = vec![
            Message::Request { id, request: Request { size: 100, ..Request::write(3, 7) }, here: true },
            Message::Request { id: 0, request: Request::read(3), here: false },
            Message::Ask { id, alone: true },
            Message::Tell { id, before: None, after: vec![] },
            Message::Tell { id, before: Some(NodeId(0)), after: vec![node, NodeId(1)] },
            Message::Notify,
            Message::Find { id, origin: node, place: u64::MAX, hops: 3, careful: true },
            Message::Found { id, node, hops: 70_000 },
            Message::Look { id, key },
            Message::Seen { id, versions: Versions::default() },
            Message::Seen { id, versions: versions.clone() },
            Message::Keep { id, key, versions: versions.clone(), home: Some(node) },
            Message::Kept { id },
            Message::Compare { first: 0, last: key, sums: vec![(1, 2), (key, u64::MAX)] },
            Message::Hand { key, versions },
            Message::Took { key, clock },
        ];
        let answers = [Answer::Done, Answer::Holds(value), Answer::Unavailable, Answer::Unknown, Answer::Strange];
        samples.extend(
            answers.into_iter().chain([Answer::Elsewhere(node)]).map(|answer| Message::Reply { id: 77, answer }),
        );
        testkit::codec::check(&samples);
    }
}
