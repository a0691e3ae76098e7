//! Builds the view of the files that programs have in real time. The tracer builds the same view in its own way,
//! because each of its programs has a mount namespace.

use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use base::io_error::at;
use rustix::fs::CWD;
use rustix::mount::{MountPropagationFlags, MoveMountFlags, OpenTreeFlags};
use rustix::thread::{LinkNameSpaceType, UnshareFlags};

use super::sockets::MachineSocket;
use crate::user::is_root;

/// These show processes and terminals, and keep no files.
const WRITABLE_KERNEL_FOLDERS: [&str; 2] = ["/proc", "/dev/pts"];
const KERNEL_SETTINGS: &str = "/proc/sys";

/// A copy of the machine's mounts. Mounts in it are seen nowhere else, and end with it, also after `kill -9`.
pub(super) struct MountNamespace(OwnedFd);

/// The exceptions to a read-only machine.
pub(super) struct FileView {
    /// What is shown at each path, with the rights that it has now.
    pub replaced: Vec<Replacement>,
    /// Those that programs must not reach.
    pub sockets: Vec<MachineSocket>,
    pub is_read_only: bool,
    pub current_folder: PathBuf,
}

pub(super) struct Replacement {
    pub path: PathBuf,
    pub source: PathBuf,
    /// Whether the mounts below the source are shown too.
    pub has_submounts: bool,
}

impl MountNamespace {
    pub fn create() -> io::Result<MountNamespace> {
        on_other_thread(|| {
            separate_mounts()?;
            Ok(MountNamespace(File::open("/proc/thread-self/ns/mnt")?.into()))
        })
    }

    pub fn try_clone(&self) -> io::Result<MountNamespace> {
        self.0.try_clone().map(MountNamespace)
    }

    /// Does the work on a thread in this namespace, whose current folder is `/`.
    pub fn run<T: Send>(&self, work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
        on_other_thread(|| self.enter().and_then(|()| work()))
    }

    /// Moves the calling thread into this namespace for good.
    pub fn enter(&self) -> io::Result<()> {
        // SAFETY: a root and a current folder of its own leave memory and the table of open files as they are.
        unsafe { rustix::thread::unshare_unsafe(UnshareFlags::FS) }?;
        Ok(rustix::thread::move_into_link_name_space(self.0.as_fd(), Some(LinkNameSpaceType::Mount))?)
    }
}

impl FileView {
    /// Gives the calling thread, and so its future children, this view for good.
    pub fn enter(mut self) -> io::Result<()> {
        separate_mounts()?;
        // An outer folder must not hide an inner one.
        self.replaced.sort_by(|left, right| left.path.cmp(&right.path));
        let trees = self.replaced.iter().map(Replacement::open).collect::<io::Result<Vec<_>>>()?;
        if self.is_read_only {
            protect_machine()?;
        }
        for (replacement, tree) in self.replaced.iter().zip(trees) {
            attach(&tree, &replacement.path).map_err(|error| at(&replacement.path, error))?;
        }
        // A read-only mount leaves a socket in reach, unlike an overlay.
        for socket in self.sockets.iter().filter(|socket| socket.is_in_reach()) {
            match rustix::mount::mount_bind("/dev/null", &socket.path) {
                // Its server may have ended meanwhile.
                Ok(()) | Err(rustix::io::Errno::NOENT) => {}
                Err(error) => return Err(at(&socket.path, error.into())),
            }
        }
        std::env::set_current_dir(&self.current_folder)
    }
}

impl Replacement {
    fn open(&self) -> io::Result<OwnedFd> {
        let mut flags = OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC;
        flags.set(OpenTreeFlags::AT_RECURSIVE, self.has_submounts);
        rustix::mount::open_tree(CWD, &self.source, flags).map_err(|error| at(&self.source, error.into()))
    }
}

/// It covers a symbolic link, and not its target, which may be missing: `/etc/resolv.conf` often leads to `/run`.
fn attach(tree: &OwnedFd, path: &Path) -> io::Result<()> {
    Ok(rustix::mount::move_mount(tree, "", CWD, path, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?)
}

fn protect_machine() -> io::Result<()> {
    make_read_only(Path::new("/"))?;
    for folder in WRITABLE_KERNEL_FOLDERS {
        // That fails where it was read-only before.
        let _ = change_attributes(Path::new(folder), 0, MountChange { set: 0, clear: libc::MOUNT_ATTR_RDONLY });
    }
    // Other users cannot write there anyway, and could no longer mount a `/proc` for a sandbox of their own.
    if is_root() { bind_read_only(Path::new(KERNEL_SETTINGS), Path::new(KERNEL_SETTINGS)) } else { Ok(()) }
}

/// Shows a file or folder, with the mounts below it, at a second path.
pub(super) fn bind_read_only(source: &Path, target: &Path) -> io::Result<()> {
    rustix::mount::mount_bind_recursive(source, target)?;
    make_read_only(target)
}

fn make_read_only(path: &Path) -> io::Result<()> {
    change_attributes(path, libc::AT_RECURSIVE, MountChange { set: libc::MOUNT_ATTR_RDONLY, clear: 0 })
}

struct MountChange {
    set: u64,
    clear: u64,
}

/// mount_setattr(2), which Linux has had since 5.12.
fn change_attributes(path: &Path, flags: i32, change: MountChange) -> io::Result<()> {
    let path = CString::new(path.as_os_str().as_bytes())?;
    let change = libc::mount_attr { attr_set: change.set, attr_clr: change.clear, propagation: 0, userns_fd: 0 };
    let size = size_of_val(&change);
    // SAFETY: the kernel only reads the string and the structure, which live on.
    let result = unsafe {
        libc::syscall(libc::SYS_mount_setattr, libc::AT_FDCWD, path.as_ptr(), flags, &raw const change, size)
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Later mounts of the machine stay outside too, since they would be writable.
fn separate_mounts() -> io::Result<()> {
    // SAFETY: a mount namespace leaves memory and the table of open files as they are.
    unsafe { rustix::thread::unshare_unsafe(UnshareFlags::NEWNS) }?;
    Ok(rustix::mount::mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)?)
}

fn on_other_thread<T: Send>(work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    base::thread::scope(|scope| {
        let thread = base::thread::Builder::named("mounts").spawn_scoped(scope, work)?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
