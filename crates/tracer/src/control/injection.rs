//! Makes system calls in a thread that has just executed a program.

use std::io::IoSlice;
use std::mem::{MaybeUninit, offset_of};
use std::os::fd::BorrowedFd;

use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};

use crate::arch::{Registers, Request, nr, vdso};
use crate::kernel::ptrace::{self, Stop};
use crate::kernel::{MessageHeader, PidFd, Plain, signals};
use crate::process::Thread;
use crate::scheduler::Watchdog;

pub(super) struct Injector<'a> {
    pub thread: &'a Thread,
    pub watchdog: &'a Watchdog,
    /// The address of code that may be overwritten.
    pub code: u64,
}

/// What a thread needs in its memory to receive a descriptor.
#[derive(Clone, Copy)]
#[repr(C)]
struct ReceiveBuffer {
    sockets: [i32; 2],
    header: MessageHeader,
    /// `struct cmsghdr`, which the kernel fills. The descriptor follows it.
    _control: [u64; 2],
    fd: i32,
    _padding: i32,
}

// SAFETY: integers without gaps.
unsafe impl Plain for ReceiveBuffer {}

impl Injector<'_> {
    /// `None` if the call fails.
    pub fn call(&self, request: Request) -> Option<i64> {
        let tid = self.thread.tid;
        ptrace::poke(tid, self.code, &vdso::call_and_trap(request.number));
        let before = Registers::read(tid)?;
        before.with_request(request).without_call().with_instruction_pointer(self.code).write(tid);
        let result = self.run_to_trap()?.result();
        before.write(tid);
        (result >= 0).then_some(result)
    }

    /// Gives the thread a copy of one of our descriptors, and returns its number there.
    pub fn pass_descriptor(&self, file: BorrowedFd<'_>) -> Option<i32> {
        let memory = self.thread.memory();
        // The program has not used its stack yet.
        let buffer = Registers::read(self.thread.tid)?.frame().stack_pointer - size_of::<ReceiveBuffer>() as u64;
        self.call(Request::new(nr::SYS_socketpair, [libc::AF_UNIX as u64, libc::SOCK_DGRAM as u64, 0, buffer, 0, 0]))?;
        let [sender, receiver] = memory.read::<ReceiveBuffer>(buffer).ok()?.sockets;
        let received = self.send(sender, file).and_then(|()| self.receive(receiver, buffer));
        self.close(sender);
        self.close(receiver);
        let _ = memory.write(buffer, &ReceiveBuffer::zeroed());
        received
    }

    pub fn close(&self, fd: i32) {
        self.call(Request::new(nr::SYS_close, [fd as u64, 0, 0, 0, 0, 0]));
    }

    fn send(&self, socket: i32, file: BorrowedFd<'_>) -> Option<()> {
        let socket = PidFd::of_process(self.thread.process)?.copy_fd(socket)?;
        let files = [file];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut control = SendAncillaryBuffer::new(&mut space);
        control.push(SendAncillaryMessage::ScmRights(&files));
        sendmsg(socket, &[IoSlice::new(&[])], &mut control, SendFlags::DONTWAIT).ok().map(drop)
    }

    fn receive(&self, socket: i32, buffer: u64) -> Option<i32> {
        let memory = self.thread.memory();
        let control_offset = offset_of!(ReceiveBuffer, _control);
        let mut header = MessageHeader::zeroed();
        header.control = buffer + control_offset as u64;
        header.control_length = (size_of::<ReceiveBuffer>() - control_offset) as u64;
        let address = buffer + offset_of!(ReceiveBuffer, header) as u64;
        memory.write(address, &header).ok()?;
        self.call(Request::new(nr::SYS_recvmsg, [socket as u64, address, libc::MSG_DONTWAIT as u64, 0, 0, 0]))?;
        let received: ReceiveBuffer = memory.read(buffer).ok()?;
        // The thread may have reached its limit of descriptors.
        (received.header.control_length > 0).then_some(received.fd)
    }

    /// Runs injected code up to its trap. A signal that comes first is sent again afterwards.
    fn run_to_trap(&self) -> Option<Registers> {
        let Thread { tid, node, process, .. } = *self.thread;
        let mut deferred_signals = Vec::new();
        loop {
            ptrace::resume(tid, None);
            match self.watchdog.wait_for_call(tid, node) {
                Stop::Signal(libc::SIGTRAP) => break,
                Stop::Signal(signal) => deferred_signals.push(signal),
                Stop::Exited(_) => return None,
                _ => {}
            }
        }
        for signal in deferred_signals {
            signals::send(process, signal);
        }
        Registers::read(tid)
    }
}
