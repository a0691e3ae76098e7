//! The system call at which a thread is stopped.

use std::os::fd::OwnedFd;
use std::rc::Rc;

use base::Time;
use rustix::fs::Stat;
use rustix::io::Errno;

use super::outcome::CallResult;
use crate::arch::{Registers, Request};
use crate::data::{FileOwner, ProgramId};
use crate::identity::{Credentials, Identities};
use crate::ids::{NodeIndex, OwnTid, Pid, ThreadId, Tid};
use crate::kernel::ptrace::Stop;
use crate::kernel::{FileId, Memory, PidFd, file_id, signals};
use crate::process::Processes;
use crate::scheduler::{CallProgress, PendingCall, Task, Watchdog};

/// A decoded call. Through it a handler reaches the calling thread, and nothing else.
pub(crate) struct Syscall {
    /// One of [`nr`](crate::arch::nr).
    pub number: i64,
    pub args: [u64; 6],
    pub thread: ThreadId,
    pub tid: Tid,
    pub own_tid: OwnTid,
    pub process: Pid,
    pub node: NodeIndex,
    pub program: ProgramId,
    /// The time of this dispatch.
    pub at: Time,
    /// See [`Processes::is_under_test`].
    pub is_under_test: bool,
    pub is_in_worker: bool,
    pub(super) registers: Registers,
    pub(super) watchdog: Rc<Watchdog>,
    pub(super) effects: CallEffects,
    pub(super) reads_file: bool,
    pub(super) needs_fingerprint: bool,
    pidfd: Option<Rc<PidFd>>,
    credentials: Option<Rc<Credentials>>,
    log: FileId,
    is_signalled: bool,
    seems_to_spin: bool,
    may_have_signalfd_event: bool,
}

/// What a handler has found out besides its outcome. The dispatcher passes it on to the parts.
pub(crate) struct CallEffects {
    pub pending: Option<PendingCall>,
    pub progress: CallProgress,
    /// The thread has exited, or a signal has stopped it, while the kernel executed the call.
    pub stop: Option<Stop>,
    /// The call has not returned, but has changed what others may wait for.
    pub is_activity: bool,
    pub found_no_signal: bool,
    pub unmodelled: Vec<String>,
}

impl Syscall {
    /// Takes over the task's pending call, if the thread has been at this call before.
    pub fn new(
        thread: ThreadId,
        task: &mut Task,
        processes: &Processes,
        identities: &Identities,
        watchdog: &Rc<Watchdog>,
        at: Time,
    ) -> Syscall {
        let thread = &processes[thread];
        assert!(thread.is_live(), "only a live thread makes calls");
        let process = processes.process(thread.process).expect("a process outlives its threads");
        let Request { number, args } = thread.request();
        Syscall {
            number,
            args,
            thread: thread.id,
            tid: thread.tid,
            own_tid: thread.own_tid,
            process: thread.process,
            node: thread.node,
            program: thread.program,
            at,
            is_under_test: processes.is_under_test(thread),
            is_in_worker: process.is_worker,
            registers: thread.registers,
            watchdog: Rc::clone(watchdog),
            effects: CallEffects {
                pending: task.take_pending_call(),
                progress: CallProgress::Made,
                stop: None,
                is_activity: false,
                found_no_signal: false,
                unmodelled: Vec::new(),
            },
            reads_file: false,
            needs_fingerprint: task.needs_fingerprints(),
            pidfd: thread.pidfd.clone(),
            credentials: identities.of(thread.id).cloned(),
            log: processes.program(thread.program).log,
            is_signalled: task.is_signalled(),
            seems_to_spin: task.seems_to_spin(),
            may_have_signalfd_event: process.has_signalfd && process.may_have_signal,
        }
    }

    pub fn into_effects(self) -> CallEffects {
        self.effects
    }

    pub fn request(&self) -> Request {
        Request::new(self.number, self.args)
    }

    pub fn memory(&self) -> Memory {
        Memory::of(self.tid)
    }

    /// Duplicates one of the thread's descriptors into the tracer.
    pub fn copy_fd(&self, fd: i32) -> Option<OwnedFd> {
        self.pidfd.as_ref()?.copy_fd(fd)
    }

    /// Set in a container.
    pub fn credentials(&self) -> Option<&Credentials> {
        self.credentials.as_deref()
    }

    /// In a container, the owner of the files that the call creates.
    pub fn owner(&self) -> Option<FileOwner> {
        self.credentials().map(Credentials::owner)
    }

    /// Whether a file is the log of the thread's program.
    pub fn is_log(&self, stat: &Stat) -> bool {
        file_id(stat) == self.log
    }

    /// Whether a signal may have become pending since the thread last ran.
    pub fn is_signalled(&self) -> bool {
        self.is_signalled
    }

    /// Whether the tracer must not poll the thread's descriptors. A signalfd reports the signals of
    /// whoever polls it, and an epoll instance would then drop it from its ready list.
    pub fn signalfd_may_be_ready(&mut self) -> bool {
        if self.may_have_signalfd_event && signals::pending(self.tid).is_empty() {
            self.may_have_signalfd_event = false;
            self.effects.found_no_signal = true;
        }
        self.may_have_signalfd_event
    }

    /// The call only reads a clock, yields or finds nothing. A thread that keeps doing so is preempted.
    pub fn note_idle(&mut self) {
        self.effects.progress = CallProgress::Idle;
    }

    /// Like [`note_idle`](Syscall::note_idle), unless `progresses` returns true. That costly test
    /// runs only once the thread seems to spin.
    pub fn note_idle_unless(&mut self, progresses: impl FnOnce(&mut Syscall) -> bool) {
        let has_progressed = self.seems_to_spin && progresses(self);
        self.effects.progress = if has_progressed { CallProgress::Made } else { CallProgress::Idle };
    }

    /// The call is idle, and no further evidence is needed that the thread spins.
    pub fn note_spinning(&mut self) {
        self.effects.progress = CallProgress::Spinning;
    }

    /// The call does not return yet, but has changed what others on its node may wait for.
    pub fn note_progress(&mut self) {
        self.effects.is_activity = true;
    }

    /// The call uses a feature without a model. The text completes "n1 used ...".
    pub fn note_unmodelled(&mut self, feature: impl Into<String>) {
        self.effects.unmodelled.push(feature.into());
    }

    /// Fails the call as a kernel without the feature does, and names the feature in the report.
    pub fn refuse(&mut self, feature: &str) -> CallResult {
        self.note_unmodelled(format!("{feature}, which fails with `ENOSYS`"));
        Err(Errno::NOSYS)
    }
}
