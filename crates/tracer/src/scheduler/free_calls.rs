//! The calls that move neither the clock nor the end of a time slice.
//!
//! How often a program of this machine looks files up depends on the caller's `PATH` and working
//! folder, which must not change a run. Lookups in the nodes' data do take time, so that threads
//! can race between them.

use crate::arch::{Request, nr};
use crate::data::HOME;
use crate::kernel::{CWD, ThreadPath};
use crate::process::{Processes, Thread};

/// These stop only to get their virtual owners, and cost what a call without a stop does.
const FREE_IN_CONTAINERS: [i64; 9] = [
    nr::SYS_semget,
    nr::SYS_semctl,
    nr::SYS_shmget,
    nr::SYS_shmctl,
    nr::SYS_shmat,
    nr::SYS_msgget,
    nr::SYS_msgctl,
    nr::SYS_mq_open,
    nr::SYS_mq_unlink,
];

/// Further calls take time, or a loop that waits for a file would stop the clock.
const MAX_FREE_IN_A_ROW: u32 = 10_000;

/// The free calls of one thread since its last other call.
#[derive(Default)]
pub(crate) struct FreeCalls {
    in_a_row: u32,
}

impl FreeCalls {
    pub fn note_call_in_container(&mut self, thread: &Thread) {
        self.count(FREE_IN_CONTAINERS.contains(&thread.request().number));
    }

    pub fn note_call_on_host(&mut self, thread: &Thread, processes: &Processes) {
        let Request { number, args: [first, second, third, ..] } = thread.request();
        let is_free_lookup = |directory: u64, path: u64, flags: u64| {
            let writes = flags as i32 & (libc::O_ACCMODE | libc::O_CREAT) != 0;
            let is_write_of_node = writes && processes.is_under_test(thread);
            !is_write_of_node && !ThreadPath::read(thread.tid, directory, path).is_some_and(is_in_data_folder)
        };
        self.count(match number {
            nr::SYS_fstat | nr::SYS_getdents64 | nr::SYS_execve | nr::SYS_getgroups => true,
            nr::SYS_getrlimit | nr::SYS_setrlimit | nr::SYS_prlimit64 => true,
            nr::SYS_stat | nr::SYS_lstat => is_free_lookup(CWD, first, 0),
            nr::SYS_newfstatat | nr::SYS_statx => is_free_lookup(first, second, 0),
            nr::SYS_open => is_free_lookup(CWD, first, second),
            nr::SYS_openat => is_free_lookup(first, second, third),
            _ => false,
        });
    }

    /// Whether the latest call is free.
    pub fn covers_call(&self) -> bool {
        (1..=MAX_FREE_IN_A_ROW).contains(&self.in_a_row)
    }

    fn count(&mut self, is_free: bool) {
        self.in_a_row = if is_free { self.in_a_row.saturating_add(1) } else { 0 };
    }
}

/// Whether a path is in `nodes/NAME/data`.
fn is_in_data_folder(path: ThreadPath) -> bool {
    let Some(path) = path.without_descriptor() else { return false };
    let Ok(in_run) = path.strip_prefix(HOME) else { return false };
    in_run.starts_with("nodes") && in_run.iter().nth(2).is_some_and(|name| name == "data")
}
