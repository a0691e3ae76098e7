//! The directory tree of a disk, and how to undo a change of names in it.
//!
//! Changes refer to directories by inode, not by path, because a path may mean another directory
//! later. A file that loses a name keeps a hidden link until that is durable.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fmt, io};

use rustix::fs::{CWD, Mode, RenameFlags, Stat};

use super::InodeNumber;

/// The directory of the hidden links, in the node's folder.
pub(crate) const HIDDEN: &str = ".unsynced";

/// A name in a directory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    pub directory: InodeNumber,
    pub name: OsString,
}

/// What a name refers to.
#[derive(Clone, Copy)]
pub(crate) struct Child {
    pub inode: InodeNumber,
    /// Its permissions, if it is a directory.
    pub directory_mode: Option<u32>,
}

/// An atomic change of names.
pub(crate) enum NameChange {
    Create(Entry, Child),
    Remove(Entry, Child),
    Rename { from: Entry, to: Entry, moved: Child, replaced: Option<Child> },
    Exchange([(Entry, Child); 2]),
}

impl NameChange {
    pub fn entries(&self) -> Vec<&Entry> {
        match self {
            NameChange::Create(entry, _) | NameChange::Remove(entry, _) => vec![entry],
            NameChange::Rename { from, to, .. } | NameChange::Exchange([(from, _), (to, _)]) => vec![from, to],
        }
    }

    /// The name that is removed or replaced, and what it referred to.
    pub fn removed(&self) -> Option<(&Entry, Child)> {
        match self {
            NameChange::Remove(entry, child) | NameChange::Rename { to: entry, replaced: Some(child), .. } => {
                Some((entry, *child))
            }
            _ => None,
        }
    }
}

/// Completes "n1 ...".
impl fmt::Display for NameChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NameChange::Create(entry, child) => write!(f, "creates {entry} as file {}", child.inode),
            NameChange::Remove(entry, _) => write!(f, "removes {entry}"),
            NameChange::Rename { from, to, .. } => write!(f, "renames {from} to {to}"),
            NameChange::Exchange([(first, _), (second, _)]) => write!(f, "exchanges {first} and {second}"),
        }
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`", self.name.display())
    }
}

/// The directories of a disk, and its hidden links.
pub(crate) struct Tree {
    /// The real path of the node's folder, and its inode.
    pub folder: PathBuf,
    pub root: InodeNumber,
    /// Where each other directory is, by inode.
    directories: BTreeMap<InodeNumber, Entry>,
    /// How many unsynced changes need the hidden link, by inode.
    hidden: BTreeMap<InodeNumber, usize>,
    hidden_folder: PathBuf,
    discarded: u64,
    restored_directories: Vec<Stat>,
}

impl Tree {
    pub fn new(folder: PathBuf) -> Tree {
        Tree {
            hidden_folder: folder.join(HIDDEN),
            folder,
            root: InodeNumber(0),
            directories: BTreeMap::new(),
            hidden: BTreeMap::new(),
            discarded: 0,
            restored_directories: Vec::new(),
        }
    }

    pub fn hidden_folder(&self) -> &Path {
        &self.hidden_folder
    }

    /// Keeps the hidden links below another folder than the node's own.
    pub fn hide_files_in(&mut self, folder: &Path) {
        self.hidden_folder = folder.join(HIDDEN);
    }

    /// The directories that [`undo`](Tree::undo) has made again.
    pub fn take_restored_directories(&mut self) -> Vec<Stat> {
        std::mem::take(&mut self.restored_directories)
    }

    /// The real path of an entry; `None` if its directory does not exist any more.
    pub fn path(&self, entry: &Entry) -> Option<PathBuf> {
        let is_root = entry.directory == self.root;
        let parent = if is_root { self.folder.clone() } else { self.path(self.directories.get(&entry.directory)?)? };
        Some(parent.join(&entry.name))
    }

    /// Records where a directory is now. Other files are ignored.
    pub fn place(&mut self, child: Child, entry: &Entry) {
        if child.directory_mode.is_some() {
            self.directories.insert(child.inode, entry.clone());
        }
    }

    /// Applies a change that a program has made.
    pub fn apply(&mut self, change: &NameChange) {
        if let Some((_, removed)) = change.removed() {
            self.directories.remove(&removed.inode);
        }
        match change {
            NameChange::Create(to, moved) | NameChange::Rename { to, moved, .. } => self.place(*moved, to),
            NameChange::Exchange([(first, first_child), (second, second_child)]) => {
                self.place(*first_child, second);
                self.place(*second_child, first);
            }
            NameChange::Remove(..) => {}
        }
    }

    /// Call before a change is made, to keep the file that it removes.
    pub fn keep_removed(&mut self, change: &NameChange) {
        let Some((entry, child)) = change.removed() else { return };
        // A directory is empty when it is removed, so it can simply be made again.
        if child.directory_mode.is_some() {
            return;
        }
        let link = self.hidden_link(child.inode);
        if self.is_hidden(child.inode) || self.path(entry).is_some_and(|path| std::fs::hard_link(path, link).is_ok()) {
            *self.hidden.entry(child.inode).or_default() += 1;
        }
    }

    /// Releases the hidden link of a change that has failed or become durable.
    pub fn release_removed(&mut self, change: &NameChange) {
        let Some((_, Child { inode, .. })) = change.removed() else { return };
        match self.hidden.remove(&inode) {
            Some(1) => _ = std::fs::remove_file(self.hidden_link(inode)),
            Some(count) => _ = self.hidden.insert(inode, count - 1),
            None => {}
        }
    }

    pub fn is_hidden(&self, inode: InodeNumber) -> bool {
        self.hidden.contains_key(&inode)
    }

    fn hidden_link(&self, inode: InodeNumber) -> PathBuf {
        self.hidden_folder.join(inode.to_string())
    }

    /// Undoes a change, after all later changes of the same entries. Fails if its directory is gone.
    pub fn undo(&mut self, change: &NameChange) -> io::Result<()> {
        match change {
            NameChange::Create(entry, child) => self.move_back(*child, entry, None)?,
            NameChange::Rename { from, to, moved, .. } => self.move_back(*moved, to, Some(from))?,
            NameChange::Exchange([(first, first_child), (second, second_child)]) => {
                let one = self.existing_path(first)?;
                let other = self.existing_path(second)?;
                rustix::fs::renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE)?;
                self.place(*first_child, first);
                self.place(*second_child, second);
            }
            NameChange::Remove(..) => {}
        }
        change.removed().map_or(Ok(()), |(entry, child)| self.restore(child, entry))
    }

    /// Moves a file back to `before`, or out of the tree if it did not exist before.
    fn move_back(&mut self, child: Child, now: &Entry, before: Option<&Entry>) -> io::Result<()> {
        let path = self.existing_path(now)?;
        if let Some(before) = before
            && let Some(old_path) = self.path(before)
        {
            std::fs::rename(path, old_path)?;
            self.place(child, before);
            return Ok(());
        }
        self.discarded += 1;
        self.directories.remove(&child.inode);
        std::fs::rename(path, self.hidden_folder.join(format!("discarded-{}", self.discarded)))
    }

    fn restore(&mut self, child: Child, entry: &Entry) -> io::Result<()> {
        let path = self.existing_path(entry)?;
        match child.directory_mode {
            Some(mode) => {
                rustix::fs::mkdir(&path, Mode::from_raw_mode(mode))?;
                self.restored_directories.push(rustix::fs::lstat(path)?);
            }
            None => std::fs::hard_link(self.hidden_link(child.inode), path)?,
        }
        self.place(child, entry);
        Ok(())
    }

    fn existing_path(&self, entry: &Entry) -> io::Result<PathBuf> {
        self.path(entry).ok_or(io::ErrorKind::NotFound.into())
    }

    /// Forgets all directories, and deletes the hidden links.
    pub fn clear(&mut self) {
        self.directories.clear();
        self.hidden.clear();
        empty_directory(&self.hidden_folder);
    }
}

impl Drop for Tree {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.hidden_folder);
    }
}

pub(crate) fn empty_directory(directory: &Path) {
    for path in std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()) {
        let _ = std::fs::remove_file(&path).or_else(|_| std::fs::remove_dir_all(&path));
    }
}
