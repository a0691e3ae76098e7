//! Emulates the calls that read a clock, report CPU time or sleep.

use rustix::io::Errno;

use crate::kernel;
use crate::syscall::execution::{CallResult, Outcome};
use crate::syscall::waiting::{Wait, WakeOn};
use crate::time::clock::{Deadline, MONOTONIC_START};
use crate::world::World;

pub const MILLISECOND: i64 = 1_000_000;
pub const SECOND: i64 = 1_000_000_000;
/// The unit of `times` and of `/proc`.
pub const TICK: i64 = 10 * MILLISECOND;
/// Longer times are cut to this, about 146 years, so that sums do not overflow.
const MAX_TIME: i64 = i64::MAX / 2;

/// What a clock id measures.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ClockKind {
    Realtime,
    Monotonic,
    ProcessCpu,
    ThreadCpu,
}

impl ClockKind {
    pub fn from_id(id: u64) -> Result<ClockKind, Errno> {
        Ok(match id as i32 {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_REALTIME_ALARM | libc::CLOCK_TAI => {
                ClockKind::Realtime
            }
            libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_RAW | libc::CLOCK_MONOTONIC_COARSE => ClockKind::Monotonic,
            libc::CLOCK_BOOTTIME | libc::CLOCK_BOOTTIME_ALARM => ClockKind::Monotonic,
            libc::CLOCK_PROCESS_CPUTIME_ID => ClockKind::ProcessCpu,
            libc::CLOCK_THREAD_CPUTIME_ID => ClockKind::ThreadCpu,
            // A negative id is `!pid << 3`, with bit 2 set for a thread.
            id if id < 0 && id & 4 != 0 => ClockKind::ThreadCpu,
            id if id < 0 => ClockKind::ProcessCpu,
            _ => return Err(Errno::INVAL),
        })
    }

    /// The deadline at which this clock reads `time`. `Never` for CPU clocks: computing takes no
    /// time.
    pub fn at(self, time: i64) -> Deadline {
        match self {
            ClockKind::Realtime => Deadline::Realtime(time),
            ClockKind::Monotonic => Deadline::Monotonic(time),
            ClockKind::ProcessCpu | ClockKind::ThreadCpu => Deadline::Never,
        }
    }
}

impl World {
    /// `clock_gettime`, `gettimeofday` and `time`, when they do not go through the vDSO.
    pub(crate) fn read_clock(&mut self, index: usize) -> CallResult {
        if self.clock.reads_used_up() {
            self.spinning(index);
        }
        self.idle_call(index);
        let thread = &self.threads[index];
        let (tid, [first, second, ..]) = (thread.tid, thread.arguments());
        if thread.call() == libc::SYS_clock_gettime {
            return write_output(tid, second, &timespec(self.clock_value(index, first)?));
        }
        let now = self.clock_value(index, libc::CLOCK_REALTIME as u64)?;
        if thread.call() == libc::SYS_time {
            return write_optional(tid, first, &[now / SECOND]).map(|_| Outcome::Return(now / SECOND));
        }
        write_optional(tid, first, &timeval(now)).and(write_optional(tid, second, &[0]))
    }

    fn clock_value(&self, index: usize, id: u64) -> Result<i64, Errno> {
        let (thread, now) = (&self.threads[index], self.clock.now());
        let owner = match !(id as i32 >> 3) {
            own_tid @ 1.. => &self.threads[self.find_own(thread.root, own_tid).ok_or(Errno::INVAL)?],
            _ => thread,
        };
        let value = match ClockKind::from_id(id)? {
            ClockKind::Realtime => self.clock.realtime(thread.node, now),
            ClockKind::Monotonic => self.clock.monotonic(thread.node, now),
            ClockKind::ProcessCpu => return Ok(self.process_cpu_ns(owner.process)),
            ClockKind::ThreadCpu => return Ok(owner.cpu_ns),
        };
        self.clock.count_read(thread.node);
        Ok(value)
    }

    pub(crate) fn process_cpu_ns(&self, process: i32) -> i64 {
        let running: i64 = self.threads_of(process).into_iter().map(|index| self.threads[index].cpu_ns).sum();
        running + self.processes.get(&process).map_or(0, |process| process.exited_cpu_ns)
    }

    pub(crate) fn times(&mut self, index: usize) -> CallResult {
        self.idle_call(index);
        let thread = &self.threads[index];
        write_optional(thread.tid, thread.registers.rdi, &[self.process_cpu_ns(thread.process) / TICK, 0, 0, 0])?;
        Ok(Outcome::Return(self.clock.monotonic(thread.node, self.clock.now()) / TICK))
    }

    pub(crate) fn getrusage(&mut self, index: usize) -> CallResult {
        let thread = &self.threads[index];
        let cpu_ns = match thread.registers.rdi as i32 {
            libc::RUSAGE_SELF => self.process_cpu_ns(thread.process),
            libc::RUSAGE_THREAD => thread.cpu_ns,
            libc::RUSAGE_CHILDREN => 0,
            _ => return Err(Errno::INVAL),
        };
        let mut usage = [0; 18];
        usage[..2].copy_from_slice(&timeval(cpu_ns));
        usage[4] = crate::machine::files::RESIDENT_KIB; // ru_maxrss
        write_output(thread.tid, thread.registers.rsi, &usage)
    }

    /// `adjtimex` and `clock_adjtime`: the clock is synchronized, and may not be set.
    pub(crate) fn adjtimex(&mut self, index: usize) -> CallResult {
        let thread = &self.threads[index];
        let address = thread.arguments()[usize::from(thread.call() == libc::SYS_clock_adjtime)];
        if !matches!(kernel::read_u32(thread.tid, address).ok_or(Errno::FAULT)?, 0 | libc::ADJ_OFFSET_SS_READ) {
            return Err(Errno::PERM);
        }
        // `struct timex` after `modes`: the precision, the time and the length of a tick.
        let mut timex = [0; 25];
        timex[8..10].copy_from_slice(&timeval(self.clock.realtime(thread.node, self.clock.now())));
        (timex[6], timex[10]) = (1, TICK / 1000);
        write_output(thread.tid, address + 8, &timex)
    }

    /// `nanosleep` and `clock_nanosleep`.
    pub(crate) fn sleep(&mut self, index: usize) -> CallResult {
        let thread = &self.threads[index];
        let (tid, node) = (thread.tid, thread.node);
        let [id, flags, request, remainder] = match thread.arguments() {
            [request, remainder, ..] if thread.call() == libc::SYS_nanosleep => [1, 0, request, remainder],
            [id, flags, request, remainder, ..] => [id, flags, request, remainder],
        };
        let kind = ClockKind::from_id(id)?;
        if matches!(id as i32, libc::CLOCK_THREAD_CPUTIME_ID..=libc::CLOCK_MONOTONIC_COARSE) {
            return Err(Errno::OPNOTSUPP);
        }
        let (time, absolute) = (read_timespec(tid, request)?, flags as i32 & libc::TIMER_ABSTIME != 0);
        let deadline = match kind {
            ClockKind::ThreadCpu => return Err(Errno::INVAL),
            ClockKind::ProcessCpu => return self.refuse(index, "a sleep on a CPU-time clock"),
            _ if absolute => kind.at(time),
            _ => self.clock.after(node, time.max(self.options.shortest_sleep.as_nanos() as i64)),
        };
        let left = self.time_left(index, deadline);
        if self.threads[index].signalled && !absolute && left > 0 {
            write_optional(tid, remainder, &timespec(left.min(time)))?;
        }
        Ok(self.wait(index, Wait { wake_on: WakeOn::Timeout, deadline, restartable: false }).or_return(0))
    }

    /// For how long a node's machine has been up.
    pub(crate) fn uptime_ns(&self, node: usize) -> i64 {
        self.clock.monotonic(node, self.clock.now()).max(MONOTONIC_START)
    }
}

/// Reads a `struct timespec` as nanoseconds.
pub fn read_timespec(tid: i32, address: u64) -> Result<i64, Errno> {
    let [seconds, nanos] = kernel::read_words(tid, address).ok_or(Errno::FAULT)?;
    nanoseconds(seconds as i64, nanos as i64)
}

/// Reads a `struct timeval` as nanoseconds. Only `select` lets microseconds `carry` into seconds.
pub fn read_timeval(tid: i32, address: u64, carry: bool) -> Result<i64, Errno> {
    let [seconds, micros] = kernel::read_words(tid, address).ok_or(Errno::FAULT)?.map(|word| word as i64);
    let carried = if carry { micros / 1_000_000 } else { 0 };
    nanoseconds(seconds.saturating_add(carried), (micros - carried * 1_000_000).saturating_mul(1000))
}

fn nanoseconds(seconds: i64, nanos: i64) -> Result<i64, Errno> {
    let valid = seconds >= 0 && (0..SECOND).contains(&nanos);
    valid.then(|| seconds.saturating_mul(SECOND).saturating_add(nanos).min(MAX_TIME)).ok_or(Errno::INVAL)
}

pub fn timespec(nanos: i64) -> [i64; 2] {
    [nanos / SECOND, nanos % SECOND]
}

pub fn timeval(nanos: i64) -> [i64; 2] {
    [nanos / SECOND, nanos % SECOND / 1000]
}

/// Writes an output argument, and returns 0 from the call.
pub fn write_output(tid: i32, address: u64, words: &[i64]) -> CallResult {
    kernel::write_words(tid, address, words).then_some(Outcome::Return(0)).ok_or(Errno::FAULT)
}

/// Like [`write_output`], for an argument that may be null.
pub fn write_optional(tid: i32, address: u64, words: &[i64]) -> CallResult {
    if address == 0 { Ok(Outcome::Return(0)) } else { write_output(tid, address, words) }
}
