//! The simulated disk of one participant: a durable log, named blobs, and the writes that are not
//! yet synced.
//!
//! Syncs are group commits, as in the real runtime: one runs at a time, and it covers every write
//! made before it started. A crash keeps the synced writes and, depending on [`CrashRetention`],
//! some of the others.
//!
//! **Checksums.** Every record and blob has a checksum, so a torn or corrupted write is detected at
//! the next boot. No output depended on an unsynced write, so it is dropped silently: for the log,
//! that record and all later ones; for a blob, the new content. If *synced* data fails its checksum
//! (bit rot), the actor may have made promises based on it. The server then refuses to boot, as in
//! the real runtime: see [`proto::RecoveredState`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use base::Bytes;
use proto::{Barrier, DiskWrite, RecoveredState};

use crate::choices::{Choices, Stream};

/// How disks behave.
#[derive(Clone, Debug)]
pub struct Disk {
    /// The minimum and maximum duration of a sync. The distribution is uniform.
    pub sync: (Duration, Duration),
    /// Which unsynced writes survive a crash.
    pub unsynced: CrashRetention,
}

impl Default for Disk {
    /// An SSD: syncs take 0.2 to 2 ms, and a crash keeps a prefix of the unsynced writes.
    fn default() -> Self {
        Disk { sync: (Duration::from_micros(200), Duration::from_millis(2)), unsynced: CrashRetention::Prefix }
    }
}

/// Which unsynced writes survive a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashRetention {
    /// None survive.
    Lost,
    /// A random prefix in the order of writing (file systems may have written back some of it). The
    /// last record may be torn; a torn record fails its checksum at the next boot and is cut, so it
    /// counts as not written.
    Prefix,
    /// Any subset, in any order, possibly torn or corrupted. The log ends before the first
    /// incomplete record. Each blob has its old content or a new one, independently of other
    /// writes.
    Any,
}

/// The contents of a disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskState {
    first_index: u64,
    log: VecDeque<Bytes>,
    blobs: BTreeMap<String, Bytes>,
    unsynced: VecDeque<DiskWrite>,
    /// The number of durable writes since the last boot.
    durable: u64,
    /// How many of `unsynced` the current sync covers. Invariant: at most one sync is in progress.
    syncing: Option<usize>,
    faults: DiskFaults,
}

/// The faults that currently affect a disk.
#[derive(Clone, Debug, Default)]
struct DiskFaults {
    /// The slowdown factor, or 0 for normal speed.
    slowdown: u32,
    fails_next: bool,
    full: bool,
    /// A sync has failed since the last boot. Its writes are not durable, and no later sync makes
    /// them so, because the kernel may have dropped the pages ("Can Applications Recover from fsync
    /// Failures?", Rebello et al., USENIX ATC 2020).
    failed: Option<&'static str>,
    /// Whether the disk was wiped or replaced.
    replaced: bool,
    /// The durable records (by index) and blobs that fail their checksum.
    corrupt: (BTreeSet<u64>, BTreeSet<String>),
}

impl DiskState {
    pub(crate) fn write(&mut self, write: DiskWrite) {
        self.unsynced.push_back(write);
    }

    /// Starts a sync of all writes so far, unless one is in progress or there are none.
    pub(crate) fn start_sync(&mut self) -> bool {
        let start = self.syncing.is_none() && !self.unsynced.is_empty() && self.faults.failed.is_none();
        if start {
            self.syncing = Some(self.unsynced.len());
        }
        start
    }

    /// Finishes the current sync. Returns the durable barrier, or an error if the sync failed.
    pub(crate) fn finish_sync(&mut self) -> Result<Barrier, ()> {
        let covered = self.syncing.take().unwrap_or(0);
        if std::mem::take(&mut self.faults.fails_next) {
            self.faults.failed = Some("input/output error");
        } else if self.faults.full {
            self.faults.failed = Some("no space left on device");
        }
        if self.faults.failed.is_some() {
            return Err(());
        }
        self.persist(covered);
        Ok(Barrier(self.durable))
    }

    pub(crate) fn is_about_to_fail(&self) -> bool {
        self.faults.fails_next
    }

    pub(crate) fn is_syncing(&self) -> bool {
        self.syncing.is_some()
    }

    /// Makes the first unsynced writes durable without notifying the actor.
    pub(crate) fn persist(&mut self, writes: usize) {
        (0..writes).for_each(|_| self.persist_first());
    }

    pub(crate) fn unsynced(&self) -> usize {
        self.unsynced.len()
    }

    /// Simulates a power loss. Returns how many unsynced writes were lost.
    pub(crate) fn crash(&mut self, unsynced: CrashRetention, choices: &mut Choices, stream: Stream) -> usize {
        let before = self.unsynced.len();
        let kept = match unsynced {
            // With a uniform choice alone, a single write would survive half of all crashes.
            CrashRetention::Prefix if choices.choose(stream, 2) == 1 => {
                let kept = choices.choose(stream, before as u32 + 1) as usize;
                self.persist(kept);
                kept
            }
            CrashRetention::Any if choices.choose(stream, 2) == 1 => self.persist_subset(choices, stream),
            _ => 0,
        };
        self.unsynced.clear();
        self.syncing = None;
        self.durable = 0;
        self.faults.failed = None;
        before - kept
    }

    /// Persists a random subset of the unsynced writes. Returns how many survive.
    fn persist_subset(&mut self, choices: &mut Choices, stream: Stream) -> usize {
        let mut kept = 0;
        let mut log_has_gap = false;
        for write in std::mem::take(&mut self.unsynced) {
            let is_intact = choices.choose(stream, 4) != 0;
            let is_blob = matches!(write, DiskWrite::Put { .. });
            log_has_gap |= !is_blob && !is_intact;
            if is_intact && (is_blob || !log_has_gap) {
                self.unsynced.push_front(write);
                self.persist_first();
                kept += 1;
            }
        }
        kept
    }

    pub(crate) fn wipe(&mut self) {
        let slowdown = self.faults.slowdown;
        let full = self.faults.full;
        let faults = DiskFaults { slowdown, full, replaced: true, ..DiskFaults::default() };
        *self = DiskState { faults, ..DiskState::default() };
    }

    /// The state that a boot recovers.
    ///
    /// # Errors
    ///
    /// If durable data fails its checksum.
    pub(crate) fn recovered(&self) -> Result<RecoveredState, String> {
        let (records, blobs) = &self.faults.corrupt;
        if let Some(index) = records.first() {
            return Err(format!("record {index} of its log fails its checksum"));
        }
        if let Some(name) = blobs.first() {
            return Err(format!("blob `{name}` fails its checksum"));
        }
        let log = self.log.iter().cloned().collect();
        let recovered =
            RecoveredState { first_index: self.first_index, log, blobs: self.blobs.clone(), replaced: false };
        Ok(RecoveredState { replaced: self.faults.replaced && recovered.is_empty(), ..recovered })
    }

    // Disk faults.

    /// Makes the next sync fail.
    pub(crate) fn fail_next(&mut self) {
        self.faults.fails_next = true;
    }

    pub(crate) fn clear_fail_next(&mut self) {
        self.faults.fails_next = false;
    }

    /// Sets whether the disk is full. Returns whether the setting changed.
    pub(crate) fn set_full(&mut self, full: bool) -> bool {
        std::mem::replace(&mut self.faults.full, full) != full
    }

    /// Slows syncs by this factor. Returns whether the factor changed.
    pub(crate) fn set_slowness(&mut self, times: u32) -> bool {
        let times = times.max(1);
        std::mem::replace(&mut self.faults.slowdown, times).max(1) != times
    }

    /// The slowdown factor of syncs.
    pub(crate) fn slowness(&self) -> u32 {
        self.faults.slowdown.max(1)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.faults.full
    }

    /// Why the last sync failed.
    pub(crate) fn error(&self) -> &'static str {
        self.faults.failed.unwrap_or_default()
    }

    /// Corrupts the record or blob at this index (records first, modulo their total). Returns its
    /// description, or `None` if the disk is empty.
    pub(crate) fn rot(&mut self, position: u32) -> Option<String> {
        let position = position as usize % (self.log.len() + self.blobs.len()).max(1);
        if position < self.log.len() {
            let index = self.first_index + position as u64;
            self.faults.corrupt.0.insert(index);
            return Some(format!("record {index}"));
        }
        let name = self.blobs.keys().nth(position - self.log.len())?;
        self.faults.corrupt.1.insert(name.clone());
        Some(format!("blob `{name}`"))
    }

    pub(crate) fn is_corrupt(&self) -> bool {
        !self.faults.corrupt.0.is_empty() || !self.faults.corrupt.1.is_empty()
    }

    fn persist_first(&mut self) {
        let Some(write) = self.unsynced.pop_front() else { return };
        self.durable += 1;
        if self.is_corrupt() {
            self.forget_overwritten(&write);
        }
        match write {
            DiskWrite::Append(record) => self.log.push_back(record),
            DiskWrite::Truncate { from } => self.log.truncate(from.saturating_sub(self.first_index) as usize),
            DiskWrite::Discard { before } => {
                let discarded = (before.saturating_sub(self.first_index) as usize).min(self.log.len());
                self.log.drain(..discarded);
                self.first_index = self.first_index.max(before);
            }
            DiskWrite::Put { name, bytes } => match self.blobs.get_mut(name.as_ref()) {
                Some(blob) => *blob = bytes,
                None => drop(self.blobs.insert(name.into_owned(), bytes)),
            },
        }
    }

    /// Corruption of data that is overwritten or discarded no longer matters.
    fn forget_overwritten(&mut self, write: &DiskWrite) {
        let (records, blobs) = &mut self.faults.corrupt;
        match write {
            DiskWrite::Append(_) => {}
            DiskWrite::Truncate { from } => records.retain(|index| index < from),
            DiskWrite::Discard { before } => records.retain(|index| index >= before),
            DiskWrite::Put { name, .. } => drop(blobs.remove(name.as_ref())),
        }
    }
}

#[cfg(test)]
mod tests {
    use base::Seed;

    use super::*;

    fn append(disk_state: &mut DiskState, text: &'static str) {
        disk_state.write(DiskWrite::Append(Bytes::from_static(text.as_bytes())));
    }

    fn recovered(disk_state: &DiskState) -> RecoveredState {
        disk_state.recovered().expect("nothing is rotten")
    }

    /// A disk that has synced these records and a blob.
    fn synced(records: &[&'static str]) -> DiskState {
        let mut disk_state = DiskState::default();
        records.iter().for_each(|text| append(&mut disk_state, text));
        disk_state.write(DiskWrite::Put { name: "vote".into(), bytes: Bytes::from_static(b"n1") });
        disk_state.start_sync();
        disk_state.finish_sync().expect("a healthy disk");
        disk_state
    }

    #[test]
    fn a_sync_covers_what_was_written_before_it_began() {
        let mut disk_state = DiskState::default();
        append(&mut disk_state, "a");
        assert!(disk_state.start_sync());
        append(&mut disk_state, "b");
        assert!(!disk_state.start_sync(), "one sync at a time");
        assert_eq!(disk_state.finish_sync(), Ok(Barrier(1)));
        disk_state.crash(CrashRetention::Lost, &mut Choices::new(Seed(0), false), Stream::disk(0));
        assert_eq!(recovered(&disk_state).log, vec![Bytes::from_static(b"a")]);
    }

    #[test]
    fn a_crash_leaves_every_prefix_by_some_seed() {
        let mut seen = BTreeSet::new();
        for seed in 0..50 {
            let mut disk_state = DiskState::default();
            ["a", "b", "c"].into_iter().for_each(|text| append(&mut disk_state, text));
            let lost = disk_state.crash(CrashRetention::Prefix, &mut Choices::new(Seed(seed), false), Stream::disk(0));
            let log = recovered(&disk_state).log;
            assert_eq!(log.len() + lost, 3);
            assert_eq!(log, [b"a", b"b", b"c"][..log.len()].iter().map(|b| Bytes::from_static(*b)).collect::<Vec<_>>());
            seen.insert(log.len());
        }
        assert_eq!(seen.len(), 4);
    }

    #[test]
    fn truncate_and_discard_keep_indices() {
        let mut disk_state = DiskState::default();
        ["0", "1", "2", "3"].into_iter().for_each(|text| append(&mut disk_state, text));
        disk_state.write(DiskWrite::Discard { before: 2 });
        disk_state.write(DiskWrite::Truncate { from: 3 });
        disk_state.write(DiskWrite::Put { name: "term".into(), bytes: Bytes::from_static(b"7") });
        disk_state.start_sync();
        assert_eq!(disk_state.finish_sync(), Ok(Barrier(7)));
        let disk = recovered(&disk_state);
        assert_eq!((disk.first_index, disk.log), (2, vec![Bytes::from_static(b"2")]));
        assert_eq!(disk.blobs["term"], Bytes::from_static(b"7"));
    }

    #[test]
    fn a_cache_in_disorder_keeps_any_blob_and_a_prefix_of_the_log() {
        let mut seen = BTreeSet::new();
        for seed in 0..200 {
            let mut disk_state = DiskState::default();
            append(&mut disk_state, "a");
            disk_state.write(DiskWrite::Put { name: "vote".into(), bytes: Bytes::from_static(b"n1") });
            append(&mut disk_state, "b");
            let lost = disk_state.crash(CrashRetention::Any, &mut Choices::new(Seed(seed), false), Stream::disk(0));
            let disk = recovered(&disk_state);
            assert_eq!(disk.log.len() + disk.blobs.len() + lost, 3);
            assert_eq!(
                disk.log,
                [b"a", b"b"][..disk.log.len()].iter().map(|b| Bytes::from_static(*b)).collect::<Vec<_>>()
            );
            seen.insert((disk.log.len(), disk.blobs.len()));
        }
        assert_eq!(seen.len(), 6, "each length of the log, with and without the blob: {seen:?}");
    }

    #[test]
    fn after_a_failed_sync_nothing_is_durable_in_this_life() {
        for full in [false, true] {
            let mut disk_state = synced(&["a"]);
            append(&mut disk_state, "b");
            if full {
                _ = disk_state.set_full(true)
            } else {
                disk_state.fail_next()
            }
            assert!(disk_state.start_sync());
            assert_eq!(disk_state.finish_sync(), Err(()));
            assert_eq!(disk_state.error(), if full { "no space left on device" } else { "input/output error" });
            append(&mut disk_state, "c");
            assert!(!disk_state.start_sync());
            disk_state.crash(CrashRetention::Lost, &mut Choices::new(Seed(0), false), Stream::disk(0));
            assert_eq!(recovered(&disk_state).log, vec![Bytes::from_static(b"a")]);
            append(&mut disk_state, "d");
            assert!(disk_state.start_sync());
            assert_eq!(disk_state.finish_sync().is_err(), full, "a full disk stays full");
        }
    }

    #[test]
    fn rot_of_what_was_synced_is_found_at_the_next_boot_unless_it_is_gone_by_then() {
        let mut disk_state = synced(&["a", "b"]);
        assert_eq!(disk_state.rot(1), Some("record 1".into()));
        assert_eq!(disk_state.recovered(), Err("record 1 of its log fails its checksum".into()));
        disk_state.write(DiskWrite::Truncate { from: 1 });
        disk_state.start_sync();
        disk_state.finish_sync().expect("rot does not hinder writes");
        assert_eq!(recovered(&disk_state).log.len(), 1);
        assert_eq!(disk_state.rot(1), Some("blob `vote`".into()));
        assert!(disk_state.recovered().is_err() && disk_state.is_corrupt());
        disk_state.wipe();
        assert!(recovered(&disk_state).is_empty() && recovered(&disk_state).replaced);
        assert_eq!(disk_state.rot(3), None, "there is nothing");
    }
}
