//! Emulates the calls that read a clock, report CPU time or sleep.

use std::mem::offset_of;
use std::time::Duration;

use rustix::io::Errno;

use crate::arch::nr;
use crate::ids::OwnTid;
use crate::kernel::Plain;
use crate::machine::RESIDENT_KIB;
use crate::process::{Processes, Thread};
use crate::scheduler::WakeOn;
use crate::syscall::{CallResult, Outcome, Syscall, Wait};
use crate::time::{Clock, ClockKind, MICROSECOND, SECOND, TICK, read_timespec, timespec, timeval};

/// `struct timezone`: no minutes west of Greenwich, and no daylight saving time.
const UTC: [i32; 2] = [0, 0];

/// `struct timex` from `offset` on: what `adjtimex` reports.
#[derive(Clone, Copy)]
#[repr(C)]
struct ClockStatus {
    offset: i64,
    frequency: i64,
    max_error: i64,
    estimated_error: i64,
    status: i32,
    _padding: i32,
    time_constant: i64,
    precision: i64,
    tolerance: i64,
    time: libc::timeval,
    tick: i64,
    _rest: [u64; 14],
}

const _: () = assert!(offset_of!(libc::timex, offset) + size_of::<ClockStatus>() == size_of::<libc::timex>());

// SAFETY: integers without gaps.
unsafe impl Plain for ClockStatus {}

/// Most reads of a clock go through the vDSO instead.
pub(crate) fn clock_gettime(call: &mut Syscall, clock: &mut Clock, processes: &Processes) -> CallResult {
    let [id, output, ..] = call.args;
    note_clock_read(call, clock);
    let owner = clock_owner(call, processes, id as i32)?;
    let value = match ClockKind::from_id(id)? {
        ClockKind::Realtime => clock.read_realtime(call.node),
        ClockKind::Monotonic => clock.read_monotonic(call.node),
        ClockKind::ProcessCpu => processes.cpu_ns(owner.process),
        ClockKind::ThreadCpu => owner.cpu_ns(),
    };
    call.memory().write(output, &timespec(value))?;
    Ok(Outcome::Return(0))
}

pub(crate) fn gettimeofday(call: &mut Syscall, clock: &mut Clock) -> CallResult {
    let [time, zone, ..] = call.args;
    note_clock_read(call, clock);
    let now = clock.read_realtime(call.node);
    call.memory().write_optional(time, &timeval(now))?;
    call.memory().write_optional(zone, &UTC)?;
    Ok(Outcome::Return(0))
}

pub(crate) fn time(call: &mut Syscall, clock: &mut Clock) -> CallResult {
    let [output, ..] = call.args;
    note_clock_read(call, clock);
    let seconds = clock.read_realtime(call.node) / SECOND;
    call.memory().write_optional(output, &seconds)?;
    Ok(Outcome::Return(seconds))
}

fn note_clock_read(call: &mut Syscall, clock: &Clock) {
    if clock.reads_used_up() { call.note_spinning() } else { call.note_idle() }
}

/// The thread that a clock id names, as `!tid << 3`, or else the caller.
fn clock_owner<'a>(call: &Syscall, processes: &'a Processes, id: i32) -> Result<&'a Thread, Errno> {
    match !(id >> 3) {
        own_tid @ 1.. => processes.find_own(call.program, OwnTid(own_tid)).ok_or(Errno::INVAL),
        _ => Ok(&processes[call.thread]),
    }
}

pub(crate) fn times(call: &mut Syscall, clock: &Clock, processes: &Processes) -> CallResult {
    let [output, ..] = call.args;
    call.note_idle();
    let times = libc::tms { tms_utime: processes.cpu_ns(call.process) / TICK, ..Plain::zeroed() };
    call.memory().write_optional(output, &times)?;
    Ok(Outcome::Return(clock.monotonic(call.node, clock.now()) / TICK))
}

pub(crate) fn getrusage(call: &Syscall, processes: &Processes) -> CallResult {
    let [who, output, ..] = call.args;
    let cpu_ns = match who as i32 {
        libc::RUSAGE_SELF => processes.cpu_ns(call.process),
        libc::RUSAGE_THREAD => processes[call.thread].cpu_ns(),
        libc::RUSAGE_CHILDREN => 0,
        _ => return Err(Errno::INVAL),
    };
    let usage = libc::rusage { ru_utime: timeval(cpu_ns), ru_maxrss: RESIDENT_KIB, ..Plain::zeroed() };
    call.memory().write(output, &usage)?;
    Ok(Outcome::Return(0))
}

/// `adjtimex` and `clock_adjtime`: the clock is synchronized, and may not be set.
pub(crate) fn adjtimex(call: &Syscall, clock: &Clock) -> CallResult {
    let timex = if call.number == nr::SYS_clock_adjtime { call.args[1] } else { call.args[0] };
    let modes: u32 = call.memory().read(timex + offset_of!(libc::timex, modes) as u64)?;
    if !matches!(modes, 0 | libc::ADJ_OFFSET_SS_READ) {
        return Err(Errno::PERM);
    }
    let time = timeval(clock.realtime(call.node, clock.now()));
    let status = ClockStatus { precision: 1, time, tick: TICK / MICROSECOND, ..Plain::zeroed() };
    call.memory().write(timex + offset_of!(libc::timex, offset) as u64, &status)?;
    Ok(Outcome::Return(0))
}

/// `nanosleep` and `clock_nanosleep`.
pub(crate) fn sleep(call: &mut Syscall, clock: &Clock, shortest: Duration) -> CallResult {
    let [id, flags, request, remainder] = match call.args {
        [request, remainder, ..] if call.number == nr::SYS_nanosleep => {
            [libc::CLOCK_MONOTONIC as u64, 0, request, remainder]
        }
        [id, flags, request, remainder, ..] => [id, flags, request, remainder],
    };
    let kind = ClockKind::from_id(id)?;
    if matches!(id as i32, libc::CLOCK_THREAD_CPUTIME_ID..=libc::CLOCK_MONOTONIC_COARSE) {
        return Err(Errno::OPNOTSUPP);
    }
    let time = read_timespec(call.memory(), request)?;
    let is_absolute = flags as i32 & libc::TIMER_ABSTIME != 0;
    let deadline = match kind {
        ClockKind::ThreadCpu => return Err(Errno::INVAL),
        ClockKind::ProcessCpu => return call.refuse("a sleep on a CPU-time clock"),
        _ if is_absolute => kind.at(time),
        _ => clock.after(call.node, time.max(shortest.as_nanos() as i64)),
    };
    let left = call.time_left(clock, deadline);
    if call.is_signalled() && !is_absolute && left > 0 {
        call.memory().write_optional(remainder, &timespec(left.min(time)))?;
    }
    Ok(call.wait(clock, Wait { wake_on: WakeOn::Timeout, deadline, restartable: false }).or_return(0))
}

/// Whether a sleep is as short as the 3 µs that Go waits before it takes a new goroutine from its starter.
pub(crate) fn is_back_off(call: &Syscall) -> bool {
    const MAX_BACK_OFF_NS: i64 = 5_000;
    call.number == nr::SYS_nanosleep && read_timespec(call.memory(), call.args[0]).is_ok_and(|it| it <= MAX_BACK_OFF_NS)
}
