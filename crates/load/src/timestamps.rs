//! Uses the kernel's receive timestamps as completion times, so that the engine need not wake up
//! for each response.
//!
//! The timestamps are wall-clock times. They are converted to the run's clock with the offset
//! between the two clocks, which is measured at every poll. If the offset has jumped, the wall
//! clock was set, and the timestamps of that poll are ignored. A response must never appear earlier
//! than it arrived, or its operation could wrongly seem to precede others. Of the last two offsets,
//! the one that gives the later time is therefore used.

use std::io;
use std::mem;
use std::os::fd::{AsRawFd, OwnedFd};

use base::Time;
use rustix::io::Errno;
use rustix::time::{ClockId, clock_gettime};

/// Converts kernel timestamps to the run's clock.
#[derive(Debug, Default)]
pub(crate) struct ReceiveClock {
    /// The wall clock minus the run's clock, in nanoseconds, at the last poll and at the one
    /// before.
    offset: i64,
    previous_offset: i64,
    /// Whether the wall clock had not jumped at the last poll.
    is_steady: bool,
}

/// An offset change this large means that the wall clock was set. It exceeds both the drift
/// between two polls and the time to read the two clocks.
const CLOCK_JUMP_NS: u64 = 50_000;

impl ReceiveClock {
    /// Measures the offset. The wall clock is read first, so a preemption between the reads makes
    /// responses seem later, never earlier.
    pub(crate) fn calibrate(&mut self, now: impl FnOnce() -> Time) {
        let wall = clock_gettime(ClockId::Realtime);
        let offset = nanos(wall.tv_sec, wall.tv_nsec) - now().0 as i64;
        self.is_steady = offset.abs_diff(self.offset) < CLOCK_JUMP_NS;
        self.previous_offset = self.offset;
        self.offset = offset;
    }

    fn time(&self, stamp: libc::timespec) -> Option<Time> {
        let time = nanos(stamp.tv_sec, stamp.tv_nsec) - self.offset.min(self.previous_offset);
        u64::try_from(time).ok().filter(|_| self.is_steady).map(Time)
    }
}

fn nanos(seconds: i64, nanos: i64) -> i64 {
    seconds * 1_000_000_000 + nanos
}

/// Turns receive timestamps on or off for this socket. A socket that does not support them is left
/// unchanged.
pub(crate) fn set_enabled(socket: &OwnedFd, wanted: bool) {
    let value = libc::c_int::from(wanted);
    let size = size_of_val(&value) as libc::socklen_t;
    // SAFETY: the call reads `size` bytes of `value`, which lives until it returns.
    unsafe {
        libc::setsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, libc::SO_TIMESTAMPNS, (&raw const value).cast(), size)
    };
}

/// Room for one timestamp, aligned as control messages are.
type ControlBuffer = [u64; 8];

/// Reads once, like `recv`, and also returns the kernel's timestamp of the last byte if there is
/// one.
pub(crate) fn receive(
    socket: &OwnedFd,
    buffer: &mut [u8],
    clock: &ReceiveClock,
) -> Result<(usize, Option<Time>), Errno> {
    let mut control: ControlBuffer = [0; 8];
    let mut bytes = libc::iovec { iov_base: buffer.as_mut_ptr().cast(), iov_len: buffer.len() };
    // SAFETY: all zeros is a valid message header: it points nowhere.
    let mut message: libc::msghdr = unsafe { mem::zeroed() };
    message.msg_iov = &raw mut bytes;
    message.msg_iovlen = 1;
    message.msg_control = control.as_mut_ptr().cast();
    message.msg_controllen = size_of::<ControlBuffer>() as _;
    // SAFETY: the header points to `buffer` and `control` with their lengths, which live until the
    // call returns.
    let count = unsafe { libc::recvmsg(socket.as_raw_fd(), &raw mut message, libc::MSG_DONTWAIT) };
    let Ok(count) = usize::try_from(count) else {
        return Err(Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::IO));
    };
    Ok((count, timestamp(&message).and_then(|stamp| clock.time(stamp))))
}

/// The timestamp among the control messages that the kernel wrote.
fn timestamp(message: &libc::msghdr) -> Option<libc::timespec> {
    // SAFETY: the kernel has set the length of the control messages; the result is null, or points
    // to a whole header among them.
    let first = unsafe { libc::CMSG_FIRSTHDR(message).as_ref() }?;
    let is_stamp = (first.cmsg_level, first.cmsg_type) == (libc::SOL_SOCKET, libc::SCM_TIMESTAMPNS);
    // SAFETY: a message of this type carries a `timespec`, perhaps not aligned.
    is_stamp.then(|| unsafe { libc::CMSG_DATA(first).cast::<libc::timespec>().read_unaligned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wall_clock_that_was_set_dates_no_answer() {
        let mut clock = ReceiveClock::default();
        let wall = clock_gettime(ClockId::Realtime);
        let stamp = libc::timespec { tv_sec: wall.tv_sec, tv_nsec: wall.tv_nsec };
        let run_began = nanos(wall.tv_sec, wall.tv_nsec) as u64 - 1_000_000;
        let now = |set_by: u64| {
            let wall = clock_gettime(ClockId::Realtime);
            Time(nanos(wall.tv_sec, wall.tv_nsec) as u64 - run_began + set_by)
        };
        clock.calibrate(|| now(0));
        assert_eq!(clock.time(stamp), None, "nothing to compare with");
        // The machine may interrupt between the two clocks: then the look is not believed either.
        let seen = (0..100).find_map(|_| {
            clock.calibrate(|| now(0));
            clock.time(stamp)
        });
        assert!(seen.is_some_and(|seen| seen.0.abs_diff(1_000_000) < CLOCK_JUMP_NS), "{seen:?}");
        clock.calibrate(|| now(1_000_000));
        assert_eq!(clock.time(stamp), None);
    }

    #[test]
    fn a_small_correction_of_the_wall_clock_makes_no_answer_earlier() {
        let at = 1_000_000;
        let stamp = libc::timespec { tv_sec: 0, tv_nsec: 5_000_000 };
        for (previous_offset, offset) in [(at, at + 20_000), (at + 20_000, at)] {
            let clock = ReceiveClock { offset, previous_offset, is_steady: true };
            assert_eq!(clock.time(stamp), Some(Time(4_000_000)), "{previous_offset}, then {offset}");
        }
    }
}
