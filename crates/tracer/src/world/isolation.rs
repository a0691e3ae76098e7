//! The public methods that keep this machine and its user from changing a run.

use std::path::Path;
use std::time::SystemTime;

use super::World;

impl World {
    /// From now on, programs outside containers have UTC and fixed soft limits, and look files up in no
    /// time. So the length of our `PATH` and the depth of our working folder change nothing.
    pub fn isolate_from_caller(&mut self) {
        self.is_isolated = true;
    }

    /// Shows a file of this machine with this time, and with an inode number that depends only on `key`.
    pub fn pin_host_file(&mut self, path: &Path, key: u64, modified: SystemTime) {
        let since_epoch = modified.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        if let Ok(stat) = rustix::fs::lstat(path) {
            self.storage.pin_host_file(&stat, key, since_epoch.as_nanos().cast_signed());
        }
    }

    /// Whether the programs so far could find the processor's `rdrand`, which no seed repeats.
    pub fn shows_hardware_randomness(&self) -> bool {
        self.processor.shows_hardware_randomness()
    }
}
