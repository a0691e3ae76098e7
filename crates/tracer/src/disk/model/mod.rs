//! The model of what a disk holds after a power cut.
//!
//! It knows files, and no processes or system calls. Its caller reports each change with its time,
//! and provides the random numbers of a cut.
//!
//! - [`cache`]: the journal of a disk, and what each sync makes durable.
//! - [`image`], [`pages`]: the durable size and content of a file.
//! - [`tree`]: the directories, and changes of names.
//! - [`survival`]: the random choices of a power cut.

pub(crate) mod cache;
pub(crate) mod image;
pub(crate) mod pages;
pub(crate) mod survival;
#[cfg(test)]
mod tests;
pub(crate) mod tree;

use std::fmt;

/// The inode number that programs see. It is the same in every run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct InodeNumber(pub u64);

impl fmt::Display for InodeNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
