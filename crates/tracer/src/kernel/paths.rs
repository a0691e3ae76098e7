//! Resolves the paths in a thread's system call as the thread itself would.

use std::ffi::OsString;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, Mode, OFlags, ResolveFlags, Stat};
use rustix::io::Errno;

use super::memory::Memory;
use crate::ids::Tid;

/// The directory descriptor that stands for the working directory.
pub(crate) const CWD: u64 = libc::AT_FDCWD as u64;

/// An absolute path from the root of a thread.
#[derive(Clone)]
pub(crate) struct ThreadPath {
    pub tid: Tid,
    pub path: PathBuf,
}

/// A name in a directory, which may or may not exist.
pub(crate) struct Name {
    pub directory: OwnedFd,
    pub name: OsString,
}

impl ThreadPath {
    /// Reads a path argument. An empty or null one means the descriptor `directory` itself.
    pub fn read(tid: Tid, directory: u64, address: u64) -> Option<ThreadPath> {
        let text = if address == 0 { Vec::new() } else { Memory::of(tid).read_text(address).ok()? };
        let path = PathBuf::from(OsString::from_vec(text));
        let path = match directory as i32 {
            _ if path.is_absolute() => path,
            libc::AT_FDCWD => read_proc_link(tid, format!("/proc/{tid}/cwd"))?.join(path),
            fd if path.as_os_str().is_empty() => format!("/proc/self/fd/{fd}").into(),
            fd => Path::new(&format!("/proc/self/fd/{fd}")).join(path),
        };
        Some(ThreadPath { tid, path })
    }

    /// The path by which a descriptor was opened, without symbolic links.
    pub fn of_descriptor(tid: Tid, fd: i64) -> Option<ThreadPath> {
        Some(ThreadPath { tid, path: read_proc_link(tid, format!("/proc/{tid}/fd/{fd}"))? })
    }

    /// The path, with a leading `/proc/self/fd/N` replaced by the path of that descriptor.
    pub fn without_descriptor(self) -> Option<PathBuf> {
        let Ok(rest) = self.path.strip_prefix("/proc/self/fd") else { return Some(self.path) };
        let mut parts = rest.iter();
        let start = ThreadPath::of_descriptor(self.tid, parts.next()?.to_str()?.parse().ok()?)?.path;
        Some(start.iter().chain(parts).collect())
    }

    /// An `O_PATH` descriptor of the file. `flags` may be `NOFOLLOW`.
    pub fn open(&self, flags: OFlags) -> Option<OwnedFd> {
        let tid = self.tid;
        let flags = flags | OFlags::PATH | OFlags::CLOEXEC;
        let Some(rest) = ["/proc/self/fd", "/dev/fd"].iter().find_map(|fds| self.path.strip_prefix(fds).ok()) else {
            return self.open_below_root(flags);
        };
        let mut parts = rest.iter();
        let link = Path::new(&format!("/proc/{tid}/fd")).join(parts.next()?);
        match parts.as_path() {
            relative if relative.as_os_str().is_empty() => {
                rustix::fs::open(link, flags - OFlags::NOFOLLOW, Mode::empty()).ok()
            }
            relative => ThreadPath { tid, path: read_proc_link(tid, link)?.join(relative) }.open_below_root(flags),
        }
    }

    /// Absolute symbolic links must start at the thread's root, not at ours.
    pub fn open_below_root(&self, flags: OFlags) -> Option<OwnedFd> {
        let root = rustix::fs::open(format!("/proc/{}/root", self.tid), OFlags::PATH | OFlags::CLOEXEC, Mode::empty());
        let root = root.ok()?;
        loop {
            // A rename anywhere on the machine makes the kernel ask for another attempt.
            match rustix::fs::openat2(&root, &self.path, flags, Mode::empty(), ResolveFlags::IN_ROOT) {
                Err(Errno::AGAIN | Errno::INTR) => {}
                file => return file.ok(),
            }
        }
    }

    pub fn stat(&self, flags: OFlags) -> Option<Stat> {
        rustix::fs::fstat(self.open(flags)?).ok()
    }

    /// The path without symbolic links, if the file exists.
    pub fn real_path(&self) -> Option<PathBuf> {
        let file = self.open(OFlags::empty())?;
        std::fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).ok()
    }

    /// The last component, in its directory.
    pub fn name(&self) -> Option<Name> {
        let parent = ThreadPath { tid: self.tid, path: self.path.parent()?.into() };
        Some(Name { directory: parent.open(OFlags::DIRECTORY)?, name: self.path.file_name()?.into() })
    }
}

impl Name {
    /// What the name refers to now.
    pub fn stat(&self) -> Option<Stat> {
        rustix::fs::statat(&self.directory, &self.name, AtFlags::SYMLINK_NOFOLLOW).ok()
    }
}

/// Where a link such as `/proc/TID/cwd` leads, from the thread's root.
pub(crate) fn read_proc_link(tid: Tid, link: impl AsRef<Path>) -> Option<PathBuf> {
    let path = std::fs::read_link(link).ok()?;
    let below_root = changed_root(tid).and_then(|root| Some(Path::new("/").join(path.strip_prefix(root).ok()?)));
    Some(below_root.unwrap_or(path))
}

/// The folder that `chroot` has made the root of a thread, if any.
pub(crate) fn changed_root(tid: Tid) -> Option<PathBuf> {
    std::fs::read_link(format!("/proc/{tid}/root")).ok().filter(|root| root != Path::new("/"))
}
