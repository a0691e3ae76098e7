//! The commands, queries and replies of the lock service, and their encoding.
//!
//! Numbers are varints, and strings and contents are length-prefixed ([`proto::codec`]).

use std::time::Duration;

use base::{Bytes, Time};
use proto::DecodeError;
use proto::codec::{Codec, Reader, Trailing, flag_and_number, put};

/// Whether a lock is exclusive or shared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mode {
    /// A write lock, with one holder.
    Exclusive,
    /// A read lock, with any number of holders.
    Shared,
}

/// The precondition of a write.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Condition {
    /// No condition.
    None,
    /// The file starts with this number. [`history::NIL`] means that it does not exist.
    Holds(u64),
    /// The file's lock is held exclusively, with this sequencer.
    Sequencer(u64),
}

/// A request that changes the state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Command {
    /// Advances the replicated clock to this time. The leader proposes it.
    Tell(Time),
    /// Opens a session, which expires after `lease` without a KeepAlive. It is idempotent.
    Open {
        /// Its number, which the client chooses at random.
        session: u64,
        /// The listener that receives its events.
        listener: u64,
        /// How long it lasts after the last KeepAlive.
        lease: Duration,
        /// The planted bugs that apply to it, as bits: see [`PlantedBug`](crate::PlantedBug).
        planted: u8,
    },
    /// Renews several sessions.
    KeepAlive {
        /// The listener that receives their events.
        listener: u64,
        /// The sessions.
        sessions: Vec<u64>,
    },
    /// Ends a session.
    Close {
        /// The session.
        session: u64,
    },
    /// Acquires a file's lock, or waits for it. A session that already holds it or waits gets the
    /// same reply again.
    Acquire {
        /// The session.
        session: u64,
        /// The file, which is created if it is missing.
        path: String,
        /// Exclusive or shared.
        mode: Mode,
        /// How long the lock stays unavailable if the session expires while holding it.
        delay: Duration,
    },
    /// Releases a lock, or leaves its wait queue.
    Release {
        /// The session.
        session: u64,
        /// The file.
        path: String,
    },
    /// Writes a whole file, and creates missing parent directories.
    Write {
        /// The file.
        path: String,
        /// Its new content.
        content: Bytes,
        /// The precondition.
        condition: Condition,
        /// For an ephemeral file, the session that owns it.
        ephemeral: Option<u64>,
    },
    /// Removes a file or an empty directory.
    Remove {
        /// Its path.
        path: String,
    },
}

/// A read-only request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Query {
    /// The content of a file.
    Read(String),
    /// The names in a directory.
    List(String),
}

/// The service's response.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Reply {
    /// Success.
    Done,
    /// Rejected: the condition does not hold, the lock is not held, or the directory is not empty.
    Refused,
    /// Rejected: the session does not exist.
    NoSession,
    /// The session holds the lock with this sequencer. The file has this content, and no other
    /// session will write it.
    Granted(u64, Bytes),
    /// The session is queued, and will get the lock with a higher sequencer than this. A late event
    /// of an earlier turn has a lower one.
    Waiting(u64),
    /// Which of the sessions still live, and the locks that they hold: session, path and sequencer.
    Alive(Vec<u64>, Vec<(u64, String, u64)>),
    /// The content of a file.
    Content(Bytes),
    /// There is no such file.
    Missing,
    /// The names in a directory, in order.
    Names(Vec<String>),
    /// An event: a waiting session got this file's lock, with this sequencer and this content.
    Got(u64, String, u64, Bytes),
    /// An event: a session has expired.
    Ended(u64),
}

proto::impl_codec!(enum Command by byte {
    0 => Tell(time),
    1 => Open { session, listener, lease, planted },
    2 => KeepAlive { listener, sessions as Trailing },
    3 => Close { session },
    4 => Acquire { session, mode, delay, path as Trailing },
    5 => Release { session, path as Trailing },
    6 => Write { condition, ephemeral as flag_and_number, path, content as Trailing },
    7 => Remove { path as Trailing },
});

proto::impl_codec!(enum Reply by byte {
    0 => Done,
    1 => Refused,
    2 => NoSession,
    3 => Granted(token, content as Trailing),
    4 => Waiting(token),
    5 => Alive(sessions, locks as held_locks),
    6 => Content(content as Trailing),
    7 => Missing,
    8 => Names(names as Trailing),
    9 => Got(session & path & token as held_lock, content as Trailing),
    10 => Ended(session),
});

proto::impl_codec!(enum Query by byte { 0 => Read(path as Trailing), 1 => List(path as Trailing) });
proto::impl_codec!(enum Mode by byte { 0 => Exclusive, 1 => Shared });

impl Codec for Condition {
    fn write_to(&self, buffer: &mut Vec<u8>) {
        match self {
            Condition::None => put(buffer, &[0, 0]),
            Condition::Holds(number) => put(buffer, &[1, *number]),
            Condition::Sequencer(token) => put(buffer, &[2, *token]),
        }
    }

    fn read_from(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match (reader.byte()?, reader.number()?) {
            (0, _) => Ok(Condition::None),
            (1, number) => Ok(Condition::Holds(number)),
            (2, token) => Ok(Condition::Sequencer(token)),
            (kind, _) => Err(DecodeError(format!("condition of kind {kind}"))),
        }
    }
}

impl Command {
    /// Encodes the command.
    pub fn encode(&self) -> Bytes {
        encoded(self)
    }

    /// Whether the encoded command is an `Open` or a `KeepAlive`, without decoding it.
    pub(crate) fn names_listener(bytes: &[u8]) -> bool {
        matches!(bytes.first(), Some(1 | 2))
    }

    /// Decodes a command.
    pub fn decode(bytes: &[u8]) -> Result<Command, DecodeError> {
        decoded(&Bytes::copy_from_slice(bytes), "command")
    }
}

impl Query {
    /// Encodes the query.
    pub fn encode(&self) -> Bytes {
        encoded(self)
    }

    /// Decodes a query.
    pub fn decode(bytes: &Bytes) -> Result<Query, DecodeError> {
        decoded(bytes, "query")
    }
}

impl Reply {
    /// Encodes the reply.
    pub fn encode(&self) -> Bytes {
        encoded(self)
    }

    /// Decodes a reply.
    pub fn decode(bytes: &Bytes) -> Result<Reply, DecodeError> {
        decoded(bytes, "reply")
    }

    /// Whether these bytes are an event (`Got` or `Ended`) rather than a reply.
    pub(crate) fn is_event(bytes: &Bytes) -> bool {
        matches!(bytes.first(), Some(9 | 10))
    }
}

fn encoded(value: &impl Codec) -> Bytes {
    let mut buffer = Vec::with_capacity(32);
    value.write_to(&mut buffer);
    buffer.into()
}

fn decoded<T: Codec>(bytes: &Bytes, kind: &str) -> Result<T, DecodeError> {
    let mut reader = Reader::new(bytes);
    let value = reader.read()?;
    reader.finish(kind).map(|()| value)
}

/// A lock as its session, its sequencer and its path.
mod held_lock {
    use super::{DecodeError, Reader, put};

    pub(super) fn write(buffer: &mut Vec<u8>, session: &u64, path: &str, token: &u64) {
        put(buffer, &[*session, *token]);
        proto::codec::put_bytes(buffer, path.as_bytes());
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<(u64, String, u64), DecodeError> {
        let (session, token) = reader.read()?;
        Ok((session, reader.read()?, token))
    }
}

/// Locks up to the end of the reply.
mod held_locks {
    use super::{DecodeError, Reader, held_lock};

    pub(super) fn write(buffer: &mut Vec<u8>, locks: &[(u64, String, u64)]) {
        locks.iter().for_each(|(session, path, token)| held_lock::write(buffer, session, path, token));
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Vec<(u64, String, u64)>, DecodeError> {
        std::iter::from_fn(|| (reader.left() > 0).then(|| held_lock::read(reader))).collect()
    }
}

pub(crate) fn nanos(span: Duration) -> u64 {
    u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)
}

/// The number at the start of a file, or [`history::NIL`] if there is none.
pub(crate) fn number(content: &Bytes) -> u64 {
    content.first_chunk::<8>().map_or(history::NIL, |bytes| u64::from_le_bytes(*bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodings_round_trip_and_truncated_ones_are_rejected() {
        let path = "/locks/7".to_string();
        let ms = Duration::from_millis(5);
        let write = |condition, ephemeral| {
            let content = Bytes::from_static(b"12345678...");
            Command::Write { path: "/a/b".into(), content, condition, ephemeral }
        };
        let commands = [
            Command::Tell(Time(1 << 50)),
            Command::Open { session: u64::MAX, listener: 300, lease: ms, planted: 3 },
            Command::KeepAlive { listener: 1, sessions: vec![1, 1 << 60] },
            Command::Close { session: 4 },
            Command::Acquire { session: 4, path: path.clone(), mode: Mode::Shared, delay: ms },
            Command::Release { session: 4, path: path.clone() },
            write(Condition::None, None),
            write(Condition::Holds(u64::MAX), Some(0)),
            write(Condition::Sequencer(9), None),
            Command::Remove { path: path.clone() },
        ];
        for command in commands {
            assert_eq!(Command::decode(&command.encode()), Ok(command));
        }
        for query in [Query::Read(path.clone()), Query::List("/".into())] {
            assert_eq!(Query::decode(&query.encode()), Ok(query));
        }
        let lock = (1 << 40, path.clone(), 3);
        let replies = [
            Reply::Done,
            Reply::Refused,
            Reply::NoSession,
            Reply::Granted(300, Bytes::from_static(b"x")),
            Reply::Waiting(300),
            Reply::Alive(vec![1, 2], vec![lock.clone(), lock]),
            Reply::Content(Bytes::from_static(b"x")),
            Reply::Missing,
            Reply::Names(vec!["a".into(), "b".into()]),
            Reply::Got(7, path, 8, Bytes::new()),
            Reply::Ended(7),
        ];
        for reply in replies {
            assert_eq!(Reply::decode(&reply.encode()), Ok(reply));
        }
        assert!(Command::decode(&[]).is_err() && Command::decode(&[1, 2]).is_err() && Command::decode(&[99]).is_err());
        assert!(Reply::decode(&Bytes::from_static(&[5, 200])).is_err());
    }
}
