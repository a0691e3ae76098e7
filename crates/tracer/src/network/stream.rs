//! The calls that send and receive on a socket. A TCP send takes no more than its virtual buffer
//! has room for, and a receive opens the window again.

use std::os::fd::OwnedFd;

use rustix::event::PollFlags;
use rustix::fs::OFlags;
use rustix::io::Errno;
use rustix::net::{self, SendFlags, sockopt};

use super::address::RawAddress;
use super::sockets::{Inode, Role, is_udp};
use super::tcp::Tcp;
use crate::legacy as kernel;
use crate::legacy::{CallResult, Outcome, failure, with_argument};
use crate::legacy::{Transfer, buffers, read_iovecs};
use crate::legacy::{Wait, WakeOn, is_ready};
use crate::process::Thread;
use crate::world::World;

/// The size of a `struct mmsghdr`, and the offset of its `msg_len`.
const BATCH_ENTRY_BYTES: u64 = 64;
const BATCH_LENGTH_OFFSET: u64 = 56;

/// One message of a send call. Only `sendmmsg` has several.
pub struct Message {
    tid: i32,
    pub address: RawAddress,
    buffers: Vec<(u64, u64)>,
    /// Where `sendmmsg` reports the bytes that were sent.
    pub length_at: Option<u64>,
}

impl Message {
    /// `None` if there are fewer messages, or if the call is not valid on a socket.
    pub fn read(thread: &Thread, position: u64) -> Option<Message> {
        let (tid, [_, first, count, _, name, name_length]) = (thread.tid, thread.arguments());
        let header = |at: u64, length_at| {
            let [name, name_length, iovecs, count] = kernel::read_words(tid, at)?;
            let address = RawAddress::read(tid, name, name_length);
            Some(Message { tid, address, buffers: read_iovecs(tid, iovecs, count), length_at })
        };
        let plain = |name| {
            let address = RawAddress::read(tid, name, name_length);
            Some(Message { tid, address, buffers: buffers(thread), length_at: None })
        };
        match thread.call() {
            libc::SYS_sendmmsg if position < u64::from(count as u32).min(libc::UIO_MAXIOV as u64) => {
                let at = first.wrapping_add(position * BATCH_ENTRY_BYTES);
                header(at, Some(at.wrapping_add(BATCH_LENGTH_OFFSET)))
            }
            _ if position > 0 => None,
            libc::SYS_sendmsg => header(first, None),
            libc::SYS_sendto => plain(name),
            libc::SYS_write | libc::SYS_writev | libc::SYS_pwritev2 => plain(0),
            _ => None,
        }
    }

    pub fn length(&self) -> usize {
        self.buffers.iter().fold(0, |sum: usize, (_, length)| sum.saturating_add(*length as usize))
    }

    /// Copies a part of it out of the program's memory.
    pub fn bytes(&self, mut skip: usize, length: usize) -> Result<Vec<u8>, Errno> {
        let (mut bytes, mut filled) = (vec![0; length], 0);
        for &(address, size) in &self.buffers {
            let skipped = skip.min(size as usize);
            let part = &mut bytes[filled..][..(size as usize - skipped).min(length - filled)];
            if !part.is_empty() && !kernel::read(self.tid, address.wrapping_add(skipped as u64), part) {
                return Err(Errno::FAULT);
            }
            (skip, filled) = (skip - skipped, filled + part.len());
        }
        Ok(bytes)
    }

    /// Records how much of it was sent, and returns the result of a call that sent only this.
    pub fn report(&self, sent: usize) -> i64 {
        self.length_at.map_or(sent as i64, |at| i64::from(kernel::write(self.tid, at, &(sent as u32).to_le_bytes())))
    }
}

impl World {
    /// A call that reads or writes a socket, or accepts on it.
    pub(crate) fn socket_transfer(&mut self, index: usize, transfer: Transfer) -> CallResult {
        if transfer.writes && self.stops_before(index, fault::EventKind::Send, |world| world.receiver(&transfer)) {
            return Ok(Outcome::Suspended);
        }
        let (inode, thread) = (Inode(transfer.stat.st_ino), &self.processes[index]);
        let socket = self.network.sockets.get_mut(&inode);
        let role = socket.map(|socket| {
            socket.holder = Some((thread.process, thread.registers.rdi as i32));
            socket.role
        });
        match (role, thread.call()) {
            (Some(_), libc::SYS_accept | libc::SYS_accept4) => self.accept(index, inode, transfer),
            (Some(Role::Udp(_)) | None, _) if transfer.writes => self.send_datagrams(index, inode, transfer),
            (None, _) => self.stream_transfer(index, transfer),
            _ if transfer.writes => self.send_stream(index, inode, transfer),
            _ => self.observe(index, inode, |world| world.stream_transfer(index, transfer)),
        }
    }

    /// The name of the node that a socket sends to; `None` within a node.
    fn receiver(&self, transfer: &Transfer) -> Option<String> {
        let socket = self.network.sockets.get(&Inode(transfer.stat.st_ino));
        let peer = match socket.map(|socket| (socket.role, socket.peer)) {
            Some((Role::Udp(peer), _) | (_, Some(peer))) => peer,
            Some(_) => return None,
            None => return is_udp(&transfer.file).then(|| "datagram".into()),
        };
        let node = (0..self.network.hosts.len()).find(|node| crate::address(*node, 0).ip() == peer.ip())?;
        Some(crate::name(node, self.options.nodes))
    }

    fn send_stream(&mut self, index: usize, inode: Inode, transfer: Transfer) -> CallResult {
        let thread = &self.processes[index];
        let transferred = self.legacy.call().transferred() as usize;
        let Some(message) = Message::read(thread, 0) else { return self.stream_transfer(index, transfer) };
        let wanted = message.length().saturating_sub(transferred);
        let sent = match self.send_room(inode, &transfer.file, wanted).filter(|_| wanted > 0) {
            Some(0) => Ok(0),
            Some(room) => message
                .bytes(transferred, wanted.min(room))
                .and_then(|bytes| self.write_socket(index, inode, &transfer, &bytes)),
            None => Err(Errno::PIPE),
        };
        let transferred = match sent {
            Ok(length) => transferred + length,
            Err(_) if transferred > 0 => return Ok(Outcome::Return(message.report(transferred))),
            // The kernel knows the error, and whether it raises a signal.
            Err(Errno::PIPE) => return self.observe(index, inode, |world| world.stream_transfer(index, transfer)),
            Err(error) => return Err(error),
        };
        let result = if transferred > 0 { message.report(transferred) } else { failure(Errno::AGAIN) };
        if transferred == message.length() || !transfer.is_blocking() {
            if transferred == 0 {
                self.idle_call(index);
            }
            return Ok(Outcome::Return(result));
        }
        self.pending(index).transferred = transferred as u64;
        self.wait_for_room(index, transfer.file, result)
    }

    /// The free bytes of a socket's send buffer; `None` if it is not connected or has an error.
    fn send_room(&mut self, inode: Inode, file: &OwnedFd, wanted: usize) -> Option<usize> {
        let room = match self.role(inode) {
            Role::Remote(id) => self.tcp(id)?.room()?,
            _ => self.loopback_room(inode, wanted)?,
        };
        (room > 0 || is_ready(file, PollFlags::OUT).is_empty()).then_some(room)
    }

    fn write_socket(&mut self, index: usize, inode: Inode, transfer: &Transfer, bytes: &[u8]) -> Result<usize, Errno> {
        let urgent = SendFlags::from_bits_retain(transfer.flags as u32) & SendFlags::OOB;
        if let Role::Remote(id) = self.role(inode) {
            if !urgent.is_empty() {
                self.note_unmodelled(index, "`MSG_OOB` between nodes, which is sent as ordinary data");
            }
            self.write_endpoint(id, bytes, transfer.flags & libc::MSG_MORE != 0);
            return Ok(bytes.len());
        }
        self.set_full(inode, false);
        let sent = net::send(&transfer.file, bytes, urgent | SendFlags::DONTWAIT | SendFlags::NOSIGNAL)?;
        self.loopback_sent(inode, sent);
        Ok(sent)
    }

    fn wait_for_room(&mut self, index: usize, file: OwnedFd, on_timeout: i64) -> CallResult {
        let deadline = self.socket_deadline(index, &file, true);
        let wake_on = WakeOn::Descriptors(vec![(file, PollFlags::OUT)]);
        Ok(self.wait(index, Wait { wake_on, deadline, restartable: true }).or_return(on_timeout))
    }

    /// Lets the kernel handle a call on a socket. The tracer waits for the result only if the call
    /// may free buffer space for a sender, or if its error must be replaced.
    fn observe(&mut self, index: usize, inode: Inode, handle: impl FnOnce(&mut World) -> CallResult) -> CallResult {
        let (role, sockets) = (self.role(inode), &self.network.sockets);
        let needs_result = match role {
            Role::Remote(id) => self.tcp(id).is_some_and(Tcp::window_is_stale),
            Role::Loopback(half) => sockets.get(&half.peer).is_some_and(|sender| sender.full),
            _ => sockets.get(&inode).is_some_and(|socket| socket.timed_out),
        };
        let outcome = handle(self)?;
        if !needs_result {
            return Ok(outcome);
        }
        let outcome = self.finish(index, outcome);
        match (role, &outcome) {
            (Role::Remote(id), _) => self.update_window(id),
            (Role::Loopback(half), _) => self.update_loopback(half.peer),
            (_, &Outcome::Return(result)) => return Ok(Outcome::Return(self.report_timeout(inode, result))),
            _ => {}
        }
        Ok(outcome)
    }

    /// Executes a call that was going to run, to learn its result.
    pub(super) fn finish(&mut self, index: usize, outcome: Outcome) -> Outcome {
        if matches!(outcome, Outcome::Run) { self.execute(index).into() } else { outcome }
    }

    /// Substitutes `ETIMEDOUT` after a virtual timeout, which the kernel does not know about.
    pub(super) fn report_timeout(&mut self, inode: Inode, result: i64) -> i64 {
        let is_placeholder_error = [Errno::CONNRESET, Errno::CONNREFUSED, Errno::PIPE].map(failure).contains(&result);
        let socket = self.network.sockets.get_mut(&inode).filter(|_| is_placeholder_error);
        let timed_out = socket.is_some_and(|socket| std::mem::take(&mut socket.timed_out));
        if timed_out { failure(Errno::TIMEDOUT) } else { result }
    }

    /// `sendfile` and `splice`. `otherwise` handles the calls that do not write to a TCP connection.
    pub(crate) fn splice_call(&mut self, index: usize, otherwise: fn(&mut World, usize) -> CallResult) -> CallResult {
        let thread = &self.processes[index];
        let (call, arguments) = (thread.registers, thread.arguments());
        let [input, output, count] = if thread.call() == libc::SYS_sendfile { [1, 0, 3] } else { [0, 2, 4] };
        if let Some((inode, _)) = self.known_socket(index, arguments[input]) {
            return self.observe(index, inode, |world| otherwise(world, index));
        }
        let Some((inode, file)) = self.known_socket(index, arguments[output]) else { return otherwise(self, index) };
        let Some(room) = self.send_room(inode, &file, arguments[count] as usize) else {
            return self.observe(index, inode, |world| otherwise(world, index));
        };
        // The kernel decides how to wait for an empty pipe.
        if self.processes[index]
            .copy_fd(arguments[input] as i32)
            .is_some_and(|it| is_ready(it, PollFlags::IN).is_empty())
        {
            return otherwise(self, index);
        }
        if is_ready(&file, PollFlags::OUT).is_empty() {
            let blocks = !rustix::fs::fcntl_getfl(&file)?.contains(OFlags::NONBLOCK);
            return if blocks { self.wait_for_room(index, file, failure(Errno::AGAIN)) } else { Err(Errno::AGAIN) };
        }
        let result = self.execute_as(index, &with_argument(call, count, arguments[count].min(room as u64)));
        // This pushes a last partial frame, which the kernel may be holding back.
        let _ = sockopt::set_tcp_cork(&file, false);
        match self.role(inode) {
            Role::Remote(id) => self.read_proxy(id),
            _ => self.loopback_sent(inode, result.unwrap_or(0).max(0) as usize),
        }
        Ok(result.into())
    }

    pub(crate) fn shutdown_call(&mut self, index: usize) -> CallResult {
        let [fd, how, ..] = self.processes[index].arguments();
        let role = self.known_socket(index, fd).map(|(inode, _)| self.role(inode));
        let Some(Role::Remote(id)) = role.filter(|_| how as i32 != libc::SHUT_RD) else { return Ok(Outcome::Run) };
        let result = self.execute(index);
        self.network.endpoints.entry(id).and_modify(|endpoint| endpoint.shut_down |= result == Some(0));
        self.read_proxy(id);
        Ok(result.into())
    }

    /// The `ioctl` that asks for the bytes in a send buffer.
    pub(crate) fn send_queue_call(&mut self, index: usize) -> CallResult {
        let [fd, _, at, ..] = self.processes[index].arguments();
        let role = self.known_socket(index, fd).map(|(inode, _)| self.role(inode));
        let Some(Role::Remote(id)) = role else { return Ok(Outcome::Run) };
        let queued = self.tcp(id).map_or(0, Tcp::queued) as u32;
        self.idle_call(index);
        let written = kernel::write(self.processes[index].tid, at, &queued.to_le_bytes());
        written.then_some(Outcome::Return(0)).ok_or(Errno::FAULT)
    }
}
