//! Times as nanoseconds, and as the kernel's structures.

use base::Time;
use rustix::io::Errno;

use crate::kernel::Memory;

pub(crate) const MICROSECOND: i64 = 1_000;
pub(crate) const MILLISECOND: i64 = 1_000_000;
pub(crate) const SECOND: i64 = 1_000_000_000;
/// The unit of `times` and of `/proc`.
pub(crate) const TICK: i64 = 10 * MILLISECOND;
/// Longer times are cut to this, about 146 years, so that sums do not overflow.
const MAX_TIME: i64 = i64::MAX / 2;

/// True time at the start of a run, as on a machine that has been up for a while.
pub(crate) const MONOTONIC_START: i64 = 1_000 * SECOND;
/// The time of an event that never happens.
pub(crate) const NEVER: i64 = i64::MAX;

/// A true time, as the tracer's callers count it.
pub(crate) fn since_start(true_time: i64) -> Time {
    Time((true_time - MONOTONIC_START) as u64)
}

pub(crate) fn timespec(nanos: i64) -> libc::timespec {
    libc::timespec { tv_sec: nanos / SECOND, tv_nsec: nanos % SECOND }
}

pub(crate) fn timeval(nanos: i64) -> libc::timeval {
    libc::timeval { tv_sec: nanos / SECOND, tv_usec: nanos % SECOND / MICROSECOND }
}

pub(crate) fn read_timespec(memory: Memory, address: u64) -> Result<i64, Errno> {
    let time: libc::timespec = memory.read(address)?;
    nanoseconds(time.tv_sec, time.tv_nsec)
}

pub(crate) fn read_timeval(memory: Memory, address: u64) -> Result<i64, Errno> {
    let time: libc::timeval = memory.read(address)?;
    nanoseconds(time.tv_sec, time.tv_usec.saturating_mul(MICROSECOND))
}

/// Like [`read_timeval`], but microseconds carry into seconds.
pub(crate) fn read_select_timeout(memory: Memory, address: u64) -> Result<i64, Errno> {
    const MICROS_PER_SECOND: i64 = SECOND / MICROSECOND;
    let time: libc::timeval = memory.read(address)?;
    let seconds = time.tv_sec.saturating_add(time.tv_usec / MICROS_PER_SECOND);
    nanoseconds(seconds, time.tv_usec % MICROS_PER_SECOND * MICROSECOND)
}

fn nanoseconds(seconds: i64, nanos: i64) -> Result<i64, Errno> {
    if seconds < 0 || !(0..SECOND).contains(&nanos) {
        return Err(Errno::INVAL);
    }
    Ok(seconds.saturating_mul(SECOND).saturating_add(nanos).min(MAX_TIME))
}
