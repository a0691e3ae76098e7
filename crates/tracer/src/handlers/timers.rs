//! Emulates the calls that create, set and read timers.

use std::mem::offset_of;
use std::os::fd::OwnedFd;

use rustix::io::Errno;

use crate::control::timers::{reset_timerfd, timerfd_id};
use crate::ids::OwnTid;
use crate::kernel::signals::TimerSignal;
use crate::kernel::{Memory, Plain};
use crate::process::Processes;
use crate::syscall::{CallResult, Outcome, Syscall};
use crate::time::timers::{Notification, Timer, TimerId, TimerSetting, Timers};
use crate::time::{Clock, ClockKind, SECOND, read_timespec, read_timeval, timespec, timeval};

const CPU_TIMER: &str = "a timer on CPU time, which never fires";

/// The start of `struct sigevent`.
#[derive(Clone, Copy)]
#[repr(C)]
struct SignalEvent {
    value: u64,
    signal: i32,
    notify: i32,
    thread: i32,
    _padding: i32,
}

// SAFETY: integers without gaps.
unsafe impl Plain for SignalEvent {}

pub(crate) fn timerfd_create(call: &mut Syscall, timers: &mut Timers, processes: &Processes) -> CallResult {
    let [clock_id, ..] = call.args;
    let Some(fd) = call.execute() else { return Ok(Outcome::Suspended) };
    if let Some(file) = call.copy_fd(fd as i32) {
        let number = timers.next_timerfd_number();
        reset_timerfd(&file, number)?;
        let notification = Notification::Fd { process: call.process, fd: fd as i32 };
        timers.insert(TimerId::Fd(number), new_timer(call, processes, ClockKind::from_id(clock_id)?, notification));
    }
    Ok(Outcome::Return(fd))
}

pub(crate) fn timerfd_gettime(call: &Syscall, timers: &Timers, clock: &Clock) -> CallResult {
    gettime(call, timerfd_id(&timerfd(call)?)?, timers, clock)
}

pub(crate) fn timerfd_settime(call: &mut Syscall, timers: &mut Timers, clock: &Clock) -> CallResult {
    let [_, flags, new, ..] = call.args;
    let file = timerfd(call)?;
    let id = timerfd_id(&file)?;
    let has_expirations = find(timers, id)?.count > 0;
    let setting = read_itimerspec(call.memory(), new)?;
    if flags as i32 & !(libc::TFD_TIMER_ABSTIME | libc::TFD_TIMER_CANCEL_ON_SET) != 0 {
        return Err(Errno::INVAL);
    }
    if flags as i32 & libc::TFD_TIMER_CANCEL_ON_SET != 0 {
        call.note_unmodelled("`TFD_TIMER_CANCEL_ON_SET`, which no clock step triggers");
    }
    if has_expirations && let TimerId::Fd(number) = id {
        reset_timerfd(&file, number)?;
    }
    settime(call, id, setting, timers, clock)
}

pub(crate) fn timer_create(call: &mut Syscall, timers: &mut Timers, processes: &Processes) -> CallResult {
    let [clock_id, event, created, ..] = call.args;
    let result = call.execute();
    if result != Some(0) {
        return Ok(result.into());
    }
    let id: i32 = call.memory().read(created)?;
    let default =
        SignalEvent { value: id as u64, signal: libc::SIGALRM, notify: libc::SIGEV_SIGNAL, ..Plain::zeroed() };
    let event = call.memory().read(event).unwrap_or(default);
    let signal = TimerSignal { process: call.process, tid: None, signal: event.signal, id, value: event.value };
    let notification = match event.notify {
        libc::SIGEV_NONE => Notification::None,
        libc::SIGEV_THREAD_ID => {
            let tid = processes.find_own(call.program, OwnTid(event.thread)).map(|thread| thread.tid);
            Notification::Signal(TimerSignal { tid, ..signal })
        }
        _ => Notification::Signal(signal),
    };
    let timer = new_timer(call, processes, ClockKind::from_id(clock_id)?, notification);
    timers.insert(TimerId::Posix { process: call.process, id }, timer);
    Ok(Outcome::Return(0))
}

pub(crate) fn timer_gettime(call: &Syscall, timers: &Timers, clock: &Clock) -> CallResult {
    gettime(call, posix_timer_id(call), timers, clock)
}

pub(crate) fn timer_settime(call: &mut Syscall, timers: &mut Timers, clock: &Clock) -> CallResult {
    let [_, _, new, ..] = call.args;
    let id = posix_timer_id(call);
    let timer = find(timers, id)?;
    let setting = read_itimerspec(call.memory(), new)?;
    if timer.counts_cpu_time() && setting.value != 0 {
        call.note_unmodelled(CPU_TIMER);
    }
    settime(call, id, setting, timers, clock)
}

pub(crate) fn timer_getoverrun(call: &Syscall, timers: &Timers) -> CallResult {
    let overruns = find(timers, posix_timer_id(call))?.count;
    Ok(Outcome::Return(overruns.min(i32::MAX as u64) as i64))
}

pub(crate) fn timer_delete(call: &Syscall, timers: &mut Timers) -> CallResult {
    timers.remove(posix_timer_id(call)).ok_or(Errno::INVAL)?;
    Ok(Outcome::Run)
}

pub(crate) fn alarm(call: &Syscall, timers: &mut Timers, clock: &Clock, processes: &Processes) -> CallResult {
    let [seconds, ..] = call.args;
    let left = interval_timer(call, libc::ITIMER_REAL, timers, clock)?.value;
    let setting = TimerSetting { interval: 0, value: i64::from(seconds as u32) * SECOND };
    set_alarm(call, setting, timers, clock, processes);
    let rounded = (left + SECOND / 2) / SECOND;
    // Zero would mean that no alarm was set.
    Ok(Outcome::Return(if left > 0 { rounded.max(1) } else { 0 }))
}

pub(crate) fn getitimer(call: &Syscall, timers: &Timers, clock: &Clock) -> CallResult {
    let [which, output, ..] = call.args;
    let setting = interval_timer(call, which as i32, timers, clock)?;
    call.memory().write(output, &itimerval(setting))?;
    Ok(Outcome::Return(0))
}

pub(crate) fn setitimer(call: &mut Syscall, timers: &mut Timers, clock: &Clock, processes: &Processes) -> CallResult {
    let [which, new, old, ..] = call.args;
    let before = interval_timer(call, which as i32, timers, clock)?;
    let mut setting = if new == 0 { TimerSetting::default() } else { read_itimerval(call.memory(), new)? };
    if setting.value == 0 {
        setting.interval = 0;
    }
    if which as i32 == libc::ITIMER_REAL {
        set_alarm(call, setting, timers, clock, processes);
    } else if setting.value != 0 {
        call.note_unmodelled(CPU_TIMER);
    }
    call.memory().write_optional(old, &itimerval(before))?;
    Ok(Outcome::Return(0))
}

fn gettime(call: &Syscall, id: TimerId, timers: &Timers, clock: &Clock) -> CallResult {
    let [_, output, ..] = call.args;
    let setting = find(timers, id)?.setting(clock);
    call.memory().write(output, &itimerspec(setting))?;
    Ok(Outcome::Return(0))
}

fn settime(call: &Syscall, id: TimerId, setting: TimerSetting, timers: &mut Timers, clock: &Clock) -> CallResult {
    let [_, flags, _, old, ..] = call.args;
    let before = find(timers, id)?.setting(clock);
    let is_absolute = flags as i32 & libc::TIMER_ABSTIME != 0;
    timers.set(id, setting, is_absolute, clock);
    call.memory().write_optional(old, &itimerspec(before))?;
    Ok(Outcome::Return(0))
}

/// The setting of one of the three timers of getitimer(2).
fn interval_timer(call: &Syscall, which: i32, timers: &Timers, clock: &Clock) -> Result<TimerSetting, Errno> {
    let timer = match which {
        libc::ITIMER_REAL => timers.get(TimerId::Alarm { process: call.process }),
        libc::ITIMER_VIRTUAL | libc::ITIMER_PROF => None,
        _ => return Err(Errno::INVAL),
    };
    Ok(timer.map(|timer| timer.setting(clock)).unwrap_or_default())
}

fn set_alarm(call: &Syscall, setting: TimerSetting, timers: &mut Timers, clock: &Clock, processes: &Processes) {
    let id = TimerId::Alarm { process: call.process };
    let signal = TimerSignal { process: call.process, tid: None, signal: libc::SIGALRM, id: -1, value: 0 };
    timers.insert(id, new_timer(call, processes, ClockKind::Monotonic, Notification::Signal(signal)));
    timers.set(id, setting, false, clock);
}

fn new_timer(call: &Syscall, processes: &Processes, kind: ClockKind, notification: Notification) -> Timer {
    let creator = processes.process(call.process).expect("a process outlives its threads");
    Timer::new(call.program, call.node, creator.own_pid, kind, notification)
}

fn find(timers: &Timers, id: TimerId) -> Result<&Timer, Errno> {
    timers.get(id).ok_or(Errno::INVAL)
}

fn timerfd(call: &Syscall) -> Result<OwnedFd, Errno> {
    call.copy_fd(call.args[0] as i32).ok_or(Errno::BADF)
}

fn posix_timer_id(call: &Syscall) -> TimerId {
    TimerId::Posix { process: call.process, id: call.args[0] as i32 }
}

fn read_itimerspec(memory: Memory, address: u64) -> Result<TimerSetting, Errno> {
    Ok(TimerSetting {
        interval: read_timespec(memory, address + offset_of!(libc::itimerspec, it_interval) as u64)?,
        value: read_timespec(memory, address + offset_of!(libc::itimerspec, it_value) as u64)?,
    })
}

fn read_itimerval(memory: Memory, address: u64) -> Result<TimerSetting, Errno> {
    Ok(TimerSetting {
        interval: read_timeval(memory, address + offset_of!(libc::itimerval, it_interval) as u64)?,
        value: read_timeval(memory, address + offset_of!(libc::itimerval, it_value) as u64)?,
    })
}

fn itimerspec(setting: TimerSetting) -> libc::itimerspec {
    libc::itimerspec { it_interval: timespec(setting.interval), it_value: timespec(setting.value) }
}

fn itimerval(setting: TimerSetting) -> libc::itimerval {
    libc::itimerval { it_interval: timeval(setting.interval), it_value: timeval(setting.value) }
}
