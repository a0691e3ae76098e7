//! Emulates the TCP handshake between nodes: carries a `connect` to the other node, and its result
//! back.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{AsFd, OwnedFd};

use rustix::event::PollFlags;
use rustix::io::Errno;
use rustix::net::{self, SocketFlags, SocketType, sockopt};

use super::blocking::{Wait, WakeOn};
use super::call::{CallResult, Outcome, failure};
use super::clock::Deadline;
use super::kernel;
use super::network::{CONNECT_TIMEOUT_NS, Caller, ConnectAttempt, Endpoint};
use super::sockets::{bind, connect, is_ready, local_address, node_at, read_address, socket};
use super::tcp_timeouts::SocketTimeouts;
use super::thread::ThreadState;
use super::world::World;
use crate::{Event, address};

impl World {
    pub(super) fn connect_call(&mut self, index: usize) -> CallResult {
        let [fd, address, length, ..] = self.threads[index].arguments();
        self.dial(index, fd as i32, address, length).map_or_else(|| self.opaque_call(index), Ok)
    }

    fn wait_for_connection(&mut self, index: usize) -> Outcome {
        self.wait(index, Wait { wake_on: WakeOn::Timeout, deadline: Deadline::Never, restartable: true }).or_return(0)
    }

    /// Handles connect() to another node. The socket is pointed at a black hole until the tracer
    /// has reached that node.
    fn dial(&mut self, thread: usize, fd: i32, at: u64, length: u64) -> Option<Outcome> {
        let (tid, process, from) = self.ids(thread);
        let there = read_address(tid, at, length)?;
        let socket = self.copy_fd(process, fd)?;
        if sockopt::socket_type(&socket) != Ok(SocketType::STREAM) || net::getpeername(&socket).is_ok() {
            return None;
        }
        let mut me = local_address(&socket).unwrap_or(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0));
        let known = self.traffic.attempts.iter().any(
            |attempt| matches!(attempt.caller, Caller::Program { process: by, fd: of, .. } if by == process && of == fd),
        );
        if known {
            let blocks = !rustix::fs::fcntl_getfl(&socket).ok()?.contains(rustix::fs::OFlags::NONBLOCK);
            return blocks.then(|| self.wait_for_connection(thread));
        }
        if me.port() == 0 {
            // The kernel would draw a port.
            let ip = if there.ip().is_loopback() { Ipv4Addr::LOCALHOST } else { *address(from, 0).ip() };
            me = SocketAddrV4::new(ip, self.port(from));
            let _ = bind(&socket, me);
        }
        let to = node_at(*there.ip(), self.nodes.len()).filter(|to| *to != from)?;
        let flags = rustix::fs::fcntl_getfl(&socket).ok()?;
        let _ = rustix::io::ioctl_fionbio(&socket, true);
        let limit = self.clock.now() + SocketTimeouts::of(&socket).give_up_after().min(CONNECT_TIMEOUT_NS);
        let begun = connect(&socket, self.nodes[from].void.address);
        let _ = rustix::fs::fcntl_setfl(&socket, flags);
        let inode = rustix::fs::fstat(&socket).map_or(0, |found| found.st_ino);
        let outcome = match begun {
            Err(Errno::INPROGRESS) if !flags.contains(rustix::fs::OFlags::NONBLOCK) => self.wait_for_connection(thread),
            begun => Outcome::Return(begun.map_or_else(failure, |()| 0)),
        };
        let caller = Caller::Program { tid, process, fd, inode };
        let at = self.clock.now() + self.passage(from, to).0;
        let me = SocketAddrV4::new(*address(from, 0).ip(), me.port());
        self.traffic.attempts.push(ConnectAttempt {
            caller,
            from,
            to,
            other: None,
            answered: false,
            tries: 0,
            at,
            limit,
            me,
            there,
        });
        Some(outcome)
    }

    /// The next step of a call.
    pub(super) fn meet(&mut self, mut attempt: ConnectAttempt) {
        let now = self.clock.now();
        let (from, to) = if attempt.answered { (attempt.to, attempt.from) } else { (attempt.from, attempt.to) };
        if !self.arrives(from, to) {
            // Lost: it is sent again later, after 1, 2, 4... seconds.
            self.link(from, to).counts.held += u64::from(attempt.tries == 0);
            if now >= attempt.limit {
                attempt.other = None;
                if let Caller::Program { inode, .. } = attempt.caller {
                    self.traffic.unanswered.insert(inode);
                }
                return self.arrive(attempt);
            }
            attempt.at = (now + (1_000_000_000 << attempt.tries.min(6))).min(attempt.limit);
            attempt.tries += 1;
            return self.traffic.attempts.push(attempt);
        }
        if !attempt.answered {
            attempt.other = self.knock(&attempt);
            attempt.answered = true;
            attempt.at = now + self.passage(attempt.to, attempt.from).0;
            self.nodes[attempt.to].activity += 1;
            return self.traffic.attempts.push(attempt);
        }
        self.arrive(attempt);
    }

    /// Calls from a socket of ours, in the network of the node that is called.
    pub(super) fn knock(&mut self, attempt: &ConnectAttempt) -> Option<OwnedFd> {
        self.enter(attempt.to).ok()?;
        let socket = socket(SocketType::STREAM).ok()?;
        net::bind(&socket, &attempt.me).ok()?;
        let _ = net::connect(&socket, &attempt.there);
        (is_ready(socket.as_fd(), PollFlags::OUT) == PollFlags::OUT).then_some(socket)
    }

    /// The answer is back where the call came from.
    pub(super) fn arrive(&mut self, attempt: ConnectAttempt) {
        let ConnectAttempt { caller, from, to, other, there, .. } = attempt;
        match caller {
            Caller::Bench(line) => {
                let joined = other.map(|other| self.join([Endpoint::Bench(line), Endpoint::Socket(other)], [from, to]));
                let event = if matches!(joined, Some(Ok(()))) { Event::Up(line) } else { Event::Refused(line) };
                self.events.push_back(event);
            }
            Caller::Program { tid, process, fd, inode } => {
                let socket = self
                    .copy_fd(process, fd)
                    .filter(|socket| rustix::fs::fstat(socket).is_ok_and(|found| found.st_ino == inode));
                let Some(caller) = socket else { return }; // it gave up
                let joined = self.connect_here(&caller, from, there, other.is_some());
                self.nodes[from].activity += 1;
                if let Some(thread) = self.find(tid).filter(|thread| {
                    matches!(self.threads[*thread].state, ThreadState::Blocked(_))
                        && self.threads[*thread].call() == libc::SYS_connect
                }) {
                    // A waiting caller gets the result now, so the socket must not report it again.
                    let refused = other.is_none() && sockopt::socket_error(&caller).is_ok();
                    let why = if self.traffic.unanswered.remove(&inode) { libc::ETIMEDOUT } else { libc::ECONNREFUSED };
                    self.complete(thread, if refused { -i64::from(why) } else { 0 });
                }
                if let (Some(socket), Some(other)) = (joined, other) {
                    let _ = self.join([Endpoint::Socket(socket), Endpoint::Socket(other)], [from, to]);
                }
            }
        }
    }

    /// Handles `getsockopt` of `SO_ERROR` for a connection attempt that timed out. The kernel would
    /// report it as refused, because the tracer pointed it at a closed port.
    pub(super) fn report_connect_error(&mut self, index: usize) -> CallResult {
        let thread = &self.threads[index];
        let (tid, [fd, level, _, value, ..]) = (thread.tid, thread.arguments());
        let socket = thread.copy_fd(fd as i32).and_then(|socket| rustix::fs::fstat(socket).ok());
        if level as i32 != libc::SOL_SOCKET || !socket.is_some_and(|it| self.traffic.unanswered.remove(&it.st_ino)) {
            return Ok(Outcome::Run);
        }
        let result = self.execute(index);
        kernel::write(tid, value, &libc::ETIMEDOUT.to_le_bytes());
        Ok(result.into())
    }

    /// Connects a program's socket to a tracer socket with the requested address, or to a closed
    /// port.
    pub(super) fn connect_here(
        &mut self,
        caller: &OwnedFd,
        from: usize,
        there: SocketAddrV4,
        answered: bool,
    ) -> Option<OwnedFd> {
        self.enter(from).ok()?;
        let listener = socket(SocketType::STREAM).ok()?;
        let there = if answered { there } else { SocketAddrV4::new(*there.ip(), 1) };
        if answered {
            net::bind(&listener, &there).and_then(|()| net::listen(&listener, 1)).ok()?;
        }
        let flags = rustix::fs::fcntl_getfl(caller).ok()?;
        let _ = rustix::io::ioctl_fionbio(caller, true);
        let _ = net::connect_unspec(caller); // it no longer waits for nobody
        let _ = sockopt::socket_error(caller);
        let _ = connect(caller, there);
        let _ = rustix::fs::fcntl_setfl(caller, flags);
        if !answered {
            return None;
        }
        net::accept_with(&listener, SocketFlags::NONBLOCK | SocketFlags::CLOEXEC).ok()
    }

    /// bind(): a port that the kernel would draw becomes one that repeats, and others may share
    /// theirs with our sockets.
    pub(super) fn bind_call(&mut self, thread: usize) -> CallResult {
        let [fd, at, length, ..] = self.threads[thread].arguments();
        let (tid, process, node) = self.ids(thread);
        let mut family = [0; 2];
        let inet = kernel::read(tid, at, &mut family)
            && matches!(i32::from(u16::from_le_bytes(family)), libc::AF_INET | libc::AF_INET6);
        let Some(socket) = self.copy_fd(process, fd as i32).filter(|_| inet) else { return Ok(Outcome::Run) };
        match sockopt::socket_type(&socket) {
            Ok(SocketType::DGRAM) => _ = sockopt::set_socket_reuseaddr(&socket, true),
            Ok(SocketType::STREAM) => {
                let _ = sockopt::set_socket_reuseport(&socket, true);
                if let Some(wish) = read_address(tid, at, length).filter(|wish| wish.port() == 0) {
                    let port = self.port(node);
                    let bound = bind(&socket, SocketAddrV4::new(*wish.ip(), port));
                    return bound.map(|()| Outcome::Return(0));
                }
            }
            _ => {}
        }
        Ok(Outcome::Run)
    }
}
