//! Finds the transactions of SQLite by the bytes that it locks, so that a thread can be held there.
//!
//! SQLite takes and releases its locks under a mutex of the process. A thread that waited at those calls would
//! stop all others, so both places are a little later.

use std::collections::BTreeSet;
use std::mem::offset_of;

use crate::arch::{Request, nr};
use crate::ids::ThreadId;
use crate::process::Thread;

/// The first write of a transaction to a file. Others can still read the old rows.
pub(super) const WRITE: &str = "sqlite:write";
/// The end of any transaction, once its mutex is free.
pub(super) const END: &str = "sqlite:end";

/// In the database, with a rollback journal.
const RESERVED_BYTE: i64 = 0x4000_0001;
/// In the index of a WAL.
const WAL_WRITE_LOCK: i64 = 120;
const FIRST_WAL_READ_LOCK: i64 = 123;
const LAST_WAL_READ_LOCK: i64 = 127;

#[derive(Default)]
pub(super) struct SqliteLocks {
    /// The threads whose last lock call has asked for the write lock, and that have not written since.
    writers: BTreeSet<ThreadId>,
}

impl SqliteLocks {
    /// The place at which a thread is, if the call that it has just entered is one.
    pub fn place_of(&mut self, thread: &Thread) -> Option<&'static str> {
        let Request { number, args: [_, command, address, ..] } = thread.request();
        if matches!(number, nr::SYS_pwrite64 | nr::SYS_write) {
            return self.writers.remove(&thread.id).then_some(WRITE);
        }
        if number != nr::SYS_fcntl || !matches!(command as i32, libc::F_SETLK | libc::F_OFD_SETLK) {
            return None;
        }
        self.writers.remove(&thread.id);
        let kind = i16::from_ne_bytes(thread.memory().read_bytes(address, size_of::<i16>()).ok()?.try_into().ok()?);
        let start: i64 = thread.memory().read(address + offset_of!(libc::flock, l_start) as u64).ok()?;
        match (i32::from(kind), start) {
            (libc::F_WRLCK, RESERVED_BYTE | WAL_WRITE_LOCK) => {
                self.writers.insert(thread.id);
                None
            }
            (libc::F_UNLCK, 0 | FIRST_WAL_READ_LOCK..=LAST_WAL_READ_LOCK) => Some(END),
            _ => None,
        }
    }
}
