//! Handles the calls that read and set the metadata of files: `stat`, `statfs`, `utimensat`, `chmod`
//! and their variants.

use rustix::fs::{OFlags, Stat};

use super::inodes::{Inode, file_type};
use super::model::pages::PAGE;
use crate::kernel::paths::{CWD, ThreadPath};
use crate::legacy as kernel;
use crate::legacy::CallResult;
use crate::legacy::SECOND;
use crate::world::World;

/// The minor numbers that programs see for the device of their folder, for `/dev/shm`, and for other
/// file systems without a block device. The major number is 0, so `/sys` says nothing about them.
const DISK_MINOR: u32 = 900;
const SHARED_MEMORY_MINOR: u32 = 901;
const OTHER_MINOR: u32 = 902;

/// The major number of pseudo-terminals. glibc buffers what it writes to one only up to the end of a line.
const TERMINAL_MAJOR: u32 = 136;

/// Every file system reports 100 GiB, half of it free.
const BLOCKS: i64 = 25 << 20;

impl World {
    /// `statfs` and `fstatfs`.
    pub(crate) fn describe_file_system(&mut self, index: usize) -> CallResult {
        let (tid, address) = (self.processes[index].tid, self.processes[index].registers.rsi);
        let result = self.execute(index);
        if result == Some(0) {
            // After the type: the size of a block, blocks, free, available, inodes, free, the id.
            kernel::write_words(tid, address + 8, &[PAGE as i64, BLOCKS, BLOCKS / 2, BLOCKS / 2, 1 << 24, 1 << 23, 0]);
        }
        Ok(result.into())
    }

    /// `stat` and its variants.
    pub(crate) fn describe_file(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let (tid, node, call, arguments) = (thread.tid, thread.node, thread.call(), thread.arguments());
        let result = self.execute(index);
        let by_descriptor =
            call == libc::SYS_fstat || (call == libc::SYS_newfstatat && arguments[3] as i32 & libc::AT_EMPTY_PATH != 0);
        match call {
            _ if result != Some(0) => {}
            libc::SYS_statx => edit::<32>(tid, arguments[4], |words| self.edit_statx(node, words)),
            libc::SYS_newfstatat => edit::<18>(tid, arguments[2], |words| self.edit_stat(node, words, by_descriptor)),
            _ => edit::<18>(tid, arguments[1], |words| self.edit_stat(node, words, by_descriptor)),
        }
        Ok(result.into())
    }

    fn edit_stat(&mut self, node: usize, words: &mut [u64; 18], by_descriptor: bool) {
        let is_terminal = by_descriptor && self.legacy.exempt_files.contains(&(words[0], words[1]));
        // SAFETY: both are the kernel's `struct stat`, which is plain numbers.
        let (stat, inode) = self.virtual_stat(node, unsafe { std::mem::transmute::<[u64; 18], Stat>(*words) });
        words[..3].copy_from_slice(&[stat.st_dev, stat.st_ino, stat.st_nlink]);
        (words[6], words[8]) = (stat.st_size as u64, stat.st_blocks as u64);
        words[9..15].copy_from_slice([inode.accessed, inode.modified, inode.changed].map(split_time).as_flattened());
        (words[3], words[4]) = (words[3] & 0xffff_ffff | u64::from(stat.st_uid) << 32, stat.st_gid.into());
        if is_terminal {
            words[3] = words[3] & !u64::from(libc::S_IFMT) | u64::from(libc::S_IFCHR);
            words[5] = libc::makedev(TERMINAL_MAJOR, 0);
        }
    }

    /// The words of `struct statx`: 2 has the links, 3 the mode, then come inode, size and blocks.
    /// From 8 on are four times, 17 is the device, and 18 the mount.
    fn edit_statx(&mut self, node: usize, words: &mut [u64; 32]) {
        // SAFETY: the structure is plain numbers.
        let mut real: Stat = unsafe { std::mem::zeroed() };
        real.st_dev = libc::makedev(words[17] as u32, (words[17] >> 32) as u32);
        (real.st_nlink, real.st_mode) = (words[2] & 0xffff_ffff, (words[3] >> 32) as u16 as u32);
        (real.st_ino, real.st_size, real.st_blocks) = (words[4], words[5] as i64, words[6] as i64);
        (real.st_mtime, real.st_mtime_nsec) = (words[14] as i64, words[15] & 0xffff_ffff);
        (real.st_uid, real.st_gid) = ((words[2] >> 32) as u32, words[3] as u32);
        let (stat, inode) = self.virtual_stat(node, real);
        words[2] = u64::from(stat.st_uid) << 32 | stat.st_nlink;
        words[3] = words[3] & !0xffff_ffff | u64::from(stat.st_gid);
        words[4..7].copy_from_slice(&[stat.st_ino, stat.st_size as u64, stat.st_blocks as u64]);
        let times = [inode.accessed, inode.created, inode.changed, inode.modified];
        words[8..16].copy_from_slice(times.map(split_time).as_flattened());
        words[17] = u64::from(libc::major(stat.st_dev)) | u64::from(libc::minor(stat.st_dev)) << 32;
        words[0] &= !u64::from(libc::STATX_MNT_ID | libc::STATX_MNT_ID_UNIQUE);
        words[18] = 0;
    }

    /// The real number of blocks depends on when the kernel writes them, so files appear dense.
    fn virtual_stat(&mut self, node: usize, mut stat: Stat) -> (Stat, Inode) {
        let inode = *self.inode(node, &stat);
        if self.legacy.caller.is_some() {
            [stat.st_uid, stat.st_gid] = self.owner(&stat);
        }
        stat.st_nlink = self.storage.link_count(&stat);
        if inode.is_virtual() {
            stat.st_size = if file_type(&stat).is_dir() { PAGE as i64 } else { stat.st_size };
            stat.st_blocks = ((stat.st_size as u64).next_multiple_of(PAGE) / 512) as i64;
        }
        stat.st_ino = inode.number.0;
        stat.st_dev = match stat.st_dev {
            device if device == self.storage.device => libc::makedev(0, DISK_MINOR),
            device if Some(device) == self.storage.disks[node].shared_memory => libc::makedev(0, SHARED_MEMORY_MINOR),
            device if libc::major(device) == 0 => libc::makedev(0, OTHER_MINOR),
            device => device,
        };
        (stat, inode)
    }

    /// `utimensat` and its predecessors.
    pub(crate) fn set_file_times(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let (tid, node, call, [first, second, third, flags, ..]) =
            (thread.tid, thread.node, thread.call(), thread.arguments());
        let (path, address, flags) = match call {
            libc::SYS_utime | libc::SYS_utimes => ((CWD, first), second, 0),
            libc::SYS_futimesat => ((first, second), third, 0),
            _ => ((first, second), third, flags),
        };
        let (now, times) = (self.file_time(node), read_times(tid, call, address));
        let result = self.execute(index);
        if let Some(times) = times.filter(|_| result == Some(0))
            && let Some(stat) = stat_argument(tid, path, flags)
        {
            let inode = self.inode(node, &stat);
            for (field, [seconds, nanos]) in [&mut inode.accessed, &mut inode.modified].into_iter().zip(times) {
                (*field, inode.changed) = match nanos {
                    libc::UTIME_OMIT => continue,
                    libc::UTIME_NOW => (now, now),
                    _ => (i128::from(seconds) * i128::from(SECOND) + i128::from(nanos), now),
                };
            }
        }
        Ok(result.into())
    }

    /// `chmod`, `chown` and their variants.
    pub(crate) fn set_file_status(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let (tid, [first, second, _, _, flags, _]) = (thread.tid, thread.arguments());
        let (path, flags) = match thread.call() {
            libc::SYS_chmod | libc::SYS_chown => ((CWD, first), 0),
            libc::SYS_lchown => ((CWD, first), libc::AT_SYMLINK_NOFOLLOW as u64),
            libc::SYS_fchmod | libc::SYS_fchown => ((first, 0), 0),
            libc::SYS_fchownat => ((first, second), flags),
            _ => ((first, second), 0),
        };
        let stat = stat_argument(tid, path, flags);
        if self.legacy.caller.is_some()
            && ![libc::SYS_chmod, libc::SYS_fchmod, libc::SYS_fchmodat].contains(&thread.call())
        {
            return self.change_owner(index, stat);
        }
        stat.iter().try_for_each(|stat| self.check_ownership(index, stat))?;
        let result = self.execute(index);
        if let Some(stat) = stat.filter(|_| result == Some(0)) {
            self.touch_status(index, &stat);
        }
        Ok(result.into())
    }

    /// Sets the time of the last change of status.
    pub(super) fn touch_status(&mut self, index: usize, stat: &Stat) {
        let node = self.processes[index].node;
        self.inode(node, stat).changed = self.file_time(node);
    }
}

/// Changes a structure in a thread's memory.
fn edit<const N: usize>(tid: i32, address: u64, change: impl FnOnce(&mut [u64; N])) {
    if let Some(mut words) = kernel::read_words(tid, address) {
        change(&mut words);
        kernel::write(tid, address, words.map(u64::to_le_bytes).as_flattened());
    }
}

fn split_time(nanos: i128) -> [u64; 2] {
    [nanos.div_euclid(SECOND.into()) as u64, nanos.rem_euclid(SECOND.into()) as u64]
}

fn stat_argument(tid: i32, (directory, path): (u64, u64), flags: u64) -> Option<Stat> {
    let follows = flags as i32 & libc::AT_SYMLINK_NOFOLLOW == 0;
    ThreadPath::read(tid, directory, path)?.stat(if follows { OFlags::empty() } else { OFlags::NOFOLLOW })
}

/// The times of access and modification, as `utimensat` takes them.
fn read_times(tid: i32, call: i64, address: u64) -> Option<[[i64; 2]; 2]> {
    if address == 0 {
        return Some([[0, libc::UTIME_NOW]; 2]);
    } else if call == libc::SYS_utime {
        return Some(kernel::read_words::<2>(tid, address)?.map(|seconds| [seconds as i64, 0]));
    }
    let words = kernel::read_words::<4>(tid, address)?.map(|word| word as i64);
    let unit = if call == libc::SYS_utimensat { 1 } else { 1000 };
    Some([0, 2].map(|at| [words[at], words[at + 1].saturating_mul(unit)]))
}
