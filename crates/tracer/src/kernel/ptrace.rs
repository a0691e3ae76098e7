//! Stops, resumes and waits for traced threads, see ptrace(2).

use std::ffi::c_void;
use std::io;

use crate::data::Exit;
use crate::ids::Tid;

/// Why a thread that ran has come to a halt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// It is at the entry of a call that the seccomp filter intercepts.
    CallEntry,
    /// Its call has returned, after [`finish_call`].
    CallExit,
    /// It has created a thread or a process.
    Cloned { is_vfork: bool },
    /// It has executed a new program.
    Exec,
    /// This signal is about to be delivered to it.
    Signal(i32),
    /// A signal such as `SIGSTOP` has stopped its process.
    JobControl,
    /// The tracer has [interrupted](interrupt) it.
    Interrupt,
    /// It has ended. How is known if it could be reaped.
    Exited(Option<Exit>),
}

impl Stop {
    fn from_status(status: i32) -> Stop {
        if libc::WIFEXITED(status) {
            return Stop::Exited(Some(Exit::Code(libc::WEXITSTATUS(status))));
        }
        if !libc::WIFSTOPPED(status) {
            return Stop::Exited(Some(Exit::Signal(libc::WTERMSIG(status))));
        }
        let signal = libc::WSTOPSIG(status);
        let event = status >> 16;
        match event {
            libc::PTRACE_EVENT_SECCOMP => Stop::CallEntry,
            libc::PTRACE_EVENT_CLONE | libc::PTRACE_EVENT_FORK => Stop::Cloned { is_vfork: false },
            libc::PTRACE_EVENT_VFORK => Stop::Cloned { is_vfork: true },
            libc::PTRACE_EVENT_EXEC => Stop::Exec,
            libc::PTRACE_EVENT_STOP if signal == libc::SIGTRAP => Stop::Interrupt,
            libc::PTRACE_EVENT_STOP => Stop::JobControl,
            _ if signal == CALL_TRAP => Stop::CallExit,
            _ => Stop::Signal(signal),
        }
    }
}

/// How `PTRACE_O_TRACESYSGOOD` marks a stop at a call.
const CALL_TRAP: i32 = libc::SIGTRAP | 0x80;

/// The events that stop a traced thread besides signals: the calls in the seccomp filter, and
/// `clone`, `fork` and `exec`.
const PTRACE_OPTIONS: i32 = libc::PTRACE_O_TRACESECCOMP
    | libc::PTRACE_O_TRACECLONE
    | libc::PTRACE_O_TRACEFORK
    | libc::PTRACE_O_TRACEVFORK
    | libc::PTRACE_O_TRACEEXEC
    | libc::PTRACE_O_TRACESYSGOOD
    | libc::PTRACE_O_EXITKILL;

/// Attaches to a child as its tracer. The child is killed when the tracer exits.
pub(crate) fn seize(tid: Tid) -> io::Result<()> {
    let seized = trace(libc::PTRACE_SEIZE, tid, 0, PTRACE_OPTIONS as usize) && trace(libc::PTRACE_INTERRUPT, tid, 0, 0);
    if seized { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Resumes a thread, and delivers the signal at which it has stopped, if one is given.
pub(crate) fn resume(tid: Tid, signal: Option<i32>) {
    trace(libc::PTRACE_CONT, tid, 0, signal.unwrap_or(0) as usize);
}

/// Resumes a thread until its system call returns.
pub(crate) fn finish_call(tid: Tid) {
    trace(libc::PTRACE_SYSCALL, tid, 0, 0);
}

/// Resumes a thread for one instruction.
pub(crate) fn single_step(tid: Tid) {
    trace(libc::PTRACE_SINGLESTEP, tid, 0, 0);
}

/// Stops a thread wherever it is.
pub(crate) fn interrupt(tid: Tid) {
    trace(libc::PTRACE_INTERRUPT, tid, 0, 0);
}

/// The thread that was created at a [`Stop::Cloned`].
pub(crate) fn new_thread(creator: Tid) -> Tid {
    let mut message: libc::c_ulong = 0;
    // SAFETY: the kernel writes one word to `message`, which lives on.
    unsafe { libc::ptrace(libc::PTRACE_GETEVENTMSG, i32::from(creator), 0, &raw mut message) };
    Tid(message as i32)
}

/// Writes whole words into a program's memory, even into read-only pages.
pub(crate) fn poke(tid: Tid, address: u64, bytes: &[u8]) {
    let (words, rest) = bytes.as_chunks();
    assert!(rest.is_empty(), "only whole words can be written");
    for (index, word) in words.iter().enumerate() {
        trace(libc::PTRACE_POKEDATA, tid, address as usize + index * word.len(), usize::from_ne_bytes(*word));
    }
}

/// Waits for a thread that is sure to stop or exit soon.
pub(crate) fn wait(tid: Tid) -> Stop {
    loop {
        if let Some(stop) = wait_interruptibly(tid) {
            return stop;
        }
    }
}

/// Waits for a thread to stop or exit. `None` if a signal to the tracer comes first.
pub(crate) fn wait_interruptibly(tid: Tid) -> Option<Stop> {
    waitpid(tid, 0)
}

/// The stop or exit of a thread, if it has happened already.
pub(crate) fn try_wait(tid: Tid) -> Option<Stop> {
    waitpid(tid, libc::WNOHANG)
}

fn waitpid(tid: Tid, options: i32) -> Option<Stop> {
    let mut status = 0;
    // SAFETY: the kernel writes one number to `status`, which lives on.
    match unsafe { libc::waitpid(tid.into(), &raw mut status, libc::__WALL | options) } {
        0 => None,
        1.. => Some(Stop::from_status(status)),
        _ if io::Error::last_os_error().raw_os_error() == Some(libc::EINTR) => None,
        _ => Some(Stop::Exited(None)),
    }
}

fn trace(request: libc::c_uint, tid: Tid, address: usize, data: usize) -> bool {
    // SAFETY: every request used here takes its arguments by value.
    unsafe { libc::ptrace(request, i32::from(tid), address as *mut c_void, data as *mut c_void) >= 0 }
}
