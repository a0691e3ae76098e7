//! The Paxos messages and their wire encoding.

use std::fmt;

use base::Bytes;
use history::Request;
use proto::codec::Trailing;

use crate::ballot::{Ballot, Value};

/// A message. `version` is the instance of the key that it is about.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client requests an operation.
    Request {
        /// The unique id of the attempt, which the reply echoes.
        id: u64,
        /// The operation.
        request: Request,
    },
    /// The answer to a request.
    Reply {
        /// The attempt that is answered.
        id: u64,
        /// The answer.
        answer: Answer,
    },
    /// Phase 1a: requests a promise to accept nothing below `ballot`.
    Prepare {
        /// The key.
        key: u32,
        /// The instance.
        version: u64,
        /// The proposer's ballot.
        ballot: Ballot,
    },
    /// Phase 1b: the promise, with the last accepted value.
    Promise {
        /// The key.
        key: u32,
        /// The instance.
        version: u64,
        /// The ballot of the prepare.
        ballot: Ballot,
        /// What was accepted last, and at which ballot.
        accepted: Option<(Ballot, Value)>,
    },
    /// Phase 2a: proposes a value.
    Accept {
        /// The key.
        key: u32,
        /// The instance.
        version: u64,
        /// The proposer's ballot.
        ballot: Ballot,
        /// The value.
        value: Value,
    },
    /// Phase 2b: the value was accepted.
    Accepted {
        /// The key.
        key: u32,
        /// The instance.
        version: u64,
        /// The ballot of the accept.
        ballot: Ballot,
    },
    /// Rejects a prepare or accept, because a higher ballot was promised.
    Refused {
        /// The key.
        key: u32,
        /// The ballot that was refused.
        ballot: Ballot,
        /// The higher ballot.
        promised: Ballot,
    },
    /// A prepare or accept came too early, because the acceptor lacks an earlier decision.
    Behind {
        /// The key.
        key: u32,
        /// The ballot of the prepare or accept.
        ballot: Ballot,
    },
    /// The value accepted at this ballot is decided.
    Chosen {
        /// The key.
        key: u32,
        /// The instance.
        version: u64,
        /// The ballot.
        ballot: Ballot,
    },
    /// This version is decided, with this value.
    Decided {
        /// The key.
        key: u32,
        /// The version.
        version: u64,
        /// The decided value.
        value: Value,
    },
    /// A read's request for the latest decided version.
    Query {
        /// The key.
        key: u32,
        /// Identifies the query.
        id: u64,
        /// The latest version that the reader knows.
        version: u64,
    },
    /// The answer to a query.
    Current {
        /// The key.
        key: u32,
        /// The query's id.
        id: u64,
        /// The latest version known to be decided.
        version: u64,
        /// Its value, if the reader did not know that version.
        value: Option<Value>,
        /// Whether something was accepted for the next version, which may be chosen already.
        in_flight: bool,
    },
}

/// A server's reply to a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    /// The write or compare-and-set happened.
    Done,
    /// The register holds this (the payload of a [`Value`]).
    Holds(Bytes),
    /// The compare-and-set found another value and did nothing.
    Precondition,
    /// Nothing was proposed, for lack of a quorum or because of contention.
    Unavailable,
    /// The value was proposed, and may be chosen yet.
    Unknown,
    /// Nothing was proposed, because too many operations are in flight.
    Overloaded,
}

proto::impl_message!(Message {
    1 => Request { id, request } = "request",
    2 => Reply { id, answer } = "reply",
    3 => Prepare { key, version, ballot } = "prepare",
    4 => Promise { key, version, ballot, accepted } = "promise",
    5 => Accept { key, version, ballot, value } = "accept",
    6 => Accepted { key, version, ballot } = "accepted",
    7 => Refused { key, ballot, promised } = "refused",
    8 => Behind { key, ballot } = "behind",
    9 => Chosen { key, version, ballot } = "chosen",
    10 => Decided { key, version, value } = "decided",
    11 => Query { key, id, version } = "query",
    12 => Current { key, id, version, value & in_flight as flagged_value } = "current",
});

proto::impl_codec!(enum Answer by number {
    0 => Done,
    1 => Holds(payload as Trailing),
    2 => Precondition,
    3 => Unavailable,
    4 => Unknown,
    5 => Overloaded,
});

/// The end of a `Current`: one number for both flags, then the value if there is one.
mod flagged_value {
    use proto::DecodeError;
    use proto::codec::{Codec, Reader, put};

    use crate::ballot::Value;

    pub(super) fn write(buffer: &mut Vec<u8>, value: &Option<Value>, in_flight: &bool) {
        put(buffer, &[u64::from(*in_flight) | u64::from(value.is_some()) << 1]);
        value.iter().for_each(|value| value.write_to(buffer));
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<(Option<Value>, bool), DecodeError> {
        match reader.number()? {
            flags @ 0..=1 => Ok((None, flags == 1)),
            flags @ 2..=3 => Ok((Some(reader.read()?), flags == 3)),
            flags => Err(DecodeError(format!("current with flags {flags}"))),
        }
    }
}

impl fmt::Debug for Message {
    /// One short line for transcripts: `accept k0 v3 at 7.n2: 41`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(proto::Message::kind(self))?;
        match self {
            Message::Request { request, .. } => write!(f, " {} k{}", request.function.name(), request.key),
            Message::Reply { answer: Answer::Holds(bytes), .. } => write!(f, " holds {} B", bytes.len()),
            Message::Reply { answer, .. } => write!(f, " {}", format!("{answer:?}").to_lowercase()),
            Message::Prepare { key, version, ballot }
            | Message::Chosen { key, version, ballot }
            | Message::Accepted { key, version, ballot }
            | Message::Promise { key, version, ballot, accepted: None } => write!(f, " k{key} v{version} at {ballot}"),
            Message::Promise { key, version, ballot, accepted: Some((at, value)) } => {
                write!(f, " k{key} v{version} at {ballot}, accepted {} at {at}", value.number())
            }
            Message::Accept { key, version, ballot, value } => {
                write!(f, " k{key} v{version} at {ballot}: {}", value.number())
            }
            Message::Refused { key, ballot, promised } => write!(f, " k{key} {ballot}, promised {promised}"),
            Message::Behind { key, ballot } => write!(f, " k{key} {ballot}"),
            Message::Decided { key, version, value } => write!(f, " k{key} v{version}: {}", value.number()),
            Message::Query { key, version, .. } => write!(f, " k{key} after v{version}"),
            Message::Current { key, version, in_flight, .. } => {
                write!(f, " k{key} v{version}{}", if *in_flight { ", more in flight" } else { "" })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::NodeId;

    fn samples() -> Vec<Message> {
        let key = u32::MAX;
        let version = 300;
        let ballot = Ballot { round: 70_000, node: NodeId(4), life: 3 };
        let value = Value::after(
            &Value::after(&Value::default(), Ballot::ZERO, Bytes::new()),
            ballot,
            Bytes::from_static(b"12345678.."),
        );
        let mut samples = vec![
            Message::Request { id: u64::MAX, request: Request { size: 100, ..Request::cas(3, 7, 8) } },
            Message::Request { id: 0, request: Request::read(3) },
            Message::Prepare { key, version, ballot },
            Message::Promise { key, version, ballot, accepted: None },
            Message::Promise { key, version, ballot, accepted: Some((Ballot::ZERO, value.clone())) },
            Message::Accept { key, version, ballot, value: value.clone() },
            Message::Accepted { key, version, ballot },
            Message::Refused { key, ballot, promised: Ballot::ZERO },
            Message::Behind { key, ballot },
            Message::Chosen { key, version, ballot },
            Message::Decided { key, version, value: value.clone() },
            Message::Query { key, id: 9, version },
            Message::Current { key, id: 9, version, value: Some(value), in_flight: false },
            Message::Current { key, id: 9, version, value: None, in_flight: true },
        ];
        for answer in [
            Answer::Done,
            Answer::Holds(Bytes::from_static(b"12345678")),
            Answer::Precondition,
            Answer::Unavailable,
            Answer::Unknown,
            Answer::Overloaded,
        ] {
            samples.push(Message::Reply { id: 77, answer });
        }
        samples
    }

    #[test]
    fn every_message_survives_the_wire_and_corrupted_ones_never_panic() {
        testkit::codec::check(&samples());
    }
}
