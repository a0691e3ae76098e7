use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;

use base::{Rng, Seed};
use tempfile::TempDir;

use super::InodeNumber;
use super::cache::{DiskCache, PendingSync, SyncScope, WRITE_BACK_INTERVAL_NS};
use super::image::{SECTOR, SizeChange, Tail};
use super::pages::{PAGE, Page, WHOLE_FILE};
use super::survival::Survival;
use super::tree::{Child, Entry, HIDDEN, NameChange};
use crate::data::DiskModel::{self, Ext4, Posix};
use crate::data::PowerCutStats;
use crate::time::SECOND;

/// The content of each file, by name.
type Files = BTreeMap<String, Vec<u8>>;

/// A folder whose changes are reported to the model, as the handlers do it.
struct TestDisk {
    cache: DiskCache,
    folder: TempDir,
    now: i64,
    /// Kept open, so that no inode number is used twice.
    created: Vec<File>,
}

impl TestDisk {
    /// Has the durable file `a`, which holds `old`.
    fn new(model: DiskModel) -> TestDisk {
        // A real disk would flush the files that are replaced.
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        fs::create_dir(folder.path().join(HIDDEN)).unwrap();
        let mut cache = DiskCache::new(folder.path().into());
        cache.model = model;
        let mut disk = TestDisk { cache, folder, now: 0, created: Vec::new() };
        disk.create("a", b"old");
        disk.cache.clear();
        disk
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn open(&self, name: &str) -> File {
        File::options().read(true).write(true).open(self.path(name)).unwrap()
    }

    fn size(&self, name: &str) -> u64 {
        fs::metadata(self.path(name)).unwrap().len()
    }

    fn child(&self, name: &str) -> Option<Child> {
        let inode = InodeNumber(fs::metadata(self.path(name)).ok()?.ino());
        Some(Child { inode, directory_mode: None })
    }

    fn inode(&self, name: &str) -> InodeNumber {
        self.child(name).unwrap().inode
    }

    fn entry(&self, name: &str) -> Entry {
        Entry { directory: self.cache.tree.root, name: name.into() }
    }

    fn create(&mut self, name: &str, content: &[u8]) {
        self.created.push(File::create_new(self.path(name)).unwrap());
        self.cache.names_changed(NameChange::Create(self.entry(name), self.child(name).unwrap()), self.now);
        self.write(name, 0, content);
    }

    fn write(&mut self, name: &str, offset: u64, bytes: &[u8]) {
        let file = self.open(name);
        let range = offset..offset + bytes.len() as u64;
        self.cache.before_write(self.inode(name), self.size(name), &range, self.now, |page| Page::read(&file, page));
        file.write_all_at(bytes, offset).unwrap();
    }

    fn truncate(&mut self, name: &str, size: u64) {
        let file = self.open(name);
        let old_size = self.size(name);
        let tail = Tail::save(&file, size..old_size);
        file.set_len(size).unwrap();
        self.cache.resized(self.inode(name), SizeChange { old_size, size, tail }, self.now);
    }

    fn rename(&mut self, from: &str, to: &str) {
        let moved = self.child(from).unwrap();
        let change = NameChange::Rename { from: self.entry(from), to: self.entry(to), moved, replaced: self.child(to) };
        self.cache.tree.keep_removed(&change);
        fs::rename(self.path(from), self.path(to)).unwrap();
        self.cache.names_changed(change, self.now);
    }

    fn remove(&mut self, name: &str) {
        let change = NameChange::Remove(self.entry(name), self.child(name).unwrap());
        self.cache.tree.keep_removed(&change);
        fs::remove_file(self.path(name)).unwrap();
        self.cache.names_changed(change, self.now);
    }

    fn begin_fsync(&mut self, name: &str) -> PendingSync {
        self.cache.begin_sync(SyncScope::File(self.inode(name), WHOLE_FILE), self.now)
    }

    fn fsync(&mut self, name: &str) {
        self.cache.sync_at_once(SyncScope::File(self.inode(name), WHOLE_FILE), self.now);
    }

    fn sync_directory(&mut self) {
        self.cache.sync_at_once(SyncScope::Directory(self.cache.tree.root), self.now);
    }

    fn wait_until(&mut self, time: i64) {
        while self.now < time {
            self.now += WRITE_BACK_INTERVAL_NS;
            self.cache.write_back(self.now);
        }
    }

    /// Creates, renames or removes one of three files.
    fn change_a_name(&mut self, rng: &mut Rng) {
        let mut names = ["a", "b", "c"];
        rng.shuffle(&mut names);
        let [name, other, _] = names;
        match self.child(name) {
            None => self.create(name, b"data"),
            Some(_) if rng.chance(0.7) => self.rename(name, other),
            Some(_) => self.remove(name),
        }
    }

    fn names(&self) -> BTreeMap<String, InodeNumber> {
        let entries = fs::read_dir(self.folder.path()).unwrap();
        let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name != HIDDEN).map(|name| (name.clone(), self.inode(&name))).collect()
    }

    fn files(&self) -> Files {
        self.names().into_keys().map(|name| (name.clone(), fs::read(self.path(&name)).unwrap())).collect()
    }

    fn cut_power(&mut self, rng: &mut Rng) -> Files {
        let mut survival = Survival::new(rng, self.cache.model);
        let mut images = self.cache.cut_power(&mut survival, self.now, &mut PowerCutStats::default());
        for (name, inode) in self.names() {
            if let Some(image) = images.remove(&inode) {
                image.cut_power(&self.open(&name), &mut survival).unwrap();
            }
        }
        self.files()
    }
}

/// Compares all the states in which power cuts leave the disk after `script`.
#[track_caller]
fn check(model: DiskModel, script: impl Fn(&mut TestDisk), expected: &[&str]) {
    let mut states = BTreeSet::new();
    for seed in 0..200 {
        let mut disk = TestDisk::new(model);
        script(&mut disk);
        let files = disk.cut_power(&mut Seed(seed).rng());
        let shown = files.iter().map(|(name, content)| format!("{name}={}", String::from_utf8_lossy(content)));
        states.insert(Vec::from_iter(shown).join(" "));
    }
    assert_eq!(states, expected.iter().map(ToString::to_string).collect());
}

#[test]
fn a_sync_covers_only_what_was_written_before_it_began() {
    let script = |disk: &mut TestDisk| {
        disk.write("a", 0, b"one");
        let sync = disk.begin_fsync("a");
        disk.write("a", 0, b"two");
        disk.cache.end_sync(sync);
    };
    check(Ext4, script, &["a=one", "a=two"]);
}

#[test]
fn a_sync_that_has_not_ended_promises_nothing() {
    let script = |disk: &mut TestDisk| {
        disk.write("a", 0, b"new");
        disk.begin_fsync("a");
    };
    check(Ext4, script, &["a=old", "a=new"]);
}

#[test]
fn only_ext4_writes_appended_data_before_the_size() {
    let script = |disk: &mut TestDisk| disk.write("a", 3, b"er");
    check(Ext4, script, &["a=old", "a=older"]);
    check(Posix, script, &["a=old", "a=older", "a=old\0\0"]);
}

#[test]
fn only_ext4_syncs_the_name_of_a_new_file_with_its_data() {
    let script = |disk: &mut TestDisk| {
        disk.create("b", b"new");
        disk.fsync("b");
    };
    check(Ext4, script, &["a=old b=new"]);
    check(Posix, script, &["a=old b=new", "a=old"]);
}

#[test]
fn only_ext4_writes_a_file_before_it_replaces_another() {
    let script = |disk: &mut TestDisk| {
        disk.create("b", b"new");
        disk.rename("b", "a");
        disk.sync_directory();
    };
    check(Ext4, script, &["a=new"]);
    check(Posix, script, &["a=new", "a=", "a=\0\0\0"]);
}

#[test]
fn a_removal_or_a_truncation_may_be_undone() {
    check(Ext4, |disk| disk.remove("a"), &["a=old", ""]);
    check(Ext4, |disk| disk.truncate("a", 1), &["a=old", "a=o"]);
}

#[test]
fn no_later_sync_writes_the_pages_of_a_failed_one() {
    let script = |disk: &mut TestDisk| {
        disk.write("a", 0, b"new");
        assert_eq!(disk.cache.fail_sync(&SyncScope::Everything, 0), [disk.inode("a")]);
        disk.fsync("a");
    };
    check(Ext4, script, &["a=old"]);
}

#[test]
fn data_is_written_back_after_30_seconds() {
    let script = |seconds: i64| {
        move |disk: &mut TestDisk| {
            disk.write("a", 0, b"new");
            disk.wait_until(seconds * SECOND);
        }
    };
    check(Ext4, script(25), &["a=old", "a=new"]);
    check(Ext4, script(30), &["a=new"]);
}

#[test]
fn writes_to_a_mapped_file_are_found_without_a_report() {
    let script = |disk: &mut TestDisk| {
        disk.cache.before_mapping(disk.inode("a"), disk.size("a"), disk.open("a"));
        disk.open("a").write_all_at(b"one", 0).unwrap();
        disk.fsync("a");
        disk.open("a").write_all_at(b"two", 0).unwrap();
    };
    check(Ext4, script, &["a=one", "a=two"]);
}

/// Writes up to two pages of one value.
fn write_somewhere(disk: &mut TestDisk, name: &str, value: u8, rng: &mut Rng) {
    let length = rng.within(1..=2 * PAGE) as usize;
    disk.write(name, rng.within(0..=disk.size(name)), &vec![value; length]);
}

#[test]
fn each_sector_has_its_synced_or_its_latest_content() {
    let mut mixed_files = 0;
    for seed in 0..400 {
        let rng = &mut Seed(seed).rng();
        let mut disk = TestDisk::new(*rng.pick(&[Ext4, Posix]));
        let content = |disk: &TestDisk| fs::read(disk.path("a")).unwrap();
        // The step at which the latest finished sync began, and the content then.
        let mut durable = (0, content(&disk));
        let mut in_progress = Vec::new();
        for step in 1..=20 {
            match rng.below(4) {
                0 => in_progress.push((disk.begin_fsync("a"), (step, content(&disk)))),
                1 if !in_progress.is_empty() => {
                    let (sync, covered) = in_progress.remove(rng.below(in_progress.len() as u64) as usize);
                    disk.cache.end_sync(sync);
                    durable = durable.max(covered);
                }
                _ => write_somewhere(&mut disk, "a", step, rng),
            }
        }
        let (_, mut synced) = durable;
        let latest = content(&disk);
        let found = &disk.cut_power(rng)["a"];
        assert!((synced.len()..=latest.len()).contains(&found.len()), "seed {seed}");
        mixed_files += usize::from(*found != synced && *found != latest);
        synced.resize(latest.len(), 0);
        for (index, sector) in found.chunks(SECTOR).enumerate() {
            let is_from = |version: &[u8]| version[index * SECTOR..].starts_with(sector);
            assert!(is_from(&synced) || is_from(&latest), "seed {seed}, sector {index}");
        }
    }
    assert!(mixed_files > 100, "only {mixed_files} cuts have lost a part of the writes");
}

#[test]
fn ext4_keeps_a_prefix_of_the_changes_of_names() {
    let mut prefixes = BTreeSet::new();
    for seed in 0..300 {
        let rng = &mut Seed(seed).rng();
        let mut disk = TestDisk::new(Ext4);
        let mut since_sync = vec![disk.names()];
        for _ in 0..12 {
            disk.change_a_name(rng);
            if rng.chance(0.1) {
                disk.sync_directory();
                since_sync.clear();
            }
            since_sync.push(disk.names());
        }
        disk.cut_power(rng);
        let found = disk.names();
        let prefix = since_sync.iter().position(|names| *names == found);
        assert!(prefix.is_some(), "seed {seed}: {found:?} is not among {since_sync:?}");
        prefixes.insert(since_sync.len() - prefix.unwrap());
    }
    assert!(prefixes.len() > 10, "cuts lose few changes and many: {prefixes:?}");
}

#[test]
fn nothing_is_lost_once_the_files_and_their_directory_are_synced() {
    for seed in 0..300 {
        let rng = &mut Seed(seed).rng();
        let mut disk = TestDisk::new(*rng.pick(&[Ext4, Posix]));
        for step in 1..=10 {
            disk.change_a_name(rng);
            for name in disk.names().keys() {
                match rng.below(5) {
                    0 => disk.truncate(name, rng.below(3 * PAGE)),
                    1 => disk.fsync(name),
                    _ => write_somewhere(&mut disk, name, step, rng),
                }
            }
        }
        disk.names().keys().for_each(|name| disk.fsync(name));
        disk.sync_directory();
        assert_eq!(fs::read_dir(disk.path(HIDDEN)).unwrap().count(), 0, "seed {seed}: removed files take no space");
        assert!(disk.files() == disk.cut_power(rng), "seed {seed}");
    }
}
