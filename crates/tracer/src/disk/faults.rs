//! Injects the faults of disks: power cuts, I/O errors, and disks that are full or slow.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use base::Seed;
use fault::MachineRule;
use log::debug;

use super::inodes::Location;
use super::model::pages::open_for_update;
use super::model::survival::Survival;
use super::model::tree::empty_directory;
use super::node_disk::SHARED_MEMORY;
use super::scan::ScannedFiles;
use super::{Caller, Storage};
use crate::data::{DiskModel, MachineFaultStats, PowerCutReport, PowerCutStats};
use crate::ids::NodeIndex;
use crate::time::Clock;

/// The real paths that a power cut has changed, each with the end of a sentence that says how.
type Changes = Vec<(PathBuf, String)>;

impl Storage {
    pub fn set_model(&mut self, model: DiskModel) {
        self.disks.iter_mut().for_each(|disk| disk.cache.model = model);
    }

    /// Sets whether a disk is full or slow. Returns the effects of the previous rule on the disk.
    pub fn set_rule(&mut self, node: NodeIndex, rule: MachineRule) -> MachineFaultStats {
        self.disks[node].set_rule(rule)
    }

    /// Sets whether reads, writes and syncs of files in the node's folder fail.
    pub fn set_failing(&mut self, node: NodeIndex, fails: bool) {
        self.disks[node].set_failing(fails);
    }

    /// The number of calls that have failed because of that.
    pub fn errors(&self, node: NodeIndex) -> u64 {
        self.disks[node].errors()
    }

    /// Empties a node's `/dev/shm`, and undoes the unsynced changes that the seed chooses. The
    /// node's programs must be dead.
    pub fn power_off(&mut self, node: NodeIndex, clock: &Clock, seed: Seed) -> PowerCutReport {
        empty_directory(&self.disks[node].folder().join(SHARED_MEMORY));
        self.disks[node].kept_data.note_power_cut();
        let mut report = PowerCutReport::default();
        let changes = self.undo_unsynced(Caller::tracer(node, clock), seed, &mut report.stats);
        debug!("{node} loses power: {}", report.stats);
        for (path, change) in changes {
            let sentence = format!("`{}` {change}", self.disks[node].relative(&path).display());
            debug!("{node}: {sentence}");
            report.files.push(sentence);
        }
        self.make_durable(node, clock);
        report
    }

    fn undo_unsynced(&mut self, caller: Caller, seed: Seed, stats: &mut PowerCutStats) -> Changes {
        let before = self.scan(caller, caller.node);
        let cache = &mut self.disks[caller.node].cache;
        let mut rng = seed.rng();
        let mut survival = Survival::new(&mut rng, cache.model);
        let mut images = cache.cut_power(&mut survival, caller.now(), stats);
        // Restored files must keep their inode records instead of being treated as new.
        for inode in self.inodes.values_mut().filter(|inode| cache.tree.is_hidden(inode.number)) {
            inode.is_unlinked = false;
        }
        // These would pass for untouched files of an overlay.
        for directory in cache.tree.take_restored_directories() {
            self.create_inode(caller, &directory, Location::Disk(caller.node));
        }
        let after = self.scan(caller, caller.node);
        let mut changes = name_changes(before, &after);
        for (path, inode) in after {
            let Some(image) = images.remove(&inode) else { continue };
            match open_for_update(&path).and_then(|file| image.cut_power(&file, &mut survival)) {
                Ok(loss) => {
                    loss.add_to(stats);
                    if loss.is_any() {
                        changes.push((path, loss.to_string()));
                    }
                }
                Err(error) => self.error = Some(base::io_error::at(&path, error)),
            }
        }
        changes.sort();
        changes
    }
}

/// The paths that were removed, restored or replaced between `before` and `after`.
fn name_changes(before: ScannedFiles, after: &ScannedFiles) -> Changes {
    let before = BTreeMap::from_iter(before);
    let remaining: BTreeSet<&PathBuf> = after.iter().map(|(path, _)| path).collect();
    let removed = before.keys().filter(|path| !remaining.contains(path)).map(|path| (path, "is gone"));
    let restored = after.iter().filter_map(|(path, inode)| match before.get(path) {
        Some(other) => (other != inode).then_some((path, "is an earlier file of that name")),
        None => Some((path, "is back")),
    });
    removed.chain(restored).map(|(path, change)| (path.clone(), change.into())).collect()
}
