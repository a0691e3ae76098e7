//! The undo log of a node's disk. For each change that has not been synced, it keeps the previous
//! contents.
//!
//! A power cut undoes the changes in reverse order, which leaves the synced state. It then redoes
//! those that the disk is taken to have written anyway.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::{File, Metadata, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use base::Rng;

use crate::PowerCutStats;

/// A file or folder, whatever it is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileId(u64, u64);

impl FileId {
    pub fn of(found: &Metadata) -> FileId {
        FileId(found.dev(), found.ino())
    }

    /// That of what a path leads to.
    pub fn at(path: impl AsRef<Path>) -> Option<FileId> {
        std::fs::metadata(path).ok().as_ref().map(FileId::of)
    }
}

/// What a sync covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncScope {
    /// This file, or the names in this folder.
    One(FileId),
    Everything,
}

/// A change to a disk, with what it takes to undo it.
#[derive(Debug)]
pub struct DiskChange {
    number: u64,
    at: i64,
    /// A sync of any of these makes it durable.
    belongs: Vec<FileId>,
    what: ChangeKind,
}

#[derive(Debug)]
enum ChangeKind {
    /// A part of a file had this content, and the file this size.
    Content { file: Rc<File>, offset: u64, length: u64, before: Vec<u8>, size: u64, resizes: bool },
    /// There was nothing by this name.
    Made(PathBuf),
    /// There was a file, which is kept beside.
    Removed(PathBuf),
    /// There was an empty folder.
    RemovedFolder(PathBuf),
    /// It had another name; what it replaced is kept beside.
    Moved { from: PathBuf, to: PathBuf, replaced: bool },
}

/// The changes to a disk that no sync has covered, the oldest first.
#[derive(Debug)]
pub struct UndoLog {
    /// Where removed files are kept: a folder on the same file system.
    kept: PathBuf,
    changes: VecDeque<DiskChange>,
    next: u64,
    /// Open files that have changes.
    files: BTreeMap<FileId, Rc<File>>,
    /// How many bytes the changes hold.
    bytes: usize,
    /// The syncs in progress, by thread, and the first change that each does not cover.
    syncs: BTreeMap<i32, (SyncScope, u64)>,
}

/// Linux writes back data that has been dirty for 30 s, and checks every 5 s.
const WRITEBACK_AGE_NS: i64 = 35_000_000_000;
/// Linux also writes back under memory pressure. The log does so at this many bytes or files.
const MAX_DIRTY_BYTES: usize = 256 << 20;
const MAX_DIRTY_FILES: usize = 256;

impl UndoLog {
    /// A disk on which everything is durable. `kept` is made when it is needed.
    pub fn new(kept: PathBuf) -> UndoLog {
        UndoLog { kept, changes: VecDeque::new(), next: 0, files: BTreeMap::new(), bytes: 0, syncs: BTreeMap::new() }
    }

    fn change(&mut self, what: ChangeKind, belongs: Vec<FileId>) -> DiskChange {
        self.next += 1;
        DiskChange { number: self.next, at: 0, belongs, what }
    }

    /// Call before a write. `path` leads to the file. Without an offset, the write appends.
    pub fn before_write(&mut self, path: &Path, offset: Option<u64>, length: u64) -> Option<DiskChange> {
        let (file, id, size) = self.open(path)?;
        self.keep_content(file, id, size, (offset.unwrap_or(size), length), false)
    }

    /// Call before a file is truncated or extended, or a hole is punched into it.
    pub fn before_resize(&mut self, path: &Path, from: u64, length: u64) -> Option<DiskChange> {
        let (file, id, size) = self.open(path)?;
        self.keep_content(file, id, size, (from, length), true)
    }

    fn keep_content(
        &mut self,
        file: Rc<File>,
        id: FileId,
        size: u64,
        part: (u64, u64),
        resizes: bool,
    ) -> Option<DiskChange> {
        let (offset, length) = part;
        let before = read_part(&file, offset, length).ok()?;
        Some(self.change(ChangeKind::Content { file, offset, length, before, size, resizes }, vec![id]))
    }

    fn open(&mut self, path: &Path) -> Option<(Rc<File>, FileId, u64)> {
        let found = std::fs::metadata(path).ok().filter(Metadata::is_file)?;
        let id = FileId::of(&found);
        let file = match self.files.get(&id) {
            Some(file) => Rc::clone(file),
            None => Rc::new(OpenOptions::new().read(true).write(true).open(path).ok()?),
        };
        Some((file, id, found.len()))
    }

    /// Call before a file, folder or link of this name is created.
    pub fn before_making(&mut self, path: PathBuf) -> Option<DiskChange> {
        let new = std::fs::symlink_metadata(&path).is_err();
        new.then(|| self.change(ChangeKind::Made(path), Vec::new()))
    }

    /// Call before this path is removed.
    pub fn before_removing(&mut self, path: PathBuf) -> Option<DiskChange> {
        let folder = std::fs::symlink_metadata(&path).ok()?.is_dir();
        let change =
            self.change(if folder { ChangeKind::RemovedFolder(path) } else { ChangeKind::Removed(path) }, Vec::new());
        match &change.what {
            ChangeKind::Removed(path) => self.keep(path, change.number).then_some(change),
            _ => Some(change),
        }
    }

    /// Call before a rename, which may replace an existing file.
    pub fn before_moving(&mut self, from: PathBuf, to: PathBuf) -> Option<DiskChange> {
        std::fs::symlink_metadata(&from).ok()?;
        let replaced = std::fs::symlink_metadata(&to).is_ok_and(|found| !found.is_dir());
        let change = self.change(ChangeKind::Moved { from, to, replaced }, Vec::new());
        match &change.what {
            ChangeKind::Moved { to, replaced: true, .. } => self.keep(to, change.number).then_some(change),
            _ => Some(change),
        }
    }

    /// Gives a file a second name, by which it stays when it loses the first.
    fn keep(&self, path: &Path, number: u64) -> bool {
        std::fs::create_dir_all(&self.kept).and_then(|()| std::fs::hard_link(path, self.beside(number))).is_ok()
    }

    fn beside(&self, number: u64) -> PathBuf {
        self.kept.join(number.to_string())
    }

    /// It was done, and `written` is what the call said.
    pub fn done(&mut self, mut change: DiskChange, now: i64, written: u64) {
        change.at = now;
        match &mut change.what {
            ChangeKind::Content { file, length, before, resizes, .. } => {
                if !*resizes {
                    *length = written.min(*length);
                    before.truncate(*length as usize);
                }
                self.bytes += before.len();
                self.files.entry(change.belongs[0]).or_insert_with(|| Rc::clone(file));
            }
            ChangeKind::Made(path) => {
                change.belongs = [FileId::at(&*path), folder_of(path)].into_iter().flatten().collect()
            }
            ChangeKind::Removed(path) | ChangeKind::RemovedFolder(path) => {
                change.belongs = folder_of(path).into_iter().collect()
            }
            ChangeKind::Moved { from, to, .. } => {
                change.belongs = [FileId::at(&*to), folder_of(from), folder_of(to)].into_iter().flatten().collect();
            }
        }
        self.changes.push_back(change);
        while let Some(first) = self.changes.front()
            && (first.at < now - WRITEBACK_AGE_NS || self.bytes > MAX_DIRTY_BYTES || self.files.len() > MAX_DIRTY_FILES)
        {
            let number = first.number;
            self.make_durable(SyncScope::Everything, number + 1);
        }
    }

    /// It was not done.
    pub fn not_done(&self, change: &DiskChange) {
        let _ = std::fs::remove_file(self.beside(change.number));
    }

    /// A thread syncs what has been changed up to now.
    pub fn begin_sync(&mut self, thread: i32, covered: SyncScope) {
        self.syncs.insert(thread, (covered, self.next + 1));
    }

    /// Its sync, if it was one, is over: only now is anything durable for certain.
    pub fn end_sync(&mut self, thread: i32) {
        if let Some((covered, end)) = self.syncs.remove(&thread) {
            self.make_durable(covered, end);
        }
    }

    /// What has been changed in this file up to now is durable.
    pub fn synced(&mut self, file: FileId) {
        self.make_durable(SyncScope::One(file), self.next + 1);
    }

    fn make_durable(&mut self, covered: SyncScope, end: u64) {
        let covers = |change: &DiskChange| {
            change.number < end
                && match covered {
                    SyncScope::Everything => true,
                    SyncScope::One(file) => change.belongs.contains(&file),
                }
        };
        let (durable, rest) = std::mem::take(&mut self.changes).into_iter().partition(covers);
        self.changes = rest;
        let durable: VecDeque<DiskChange> = durable;
        for change in durable {
            match &change.what {
                ChangeKind::Content { before, .. } => self.bytes -= before.len(),
                _ => self.not_done(&change),
            }
        }
        // Files that no change speaks of any more are held here alone.
        self.files.retain(|_, file| Rc::strong_count(file) > 1);
    }

    /// There is another disk in its place, or none.
    pub fn clear(&mut self) {
        let _ = std::fs::remove_dir_all(&self.kept);
        let mut blank = UndoLog::new(std::mem::take(&mut self.kept));
        blank.next = self.next;
        *self = blank;
    }

    /// Simulates the power cut. No process may be using the disk.
    pub fn cut_power(&mut self, rng: &mut Rng) -> PowerCutStats {
        let changes = std::mem::take(&mut self.changes);
        let survive = survivors(&changes, rng);
        let mut undone = PowerCutStats::default();
        let mut after: Vec<Option<RedoData>> = changes.iter().rev().map(|change| self.undo(change).ok()).collect();
        for (change, survives) in changes.iter().zip(survive) {
            let after = after.pop().flatten();
            match (survives, after) {
                (true, Some(after)) => {
                    let _ = self.do_again(change, &after);
                    undone.survived += 1;
                }
                (false, Some(RedoData { bytes, .. }))
                    if matches!(change.what, ChangeKind::Content { resizes: false, .. }) =>
                {
                    undone.writes += 1;
                    undone.bytes += bytes.len() as u64;
                }
                (false, Some(_)) => undone.others += 1,
                (_, None) => {} // it was in a folder that is gone
            }
        }
        self.clear();
        undone
    }

    fn undo(&self, change: &DiskChange) -> io::Result<RedoData> {
        let beside = self.beside(change.number);
        let nothing = RedoData { bytes: Vec::new(), size: 0 };
        match &change.what {
            ChangeKind::Content { file, offset, length, before, size, .. } => {
                let after = RedoData { bytes: read_part(file, *offset, *length)?, size: file.metadata()?.len() };
                file.write_all_at(before, *offset)?;
                file.set_len(*size)?;
                return Ok(after);
            }
            ChangeKind::Made(path) => {
                std::fs::create_dir_all(&self.kept)?;
                std::fs::rename(path, beside)?;
            }
            ChangeKind::Removed(path) => std::fs::rename(beside, path)?,
            ChangeKind::RemovedFolder(path) => std::fs::create_dir(path)?,
            ChangeKind::Moved { from, to, replaced } => {
                std::fs::rename(to, from)?;
                if *replaced {
                    std::fs::rename(beside, to)?;
                }
            }
        }
        Ok(nothing)
    }

    fn do_again(&self, change: &DiskChange, after: &RedoData) -> io::Result<()> {
        let beside = self.beside(change.number);
        match &change.what {
            ChangeKind::Content { file, offset, resizes, .. } => {
                file.write_all_at(&after.bytes, *offset)?;
                if *resizes { file.set_len(after.size) } else { Ok(()) }
            }
            ChangeKind::Made(path) => std::fs::rename(beside, path),
            ChangeKind::Removed(path) => std::fs::rename(path, beside),
            ChangeKind::RemovedFolder(path) => std::fs::remove_dir(path),
            ChangeKind::Moved { from, to, .. } => std::fs::rename(from, to),
        }
    }
}

impl Drop for UndoLog {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.kept);
    }
}

/// The state of a file after a change.
struct RedoData {
    bytes: Vec<u8>,
    size: u64,
}

/// Which changes survive a power cut: none, the first, or any. File systems keep names and sizes in
/// order also when content is not, and what was written to a file that has never been is nowhere.
fn survivors(changes: &VecDeque<DiskChange>, rng: &mut Rng) -> Vec<bool> {
    let all = changes.len() as u64;
    let ordered = if rng.below(3) == 0 { 0 } else { rng.below(all + 1) };
    if ordered == 0 || rng.chance(0.5) {
        return (0..all).map(|place| place < ordered).collect();
    }
    let mut lost = BTreeSet::new();
    let mut survives = |(place, change): (u64, &DiskChange)| {
        let in_order = !matches!(change.what, ChangeKind::Content { resizes: false, .. });
        let survives = match in_order {
            true => place < ordered,
            false => rng.chance(0.5) && !lost.contains(&change.belongs[0]),
        };
        if in_order && !survives {
            lost.extend(change.belongs.iter().copied());
        }
        survives
    };
    (0..all).zip(changes).map(&mut survives).collect()
}

/// A part of a file, as far as the file goes.
fn read_part(file: &File, offset: u64, length: u64) -> io::Result<Vec<u8>> {
    let there = file.metadata()?.len().saturating_sub(offset).min(length);
    let mut bytes = vec![0; there as usize];
    file.read_exact_at(&mut bytes, offset)?;
    Ok(bytes)
}

fn folder_of(path: &Path) -> Option<FileId> {
    FileId::at(path.parent()?)
}

#[cfg(test)]
mod tests {
    use base::Seed;

    use super::*;

    /// A folder whose changes are kept, as a program's calls would do them.
    struct Disk {
        folder: tempfile::TempDir,
        unsynced: UndoLog,
    }

    impl Disk {
        fn new() -> Disk {
            let folder = tempfile::tempdir().expect("a folder");
            std::fs::create_dir(folder.path().join("data")).expect("another");
            Disk { unsynced: UndoLog::new(folder.path().join("kept")), folder }
        }

        fn path(&self, name: &str) -> PathBuf {
            self.folder.path().join("data").join(name)
        }

        fn make(&mut self, name: &str) {
            let change = self.unsynced.before_making(self.path(name)).expect("it is new");
            std::fs::write(self.path(name), "").expect("made");
            self.unsynced.done(change, 0, 0);
        }

        fn write(&mut self, name: &str, offset: u64, text: &str) {
            let change = self.unsynced.before_write(&self.path(name), Some(offset), text.len() as u64);
            let file = OpenOptions::new().write(true).open(self.path(name)).expect("it is there");
            file.write_all_at(text.as_bytes(), offset).expect("written");
            self.unsynced.done(change.expect("it is a file"), 0, text.len() as u64);
        }

        fn truncate(&mut self, name: &str) {
            let change = self.unsynced.before_resize(&self.path(name), 0, u64::MAX).expect("it is a file");
            std::fs::write(self.path(name), "").expect("emptied");
            self.unsynced.done(change, 0, 0);
        }

        fn rename(&mut self, from: &str, to: &str) {
            let change = self.unsynced.before_moving(self.path(from), self.path(to)).expect("it is there");
            std::fs::rename(self.path(from), self.path(to)).expect("renamed");
            self.unsynced.done(change, 0, 0);
        }

        fn remove(&mut self, name: &str) {
            let change = self.unsynced.before_removing(self.path(name)).expect("it is there");
            std::fs::remove_file(self.path(name)).expect("removed");
            self.unsynced.done(change, 0, 0);
        }

        fn sync(&mut self, name: &str) {
            self.unsynced.begin_sync(1, SyncScope::One(FileId::at(self.path(name)).expect("it is there")));
            self.unsynced.end_sync(1);
        }

        /// Every file with its content.
        fn files(&self) -> String {
            let mut files: Vec<String> = std::fs::read_dir(self.path(""))
                .expect("a folder")
                .map(|entry| {
                    let path = entry.expect("an entry").path();
                    let text = std::fs::read_to_string(&path).expect("text");
                    format!("{}={text}", path.file_name().expect("a name").display())
                })
                .collect();
            files.sort();
            files.join(" ")
        }

        fn cut(&mut self, seed: u64) -> PowerCutStats {
            self.unsynced.cut_power(&mut Seed(seed).rng())
        }
    }

    /// What is there after a power cut, over many seeds.
    fn outcomes(play: impl Fn(&mut Disk)) -> BTreeSet<String> {
        let outcome = |seed| {
            let mut disk = Disk::new();
            play(&mut disk);
            let files = disk.files();
            let undone = disk.cut(seed);
            assert!(undone.writes + undone.others > 0 || files == disk.files(), "{undone}");
            disk.files()
        };
        (0..100).map(outcome).collect()
    }

    fn check(play: impl Fn(&mut Disk), expected: &[&str]) {
        assert_eq!(outcomes(play), expected.iter().map(|text| (*text).to_string()).collect());
    }

    #[test]
    fn what_was_synced_stays() {
        check(
            |disk| {
                disk.make("a");
                disk.write("a", 0, "old");
                disk.sync("a");
            },
            &["a=old"],
        );
    }

    #[test]
    fn overlapping_writes_are_undone_in_any_number() {
        check(
            |disk| {
                disk.make("a");
                disk.write("a", 0, "....");
                disk.sync("a");
                disk.write("a", 0, "11");
                disk.write("a", 1, "2222");
            },
            &["a=....", "a=11..", "a=.2222", "a=12222"],
        );
    }

    #[test]
    fn a_file_that_was_replaced_without_a_sync_is_old_new_or_empty() {
        check(
            |disk| {
                disk.make("a");
                disk.write("a", 0, "old");
                disk.sync("a");
                disk.truncate("a");
                disk.write("a", 0, "new one");
            },
            &["a=old", "a=", "a=new one"],
        );
    }

    #[test]
    fn a_rename_is_durable_with_its_folder_and_is_undone_whole_without() {
        let replace = |disk: &mut Disk| {
            disk.make("a");
            disk.write("a", 0, "old");
            disk.sync("a");
            disk.make("b");
            disk.write("b", 0, "new");
            disk.sync("b");
            disk.rename("b", "a");
        };
        check(replace, &["a=old b=new", "a=new"]);
        check(
            |disk| {
                replace(disk);
                disk.sync("");
            },
            &["a=new"],
        );
    }

    #[test]
    fn a_removed_file_comes_back() {
        check(
            |disk| {
                disk.make("a");
                disk.write("a", 0, "old");
                disk.sync("a");
                disk.remove("a");
            },
            &["", "a=old"],
        );
    }

    #[test]
    fn a_sync_that_is_not_over_covers_nothing_for_certain() {
        let mut disk = Disk::new();
        disk.make("a");
        disk.sync("a");
        disk.write("a", 0, "one");
        disk.unsynced.begin_sync(1, SyncScope::Everything);
        disk.write("a", 3, "two");
        assert_eq!(disk.unsynced.changes.len(), 2);
        disk.unsynced.end_sync(1);
        assert_eq!(disk.unsynced.changes.len(), 1, "what came after it began is not covered");
        let seed = (0..100).find(|seed| survivors(&disk.unsynced.changes, &mut Seed(*seed).rng()) == [false]);
        let undone = disk.cut(seed.expect("one of them"));
        assert_eq!(
            (undone, disk.files().as_str()),
            (PowerCutStats { writes: 1, bytes: 3, ..PowerCutStats::default() }, "a=one")
        );
        assert_eq!(disk.cut(1).to_string(), "nothing was undone, because all that it wrote was synced");
    }

    #[test]
    fn linux_writes_back_what_has_been_dirty_for_long() {
        let mut disk = Disk::new();
        disk.make("a");
        let change = disk.unsynced.before_write(&disk.path("a"), None, 0).expect("it is a file");
        disk.unsynced.done(change, WRITEBACK_AGE_NS + 1, 0);
        assert_eq!(disk.unsynced.changes.len(), 1);
    }
}
