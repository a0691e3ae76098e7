//! Decodes the calls that read or write a descriptor. Those on blocking pipes and sockets wait in
//! the tracer.

use std::os::fd::OwnedFd;

use rustix::event::{PollFd, PollFlags};
use rustix::fs::{FileType, OFlags, Stat};
use rustix::io::Errno;
use rustix::net::{SocketType, sockopt};

use super::call::Syscall;
use super::outcome::{CallResult, Outcome};
use super::waiting::Wait;
use crate::arch::{Request, nr};
use crate::kernel::results::{ERESTARTSYS, failure};
use crate::kernel::{IoVec, Memory, MessageHeader, poll_now};
use crate::scheduler::WakeOn;
use crate::time::{Clock, Deadline};

/// A pipe or socket that polls as writable takes this many bytes without blocking.
const ATOMIC_WRITE_BYTES: u64 = 2048;
const MAX_IOVECS: u64 = 1024;

/// A call that reads or writes a descriptor, or accepts a connection on it.
pub(crate) struct Transfer {
    /// The tracer's copy of the descriptor.
    pub file: OwnedFd,
    pub stat: Stat,
    pub writes: bool,
    /// The `MSG_*` flags of a socket call.
    pub flags: i32,
}

impl Transfer {
    /// `None` if the descriptor is not open.
    pub fn decode(call: &Syscall, writes: bool) -> Result<Option<Transfer>, Errno> {
        let Some(file) = call.copy_fd(call.args[0] as i32) else { return Ok(None) };
        let stat = rustix::fs::fstat(&file)?;
        let flags = match call.number {
            nr::SYS_sendto | nr::SYS_recvfrom | nr::SYS_sendmmsg | nr::SYS_recvmmsg => call.args[3] as i32,
            nr::SYS_sendmsg | nr::SYS_recvmsg => call.args[2] as i32,
            _ => 0,
        };
        Ok(Some(Transfer { file, stat, writes, flags }))
    }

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
        if self.writes {
            return true;
        }
        let waits_for_all = self.flags & (libc::MSG_WAITALL | libc::MSG_PEEK) == libc::MSG_WAITALL;
        waits_for_all && sockopt::socket_type(&self.file) == Ok(SocketType::STREAM)
    }

    /// Whether a read may fail at once although the descriptor does not poll as ready.
    fn may_be_invalid(&self, call: i64) -> bool {
        let accepts = matches!(call, nr::SYS_accept | nr::SYS_accept4);
        match FileType::from_raw_mode(self.stat.st_mode) {
            _ if matches!(call, nr::SYS_pread64 | nr::SYS_preadv | nr::SYS_preadv2) => true,
            FileType::Socket if self.flags & (libc::MSG_OOB | libc::MSG_ERRQUEUE) != 0 => true,
            FileType::Socket => sockopt::socket_acceptconn(&self.file) != Ok(accepts),
            FileType::Fifo if matches!(call, nr::SYS_read | nr::SYS_readv) => {
                rustix::fs::fcntl_getfl(&self.file).is_ok_and(|flags| flags.contains(OFlags::WRONLY))
            }
            _ => true,
        }
    }
}

/// Lets the kernel read or write a pipe, a socket or an event descriptor, as soon as it can.
pub(crate) fn stream_transfer(call: &mut Syscall, clock: &Clock, transfer: Transfer) -> CallResult {
    if !transfer.is_blocking() {
        call.note_idle_unless(|_| transfer.is_ready());
        return Ok(Outcome::Run);
    }
    let would_block = call.take_would_block();
    let ready = transfer.is_ready();
    let transferred = call.transferred();
    let buffers = buffers(call);
    let total = total_length(&buffers);
    let cannot_block = if transfer.writes { total <= ATOMIC_WRITE_BYTES } else { !transfer.wants_all() };
    if ready && cannot_block && !would_block && !is_batch(call) && transferred == 0 {
        return Ok(Outcome::Run);
    }
    let is_empty = total == 0 && !buffers.is_empty();
    let only_kernel_knows =
        transfer.writes || is_empty || transfer.may_be_invalid(call.number) || call.signalfd_may_be_ready();
    if !would_block && (ready || only_kernel_knows) {
        return Ok(attempt_rest(call, &transfer, &buffers));
    }
    let deadline = socket_deadline(call, clock, &transfer.file, transfer.writes);
    let events = transfer.events();
    let wake_on = if ready { WakeOn::Activity } else { WakeOn::Descriptors(vec![(transfer.file, events)]) };
    let on_timeout = if transferred > 0 { transferred as i64 } else { failure(Errno::AGAIN) };
    Ok(call.wait(clock, Wait { wake_on, deadline, restartable: true }).or_return(on_timeout))
}

/// Transfers what is possible without blocking, and restarts the call if it wants more.
fn attempt_rest(call: &mut Syscall, transfer: &Transfer, buffers: &[IoVec]) -> Outcome {
    let request = if call.transferred() == 0 { call.request() } else { request_for_rest(call, transfer, buffers) };
    let Some(result) = call.attempt(request) else { return Outcome::Suspended };
    let transferred = call.transferred() + result.max(0) as u64;
    if result <= 0 || transferred >= total_length(buffers) || is_batch(call) || !transfer.wants_all() {
        return Outcome::Return(if transferred > 0 { transferred as i64 } else { result });
    }
    call.restart(ERESTARTSYS);
    call.pending().transferred = transferred;
    call.note_progress();
    Outcome::Suspended
}

/// A call for the first buffer that a partial transfer has not finished.
fn request_for_rest(call: &Syscall, transfer: &Transfer, buffers: &[IoVec]) -> Request {
    let [fd, ..] = call.args;
    let rest = first_unfinished(buffers, call.transferred());
    let (number, flags) = match (transfer.is_socket(), transfer.writes) {
        // Linux raises no `SIGPIPE` from a send that has transferred something.
        (true, true) => (nr::SYS_sendto, transfer.flags | libc::MSG_NOSIGNAL),
        (true, false) => (nr::SYS_recvfrom, transfer.flags),
        (false, _) => (nr::SYS_write, 0),
    };
    Request::new(number, [fd, rest.address, rest.length, flags as u64, 0, 0])
}

/// What is left of the first buffer that so many bytes have not filled.
pub(crate) fn first_unfinished(buffers: &[IoVec], mut transferred: u64) -> IoVec {
    for buffer in buffers {
        if transferred < buffer.length {
            return IoVec { address: buffer.address + transferred, length: buffer.length - transferred };
        }
        transferred -= buffer.length;
    }
    IoVec::default()
}

fn is_batch(call: &Syscall) -> bool {
    matches!(call.number, nr::SYS_sendmmsg | nr::SYS_recvmmsg)
}

/// The deadline that `SO_SNDTIMEO` or `SO_RCVTIMEO` gives a call that starts now.
pub(crate) fn socket_deadline(call: &Syscall, clock: &Clock, socket: &OwnedFd, writes: bool) -> Deadline {
    let option = if writes { sockopt::Timeout::Send } else { sockopt::Timeout::Recv };
    let timeout = sockopt::socket_timeout(socket, option).ok().flatten();
    let nanos = timeout.and_then(|timeout| i64::try_from(timeout.as_nanos()).ok());
    nanos.map_or(Deadline::Never, |nanos| clock.after(call.node, nanos))
}

/// The buffers of a read or a write.
pub(crate) fn buffers(call: &Syscall) -> Vec<IoVec> {
    let [_, address, length, ..] = call.args;
    let memory = call.memory();
    match call.number {
        nr::SYS_accept | nr::SYS_accept4 | nr::SYS_sendmmsg | nr::SYS_recvmmsg => Vec::new(),
        nr::SYS_readv | nr::SYS_preadv | nr::SYS_preadv2 => read_iovecs(memory, address, length),
        nr::SYS_writev | nr::SYS_pwritev | nr::SYS_pwritev2 => read_iovecs(memory, address, length),
        nr::SYS_sendmsg | nr::SYS_recvmsg => match memory.read::<MessageHeader>(address) {
            Ok(header) => read_iovecs(memory, header.iovecs, header.iovec_count),
            Err(_) => Vec::new(),
        },
        _ => vec![IoVec { address, length }],
    }
}

pub(crate) fn total_length(buffers: &[IoVec]) -> u64 {
    buffers.iter().fold(0, |sum, buffer| sum.saturating_add(buffer.length))
}

/// An array of `struct iovec`; empty if it is invalid.
pub(crate) fn read_iovecs(memory: Memory, address: u64, count: u64) -> Vec<IoVec> {
    if count > MAX_IOVECS {
        return Vec::new();
    }
    memory.read_array(address, count as usize).unwrap_or_default()
}
