//! The unsynced state of one disk: the images of its dirty files, and the journal of the changes to
//! names and sizes. It decides what each sync makes durable, by the rules of a [`DiskModel`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::File;
use std::ops::Range;
use std::path::PathBuf;

use super::image::{FileImage, Flush, Moment, Tail};
use super::pages::{Page, Shadow, WHOLE_FILE, pages_of};
use super::survival::Survival;
use super::tree::{Entry, NameChange, Tree};
use crate::legacy::SECOND;
use crate::{DiskModel, PowerCutStats};

/// Every 5 s Linux writes back the files that have been dirty for 30 s: `dirty_writeback_centisecs`
/// and `dirty_expire_centisecs`.
pub const WRITE_BACK_INTERVAL_NS: i64 = 5 * SECOND;
const DIRTY_EXPIRE_NS: i64 = 30 * SECOND;
/// The mount option `commit` of ext4.
const COMMIT_INTERVAL_NS: i64 = 5 * SECOND;

/// The state of a disk that a power cut could lose. Files are identified by virtual inode number.
pub struct DiskCache {
    pub model: DiskModel,
    pub tree: Tree,
    images: BTreeMap<u64, FileImage>,
    /// The uncommitted changes, the oldest first.
    journal: VecDeque<(Moment, Record)>,
    sequence: u64,
}

enum Record {
    Names(NameChange),
    Resize(u64),
    /// Data that reaches the disk before any later record does.
    Data(u64, Flush),
}

/// What a sync covers.
#[derive(Clone)]
pub enum SyncScope {
    /// A byte range of a file, and the file size needed to read it.
    File(u64, Range<u64>),
    Directory(u64),
    Everything,
}

/// A sync that has begun.
pub struct PendingSync {
    scope: SyncScope,
    sequence: u64,
    flushes: Vec<(u64, Flush)>,
}

impl DiskCache {
    pub fn new(folder: PathBuf) -> DiskCache {
        let (model, tree) = (DiskModel::default(), Tree::new(folder));
        DiskCache { model, tree, images: BTreeMap::new(), journal: VecDeque::new(), sequence: 0 }
    }

    fn moment(&mut self, time: i64) -> Moment {
        self.sequence += 1;
        Moment { sequence: self.sequence, time }
    }

    fn image(&mut self, inode: u64, size: u64) -> &mut FileImage {
        self.images.entry(inode).or_insert_with(|| FileImage::new(size))
    }

    /// Call before `bytes` of a file of this size are written. `read` returns a page's current
    /// content.
    pub fn before_write(&mut self, inode: u64, size: u64, bytes: &Range<u64>, now: i64, read: impl FnMut(u64) -> Page) {
        let now = self.moment(now);
        self.image(inode, size).before_write(size, bytes, now, read);
    }

    /// Call before a file is mapped for writing.
    pub fn before_mapping(&mut self, inode: u64, size: u64, file: File) {
        self.image(inode, size).shadow.get_or_insert_with(|| Shadow::new(file));
    }

    pub fn resized(&mut self, inode: u64, (old_size, size): (u64, u64), tail: Option<Tail>, now: i64) {
        let now = self.moment(now);
        let is_irreversible = tail.as_ref().is_some_and(|tail| tail.pages.is_none());
        self.image(inode, old_size).resized(old_size, size, tail, now.sequence);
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
    pub fn flush_replacement(&mut self, inode: u64, now: i64) {
        if self.model == DiskModel::Ext4 {
            for (inode, flush) in self.begin_sync(SyncScope::File(inode, WHOLE_FILE), now).flushes {
                let now = self.moment(now);
                self.journal.push_back((now, Record::Data(inode, flush)));
            }
        }
    }

    /// The files and pages in a scope, after their mappings have been checked for writes.
    fn dirty_files(&mut self, scope: &SyncScope, now: i64) -> impl Iterator<Item = (u64, &mut FileImage, Range<u64>)> {
        let (inodes, pages) = match scope {
            SyncScope::File(inode, bytes) => (*inode..inode + 1, pages_of(bytes)),
            SyncScope::Directory(_) => (0..0, 0..0),
            SyncScope::Everything => (0..u64::MAX, pages_of(&WHOLE_FILE)),
        };
        let now = self.moment(now);
        self.images.range_mut(inodes.clone()).for_each(|(_, image)| image.find_mapped_writes(pages.clone(), now));
        self.images.range_mut(inodes).map(move |(inode, image)| (*inode, image, pages.clone()))
    }

    pub fn begin_sync(&mut self, scope: SyncScope, now: i64) -> PendingSync {
        // The mapped writes that `dirty_files` finds get the preceding sequence number.
        let sequence = self.sequence + 2;
        let files = self.dirty_files(&scope, now);
        let flushes = files.map(|(inode, image, pages)| (inode, image.begin_flush(pages, sequence))).collect();
        self.sequence = sequence;
        PendingSync { scope, sequence, flushes }
    }

    pub fn end_sync(&mut self, sync: PendingSync) {
        let earlier = self.journal.partition_point(|(moment, _)| moment.sequence < sync.sequence);
        match sync.scope {
            // Any sync commits the running transaction of ext4.
            _ if self.model == DiskModel::Ext4 => self.commit_first(earlier),
            SyncScope::Everything => self.commit_first(earlier),
            SyncScope::Directory(directory) => {
                let is_inside = |record: &Record| record.entries().iter().any(|entry| entry.directory == directory);
                self.commit_chosen(self.journal.range(..earlier).map(|(_, record)| is_inside(record)).collect());
            }
            SyncScope::File(..) => {}
        }
        sync.flushes.into_iter().for_each(|(inode, flush)| self.update_image(inode, |image| image.end_flush(&flush)));
    }

    /// Drops the dirty pages of a sync that has failed. Returns the files that had any.
    pub fn fail_sync(&mut self, scope: &SyncScope, now: i64) -> Vec<u64> {
        let sequence = self.sequence + 1;
        let files = self.dirty_files(scope, now);
        files.filter_map(|(inode, image, pages)| image.drop_pages(pages, sequence).then_some(inode)).collect()
    }

    /// Emulates Linux's periodic write-back. Call it every [`WRITE_BACK_INTERVAL_NS`].
    pub fn write_back(&mut self, now: i64) {
        let mut expired = Vec::new();
        // A write to a mapping may be as old as the previous check.
        for (inode, image, _) in self.dirty_files(&SyncScope::Everything, now - WRITE_BACK_INTERVAL_NS) {
            expired.extend(image.dirty_since.take_if(|since| *since <= now - DIRTY_EXPIRE_NS).map(|_| inode));
            image.shadow.take_if(|shadow| shadow.is_deleted());
        }
        for inode in expired {
            let sync = self.begin_sync(SyncScope::File(inode, WHOLE_FILE), now);
            self.end_sync(sync);
        }
        self.commit_expired(now);
    }

    fn commit_expired(&mut self, now: i64) {
        let age = if self.model == DiskModel::Ext4 { COMMIT_INTERVAL_NS } else { DIRTY_EXPIRE_NS };
        self.commit_first(self.journal.iter().take_while(|(moment, _)| moment.time <= now - age).count());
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
            needed.extend(entries.into_iter().filter(|_| *is_chosen));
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

    fn update_image(&mut self, inode: u64, update: impl FnOnce(&mut FileImage)) {
        self.images.get_mut(&inode).map(update);
        if self.images.get(&inode).is_some_and(FileImage::is_redundant) {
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
    ) -> BTreeMap<u64, FileImage> {
        self.dirty_files(&SyncScope::Everything, now).for_each(drop);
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
                stats.others += u64::from(self.tree.undo(&change).is_ok());
            }
        }
        std::mem::take(&mut self.images)
    }

    /// Treats the current state of all files as durable.
    pub fn clear(&mut self) {
        (self.images, self.journal) = (BTreeMap::new(), VecDeque::new());
        self.tree.clear();
    }
}

impl Record {
    fn entries(&self) -> Vec<&Entry> {
        if let Record::Names(change) = self { change.entries() } else { Vec::new() }
    }
}
