//! Handles the calls that read or write a descriptor. Files go to the disk model, and sockets to
//! the network. Calls on blocking pipes and sockets wait in the tracer.

use std::os::fd::OwnedFd;

use rustix::event::{PollFd, PollFlags};
use rustix::fs::{FileType, OFlags, Stat};
use rustix::io::Errno;
use rustix::net::{SocketType, sockopt};

use crate::kernel::{self, Registers};
use crate::process::thread::Thread;
use crate::syscall::execution::{CallResult, ERESTARTSYS, Outcome, failure};
use crate::syscall::waiting::{Wait, WakeOn, poll_now};
use crate::time::clock::Deadline;
use crate::world::World;

/// A pipe or socket that polls as writable takes this many bytes without blocking.
const ATOMIC_WRITE_BYTES: u64 = 2048;
const MAX_IOVECS: u64 = 1024;

/// A call that reads or writes a descriptor, or accepts a connection on it.
pub struct Transfer {
    /// The tracer's copy of the descriptor.
    pub file: OwnedFd,
    pub stat: Stat,
    pub writes: bool,
    /// The `MSG_*` flags of a socket call.
    pub flags: i32,
}

impl Transfer {
    pub fn is_blocking(&self) -> bool {
        self.flags & libc::MSG_DONTWAIT == 0
            && rustix::fs::fcntl_getfl(&self.file).is_ok_and(|flags| !flags.contains(OFlags::NONBLOCK))
    }

    fn events(&self) -> PollFlags {
        if self.writes { PollFlags::OUT } else { PollFlags::IN }
    }

    fn is_ready(&self) -> bool {
        poll_now(&mut [PollFd::new(&self.file, self.events())])
    }

    fn is_socket(&self) -> bool {
        FileType::from_raw_mode(self.stat.st_mode) == FileType::Socket
    }

    /// Whether a blocking call goes on until its whole buffer is transferred.
    fn wants_all(&self) -> bool {
        self.writes
            || self.flags & (libc::MSG_WAITALL | libc::MSG_PEEK) == libc::MSG_WAITALL
                && sockopt::socket_type(&self.file) == Ok(SocketType::STREAM)
    }

    /// Whether a read may fail at once although the descriptor does not poll as ready.
    fn may_be_invalid(&self, call: i64) -> bool {
        let accepts = matches!(call, libc::SYS_accept | libc::SYS_accept4);
        match FileType::from_raw_mode(self.stat.st_mode) {
            _ if matches!(call, libc::SYS_pread64 | libc::SYS_preadv | libc::SYS_preadv2) => true,
            FileType::Socket if self.flags & (libc::MSG_OOB | libc::MSG_ERRQUEUE) != 0 => true,
            FileType::Socket => sockopt::socket_acceptconn(&self.file) != Ok(accepts),
            FileType::Fifo if matches!(call, libc::SYS_read | libc::SYS_readv) => {
                rustix::fs::fcntl_getfl(&self.file).is_ok_and(|flags| flags.contains(OFlags::WRONLY))
            }
            _ => true,
        }
    }
}

impl World {
    pub(crate) fn transfer(&mut self, index: usize, writes: bool) -> CallResult {
        let thread = &self.threads[index];
        let Some(file) = thread.copy_fd(thread.registers.rdi as i32) else { return Ok(Outcome::Run) };
        let flags = match thread.call() {
            libc::SYS_sendto | libc::SYS_recvfrom | libc::SYS_sendmmsg | libc::SYS_recvmmsg => thread.registers.r10,
            libc::SYS_sendmsg | libc::SYS_recvmsg => thread.registers.rdx,
            _ => 0,
        };
        let transfer = Transfer { stat: rustix::fs::fstat(&file)?, file, writes, flags: flags as i32 };
        let device = transfer.stat.st_rdev;
        match FileType::from_raw_mode(transfer.stat.st_mode) {
            FileType::RegularFile if self.roots[thread.root].log == (transfer.stat.st_dev, transfer.stat.st_ino) => {
                if writes {
                    self.record_output(index);
                }
                Ok(Outcome::Run)
            }
            FileType::RegularFile if self.exempt_files.contains(&(transfer.stat.st_dev, transfer.stat.st_ino)) => {
                Ok(Outcome::Run)
            }
            FileType::RegularFile => self.file_transfer(index, transfer),
            FileType::CharacterDevice if !writes && [8, 9].map(|n| libc::makedev(1, n)).contains(&device) => {
                self.fill_random(index, &buffers(thread)).map(Outcome::Return)
            }
            FileType::Directory | FileType::BlockDevice => Ok(Outcome::Run),
            FileType::Socket => self.socket_transfer(index, transfer),
            _ => self.stream_transfer(index, transfer),
        }
    }

    /// Lets the kernel read or write a pipe, a socket or an event descriptor, as soon as it can.
    pub(crate) fn stream_transfer(&mut self, index: usize, transfer: Transfer) -> CallResult {
        if !transfer.is_blocking() {
            self.idle_call_unless(index, |_| transfer.is_ready());
            return Ok(Outcome::Run);
        }
        let would_block = self.take_would_block(index);
        let ready = transfer.is_ready();
        let thread = &self.threads[index];
        let (call, transferred) = (thread.call(), thread.pending.as_ref().map_or(0, |pending| pending.transferred));
        let buffers = buffers(thread);
        let total = total_length(&buffers);
        let is_batch = matches!(call, libc::SYS_sendmmsg | libc::SYS_recvmmsg);
        let cannot_block = if transfer.writes { total <= ATOMIC_WRITE_BYTES } else { !transfer.wants_all() };
        if ready && cannot_block && !would_block && !is_batch && transferred == 0 {
            return Ok(Outcome::Run);
        }
        let is_empty = total == 0 && !buffers.is_empty();
        let only_kernel_knows =
            transfer.writes || is_empty || transfer.may_be_invalid(call) || self.signalfd_may_be_ready(index);
        if !would_block && (ready || only_kernel_knows) {
            let rest =
                if transferred == 0 { self.threads[index].registers } else { self.rest(index, &transfer, &buffers) };
            let Some(result) = self.attempt(index, &rest) else { return Ok(Outcome::Suspended) };
            let transferred = transferred + result.max(0) as u64;
            if result <= 0 || transferred >= total || is_batch || !transfer.wants_all() {
                return Ok(Outcome::Return(if transferred > 0 { transferred as i64 } else { result }));
            }
            self.restart(index, ERESTARTSYS);
            self.pending(index).transferred = transferred;
            self.nodes[self.threads[index].node].activity += 1;
            return Ok(Outcome::Suspended);
        }
        let deadline = self.socket_deadline(index, &transfer.file, transfer.writes);
        let events = transfer.events();
        let wake_on = if ready { self.any_activity(index) } else { WakeOn::Descriptors(vec![(transfer.file, events)]) };
        let on_timeout = if transferred > 0 { transferred as i64 } else { failure(Errno::AGAIN) };
        Ok(self.wait(index, Wait { wake_on, deadline, restartable: true }).or_return(on_timeout))
    }

    /// The deadline that `SO_SNDTIMEO` or `SO_RCVTIMEO` gives a call that starts now.
    pub(crate) fn socket_deadline(&self, index: usize, socket: &OwnedFd, writes: bool) -> Deadline {
        let option = if writes { sockopt::Timeout::Send } else { sockopt::Timeout::Recv };
        let timeout = sockopt::socket_timeout(socket, option).ok().flatten();
        let nanos = timeout.and_then(|timeout| i64::try_from(timeout.as_nanos()).ok());
        nanos.map_or(Deadline::Never, |nanos| self.clock.after(self.threads[index].node, nanos))
    }

    /// A call for the first buffer that a partial transfer has not finished.
    fn rest(&mut self, index: usize, transfer: &Transfer, buffers: &[(u64, u64)]) -> Registers {
        let mut skip = self.pending(index).transferred;
        let unfinished = buffers.iter().find_map(|&(address, length)| {
            let used = skip.min(length);
            skip -= used;
            (used < length).then_some((address + used, length - used))
        });
        let (rsi, rdx) = unfinished.unwrap_or_default();
        // Linux raises no `SIGPIPE` from a send that has transferred something.
        let (call, flags) = match (transfer.is_socket(), transfer.writes) {
            (true, true) => (libc::SYS_sendto, transfer.flags | libc::MSG_NOSIGNAL),
            (true, false) => (libc::SYS_recvfrom, transfer.flags),
            (false, _) => (libc::SYS_write, 0),
        };
        Registers { orig_rax: call as u64, rsi, rdx, r10: flags as u64, r8: 0, r9: 0, ..self.threads[index].registers }
    }
}

/// The address and length of each buffer of the thread's read or write.
pub fn buffers(thread: &Thread) -> Vec<(u64, u64)> {
    let [_, address, length, ..] = thread.arguments();
    match thread.call() {
        libc::SYS_accept | libc::SYS_accept4 | libc::SYS_sendmmsg | libc::SYS_recvmmsg => Vec::new(),
        libc::SYS_readv | libc::SYS_preadv | libc::SYS_preadv2 => read_iovecs(thread.tid, address, length),
        libc::SYS_writev | libc::SYS_pwritev | libc::SYS_pwritev2 => read_iovecs(thread.tid, address, length),
        libc::SYS_sendmsg | libc::SYS_recvmsg => {
            kernel::read_words(thread.tid, address + 16) // msg_iov, msg_iovlen
                .map_or_else(Vec::new, |[iovecs, count]| read_iovecs(thread.tid, iovecs, count))
        }
        _ => vec![(address, length)],
    }
}

pub fn total_length(buffers: &[(u64, u64)]) -> u64 {
    buffers.iter().fold(0, |sum, (_, length)| sum.saturating_add(*length))
}

/// An array of `struct iovec`; empty if it is invalid.
pub fn read_iovecs(tid: i32, address: u64, count: u64) -> Vec<(u64, u64)> {
    let bytes = (count <= MAX_IOVECS).then(|| kernel::read_bytes(tid, address, 16 * count as usize)).flatten();
    let words: Vec<u64> =
        bytes.unwrap_or_default().as_chunks().0.iter().map(|word| u64::from_le_bytes(*word)).collect();
    words.chunks(2).map(|iovec| (iovec[0], iovec[1])).collect()
}
