//! The commands, queries and replies of the lock service, and their encoding.
//!
//! Numbers are varints, and strings and contents are length-prefixed ([`proto::codec`]).

use std::time::Duration;

use base::{Bytes, Time};
use proto::DecodeError;
use proto::codec::{Reader, put, put_bytes};

/// Whether a lock is exclusive or shared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mode {
    /// No other holder: a write lock.
    Exclusive,
    /// Others that share it: readers.
    Shared,
}

/// The precondition of a write.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Condition {
    /// Nothing.
    None,
    /// The file begins with this number; [`history::NIL`]: there is no such file.
    Holds(u64),
    /// The lock of the file is held exclusively, and this is its sequencer: the holder has not lost
    /// it.
    Sequencer(u64),
}

/// A request that changes the state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Command {
    /// The leader sets the time.
    Tell(Time),
    /// Opens a session, which expires after `lease` without a KeepAlive. It is idempotent.
    Open {
        /// Its number, which the client chooses at random.
        session: u64,
        /// The listener that receives its events.
        listener: u64,
        /// How long it lasts after the last KeepAlive.
        lease: Duration,
        /// Bugs that are planted in how the service treats it, as bits: see
        /// [`PlantedBug`](crate::PlantedBug).
        planted: u8,
    },
    /// Renews several sessions.
    KeepAlive {
        /// The listener that receives their events.
        listener: u64,
        /// Which.
        sessions: Vec<u64>,
    },
    /// Ends a session.
    Close {
        /// Which.
        session: u64,
    },
    /// Acquires a file's lock, or waits for it. A session that already holds it or waits gets the
    /// same reply again.
    Acquire {
        /// For whom.
        session: u64,
        /// Which file; it is made if it is missing.
        path: String,
        /// Alone, or with others.
        mode: Mode,
        /// How long the lock stays unavailable if the session expires while holding it.
        delay: Duration,
    },
    /// Gives a lock back, or no longer waits for it.
    Release {
        /// Who.
        session: u64,
        /// Which file.
        path: String,
    },
    /// Writes a whole file; directories above it are made if they are missing.
    Write {
        /// Which file.
        path: String,
        /// Its new content.
        content: Bytes,
        /// What must be so.
        condition: Condition,
        /// The session with which the file goes, if it is to go with one.
        ephemeral: Option<u64>,
    },
    /// Removes a file, or a directory in which there is nothing.
    Remove {
        /// Which.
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
    /// It is done.
    Done,
    /// It is not done: the condition does not hold, the lock is not held, the directory is not
    /// empty.
    Refused,
    /// It is not done: there is no such session any more.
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

impl Command {
    /// As bytes.
    pub fn encode(&self) -> Bytes {
        let mut buffer = Vec::with_capacity(32);
        match self {
            Command::Tell(time) => put(&mut buffer, &[0, time.0]),
            Command::Open { session, listener, lease, planted } => {
                put(&mut buffer, &[1, *session, *listener, nanos(*lease), u64::from(*planted)]);
            }
            Command::KeepAlive { listener, sessions } => {
                put(&mut buffer, &[2, *listener]);
                put(&mut buffer, sessions);
            }
            Command::Close { session } => put(&mut buffer, &[3, *session]),
            Command::Acquire { session, path, mode, delay } => {
                put(&mut buffer, &[4, *session, u64::from(*mode == Mode::Shared), nanos(*delay)]);
                buffer.extend_from_slice(path.as_bytes());
            }
            Command::Release { session, path } => {
                put(&mut buffer, &[5, *session]);
                buffer.extend_from_slice(path.as_bytes());
            }
            Command::Write { path, content, condition, ephemeral } => {
                let (kind, value) = match condition {
                    Condition::None => (0, 0),
                    Condition::Holds(number) => (1, *number),
                    Condition::Sequencer(token) => (2, *token),
                };
                put(&mut buffer, &[6, kind, value, u64::from(ephemeral.is_some()), ephemeral.unwrap_or(0)]);
                put_bytes(&mut buffer, path.as_bytes());
                buffer.extend_from_slice(content);
            }
            Command::Remove { path } => {
                buffer.push(7);
                buffer.extend_from_slice(path.as_bytes());
            }
        }
        buffer.into()
    }

    /// Whether these bytes are an `Open` or a `KeepAlive`, which few commands are.
    pub(crate) fn names_listener(bytes: &[u8]) -> bool {
        matches!(bytes.first(), Some(1 | 2))
    }

    /// Reads a command back.
    ///
    /// # Errors
    /// What is wrong with the bytes.
    pub fn decode(bytes: &[u8]) -> Result<Command, DecodeError> {
        let bytes = Bytes::copy_from_slice(bytes);
        let reader = &mut Reader::new(&bytes);
        let command = match reader.byte()? {
            0 => Command::Tell(Time(reader.number()?)),
            1 => Command::Open {
                session: reader.number()?,
                listener: reader.number()?,
                lease: Duration::from_nanos(reader.number()?),
                planted: reader.small("set of bugs")?,
            },
            2 => {
                let (listener, mut sessions) = (reader.number()?, Vec::new());
                while reader.left() > 0 {
                    sessions.push(reader.number()?);
                }
                Command::KeepAlive { listener, sessions }
            }
            3 => Command::Close { session: reader.number()? },
            4 => Command::Acquire {
                session: reader.number()?,
                mode: if reader.flag()? { Mode::Shared } else { Mode::Exclusive },
                delay: Duration::from_nanos(reader.number()?),
                path: text(&reader.rest())?,
            },
            5 => Command::Release { session: reader.number()?, path: text(&reader.rest())? },
            6 => {
                let condition = match (reader.byte()?, reader.number()?) {
                    (0, _) => Condition::None,
                    (1, number) => Condition::Holds(number),
                    (2, token) => Condition::Sequencer(token),
                    (kind, _) => return Err(DecodeError(format!("condition of kind {kind}"))),
                };
                let ephemeral = (reader.flag()?, reader.number()?);
                let ephemeral = ephemeral.0.then_some(ephemeral.1);
                Command::Write { path: text(&reader.bytes()?)?, content: reader.rest(), condition, ephemeral }
            }
            7 => Command::Remove { path: text(&reader.rest())? },
            kind => return Err(DecodeError(format!("command of kind {kind}"))),
        };
        reader.finish("command").map(|()| command)
    }
}

impl Query {
    /// As bytes.
    pub fn encode(&self) -> Bytes {
        let (kind, path) = match self {
            Query::Read(path) => (0, path),
            Query::List(path) => (1, path),
        };
        [&[kind], path.as_bytes()].concat().into()
    }

    /// Reads a question back.
    ///
    /// # Errors
    /// What is wrong with the bytes.
    pub fn decode(bytes: &Bytes) -> Result<Query, DecodeError> {
        let reader = &mut Reader::new(bytes);
        let (kind, path) = (reader.byte()?, text(&reader.rest())?);
        match kind {
            0 => Ok(Query::Read(path)),
            1 => Ok(Query::List(path)),
            _ => Err(DecodeError(format!("query of kind {kind}"))),
        }
    }
}

impl Reply {
    /// As bytes.
    pub fn encode(&self) -> Bytes {
        let mut buffer = Vec::new();
        match self {
            Reply::Done => buffer.push(0),
            Reply::Refused => buffer.push(1),
            Reply::NoSession => buffer.push(2),
            Reply::Granted(token, content) => {
                put(&mut buffer, &[3, *token]);
                buffer.extend_from_slice(content);
            }
            Reply::Waiting(token) => put(&mut buffer, &[4, *token]),
            Reply::Alive(sessions, locks) => {
                put(&mut buffer, &[5, sessions.len() as u64]);
                put(&mut buffer, sessions);
                locks.iter().for_each(|lock| put_lock(&mut buffer, lock));
            }
            Reply::Content(content) => {
                buffer.push(6);
                buffer.extend_from_slice(content);
            }
            Reply::Missing => buffer.push(7),
            Reply::Names(names) => {
                buffer.push(8);
                names.iter().for_each(|name| put_bytes(&mut buffer, name.as_bytes()));
            }
            Reply::Got(session, path, token, content) => {
                buffer.push(9);
                put_lock(&mut buffer, &(*session, path.clone(), *token));
                buffer.extend_from_slice(content);
            }
            Reply::Ended(session) => put(&mut buffer, &[10, *session]),
        }
        buffer.into()
    }

    /// Reads a reply back.
    ///
    /// # Errors
    /// What is wrong with the bytes.
    pub fn decode(bytes: &Bytes) -> Result<Reply, DecodeError> {
        let reader = &mut Reader::new(bytes);
        let reply = match reader.byte()? {
            0 => Reply::Done,
            1 => Reply::Refused,
            2 => Reply::NoSession,
            3 => Reply::Granted(reader.number()?, reader.rest()),
            4 => Reply::Waiting(reader.number()?),
            5 => {
                let (mut sessions, mut locks) = (Vec::new(), Vec::new());
                for _ in 0..reader.number()? {
                    sessions.push(reader.number()?);
                }
                while reader.left() > 0 {
                    locks.push(read_lock(reader)?);
                }
                Reply::Alive(sessions, locks)
            }
            6 => Reply::Content(reader.rest()),
            7 => Reply::Missing,
            8 => {
                let mut names = Vec::new();
                while reader.left() > 0 {
                    names.push(text(&reader.bytes()?)?);
                }
                Reply::Names(names)
            }
            9 => {
                let (session, path, token) = read_lock(reader)?;
                Reply::Got(session, path, token, reader.rest())
            }
            10 => Reply::Ended(reader.number()?),
            kind => return Err(DecodeError(format!("reply of kind {kind}"))),
        };
        reader.finish("reply").map(|()| reply)
    }

    /// Whether these bytes are an event (`Got` or `Ended`) rather than a reply.
    pub(crate) fn is_event(bytes: &Bytes) -> bool {
        matches!(bytes.first(), Some(9 | 10))
    }
}

fn put_lock(buffer: &mut Vec<u8>, (session, path, token): &(u64, String, u64)) {
    put(buffer, &[*session, *token]);
    put_bytes(buffer, path.as_bytes());
}

fn read_lock(reader: &mut Reader<'_>) -> Result<(u64, String, u64), DecodeError> {
    let (session, token) = (reader.number()?, reader.number()?);
    Ok((session, text(&reader.bytes()?)?, token))
}

pub(crate) fn nanos(span: Duration) -> u64 {
    u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)
}

/// The number at the start of a file, or [`history::NIL`] if there is none.
pub(crate) fn number(content: &Bytes) -> u64 {
    content.first_chunk::<8>().map_or(history::NIL, |bytes| u64::from_le_bytes(*bytes))
}

pub(crate) fn text(bytes: &Bytes) -> Result<String, DecodeError> {
    String::from_utf8(bytes.to_vec()).map_err(|_| DecodeError("a path that is not text".into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whatever_is_said_is_read_back_and_what_is_cut_off_is_refused() {
        let (path, ms) = ("/locks/7".to_string(), Duration::from_millis(5));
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
        for question in [Query::Read(path.clone()), Query::List("/".into())] {
            assert_eq!(Query::decode(&question.encode()), Ok(question));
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
