//! Raft's log compaction with snapshots (paper §7, dissertation §5).
//!
//! A snapshot is **taken** when enough entries, or enough bytes, were applied since the last one.
//! The log before it is discarded only once the snapshot is durable. A tail is kept for followers
//! that are slightly behind, because entries are cheaper to send than state.
//!
//! It is **sent** to a follower that needs discarded entries, one chunk at a time. Each reply names
//! the next offset, so only lost chunks are resent.
//!
//! It is **installed** once it is complete and durable. It replaces the follower's whole log,
//! unless that log already contains the snapshot's last entry.

use base::{Bytes, NodeId};
use proto::{Address, Barrier, Records, StateMachine};

use crate::bugs::PlantedBug;
use crate::log::{Entry, EntryKind, Log};
use crate::marks::Mark;
use crate::members::{MEMBERS_BYTES, Members};
use crate::message::Message;
use crate::progress::ReplicationMode;
use crate::replica::{Ctx, Replica, Role};

/// The blob that holds the snapshot. Header and state are one write, so that a crash cannot pair a
/// state with the wrong index.
pub(crate) const SNAPSHOT: &str = "snapshot";

/// Bytes before the state: index, term, members.
const SNAPSHOT_HEADER_BYTES: usize = 16 + MEMBERS_BYTES;

/// A snapshot is due after this many bytes of entries, which also limits the kept tail. For a
/// larger state the threshold is its size, so that snapshots at most double the bytes written.
pub(crate) const COMPACTION_BYTES: u64 = 16 << 20;

/// The state machine after entry `index`, with that entry's term and the membership.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Snapshot {
    /// The last entry in it.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
    /// The members at that index.
    pub members: Members,
    /// The header and state, as on disk and wire.
    pub blob: Bytes,
}

impl Snapshot {
    /// A snapshot of a state.
    pub fn new((index, term): (u64, u64), members: Members, state: &[u8]) -> Self {
        let blob = [&index.to_le_bytes()[..], &term.to_le_bytes(), &members.encode(), state].concat().into();
        Snapshot { index, term, members, blob }
    }

    /// Decodes a snapshot; `None` if it is malformed.
    pub fn decode(blob: Bytes) -> Option<Self> {
        let index = u64::from_le_bytes(*blob.first_chunk::<8>()?);
        let term = u64::from_le_bytes(blob.get(8..16)?.try_into().ok()?);
        let members = Members::decode(blob.get(16..SNAPSHOT_HEADER_BYTES)?)?;
        Some(Snapshot { index, term, members, blob })
    }

    /// The state, sharing the blob's bytes.
    pub fn state(&self) -> Bytes {
        self.blob.slice(SNAPSHOT_HEADER_BYTES..)
    }
}

#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Snapshots {
    pub latest: Option<Snapshot>,
    /// The size of the entries that were applied after it.
    pub applied_bytes: u64,
    /// Once this barrier is durable, so is `latest`, and the log can be compacted.
    written: Option<Barrier>,
    /// The chunks received so far from a leader.
    incoming: Option<PartialSnapshot>,
    /// A received snapshot, which is installed once it is durable.
    received: Option<(Barrier, ReceivedSnapshot)>,
}

impl Snapshots {
    /// Whether a snapshot is being written.
    pub fn is_waiting(&self) -> bool {
        self.written.is_some() || self.received.is_some()
    }
}

#[derive(Clone, Debug, Hash)]
struct PartialSnapshot {
    /// The leader's term and the snapshot's last index, which keep snapshots from being mixed.
    id: (u64, u64),
    bytes: Vec<u8>,
}

#[derive(Clone, Debug, Hash)]
struct ReceivedSnapshot {
    from: NodeId,
    term: u64,
    session: u64,
    snapshot: Snapshot,
}

pub(crate) struct Chunk<'a> {
    pub session: u64,
    pub index: u64,
    pub last_term: u64,
    pub size: u64,
    pub offset: u64,
    pub bytes: &'a [u8],
}

/// Taking snapshots, compaction and recovery.
impl<S: StateMachine> Replica<S> {
    /// Index of the last entry in the latest snapshot; 0 if there is none.
    pub(crate) fn snapshot_index(&self) -> u64 {
        self.snapshots.latest.as_ref().map_or(0, |snapshot| snapshot.index)
    }

    /// Takes a snapshot if enough was applied since the last one.
    pub(crate) fn snapshot_if_due(&mut self, ctx: Ctx) {
        let size = self.snapshots.latest.as_ref().map_or(0, |snapshot| snapshot.blob.len() as u64);
        if self.applied - self.snapshot_index() >= self.settings.snapshot_entries
            || self.snapshots.applied_bytes >= COMPACTION_BYTES.max(size)
        {
            self.take_snapshot(ctx);
        }
    }

    /// Snapshots the state, unless the latest snapshot is current or a received one is being
    /// written. An older snapshot would overwrite the received one, for which the log is about to
    /// be discarded.
    pub(crate) fn take_snapshot(&mut self, ctx: Ctx) {
        if self.applied <= self.snapshot_index() || self.is_installing() {
            return;
        }
        let (index, state) = if self.settings.has(PlantedBug::FlushesUncommitted) {
            self.uncommitted_state()
        } else {
            (self.applied, self.state.snapshot())
        };
        let Some(term) = self.log.term(index) else { return };
        let snapshot = Snapshot::new((index, term), self.log.members_at(index), &state);
        let blob = snapshot.blob.clone();
        (self.snapshots.latest, self.snapshots.applied_bytes) = (Some(snapshot), 0);
        self.save(ctx);
        if self.settings.has(PlantedBug::CompactsBeforeSnapshot) {
            self.compact(ctx);
        }
        ctx.out.put(SNAPSHOT, blob);
        self.snapshots.written = Some(ctx.out.barrier());
    }

    /// A planted bug: the state with the uncommitted entries applied too.
    fn uncommitted_state(&self) -> (u64, Bytes) {
        let mut state = self.state.clone();
        for index in self.applied + 1..=self.log.last_index() {
            let command = self.log.entry(index).filter(|entry| entry.kind() == EntryKind::Command);
            command.map(|entry| state.apply(entry.command()));
        }
        (self.log.last_index(), state.snapshot())
    }

    /// Compacts the log once this server's snapshot is durable, or installs a received one.
    pub(crate) fn on_snapshot_durable(&mut self, ctx: Ctx, barrier: Barrier) {
        if self.snapshots.written.take_if(|written| *written <= barrier).is_some() {
            self.compact(ctx);
        }
        if let Some((_, received)) = self.snapshots.received.take_if(|(written, _)| *written <= barrier) {
            self.install(ctx, received);
        }
    }

    /// Discards the log that the latest snapshot covers, except for a tail.
    fn compact(&mut self, ctx: Ctx) {
        let end = self.snapshot_index();
        let mut kept_bytes = 0;
        let start = end.saturating_sub(self.settings.snapshot_keep).max(self.log.base());
        let too_large = (start + 1..=end).rev().find(|index| {
            kept_bytes += self.log.entry(*index).map_or(0, |entry| entry.record.len() as u64);
            kept_bytes > COMPACTION_BYTES
        });
        let to = too_large.unwrap_or(start);
        if to > self.log.base() {
            self.log.discard(to);
            ctx.out.discard(to);
        }
    }

    /// Recovers the snapshot and the log, which may start before the snapshot's end.
    pub(crate) fn recover_log(
        &mut self,
        ctx: Ctx,
        first_index: u64,
        mut entries: Records,
        blob: Option<Bytes>,
    ) -> Result<(), String> {
        let start = Members::from_voters(self.settings.first_voters());
        let snapshot = match blob {
            Some(blob) => Snapshot::decode(blob).ok_or("the snapshot on disk is malformed")?,
            None => Snapshot::new((0, 0), start, &[]),
        };
        if first_index > snapshot.index {
            return Err(format!("entries after {} are gone from the log, up to {first_index}", snapshot.index));
        }
        // The term before the first record is known only if the snapshot ends there. Otherwise the
        // first record, which the snapshot covers, becomes the log's base.
        let mut base = (first_index, snapshot.term);
        if first_index < snapshot.index && first_index > 0 && !entries.is_empty() {
            base = (first_index + 1, Entry::from_valid(&entries[0]).term);
            entries = entries.after(1);
        } else if first_index == 0 {
            base = (0, 0);
        }
        self.log = Log::new(base, snapshot.index, snapshot.members);
        self.log.push(entries);
        if snapshot.index == 0 {
            return Ok(());
        }
        self.state = S::restore(&snapshot.state()).map_err(|error| error.to_string())?;
        self.commit = snapshot.index;
        self.applied = snapshot.index;
        if self.log.term(snapshot.index) != Some(snapshot.term) {
            // The crash came before the log was replaced, or lost entries that the snapshot covers.
            ctx.out.mark(Mark::SnapshotWithoutLog);
            self.replace_log(ctx, &snapshot);
        }
        self.snapshots.latest = Some(snapshot);
        Ok(())
    }

    /// Replaces the log with an empty one that continues after the snapshot.
    fn replace_log(&mut self, ctx: Ctx, snapshot: &Snapshot) {
        self.log.reset(snapshot.index, snapshot.term, snapshot.members);
        ctx.out.truncate(0);
        ctx.out.discard(snapshot.index);
    }
}

/// The leader's part.
impl<S: StateMachine> Replica<S> {
    /// Sends the next chunk to every follower that gets a snapshot and has answered the last one.
    pub(crate) fn send_chunks(&mut self, ctx: Ctx) {
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(snapshot) = &self.snapshots.latest else { return };
        for node in self.log.members().all().iter().filter(|node| *node != self.me) {
            let peer = &mut leader.progress[node.index()];
            let ReplicationMode::Snapshot { index, offset, paused: false } = &mut peer.sending else { continue };
            if *index != snapshot.index {
                // A newer snapshot exists, so restart with that.
                *index = snapshot.index;
                *offset = 0;
                ctx.out.mark(Mark::SnapshotSuperseded);
            }
            let start = (*offset).min(snapshot.blob.len() as u64);
            let end = (start as usize + self.settings.chunk_bytes).min(snapshot.blob.len());
            let message = Message::Snapshot {
                term: self.term,
                session: peer.session,
                index: snapshot.index,
                last_term: snapshot.term,
                size: snapshot.blob.len() as u64,
                offset: start,
                chunk: snapshot.blob.slice(start as usize..end),
            };
            peer.sending = ReplicationMode::Snapshot { index: snapshot.index, offset: start, paused: true };
            // A snapshot is committed, so it need not wait for the disk.
            ctx.out.send_now(Address::Node(node), message);
        }
    }

    pub(crate) fn on_snapshot_reply(&mut self, ctx: Ctx, from: NodeId, session: u64, index: u64, at: u64) {
        let Some(peer) = self.peer(from, session) else { return };
        peer.heard = ctx.now.monotonic;
        // A duplicate or late reply requests the chunk that is already in flight. Resending it
        // would duplicate its reply too, and the copies would multiply over a long snapshot.
        if let ReplicationMode::Snapshot { index: sending, offset, paused } = &mut peer.sending
            && *sending == index
            && *offset != at
        {
            *offset = at;
            *paused = false;
        }
    }
}

/// The follower's part.
impl<S: StateMachine> Replica<S> {
    pub(crate) fn on_chunk(&mut self, ctx: Ctx, from: NodeId, chunk: Chunk<'_>) {
        let Chunk { session, index, last_term, size, offset, bytes } = chunk;
        if self.snapshots.received.is_some() {
            return; // about to install one
        }
        let is_covered = index <= self.commit || self.log.term(index) == Some(last_term);
        if is_covered && !self.settings.has(PlantedBug::OldSnapshotTruncates) {
            // The log already covers the snapshot, because its last entry is committed here or
            // matches.
            ctx.out.mark(Mark::SnapshotRedundant);
            self.learn_commit(ctx, index, index);
            return self.send_durable(ctx, from, Message::Accepted { term: self.term, index, session });
        }
        let id = (self.term, index);
        let incoming = match self.snapshots.incoming.take() {
            Some(incoming) if incoming.id == id => incoming,
            _ => PartialSnapshot { id, bytes: Vec::new() },
        };
        let incoming = self.snapshots.incoming.insert(incoming);
        if incoming.bytes.len() as u64 == offset {
            incoming.bytes.extend_from_slice(bytes);
        }
        let offset = incoming.bytes.len() as u64;
        if offset < size {
            // Sent immediately, because a chunk that is only in memory can be requested again.
            ctx.out.mark(Mark::SnapshotInChunks);
            let reply = Message::SnapshotReply { term: self.term, session, index, offset };
            return ctx.out.send_now(Address::Node(from), reply);
        }
        let blob = Bytes::from(std::mem::take(&mut incoming.bytes));
        self.snapshots.incoming = None;
        let Some(snapshot) = Snapshot::decode(blob).filter(|snapshot| snapshot.index == index) else { return };
        self.save(ctx);
        ctx.out.put(SNAPSHOT, snapshot.blob.clone());
        let received = ReceivedSnapshot { from, term: self.term, session, snapshot };
        self.snapshots.received = Some((ctx.out.barrier(), received));
    }

    /// Whether a received snapshot is being written. Appends are ignored meanwhile, because the log
    /// is about to be replaced.
    pub(crate) fn is_installing(&self) -> bool {
        self.snapshots.received.is_some()
    }

    fn install(&mut self, ctx: Ctx, received: ReceivedSnapshot) {
        let ReceivedSnapshot { from, term, session, snapshot } = received;
        let index = snapshot.index;
        if index <= self.commit && !self.settings.has(PlantedBug::OldSnapshotTruncates) {
            return; // the log has caught up meanwhile
        }
        let state = match S::restore(&snapshot.state()) {
            Ok(state) => state,
            Err(error) => return self.halt(ctx, format!("the snapshot from {from} is {error}")),
        };
        self.drop_reads(ctx);
        if self.settings.has(PlantedBug::SnapshotKeepsConflict) && self.log.last_index() >= index {
            self.log.discard(index);
            ctx.out.discard(index);
        } else {
            self.replace_log(ctx, &snapshot);
        }
        if self.settings.has(PlantedBug::SnapshotSetsTerm) {
            self.term = snapshot.term;
            self.unsaved = true;
        }
        ctx.out.mark(Mark::SnapshotInstalled);
        ctx.out.label(format!("installed a snapshot up to entry {index} of term {}", snapshot.term));
        self.state = state;
        self.commit = index;
        self.applied = index;
        (self.snapshots.latest, self.snapshots.applied_bytes) = (Some(snapshot), 0);
        if term == self.term {
            self.send_durable(ctx, from, Message::Accepted { term, index, session });
        }
    }
}

#[cfg(test)]
mod tests {
    use base::NodeSet;

    use super::*;

    #[test]
    fn a_snapshot_is_read_as_it_was_written() {
        let snapshot = Snapshot::new((7, 3), Members::from_voters(NodeSet::first(3)), b"state");
        assert_eq!(snapshot.state().as_ref(), b"state");
        assert_eq!(Snapshot::decode(snapshot.blob.clone()), Some(snapshot.clone()));
        for end in 0..SNAPSHOT_HEADER_BYTES {
            assert_eq!(Snapshot::decode(snapshot.blob.slice(..end)), None);
        }
    }
}
