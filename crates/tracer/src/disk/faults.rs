//! Injects the faults of disks: power cuts, I/O errors and damaged files.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use fault::{DamageKind, FileDamage};

use super::SHARED_MEMORY;
use super::inodes::{Inode, Location};
use super::model::InodeNumber;
use super::model::pages::{PAGE, Page, WHOLE_FILE, for_each_page, open_for_update, pages_of};
use super::model::survival::Survival;
use super::model::tree::empty_directory;
use super::syncs::DiskRequest;
use crate::world::World;
use crate::{DiskModel, PowerCutReport, PowerCutStats};

impl World {
    /// Chooses what a power cut may do to the disks. Call it before any program starts.
    pub fn set_disk_model(&mut self, model: DiskModel) {
        self.storage.disks.iter_mut().for_each(|disk| disk.cache.model = model);
    }

    /// As [`power_off`](World::power_off), without the list of files.
    pub fn cut_power(&mut self, node: usize) -> PowerCutStats {
        self.power_off(node).stats
    }

    /// Cuts a node's power. Its programs are killed, its `/dev/shm` is emptied, and the seed decides
    /// which of the unsynced changes on its disk are lost.
    pub fn power_off(&mut self, node: usize) -> PowerCutReport {
        self.kill_programs_on(node);
        self.network.power_off(node);
        empty_directory(&self.storage.disks[node].folder().join(SHARED_MEMORY));
        let before: BTreeMap<PathBuf, InodeNumber> = self.scan_disk(node).into_iter().collect();
        let mut report = PowerCutReport::default();
        let mut rng = base::Seed(self.rng.next_u64()).rng();
        let cache = &mut self.storage.disks[node].cache;
        let mut survival = Survival::new(&mut rng, cache.model);
        let mut images = cache.cut_power(&mut survival, self.clock.now(), &mut report.stats);
        // Restored files must keep their inode records instead of being treated as new.
        for inode in self.storage.inodes.values_mut().filter(|inode| cache.tree.is_hidden(inode.number)) {
            inode.is_unlinked = false;
        }
        let after = self.scan_disk(node);
        let mut changes = name_changes(&before, &after);
        for (path, image) in after.iter().filter_map(|(path, inode)| Some((path, images.remove(inode)?))) {
            match open_for_update(path).and_then(|file| image.cut_power(&file, &mut survival)) {
                Ok(loss) => {
                    loss.add_to(&mut report.stats);
                    changes.extend(loss.is_any().then(|| (path.clone(), loss.to_string())));
                }
                Err(error) => self.watchdog.fail(base::io_error::at(path, error)),
            }
        }
        changes.sort();
        report.files =
            changes.iter().map(|(path, change)| format!("{} {change}", self.show_path(node, path))).collect();
        self.settle_disk(node);
        report
    }

    /// The disk of a node was emptied or replaced, or is about to be: a power cut has nothing to undo.
    pub fn new_disk(&mut self, node: usize) {
        self.forget_unsynced(node);
        self.storage.inodes.retain(|_, inode| inode.location != Location::Disk(node));
    }

    /// Makes all that a node has written durable at once. None of its programs may be running.
    pub fn make_durable(&mut self, node: usize) {
        self.settle_disk(node);
    }

    /// As `sync` on every node, but it takes no time.
    pub fn sync_disks(&mut self) {
        for node in 0..self.storage.disks.len() {
            self.storage.disks[node].synced_at = Some(self.file_time(node));
            let disk = &mut self.storage.disks[node];
            let sync = disk.cache.begin_sync(super::model::cache::SyncScope::Everything, self.clock.now());
            disk.cache.end_sync(sync);
        }
    }

    /// Treats the current state of a node's files as durable, and rescans them.
    pub(super) fn settle_disk(&mut self, node: usize) -> Vec<(PathBuf, InodeNumber)> {
        self.forget_unsynced(node);
        // The kernel may reuse the number of any file that the scan does not find.
        let is_on_disk = |inode: &&mut Inode| inode.location == Location::Disk(node);
        self.storage.inodes.values_mut().filter(is_on_disk).for_each(|inode| inode.location = Location::Lost);
        let files = self.scan_disk(node);
        self.storage.inodes.retain(|_, inode| inode.location != Location::Lost);
        files
    }

    fn forget_unsynced(&mut self, node: usize) {
        self.storage.requests.retain(|_, request| !matches!(request, DiskRequest::Sync(owner, _) if *owner == node));
        let disk = &mut self.storage.disks[node];
        disk.cache.clear();
        disk.busy_until = 0;
        (disk.truncated, disk.rewriters) = (BTreeSet::new(), BTreeMap::new());
    }

    /// Sets whether reads, writes and syncs of files in the node's folder fail. Mapped memory can
    /// still be read and written.
    pub fn fail_disk(&mut self, node: usize, fails: bool) {
        self.storage.disks[node].fails = fails;
    }

    /// The number of calls on a node that failed because of [`fail_disk`](World::fail_disk).
    pub fn disk_errors(&self, node: usize) -> u64 {
        self.storage.disks[node].errors
    }

    /// Writes back the files of a stopped node, and damages one that the seed chooses. Returns what
    /// was done, or `None` if no file matches and holds data.
    ///
    /// # Errors
    /// If the file cannot be changed.
    pub fn damage_file(&mut self, node: usize, damage: &FileDamage) -> io::Result<Option<String>> {
        let folder = self.storage.disks[node].folder().to_path_buf();
        let mut paths: Vec<PathBuf> = self.settle_disk(node).into_iter().map(|(path, _)| path).collect();
        paths.retain(|path| damage.matches(&path.strip_prefix(&folder).unwrap_or(path).to_string_lossy()));
        if self.storage.disks[node].has_containers {
            paths.retain(|path| rustix::fs::stat(path).is_ok_and(|stat| !self.is_of_image(&stat)));
        }
        self.rng.shuffle(&mut paths);
        for path in paths {
            let file = open_for_update(&path)?;
            let Some(offset) = self.draw_used_offset(&file) else { continue };
            let description = match damage.kind {
                DamageKind::Truncate => {
                    let size = file.metadata()?.len();
                    file.set_len(offset).map(|()| format!("was truncated from {size} to {offset} bytes"))?
                }
                _ => flip_bit(&file, offset, self.rng.below(8))?,
            };
            return Ok(Some(format!("{} {description}", self.show_path(node, &path))));
        }
        Ok(None)
    }

    /// An offset inside a file's data. The zeros of preallocated space are left out.
    fn draw_used_offset(&mut self, file: &File) -> Option<u64> {
        let mut used = Vec::new();
        for_each_page(file, pages_of(&WHOLE_FILE), |index, bytes| {
            used.extend((bytes != Page::default().bytes()).then_some(index));
        });
        let index = *used.get(self.rng.below(used.len().max(1) as u64) as usize)?;
        let last = Page::read(file, index).bytes().iter().rposition(|byte| *byte != 0)?;
        Some(index * PAGE + self.rng.within(0..=last as u64))
    }

    fn show_path(&self, node: usize, path: &Path) -> String {
        format!("`{}`", path.strip_prefix(self.storage.disks[node].folder()).unwrap_or(path).display())
    }
}

fn flip_bit(file: &File, offset: u64, bit: u64) -> io::Result<String> {
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset)?;
    file.write_all_at(&[byte[0] ^ 1 << bit], offset).map(|()| format!("has bit {bit} of byte {offset} flipped"))
}

/// The paths that were removed, restored or replaced between `before` and `after`.
fn name_changes(before: &BTreeMap<PathBuf, InodeNumber>, after: &[(PathBuf, InodeNumber)]) -> Vec<(PathBuf, String)> {
    let remaining: BTreeSet<&PathBuf> = after.iter().map(|(path, _)| path).collect();
    let removed = before.keys().filter(|path| !remaining.contains(path)).map(|path| (path, "is gone"));
    let restored = after.iter().filter_map(|(path, inode)| match before.get(path) {
        Some(other) => (other != inode).then_some((path, "is an earlier file of that name")),
        None => Some((path, "is back")),
    });
    removed.chain(restored).map(|(path, change)| (path.clone(), change.into())).collect()
}
