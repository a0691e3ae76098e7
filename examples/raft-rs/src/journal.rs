//! Implements `raft::Storage` on the simulated disk, as one journal that is replayed at boot.
//!
//! A record is an entry (which replaces any at its index or later), the term and vote, or a
//! snapshot (after which the log continues). A crash keeps a prefix of the unsynced records, and
//! every prefix is a state that the server has been in.

use std::cell::Cell;
use std::collections::VecDeque;

use base::Bytes;
use proto::{Barrier, Out, RecoveredState};
use protobuf::Message as _;
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Storage, StorageError};

#[derive(Default)]
pub struct Journal {
    /// The initial membership, used until there is a snapshot.
    first_members: ConfState,
    state: HardState,
    snapshot: Snapshot,
    /// Whether the library has requested a newer snapshot.
    wants_snapshot: Cell<bool>,
    /// Index and term of the entry before the first of `entries`.
    base: (u64, u64),
    entries: VecDeque<Entry>,
    /// The number of records so far, across restarts.
    records: u64,
    /// Once this barrier is durable, the records before this index can be discarded.
    checkpoint: Option<(Barrier, u64)>,
    /// The index of the last durable entry.
    durable: u64,
    unsynced: VecDeque<PendingWrite>,
}

/// An unsynced write of log entries.
struct PendingWrite {
    write: Barrier,
    /// Index and term of its last entry.
    last: (u64, u64),
    /// The last index that has not been overwritten since.
    valid: u64,
}

const ENTRY: u8 = 0;
const STATE: u8 = 1;
const SNAPSHOT: u8 = 2;

fn record(kind: u8, of: &impl protobuf::Message) -> Bytes {
    let mut bytes = vec![kind];
    of.write_to_vec(&mut bytes).expect("it fits in memory");
    bytes.into()
}

fn read<M: protobuf::Message>(bytes: &[u8]) -> M {
    M::parse_from_bytes(bytes).expect("the disk gives back what was written")
}

impl Journal {
    pub fn recover(first_members: ConfState, disk: &RecoveredState) -> Journal {
        let records = disk.first_index + disk.log.len() as u64;
        let mut journal = Journal { first_members, records, ..Journal::default() };
        for bytes in &disk.log {
            match bytes[0] {
                ENTRY => journal.put_entry(read(&bytes[1..])),
                STATE => journal.state = read(&bytes[1..]),
                _ => journal.adopt_snapshot(read(&bytes[1..])),
            }
        }
        journal.state.commit = journal.state.commit.clamp(journal.base.0, journal.last());
        // A crash may keep an entry and lose the later record of its term. No message was sent in
        // that term, so adopting it is as safe as learning it from a peer.
        let term = journal.term(journal.last()).expect("the last entry has one");
        if term > journal.state.term {
            (journal.state.term, journal.state.vote) = (term, 0);
        }
        journal.durable = journal.last();
        journal
    }

    /// Term, vote and commit index as they were written last.
    pub fn state(&self) -> &HardState {
        &self.state
    }

    pub fn snapshot_index(&self) -> u64 {
        self.snapshot.get_metadata().index
    }

    /// The snapshot's state.
    pub fn snapshot_data(&self) -> Bytes {
        Bytes::copy_from_slice(&self.snapshot.data)
    }

    /// Whether the library has requested a newer snapshot since the last call.
    pub fn wants_snapshot(&self) -> bool {
        self.wants_snapshot.take()
    }

    /// First and last index of the log.
    pub fn span(&self) -> (u64, u64) {
        (self.base.0 + 1, self.last())
    }

    pub fn entry(&self, index: u64) -> Option<&Entry> {
        self.entries.get(index.checked_sub(self.base.0 + 1)? as usize)
    }

    /// The index of the last entry that survives a crash.
    pub fn durable(&self) -> u64 {
        self.durable
    }

    fn last(&self) -> u64 {
        self.base.0 + self.entries.len() as u64
    }

    /// Appends an entry, truncating any conflicting suffix. Checkpoints repeat existing entries,
    /// which changes nothing.
    fn put_entry(&mut self, entry: Entry) {
        if self.entry(entry.index).is_none_or(|known| known.term != entry.term) {
            self.entries.truncate((entry.index - self.base.0 - 1) as usize);
            self.entries.push_back(entry);
        }
    }

    /// Adopts a snapshot and drops the entries that it covers, or the whole log if the log does not
    /// contain the snapshot's last entry.
    fn adopt_snapshot(&mut self, snapshot: Snapshot) {
        let index = snapshot.get_metadata().index;
let term = snapshot.get_metadata().term;
        if self.entry(index).is_some_and(|entry| entry.term == term) { drop(self.entries.drain(..(index - self.base.0) as usize)) } else { self.entries.clear() }
        self.base = (index, term);
self.snapshot = snapshot;
    }

    // Writing.

    fn write<M>(&mut self, out: &mut Out<M>, record: Bytes) {
        self.records += 1;
        out.append(record);
    }

    pub fn save_state<M>(&mut self, out: &mut Out<M>, state: &HardState) {
        self.state = state.clone();
        self.write(out, record(STATE, state));
    }

    pub fn append<M>(&mut self, out: &mut Out<M>, entries: &[Entry]) {
        let Some(first) = entries.first() else { return };
        // Overwritten entries no longer count as durable.
        let before = first.index - 1;
        self.durable = self.durable.min(before);
        self.unsynced.iter_mut().for_each(|unsynced| unsynced.valid = before.min(unsynced.valid));
        for entry in entries {
            self.write(out, record(ENTRY, entry));
            self.put_entry(entry.clone());
        }
        self.await_sync(out.barrier());
    }

    /// Replaces the log with the leader's snapshot.
    pub fn install<M>(&mut self, out: &mut Out<M>, snapshot: Snapshot) {
        // The snapshot covers the committed entries. Later ones no longer count as durable.
        self.durable = self.durable.min(self.state.commit);
        let commit = self.state.commit;
        self.unsynced.iter_mut().for_each(|unsynced| unsynced.valid = commit.min(unsynced.valid));
        self.adopt_snapshot(snapshot);
        self.write_checkpoint(out);
    }

    /// Stores a local snapshot and compacts the log, keeping the last `keep` covered entries for
    /// lagging followers.
    pub fn compact<M>(&mut self, out: &mut Out<M>, mut snapshot: Snapshot, keep: u64) {
        let index = snapshot.get_metadata().index;
        snapshot.mut_metadata().term = self.term(index).expect("it was applied");
        self.snapshot = snapshot;
        let base = index.saturating_sub(keep).max(self.base.0);
        self.base = (base, self.term(base).expect("it is in the log"));
        while self.entries.front().is_some_and(|entry| entry.index <= base) {
            self.entries.pop_front();
        }
        self.write_checkpoint(out);
    }

    /// Appends the snapshot, the hard state and all later entries. Earlier records are discarded
    /// once these are durable.
    fn write_checkpoint<M>(&mut self, out: &mut Out<M>) {
        let start = self.records;
let index = self.snapshot_index();
        self.write(out, record(SNAPSHOT, &self.snapshot));
        self.write(out, record(STATE, &self.state));
        for offset in 0..self.entries.len() {
            if self.entries[offset].index > index {
                self.write(out, record(ENTRY, &self.entries[offset]));
            }
        }
        self.checkpoint = Some((out.barrier(), start));
        self.await_sync(out.barrier());
    }

    fn await_sync(&mut self, write: Barrier) {
        let last = self.last();
        let term = self.term(last).expect("the last entry has one");
        self.unsynced.push_back(PendingWrite { write, last: (last, term), valid: last });
    }

    /// Records that all writes up to `barrier` are durable.
    pub fn synced<M>(&mut self, out: &mut Out<M>, barrier: Barrier) {
        while let Some(PendingWrite { last, valid, .. }) = self.unsynced.front().filter(|it| it.write <= barrier) {
            // An overwritten entry may have been appended again with the same term.
            let is_there = self.entry(last.0).is_some_and(|entry| entry.term == last.1);
            self.durable = self.durable.max(if is_there { last.0 } else { *valid });
            self.unsynced.pop_front();
        }
        if let Some((_, start)) = self.checkpoint.take_if(|(write, _)| *write <= barrier) {
            out.discard(start);
        }
    }
}

impl Storage for Journal {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let members = self.snapshot.get_metadata().get_conf_state();
        let members = if self.snapshot_index() == 0 { &self.first_members } else { members };
        Ok(RaftState::new(self.state.clone(), members.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low <= self.base.0 {
            return Err(Error::Store(StorageError::Compacted));
        }
        // Return at least one entry, and more while they fit into `max_size`.
        let mut room = max_size.into().unwrap_or(u64::MAX);
        let fits = |entry: &&Entry| {
            let size = u64::from(entry.compute_size());
            let fits = entry.index == low || size <= room;
            room = room.saturating_sub(size);
            fits
        };
        Ok((low..high).filter_map(|index| self.entry(index)).take_while(fits).cloned().collect())
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        let entry = self.entry(index).map(|entry| entry.term);
        match entry.or((index == self.base.0).then_some(self.base.1)) {
            Some(term) => Ok(term),
            None if index < self.base.0 => Err(Error::Store(StorageError::Compacted)),
            None => Err(Error::Store(StorageError::Unavailable)),
        }
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.base.0 + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last())
    }

    /// A follower rejects a snapshot whose membership lacks it, so a new member needs a newer
    /// snapshot.
    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<Snapshot> {
        let members = self.snapshot.get_metadata().get_conf_state();
        let is_member =
            [&members.voters, &members.learners, &members.voters_outgoing].into_iter().any(|it| it.contains(&to));
        if is_member && self.snapshot_index() >= request_index {
            return Ok(self.snapshot.clone());
        }
        self.wants_snapshot.set(true);
        Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable))
    }
}
