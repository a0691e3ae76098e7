//! Emulates timers on the node's clock: `timerfd`, POSIX timers, `setitimer` and `alarm`.
//!
//! The kernel creates the timer but never arms it. A timerfd carries the tracer's id for it as its
//! real interval, so that it is recognized after `dup` and `fork`, and once it has been closed.

use std::os::fd::{AsFd, OwnedFd};

use rustix::event::PollFlags;
use rustix::io::Errno;
use rustix::time::{Itimerspec, TimerfdTimerFlags, Timespec, timerfd_gettime, timerfd_settime};

use crate::handlers::clocks::{
    ClockKind, SECOND, read_timespec, read_timeval, timespec, timeval, write_optional, write_output,
};
use crate::kernel::{self, TimerSignal};
use crate::process::thread::NEVER;
use crate::syscall::execution::{CallResult, Outcome};
use crate::syscall::waiting::is_ready;
use crate::time::clock::Deadline;
use crate::world::World;

/// The minimum interval between wake-ups by a periodic timer. Every expiration still counts.
const MIN_FIRING_INTERVAL_NS: i64 = 100_000;

/// Identifies a timer. Only a timerfd outlives its process.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TimerId {
    Fd(i64),
    Posix { process: i32, id: i32 },
    Alarm { process: i32 },
}

pub struct Timer {
    pub root: usize,
    node: usize,
    clock: ClockKind,
    /// The next expiration; `Never` while it is disarmed.
    next: Deadline,
    /// In nanoseconds; 0 for a timer that expires once.
    interval: i64,
    /// The true time at which it last fired.
    fired: i64,
    /// The expirations that the program has not read yet, or the overruns of a signal.
    count: u64,
    notification: Notification,
}

enum Notification {
    /// The process and descriptor at which the timerfd was last seen.
    Fd(i32, i32),
    Signal(TimerSignal),
    None,
}

impl World {
    pub(crate) fn create_timerfd(&mut self, index: usize) -> CallResult {
        let Some(fd) = self.execute(index) else { return Ok(Outcome::Suspended) };
        let thread = &self.threads[index];
        if let Some(file) = thread.copy_fd(fd as i32) {
            self.timerfds_created += 1;
            reset_timerfd(&file, self.timerfds_created)?;
            let (clock, location) = (ClockKind::from_id(thread.registers.rdi)?, (thread.process, fd as i32));
            self.add_timer(index, TimerId::Fd(self.timerfds_created), clock, Notification::Fd(location.0, location.1));
        }
        Ok(Outcome::Return(fd))
    }

    pub(crate) fn create_posix_timer(&mut self, index: usize) -> CallResult {
        let result = self.execute(index);
        if result != Some(0) {
            return Ok(result.into());
        }
        let thread = &self.threads[index];
        let (process, [clock, event, created, ..]) = (thread.process, thread.arguments());
        let id = kernel::read_u32(thread.tid, created).ok_or(Errno::FAULT)? as i32;
        // `struct sigevent`: the value; the signal and the kind of notification; the thread.
        let [value, how, target] =
            kernel::read_words(thread.tid, event).unwrap_or([id as u64, libc::SIGALRM as u64, 0]);
        let notify = (how >> 32) as i32;
        let target = self.find_own(thread.root, target as i32).filter(|_| notify == libc::SIGEV_THREAD_ID);
        let signal = TimerSignal { process, tid: target.map(|it| self.threads[it].tid), signal: how as i32, id, value };
        let notification = if notify == libc::SIGEV_NONE { Notification::None } else { Notification::Signal(signal) };
        self.add_timer(index, TimerId::Posix { process, id }, ClockKind::from_id(clock)?, notification);
        Ok(Outcome::Return(0))
    }

    fn add_timer(&mut self, index: usize, id: TimerId, clock: ClockKind, notification: Notification) {
        let (root, node) = (self.threads[index].root, self.threads[index].node);
        let timer = Timer { root, node, clock, next: Deadline::Never, interval: 0, fired: 0, count: 0, notification };
        self.timers.insert(id, timer);
    }

    /// The other calls on a timerfd or a POSIX timer.
    pub(crate) fn timer_call(&mut self, index: usize) -> CallResult {
        let thread = &self.threads[index];
        let (tid, process, call, [timer, second, new, old, ..]) =
            (thread.tid, thread.process, thread.call(), thread.arguments());
        let is_fd = matches!(call, libc::SYS_timerfd_settime | libc::SYS_timerfd_gettime);
        let file = is_fd.then(|| thread.copy_fd(timer as i32).ok_or(Errno::BADF)).transpose()?;
        let id = match &file {
            Some(file) => TimerId::Fd(timerfd_gettime(file)?.it_interval.tv_sec),
            None => TimerId::Posix { process, id: timer as i32 },
        };
        let before = self.timer_setting(id).ok_or(Errno::INVAL)?.map(timespec).concat();
        match call {
            libc::SYS_timerfd_gettime | libc::SYS_timer_gettime => return write_output(tid, second, &before),
            libc::SYS_timer_getoverrun => {
                return Ok(Outcome::Return(self.timers[&id].count.min(i32::MAX as u64) as i64));
            }
            libc::SYS_timer_delete => {
                self.armed_timers.remove(&id);
                self.timers.remove(&id);
                return Ok(Outcome::Run);
            }
            _ => {}
        }
        let (interval, value) = (read_timespec(tid, new)?, read_timespec(tid, new + 16)?);
        let flags = second as i32;
        if let (Some(file), TimerId::Fd(number)) = (&file, id) {
            if flags & !(libc::TFD_TIMER_ABSTIME | libc::TFD_TIMER_CANCEL_ON_SET) != 0 {
                return Err(Errno::INVAL);
            }
            if flags & libc::TFD_TIMER_CANCEL_ON_SET != 0 {
                self.note_unmodelled(index, "`TFD_TIMER_CANCEL_ON_SET`, which no clock step triggers");
            }
            if self.timers[&id].count > 0 {
                reset_timerfd(file, number)?;
            }
        }
        self.arm(index, id, [interval, value], flags & libc::TIMER_ABSTIME != 0);
        write_optional(tid, old, &before)
    }

    /// `alarm`, `setitimer` and `getitimer`.
    pub(crate) fn alarm_call(&mut self, index: usize) -> CallResult {
        let thread = &self.threads[index];
        let (tid, process, call, [first, second, third, ..]) =
            (thread.tid, thread.process, thread.call(), thread.arguments());
        let id = TimerId::Alarm { process };
        if !self.timers.contains_key(&id) {
            let signal = TimerSignal { process, tid: None, signal: libc::SIGALRM, id: -1, value: 0 };
            self.add_timer(index, id, ClockKind::Monotonic, Notification::Signal(signal));
        }
        let mut before = self.timer_setting(id).unwrap_or_default();
        if call == libc::SYS_alarm {
            self.arm(index, id, [0, i64::from(first as u32) * SECOND], false);
            return Ok(Outcome::Return(((before[1] + SECOND / 2) / SECOND).max(i64::from(before[1] > 0))));
        }
        let is_real = first as i32 == libc::ITIMER_REAL;
        if !is_real {
            before = [0; 2];
        }
        let before = before.map(timeval).concat();
        if first as u32 > libc::ITIMER_PROF as u32 {
            return Err(Errno::INVAL);
        } else if call == libc::SYS_getitimer {
            return write_output(tid, second, &before);
        }
        let read = |offset: u64| if second == 0 { Ok(0) } else { read_timeval(tid, second + offset, false) };
        let (interval, value) = (read(0)?, read(16)?);
        if is_real {
            self.arm(index, id, [if value == 0 { 0 } else { interval }, value], false);
        } else if value != 0 {
            self.note_unmodelled(index, CPU_TIMER);
        }
        write_optional(tid, third, &before)
    }

    /// A timer's interval, and the time until it expires.
    fn timer_setting(&self, id: TimerId) -> Option<[i64; 2]> {
        let timer = self.timers.get(&id)?;
        let left =
            if timer.next == Deadline::Never { 0 } else { self.clock.time_left(timer.node, timer.next).max(1000) };
        Some([timer.interval, left])
    }

    fn arm(&mut self, index: usize, id: TimerId, [interval, value]: [i64; 2], absolute: bool) {
        let Some(timer) = self.timers.get_mut(&id) else { return };
        let counts_cpu = matches!(timer.clock, ClockKind::ProcessCpu | ClockKind::ThreadCpu);
        timer.next = match value {
            0 => Deadline::Never,
            _ if absolute || counts_cpu => timer.clock.at(value),
            _ => self.clock.after(timer.node, value),
        };
        (timer.interval, timer.count, timer.fired) = (interval, 0, 0);
        self.next_timer = self.next_timer.min(self.clock.due(timer.node, timer.next));
        self.armed_timers.insert(id);
        if counts_cpu && value != 0 {
            self.note_unmodelled(index, CPU_TIMER);
        }
        // A timer in the past is readable as soon as the call returns.
        self.fire_timers();
    }

    /// Fires the timers that are due, and returns a lower bound on the next firing time.
    pub(crate) fn fire_timers(&mut self) -> i64 {
        if self.clock.now() < self.next_timer {
            return self.next_timer;
        }
        let due = |world: &World, id: &TimerId| {
            let timer = world.timers.get(id)?;
            let due = world.clock.due(timer.node, timer.next).max(timer.fired + MIN_FIRING_INTERVAL_NS);
            (due != NEVER).then_some(due)
        };
        let now = self.clock.now();
        let is_due = |id: &TimerId| due(self, id).is_some_and(|due| due <= now);
        let mut expired: Vec<TimerId> = self.armed_timers.iter().copied().filter(is_due).collect();
        // Process ids in our namespace differ between runs, so they must not decide the order.
        expired.sort_by_key(|id| (due(self, id), self.timers[id].root, self.own_timer_id(*id)));
        expired.into_iter().for_each(|id| self.fire(id));
        let mut armed = std::mem::take(&mut self.armed_timers);
        armed.retain(|id| due(self, id).is_some());
        self.armed_timers = armed;
        self.next_timer = self.armed_timers.iter().filter_map(|id| due(self, id)).min().unwrap_or(NEVER);
        self.next_timer
    }

    fn own_timer_id(&self, id: TimerId) -> TimerId {
        let own_pid_of = |process: i32| self.processes.get(&process).map_or(0, |process| process.own_pid);
        match id {
            TimerId::Fd(_) => id,
            TimerId::Posix { process, id } => TimerId::Posix { process: own_pid_of(process), id },
            TimerId::Alarm { process } => TimerId::Alarm { process: own_pid_of(process) },
        }
    }

    fn fire(&mut self, id: TimerId) {
        let Some(mut timer) = self.timers.remove(&id) else { return };
        let now = self.clock.now();
        let missed = self.clock.overdue(timer.node, timer.next).checked_div(timer.interval);
        let expirations = 1 + missed.unwrap_or(0).max(0);
        timer.next = missed.map_or(Deadline::Never, |_| timer.next.plus(expirations * timer.interval));
        timer.fired = now;
        self.nodes[timer.node].activity += 1;
        match (&mut timer.notification, id) {
            (Notification::Fd(process, fd), TimerId::Fd(number)) => {
                let Some((location, file)) = self.find_timerfd(timer.root, (*process, *fd), number) else { return };
                (*process, *fd) = location;
                let unread = if is_ready(file.as_fd(), PollFlags::IN).is_empty() { 0 } else { timer.count };
                timer.count = unread + expirations as u64;
                if !kernel::set_timerfd_ticks(&file, timer.count) {
                    let text = "a timerfd, which needs a kernel with `CONFIG_CHECKPOINT_RESTORE`";
                    self.unmodelled.insert((text.into(), timer.node));
                }
            }
            (Notification::Signal(signal), _) => {
                let threads = self.threads_of(signal.process).into_iter();
                let mut live = threads.filter(|index| self.threads[*index].is_live());
                let target = live.find(|index| signal.tid.is_none_or(|tid| tid == self.threads[*index].tid));
                let Some(target) = target else { return };
                if kernel::pending_signals(self.threads[target].tid).iter().any(|info| signal.sent(info)) {
                    timer.count += expirations as u64;
                } else {
                    timer.count = expirations as u64 - 1;
                    signal.send(timer.count);
                    match signal.tid {
                        Some(_) => self.signal_thread(target, signal.signal),
                        None => self.signal_process(signal.process, signal.signal),
                    }
                }
            }
            _ => {}
        }
        self.timers.insert(id, timer);
    }

    /// A copy of the timerfd with this number, and where it is open; `None` if it was closed.
    fn find_timerfd(&self, root: usize, last: (i32, i32), number: i64) -> Option<((i32, i32), OwnedFd)> {
        let check = |location: (i32, i32)| {
            let file = self.copy_fd(location.0, location.1)?;
            (timerfd_gettime(&file).ok()?.it_interval.tv_sec == number).then_some((location, file))
        };
        let open = |process: i32| self.open_fds(process).into_iter().map(move |fd| (process, fd));
        check(last).or_else(|| self.processes_of(root).into_iter().flat_map(open).find_map(check))
    }

    /// Deletes the POSIX timers of a process that execs or exits, and its alarm if it exits.
    pub(crate) fn delete_timers(&mut self, owner: i32, exits: bool) {
        self.timers.retain(|id, _| match *id {
            TimerId::Fd(_) => true,
            TimerId::Posix { process, .. } => process != owner,
            TimerId::Alarm { process } => process != owner || !exits,
        });
    }
}

const CPU_TIMER: &str = "a timer on CPU time, which never fires";

/// Clears a timerfd's expirations, and stores its number in it.
fn reset_timerfd(file: &OwnedFd, number: i64) -> Result<(), Errno> {
    let setting = Itimerspec { it_interval: Timespec { tv_sec: number, tv_nsec: 0 }, it_value: Timespec::default() };
    timerfd_settime(file, TimerfdTimerFlags::empty(), &setting).map(drop)
}
