//! Emulates `getdents64`, so that directories are listed in the same order on every machine.
//!
//! As on ext4, entries are ordered by a hash of their names, and the offset of the descriptor is the
//! next hash. So a listing is not disturbed when other entries come and go.

use std::hash::Hasher;

use base::Fingerprint;
use rustix::fs::{AtFlags, Dir, DirEntry, SeekFrom};
use rustix::io::Errno;

use super::content::OpenFile;
use super::inodes::file_type;
use crate::x86_64::call::{CallResult, Outcome};
use crate::x86_64::kernel;
use crate::x86_64::world::World;

/// The offset after the last entry. Every file system accepts it.
const END: u64 = 1 << 40;
/// The bytes of a `struct linux_dirent64` before its name.
const HEADER_BYTES: usize = 19;

impl World {
    pub(crate) fn list_directory(&mut self, index: usize) -> CallResult {
        let (tid, [fd, address, capacity, ..]) = (self.threads[index].tid, self.threads[index].arguments());
        let Some(directory) = self.open_file(index, fd).filter(is_listed_by_tracer) else { return Ok(Outcome::Run) };
        let offset = rustix::fs::tell(&directory.file)?;
        if offset >= END {
            return Ok(Outcome::Return(0));
        }
        let entries = Dir::read_from(&directory.file)?.flatten().map(|entry| (position(&entry), entry));
        let mut entries: Vec<_> = entries.filter(|(position, _)| *position >= offset).collect();
        entries.sort_by(|a, b| (a.0, a.1.file_name()).cmp(&(b.0, b.1.file_name())));
        let (mut output, mut offset) = (Vec::new(), END);
        for (at, (position, entry)) in entries.iter().enumerate() {
            let next = entries.get(at + 1).map_or(END, |(next, _)| *next);
            let record = record(entry, self.entry_number(index, &directory, entry), next);
            if output.len() + record.len() > capacity as u32 as usize {
                offset = *position;
                break;
            }
            output.extend(record);
        }
        if output.is_empty() && offset != END {
            return Err(Errno::INVAL);
        } else if !kernel::write(tid, address, &output) {
            return Err(Errno::FAULT);
        }
        rustix::fs::seek(&directory.file, SeekFrom::Start(offset))?;
        Ok(Outcome::Return(output.len() as i64))
    }

    fn entry_number(&mut self, index: usize, directory: &OpenFile, entry: &DirEntry) -> u64 {
        let is_installed = !self.storage.known_inode(&directory.stat).is_some_and(|inode| inode.is_virtual());
        if is_installed && !self.storage.inodes.contains_key(&(directory.stat.st_dev, entry.ino())) {
            return entry.ino();
        }
        let stat = rustix::fs::statat(&directory.file, entry.file_name(), AtFlags::SYMLINK_NOFOLLOW);
        stat.map_or(entry.ino(), |stat| self.inode(self.threads[index].node, &stat).number)
    }
}

/// `/proc` depends on who reads it, and is in order anyway. A deleted directory gives an error.
fn is_listed_by_tracer(directory: &OpenFile) -> bool {
    let is_generated =
        |system: rustix::fs::StatFs| [libc::PROC_SUPER_MAGIC, libc::SYSFS_MAGIC].contains(&system.f_type);
    file_type(&directory.stat).is_dir()
        && directory.stat.st_nlink > 0
        && rustix::fs::fstatfs(&directory.file).is_ok_and(|system| !is_generated(system))
}

fn position(entry: &DirEntry) -> u64 {
    match entry.file_name().to_bytes() {
        b"." => 0,
        b".." => 1,
        name => {
            let mut hash = Fingerprint::new();
            hash.write(name);
            2 + hash.finish() % (END - 2)
        }
    }
}

fn record(entry: &DirEntry, inode: u64, next: u64) -> Vec<u8> {
    let name = entry.file_name().to_bytes_with_nul();
    let length = (HEADER_BYTES + name.len()).next_multiple_of(8);
    // `DT_*` is the type in a mode, and `DT_UNKNOWN` is 0.
    let kind = (entry.file_type().as_raw_mode() >> 12) as u8 % 15;
    let mut record =
        [&inode.to_le_bytes()[..], &next.to_le_bytes(), &(length as u16).to_le_bytes(), &[kind], name].concat();
    record.resize(length, 0);
    record
}
