//! The contexts of native asynchronous I/O. Their events go into a ring in the program's memory, laid
//! out as the kernel's, because `libaio` reads that ring itself.

use std::collections::BTreeMap;
use std::mem::offset_of;
use std::os::fd::OwnedFd;

use log::trace;
use rustix::io::Errno;

use super::{DiskRequest, Storage};
use crate::ids::Pid;
use crate::kernel::{Memory, Plain};
use crate::process::Processes;

pub(crate) const EVENT_BYTES: u64 = size_of::<IoEvent>() as u64;
const HEADER_BYTES: u64 = size_of::<RingHeader>() as u64;
const RING_MAGIC: u32 = 0xa10a_10a1;

/// The contexts of all processes.
#[derive(Default)]
pub(crate) struct AioContexts(BTreeMap<AioContextId, AioContext>);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AioContextId {
    pub process: Pid,
    /// The address of its ring, by which the program names it.
    pub ring: u64,
}

#[derive(Clone, Copy)]
struct AioContext {
    /// The events that the ring has room for, of which one stays unused.
    slots: u64,
    in_flight: u64,
}

/// An event that is not in its ring yet.
pub(crate) struct AioCompletion {
    pub context: AioContextId,
    pub event: IoEvent,
    pub eventfd: Option<OwnedFd>,
}

/// `struct io_event`.
#[repr(C)]
#[derive(Clone, Copy)]
pub(crate) struct IoEvent {
    pub data: u64,
    /// The address of the `struct iocb`.
    pub request: u64,
    pub result: i64,
    pub second_result: i64,
}

/// `struct aio_ring`, which the events follow.
#[repr(C)]
#[derive(Clone, Copy)]
struct RingHeader {
    id: u32,
    slots: u32,
    head: u32,
    tail: u32,
    magic: u32,
    compatible_features: u32,
    incompatible_features: u32,
    header_bytes: u32,
}

// SAFETY: integers without padding.
unsafe impl Plain for IoEvent {}
// SAFETY: integers without padding.
unsafe impl Plain for RingHeader {}

/// The ring of a context, as it is now.
pub(crate) struct AioRing {
    memory: Memory,
    address: u64,
    pub slots: u64,
    in_flight: u64,
    /// Invariant: head < slots and tail < slots, whatever the program has written there.
    head: u64,
    tail: u64,
}

impl Storage {
    /// Accepts a request whose event is due at some time, or at once.
    pub(super) fn submit_aio(
        &mut self,
        completion: AioCompletion,
        due: Option<i64>,
        processes: &Processes,
        on_event: impl FnOnce(AioContextId),
    ) {
        self.aio.context(completion.context).in_flight += 1;
        match due {
            Some(due) => self.requests.push(due, DiskRequest::Aio(completion)),
            None => self.aio.complete(completion, processes, on_event),
        }
    }

    /// Forgets a context and its events. Returns when the last of its requests would have ended.
    pub(super) fn destroy_aio_context(&mut self, id: AioContextId) -> Option<i64> {
        self.aio.0.remove(&id);
        self.requests.cancel(|request| matches!(request, DiskRequest::Aio(completion) if completion.context == id))
    }
}

impl AioContexts {
    /// Creates a context whose ring is a new mapping of `bytes`.
    pub fn create(&mut self, id: AioContextId, memory: Memory, bytes: u64) -> Result<(), Errno> {
        let slots = (bytes - HEADER_BYTES) / EVENT_BYTES;
        let header = RingHeader {
            slots: slots as u32,
            magic: RING_MAGIC,
            compatible_features: 1,
            header_bytes: HEADER_BYTES as u32,
            ..RingHeader::zeroed()
        };
        memory.write(id.ring, &header)?;
        self.0.insert(id, AioContext { slots, in_flight: 0 });
        Ok(())
    }

    /// After an `exec` the ring is gone, and its context with it.
    pub fn ring(&self, id: AioContextId, memory: Memory) -> Result<AioRing, Errno> {
        let AioContext { slots, in_flight } = *self.0.get(&id).ok_or(Errno::INVAL)?;
        let header: RingHeader = memory.read(id.ring).map_err(|_| Errno::INVAL)?;
        if header.magic != RING_MAGIC {
            return Err(Errno::INVAL);
        }
        let head = u64::from(header.head) % slots;
        let tail = u64::from(header.tail) % slots;
        Ok(AioRing { memory, address: id.ring, slots, in_flight, head, tail })
    }

    /// Puts an event into its ring and calls `on_event`, unless the ring is gone.
    pub fn complete(&mut self, completion: AioCompletion, processes: &Processes, on_event: impl FnOnce(AioContextId)) {
        let AioCompletion { context, event, eventfd } = completion;
        let Some(thread) = processes.live_thread(context.process) else { return };
        let Ok(ring) = self.ring(context, Memory::of(thread.tid)) else { return };
        trace!("{} completes an asynchronous request with {}", thread.node, event.result);
        ring.push(&event);
        self.context(context).in_flight -= 1;
        if let Some(eventfd) = eventfd {
            let _ = rustix::io::write(eventfd, 1u64.as_bytes());
        }
        on_event(context);
    }

    pub fn forget_process(&mut self, process: Pid) {
        self.0.retain(|id, _| id.process != process);
    }

    fn context(&mut self, id: AioContextId) -> &mut AioContext {
        self.0.get_mut(&id).expect("its ring was just read")
    }
}

impl AioRing {
    /// The size of a ring for this many requests. Linux doubles the number, and adds two.
    pub fn bytes_for(requests: u64) -> u64 {
        let slots = 2 * requests + 2;
        (HEADER_BYTES + slots * EVENT_BYTES).next_multiple_of(rustix::param::page_size() as u64)
    }

    pub fn bytes(&self) -> u64 {
        HEADER_BYTES + self.slots * EVENT_BYTES
    }

    /// The events that the program has not taken.
    pub fn ready(&self) -> u64 {
        (self.tail + self.slots - self.head) % self.slots
    }

    /// Whether the event of a further request would fit.
    pub fn has_room(&self) -> bool {
        self.ready() + self.in_flight + 1 < self.slots
    }

    /// Moves the first events to an array of the program.
    pub fn take(self, count: u64, output: u64) -> Result<(), Errno> {
        assert!(count <= self.ready());
        let positions = self.head..self.head + count;
        let events: Vec<IoEvent> =
            positions.filter_map(|position| self.memory.read(self.slot(position)).ok()).collect();
        self.memory.write_array(output, &events)?;
        self.set_position(offset_of!(RingHeader, head), self.head + count);
        Ok(())
    }

    fn push(self, event: &IoEvent) {
        let _ = self.memory.write(self.slot(self.tail), event);
        self.set_position(offset_of!(RingHeader, tail), self.tail + 1);
    }

    fn slot(&self, position: u64) -> u64 {
        self.address + HEADER_BYTES + (position % self.slots) * EVENT_BYTES
    }

    fn set_position(&self, field: usize, position: u64) {
        let wrapped = (position % self.slots) as u32;
        let _ = self.memory.write(self.address + field as u64, &wrapped);
    }
}
