//! Keeps the latest intercepted system calls of each node, in a form like that of `strace`.

use std::collections::VecDeque;

use crate::arch::nr;
use crate::data::BusyThread;
use crate::ids::{NodeIndex, PerNode};
use crate::kernel::ThreadPath;
use crate::kernel::procfs::ThreadStatus;
use crate::process::Thread;
use crate::syscall::{Outcome, Syscall, buffers, total_length};

/// The calls that are kept for each node.
const MAX_CALLS: usize = 2000;
/// The bytes that are shown of what a call writes.
const MAX_SHOWN_BYTES: u64 = 96;

pub(crate) struct CallLog {
    is_recording: bool,
    calls: PerNode<VecDeque<String>>,
}

/// A call as it was before its handler ran.
pub(crate) struct CallDescription {
    node: NodeIndex,
    text: String,
    has_waited: bool,
}

impl CallLog {
    pub fn new(nodes: usize) -> CallLog {
        CallLog { is_recording: false, calls: PerNode::from_fn(nodes, |_| VecDeque::new()) }
    }

    pub fn start_recording(&mut self) {
        self.is_recording = true;
        self.calls.iter_mut().for_each(VecDeque::clear);
    }

    /// The oldest first.
    pub fn recent(&self, node: NodeIndex) -> Vec<String> {
        self.calls.get(node).into_iter().flatten().cloned().collect()
    }

    /// Describes a call, if it is to be recorded.
    pub fn describe(&self, call: &Syscall) -> Option<CallDescription> {
        let is_noise =
            matches!(call.number, nr::SYS_clock_gettime | nr::SYS_gettimeofday | nr::SYS_time | nr::SYS_sched_yield);
        if !self.is_recording || is_noise {
            return None;
        }
        let text =
            format!("{:.6} [{}] {}({})", call.at.seconds(), call.own_tid, call.request().name(), arguments(call));
        Some(CallDescription { node: call.node, text, has_waited: call.has_waited() })
    }

    /// Records a call, unless it only goes on waiting.
    pub fn record(&mut self, call: CallDescription, outcome: &Outcome) {
        if call.has_waited && !outcome.returns() {
            return;
        }
        let log = &mut self.calls[call.node];
        if log.len() == MAX_CALLS {
            log.pop_front();
        }
        log.push_back(format!("{}{outcome}", call.text));
    }
}

/// Describes threads, those with the most system calls first.
pub(crate) fn busiest<'a>(threads: impl Iterator<Item = &'a Thread>) -> Vec<BusyThread> {
    let describe = |thread: &Thread| BusyThread {
        node: thread.node.into(),
        name: ThreadStatus::read(thread.tid).field("Name").unwrap_or_default().into(),
        id: thread.own_tid.into(),
        calls: thread.calls,
        last_call: thread.request().name(),
    };
    let mut threads: Vec<BusyThread> = threads.map(describe).collect();
    threads.sort_by_key(|thread| std::cmp::Reverse(thread.calls));
    threads
}

/// The descriptors, paths and data among the arguments.
fn arguments(call: &Syscall) -> String {
    let [first, second, third, fourth, ..] = call.args;
    let quoted = |bytes: Result<Vec<u8>, _>| format!("\"{}\"", bytes.unwrap_or_default().escape_ascii());
    let path = |address| quoted(call.memory().read_text(address));
    let descriptor = || {
        let target = ThreadPath::of_descriptor(call.tid, first as i64).map(|it| it.path).unwrap_or_default();
        format!("{}<{}>", first as i32, target.as_os_str().as_encoded_bytes().escape_ascii())
    };
    match call.number {
        nr::SYS_write
        | nr::SYS_writev
        | nr::SYS_pwrite64
        | nr::SYS_pwritev
        | nr::SYS_pwritev2
        | nr::SYS_sendto
        | nr::SYS_sendmsg => {
            let buffers = buffers(call);
            let shown = buffers.first().copied().unwrap_or_default();
            let data = quoted(call.memory().read_bytes(shown.address, shown.length.min(MAX_SHOWN_BYTES) as usize));
            let total = total_length(&buffers);
            format!("{}, {data}, {total}", descriptor())
        }
        nr::SYS_read
        | nr::SYS_readv
        | nr::SYS_pread64
        | nr::SYS_recvfrom
        | nr::SYS_recvmsg
        | nr::SYS_fsync
        | nr::SYS_fdatasync
        | nr::SYS_fallocate
        | nr::SYS_accept
        | nr::SYS_accept4
        | nr::SYS_connect
        | nr::SYS_shutdown
        | nr::SYS_fstat
        | nr::SYS_getdents64
        | nr::SYS_flock => descriptor(),
        nr::SYS_ftruncate => format!("{}, {second}", descriptor()),
        nr::SYS_open
        | nr::SYS_creat
        | nr::SYS_unlink
        | nr::SYS_rmdir
        | nr::SYS_mkdir
        | nr::SYS_stat
        | nr::SYS_lstat
        | nr::SYS_truncate
        | nr::SYS_execve => path(first),
        nr::SYS_openat | nr::SYS_unlinkat | nr::SYS_mkdirat | nr::SYS_newfstatat | nr::SYS_statx => path(second),
        nr::SYS_rename | nr::SYS_link | nr::SYS_symlink => format!("{}, {}", path(first), path(second)),
        nr::SYS_symlinkat => format!("{}, {}", path(first), path(third)),
        nr::SYS_renameat | nr::SYS_renameat2 | nr::SYS_linkat => format!("{}, {}", path(second), path(fourth)),
        _ => String::new(),
    }
}
