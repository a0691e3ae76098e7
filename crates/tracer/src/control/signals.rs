//! Wakes the blocked threads that a signal may reach. The kernel queues and delivers the signal,
//! and decides whether the call restarts, so a needless wake-up is harmless.

use rustix::process::{Pid, getpgid};

use crate::kernel;
use crate::process::thread::{NEVER, Thread, ThreadState};
use crate::syscall::execution::{CallResult, Outcome, with_argument};
use crate::syscall::waiting::WakeOn;
use crate::world::World;
use crate::{Crash, Exit};

/// The signals whose default action leaves the process alive.
const NOT_FATAL: [i32; 8] = [
    libc::SIGCHLD,
    libc::SIGURG,
    libc::SIGWINCH,
    libc::SIGCONT,
    libc::SIGSTOP,
    libc::SIGTSTP,
    libc::SIGTTIN,
    libc::SIGTTOU,
];

/// The signals that only a programming error causes. A full disk can cause `SIGBUS`.
const CRASH_SIGNALS: [(i32, &str); 3] = [
    (libc::SIGSEGV, "a segmentation fault"),
    (libc::SIGILL, "an illegal instruction"),
    (libc::SIGFPE, "an arithmetic error"),
];

/// After this many signals without a call, the handler is assumed to loop on a fault.
const MAX_SIGNALS_IN_A_ROW: u32 = 1_000;

impl World {
    /// `kill`, `tgkill` and the other calls that send a signal.
    pub(crate) fn send_signal(&mut self, index: usize) -> CallResult {
        let thread = &self.threads[index];
        let (root, [first, second, third]) = (thread.root, [0, 1, 2].map(|at| thread.arguments()[at] as i32));
        let (target, signal, to_thread) = match thread.call() {
            libc::SYS_tgkill | libc::SYS_rt_tgsigqueueinfo => (second, third, true),
            libc::SYS_tkill => (first, second, true),
            libc::SYS_pidfd_send_signal => (-1, second, false),
            _ => (first, second, false),
        };
        if !(1..=64).contains(&signal) {
            return Ok(Outcome::Run);
        }
        if let Some(program) =
            self.program_below_init(root).filter(|_| target == 1 && !to_thread && signal != libc::SIGKILL)
        {
            let call = with_argument(thread.registers, 0, crate::spawn::container::PID_BELOW_INIT.into());
            self.signal_process(program, signal);
            return Ok(self.execute_as(index, &call).into());
        }
        let target_thread = self.find_own(root, target);
        if signal == libc::SIGKILL {
            // The kernel would spare the program, which may be process 1 of its namespace.
            let (program, group) = (self.roots[root].process, |pid| getpgid(Pid::from_raw(pid)));
            let hits_program = target_thread.is_some_and(|it| self.threads[it].process == program)
                || target == 0 && group(thread.process) == group(program);
            if hits_program && !self.is_container_init(root, program) {
                self.program_exited(root, Exit::Signal(signal));
                return Ok(Outcome::Suspended);
            }
            let result = self.execute(index);
            self.reap_killed(root);
            return Ok(result.into());
        }
        match target_thread {
            Some(target) if to_thread => self.signal_thread(target, signal),
            Some(target) => self.signal_process(self.threads[target].process, signal),
            None => self.processes_beside(root).into_iter().for_each(|process| self.signal_process(process, signal)),
        }
        Ok(Outcome::Run)
    }

    /// A signal for one thread is pending, or will be before another thread runs.
    pub(crate) fn signal_thread(&mut self, index: usize, signal: i32) {
        self.notify_process(self.threads[index].process, signal);
        if !kernel::blocks(self.threads[index].tid, signal) {
            self.interrupt_wait(index);
        }
    }

    /// A signal for a process is pending. As on Linux, its main thread is preferred.
    pub(crate) fn signal_process(&mut self, process: i32, signal: i32) {
        self.notify_process(process, signal);
        let mut threads = self.threads_of(process);
        threads.sort_by_key(|index| self.threads[*index].own_tid);
        let accepts_signal =
            |index: &usize| self.threads[*index].is_live() && !kernel::blocks(self.threads[*index].tid, signal);
        if let Some(index) = threads.into_iter().find(accepts_signal) {
            self.interrupt_wait(index);
            // The signal goes to the first thread that runs.
            self.run_next(index);
        }
    }

    /// Wakes the calls that notice blocked signals too, and continues a stopped process.
    pub(crate) fn notify_process(&mut self, process: i32, signal: i32) {
        let Some(state) = self.processes.get_mut(&process) else { return };
        state.may_have_signal = true;
        let (has_signalfd, parent) = (state.has_signalfd, state.parent);
        let mut continues = false;
        for index in self.threads_of(process) {
            let thread = &mut self.threads[index];
            let notices = match thread.state {
                ThreadState::Stopped => signal == libc::SIGCONT,
                ThreadState::Blocked(WakeOn::AnySignal) => true,
                ThreadState::Blocked(WakeOn::Descriptors(_) | WakeOn::Activity(_)) => {
                    has_signalfd || thread.pending.as_ref().is_some_and(|pending| pending.sees_blocked_signals)
                }
                _ => false,
            };
            if notices {
                continues |= matches!(thread.state, ThreadState::Stopped);
                thread.pending.iter_mut().for_each(|pending| pending.would_block = false);
                self.wake(index);
            }
        }
        if continues {
            self.signal_process(parent, libc::SIGCHLD);
        }
    }

    fn interrupt_wait(&mut self, index: usize) {
        self.threads[index].signalled = true;
        if matches!(self.threads[index].state, ThreadState::Blocked(_)) {
            self.wake(index);
        }
    }

    /// Whether the tracer must not poll the thread's descriptors. A signalfd reports the signals of
    /// whoever polls it, and an epoll instance would then drop it from its ready list.
    pub(crate) fn signalfd_may_be_ready(&mut self, index: usize) -> bool {
        let thread = &self.threads[index];
        let Some(process) = self.processes.get_mut(&thread.process) else { return false };
        if process.has_signalfd && process.may_have_signal {
            process.may_have_signal = !kernel::pending_signals(thread.tid).is_empty();
        }
        process.has_signalfd && process.may_have_signal
    }

    /// A thread has stopped because a signal is about to be delivered to it.
    pub(crate) fn deliver_signal(&mut self, index: usize, signal: i32) {
        let thread = &self.threads[index];
        let Thread { tid, root, process, node, .. } = *thread;
        let is_in_sets = |sets: &[&str]| {
            let status = kernel::status(tid);
            let set = |name: &&str| u64::from_str_radix(kernel::status_field(&status, name)?, 16).ok();
            sets.iter().filter_map(set).any(|set| set >> (signal - 1) & 1 == 1)
        };
        if let Some(&(_, cause)) = CRASH_SIGNALS.iter().find(|(it, _)| *it == signal && !is_in_sets(&["SigCgt"])) {
            let program = std::fs::read_to_string(format!("/proc/{process}/comm")).unwrap_or_default();
            // Only the first of a node is reported, and a program may crash in a loop.
            let stack = if self.crashes.iter().any(|it| it.node == node) { Vec::new() } else { self.stack(tid) };
            self.crashes.push(Crash { at: self.now(), node, program: program.trim().into(), cause, stack });
        } else if [libc::SIGABRT, libc::SIGBUS].contains(&signal)
            && self.roots[root].abort_stack.is_empty()
            && !is_in_sets(&["SigCgt", "SigIgn"])
        {
            self.roots[root].abort_stack = self.stack(tid);
        }
        // The kernel spares process 1 of a namespace, so that `abort` would never end.
        if process == self.roots[root].process && !NOT_FATAL.contains(&signal) && !is_in_sets(&["SigCgt", "SigIgn"]) {
            let is_crash =
                CRASH_SIGNALS.iter().any(|(it, _)| *it == signal) || [libc::SIGABRT, libc::SIGBUS].contains(&signal);
            if is_crash || !self.is_container_init(root, process) {
                self.program_exited(root, Exit::Signal(signal));
            }
            return;
        }
        // A handler ends the call. If it is restarted afterwards, that is a new call.
        if let Some(pending) = self.threads[index].pending.take_if(|_| is_in_sets(&["SigCgt"]))
            && pending.transferred > 0
        {
            self.set_result(index, pending.transferred as i64);
        }
        let thread = &mut self.threads[index];
        thread.signal = signal;
        thread.signals_in_a_row += 1;
        if thread.signals_in_a_row > MAX_SIGNALS_IN_A_ROW {
            self.preempt(index, 10_000_000);
        }
    }

    /// A signal has stopped a thread. The parent learns of that when all threads have stopped, so
    /// the others are interrupted too.
    pub(crate) fn process_stopped(&mut self, index: usize) {
        let process = self.threads[index].process;
        self.suspend(index, ThreadState::Stopped, NEVER);
        self.threads_of(process).into_iter().for_each(|other| self.interrupt_wait(other));
        self.signal_process(self.processes.get(&process).map_or(0, |process| process.parent), libc::SIGCHLD);
    }
}
