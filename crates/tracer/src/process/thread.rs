//! The tracer's records of traced threads and processes.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::rc::Rc;

use crate::disk::AioContext;
use crate::identity::credentials::Credentials;
use crate::inspect::functions::CodeMapping;
use crate::inspect::observer::CallBreakpoint;
use crate::kernel::{self, Registers};
use crate::syscall::waiting::{PendingCall, WakeOn};

/// The time of an event that never happens.
pub const NEVER: i64 = i64::MAX;

/// The scheduling state of a thread. Every thread but the running one is in a ptrace stop.
pub enum ThreadState {
    /// It is running, or in the run queue.
    Ready,
    /// It is stopped before a system call that would block. A signal can end the wait.
    Blocked(WakeOn),
    /// It waits for the disk, which no signal interrupts. Its call then returns this value.
    Disk(i64),
    /// It is not scheduled until its due time.
    Preempted,
    /// A signal has stopped its process.
    Stopped,
    /// It waits in `vfork` until the child execs or exits.
    Vfork,
    /// It never runs again: process 1 above a program, or a main thread that exited before the rest.
    Parked,
    /// It has been reaped, and its slot is free.
    Dead,
}

pub struct Thread {
    /// Its id in our pid namespace, and in its own.
    pub tid: i32,
    pub own_tid: i32,
    /// The id of its process in our namespace.
    pub process: i32,
    /// A pidfd through which its descriptors are copied.
    pub pidfd: Option<Rc<OwnedFd>>,
    pub node: usize,
    /// The index of the program that it descends from.
    pub root: usize,
    pub state: ThreadState,
    /// The true time at which the state ends by itself.
    pub due: i64,
    /// The registers at the entry of its latest system call.
    pub registers: Registers,
    /// It is stopped at a call that must be dispatched before it is resumed.
    pub at_call: bool,
    /// The progress of a call that has blocked and not yet returned.
    pub pending: Option<PendingCall>,
    pub breakpoint: CallBreakpoint,
    /// The function at which it was held. It passes that breakpoint next time.
    pub held_at: Option<u64>,
    /// A signal may have become pending since it last ran.
    pub signalled: bool,
    /// The signal that is delivered when it is resumed, or 0.
    pub signal: i32,
    /// The thread that waits in `vfork` for this one, or 0.
    pub vfork_parent: i32,
    /// The stops that are left of its time slice.
    pub slice: u32,
    /// Consecutive calls that only polled, yielded or read a clock.
    pub idle_calls: u32,
    /// Consecutive interruptions by the watchdog, and consecutive signals, without a call between.
    pub interruptions: u32,
    pub signals_in_a_row: u32,
    /// Its virtual CPU time.
    pub cpu_ns: i64,
    /// Set in a container.
    pub credentials: Option<Rc<Credentials>>,
}

impl Thread {
    /// A runnable thread that has made no call yet.
    pub fn new(tid: i32, own_tid: i32, process: i32, node: usize, root: usize) -> Thread {
        Thread {
            tid,
            own_tid,
            process,
            pidfd: None,
            node,
            root,
            state: ThreadState::Ready,
            due: NEVER,
            // SAFETY: registers are plain numbers.
            registers: unsafe { std::mem::zeroed() },
            at_call: false,
            pending: None,
            breakpoint: CallBreakpoint::None,
            held_at: None,
            signalled: false,
            signal: 0,
            vfork_parent: 0,
            slice: 0,
            idle_calls: 0,
            interruptions: 0,
            signals_in_a_row: 0,
            cpu_ns: 0,
            credentials: None,
        }
    }

    pub fn is_ready(&self) -> bool {
        matches!(self.state, ThreadState::Ready)
    }

    pub fn is_dead(&self) -> bool {
        matches!(self.state, ThreadState::Dead)
    }

    /// Whether it may run again.
    pub fn is_live(&self) -> bool {
        !matches!(self.state, ThreadState::Dead | ThreadState::Parked)
    }

    /// The number of its latest system call.
    pub fn call(&self) -> i64 {
        self.registers.orig_rax as i64
    }

    /// The arguments of that call.
    pub fn arguments(&self) -> [u64; 6] {
        let Registers { rdi, rsi, rdx, r10, r8, r9, .. } = self.registers;
        [rdi, rsi, rdx, r10, r8, r9]
    }

    /// Duplicates one of its descriptors into the tracer.
    pub fn copy_fd(&self, fd: i32) -> Option<OwnedFd> {
        kernel::copy_fd(self.pidfd.as_deref()?, fd)
    }
}

/// What the threads of a process share.
#[derive(Default)]
pub struct Process {
    /// Its id in its own pid namespace.
    pub own_pid: i32,
    /// The process that forked it, or 0.
    pub parent: i32,
    /// It has created or inherited a signalfd.
    pub has_signalfd: bool,
    /// A signal may be pending, so that a signalfd may be readable.
    pub may_have_signal: bool,
    /// The true time at which it was forked.
    pub started: i64,
    /// The virtual CPU time of its threads that have exited.
    pub exited_cpu_ns: i64,
    /// Its contexts of native AIO, by id.
    pub aio_contexts: BTreeMap<u64, AioContext>,
    /// The code that it had mapped when that was last looked at.
    pub code: Vec<CodeMapping>,
    /// Whether `code` and the breakpoints in it are up to date.
    pub has_breakpoints: bool,
}
