//! Makes it free for a program of this machine to look files up. How often it does so depends on the
//! caller's `PATH` and working folder, which must move neither the clock nor the end of a time slice.

use crate::arch::nr::*;

const LOOKUPS: [i64; 9] =
    [SYS_stat, SYS_lstat, SYS_fstat, SYS_newfstatat, SYS_statx, SYS_open, SYS_openat, SYS_getdents64, SYS_execve];

/// Further lookups take time, or a loop that waits for a file would stop the clock.
const MAX_FREE_IN_A_ROW: u32 = 10_000;

/// The lookups of one thread since its last other call.
#[derive(Default)]
pub(crate) struct FreeLookups {
    in_a_row: u32,
}

impl FreeLookups {
    pub fn note_call(&mut self, number: i64) {
        self.in_a_row = if LOOKUPS.contains(&number) { self.in_a_row.saturating_add(1) } else { 0 };
    }

    /// Whether the latest call is free.
    pub fn covers_call(&self) -> bool {
        (1..=MAX_FREE_IN_A_ROW).contains(&self.in_a_row)
    }
}
