//! Records the creation, removal and renaming of files.

use log::debug;
use rustix::fs::Stat;

use super::inodes::Location;
use super::model::tree::{Child, Entry, NameChange};
use super::open_file::file_type;
use super::{Caller, DiskEnv, Storage};
use crate::ids::NodeIndex;
use crate::kernel::{Name, file_id};

/// A name that a call is about to change.
pub(crate) struct NameTarget {
    pub name: Name,
    pub directory: Stat,
    /// The file that the name refers to before the call.
    pub before: Option<Stat>,
    location: Location,
    entry: Entry,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RenameMode {
    Replace,
    Exchange,
}

/// A removal or a rename that the kernel is about to try.
#[must_use = "it holds a hidden link until it is completed or cancelled"]
pub(crate) struct PlannedChange {
    change: NameChange,
    /// The old name in a rename.
    source: Option<NameTarget>,
    /// The name that may lose its file.
    target: NameTarget,
    /// That file, if it has no other name.
    unlinked: Option<Stat>,
}

impl Storage {
    pub(super) fn name_target(&mut self, env: &mut DiskEnv, name: Name) -> Option<NameTarget> {
        let directory = rustix::fs::fstat(&name.directory).ok()?;
        if let Some(file) = self.locate_tracked(env, &directory) {
            self.disks[file.node].flush_closed_files(env.processes);
        }
        let inode = self.inode(env.caller, &directory);
        let entry = Entry { directory: inode.number, name: name.name.clone() };
        Some(NameTarget { before: name.stat(), name, directory, location: inode.location, entry })
    }

    /// Records a new file of any type, with its name.
    pub(super) fn file_created(&mut self, caller: Caller, target: &NameTarget, stat: &Stat) {
        let creator = self.creator_in(caller, &target.directory);
        self.create_inode(creator, stat, target.location);
        self.name_created(caller, target, stat);
    }

    /// Records a new file of `O_TMPFILE`.
    pub(super) fn unnamed_file_created(&mut self, caller: Caller, directory: &Stat, stat: &Stat) {
        let location = self.inode(caller, directory).location;
        let creator = self.creator_in(caller, directory);
        self.create_inode(creator, stat, location);
    }

    /// Records a new name of an existing file.
    pub(super) fn link_created(&mut self, caller: Caller, target: &NameTarget, stat: &Stat) {
        if let Some(inode) = self.inodes.get_mut(&file_id(stat)) {
            inode.is_unlinked = false;
        }
        self.name_created(caller, target, stat);
    }

    fn name_created(&mut self, caller: Caller, target: &NameTarget, stat: &Stat) {
        let change = NameChange::Create(target.entry.clone(), self.child(caller, target, stat));
        self.touch(caller, &target.directory);
        self.touch_status(caller, stat);
        self.journal(caller, target, change);
    }

    /// `None` if there is nothing to remove.
    pub(super) fn plan_removal(&mut self, caller: Caller, target: NameTarget) -> Option<PlannedChange> {
        let removed = self.child(caller, &target, &target.before?);
        let change = NameChange::Remove(target.entry.clone(), removed);
        Some(self.plan(change, None, target))
    }

    /// `None` if the rename would change nothing.
    pub(super) fn plan_rename(
        &mut self,
        caller: Caller,
        from: NameTarget,
        to: NameTarget,
        mode: RenameMode,
    ) -> Option<PlannedChange> {
        let moved = from.before?;
        if to.before.is_some_and(|other| file_id(&other) == file_id(&moved)) {
            return None;
        }
        let moved = self.child(caller, &from, &moved);
        let replaced = to.before.map(|other| self.child(caller, &to, &other));
        let change = match replaced {
            Some(other) if mode == RenameMode::Exchange => {
                NameChange::Exchange([(from.entry.clone(), moved), (to.entry.clone(), other)])
            }
            _ => NameChange::Rename { from: from.entry.clone(), to: to.entry.clone(), moved, replaced },
        };
        Some(self.plan(change, Some(from), to))
    }

    fn plan(&mut self, change: NameChange, source: Option<NameTarget>, target: NameTarget) -> PlannedChange {
        let removed = if change.removed().is_some() { target.before } else { None };
        let unlinked = removed.filter(|stat| file_type(stat).is_dir() || self.link_count(stat) == 1);
        if let Some(node) = self.tracking_node(&target) {
            self.disks[node].cache.tree.keep_removed(&change);
        }
        PlannedChange { change, source, target, unlinked }
    }

    /// The kernel has refused the change.
    pub(super) fn cancel_change(&mut self, planned: PlannedChange) {
        if let Some(node) = self.tracking_node(&planned.target) {
            self.disks[node].cache.tree.release_removed(&planned.change);
        }
    }

    /// The kernel has made the change.
    pub(super) fn complete_change(&mut self, caller: Caller, planned: PlannedChange) {
        let PlannedChange { change, source, target, unlinked } = planned;
        for changed in source.iter().chain([&target]) {
            self.touch(caller, &changed.directory);
            if let Some(stat) = &changed.before {
                self.touch_status(caller, stat);
            }
        }
        if let Some(stat) = &unlinked {
            self.inode(caller, stat).is_unlinked = true;
        }
        self.journal(caller, &target, change);
        // A rename between disks stands for a copy, so both disks treat their files as durable.
        if let Some(source) = source
            && source.location != target.location
        {
            for location in [source.location, target.location] {
                if let Location::Disk(node) = location {
                    self.settle(caller, node);
                }
            }
        }
    }

    fn journal(&mut self, caller: Caller, target: &NameTarget, change: NameChange) {
        debug!("{} {change}", caller.node);
        if let Some(node) = self.tracking_node(target) {
            self.disks[node].cache.names_changed(change, caller.now());
        }
    }

    /// The file behind `target`. It is adopted into that disk even if its creation was not traced.
    fn child(&mut self, caller: Caller, target: &NameTarget, stat: &Stat) -> Child {
        match target.location {
            Location::Disk(_) => self.adopt_file(caller, stat, target.location),
            _ => Child { inode: self.inode(caller, stat).number, directory_mode: None },
        }
    }

    /// The node whose journal records changes of this name.
    fn tracking_node(&self, target: &NameTarget) -> Option<NodeIndex> {
        match target.location {
            Location::Disk(node) if self.power_cuts => Some(node),
            _ => None,
        }
    }
}
