//! Gives programs outside containers copies in place of the user's folders, and a read-only machine.

use std::path::Path;

use base::Fingerprint;

use super::World;
use crate::data::{PrivateCopy, RefusedAccess, WritableFiles};
use crate::disk::real_modification_time;
use crate::ids::NodeIndex;

impl World {
    /// Programs that start from now on can change only these files, unless they are [tests](World::start_test) that ask for
    /// the originals. Call it again after a copy was mounted anew.
    pub fn set_writable_files(&mut self, writable: WritableFiles) {
        self.storage.set_private_copies(&writable.copies);
        self.network.outside.allow_sockets(&writable.allowed);
        if let Some(files) = &mut self.project_files {
            files.use_copies(&writable.copies);
        }
        for (index, copy) in writable.copies.iter().enumerate() {
            for file in &copy.added {
                self.pin_added_file(copy, file, Fingerprint::of(&(index, file)));
            }
        }
        self.writable_files = Some(writable);
    }

    /// What programs have tried outside the world since its start.
    pub fn refused_accesses(&self) -> Vec<RefusedAccess> {
        self.network.outside.refused()
    }

    /// Its real inode number differs in each run, and so does its time unless that is the original's.
    fn pin_added_file(&mut self, copy: &PrivateCopy, file: &Path, key: u64) {
        let Ok(stat) = rustix::fs::lstat(copy.path.join(file)) else { return };
        let original = copy.original.join(file);
        let modified = real_modification_time(&stat);
        let is_unchanged =
            original.is_file() && rustix::fs::lstat(&original).is_ok_and(|it| real_modification_time(&it) == modified);
        let time = if is_unchanged {
            self.project_files.as_mut().and_then(|files| files.pinned_time(&original)).unwrap_or(modified)
        } else {
            self.clock.realtime(NodeIndex(self.client_node()), self.clock.now()).into()
        };
        self.storage.pin_copied_file(&stat, &original, key, time);
    }
}
