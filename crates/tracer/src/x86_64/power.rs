//! Simulates power cuts. It intercepts the system calls that change a node's files, so that
//! unsynced changes can be rolled back.
//!
//! Only files below the node's folder are tracked, through the calls in the table. Writes
//! through mapped memory or `io_submit` always survive.

use std::ffi::OsString;
use std::fs::{File, Metadata};
use std::io::Seek;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;

use super::kernel::{self, Registers};
use super::transfer::read_iovecs;
use super::unsynced::{DiskChange, FileId, SyncScope, UndoLog};
use super::world::World;
use crate::{HOME, PowerCutStats, name};

/// As a folder to start from: the current one.
const CWD_FD: u64 = libc::AT_FDCWD as u64;
/// As an offset of `pwritev2`: where the descriptor stands.
const CURRENT_OFFSET: u64 = u64::MAX;

impl World {
    /// Cuts a node's power. Its programs are killed, and the seed decides which of their unsynced
    /// writes are lost.
    pub fn cut_power(&mut self, node: usize) -> PowerCutStats {
        for root in 0..self.roots.len() {
            if self.roots[root].node == node {
                self.kill_program(root);
            }
        }
        self.network.power_off(node);
        // Shared memory is no disk at all.
        let memory = self.node_folder(node).join(".shm");
        let _ = std::fs::remove_dir_all(&memory).and_then(|()| std::fs::create_dir(&memory));
        self.nodes[node].unsynced.cut_power(&mut self.rng)
    }

    /// The disk of a node was emptied or replaced: a power cut has nothing to undo on it.
    pub fn new_disk(&mut self, node: usize) {
        self.nodes[node].unsynced.clear();
    }

    fn node_folder(&self, node: usize) -> PathBuf {
        self.options.folder.join("nodes").join(name(node, self.options.nodes))
    }

    /// The call returned this.
    pub(crate) fn after_change(&mut self, node: usize, change: DiskChange, result: Option<i64>) {
        let now = self.clock.now();
        let unsynced = &mut self.nodes[node].unsynced;
        match result.and_then(|result| u64::try_from(result).ok()) {
            Some(written) => unsynced.done(change, now, written),
            None => unsynced.not_done(&change),
        }
    }

    /// What a call will change, as it is now.
    pub(crate) fn before_change(&mut self, place: usize, registers: &Registers) -> Option<DiskChange> {
        let Registers { rdi, rsi, rdx, r10, r8, .. } = *registers;
        let tid = self.threads[place].tid;
        let total = || read_iovecs(tid, rsi, rdx).iter().map(|(_, length)| length).sum();
        // Where a call may say at which offset it writes.
        let told = |at: u64| kernel::read_words::<1>(tid, at).filter(|_| at != 0).map(|[offset]| offset);
        match registers.orig_rax as i64 {
            libc::SYS_write => self.before_write(place, rdi, None, rdx),
            libc::SYS_writev => self.before_write(place, rdi, None, total()),
            libc::SYS_pwrite64 => self.before_write(place, rdi, Some(r10), rdx),
            libc::SYS_pwritev => self.before_write(place, rdi, Some(r10), total()),
            libc::SYS_pwritev2 => self.before_write(place, rdi, Some(r10).filter(|at| *at != CURRENT_OFFSET), total()),
            libc::SYS_copy_file_range => self.before_write(place, rdx, told(r10), r8),
            libc::SYS_sendfile => self.before_write(place, rdi, None, r10),
            libc::SYS_ftruncate => self.before_resize(place, rdi, rsi, u64::MAX),
            libc::SYS_fallocate => {
                let moves = libc::FALLOC_FL_COLLAPSE_RANGE | libc::FALLOC_FL_INSERT_RANGE;
                let length = match rsi as i32 & !libc::FALLOC_FL_KEEP_SIZE {
                    0 => 0,
                    mode if mode & moves != 0 => u64::MAX,
                    _ => r10,
                };
                self.before_resize(place, rdi, rdx, length)
            }
            libc::SYS_truncate => {
                let path = self.outside(place, CWD_FD, rdi)?;
                self.unsynced(place).before_resize(&path, rsi, u64::MAX)
            }
            libc::SYS_open => self.before_opening(place, CWD_FD, rdi, rsi as i32),
            libc::SYS_creat => self.before_opening(place, CWD_FD, rdi, libc::O_CREAT | libc::O_TRUNC),
            libc::SYS_openat => self.before_opening(place, rdi, rsi, rdx as i32),
            libc::SYS_mkdir => self.before_making(place, CWD_FD, rdi),
            libc::SYS_mkdirat => self.before_making(place, rdi, rsi),
            libc::SYS_link | libc::SYS_symlink => self.before_making(place, CWD_FD, rsi),
            libc::SYS_linkat => self.before_making(place, rdx, r10),
            libc::SYS_symlinkat => self.before_making(place, rsi, rdx),
            libc::SYS_unlink | libc::SYS_rmdir => self.before_removing(place, CWD_FD, rdi),
            libc::SYS_unlinkat => self.before_removing(place, rdi, rsi),
            libc::SYS_rename => self.before_moving(place, (CWD_FD, rdi), (CWD_FD, rsi)),
            libc::SYS_renameat => self.before_moving(place, (rdi, rsi), (rdx, r10)),
            // Names that are exchanged are rare, and not followed.
            libc::SYS_renameat2 if r8 as u32 & libc::RENAME_EXCHANGE == 0 => {
                self.before_moving(place, (rdi, rsi), (rdx, r10))
            }
            _ => None,
        }
    }

    fn unsynced(&mut self, place: usize) -> &mut UndoLog {
        &mut self.nodes[self.threads[place].node].unsynced
    }

    fn before_write(&mut self, place: usize, fd: u64, offset: Option<u64>, length: u64) -> Option<DiskChange> {
        let file = self.file(place, fd)?;
        let offset = if file.appends { None } else { offset.or(file.position) };
        self.unsynced(place).before_write(&file.path(), offset, length)
    }

    fn before_resize(&mut self, place: usize, fd: u64, from: u64, length: u64) -> Option<DiskChange> {
        let file = self.file(place, fd)?;
        self.unsynced(place).before_resize(&file.path(), from, length)
    }

    fn before_opening(&mut self, place: usize, folder: u64, path: u64, flags: i32) -> Option<DiskChange> {
        if flags & (libc::O_CREAT | libc::O_TRUNC) == 0 {
            return None;
        }
        let path = self.outside(place, folder, path)?;
        match path.exists() {
            true if flags & libc::O_TRUNC != 0 => self.unsynced(place).before_resize(&path, 0, u64::MAX),
            true => None,
            false => self.unsynced(place).before_making(path),
        }
    }

    fn before_making(&mut self, place: usize, folder: u64, path: u64) -> Option<DiskChange> {
        let path = self.outside(place, folder, path)?;
        self.unsynced(place).before_making(path)
    }

    fn before_removing(&mut self, place: usize, folder: u64, path: u64) -> Option<DiskChange> {
        let path = self.outside(place, folder, path)?;
        self.unsynced(place).before_removing(path)
    }

    fn before_moving(&mut self, place: usize, from: (u64, u64), to: (u64, u64)) -> Option<DiskChange> {
        let (from, to) = (self.outside(place, from.0, from.1)?, self.outside(place, to.0, to.1)?);
        self.unsynced(place).before_moving(from, to)
    }

    /// A thread syncs: what that covers is durable when the call is over.
    pub(crate) fn begin_sync(&mut self, place: usize, registers: &Registers) {
        let covered = match registers.orig_rax as i64 {
            libc::SYS_sync | libc::SYS_syncfs => Some(SyncScope::Everything),
            // What was written through memory is not followed.
            libc::SYS_msync => None,
            _ => {
                let path = format!("/proc/{}/fd/{}", self.threads[place].tid, registers.rdi as i32);
                FileId::at(path).map(SyncScope::One)
            }
        };
        let tid = self.threads[place].tid;
        if let Some(covered) = covered {
            self.unsynced(place).begin_sync(tid, covered);
        }
    }

    /// The call of a thread is over that waited for its disk.
    pub(crate) fn disk_wait_ended(&mut self, place: usize, result: i64) -> i64 {
        let tid = self.threads[place].tid;
        self.unsynced(place).end_sync(tid);
        result
    }

    /// The file behind a descriptor, if it is one on the disk of the node and not ours, as the log
    /// and the random bytes are.
    pub(crate) fn file(&self, place: usize, fd: u64) -> Option<OpenFile> {
        let (_, process, node) = self.ids(place);
        let file = File::from(self.copy_fd(process, fd as i32)?);
        let found = file.metadata().ok().filter(Metadata::is_file)?;
        let called = std::fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).ok()?;
        let home = Path::new(HOME).join("nodes").join(name(node, self.options.nodes));
        if (found.dev(), found.ino()) == self.roots[self.threads[place].root].log || !called.starts_with(home) {
            return None;
        }
        let flags = rustix::fs::fcntl_getfl(&file).ok()?;
        Some(OpenFile {
            id: FileId::of(&found),
            appends: flags.contains(OFlags::APPEND),
            is_synced: flags.intersects(OFlags::DSYNC | OFlags::SYNC),
            position: (&file).stream_position().ok(),
            file,
        })
    }

    /// Where a path that a program names is for us, if it is on the disk of its node.
    fn outside(&self, place: usize, folder: u64, at: u64) -> Option<PathBuf> {
        let (tid, _, node) = self.ids(place);
        let path = PathBuf::from(OsString::from_vec(kernel::read_text(tid, at)?));
        let start = match folder as i32 {
            _ if path.is_absolute() => "root".to_string(),
            libc::AT_FDCWD => "cwd".into(),
            fd => format!("fd/{fd}"),
        };
        let parent = path.parent().unwrap_or(Path::new("")).strip_prefix("/").unwrap_or(path.parent()?);
        let parent = File::options()
            .read(true)
            .custom_flags(libc::O_PATH | libc::O_DIRECTORY)
            .open(Path::new(&format!("/proc/{tid}/{start}")).join(parent))
            .ok()?;
        let called = std::fs::read_link(format!("/proc/self/fd/{}", parent.as_raw_fd())).ok()?;
        let home = Path::new(HOME).join("nodes").join(name(node, self.options.nodes));
        Some(self.node_folder(node).join(called.strip_prefix(home).ok()?).join(path.file_name()?))
    }
}

/// A file that a program has open.
pub(crate) struct OpenFile {
    pub id: FileId,
    file: File,
    position: Option<u64>,
    appends: bool,
    /// Every write is synced.
    pub is_synced: bool,
}

impl OpenFile {
    /// It can be opened once more here, whatever the program may do with its descriptor.
    fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.file.as_raw_fd()).into()
    }
}
