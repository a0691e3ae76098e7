//! The durable image of one file, stored as its difference from the file that programs see: the
//! durable size, and the durable content of each dirty page.
//!
//! Events on a disk are ordered by sequence numbers. A [`Flush`] covers what was written before it
//! began, and takes effect when it ends.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsFd;

use super::pages::{PAGE, Page, Shadow, WHOLE_FILE, nonzero_pages, pages_of, reopen};
use super::survival::{Append, FileLoss, Survival};

/// A disk writes this many bytes atomically.
pub(crate) const SECTOR: usize = 512;
/// A truncation that cuts off more is durable at once, because undoing it would take this much memory.
const MAX_TAIL_BYTES: u64 = 256 << 20;

/// When something happened on a disk.
#[derive(Clone, Copy)]
pub(crate) struct Moment {
    pub sequence: u64,
    /// The true time.
    pub time: i64,
}

/// The durable state of a file that has unsynced changes, or is mapped for writing.
#[derive(Default)]
pub(crate) struct FileImage {
    /// The size that programs see.
    size: u64,
    /// The size on the disk, if all of `resizes` survive.
    durable: DurableSize,
    /// The sequence number of the last committed resize. Earlier flushes cannot change the size.
    sized_at: u64,
    /// The resizes that the journal has not committed, the oldest first.
    resizes: VecDeque<Resize>,
    dirty: BTreeMap<u64, DirtyPage>,
    /// The time of the oldest write that is waiting for write-back.
    pub dirty_since: Option<i64>,
    /// The flushes that have begun and not ended.
    flushes: BTreeSet<u64>,
    pub shadow: Option<Shadow>,
}

#[derive(Default)]
struct DurableSize {
    size: u64,
    /// The oldest first.
    appends: VecDeque<Append>,
}

/// A truncation or extension that has just happened.
pub(crate) struct SizeChange {
    pub old_size: u64,
    pub size: u64,
    /// Set if content was cut off or moved.
    pub tail: Option<Tail>,
}

/// A truncation or extension, with the data needed to undo it.
struct Resize {
    sequence: u64,
    old_size: u64,
    old_durable: DurableSize,
    tail: Option<Tail>,
}

/// The end of a file, before it was cut off or moved.
pub(crate) struct Tail {
    first_page: u64,
    /// The pages that were not all zeros; `None` if they were too many to keep.
    pages: Option<BTreeMap<u64, Page>>,
}

struct DirtyPage {
    /// The content on the disk. Programs saw it until `dirtied`.
    durable: Page,
    dirtied: u64,
    /// The latest write. Invariant: dirtied <= written.
    written: u64,
    /// Contents that a flush in progress covers, each with the write that replaced it.
    replaced: Vec<(u64, Page)>,
    /// A failed sync has marked the page clean without writing it.
    dropped: Option<u64>,
}

/// A write-back of a page range of a file.
pub(crate) struct Flush {
    sequence: u64,
    pages: Range<u64>,
    size: u64,
}

impl FileImage {
    /// The image of a file that is entirely durable.
    pub fn new(size: u64) -> FileImage {
        FileImage { size, durable: DurableSize { size, appends: VecDeque::new() }, ..FileImage::default() }
    }

    /// Whether the image equals the file, so that it can be dropped.
    pub fn is_redundant(&self) -> bool {
        let is_clean = self.dirty.is_empty() && self.durable.appends.is_empty() && self.resizes.is_empty();
        is_clean && self.flushes.is_empty() && self.shadow.is_none()
    }

    /// Call before `bytes` of a file of this size are written. `read` returns a page's current
    /// content.
    pub fn before_write(&mut self, size: u64, bytes: &Range<u64>, now: Moment, mut read: impl FnMut(u64) -> Page) {
        self.find_mapped_writes(pages_of(bytes), now);
        for index in pages_of(bytes) {
            self.mark_dirty(index, now, || if index * PAGE < size { read(index) } else { Page::default() });
        }
        // An earlier write may have been shorter than announced.
        self.durable.size = self.durable.size.min(size);
        self.size = size.max(bytes.end);
        if bytes.end > size {
            self.durable.appends.push_back(Append { sequence: now.sequence, end: bytes.end });
        }
    }

    /// Marks the pages dirty that were changed through a mapping.
    pub fn find_mapped_writes(&mut self, pages: Range<u64>, now: Moment) {
        let Some(shadow) = &mut self.shadow else { return };
        for (index, previous) in shadow.update(pages) {
            self.mark_dirty(index, now, || previous);
        }
    }

    fn mark_dirty(&mut self, index: u64, now: Moment, previous: impl FnOnce() -> Page) {
        let Moment { sequence, time } = now;
        self.dirty_since = Some(self.dirty_since.map_or(time, |since| since.min(time)));
        let Some(page) = self.dirty.get_mut(&index) else {
            self.dirty.insert(index, DirtyPage::new(previous(), sequence));
            return;
        };
        if self.flushes.last().is_some_and(|flush| *flush > page.written) {
            page.replaced.push((sequence, previous()));
        }
        page.written = sequence;
        page.dropped = None;
    }

    pub fn resized(&mut self, SizeChange { old_size, size, tail }: SizeChange, sequence: u64) {
        if let Some(tail) = &tail {
            self.dirty.split_off(&tail.first_page);
            if let Some(shadow) = &mut self.shadow {
                shadow.update(tail.first_page..pages_of(&WHOLE_FILE).end);
            }
        }
        let old_durable = std::mem::replace(&mut self.durable, DurableSize { size, appends: VecDeque::new() });
        self.resizes.push_back(Resize { sequence, old_size, old_durable, tail });
        self.size = size;
    }

    /// Makes the resizes up to this one durable.
    pub fn commit_resizes(&mut self, sequence: u64) {
        let count = self.resizes.partition_point(|resize| resize.sequence <= sequence);
        for resize in self.resizes.drain(..count) {
            self.sized_at = resize.sequence;
        }
    }

    /// Call [`find_mapped_writes`](Self::find_mapped_writes) first, with an earlier sequence number.
    pub fn begin_flush(&mut self, pages: Range<u64>, sequence: u64) -> Flush {
        debug_assert!(self.flushes.last() < Some(&sequence), "flushes begin in order");
        self.flushes.insert(sequence);
        Flush { sequence, size: self.size.min(pages.end * PAGE), pages }
    }

    pub fn end_flush(&mut self, flush: &Flush) {
        let was_in_progress = self.flushes.remove(&flush.sequence);
        debug_assert!(was_in_progress, "a flush ends once");
        let mut clean = Vec::new();
        for (index, page) in self.dirty.range_mut(flush.pages.clone()) {
            if page.flush(flush.sequence) {
                clean.push(*index);
            }
        }
        for index in clean {
            self.dirty.remove(&index);
        }
        self.commit_resizes(flush.sequence);
        if flush.sequence > self.sized_at {
            let durable = self.resizes.front_mut().map_or(&mut self.durable, |resize| &mut resize.old_durable);
            durable.size = durable.size.max(flush.size);
            let is_covered =
                |append: &&Append| append.sequence < flush.sequence && append.end <= flush.pages.end * PAGE;
            let covered = durable.appends.iter().take_while(is_covered).count();
            durable.appends.drain(..covered);
        }
        if self.dirty.is_empty() && self.durable.appends.is_empty() {
            self.dirty_since = None;
        }
    }

    /// A sync has failed. Programs still read these pages, but no later sync writes them (Rebello et
    /// al., "Can Applications Recover from fsync Failures?", 2020). Returns whether there were any.
    pub fn drop_pages(&mut self, pages: Range<u64>, sequence: u64) -> bool {
        let mut has_dropped = false;
        for (_, page) in self.dirty.range_mut(pages) {
            if page.dropped.is_none() {
                page.dropped = Some(sequence);
                has_dropped = true;
            }
        }
        has_dropped
    }

    /// Rewrites the file to what the disk holds after a power cut.
    pub fn cut_power(mut self, file: &File, survival: &mut Survival<'_>) -> io::Result<FileLoss> {
        let mut loss = FileLoss { old_size: file.metadata()?.len(), ..FileLoss::default() };
        while let Some(resize) = self.resizes.pop_back() {
            self.undo_resize(file, resize)?;
            loss.resizes += 1;
        }
        let size = file.metadata()?.len();
        let durable_size = self.durable.size.min(size);
        loss.size = survival.size(durable_size, &self.durable.appends).min(size);
        assert!(loss.size >= durable_size, "a power cut keeps the durable size");
        loss.bytes = size - loss.size;
        for Append { sequence, end } in &self.durable.appends {
            loss.record(*sequence, size.min(*end) <= loss.size);
        }
        // With `data=ordered`, a new size reaches the disk only after the data below it.
        let is_ordered = survival.orders_appends() && loss.size > durable_size;
        for (index, page) in self.dirty.range(..loss.size.div_ceil(PAGE)) {
            if !is_ordered || *index < durable_size / PAGE || page.dropped.is_some() {
                page.cut_power(file, *index, survival, &mut loss)?;
            }
        }
        file.set_len(loss.size)?;
        Ok(loss)
    }

    fn undo_resize(&mut self, file: &File, resize: Resize) -> io::Result<()> {
        if let Some(Tail { first_page, pages }) = resize.tail {
            self.dirty.split_off(&first_page);
            file.set_len(first_page * PAGE)?;
            for (index, page) in pages.unwrap_or_default() {
                Page::write(page.bytes(), file, index, resize.old_size)?;
            }
        }
        self.durable = resize.old_durable;
        file.set_len(resize.old_size)
    }
}

impl Tail {
    /// Call before these bytes at the end of a file are cut off or moved. `None` if there are none.
    pub fn save(file: impl AsFd, bytes: Range<u64>) -> Option<Tail> {
        if bytes.is_empty() {
            return None;
        }
        let reader = if bytes.end - bytes.start <= MAX_TAIL_BYTES { reopen(file) } else { None };
        let pages = reader.map(|reader| nonzero_pages(&reader, pages_of(&bytes)));
        Some(Tail { first_page: bytes.start / PAGE, pages })
    }

    pub fn can_be_restored(&self) -> bool {
        self.pages.is_some()
    }
}

impl DirtyPage {
    fn new(durable: Page, sequence: u64) -> DirtyPage {
        DirtyPage { durable, dirtied: sequence, written: sequence, replaced: Vec::new(), dropped: None }
    }

    /// Makes the page's content as of `sequence` durable. Returns whether the page is now clean.
    fn flush(&mut self, sequence: u64) -> bool {
        debug_assert!(self.dirtied <= self.written);
        if self.dirtied > sequence || self.dropped.is_some_and(|dropped| dropped < sequence) {
            return false;
        }
        if let Some(position) = self.replaced.iter().position(|(replaced, _)| *replaced > sequence) {
            (self.dirtied, self.durable) = self.replaced.remove(position);
            self.replaced.drain(..position);
        }
        self.written < sequence
    }

    /// Chooses between the old and the new content for each sector in which they differ.
    fn cut_power(&self, file: &File, index: u64, survival: &mut Survival<'_>, loss: &mut FileLoss) -> io::Result<()> {
        let mut bytes = Page::read(file, index).bytes().to_vec();
        bytes.truncate((loss.size - index * PAGE).min(PAGE) as usize);
        let mut is_first = true;
        let lost_before = loss.sectors;
        for (new, old) in bytes.chunks_mut(SECTOR).zip(self.durable.bytes().chunks(SECTOR)) {
            let old = &old[..new.len()];
            if new == old {
                continue;
            }
            let survives = self.dropped.is_none() && survival.sector(is_first);
            is_first = false;
            loss.record(self.written, survives);
            if !survives {
                loss.sectors += 1;
                loss.bytes += new.iter().zip(old).filter(|(new, old)| new != old).count() as u64;
                new.copy_from_slice(old);
            }
        }
        if loss.sectors > lost_before { Page::write(&bytes, file, index, loss.size) } else { Ok(()) }
    }
}
