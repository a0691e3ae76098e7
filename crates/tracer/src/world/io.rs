//! The public methods of the network and the disks, and what those two parts borrow from the others.

use std::io;
use std::path::{Path, PathBuf};

use base::Seed;
use fault::FileDamage;

use super::World;
use crate::data::{DiskModel, FileOwner, PowerCutReport, PowerCutStats};
use crate::disk::handlers::announce_aio_event;
use crate::disk::{Caller, DiskEnv, Storage};
use crate::ids::NodeIndex;
use crate::inspect::Observer;
use crate::syscall::{CallResult, Syscall};

// These are macros because a method would borrow the whole world.
macro_rules! disk_env {
    ($world:ident, $call:ident) => {
        DiskEnv {
            caller: Caller::from_call($call, &$world.clock),
            processes: &$world.processes,
            rng: &mut $world.rng,
            unmodelled: &mut $world.inspection.unmodelled,
        }
    };
}

/// The disks.
impl World {
    /// Chooses what a power cut may do to the disks. Call it before any program starts.
    pub fn set_disk_model(&mut self, model: DiskModel) {
        self.storage.set_model(model);
    }

    /// As [`power_off`](World::power_off), without the list of files.
    pub fn cut_power(&mut self, node: usize) -> PowerCutStats {
        self.power_off(node).stats
    }

    /// Cuts a node's power. Its programs are killed, its `/dev/shm` is emptied, and the seed decides
    /// which of the unsynced changes on its disk are lost.
    pub fn power_off(&mut self, node: usize) -> PowerCutReport {
        let node = NodeIndex(node);
        self.kill_programs_on(node);
        self.network.power_off(node);
        let report = self.storage.power_off(node, &self.clock, Seed(self.rng.next_u64()));
        if let Some(error) = self.storage.take_error() {
            self.watchdog.fail(error);
        }
        report
    }

    /// The disk of a node was emptied or replaced, or is about to be: a power cut has nothing to undo.
    pub fn new_disk(&mut self, node: usize) {
        self.storage.replace_disk(NodeIndex(node));
    }

    /// Makes all that a node has written durable at once. None of its programs may be running.
    pub fn make_durable(&mut self, node: usize) {
        self.storage.make_durable(NodeIndex(node), &self.clock);
    }

    /// As `sync` on every node, but it takes no time.
    pub fn sync_disks(&mut self) {
        self.storage.sync_at_once(&self.clock);
    }

    /// Sets whether reads, writes and syncs of files in the node's folder fail. Mapped memory can
    /// still be read and written.
    pub fn fail_disk(&mut self, node: usize, fails: bool) {
        self.storage.set_failing(NodeIndex(node), fails);
    }

    /// The number of calls on a node that failed because of [`fail_disk`](World::fail_disk).
    pub fn disk_errors(&self, node: usize) -> u64 {
        self.storage.errors(NodeIndex(node))
    }

    /// Writes back the files of a stopped node, and damages one that the seed chooses. Returns what
    /// was done, or `None` if no file matches and holds data.
    ///
    /// # Errors
    /// If the file cannot be changed.
    pub fn damage_file(&mut self, node: usize, damage: &FileDamage) -> io::Result<Option<String>> {
        self.storage.damage_file(NodeIndex(node), damage, &self.clock, &mut self.rng)
    }

    /// Exempts a file from disk faults. It must lie outside the nodes' folders. `fstat` reports it
    /// as a terminal, so that the C library flushes every line.
    ///
    /// # Errors
    /// If it does not exist.
    pub fn exempt_from_disk_faults(&mut self, file: &Path) -> io::Result<()> {
        self.storage.exempt(file)
    }

    /// Adopts the files that were put into a node's folder for its containers. They belong to root,
    /// except for these, which are given by their real paths.
    pub fn install_files(&mut self, node: usize, owners: &[(PathBuf, FileOwner)]) {
        self.storage.install_files(NodeIndex(node), owners, &self.clock);
    }

    /// Ends the requests that are due, and returns the time of the next.
    pub(super) fn advance_disks(&mut self) -> i64 {
        let announce = |context| announce_aio_event(context, &self.processes, &mut self.scheduler);
        self.storage.advance(self.clock.now(), &self.processes, announce)
    }

    /// Runs a handler of the disks.
    pub(crate) fn disk_call(
        &mut self,
        call: &mut Syscall,
        handler: impl FnOnce(&mut Syscall, &mut Storage, &mut DiskEnv) -> CallResult,
    ) -> CallResult {
        let env = &mut disk_env!(self, call);
        handler(call, &mut self.storage, env)
    }

    /// Runs a handler of the disks that reports its call to the observer.
    pub(crate) fn observed_disk_call(
        &mut self,
        call: &mut Syscall,
        handler: impl FnOnce(&mut Syscall, &mut Storage, &mut DiskEnv, &mut Observer) -> CallResult,
    ) -> CallResult {
        let env = &mut disk_env!(self, call);
        handler(call, &mut self.storage, env, &mut self.inspection.observer)
    }

    pub(super) fn io_submit(&mut self, call: &mut Syscall) -> CallResult {
        let env = &mut disk_env!(self, call);
        crate::disk::handlers::io_submit(call, &mut self.storage, env, &mut self.scheduler)
    }
}
