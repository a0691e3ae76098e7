//! The wire encoding of the ring store's messages: one byte for the kind, then the fields.

use proto::codec::Trailing;

use crate::message::{Answer, Message};

proto::impl_message!(Message {
    1 => Request { id, here, request } = "request",
    2 => Reply { id, answer } = "reply",
    3 => Ask { id, alone } = "ask",
    4 => Tell { id, before as optional_node, after as Trailing } = "tell",
    5 => Notify = "notify",
    6 => Find { id, origin, place, hops, careful } = "find",
    7 => Found { id, node, hops } = "found",
    8 => Look { id, key } = "look",
    9 => Seen { id, versions } = "seen",
    10 => Keep { id, key, home as optional_node, versions } = "keep",
    11 => Kept { id } = "kept",
    12 => Compare { first, last, sums as Trailing } = "compare",
    13 => Hand { key, versions } = "hand",
    14 => Took { key, clock } = "took",
});

proto::impl_codec!(enum Answer by number {
    0 => Done,
    1 => Holds(value as Trailing),
    2 => Unavailable,
    3 => Unknown,
    4 => Strange,
    5 => Elsewhere(node),
});

/// An optional node as one number, where 0 means none.
mod optional_node {
    use base::NodeId;
    use proto::DecodeError;
    use proto::codec::{Reader, put};

    pub(super) fn write(buffer: &mut Vec<u8>, node: &Option<NodeId>) {
        put(buffer, &[node.map_or(0, |node| u64::from(node.0) + 1)]);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Option<NodeId>, DecodeError> {
        let Some(index) = reader.number()?.checked_sub(1) else { return Ok(None) };
        let index = u16::try_from(index).map_err(|_| DecodeError(format!("node {index} is too large")))?;
        Ok(Some(NodeId(index)))
    }
}

#[cfg(test)]
mod tests {
    use base::{Bytes, NodeId};
    use history::Request;

    use super::*;
    use crate::version_vector::{Version, VersionVector, Versions};

    #[test]
    fn every_message_survives_the_wire_and_corrupted_ones_never_panic() {
        let id = u64::MAX;
        let key = u32::MAX;
        let node = NodeId(300);
        let mut clock = VersionVector::single(NodeId(4), 1 << 33);
        let value = Bytes::from_static(b"12345678..");
        let mut versions = Versions::one(Version { clock: clock.clone(), value: value.clone() });
        versions.merge(&Versions::one(Version { clock: VersionVector::single(node, 1), value: Bytes::new() }));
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
