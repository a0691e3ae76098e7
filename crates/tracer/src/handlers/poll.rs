//! Emulates the timeouts of `epoll_wait`, `poll`, `select` and their variants. The events
//! themselves always come from the kernel.

use std::os::fd::OwnedFd;

use rustix::event::{PollFd, PollFlags};
use rustix::io::Errno;

use crate::handlers::clocks::{MILLISECOND, read_timespec, read_timeval, timespec, timeval};
use crate::kernel;
use crate::process::thread::Thread;
use crate::syscall::execution::{CallResult, Outcome, with_argument};
use crate::syscall::waiting::{Wait, Waited, WakeOn, poll_now};
use crate::time::clock::Deadline;
use crate::world::World;

/// With more descriptors than this, the thread polls them itself instead of the tracer.
const MAX_COPIED_DESCRIPTORS: usize = 64;
/// The kernel refuses more, or ignores those beyond the process's table.
const MAX_DESCRIPTORS: u64 = 1 << 20;

/// The arguments of one of these calls.
struct PollCall {
    /// In nanoseconds; `None` waits for ever.
    timeout: Option<i64>,
    /// The index of the timeout argument, if the kernel writes the remaining time back to it.
    updated: Option<usize>,
    /// Whether it has a signal mask.
    masked: bool,
}

impl World {
    pub(crate) fn poll_call(&mut self, index: usize) -> CallResult {
        let call = PollCall::read(&self.threads[index])?;
        if call.timeout == Some(0) {
            self.idle_call_unless(index, |world| world.copy_watched(index).is_none_or(|fds| any_ready(&fds)));
            return Ok(Outcome::Run);
        }
        let deadline = call.timeout.map_or(Deadline::Never, |span| self.clock.after(self.threads[index].node, span));
        let would_block = self.take_would_block(index);
        let watched = self.copy_watched(index);
        let ready = watched.as_deref().is_some_and(any_ready);
        if ready && !would_block && call.updated.is_none() {
            return Ok(Outcome::Run);
        }
        let remaining = self.time_left(index, deadline);
        let outcome = if !would_block && (ready || call.masked || watched.is_none()) {
            let registers = self.threads[index].registers;
            self.attempt(index, &call.updated.map_or(registers, |at| with_argument(registers, at, 0))).into()
        } else {
            self.pending(index).sees_blocked_signals = call.masked;
            // `select` ignores some events that `poll` reports; they must not wake it again and again.
            let wake_on = watched.filter(|_| !ready).map_or(self.any_activity(index), WakeOn::Descriptors);
            let waited = self.wait(index, Wait { wake_on, deadline, restartable: false });
            if waited == Waited::TimedOut {
                clear_events(&self.threads[index]);
            }
            waited.or_return(0)
        };
        let thread = &mut self.threads[index];
        if let Some(pending) = &mut thread.pending {
            pending.deadline.get_or_insert(deadline);
        }
        if let Some(position) = call.updated.filter(|_| thread.is_ready()) {
            let remaining = if thread.call() == libc::SYS_select { timeval(remaining) } else { timespec(remaining) };
            kernel::write_words(thread.tid, thread.arguments()[position], &remaining);
        }
        Ok(outcome)
    }

    /// Copies of the descriptors that the call watches; `None` if only the thread can poll them.
    fn copy_watched(&mut self, index: usize) -> Option<Vec<(OwnedFd, PollFlags)>> {
        if self.signalfd_may_be_ready(index) {
            return None;
        }
        let thread = &self.threads[index];
        let watched = watched(thread).filter(|watched| watched.len() <= MAX_COPIED_DESCRIPTORS)?;
        watched.into_iter().map(|(fd, events)| Some((thread.copy_fd(fd)?, events))).collect()
    }
}

impl PollCall {
    fn read(thread: &Thread) -> Result<PollCall, Errno> {
        let (tid, arguments) = (thread.tid, thread.arguments());
        let millis = |at: usize| Some(i64::from(arguments[at] as i32) * MILLISECOND).filter(|span| *span >= 0);
        let given = |at: usize| Some(arguments[at]).filter(|address| *address != 0);
        let nanos = |at: usize| given(at).map(|address| read_timespec(tid, address)).transpose();
        let (timeout, updated, mask) = match thread.call() {
            libc::SYS_epoll_wait => (millis(3), None, None),
            libc::SYS_epoll_pwait => (millis(3), None, given(4)),
            libc::SYS_epoll_pwait2 => (nanos(3)?, None, given(4)),
            libc::SYS_poll => (millis(2), None, None),
            libc::SYS_ppoll => (nanos(2)?, Some(2), given(3)),
            libc::SYS_pselect6 => (nanos(4)?, Some(4), given(5).filter(|at| kernel::read_words(tid, *at) != Some([0]))),
            _ => (given(4).map(|address| read_timeval(tid, address, true)).transpose()?, Some(4), None),
        };
        let is_select = matches!(thread.call(), libc::SYS_select | libc::SYS_pselect6);
        Ok(PollCall { timeout, updated: updated.filter(|_| timeout.is_some() || is_select), masked: mask.is_some() })
    }
}

fn any_ready(watched: &[(OwnedFd, PollFlags)]) -> bool {
    poll_now(&mut watched.iter().map(|(fd, events)| PollFd::new(fd, *events)).collect::<Vec<_>>())
}

/// The descriptors and events of a call; `None` if its arguments are invalid.
fn watched(thread: &Thread) -> Option<Vec<(i32, PollFlags)>> {
    match thread.call() {
        libc::SYS_poll | libc::SYS_ppoll => {
            let entry = |entry: &[u8; 8]| {
                let word = u64::from_le_bytes(*entry);
                (word as i32, PollFlags::from_bits_retain((word >> 32) as u16))
            };
            Some(poll_list(thread)?.as_chunks().0.iter().map(entry).filter(|(fd, _)| *fd >= 0).collect())
        }
        libc::SYS_select | libc::SYS_pselect6 => {
            let count = Some(thread.registers.rdi as u32 as u64).filter(|count| *count <= MAX_DESCRIPTORS)? as usize;
            let mut watched = Vec::new();
            for (address, events) in select_sets(thread) {
                let set = kernel::read_bytes(thread.tid, address, count.div_ceil(8))?;
                watched.extend((0..count).filter(|fd| set[fd / 8] >> (fd % 8) & 1 == 1).map(|fd| (fd as i32, events)));
            }
            Some(watched)
        }
        // `maxevents` must be positive, and the descriptor an epoll instance. Any other kind of
        // descriptor is a bug in the program, which then waits instead of failing.
        _ => (thread.registers.rdx as i32 > 0).then(|| vec![(thread.registers.rdi as i32, PollFlags::IN)]),
    }
}

/// The bytes of the array of `struct pollfd`.
fn poll_list(thread: &Thread) -> Option<Vec<u8>> {
    let count = Some(thread.registers.rsi as u32 as u64).filter(|count| *count <= MAX_DESCRIPTORS)?;
    kernel::read_bytes(thread.tid, thread.registers.rdi, 8 * count as usize)
}

fn select_sets(thread: &Thread) -> impl Iterator<Item = (u64, PollFlags)> + use<> {
    let [_, read, write, except, ..] = thread.arguments();
    [(read, PollFlags::IN), (write, PollFlags::OUT), (except, PollFlags::PRI)].into_iter().filter(|set| set.0 != 0)
}

/// Writes the output of a call that has timed out.
fn clear_events(thread: &Thread) {
    match thread.call() {
        libc::SYS_poll | libc::SYS_ppoll => {
            let mut list = poll_list(thread).unwrap_or_default();
            list.chunks_mut(8).for_each(|entry| entry[6..].fill(0));
            kernel::write(thread.tid, thread.registers.rdi, &list);
        }
        libc::SYS_select | libc::SYS_pselect6 => {
            let zeros = vec![0; u64::from(thread.registers.rdi as u32).min(MAX_DESCRIPTORS).div_ceil(64) as usize];
            select_sets(thread).for_each(|(address, _)| _ = kernel::write_words(thread.tid, address, &zeros));
        }
        _ => {}
    }
}
