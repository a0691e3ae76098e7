//! Decodes the caller, the descriptors and the paths of a call.

use std::os::fd::OwnedFd;

use rustix::fs::OFlags;

use crate::arch::nr;
use crate::disk::Caller;
use crate::disk::open_file::OpenFile;
use crate::kernel::{CWD, OpenHow, ThreadPath};
use crate::syscall::Syscall;
use crate::time::Clock;

impl<'a> Caller<'a> {
    pub fn from_call(call: &Syscall, clock: &'a Clock) -> Caller<'a> {
        Caller { node: call.node, owner: call.owner(), clock }
    }
}

/// `None` if the descriptor is not open, or is only a path.
pub(crate) fn open_file(call: &Syscall, fd: u64) -> Option<OpenFile> {
    OpenFile::from_copy(call.process, fd as i32, call.copy_fd(fd as i32)?)
}

/// A path among the arguments, which has not been read yet.
#[derive(Clone, Copy)]
pub(crate) struct PathArgument {
    directory: u64,
    address: u64,
}

impl PathArgument {
    /// Relative to a descriptor.
    pub fn at(directory: u64, address: u64) -> PathArgument {
        PathArgument { directory, address }
    }

    /// Relative to the working directory.
    pub fn in_cwd(address: u64) -> PathArgument {
        PathArgument::at(CWD, address)
    }

    /// The file that a descriptor refers to.
    pub fn descriptor(fd: u64) -> PathArgument {
        PathArgument::at(fd, 0)
    }

    /// The path and the flags of an `openat2`.
    pub fn from_openat2(call: &Syscall) -> Option<(PathArgument, i32)> {
        let [directory, mut address, how, ..] = call.args;
        let how: OpenHow = call.memory().read(how).ok()?;
        // With this flag an absolute path starts at the descriptor too.
        while how.resolve & libc::RESOLVE_IN_ROOT != 0 && call.memory().read::<u8>(address) == Ok(b'/') {
            address += 1;
        }
        Some((PathArgument::at(directory, address), how.flags as i32))
    }

    /// The name that a call adds to a directory, other than by opening a file.
    pub fn new_name(call: &Syscall) -> Option<PathArgument> {
        let [first, second, third, fourth, ..] = call.args;
        Some(match call.number {
            nr::SYS_mkdir | nr::SYS_mknod => PathArgument::in_cwd(first),
            nr::SYS_mkdirat | nr::SYS_mknodat => PathArgument::at(first, second),
            nr::SYS_link | nr::SYS_symlink | nr::SYS_rename => PathArgument::in_cwd(second),
            nr::SYS_symlinkat => PathArgument::at(second, third),
            nr::SYS_linkat | nr::SYS_renameat | nr::SYS_renameat2 => PathArgument::at(third, fourth),
            _ => return None,
        })
    }

    /// The name that a call takes out of a directory.
    pub fn old_name(call: &Syscall) -> Option<PathArgument> {
        let [first, second, ..] = call.args;
        Some(match call.number {
            nr::SYS_unlink | nr::SYS_rmdir | nr::SYS_rename => PathArgument::in_cwd(first),
            nr::SYS_unlinkat | nr::SYS_renameat | nr::SYS_renameat2 => PathArgument::at(first, second),
            _ => return None,
        })
    }

    /// The file whose size, attributes or links a call changes, with the flags for [`open`](Self::open).
    pub fn changed_file(call: &Syscall) -> Option<(PathArgument, i32)> {
        let [first, second, third, fourth, fifth, _] = call.args;
        let at = PathArgument::at(first, second);
        Some(match call.number {
            nr::SYS_truncate | nr::SYS_chmod | nr::SYS_utime | nr::SYS_utimes => (PathArgument::in_cwd(first), 0),
            nr::SYS_setxattr | nr::SYS_removexattr => (PathArgument::in_cwd(first), 0),
            nr::SYS_fchmod | nr::SYS_fsetxattr | nr::SYS_fremovexattr => (PathArgument::descriptor(first), 0),
            nr::SYS_fchmodat | nr::SYS_futimesat => (at, 0),
            nr::SYS_setxattrat | nr::SYS_removexattrat => (at, third as i32),
            nr::SYS_utimensat | nr::SYS_fchmodat2 => (at, fourth as i32),
            nr::SYS_link | nr::SYS_lsetxattr | nr::SYS_lremovexattr => {
                (PathArgument::in_cwd(first), libc::AT_SYMLINK_NOFOLLOW)
            }
            nr::SYS_linkat if fifth as i32 & libc::AT_SYMLINK_FOLLOW != 0 => (at, 0),
            nr::SYS_linkat => (at, libc::AT_SYMLINK_NOFOLLOW),
            _ => return None,
        })
    }

    pub fn read(self, call: &Syscall) -> Option<ThreadPath> {
        ThreadPath::read(call.tid, self.directory, self.address)
    }

    /// An `O_PATH` descriptor of its file. `flags` may have `AT_SYMLINK_NOFOLLOW`.
    pub fn open(self, call: &Syscall, flags: i32) -> Option<OwnedFd> {
        let follows = flags & libc::AT_SYMLINK_NOFOLLOW == 0;
        self.read(call)?.open(if follows { OFlags::empty() } else { OFlags::NOFOLLOW })
    }
}
