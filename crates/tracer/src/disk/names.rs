//! Handles the calls that create, remove and rename files.

use fault::EventKind;
use rustix::fs::{OFlags, Stat};

use super::inodes::{Location, file_id, file_type};
use super::model::tree::{Child, Entry, NameChange};
use super::syncs::mark_synchronous;
use crate::kernel::paths::{CWD, Name, ThreadPath};
use crate::legacy as kernel;
use crate::legacy::{CallResult, Outcome, with_argument};
use crate::world::World;

/// Host folders that hold no node's files, so plain opens there need no tracking.
const HOST_FOLDERS: [&str; 4] = ["/usr", "/lib", "/etc", "/opt"];
const O_TMPFILE: i32 = libc::O_TMPFILE & !libc::O_DIRECTORY;

/// A name that a call is about to change.
struct Target {
    name: Name,
    directory: Stat,
    location: Location,
    entry: Entry,
    /// The file that the name refers to before the call.
    before: Option<Stat>,
}

impl World {
    /// `creat` and `openat2`.
    pub(crate) fn open_variant(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let (tid, [first, second, how, ..]) = (thread.tid, thread.arguments());
        let (path, flags) = match thread.call() {
            libc::SYS_creat => (ThreadPath::read(tid, CWD, first), Some(libc::O_CREAT | libc::O_TRUNC)),
            _ => (ThreadPath::read(tid, first, second), kernel::read_u32(tid, how).map(|flags| flags as i32)),
        };
        path.zip(flags).map_or(Ok(Outcome::Run), |(path, flags)| self.open_path(index, &path, flags, None))
    }

    /// `open` and `openat` of an absolute path. `position` is the index of the flags argument.
    pub(crate) fn open_on_disk(&mut self, index: usize, path: std::path::PathBuf, position: usize) -> CallResult {
        let thread = &self.processes[index];
        let (tid, flags) = (thread.tid, thread.arguments()[position] as i32);
        self.open_path(index, &ThreadPath { tid, path }, flags, Some(position))
    }

    fn open_path(&mut self, index: usize, path: &ThreadPath, flags: i32, position: Option<usize>) -> CallResult {
        let changes =
            flags & (libc::O_CREAT | libc::O_TRUNC | O_TMPFILE | libc::O_SYNC) != 0 && flags & libc::O_PATH == 0;
        if !changes && HOST_FOLDERS.iter().any(|folder| path.path.starts_with(folder)) {
            return Ok(Outcome::Run);
        }
        let existing = path.open(OFlags::empty());
        let before = existing.as_ref().and_then(|file| rustix::fs::fstat(file).ok());
        before.inspect(|stat| _ = self.locate(index, stat));
        let is_file = before.is_none_or(|stat| file_type(&stat).is_file()) || flags & O_TMPFILE != 0;
        if !changes || !is_file || before.is_some() && flags & (libc::O_TRUNC | O_TMPFILE | libc::O_SYNC) == 0 {
            return Ok(Outcome::Run);
        }
        let event =
            if before.is_none() { (libc::O_CREAT, EventKind::Create) } else { (libc::O_TRUNC, EventKind::Truncate) };
        if flags & event.0 != 0 && self.stops_before_path(event.1, &path) {
            return Ok(Outcome::Suspended);
        }
        let resize = existing.filter(|_| flags & libc::O_TRUNC != 0).and_then(|file| self.plan_resize(index, file, 0));
        // The new descriptor may take the number of one that was closed.
        self.flush_closed_files(self.processes[index].node);
        let call = self.processes[index].registers;
        let position = position.filter(|_| flags & libc::O_SYNC != 0);
        let unsynced = position.map_or(call, |at| with_argument(call, at, (flags & !libc::O_SYNC) as u64));
        let result = self.execute_as(index, &unsynced);
        let Some(file) = result.filter(|fd| *fd >= 0).and_then(|fd| self.open_file(index, fd as u64)) else {
            return Ok(result.into());
        };
        position.inspect(|_| mark_synchronous(&file.file, flags));
        resize.into_iter().for_each(|resize| self.resized(index, resize));
        let node = self.processes[index].node;
        if let Some(directory) = before.filter(|_| flags & O_TMPFILE != 0) {
            let location = self.inode(node, &directory).location;
            self.create_inode(node, &file.stat, location);
        } else if before.is_none()
            && let Some(target) = self.target(index, ThreadPath::of_descriptor(path.tid, file.fd.into()))
        {
            self.create_inode(node, &file.stat, target.location);
            self.name_created(index, &target, &file.stat);
        }
        Ok(result.into())
    }

    /// `mkdir`, `mknod`, `symlink`, `link` and their variants.
    pub(crate) fn create_name(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let (tid, call, [first, second, third, fourth, ..]) = (thread.tid, thread.call(), thread.arguments());
        let (directory, path) = match call {
            libc::SYS_mkdir | libc::SYS_mknod => (CWD, first),
            libc::SYS_link | libc::SYS_symlink => (CWD, second),
            libc::SYS_symlinkat => (second, third),
            libc::SYS_linkat => (third, fourth),
            _ => (first, second),
        };
        let target = self.target(index, ThreadPath::read(tid, directory, path));
        let Some(target) = target.filter(|target| target.before.is_none()) else { return Ok(Outcome::Run) };
        if matches!(call, libc::SYS_mkdir | libc::SYS_mkdirat) {
            self.check_space(index, &target.directory)?;
        }
        let result = self.execute(index);
        if let Some(stat) = target.name.stat().filter(|_| result == Some(0)) {
            if !matches!(call, libc::SYS_link | libc::SYS_linkat) {
                self.create_inode(self.processes[index].node, &stat, target.location);
            } else if let Some(inode) = self.storage.inodes.get_mut(&file_id(&stat)) {
                inode.is_unlinked = false;
            }
            self.name_created(index, &target, &stat);
        }
        Ok(result.into())
    }

    fn name_created(&mut self, index: usize, target: &Target, stat: &Stat) {
        let change = NameChange::Create(target.entry.clone(), self.child(index, target, stat));
        self.touch(index, &target.directory);
        self.touch_status(index, stat);
        if let Some(node) = self.tracking_node(target) {
            self.storage.disks[node].cache.names_changed(change, self.clock.now());
        }
    }

    /// `unlink`, `unlinkat` and `rmdir`.
    pub(crate) fn remove_name(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let [first, second, ..] = thread.arguments();
        let (directory, path) = if thread.call() == libc::SYS_unlinkat { (first, second) } else { (CWD, first) };
        let target = self.target(index, ThreadPath::read(thread.tid, directory, path));
        let Some((removed, target)) = target.and_then(|it| it.before.zip(Some(it))) else { return Ok(Outcome::Run) };
        let change = NameChange::Remove(target.entry.clone(), self.child(index, &target, &removed));
        Ok(self.change_names(index, change, &[target]).into())
    }

    /// `rename` and its variants.
    pub(crate) fn rename(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let (tid, [first, second, third, fourth, flags, _]) = (thread.tid, thread.arguments());
        let exchanges = thread.call() == libc::SYS_renameat2 && flags as u32 & libc::RENAME_EXCHANGE != 0;
        let paths = match thread.call() {
            libc::SYS_rename => [(CWD, first), (CWD, second)],
            _ => [(first, second), (third, fourth)],
        };
        let targets = paths.map(|(directory, path)| self.target(index, ThreadPath::read(tid, directory, path)));
        let [Some(from), Some(to)] = targets else { return Ok(Outcome::Run) };
        let is_another_file = |moved: &Stat| to.before.is_none_or(|other| file_id(&other) != file_id(moved));
        let Some(moved) = from.before.filter(is_another_file) else { return Ok(Outcome::Run) };
        let (moved, replaced) = (self.child(index, &from, &moved), to.before.map(|it| self.child(index, &to, &it)));
        let change = match replaced.filter(|_| exchanges) {
            Some(other) => NameChange::Exchange([(from.entry.clone(), moved), (to.entry.clone(), other)]),
            None => NameChange::Rename { from: from.entry.clone(), to: to.entry.clone(), moved, replaced },
        };
        let locations = [from.location, to.location];
        let result = self.change_names(index, change, &[from, to]);
        // A rename between disks stands for a copy, so both disks treat their files as durable.
        for location in locations.into_iter().filter(|_| result == Some(0) && locations[0] != locations[1]) {
            if let Location::Disk(node) = location {
                self.settle_disk(node);
            }
        }
        Ok(result.into())
    }

    /// Executes a removal or a rename. The last target is the one that may lose its file.
    fn change_names(&mut self, index: usize, change: NameChange, targets: &[Target]) -> Option<i64> {
        let last = targets.last()?;
        let node = self.tracking_node(last);
        let removed = last.before.filter(|_| change.removed().is_some());
        let unlinked = removed.filter(|stat| file_type(stat).is_dir() || self.storage.link_count(stat) == 1);
        node.inspect(|node| self.storage.disks[*node].cache.tree.keep_removed(&change));
        let result = self.execute(index);
        if result != Some(0) {
            node.inspect(|node| self.storage.disks[*node].cache.tree.release_removed(&change));
            return result;
        }
        for target in targets {
            self.touch(index, &target.directory);
            target.before.inspect(|stat| self.touch_status(index, stat));
        }
        unlinked.inspect(|stat| self.inode(self.processes[index].node, stat).is_unlinked = true);
        if let Some(node) = node {
            self.storage.disks[node].cache.names_changed(change, self.clock.now());
        }
        result
    }

    fn target(&mut self, index: usize, path: Option<ThreadPath>) -> Option<Target> {
        let name = path?.name()?;
        let directory = rustix::fs::fstat(&name.directory).ok()?;
        self.locate_tracked(index, &directory).inspect(|(node, _)| self.flush_closed_files(*node));
        let inode = self.inode(self.processes[index].node, &directory);
        let entry = Entry { directory: inode.number, name: name.name.clone() };
        Some(Target { before: name.stat(), name, directory, location: inode.location, entry })
    }

    /// The file behind `target`. It is adopted into that disk even if its creation was not traced.
    fn child(&mut self, index: usize, target: &Target, stat: &Stat) -> Child {
        if matches!(target.location, Location::Disk(_)) {
            return self.adopt_file(stat, target.location);
        }
        Child { inode: self.inode(self.processes[index].node, stat).number, directory_mode: None }
    }

    fn tracking_node(&self, target: &Target) -> Option<usize> {
        if let (Location::Disk(node), true) = (target.location, self.options.power_cuts) { Some(node) } else { None }
    }
}
