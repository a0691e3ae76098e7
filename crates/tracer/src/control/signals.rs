//! Wakes the blocked threads that a signal may reach. The kernel queues and delivers the signal,
//! and decides whether the call restarts, so a needless wake-up is harmless.

use crate::data::Exit;
use crate::ids::{Pid, ThreadId};
use crate::kernel::procfs::ThreadStatus;
use crate::kernel::signals::blocks;
use crate::process::{Processes, Thread};
use crate::scheduler::{Scheduler, ThreadState};
use crate::time::NEVER;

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

/// The signals that end even process 1 of a container.
const CRASHES: [i32; 6] = [libc::SIGSEGV, libc::SIGILL, libc::SIGTRAP, libc::SIGFPE, libc::SIGABRT, libc::SIGBUS];

/// A signal for one thread is pending, or will be before another thread runs.
pub(crate) fn signal_thread(processes: &mut Processes, scheduler: &mut Scheduler, thread: ThreadId, signal: i32) {
    notify_process(processes, scheduler, processes[thread].process, signal);
    if !blocks(processes[thread].tid, signal) {
        scheduler.interrupt_wait(thread);
    }
}

/// A signal for a process is pending. As on Linux, its main thread is preferred.
pub(crate) fn signal_process(processes: &mut Processes, scheduler: &mut Scheduler, process: Pid, signal: i32) {
    notify_process(processes, scheduler, process, signal);
    let mut threads: Vec<&Thread> = processes.threads_of(process).filter(|thread| thread.is_live()).collect();
    threads.sort_by_key(|thread| thread.own_tid);
    if let Some(thread) = threads.into_iter().find(|thread| !blocks(thread.tid, signal)) {
        scheduler.interrupt_wait(thread.id);
        // The signal goes to the first thread that runs.
        scheduler.run_next(thread.id);
    }
}

/// Wakes the calls that notice blocked signals too, and continues a stopped process.
fn notify_process(processes: &mut Processes, scheduler: &mut Scheduler, process: Pid, signal: i32) {
    let Some(has_signalfd) = processes.process(process).map(|it| it.has_signalfd) else { return };
    processes.note_signal(process);
    let is_stopped = |thread: &Thread| matches!(scheduler[thread.id].state(), ThreadState::Stopped);
    let continues = signal == libc::SIGCONT && processes.threads_of(process).any(is_stopped);
    for thread in processes.threads_of(process) {
        scheduler.notify(thread.id, signal, has_signalfd);
    }
    if continues {
        signal_parent(processes, scheduler, process);
    }
}

fn signal_parent(processes: &mut Processes, scheduler: &mut Scheduler, child: Pid) {
    if let Some(parent) = processes.parent(child) {
        signal_process(processes, scheduler, parent, libc::SIGCHLD);
    }
}

/// A thread has stopped because a signal is about to be delivered to it. Returns the exit with
/// which the caller must end its program, if any.
pub(crate) fn deliver(
    processes: &Processes,
    scheduler: &mut Scheduler,
    thread: &Thread,
    signal: i32,
    now: i64,
) -> Option<Exit> {
    log::debug!("{thread}: gets signal {signal}");
    let program = processes.program(thread.program);
    let status = std::cell::LazyCell::new(|| ThreadStatus::read(thread.tid));
    // The kernel spares process 1 of a namespace, so that `abort` would never end.
    if program.ends_with(thread.process) && !NOT_FATAL.contains(&signal) && status.has_default_action(signal) {
        let is_fatal = CRASHES.contains(&signal) || !program.is_container_init();
        return is_fatal.then_some(Exit::Signal(signal));
    }
    // A handler ends the call. If it is restarted afterwards, that is a new call.
    let task = &mut scheduler[thread.id];
    if task.has_pending_call() && status.has_handler(signal) {
        let transferred = task.take_pending_call().map_or(0, |pending| pending.transferred);
        if transferred > 0 {
            thread.set_result(transferred as i64);
        }
    }
    scheduler.pass_signal(thread.id, signal, now);
    None
}

/// A signal has stopped a thread. The parent learns of that when all threads have stopped, so the
/// others are interrupted too.
pub(crate) fn process_stopped(processes: &mut Processes, scheduler: &mut Scheduler, thread: ThreadId) {
    log::debug!("{}: is stopped by a signal", processes[thread]);
    let process = processes[thread].process;
    scheduler.suspend(thread, ThreadState::Stopped, NEVER);
    for thread in processes.threads_of(process) {
        scheduler.interrupt_wait(thread.id);
    }
    signal_parent(processes, scheduler, process);
}
