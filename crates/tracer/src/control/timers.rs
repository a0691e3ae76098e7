//! Notifies programs of the timers that expire.
//!
//! The kernel creates the timer but never arms it. A timerfd carries the tracer's id for it as its
//! real interval, so that it is recognized after `dup` and `fork`, and once it has been closed.

use std::os::fd::OwnedFd;

use rustix::event::PollFlags;
use rustix::io::Errno;
use rustix::time::{Itimerspec, TimerfdTimerFlags, Timespec, timerfd_gettime, timerfd_settime};

use super::signals::{signal_process, signal_thread};
use crate::ids::Pid;
use crate::inspect::Unmodelled;
use crate::kernel::signals::TimerSignal;
use crate::kernel::{is_ready, set_timerfd_ticks};
use crate::process::{Processes, Thread};
use crate::scheduler::Scheduler;
use crate::time::Clock;
use crate::time::timers::{Notification, Timer, TimerId, Timers};

/// Fires the timers that are due, and returns a lower bound on the next firing time.
pub(crate) fn fire(
    timers: &mut Timers,
    clock: &Clock,
    processes: &mut Processes,
    scheduler: &mut Scheduler,
    unmodelled: &mut Unmodelled,
) -> i64 {
    timers.fire(clock, |id, timer, expirations| {
        scheduler.activity.note(timer.node);
        match timer.notification {
            Notification::Fd { .. } => make_readable(processes, unmodelled, id, timer, expirations),
            Notification::Signal(signal) => send_signal(processes, scheduler, signal, timer, expirations),
            Notification::None => true,
        }
    })
}

/// Returns false if the timerfd has been closed.
fn make_readable(
    processes: &Processes,
    unmodelled: &mut Unmodelled,
    id: TimerId,
    timer: &mut Timer,
    expirations: u64,
) -> bool {
    let Some(file) = find_timerfd(processes, id, timer) else { return false };
    let was_read = is_ready(&file, PollFlags::IN).is_empty();
    if was_read {
        timer.count = 0;
    }
    timer.count += expirations;
    if !set_timerfd_ticks(&file, timer.count) {
        unmodelled.note(timer.node, "a timerfd, which needs a kernel with `CONFIG_CHECKPOINT_RESTORE`");
    }
    true
}

/// Returns false if no thread is left to take the signal.
fn send_signal(
    processes: &mut Processes,
    scheduler: &mut Scheduler,
    signal: TimerSignal,
    timer: &mut Timer,
    expirations: u64,
) -> bool {
    let is_target = |thread: &&Thread| thread.is_live() && signal.tid.is_none_or(|tid| tid == thread.tid);
    let Some(&Thread { id, tid, .. }) = processes.threads_of(signal.process).find(is_target) else { return false };
    if signal.is_pending(tid) {
        timer.count += expirations;
        return true;
    }
    timer.count = expirations - 1;
    signal.send(timer.count);
    match signal.tid {
        Some(_) => signal_thread(processes, scheduler, id, signal.signal),
        None => signal_process(processes, scheduler, signal.process, signal.signal),
    }
    true
}

/// A copy of a timerfd. If it has moved to another descriptor, the timer remembers that one.
fn find_timerfd(processes: &Processes, id: TimerId, timer: &mut Timer) -> Option<OwnedFd> {
    let copy = |process: Pid, fd: i32| processes.copy_fd(process, fd).filter(|file| timerfd_id(file) == Ok(id));
    if let Notification::Fd { process, fd } = timer.notification
        && let Some(file) = copy(process, fd)
    {
        return Some(file);
    }
    for process in processes.of_program(timer.program) {
        for fd in processes.open_fds(process) {
            if let Some(file) = copy(process, fd) {
                timer.notification = Notification::Fd { process, fd };
                return Some(file);
            }
        }
    }
    None
}

pub(crate) fn timerfd_id(file: &OwnedFd) -> Result<TimerId, Errno> {
    Ok(TimerId::Fd(timerfd_gettime(file)?.it_interval.tv_sec))
}

/// Clears a timerfd's expirations, and stores its number in it.
pub(crate) fn reset_timerfd(file: &OwnedFd, number: i64) -> Result<(), Errno> {
    let setting = Itimerspec { it_interval: Timespec { tv_sec: number, tv_nsec: 0 }, it_value: Timespec::default() };
    timerfd_settime(file, TimerfdTimerFlags::empty(), &setting).map(drop)
}
