//! Raft's messages and their wire encoding.
//!
//! Integers are LEB128 varints, so a heartbeat takes about six bytes. Entries and commands share
//! the buffer of the frame they arrived in.

use std::fmt;

use base::{Bytes, NodeId, NodeSet};
use history::AdminAction;
use proto::codec::{Codec, Reader, Trailing, put, put_bytes};
use proto::{Access, DecodeError, Records};

use crate::log::Entry;

/// A message. `term` is the sender's term, except in pre-votes (see there).
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client requests an operation.
    Request {
        /// The unique id of the attempt, which the reply echoes.
        id: u64,
        /// The node must not redirect the client: it serves a read itself, or refuses.
        here: bool,
        /// The command or query.
        access: Access,
    },
    /// An admin request.
    Admin {
        /// The unique id of the attempt.
        id: u64,
        /// The requested action.
        action: AdminAction,
    },
    /// The answer to a request.
    Reply {
        /// The attempt that is answered.
        id: u64,
        /// The answer.
        answer: Answer,
    },
    /// Asks whether the receiver would vote for the sender. It changes no state (dissertation
    /// §9.6).
    PreVote {
        /// The term that the sender would campaign in: one above its own.
        term: u64,
        /// Index of the sender's last entry.
        last_index: u64,
        /// Term of the sender's last entry.
        last_term: u64,
    },
    /// The answer to a pre-vote.
    PreVoteReply {
        /// The requested term if the vote is granted, and the voter's own term otherwise.
        term: u64,
        /// Whether the voter would vote.
        granted: bool,
    },
    /// The paper's RequestVote (figure 2).
    Vote {
        /// The candidate's term.
        term: u64,
        /// Index of the candidate's last entry.
        last_index: u64,
        /// Term of the candidate's last entry.
        last_term: u64,
        /// The leader requested this election, so stickiness does not apply (dissertation §3.10).
        asked: bool,
    },
    /// The answer to a vote request.
    VoteReply {
        /// The voter's term.
        term: u64,
        /// Whether it voted for the candidate.
        granted: bool,
    },
    /// The paper's AppendEntries (figure 2). Without entries it is a probe.
    Append {
        /// The leader's term.
        term: u64,
        /// Index of the entry before `entries`.
        prev_index: u64,
        /// Its term.
        prev_term: u64,
        /// The leader's commit index.
        commit: u64,
        /// The entries from `prev_index + 1` on.
        entries: Records,
        /// The follower's [`session`](crate::Progress::session), which its reply echoes.
        session: u64,
    },
    /// The follower has everything up to `index`, durably.
    Accepted {
        /// The follower's term.
        term: u64,
        /// The last index that the append covered.
        index: u64,
        /// The append's session.
        session: u64,
    },
    /// The follower's log does not match the append's previous entry.
    Rejected {
        /// The follower's term.
        term: u64,
        /// `prev_index` of the append.
        index: u64,
        /// The last index of the follower that may match.
        hint_index: u64,
        /// The term of its entry there.
        hint_term: u64,
        /// The append's session.
        session: u64,
    },
    /// A chunk of a snapshot, for a follower that lacks entries which the leader no longer has
    /// (dissertation §5.3).
    Snapshot {
        /// The leader's term.
        term: u64,
        /// As in an append.
        session: u64,
        /// The last index in the snapshot.
        index: u64,
        /// Its term.
        last_term: u64,
        /// Size of the whole snapshot in bytes.
        size: u64,
        /// The chunk's offset in the snapshot.
        offset: u64,
        /// The chunk.
        chunk: Bytes,
    },
    /// Acknowledges a chunk. A complete snapshot is installed and acknowledged with `Accepted`.
    SnapshotReply {
        /// The follower's term.
        term: u64,
        /// The chunk's session.
        session: u64,
        /// The snapshot's last index.
        index: u64,
        /// The offset of the next chunk.
        offset: u64,
    },
    /// Tells the target of a leadership transfer to campaign immediately (dissertation §3.10).
    TimeoutNow {
        /// The leader's term.
        term: u64,
    },
    /// The leader's heartbeat, which also confirms its leadership for a read round (dissertation
    /// §6.4).
    Heartbeat {
        /// The leader's term.
        term: u64,
        /// The leader's commit index, capped at this follower's match index.
        commit: u64,
        /// The leader's latest read round.
        context: u64,
    },
    /// Acknowledges a heartbeat.
    HeartbeatReply {
        /// The follower's term.
        term: u64,
        /// The heartbeat's context.
        context: u64,
    },
    /// A follower requests the index at which it may read.
    ReadIndex {
        /// The follower's term: a leader of another term does not answer.
        term: u64,
        /// Identifies the request.
        context: u64,
    },
    /// The follower may read once it has applied `index`.
    ReadIndexReply {
        /// The leader's term.
        term: u64,
        /// The request's context.
        context: u64,
        /// The index to wait for.
        index: u64,
    },
}

/// A replica's reply to a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    /// The operation was executed, with this result.
    Done(Bytes),
    /// Not executed: this node is not the leader. It names the leader if it knows one.
    NotLeader(Option<NodeId>),
    /// Not executed: too many requests are in flight.
    Overloaded,
    /// Not executed: this node cannot serve now.
    Unavailable,
    /// Indeterminate: the leader was deposed with the entry in its log.
    LeaderChanged,
    /// Not executed: the request is invalid, or another of its kind is in progress.
    Refused,
}

proto::impl_message!(Message {
    1 => Request { id, here & access as flagged_access } = "request",
    2 => Reply { id, answer } = "reply",
    3 => PreVote { term, last_index, last_term } = "pre-vote",
    4 => PreVoteReply { term, granted } = "pre-vote-reply",
    5 => Vote { term, last_index, last_term, asked } = "vote",
    6 => VoteReply { term, granted } = "vote-reply",
    7 => Append { term, prev_index, prev_term, commit, session, entries as log_entries } = "append",
    8 => Accepted { term, index, session } = "accepted",
    9 => Rejected { term, index, hint_index, hint_term, session } = "rejected",
    10 => Heartbeat { term, commit, context } = "heartbeat",
    11 => HeartbeatReply { term, context } = "heartbeat-reply",
    12 => ReadIndex { term, context } = "read-index",
    13 => ReadIndexReply { term, context, index } = "read-index-reply",
    14 => Admin { id, action as admin_action } = "admin",
    15 => Snapshot { term, session, index, last_term, size, offset, chunk as Trailing } = "snapshot",
    16 => SnapshotReply { term, session, index, offset } = "snapshot-reply",
    17 => TimeoutNow { term } = "timeout-now",
});

impl fmt::Debug for Message {
    /// One short line for transcripts: `append 4@2 +2 commit 3 (term 2)` means two entries after
    /// entry 4 of term 2.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(proto::Message::kind(self))?;
        match self {
            Message::Request { here, access, .. } => {
                let (what, bytes) = match access {
                    Access::Command(bytes) => ("command", bytes),
                    Access::Query(bytes) => ("query", bytes),
                };
                write!(f, " {what} of {} B{}", bytes.len(), if *here { " here" } else { "" })
            }
            Message::Admin { action, .. } => write!(f, " {action}"),
            Message::Reply { answer, .. } => match answer {
                Answer::Done(bytes) => write!(f, " done, {} B", bytes.len()),
                Answer::NotLeader(Some(hint)) => write!(f, " not leader, ask {hint}"),
                Answer::NotLeader(None) => f.write_str(" not leader"),
                Answer::Overloaded => f.write_str(" overloaded"),
                Answer::Unavailable => f.write_str(" unavailable"),
                Answer::LeaderChanged => f.write_str(" leader changed"),
                Answer::Refused => f.write_str(" refused"),
            },
            Message::PreVote { term, last_index, last_term } | Message::Vote { term, last_index, last_term, .. } => {
                write!(f, " log {last_index}@{last_term} (term {term})")
            }
            Message::PreVoteReply { term, granted } | Message::VoteReply { term, granted } => {
                write!(f, " {} (term {term})", if *granted { "granted" } else { "refused" })
            }
            Message::Append { term, prev_index, prev_term, commit, entries, .. } => {
                write!(f, " {prev_index}@{prev_term} +{} commit {commit} (term {term})", entries.len())
            }
            Message::Accepted { term, index, .. } => write!(f, " {index} (term {term})"),
            Message::Rejected { term, index, hint_index, hint_term, .. } => {
                write!(f, " {index}, try {hint_index}@{hint_term} (term {term})")
            }
            Message::Snapshot { term, index, last_term, size, offset, chunk, .. } => {
                let end = offset + chunk.len() as u64;
                write!(f, " {index}@{last_term} bytes {offset}..{end} of {size} (term {term})")
            }
            Message::SnapshotReply { term, index, offset, .. } => {
                write!(f, " {index} from byte {offset} (term {term})")
            }
            Message::TimeoutNow { term } => write!(f, " (term {term})"),
            Message::Heartbeat { term, commit, context } => write!(f, " commit {commit} round {context} (term {term})"),
            Message::HeartbeatReply { term, context } => write!(f, " round {context} (term {term})"),
            // The context is random, so transcripts omit it.
            Message::ReadIndex { term, .. } => write!(f, " (term {term})"),
            Message::ReadIndexReply { term, index, .. } => write!(f, " {index} (term {term})"),
        }
    }
}

impl Message {
    /// The sender's term, for the messages to which the rules of terms apply (paper §5.1).
    pub(crate) fn term(&self) -> Option<u64> {
        match self {
            Message::Request { .. } | Message::Admin { .. } | Message::Reply { .. } => None,
            Message::PreVote { term, .. }
            | Message::PreVoteReply { term, .. }
            | Message::Vote { term, .. }
            | Message::VoteReply { term, .. }
            | Message::Append { term, .. }
            | Message::Accepted { term, .. }
            | Message::Rejected { term, .. }
            | Message::Snapshot { term, .. }
            | Message::SnapshotReply { term, .. }
            | Message::TimeoutNow { term }
            | Message::Heartbeat { term, .. }
            | Message::HeartbeatReply { term, .. }
            | Message::ReadIndex { term, .. }
            | Message::ReadIndexReply { term, .. } => Some(*term),
        }
    }
}

impl Codec for Answer {
    fn write_to(&self, buffer: &mut Vec<u8>) {
        match self {
            Answer::Done(reply) => {
                buffer.push(0);
                buffer.extend_from_slice(reply);
            }
            Answer::NotLeader(None) => buffer.push(1),
            Answer::NotLeader(Some(hint)) => put(buffer, &[2, u64::from(hint.0)]),
            Answer::Overloaded => buffer.push(3),
            Answer::Unavailable => buffer.push(4),
            Answer::LeaderChanged => buffer.push(5),
            Answer::Refused => buffer.push(6),
        }
    }

    fn read_from(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.number()? {
            0 => Answer::Done(reader.rest()),
            1 => Answer::NotLeader(None),
            2 => Answer::NotLeader(Some(reader.read()?)),
            3 => Answer::Overloaded,
            4 => Answer::Unavailable,
            5 => Answer::LeaderChanged,
            6 => Answer::Refused,
            code => return Err(DecodeError(format!("reply of code {code}"))),
        })
    }
}

/// The end of a `Request`: one number for both flags, then the command or query.
mod flagged_access {
    use super::{Access, DecodeError, Reader, put};

    const HERE: u64 = 1;
    const QUERY: u64 = 2;

    pub(super) fn write(buffer: &mut Vec<u8>, here: &bool, access: &Access) {
        let (query, bytes) = match access {
            Access::Command(bytes) => (0, bytes),
            Access::Query(bytes) => (QUERY, bytes),
        };
        put(buffer, &[(u64::from(*here) * HERE) | query]);
        buffer.extend_from_slice(bytes);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<(bool, Access), DecodeError> {
        let flags = reader.number()?;
        let bytes = reader.rest();
        if flags > (HERE | QUERY) {
            return Err(DecodeError(format!("request with flags {flags}")));
        }
        Ok((flags & HERE != 0, if flags & QUERY != 0 { Access::Query(bytes) } else { Access::Command(bytes) }))
    }
}

/// An admin operation as its kind and one argument.
mod admin_action {
    use super::{AdminAction, DecodeError, NodeSet, Reader, put};

    pub(super) fn write(buffer: &mut Vec<u8>, action: &AdminAction) {
        match action {
            AdminAction::Members(NodeSet(nodes)) => put(buffer, &[0, *nodes]),
            AdminAction::Transfer(node) => put(buffer, &[1, u64::from(node.0)]),
            AdminAction::Compact => put(buffer, &[2, 0]),
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<AdminAction, DecodeError> {
        match reader.number()? {
            0 => reader.read().map(AdminAction::Members),
            1 => reader.read().map(AdminAction::Transfer),
            2 if reader.number()? == 0 => Ok(AdminAction::Compact),
            kind => Err(DecodeError(format!("action of kind {kind}"))),
        }
    }
}

/// A list of log records, each of which must be a valid entry.
mod log_entries {
    use super::{DecodeError, Entry, Reader, Records, put, put_bytes};

    pub(super) fn write(buffer: &mut Vec<u8>, entries: &Records) {
        put(buffer, &[entries.len() as u64]);
        entries.iter().for_each(|record| put_bytes(buffer, record));
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Records, DecodeError> {
        let count = reader.number()?;
        // An entry takes at least its length and a record header. A larger count is invalid and
        // must not allocate memory.
        if count > reader.left() as u64 / (1 + crate::log::RECORD_HEADER as u64) {
            return Err(DecodeError(format!("append of {count} entries in {} bytes", reader.left())));
        }
        let mut entries = Vec::with_capacity(count as usize);
        for _ in 0..count {
            let record = reader.bytes()?;
            Entry::decode(&record)?;
            entries.push(record);
        }
        Ok(entries.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::EntryKind;
    use proto::Message as _;
    use testkit::codec::encoded;

    fn record(term: u64, command: &[u8]) -> Bytes {
        let mut record = Vec::new();
        Entry::encode(&mut record, term, EntryKind::Command, command);
        record.into()
    }

    fn samples() -> Vec<Message> {
        let term = 300;
        let index = u64::MAX;
        let command = Bytes::from_static(b"\x01key=value");
        let mut samples = vec![
            Message::Request { id: 1 << 63, here: true, access: Access::Query(command.clone()) },
            Message::Request { id: 0, here: false, access: Access::Command(command.clone()) },
            Message::PreVote { term, last_index: index, last_term: 2 },
            Message::PreVoteReply { term, granted: true },
            Message::Vote { term, last_index: 127, last_term: 128, asked: true },
            Message::VoteReply { term, granted: false },
            Message::Append { term, prev_index: 9, prev_term: 2, commit: 4, entries: vec![].into(), session: 0 },
            Message::Append {
                term,
                prev_index: 9,
                prev_term: 2,
                commit: 4,
                entries: vec![record(2, b""), record(300, &[7; 300])].into(),
                session: 200,
            },
            Message::Accepted { term, index, session: 1 },
            Message::Rejected { term, index: 5, hint_index: 4, hint_term: 1, session: 0 },
            Message::Snapshot { term, session: 0, index, last_term: 2, size: 99, offset: 9, chunk: command.clone() },
            Message::SnapshotReply { term, session: 3, index, offset: 70_000 },
            Message::TimeoutNow { term },
            Message::Admin { id: 3, action: AdminAction::Members(NodeSet(u64::MAX)) },
            Message::Admin { id: 3, action: AdminAction::Transfer(NodeId(4)) },
            Message::Admin { id: 3, action: AdminAction::Compact },
            Message::Heartbeat { term, commit: 5, context: 6 },
            Message::HeartbeatReply { term, context: 6 },
            Message::ReadIndex { term, context: index },
            Message::ReadIndexReply { term, context: index, index: 12 },
        ];
        for answer in [
            Answer::Done(command),
            Answer::NotLeader(None),
            Answer::NotLeader(Some(NodeId(4))),
            Answer::Overloaded,
            Answer::Unavailable,
            Answer::LeaderChanged,
            Answer::Refused,
        ] {
            samples.push(Message::Reply { id: 77, answer });
        }
        samples
    }

    #[test]
    fn every_message_survives_the_wire_and_corrupted_ones_never_panic() {
        testkit::codec::check(&samples());
        assert!(encoded(&Message::Heartbeat { term: 9, commit: 5_000, context: 60 }).len() <= 6);
    }

    #[test]
    fn an_entry_shares_the_bytes_of_its_frame() {
        let frame = encoded(&samples()[7]);
        let Ok(Message::Append { entries, .. }) = Message::decode(&frame) else { panic!("an append") };
        assert!(frame.as_ptr_range().contains(&entries[1].as_ptr()), "copied");
    }

    #[test]
    fn numbers_beyond_64_bits_and_left_over_bytes_are_refused() {
        let mut accepted = vec![8];
        accepted.extend([0xff; 9]);
        accepted.extend([0x02, 0x00, 0x00]);
        assert!(Message::decode(&accepted.into()).is_err());
        assert!(Message::decode(&Bytes::from_static(&[8, 1, 1, 1, 1])).is_err());
        assert!(Message::decode(&Bytes::new()).is_err());
    }
}
