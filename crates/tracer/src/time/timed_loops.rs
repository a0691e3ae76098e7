//! Lets time pass in loops that measure themselves.
//!
//! Computing takes no virtual time. A program that spins for longer and longer until the clock
//! shows a difference would therefore never finish. .NET does so in two ways:
//!
//! - It doubles its rounds until two reads are a microsecond apart.
//! - It extrapolates how many more rounds will fill a few microseconds. Each read that comes too
//!   early multiplies the rounds, so at most two may.
//!
//! The tracer cannot measure the work between two reads in a way that repeats. So it counts
//! *repeats*: reads in a row, without a system call, that have the clock and the stack pointer of
//! one of the two reads before. Repeats take longer than other reads. Ordinary loops make them too,
//! so each thread has a budget for that time.

use super::values::{MICROSECOND, MILLISECOND};
use crate::arch::{ReadCost, RepeatCounter};

/// Each read of the clock takes this long, so that a busy wait on it ends.
const READ_NS: i64 = 50;

/// These repeats are slow while the thread has credit.
const SLOW_REPEATS: std::ops::Range<usize> = 3..64;
const SLOW_READ_NS: i64 = 10 * MICROSECOND;
const MAX_CREDIT_NS: i64 = MILLISECOND;
/// A thread earns a nanosecond of credit in this many.
const NS_PER_CREDIT: i64 = 10_000;

/// From this repeat on, some take a microsecond even without credit. Their interval is odd, so
/// that they fall on the ends of measurements as well as on their starts.
const FIRST_STEP: usize = 7;
const STEP_INTERVAL: usize = 3;

/// Measurements of milliseconds are served only while a program starts, and only once. Its thread
/// pauses after so many further repeats, twice in a row, since the first read may start a measurement.
const STARTUP_PAUSES: &[(u64, i64)] =
    &[(24, MILLISECOND), (0, MILLISECOND), (12, 10 * MILLISECOND), (0, 10 * MILLISECOND)];
const STARTUP_NS: i64 = 100 * MILLISECOND;

/// What a read takes after so many repeats.
pub(super) fn read_cost(repeats: usize) -> ReadCost {
    let is_step = repeats >= FIRST_STEP && (repeats - FIRST_STEP).is_multiple_of(STEP_INTERVAL);
    let base_ns = if is_step { READ_NS + MICROSECOND } else { READ_NS };
    let extra_ns = if SLOW_REPEATS.contains(&repeats) { SLOW_READ_NS } else { 0 };
    ReadCost { base_ns: base_ns as u32, extra_ns: extra_ns as u32 }
}

/// The time that the repeats of one thread may still take.
#[derive(Clone, Copy, Default)]
pub(crate) struct RepeatBudget {
    is_exempt: bool,
    /// The true time at which it has its whole credit again.
    full_at: i64,
    pauses: &'static [(u64, i64)],
    startup_end: i64,
}

impl RepeatBudget {
    /// For the thread of a program that starts now.
    pub fn starting(now: i64) -> RepeatBudget {
        RepeatBudget { pauses: STARTUP_PAUSES, startup_end: now + STARTUP_NS, ..RepeatBudget::default() }
    }

    /// For a program in which repeats do not indicate a loop.
    pub fn exempt() -> RepeatBudget {
        RepeatBudget { is_exempt: true, ..RepeatBudget::default() }
    }

    /// For a thread or process that this thread creates.
    pub fn for_child(&self) -> RepeatBudget {
        RepeatBudget { is_exempt: self.is_exempt, ..RepeatBudget::default() }
    }

    /// The counter with which the thread is resumed.
    pub fn counter(&self, now: i64) -> RepeatCounter {
        let pause = if now < self.startup_end { self.pauses.first() } else { None };
        RepeatCounter {
            increment: u64::from(!self.is_exempt),
            credit_ns: MAX_CREDIT_NS - (self.full_at - now).max(0) / NS_PER_CREDIT,
            stop_at: pause.map_or(u64::MAX, |(repeats, _)| *repeats),
            ..RepeatCounter::default()
        }
    }

    /// Takes the counter back when the thread has stopped. Returns for how long it must pause.
    pub fn charge(&mut self, counter: RepeatCounter, now: i64) -> Option<i64> {
        self.full_at = self.full_at.max(now) + counter.spent_ns.clamp(0, MAX_CREDIT_NS) * NS_PER_CREDIT;
        if counter.has_stopped == 0 {
            return None;
        }
        let ((_, pause), later) = self.pauses.split_first()?;
        self.pauses = later;
        Some(*pause)
    }
}
