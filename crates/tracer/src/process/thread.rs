//! The records of traced threads and processes.

use std::rc::Rc;

use super::limits::ResourceLimits;
use crate::arch::{Registers, Request};
use crate::data::ProgramId;
use crate::ids::{NodeIndex, OwnTid, Pid, ThreadId, Tid};
use crate::kernel::{Memory, PidFd};

/// The virtual time that an intercepted system call takes. Computation takes none.
pub(crate) const SYSCALL_COST_NS: i64 = 1_000;

pub(crate) const SHELLS: [&str; 5] = ["sh", "dash", "bash", "busybox", "zsh"];

pub(crate) struct Thread {
    pub id: ThreadId,
    pub tid: Tid,
    pub own_tid: OwnTid,
    pub process: Pid,
    pub node: NodeIndex,
    pub program: ProgramId,
    /// Its descriptors are copied through this.
    pub pidfd: Option<Rc<PidFd>>,
    /// The registers at the entry of its latest system call.
    pub registers: Registers,
    /// Its intercepted system calls so far.
    pub calls: u64,
    /// The number of the latest among all calls of its node.
    pub last_call: u64,
    pub(super) life: Life,
    /// The thread that waits in `vfork` for this one.
    pub(super) vfork_parent: Option<Tid>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Life {
    Live,
    /// It never runs again: process 1 above a program, or a main thread that exited before the rest.
    Parked,
    /// Its slot is free.
    Reaped,
}

impl Thread {
    /// Whether it may run again.
    pub fn is_live(&self) -> bool {
        self.life == Life::Live
    }

    pub fn is_main(&self) -> bool {
        self.tid == Tid::from(self.process)
    }

    /// Whether it has an id in its program's pid namespace.
    pub(super) fn is_visible(&self) -> bool {
        self.own_tid > OwnTid(0)
    }

    pub fn memory(&self) -> Memory {
        Memory::of(self.tid)
    }

    /// Its virtual CPU time.
    pub fn cpu_ns(&self) -> i64 {
        self.calls as i64 * SYSCALL_COST_NS
    }

    /// Its latest system call.
    pub fn request(&self) -> Request {
        self.registers.request()
    }

    /// Sets the result of its call, and restores any argument that was altered. Works before the
    /// call, which is then skipped, and after it.
    pub fn set_result(&self, value: i64) {
        self.registers.without_call().with_result(value).write(self.tid);
    }
}

impl std::fmt::Display for Thread {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} program {} thread {}", self.node, self.program.0, self.own_tid)
    }
}

/// What the threads of a process share.
pub(crate) struct Process {
    pub own_pid: OwnTid,
    /// The process that forked it, unless the tracer did.
    pub parent: Option<Pid>,
    /// Its parent is a program, and no shell. A shell's child is usually the server itself.
    pub is_worker: bool,
    /// `None` if it has inherited ours.
    pub limits: Option<ResourceLimits>,
    /// The true time at which it was forked.
    pub started: i64,
    /// It has created or inherited a signalfd.
    pub has_signalfd: bool,
    /// A signal may be pending, so that a signalfd may be readable.
    pub may_have_signal: bool,
    /// The virtual CPU time of its threads that have exited.
    pub(super) exited_cpu_ns: i64,
}
