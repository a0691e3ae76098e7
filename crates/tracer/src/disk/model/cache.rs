//! The unsynced state of one disk: the images of its dirty files, and the journal of the changes to
//! names and sizes. It decides what each sync makes durable, by the rules of a [`DiskModel`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::fs::File;
use std::ops::Range;
use std::path::PathBuf;

use super::InodeNumber;
use super::image::{FileImage, Flush, Moment, SizeChange};
use super::pages::{Page, Shadow, WHOLE_FILE, pages_of};
use super::survival::Survival;
use super::tree::{Entry, NameChange, Tree};
use crate::data::{DiskModel, PowerCutStats};
use crate::time::SECOND;

/// Every 5 s Linux writes back the files that have been dirty for 30 s: `dirty_writeback_centisecs`
/// and `dirty_expire_centisecs`.
pub(crate) const WRITE_BACK_INTERVAL_NS: i64 = 5 * SECOND;
const DIRTY_EXPIRE_NS: i64 = 30 * SECOND;
/// The mount option `commit` of ext4.
const COMMIT_INTERVAL_NS: i64 = 5 * SECOND;

/// The state of a disk that a power cut could lose.
pub(crate) struct DiskCache {
    pub model: DiskModel,
    pub tree: Tree,
    images: BTreeMap<InodeNumber, FileImage>,
    /// The uncommitted changes. Invariant: their sequence numbers increase.
    journal: VecDeque<(Moment, Record)>,
    sequence: u64,
}

enum Record {
    Names(NameChange),
    Resize(InodeNumber),
    /// Data that reaches the disk before any later record does.
    Data(InodeNumber, Flush),
}

/// What a sync covers.
#[derive(Clone)]
pub(crate) enum SyncScope {
    /// A byte range of a file, and the file size needed to read it.
    File(InodeNumber, Range<u64>),
    Directory(InodeNumber),
    Everything,
}

/// A sync that has begun.
pub(crate) struct PendingSync {
    scope: SyncScope,
    sequence: u64,
    flushes: Vec<(InodeNumber, Flush)>,
}

impl DiskCache {
    pub fn new(folder: PathBuf) -> DiskCache {
        DiskCache {
            model: DiskModel::default(),
            tree: Tree::new(folder),
            images: BTreeMap::new(),
            journal: VecDeque::new(),
            sequence: 0,
        }
    }

    fn moment(&mut self, time: i64) -> Moment {
        self.sequence += 1;
        Moment { sequence: self.sequence, time }
    }

    fn image(&mut self, inode: InodeNumber, size: u64) -> &mut FileImage {
        self.images.entry(inode).or_insert_with(|| FileImage::new(size))
    }

    /// Call before `bytes` of a file of this size are written. `read` returns a page's current
    /// content.
    pub fn before_write(
        &mut self,
        inode: InodeNumber,
        size: u64,
        bytes: &Range<u64>,
        now: i64,
        read: impl FnMut(u64) -> Page,
    ) {
        let now = self.moment(now);
        self.image(inode, size).before_write(size, bytes, now, read);
    }

    /// Call before a file is mapped for writing.
    pub fn before_mapping(&mut self, inode: InodeNumber, size: u64, file: File) {
        self.image(inode, size).shadow.get_or_insert_with(|| Shadow::new(file));
    }

    pub fn resized(&mut self, inode: InodeNumber, change: SizeChange, now: i64) {
        let now = self.moment(now);
        let is_irreversible = change.tail.as_ref().is_some_and(|tail| !tail.can_be_restored());
        self.image(inode, change.old_size).resized(change, now.sequence);
        self.journal.push_back((now, Record::Resize(inode)));
        if is_irreversible {
            self.commit_first(self.journal.len());
        }
    }

    pub fn names_changed(&mut self, change: NameChange, now: i64) {
        if let NameChange::Rename { moved, replaced: Some(_), .. } = &change {
            self.flush_replacement(moved.inode, now);
        }
        self.tree.apply(&change);
        let now = self.moment(now);
        self.journal.push_back((now, Record::Names(change)));
    }

    /// A file has replaced another, by a rename or by being truncated, rewritten and closed. With
    /// `auto_da_alloc`, ext4 then writes its data before it commits any later change.
    pub fn flush_replacement(&mut self, inode: InodeNumber, now: i64) {
        if self.model == DiskModel::Ext4 {
            for (inode, flush) in self.begin_sync(SyncScope::File(inode, WHOLE_FILE), now).flushes {
                let now = self.moment(now);
                self.journal.push_back((now, Record::Data(inode, flush)));
            }
        }
    }

    /// Marks the pages in a scope dirty that were changed through a mapping.
    fn find_mapped_writes(&mut self, scope: &SyncScope, now: i64) {
        let now = self.moment(now);
        for (_, image) in self.images.range_mut(scope.inodes()) {
            image.find_mapped_writes(scope.pages(), now);
        }
    }

    pub fn begin_sync(&mut self, scope: SyncScope, now: i64) -> PendingSync {
        self.find_mapped_writes(&scope, now);
        let sequence = self.moment(now).sequence;
        let images = self.images.range_mut(scope.inodes());
        let flushes = images.map(|(inode, image)| (*inode, image.begin_flush(scope.pages(), sequence))).collect();
        PendingSync { scope, sequence, flushes }
    }

    pub fn end_sync(&mut self, sync: PendingSync) {
        assert!(sync.sequence <= self.sequence, "the sync has begun on this disk");
        let earlier = self.journal.partition_point(|(moment, _)| moment.sequence < sync.sequence);
        match sync.scope {
            // Any sync commits the running transaction of ext4.
            _ if self.model == DiskModel::Ext4 => self.commit_first(earlier),
            SyncScope::Everything => self.commit_first(earlier),
            SyncScope::Directory(directory) => {
                let is_inside = |record: &Record| record.entries().iter().any(|entry| entry.directory == directory);
                let chosen = self.journal.range(..earlier).map(|(_, record)| is_inside(record)).collect();
                self.commit_chosen(chosen);
            }
            SyncScope::File(..) => {}
        }
        for (inode, flush) in sync.flushes {
            self.update_image(inode, |image| image.end_flush(&flush));
        }
    }

    /// A sync that takes no time.
    pub fn sync_at_once(&mut self, scope: SyncScope, now: i64) {
        let sync = self.begin_sync(scope, now);
        self.end_sync(sync);
    }

    /// Drops the dirty pages of a sync that has failed. Returns the files that had any.
    pub fn fail_sync(&mut self, scope: &SyncScope, now: i64) -> Vec<InodeNumber> {
        self.find_mapped_writes(scope, now);
        let mut dropped = Vec::new();
        for (inode, image) in self.images.range_mut(scope.inodes()) {
            if image.drop_pages(scope.pages(), self.sequence) {
                dropped.push(*inode);
            }
        }
        dropped
    }

    /// Emulates Linux's periodic write-back. Call it every [`WRITE_BACK_INTERVAL_NS`].
    pub fn write_back(&mut self, now: i64) {
        // A write to a mapping may be as old as the previous check.
        self.find_mapped_writes(&SyncScope::Everything, now - WRITE_BACK_INTERVAL_NS);
        let mut expired = Vec::new();
        for (inode, image) in &mut self.images {
            if image.dirty_since.is_some_and(|since| since <= now - DIRTY_EXPIRE_NS) {
                image.dirty_since = None;
                expired.push(*inode);
            }
            image.shadow.take_if(|shadow| shadow.is_deleted());
        }
        for inode in expired {
            log::debug!("file {inode} is written back");
            self.sync_at_once(SyncScope::File(inode, WHOLE_FILE), now);
        }
        self.commit_expired(now);
    }

    fn commit_expired(&mut self, now: i64) {
        let age = if self.model == DiskModel::Ext4 { COMMIT_INTERVAL_NS } else { DIRTY_EXPIRE_NS };
        let expired = self.journal.iter().take_while(|(moment, _)| moment.time <= now - age).count();
        self.commit_first(expired);
    }

    fn commit_first(&mut self, count: usize) {
        let records: Vec<_> = self.journal.drain(..count).collect();
        records.into_iter().for_each(|record| self.commit(record));
    }

    /// Commits the chosen records, and the earlier records for the same entries.
    fn commit_chosen(&mut self, mut chosen: Vec<bool>) {
        let mut needed = BTreeSet::new();
        for (is_chosen, (_, record)) in chosen.iter_mut().zip(&self.journal).rev() {
            let entries = record.entries();
            *is_chosen |= entries.iter().any(|entry| needed.contains(entry));
            if *is_chosen {
                needed.extend(entries);
            }
        }
        chosen.resize(self.journal.len(), false);
        for (record, is_chosen) in std::mem::take(&mut self.journal).into_iter().zip(chosen) {
            if is_chosen { self.commit(record) } else { self.journal.push_back(record) }
        }
    }

    fn commit(&mut self, (moment, record): (Moment, Record)) {
        match record {
            Record::Names(change) => self.tree.release_removed(&change),
            Record::Resize(inode) => self.update_image(inode, |image| image.commit_resizes(moment.sequence)),
            Record::Data(inode, flush) => self.update_image(inode, |image| image.end_flush(&flush)),
        }
    }

    fn update_image(&mut self, inode: InodeNumber, update: impl FnOnce(&mut FileImage)) {
        let Some(image) = self.images.get_mut(&inode) else { return };
        update(image);
        if image.is_redundant() {
            self.images.remove(&inode);
        }
    }

    /// The first half of a power cut: commits the records that survive, and undoes the other changes
    /// of names. Returns the images, which the caller must apply to the files that are left.
    pub fn cut_power(
        &mut self,
        survival: &mut Survival<'_>,
        now: i64,
        stats: &mut PowerCutStats,
    ) -> BTreeMap<InodeNumber, FileImage> {
        self.find_mapped_writes(&SyncScope::Everything, now);
        self.commit_expired(now);
        let changes = |journal: &VecDeque<(Moment, Record)>| {
            journal.iter().filter(|(_, record)| !matches!(record, Record::Data(..))).count() as u64
        };
        let unsynced = changes(&self.journal);
        let sequences: Vec<u64> = self.journal.iter().map(|(moment, _)| moment.sequence).collect();
        self.commit_chosen(survival.journal(&sequences));
        stats.survived += unsynced - changes(&self.journal);
        while let Some((_, record)) = self.journal.pop_back() {
            if let Record::Names(change) = record {
                let is_undone = self.tree.undo(&change).is_ok();
                stats.others += u64::from(is_undone);
            }
        }
        std::mem::take(&mut self.images)
    }

    /// Treats the current state of all files as durable.
    pub fn clear(&mut self) {
        self.images.clear();
        self.journal.clear();
        self.tree.clear();
    }
}

impl SyncScope {
    /// The files whose content it covers.
    fn inodes(&self) -> Range<InodeNumber> {
        match *self {
            SyncScope::File(inode, _) => inode..InodeNumber(inode.0 + 1),
            SyncScope::Directory(inode) => inode..inode,
            SyncScope::Everything => InodeNumber(0)..InodeNumber(u64::MAX),
        }
    }

    /// The pages that it covers in each of those.
    fn pages(&self) -> Range<u64> {
        match self {
            SyncScope::File(_, bytes) => pages_of(bytes),
            _ => pages_of(&WHOLE_FILE),
        }
    }
}

impl fmt::Display for SyncScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SyncScope::File(inode, bytes) if *bytes == WHOLE_FILE => write!(f, "file {inode}"),
            SyncScope::File(inode, bytes) => write!(f, "bytes {bytes:?} of file {inode}"),
            SyncScope::Directory(inode) => write!(f, "directory {inode}"),
            SyncScope::Everything => f.write_str("all files"),
        }
    }
}

impl PendingSync {
    pub fn scope(&self) -> &SyncScope {
        &self.scope
    }
}

impl Record {
    fn entries(&self) -> Vec<&Entry> {
        if let Record::Names(change) = self { change.entries() } else { Vec::new() }
    }
}
