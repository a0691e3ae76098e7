//! Intercepts file system calls to hide real timestamps and the real disk, and to simulate slow,
//! full and failing disks.

use rustix::io::Errno;

use super::call::{CallResult, Outcome};
use super::clock::WALL_CLOCK_START;
use super::kernel::{self, Registers};
use super::thread::ThreadState;
use super::world::World;

const SECOND: i64 = 1_000_000_000;

/// `RWF_DSYNC` and `RWF_SYNC`.
const SYNCED: u64 = 2 | 4;

/// The calls that read or write one file.
const TRANSFERS: &[i64] = &[
    libc::SYS_read,
    libc::SYS_readv,
    libc::SYS_pread64,
    libc::SYS_preadv,
    libc::SYS_preadv2,
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_pwrite64,
    libc::SYS_pwritev,
    libc::SYS_pwritev2,
    libc::SYS_fallocate,
    libc::SYS_ftruncate,
    libc::SYS_sync_file_range,
];

impl World {
    /// A sync takes the virtual time that the plan sets. It does not reach the real disk, because
    /// durability is simulated.
    pub(super) fn sync(&mut self, place: usize) -> CallResult {
        let thread = &self.threads[place];
        if matches!(thread.call(), libc::SYS_fsync | libc::SYS_fdatasync) {
            let file = rustix::fs::fstat(thread.copy_fd(thread.registers.rdi as i32).ok_or(Errno::BADF)?)?;
            if !matches!(file.st_mode & libc::S_IFMT, libc::S_IFREG | libc::S_IFDIR) {
                return Err(Errno::INVAL);
            }
        }
        self.check_sync(place)?;
        Ok(self.wait_for_sync(place, 0))
    }

    fn wait_for_sync(&mut self, place: usize, result: i64) -> Outcome {
        let registers = self.threads[place].registers;
        self.begin_sync(place, &registers);
        let due = self.synced_at(place);
        self.suspend(place, ThreadState::Disk(result), due);
        Outcome::Suspended
    }

    /// A sync fails on a full or failing disk.
    fn check_sync(&mut self, place: usize) -> Result<(), Errno> {
        let node = &mut self.nodes[self.threads[place].node];
        if node.disk_fails {
            node.disk_errors += 1;
            return Err(Errno::IO);
        }
        node.struck.failed += u64::from(node.rule.full);
        if node.rule.full { Err(Errno::NOSPC) } else { Ok(()) }
    }

    /// From now on reads, writes and syncs of files in the node's folder fail, or no longer. What
    /// is read and written through mapped memory, or with `io_submit`, does not.
    pub fn fail_disk(&mut self, node: usize, fails: bool) {
        self.nodes[node].disk_fails = fails;
    }

    /// How many calls have failed on a node because its disk did.
    pub fn disk_errors(&self, node: usize) -> u64 {
        self.nodes[node].disk_errors
    }

    /// When a sync that begins now is over.
    fn synced_at(&mut self, place: usize) -> i64 {
        let rule = self.nodes[self.threads[place].node].rule;
        self.nodes[self.threads[place].node].struck.slowed += u64::from(rule.slower > 1);
        let took = self.rng.duration(self.options.sync.0..=self.options.sync.1).as_nanos() as i64;
        self.clock.now() + took.saturating_mul(i64::from(rule.slower.max(1)))
    }

    /// Handles a call that reads or changes a file. It fails if the disk does, and its change is
    /// recorded if power may be cut.
    pub(super) fn file_call(&mut self, place: usize) -> CallResult {
        let (node, registers) = (self.threads[place].node, self.threads[place].registers);
        if self.nodes[node].disk_fails && self.uses_disk(place, &registers) {
            self.nodes[node].disk_errors += 1;
            return Err(Errno::IO);
        } else if self.nodes[node].rule.full && self.needs_room(place, &registers) {
            self.nodes[node].struck.failed += 1;
            return Err(Errno::NOSPC);
        }
        let syncs = registers.orig_rax as i64 == libc::SYS_pwritev2 && registers.r9 & SYNCED != 0;
        let change = if self.options.power_cuts { self.before_change(place, &registers) } else { None };
        if change.is_none() && !syncs {
            return Ok(Outcome::Run);
        }
        let result = self.execute_as(place, &Registers { r9: registers.r9 & !SYNCED, ..registers });
        if let Some(change) = change {
            self.after_change(node, change, result);
        }
        if let Some(file) = self.file(place, registers.rdi).filter(|file| file.is_synced) {
            self.nodes[node].unsynced.synced(file.id);
        }
        Ok(result.filter(|_| syncs).map_or(result.into(), |written| self.wait_for_sync(place, written)))
    }

    /// Whether a call needs room on a disk.
    fn needs_room(&self, place: usize, registers: &Registers) -> bool {
        match registers.orig_rax as i64 {
            libc::SYS_write | libc::SYS_pwrite64 | libc::SYS_writev | libc::SYS_pwritev | libc::SYS_fallocate => {
                let file = rustix::fs::stat(format!("/proc/{}/fd/{}", self.threads[place].tid, registers.rdi as i32));
                let log = self.roots[self.threads[place].root].log;
                file.is_ok_and(|file| file.st_mode & libc::S_IFMT == libc::S_IFREG && (file.st_dev, file.st_ino) != log)
            }
            libc::SYS_mkdir | libc::SYS_mkdirat => true,
            _ => false,
        }
    }

    /// Whether a call reads or writes a file in the node's folder. Syncs fail elsewhere.
    fn uses_disk(&self, place: usize, registers: &Registers) -> bool {
        match registers.orig_rax as i64 {
            libc::SYS_sendfile | libc::SYS_copy_file_range => {
                let other = if registers.orig_rax as i64 == libc::SYS_sendfile { registers.rsi } else { registers.rdx };
                self.file(place, registers.rdi).or_else(|| self.file(place, other)).is_some()
            }
            call => TRANSFERS.contains(&call) && self.file(place, registers.rdi).is_some(),
        }
    }

    /// Lets the call happen, then puts times and free space that repeat into its answer.
    pub(crate) fn describe_file(&mut self, place: usize) -> CallResult {
        let (tid, registers) = (self.threads[place].tid, self.threads[place].registers);
        let result = self.execute(place);
        if result != Some(0) {
            return Ok(result.into());
        }
        let (rsi, rdx, r8) = (registers.rsi, registers.rdx, registers.r8);
        match registers.orig_rax as i64 {
            libc::SYS_statfs | libc::SYS_fstatfs => {
                // struct statfs: type, size of a block, blocks, free, free for users, files, free
                // files
                const BLOCKS: i64 = 25 << 20;
                kernel::write_words(tid, rsi + 8, &[4096, BLOCKS, BLOCKS / 2, BLOCKS / 2, 1 << 24, 1 << 23]);
            }
            libc::SYS_statx => self.stamp_statx(tid, r8),
            libc::SYS_newfstatat => self.stamp_stat(tid, rdx),
            _ => self.stamp_stat(tid, rsi),
        }
        Ok(Outcome::Return(0))
    }

    /// `struct stat`: device, number, ... access, change of content and change of status from byte
    /// 72 on, each with nanoseconds.
    fn stamp_stat(&mut self, tid: i32, at: u64) {
        let Some([device, number]) = kernel::read_words::<2>(tid, at) else { return };
        let Some(times) = kernel::read_words::<6>(tid, at + 72) else { return };
        let time = |index: usize| times[2 * index] as i64 * SECOND + times[2 * index + 1] as i64;
        let seen = self.stamp((device, number), time(1));
        for index in 0..3 {
            if index == 1 || time(index) >= self.born {
                kernel::write_words(tid, at + 72 + 16 * index as u64, &[seen / SECOND, seen % SECOND]);
            }
        }
    }

    /// `struct statx`: the number at 32, times of 16 bytes each from 64 on (access, birth, status,
    /// content), the device at 136.
    fn stamp_statx(&mut self, tid: i32, at: u64) {
        let Some([number]) = kernel::read_words::<1>(tid, at + 32) else { return };
        let Some([device]) = kernel::read_words::<1>(tid, at + 136) else { return };
        let Some(times) = kernel::read_words::<8>(tid, at + 64) else { return };
        let time = |index: usize| times[2 * index] as i64 * SECOND + (times[2 * index + 1] & 0xffff_ffff) as i64;
        let seen = self.stamp((device, number), time(3));
        for index in 0..4 {
            if index == 3 || time(index) >= self.born {
                kernel::write_words(tid, at + 64 + 16 * index as u64, &[seen / SECOND, seen % SECOND]);
            }
        }
    }

    /// Files that have changed since the start show the moment at which that was first seen.
    fn stamp(&mut self, file: (u64, u64), real: i64) -> i64 {
        if real < self.born {
            return real;
        }
        let now = WALL_CLOCK_START + self.clock.now();
        let (known, seen) = self.files.entry(file).or_insert((real, now));
        if *known != real {
            (*known, *seen) = (real, now);
        }
        *seen
    }
}
