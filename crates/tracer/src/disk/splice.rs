//! Handles the calls that copy from one descriptor to another: `sendfile`, `splice` and
//! `copy_file_range`.
//!
//! The kernel gives up on these as soon as a signal is pending, so they cannot be
//! [attempted](World::attempt). Their pipes and sockets are made non-blocking for the call instead.

use rustix::event::{PollFd, PollFlags};
use rustix::fs::{FileType, OFlags};
use rustix::io::Errno;

use super::content::{MAX_TRANSFER_BYTES, OpenFile};
use super::inodes::file_type;
use crate::legacy as kernel;
use crate::legacy::{CallResult, ERESTARTSYS, Outcome, failure, with_argument};
use crate::legacy::{Wait, WakeOn, poll_now};
use crate::process::Thread;
use crate::world::World;

/// One end of a copy.
struct End {
    open: OpenFile,
    /// The offset, if the call gives one.
    offset: Option<u64>,
    events: PollFlags,
}

impl End {
    fn is_stream(&self) -> bool {
        matches!(file_type(&self.open.stat), FileType::Fifo | FileType::Socket)
    }

    fn is_ready(&self) -> bool {
        poll_now(&mut [PollFd::new(&self.open.file, self.events)])
    }

    fn is_blocking(&self, thread: &Thread) -> bool {
        let is_pipe = file_type(&self.open.stat).is_fifo();
        let has_flag = thread.call() == libc::SYS_splice && thread.registers.r9 as u32 & libc::SPLICE_F_NONBLOCK != 0;
        self.is_stream() && !self.open.flags.contains(OFlags::NONBLOCK) && !(is_pipe && has_flag)
    }

    /// The bytes that it can supply now.
    fn available(&self) -> u64 {
        if !self.open.is_regular() {
            return rustix::io::ioctl_fionread(&self.open.file).unwrap_or(MAX_TRANSFER_BYTES);
        }
        let offset = self.offset.or_else(|| rustix::fs::tell(&self.open.file).ok());
        self.open.size().saturating_sub(offset.unwrap_or(0))
    }
}

impl World {
    /// `sendfile` and `splice`. The network module handles those that write to a TCP connection.
    pub(crate) fn send_file(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let source = thread.arguments()[usize::from(thread.call() == libc::SYS_sendfile)];
        if let Some(source) = self.open_file(index, source) {
            self.before_read(index, &source.stat)?;
        }
        self.splice_call(index, World::copy_call)
    }

    pub(crate) fn copy_call(&mut self, index: usize) -> CallResult {
        let Some((ends, position)) = self.copy_ends(index) else { return Ok(Outcome::Run) };
        if self.take_would_block(index) {
            return Ok(self.wait_for_ends(index, ends));
        }
        let ([source, target], thread) = (&ends, &self.processes[index]);
        let transferred = self.legacy.call().transferred();
        let (call, remaining) = (thread.registers, thread.arguments()[position] - transferred);
        let range = target.open.written_range(target.offset, remaining.min(source.available()), 0);
        let range = range.filter(|_| target.open.is_regular());
        if range.as_ref().is_some_and(|it| self.stops_before_write(index, target.open.fd, it.end > target.open.size()))
        {
            return Ok(Outcome::Suspended);
        }
        self.before_read(index, &source.open.stat)?;
        range.iter().try_for_each(|range| self.before_write(index, &target.open, range))?;
        let streams = || ends.iter().filter(|end| end.is_stream()).map(|end| &end.open);
        streams().try_for_each(|open| rustix::fs::fcntl_setfl(&open.file, open.flags | OFlags::NONBLOCK))?;
        let result = self.execute_as(index, &with_argument(call, position, remaining));
        streams().try_for_each(|open| rustix::fs::fcntl_setfl(&open.file, open.flags))?;
        let Some(result) = result else { return Ok(Outcome::Suspended) };
        if let Some(range) = range.filter(|_| result > 0 && target.open.syncs_write(0)) {
            return self.sync_written(index, &target.open, range.start, Some(result));
        }
        let (thread, transferred) = (&self.processes[index], transferred + result.max(0) as u64);
        let mut waiting = ends.iter().filter(|end| end.is_stream() && (result > 0 || !end.is_ready()));
        // Only `sendfile` to a socket goes on until it has sent everything.
        let is_partial = source.open.is_regular()
            && !file_type(&target.open.stat).is_fifo()
            && (1..remaining as i64).contains(&result);
        let has_stream = target.is_stream() || source.is_stream();
        if (result == failure(Errno::AGAIN) || is_partial) && has_stream && waiting.all(|end| end.is_blocking(thread)) {
            kernel::interrupt(thread.tid);
            if is_partial {
                self.scheduler.activity.note(thread.node);
            }
            self.restart(index, ERESTARTSYS);
            (self.pending(index).transferred, self.pending(index).would_block) = (transferred, !is_partial);
            return Ok(Outcome::Suspended);
        }
        Ok(Outcome::Return(if transferred > 0 { transferred as i64 } else { result }))
    }

    /// The source and the target, and the position of the length among the arguments.
    fn copy_ends(&self, index: usize) -> Option<([End; 2], usize)> {
        let thread = &self.processes[index];
        let end = |fd: u64, offset: u64, events: PollFlags| {
            let offset = if offset == 0 { None } else { Some(kernel::read_words::<1>(thread.tid, offset)?[0]) };
            Some(End { open: self.open_file(index, fd)?, offset, events })
        };
        let [first, second, third, fourth, ..] = thread.arguments();
        Some(match thread.call() {
            libc::SYS_sendfile => ([end(second, third, PollFlags::IN)?, end(first, 0, PollFlags::OUT)?], 3),
            _ => ([end(first, second, PollFlags::IN)?, end(third, fourth, PollFlags::OUT)?], 4),
        })
    }

    fn wait_for_ends(&mut self, index: usize, ends: [End; 2]) -> Outcome {
        let writes = !ends[0].is_stream() || ends[0].is_ready();
        let [source, target] = ends;
        let end = if writes { target } else { source };
        let deadline = self.socket_deadline(index, &end.open.file, writes);
        let wake_on = match end.is_ready() {
            true => WakeOn::Activity,
            false => WakeOn::Descriptors(vec![(end.open.file, end.events)]),
        };
        let transferred = self.pending(index).transferred as i64;
        let waited = self.wait(index, Wait { wake_on, deadline, restartable: true });
        waited.or_return(if transferred > 0 { transferred } else { failure(Errno::AGAIN) })
    }
}
