//! The clocks of a node, and moments on them.

use rustix::io::Errno;

/// In the id of a CPU-time clock: it is that of a thread, not of a process.
const THREAD_CLOCK_BIT: i32 = 4;

/// A reading of a node's clock at which something happens. The true time of that moment changes
/// when the clock is stepped or drifts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Deadline {
    Never,
    Monotonic(i64),
    Realtime(i64),
}

impl Deadline {
    pub fn plus(self, span: i64) -> Deadline {
        match self {
            Deadline::Never => Deadline::Never,
            Deadline::Monotonic(time) => Deadline::Monotonic(time.saturating_add(span)),
            Deadline::Realtime(time) => Deadline::Realtime(time.saturating_add(span)),
        }
    }
}

/// What a clock id measures.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClockKind {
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
            // A negative id is `!pid << 3`, with flags in the lower bits.
            id if id < 0 && id & THREAD_CLOCK_BIT != 0 => ClockKind::ThreadCpu,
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
