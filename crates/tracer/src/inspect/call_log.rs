//! Keeps the latest intercepted system calls of each node, in a form like that of `strace`.

use std::collections::VecDeque;

use crate::BusyThread;
use crate::disk::ThreadPath;
use crate::kernel;
use crate::process::thread::Thread;
use crate::syscall::execution::Outcome;
use crate::syscall::transfer::{buffers, total_length};
use crate::world::World;
use crate::world::run::SYSCALL_COST_NS;

/// The calls that are kept for each node.
const MAX_CALLS: usize = 2000;
/// The bytes that are shown of what a call writes.
const MAX_SHOWN_BYTES: u64 = 96;

impl World {
    /// Keeps the latest calls of each node from now on. That slows the run, and does not change it.
    pub fn record_calls(&mut self) {
        self.call_logs = vec![VecDeque::new(); self.nodes.len()];
    }

    /// The recorded calls of a node, the oldest first: time, thread, call and result.
    pub fn recent_calls(&self, node: usize) -> Vec<String> {
        self.call_logs.get(node).into_iter().flatten().cloned().collect()
    }

    /// The live threads of the nodes, those with the most system calls first.
    pub fn busiest_threads(&self) -> Vec<BusyThread> {
        let describe = |thread: &Thread| BusyThread {
            node: thread.node,
            name: kernel::status_field(&kernel::status(thread.tid), "Name").unwrap_or_default().into(),
            id: thread.own_tid,
            calls: (thread.cpu_ns / SYSCALL_COST_NS) as u64,
            last_call: call_name(thread),
        };
        let live = self.threads.iter().filter(|thread| thread.is_live() && thread.node != self.client_node());
        let mut threads: Vec<BusyThread> = live.map(describe).collect();
        threads.sort_by_key(|thread| std::cmp::Reverse(thread.calls));
        threads
    }

    /// Describes the call at which a thread is stopped, if it is to be recorded.
    pub(crate) fn describe_call(&self, index: usize) -> Option<String> {
        let thread = &self.threads[index];
        let is_noise = matches!(
            thread.call(),
            libc::SYS_clock_gettime | libc::SYS_gettimeofday | libc::SYS_time | libc::SYS_sched_yield
        );
        if self.call_logs.is_empty() || is_noise {
            return None;
        }
        Some(format!("{:.6} [{}] {}({})", self.now().seconds(), thread.own_tid, call_name(thread), arguments(thread)))
    }

    /// Records a described call. The result is known only if the tracer has decided or seen it.
    pub(crate) fn log_call(&mut self, node: usize, call: String, outcome: Outcome) {
        let log = &mut self.call_logs[node];
        if log.len() == MAX_CALLS {
            log.pop_front();
        }
        log.push_back(match outcome {
            Outcome::Return(errno @ -4095..0) => {
                format!("{call} = -1 {}", ::syscalls::Errno::new(-errno as i32).name().unwrap_or_default())
            }
            Outcome::Return(value) => format!("{call} = {value}"),
            Outcome::Suspended => format!("{call} ..."),
            Outcome::Run => call,
        });
    }
}

fn call_name(thread: &Thread) -> &'static str {
    ::syscalls::Sysno::new(thread.call() as usize).map_or("unknown", |call| call.name())
}

/// The descriptors, paths and data among the arguments.
fn arguments(thread: &Thread) -> String {
    let (tid, [first, second, _, fourth, ..]) = (thread.tid, thread.arguments());
    let quoted = |bytes: Option<Vec<u8>>| format!("\"{}\"", bytes.unwrap_or_default().escape_ascii());
    let path = |address| quoted(kernel::read_text(tid, address));
    let descriptor = || {
        let target = ThreadPath::of_descriptor(tid, first as i64).map(|it| it.path).unwrap_or_default();
        format!("{}<{}>", first as i32, target.as_os_str().as_encoded_bytes().escape_ascii())
    };
    match thread.call() {
        libc::SYS_write
        | libc::SYS_writev
        | libc::SYS_pwrite64
        | libc::SYS_pwritev
        | libc::SYS_pwritev2
        | libc::SYS_sendto
        | libc::SYS_sendmsg => {
            let buffers = buffers(thread);
            let (address, length) = buffers.first().copied().unwrap_or_default();
            let data = quoted(kernel::read_bytes(tid, address, length.min(MAX_SHOWN_BYTES) as usize));
            let total = total_length(&buffers);
            format!("{}, {data}, {total}", descriptor())
        }
        libc::SYS_read
        | libc::SYS_readv
        | libc::SYS_pread64
        | libc::SYS_recvfrom
        | libc::SYS_recvmsg
        | libc::SYS_fsync
        | libc::SYS_fdatasync
        | libc::SYS_fallocate
        | libc::SYS_accept
        | libc::SYS_accept4
        | libc::SYS_connect
        | libc::SYS_shutdown
        | libc::SYS_fstat
        | libc::SYS_getdents64
        | libc::SYS_flock => descriptor(),
        libc::SYS_ftruncate => format!("{}, {second}", descriptor()),
        libc::SYS_open
        | libc::SYS_creat
        | libc::SYS_unlink
        | libc::SYS_rmdir
        | libc::SYS_mkdir
        | libc::SYS_stat
        | libc::SYS_lstat
        | libc::SYS_truncate
        | libc::SYS_execve => path(first),
        libc::SYS_openat | libc::SYS_unlinkat | libc::SYS_mkdirat | libc::SYS_newfstatat | libc::SYS_statx => {
            path(second)
        }
        libc::SYS_rename | libc::SYS_link | libc::SYS_symlink => format!("{}, {}", path(first), path(second)),
        libc::SYS_renameat | libc::SYS_renameat2 | libc::SYS_linkat => format!("{}, {}", path(second), path(fourth)),
        _ => String::new(),
    }
}
