//! Emulates the timeouts of `epoll_wait`, `poll`, `select` and their variants. The events
//! themselves always come from the kernel.

use std::os::fd::OwnedFd;

use rustix::event::{PollFd, PollFlags};
use rustix::io::Errno;

use crate::arch::nr;
use crate::kernel::poll_now;
use crate::scheduler::WakeOn;
use crate::syscall::{CallResult, Outcome, Syscall, Wait, Waited};
use crate::time::{Clock, Deadline, MILLISECOND, read_select_timeout, read_timespec, timespec, timeval};

/// With more descriptors than this, the thread polls them itself instead of the tracer.
const MAX_COPIED_DESCRIPTORS: usize = 64;
/// The kernel refuses more, or ignores those beyond the process's table.
const MAX_DESCRIPTORS: usize = 1 << 20;

/// The arguments of one of these calls.
struct PollCall {
    /// In nanoseconds; `None` waits for ever.
    timeout: Option<i64>,
    /// The index of the timeout argument, if the kernel writes the remaining time back to it.
    updated: Option<usize>,
    /// Whether it has a signal mask.
    masked: bool,
}

pub(crate) fn poll(call: &mut Syscall, clock: &Clock) -> CallResult {
    let PollCall { timeout, updated, masked } = PollCall::decode(call)?;
    if timeout == Some(0) {
        call.note_idle_unless(|call| copy_watched(call).is_none_or(|fds| any_ready(&fds)));
        return Ok(Outcome::Run);
    }
    let deadline = timeout.map_or(Deadline::Never, |span| clock.after(call.node, span));
    let would_block = call.take_would_block();
    let watched = copy_watched(call);
    let ready = watched.as_deref().is_some_and(any_ready);
    if ready && !would_block && updated.is_none() {
        return Ok(Outcome::Run);
    }
    let remaining = call.time_left(clock, deadline);
    let outcome = if !would_block && (ready || masked || watched.is_none()) {
        attempt(call, updated, deadline)
    } else {
        call.pending().sees_blocked_signals = masked;
        let wake_on = match watched {
            // `select` ignores some events that `poll` reports; they must not wake it again and again.
            Some(descriptors) if !ready => WakeOn::Descriptors(descriptors),
            _ => WakeOn::Activity,
        };
        wait(call, clock, wake_on, deadline)
    };
    let goes_on = !matches!(outcome, Outcome::Block { .. }) && !call.has_halted();
    if goes_on && let Some(position) = updated {
        write_remaining_time(call, call.args[position], remaining);
    }
    Ok(outcome)
}

/// The kernel gets no timeout that it would write real time back to.
fn attempt(call: &mut Syscall, updated: Option<usize>, deadline: Deadline) -> Outcome {
    let request = match updated {
        Some(position) => call.request().with_argument(position, 0),
        None => call.request(),
    };
    let result = call.attempt(request);
    if call.has_waited() {
        call.pending().deadline.get_or_insert(deadline);
    }
    result.into()
}

fn wait(call: &mut Syscall, clock: &Clock, wake_on: WakeOn, deadline: Deadline) -> Outcome {
    match call.wait(clock, Wait { wake_on, deadline, restartable: false }) {
        Waited::Waits(outcome) => outcome,
        Waited::TimedOut => {
            clear_events(call);
            Outcome::Return(0)
        }
    }
}

/// As in the kernel, a timeout that cannot be written is no error.
fn write_remaining_time(call: &Syscall, address: u64, remaining: i64) {
    let _ = match call.number {
        nr::SYS_select => call.memory().write_optional(address, &timeval(remaining)),
        _ => call.memory().write_optional(address, &timespec(remaining)),
    };
}

impl PollCall {
    fn decode(call: &Syscall) -> Result<PollCall, Errno> {
        let memory = call.memory();
        let millis = |at: usize| Some(i64::from(call.args[at] as i32) * MILLISECOND).filter(|span| *span >= 0);
        let pointer = |at: usize| Some(call.args[at]).filter(|address| *address != 0);
        let nanos = |at: usize| pointer(at).map(|address| read_timespec(memory, address)).transpose();
        let timeout = match call.number {
            nr::SYS_epoll_wait | nr::SYS_epoll_pwait => millis(3),
            nr::SYS_epoll_pwait2 => nanos(3)?,
            nr::SYS_poll => millis(2),
            nr::SYS_ppoll => nanos(2)?,
            nr::SYS_pselect6 => nanos(4)?,
            _ => pointer(4).map(|address| read_select_timeout(memory, address)).transpose()?,
        };
        let updated = match call.number {
            nr::SYS_ppoll if timeout.is_some() => Some(2),
            nr::SYS_select | nr::SYS_pselect6 => Some(4),
            _ => None,
        };
        let masked = match call.number {
            nr::SYS_epoll_pwait | nr::SYS_epoll_pwait2 => pointer(4).is_some(),
            nr::SYS_ppoll => pointer(3).is_some(),
            // Its argument points to the pointer to the mask.
            nr::SYS_pselect6 => pointer(5).is_some_and(|address| memory.read::<u64>(address) != Ok(0)),
            _ => false,
        };
        Ok(PollCall { timeout, updated, masked })
    }
}

/// Copies of the descriptors that the call watches; `None` if only the thread can poll them.
fn copy_watched(call: &mut Syscall) -> Option<Vec<(OwnedFd, PollFlags)>> {
    if call.signalfd_may_be_ready() {
        return None;
    }
    let watched = watched(call).filter(|watched| watched.len() <= MAX_COPIED_DESCRIPTORS)?;
    watched.into_iter().map(|(fd, events)| Some((call.copy_fd(fd)?, events))).collect()
}

fn any_ready(watched: &[(OwnedFd, PollFlags)]) -> bool {
    poll_now(&mut watched.iter().map(|(fd, events)| PollFd::new(fd, *events)).collect::<Vec<_>>())
}

/// The descriptors and events of a call; `None` if its arguments are invalid.
fn watched(call: &Syscall) -> Option<Vec<(i32, PollFlags)>> {
    match call.number {
        nr::SYS_poll | nr::SYS_ppoll => {
            let used = poll_list(call)?.into_iter().filter(|entry| entry.fd >= 0);
            Some(used.map(|entry| (entry.fd, PollFlags::from_bits_retain(entry.events as u16))).collect())
        }
        nr::SYS_select | nr::SYS_pselect6 => selected(call),
        _ => {
            // The descriptor must be an epoll instance. Any other kind is a bug in the program,
            // which then waits instead of failing.
            let [epoll, _, max_events, ..] = call.args;
            (max_events as i32 > 0).then(|| vec![(epoll as i32, PollFlags::IN)])
        }
    }
}

fn poll_list(call: &Syscall) -> Option<Vec<libc::pollfd>> {
    let [list, count, ..] = call.args;
    call.memory().read_array(list, descriptor_count(count)?).ok()
}

fn selected(call: &Syscall) -> Option<Vec<(i32, PollFlags)>> {
    let count = descriptor_count(call.args[0])?;
    let mut watched = Vec::new();
    for (address, events) in select_sets(call) {
        let set = call.memory().read_bytes(address, count.div_ceil(8)).ok()?;
        let members = (0..count).filter(|fd| set[fd / 8] >> (fd % 8) & 1 == 1);
        watched.extend(members.map(|fd| (fd as i32, events)));
    }
    Some(watched)
}

fn descriptor_count(argument: u64) -> Option<usize> {
    let count = argument as u32 as usize;
    (count <= MAX_DESCRIPTORS).then_some(count)
}

fn select_sets(call: &Syscall) -> impl Iterator<Item = (u64, PollFlags)> {
    let [_, read, write, except, ..] = call.args;
    let sets = [(read, PollFlags::IN), (write, PollFlags::OUT), (except, PollFlags::PRI)];
    sets.into_iter().filter(|(address, _)| *address != 0)
}

/// Writes the output of a call that has timed out.
fn clear_events(call: &Syscall) {
    match call.number {
        nr::SYS_poll | nr::SYS_ppoll => {
            let mut list = poll_list(call).unwrap_or_default();
            list.iter_mut().for_each(|entry| entry.revents = 0);
            let _ = call.memory().write_array(call.args[0], &list);
        }
        nr::SYS_select | nr::SYS_pselect6 => {
            let count = descriptor_count(call.args[0]).unwrap_or(MAX_DESCRIPTORS);
            let empty_set = vec![0u64; count.div_ceil(u64::BITS as usize)];
            for (address, _) in select_sets(call) {
                let _ = call.memory().write_array(address, &empty_set);
            }
        }
        _ => {}
    }
}
