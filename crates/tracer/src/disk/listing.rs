//! Emulates `getdents64`, so that directories are listed in the same order on every machine.
//!
//! As on ext4, entries are ordered by a hash of their names, and the descriptor's offset is the
//! hash of the next entry. So adding or removing entries does not shift a listing in progress.

use std::hash::Hasher;

use base::Fingerprint;
use rustix::fs::{AtFlags, Dir, DirEntry, SeekFrom};
use rustix::io::Errno;

use super::content::OpenFile;
use super::inodes::file_type;
use crate::legacy as kernel;
use crate::legacy::{CallResult, Outcome};
use crate::world::World;

/// The offset after the last entry. Small enough for `lseek` on every file system.
const END_OFFSET: u64 = 1 << 40;
/// The bytes of a `struct linux_dirent64` before its name.
const HEADER_BYTES: usize = 19;

impl World {
    pub(crate) fn list_directory(&mut self, index: usize) -> CallResult {
        let (tid, [fd, address, capacity, ..]) = (self.processes[index].tid, self.processes[index].arguments());
        let Some(directory) = self.open_file(index, fd).filter(is_listed_by_tracer) else { return Ok(Outcome::Run) };
        let offset = rustix::fs::tell(&directory.file)?;
        if offset >= END_OFFSET {
            return Ok(Outcome::Return(0));
        }
        let entries = Dir::read_from(&directory.file)?.flatten().map(|entry| (hash_offset(&entry), entry));
        let mut entries: Vec<_> = entries.filter(|(entry_offset, _)| *entry_offset >= offset).collect();
        entries.sort_by(|a, b| (a.0, a.1.file_name()).cmp(&(b.0, b.1.file_name())));
        let (mut output, mut offset) = (Vec::new(), END_OFFSET);
        for (i, (entry_offset, entry)) in entries.iter().enumerate() {
            let next_offset = entries.get(i + 1).map_or(END_OFFSET, |(next_offset, _)| *next_offset);
            let record = encode_dirent(entry, self.reported_inode(index, &directory, entry), next_offset);
            if output.len() + record.len() > capacity as u32 as usize {
                offset = *entry_offset;
                break;
            }
            output.extend(record);
        }
        if output.is_empty() && offset != END_OFFSET {
            return Err(Errno::INVAL);
        } else if !kernel::write(tid, address, &output) {
            return Err(Errno::FAULT);
        }
        rustix::fs::seek(&directory.file, SeekFrom::Start(offset))?;
        Ok(Outcome::Return(output.len() as i64))
    }

    /// The inode number that the program sees: the real one for host files, else a virtual one.
    fn reported_inode(&mut self, index: usize, directory: &OpenFile, entry: &DirEntry) -> u64 {
        let is_host_directory = !self.storage.known_inode(&directory.stat).is_some_and(|inode| inode.is_virtual());
        if is_host_directory && !self.storage.inodes.contains_key(&(directory.stat.st_dev, entry.ino())) {
            return entry.ino();
        }
        let stat = rustix::fs::statat(&directory.file, entry.file_name(), AtFlags::SYMLINK_NOFOLLOW);
        stat.map_or(entry.ino(), |stat| self.inode(self.processes[index].node, &stat).number.0)
    }
}

/// Whether the tracer emulates the listing. The kernel lists `/proc` and `/sys`, which are already
/// ordered and may depend on the reader, and reports the error for a deleted directory.
fn is_listed_by_tracer(directory: &OpenFile) -> bool {
    let is_pseudo_fs =
        |statfs: rustix::fs::StatFs| [libc::PROC_SUPER_MAGIC, libc::SYSFS_MAGIC].contains(&statfs.f_type);
    file_type(&directory.stat).is_dir()
        && directory.stat.st_nlink > 0
        && rustix::fs::fstatfs(&directory.file).is_ok_and(|statfs| !is_pseudo_fs(statfs))
}

/// The offset of an entry: `.` and `..` come first, then the others by the hash of their names.
fn hash_offset(entry: &DirEntry) -> u64 {
    match entry.file_name().to_bytes() {
        b"." => 0,
        b".." => 1,
        name => {
            let mut hash = Fingerprint::new();
            hash.write(name);
            2 + hash.finish() % (END_OFFSET - 2)
        }
    }
}

/// Encodes a `struct linux_dirent64`.
fn encode_dirent(entry: &DirEntry, inode: u64, next_offset: u64) -> Vec<u8> {
    let name = entry.file_name().to_bytes_with_nul();
    let length = (HEADER_BYTES + name.len()).next_multiple_of(8);
    // `DT_*` equals the file type bits of a mode. `% 15` maps an unknown type to `DT_UNKNOWN` (0).
    let d_type = (entry.file_type().as_raw_mode() >> 12) as u8 % 15;
    let mut record =
        [&inode.to_le_bytes()[..], &next_offset.to_le_bytes(), &(length as u16).to_le_bytes(), &[d_type], name]
            .concat();
    record.resize(length, 0);
    record
}
