//! Serves the handlers of the network and the disk that are methods of `World`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use fault::{EventKind, MachineRule};
use rustix::fs::Stat;
use rustix::io::Errno;

use crate::arch::{Registers, Request};
use crate::data::{FileOwner, MachineFaultStats};
use crate::disk::{Caller, handlers as disk};
use crate::kernel::{Memory, ThreadPath};
pub(crate) use crate::kernel::{get_socket_option, is_ready, poll_now, ptrace::interrupt, set_socket_option};
use crate::process::Thread;
use crate::scheduler::PendingCall;
pub(crate) use crate::syscall::*;
pub(crate) use crate::time::*;
use crate::world::World;

#[derive(Default)]
pub(crate) struct Legacy {
    call: Option<Syscall>,
}

impl Legacy {
    pub fn call(&self) -> &Syscall {
        self.call.as_ref().expect("a call is being dispatched")
    }

    pub fn call_mut(&mut self) -> &mut Syscall {
        self.call.as_mut().expect("a call is being dispatched")
    }
}

impl World {
    pub(crate) fn by_index<T>(&mut self, call: &mut Syscall, handler: impl FnOnce(&mut World, usize) -> T) -> T {
        let task = &mut self.scheduler[call.thread];
        let spare = Syscall::new(call.thread, task, &self.processes, &self.identities, &self.watchdog, call.at);
        self.legacy.call = Some(std::mem::replace(call, spare));
        let result = handler(self, call.thread);
        *call = self.legacy.call.take().expect("the call is still there");
        result
    }

    pub(crate) fn adopt_socket(&mut self, _: usize, file: &Stat) {
        self.storage.adopt_socket(Caller::from_call(self.legacy.call(), &self.clock), file);
    }

    pub(crate) fn splice(&mut self, call: &mut Syscall) -> CallResult {
        self.disk_call(call, |call, storage, env| disk::check_copy_source(call, storage, env).map(|()| Outcome::Run))?;
        self.by_index(call, |world, index| world.splice_call(index, World::copy_call))
    }

    fn copy_call(&mut self, _: usize) -> CallResult {
        let mut call = self.legacy.call.take().expect("a call is being dispatched");
        let result = self.observed_disk_call(&mut call, disk::copy);
        self.legacy.call = Some(call);
        result
    }

    /// Multipath TCP falls back to plain TCP if the peer does not speak it, and here none does.
    pub(crate) fn multipath_socket(&mut self, index: usize) -> CallResult {
        let plain = with_argument(self.processes[index].registers, 2, libc::IPPROTO_TCP as u64);
        Ok(self.execute_as(index, &plain).into())
    }

    pub(crate) fn execute(&mut self, _: usize) -> Option<i64> {
        self.legacy.call_mut().execute()
    }

    pub(crate) fn execute_as(&mut self, _: usize, call: &Registers) -> Option<i64> {
        self.legacy.call_mut().execute_as(call.request())
    }

    pub(crate) fn attempt(&mut self, _: usize, call: &Registers) -> Option<i64> {
        self.legacy.call_mut().attempt(call.request())
    }

    pub(crate) fn restart(&mut self, _: usize, result: i64) {
        self.legacy.call_mut().restart(result)
    }

    pub(crate) fn pending(&mut self, _: usize) -> &mut PendingCall {
        self.legacy.call_mut().pending()
    }

    pub(crate) fn take_would_block(&mut self, _: usize) -> bool {
        self.legacy.call_mut().take_would_block()
    }

    pub(crate) fn idle_call(&mut self, _: usize) {
        self.legacy.call_mut().note_idle()
    }

    pub(crate) fn wait(&mut self, _: usize, wait: Wait) -> Waited {
        self.legacy.call_mut().wait(&self.clock, wait)
    }

    pub(crate) fn time_left(&self, _: usize, deadline: Deadline) -> i64 {
        self.legacy.call().time_left(&self.clock, deadline)
    }

    pub(crate) fn opaque_call(&mut self, _: usize) -> CallResult {
        opaque_call(self.legacy.call_mut(), &self.clock)
    }

    pub(crate) fn stream_transfer(&mut self, _: usize, transfer: Transfer) -> CallResult {
        stream_transfer(self.legacy.call_mut(), &self.clock, transfer)
    }

    pub(crate) fn socket_deadline(&self, _: usize, socket: &OwnedFd, writes: bool) -> Deadline {
        socket_deadline(self.legacy.call(), &self.clock, socket, writes)
    }

    pub(crate) fn note_unmodelled(&mut self, index: usize, feature: impl Into<String>) {
        self.inspection.unmodelled.note(self.processes[index].node, feature)
    }

    pub(crate) fn stops_before_write(&mut self, _: usize, fd: i32, appends: bool) -> bool {
        self.inspection.observer.stops_before_write(self.legacy.call(), fd, appends)
    }

    pub(crate) fn stops_before_path(&mut self, kind: EventKind, path: &ThreadPath) -> bool {
        self.inspection.observer.stops_before_path(self.legacy.call(), kind, || Some(path.clone()))
    }

    pub(crate) fn stops_before(
        &mut self,
        _: usize,
        kind: EventKind,
        subject: impl FnOnce(&World) -> Option<String>,
    ) -> bool {
        let subject = subject(self);
        self.inspection.observer.stops_before(self.legacy.call(), kind, || subject)
    }

    pub(crate) fn copy_fd(&self, process: i32, fd: i32) -> Option<OwnedFd> {
        self.processes.copy_fd(process, fd)
    }

    pub(crate) fn open_fds(&self, process: i32) -> Vec<i32> {
        self.processes.open_fds(process)
    }

    pub(crate) fn ids(&self, index: usize) -> (i32, i32, usize) {
        let thread = &self.processes[index];
        (thread.tid, thread.process, thread.node)
    }
}

impl Thread {
    pub(crate) fn call(&self) -> i64 {
        self.request().number
    }

    pub(crate) fn arguments(&self) -> [u64; 6] {
        self.request().args
    }

    pub(crate) fn copy_fd(&self, fd: i32) -> Option<OwnedFd> {
        self.pidfd.as_ref()?.copy_fd(fd)
    }
}

pub(crate) fn with_argument(call: Registers, position: usize, value: u64) -> Registers {
    call.with_request(call.request().with_argument(position, value))
}
pub(crate) fn other_call(call: Registers, number: i64, args: [u64; 6]) -> Registers {
    call.with_request(Request::new(number, args))
}
pub(crate) fn read(tid: i32, at: u64, bytes: &mut [u8]) -> bool {
    Memory::of(tid).read_into(at, bytes).is_ok()
}
pub(crate) fn write(tid: i32, at: u64, bytes: &[u8]) -> bool {
    Memory::of(tid).write_bytes(at, bytes).is_ok()
}
pub(crate) fn write_words(tid: i32, at: u64, words: &[i64]) -> bool {
    Memory::of(tid).write_array(at, words).is_ok()
}
pub(crate) fn read_bytes(tid: i32, at: u64, length: usize) -> Option<Vec<u8>> {
    Memory::of(tid).read_bytes(at, length).ok()
}
pub(crate) fn read_words<const N: usize>(tid: i32, at: u64) -> Option<[u64; N]> {
    Memory::of(tid).read(at).ok()
}
pub(crate) fn read_u32(tid: i32, at: u64) -> Option<u32> {
    Memory::of(tid).read(at).ok()
}
pub(crate) fn read_text(tid: i32, at: u64) -> Option<Vec<u8>> {
    Memory::of(tid).read_text(at).ok()
}
pub(crate) fn read_timespec(tid: i32, at: u64) -> Result<i64, Errno> {
    crate::time::read_timespec(Memory::of(tid), at)
}
pub(crate) fn read_iovecs(tid: i32, at: u64, count: u64) -> Vec<(u64, u64)> {
    crate::syscall::read_iovecs(Memory::of(tid), at, count).iter().map(|it| (it.address, it.length)).collect()
}
pub(crate) fn buffers(thread: &Thread) -> Vec<(u64, u64)> {
    let [_, address, length, ..] = thread.arguments();
    match thread.call() {
        libc::SYS_accept | libc::SYS_accept4 | libc::SYS_sendmmsg | libc::SYS_recvmmsg => Vec::new(),
        libc::SYS_readv | libc::SYS_preadv | libc::SYS_preadv2 => read_iovecs(thread.tid, address, length),
        libc::SYS_writev | libc::SYS_pwritev | libc::SYS_pwritev2 => read_iovecs(thread.tid, address, length),
        libc::SYS_sendmsg | libc::SYS_recvmsg => {
            read_words(thread.tid, address + 16) // msg_iov, msg_iovlen
                .map_or_else(Vec::new, |[iovecs, count]| read_iovecs(thread.tid, iovecs, count))
        }
        _ => vec![(address, length)],
    }
}

pub(crate) fn total_length(buffers: &[(u64, u64)]) -> u64 {
    buffers.iter().fold(0, |sum, (_, length)| sum.saturating_add(*length))
}
