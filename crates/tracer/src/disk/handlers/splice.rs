//! Handles the calls that copy from one descriptor to another: `sendfile`, `splice` and
//! `copy_file_range`.
//!
//! The kernel gives up on these as soon as a signal is pending, so they cannot be
//! [attempted](Syscall::attempt). Their pipes and sockets are made non-blocking for the call instead.

use std::ops::Range;

use rustix::event::{PollFd, PollFlags};
use rustix::fs::{FileType, OFlags};
use rustix::io::Errno;

use super::arguments::open_file;
use super::syncs::sync_written;
use crate::arch::{Request, nr};
use crate::disk::open_file::{MAX_TRANSFER_BYTES, OpenFile, file_type};
use crate::disk::{DiskEnv, Storage};
use crate::inspect::Observer;
use crate::kernel::poll_now;
use crate::scheduler::WakeOn;
use crate::syscall::{
    CallResult, CopyArguments, CopyEnd, ERESTARTSYS, Outcome, Syscall, Wait, failure, socket_deadline,
};
use crate::time::Clock;

/// One end of a copy.
struct End {
    open: OpenFile,
    /// The offset, if the call gives one.
    offset: Option<u64>,
    events: PollFlags,
}

/// Fails if the source is on a failing disk. Call it before the network takes a copy over.
pub(crate) fn check_copy_source(call: &Syscall, storage: &mut Storage, env: &mut DiskEnv) -> Result<(), Errno> {
    let Some(source) = open_file(call, CopyArguments::decode(call).source.fd) else { return Ok(()) };
    storage.before_read(env, &source.stat)
}

pub(crate) fn copy(
    call: &mut Syscall,
    storage: &mut Storage,
    env: &mut DiskEnv,
    observer: &mut Observer,
) -> CallResult {
    let arguments = CopyArguments::decode(call);
    let Some(source) = End::read(call, arguments.source, PollFlags::IN) else { return Ok(Outcome::Run) };
    let Some(target) = End::read(call, arguments.target, PollFlags::OUT) else { return Ok(Outcome::Run) };
    if call.take_would_block() {
        return Ok(wait_for_ends(call, env.caller.clock, source, target));
    }
    let remaining = arguments.length() - call.transferred();
    let written = target.written_range(remaining.min(source.available()));
    if let Some(range) = &written
        && observer.stops_before_write(call, target.open.fd, range.end > target.open.size())
    {
        return Ok(Outcome::Suspended);
    }
    storage.before_read(env, &source.open.stat)?;
    if let Some(range) = &written {
        storage.before_write(env, &target.open, range)?;
    }
    let result = execute_without_blocking(call, arguments.with_length(remaining), [&source, &target])?;
    let Some(result) = result else { return Ok(Outcome::Suspended) };
    if let Some(range) = written
        && result > 0
        && target.open.syncs_write(0)
    {
        return sync_written(storage, env, &target.open, range.start, result);
    }
    Ok(return_or_restart(call, [&source, &target], remaining, result))
}

fn execute_without_blocking(call: &mut Syscall, request: Request, ends: [&End; 2]) -> Result<Option<i64>, Errno> {
    for End { open, .. } in streams(ends) {
        rustix::fs::fcntl_setfl(&open.file, open.flags | OFlags::NONBLOCK)?;
    }
    let result = call.execute_as(request);
    for End { open, .. } in streams(ends) {
        rustix::fs::fcntl_setfl(&open.file, open.flags)?;
    }
    Ok(result)
}

/// Restarts a call that the kernel would have continued, had its ends been left blocking.
fn return_or_restart(call: &mut Syscall, ends: [&End; 2], wanted: u64, result: i64) -> Outcome {
    let [source, target] = ends;
    let transferred = call.transferred() + result.max(0) as u64;
    // Only `sendfile` to a socket goes on until it has sent everything.
    let wants_all = source.open.is_regular() && !target.is_pipe();
    let is_partial = wants_all && (1..wanted as i64).contains(&result);
    let is_unfinished = is_partial || result == failure(Errno::AGAIN);
    let has_stream = source.is_stream() || target.is_stream();
    let mut awaited = streams(ends).filter(|end| result > 0 || !end.is_ready());
    let continues = is_unfinished && has_stream && awaited.all(|end| end.is_blocking(call));
    if !continues {
        return Outcome::Return(if transferred > 0 { transferred as i64 } else { result });
    }
    if is_partial {
        call.note_progress();
    }
    call.interrupt();
    call.restart(ERESTARTSYS);
    call.pending().transferred = transferred;
    call.pending().would_block = !is_partial;
    Outcome::Suspended
}

fn wait_for_ends(call: &mut Syscall, clock: &Clock, source: End, target: End) -> Outcome {
    let writes = !source.is_stream() || source.is_ready();
    let end = if writes { target } else { source };
    let deadline = socket_deadline(call, clock, &end.open.file, writes);
    let wake_on =
        if end.is_ready() { WakeOn::Activity } else { WakeOn::Descriptors(vec![(end.open.file, end.events)]) };
    let on_timeout = match call.transferred() {
        0 => failure(Errno::AGAIN),
        transferred => transferred as i64,
    };
    call.wait(clock, Wait { wake_on, deadline, restartable: true }).or_return(on_timeout)
}

fn streams(ends: [&End; 2]) -> impl Iterator<Item = &End> {
    ends.into_iter().filter(|end| end.is_stream())
}

impl End {
    /// `None` if an argument is invalid, which the kernel reports.
    fn read(call: &Syscall, end: CopyEnd, events: PollFlags) -> Option<End> {
        let offset = match end.offset_at {
            0 => None,
            at => Some(call.memory().read(at).ok()?),
        };
        Some(End { open: open_file(call, end.fd)?, offset, events })
    }

    fn is_pipe(&self) -> bool {
        file_type(&self.open.stat).is_fifo()
    }

    fn is_stream(&self) -> bool {
        matches!(file_type(&self.open.stat), FileType::Fifo | FileType::Socket)
    }

    fn is_ready(&self) -> bool {
        poll_now(&mut [PollFd::new(&self.open.file, self.events)])
    }

    fn is_blocking(&self, call: &Syscall) -> bool {
        let [.., flags] = call.args;
        let has_flag = call.number == nr::SYS_splice && flags as u32 & libc::SPLICE_F_NONBLOCK != 0;
        let returns_at_once = self.open.flags.contains(OFlags::NONBLOCK) || (self.is_pipe() && has_flag);
        !returns_at_once
    }

    /// The bytes that it can supply now.
    fn available(&self) -> u64 {
        if !self.open.is_regular() {
            return rustix::io::ioctl_fionread(&self.open.file).unwrap_or(MAX_TRANSFER_BYTES);
        }
        self.open.size().saturating_sub(self.open.position(self.offset).unwrap_or(0))
    }

    /// The bytes that change if it is a regular file, and takes `length` of them.
    fn written_range(&self, length: u64) -> Option<Range<u64>> {
        if self.open.is_regular() { self.open.written_range(self.offset, length, 0) } else { None }
    }
}
