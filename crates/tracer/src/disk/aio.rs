//! Emulates native asynchronous I/O: `io_setup`, `io_submit`, `io_getevents` and their relatives.
//!
//! The tracer reads or writes when a request is submitted. The event follows at once, unless the
//! request syncs or bypasses the page cache. Events go into a ring in the program's memory, laid out
//! as the kernel's, because `libaio` reads that ring itself.

use std::fs::File;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;

use rustix::fs::OFlags;
use rustix::io::Errno;

use super::content::{MAX_TRANSFER_BYTES, OpenFile};
use super::model::pages::{PAGE, WHOLE_FILE, descriptor_path, reopen};
use super::syncs::DiskRequest;
use crate::DiskModel;
use crate::legacy as kernel;
use crate::legacy::Deadline;
use crate::legacy::read_iovecs;
use crate::legacy::read_timespec;
use crate::legacy::{CallResult, Outcome, failure};
use crate::legacy::{Wait, Waited, WakeOn};
use crate::world::World;

pub const SYS_IO_PGETEVENTS: i64 = 333;

/// The default of `fs.aio-max-nr`.
const MAX_EVENTS: u64 = 65_536;
/// `struct aio_ring` and `struct io_event` both have this size.
const SLOT_BYTES: u64 = 32;
const RING_MAGIC: u64 = 0xa10a_10a1;
const HEAD_OFFSET: u64 = 8;
const TAIL_OFFSET: u64 = 12;
/// What `O_DIRECT` requires of addresses, lengths and offsets.
const DIRECT_ALIGNMENT: u64 = 512;
/// How long an `O_DIRECT` request takes on an SSD.
const DIRECT_IO_NS: i64 = 100_000;

const PREAD: u16 = 0;
const PWRITE: u16 = 1;
const FSYNC: u16 = 2;
const FDSYNC: u16 = 3;
const POLL: u16 = 5;
const PREADV: u16 = 7;
const PWRITEV: u16 = 8;
const FLAG_RESFD: u64 = 1;

/// A context of a process. Its id is the address of its ring.
pub struct AioContext {
    /// The events that the ring has room for, of which one stays unused.
    slots: u64,
    in_flight: u64,
}

/// An event that is not in its ring yet.
pub struct AioCompletion {
    process: i32,
    ring: u64,
    /// `struct io_event`.
    event: [i64; 4],
    eventfd: Option<OwnedFd>,
}

/// The ring of a context, as it is now.
struct Ring {
    tid: i32,
    address: u64,
    slots: u64,
    head: u64,
    tail: u64,
}

impl Ring {
    fn len(&self) -> u64 {
        (self.tail + self.slots - self.head) % self.slots
    }

    fn slot(&self, position: u64) -> u64 {
        self.address + SLOT_BYTES * (1 + position % self.slots)
    }

    fn set(&self, field: u64, position: u64) {
        kernel::write(self.tid, self.address + field, &((position % self.slots) as u32).to_le_bytes());
    }
}

impl World {
    pub(crate) fn io_setup(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let (tid, process, call) = (thread.tid, thread.process, thread.registers);
        let events = u64::from(call.rdi as u32);
        match kernel::read_words(tid, call.rsi).ok_or(Errno::FAULT)? {
            [0] if events > MAX_EVENTS && events <= 0x1000_0000 / SLOT_BYTES / 2 => return Err(Errno::AGAIN),
            [0] if (1..=MAX_EVENTS).contains(&events) => {}
            _ => return Err(Errno::INVAL),
        }
        let size = ((2 * events + 3) * SLOT_BYTES).next_multiple_of(PAGE);
        let (rdx, r10) =
            ((libc::PROT_READ | libc::PROT_WRITE) as u64, (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64);
        let mmap = kernel::other_call(call, libc::SYS_mmap, [0, size, rdx, r10, u64::MAX, 0]);
        let result = self.execute_as(index, &mmap);
        let Some(ring @ 1..) = result else { return Ok(result.into()) };
        let slots = size / SLOT_BYTES - 1;
        // Pairs of: id and slots, head and tail, magic and features, more features and the header's size.
        let header = [slots << 32, 0, RING_MAGIC | 1 << 32, SLOT_BYTES << 32];
        kernel::write_words(tid, ring as u64, &header.map(|word| word as i64));
        let contexts = self.legacy.aio.entry(process).or_default();
        contexts.insert(ring as u64, AioContext { slots, in_flight: 0 });
        kernel::write_words(tid, call.rsi, &[ring]).then_some(Outcome::Return(0)).ok_or(Errno::FAULT)
    }

    pub(crate) fn io_destroy(&mut self, index: usize) -> CallResult {
        let (process, call) = (self.processes[index].process, self.processes[index].registers);
        let size = (self.ring(process, call.rdi)?.slots + 1) * SLOT_BYTES;
        let is_own = |request: &DiskRequest| matches!(request, DiskRequest::Aio(it) if (it.process, it.ring) == (process, call.rdi));
        let last = self.storage.requests.iter().rfind(|(_, request)| is_own(request)).map(|((due, _), _)| *due);
        self.storage.requests.retain(|_, request| !is_own(request));
        self.legacy.aio.get_mut(&process).map(|process| process.remove(&call.rdi));
        self.wake_aio_waiters(process, call.rdi);
        let result = self.execute_as(index, &kernel::other_call(call, libc::SYS_munmap, [call.rdi, size, 0, 0, 0, 0]));
        Ok(last.filter(|_| result.is_some()).map_or(result.into(), |due| self.wait_for_disk(index, due, 0)))
    }

    /// Linux cannot cancel requests for files either.
    pub(crate) fn io_cancel(&mut self, index: usize) -> CallResult {
        kernel::read_u32(self.processes[index].tid, self.processes[index].registers.rsi).ok_or(Errno::FAULT)?;
        Err(Errno::INVAL)
    }

    pub(crate) fn io_submit(&mut self, index: usize) -> CallResult {
        let [ring, count, list, ..] = self.processes[index].arguments();
        let slots = self.ring(self.processes[index].process, ring)?.slots;
        let count = u64::try_from(count as i64).map_err(|_| Errno::INVAL)?.min(slots);
        for submitted in 0..count {
            if let Err(error) = self.submit(index, ring, list.wrapping_add(8 * submitted)) {
                return if submitted == 0 { Err(error) } else { Ok(Outcome::Return(submitted as i64)) };
            }
        }
        Ok(Outcome::Return(count as i64))
    }

    fn submit(&mut self, index: usize, ring: u64, pointer: u64) -> Result<(), Errno> {
        let (tid, process, _) = self.ids(index);
        let [address] = kernel::read_words(tid, pointer).ok_or(Errno::FAULT)?;
        let iocb: [u64; 8] = kernel::read_words(tid, address).ok_or(Errno::FAULT)?;
        let [data, _, operation, _, _, _, reserved, notification] = iocb;
        let (queued, context) = (self.ring(process, ring)?.len(), self.aio_context(process, ring)?);
        if reserved != 0 {
            return Err(Errno::INVAL);
        } else if queued + context.in_flight + 1 >= context.slots {
            return Err(Errno::AGAIN);
        }
        let file = self.open_file(index, operation >> 32).ok_or(Errno::BADF)?;
        let eventfd = (notification & FLAG_RESFD != 0).then(|| self.eventfd(index, notification >> 32)).transpose()?;
        let (result, due) = self.perform(index, &file, &iocb)?;
        self.aio_context(process, ring)?.in_flight += 1;
        let completion = AioCompletion { process, ring, event: [data as i64, address as i64, result, 0], eventfd };
        match due.max(self.direct_io_end(index, &file)) {
            Some(due) => self.queue_request(due, DiskRequest::Aio(completion)),
            None => self.complete_aio(completion),
        }
        Ok(())
    }

    /// When a request with `O_DIRECT` ends. By default it queues behind the syncs in progress, as on
    /// a disk whose cache flush blocks other commands. InnoDB relies on that: it takes a write that
    /// completes during an `fdatasync` for synced.
    fn direct_io_end(&self, index: usize, file: &OpenFile) -> Option<i64> {
        let disk = &self.storage.disks[self.processes[index].node];
        let queued_until = if disk.cache.model == DiskModel::Ext4 { disk.busy_until } else { 0 };
        file.flags.contains(OFlags::DIRECT).then(|| self.clock.now().max(queued_until).saturating_add(DIRECT_IO_NS))
    }

    fn eventfd(&self, index: usize, fd: u64) -> Result<OwnedFd, Errno> {
        let file = self.processes[index].copy_fd(fd as i32).ok_or(Errno::BADF)?;
        let kind = std::fs::read_link(descriptor_path(&file)).unwrap_or_default();
        if kind.as_os_str() == "anon_inode:[eventfd]" { Ok(file) } else { Err(Errno::INVAL) }
    }

    /// Returns the result for the event, and the end of its sync. An error fails the submission.
    fn perform(&mut self, index: usize, file: &OpenFile, iocb: &[u64; 8]) -> Result<(i64, Option<i64>), Errno> {
        let [_, flags, operation, address, length, offset, ..] = *iocb;
        let (operation, flags) = (operation as u16, flags >> 32);
        let writes = matches!(operation, PWRITE | PWRITEV);
        let buffers = match operation {
            FSYNC | FDSYNC if address | length | offset | flags != 0 || !self.has_disk(file) => {
                return Err(Errno::INVAL);
            }
            FSYNC | FDSYNC => return Ok(event(self.sync_open_file(index, file, WHOLE_FILE).map(|due| (0, Some(due))))),
            POLL | PREAD | PWRITE | PREADV | PWRITEV if operation == POLL || !file.is_regular() => {
                self.note_unmodelled(index, "native AIO that polls or is not for a regular file, which fails");
                return Err(Errno::INVAL);
            }
            PREAD | PWRITE => vec![(address, length)],
            PREADV | PWRITEV => read_iovecs(self.processes[index].tid, address, length),
            _ => return Err(Errno::INVAL),
        };
        let is_allowed = if writes { file.is_writable() } else { !file.flags.contains(OFlags::WRONLY) };
        if !is_allowed {
            return Err(Errno::BADF);
        } else if (offset as i64) < 0 || buffers.iter().any(|(_, length)| *length > MAX_TRANSFER_BYTES) {
            return Err(Errno::INVAL);
        }
        let is_aligned = buffers.iter().all(|(address, length)| (address | length | offset) % DIRECT_ALIGNMENT == 0);
        Ok(event(match writes {
            _ if file.flags.contains(OFlags::DIRECT) && !is_aligned => Err(Errno::INVAL),
            true => self.aio_write(index, file, &buffers, offset, flags),
            false => self.aio_read(index, file, &buffers, offset).map(|length| (length, None)),
        }))
    }

    fn aio_read(&mut self, index: usize, file: &OpenFile, buffers: &[(u64, u64)], offset: u64) -> Result<i64, Errno> {
        self.before_read(index, &file.stat)?;
        let (reader, mut end) = (reopen(&file.file).ok_or(Errno::IO)?, offset);
        for &(address, length) in buffers {
            let mut bytes = vec![0; length.min(file.size().saturating_sub(end)) as usize];
            reader.read_exact_at(&mut bytes, end).map_err(|_| Errno::IO)?;
            kernel::write(self.processes[index].tid, address, &bytes).then_some(()).ok_or(Errno::FAULT)?;
            end += bytes.len() as u64;
        }
        Ok((end - offset) as i64)
    }

    fn aio_write(
        &mut self,
        index: usize,
        file: &OpenFile,
        buffers: &[(u64, u64)],
        offset: u64,
        flags: u64,
    ) -> Result<(i64, Option<i64>), Errno> {
        let read =
            |&(address, length): &(u64, u64)| kernel::read_bytes(self.processes[index].tid, address, length as usize);
        let bytes = buffers.iter().map(read).collect::<Option<Vec<_>>>().ok_or(Errno::FAULT)?.concat();
        let Some(range) = file.written_range(Some(offset), bytes.len() as u64, flags) else { return Ok((0, None)) };
        self.before_write(index, file, &range)?;
        // A descriptor of our own has neither `O_DIRECT` nor `O_APPEND`.
        let writer = File::options().write(true).open(descriptor_path(&file.file));
        let written = writer.and_then(|writer| writer.write_all_at(&bytes, range.start));
        written.map_err(|error| Errno::from_io_error(&error).unwrap_or(Errno::IO))?;
        let syncs = file.syncs_write(flags) && self.has_disk(file);
        Ok((bytes.len() as i64, syncs.then(|| self.sync_open_file(index, file, range)).transpose()?))
    }

    pub(super) fn complete_aio(&mut self, AioCompletion { process, ring, event, eventfd }: AioCompletion) {
        let Ok(ring) = self.ring(process, ring) else { return };
        kernel::write_words(ring.tid, ring.slot(ring.tail), &event);
        ring.set(TAIL_OFFSET, ring.tail + 1);
        self.aio_context(process, ring.address).into_iter().for_each(|context| context.in_flight -= 1);
        eventfd.inspect(|eventfd| _ = rustix::io::write(eventfd, &1u64.to_ne_bytes()));
        self.processes.find(ring.tid).inspect(|thread| self.scheduler.activity.note(thread.node));
        self.wake_aio_waiters(process, ring.address);
    }

    fn wake_aio_waiters(&mut self, process: i32, ring: u64) {
        for thread in self.processes.threads_of(process) {
            let gets_events = matches!(thread.call(), libc::SYS_io_getevents | SYS_IO_PGETEVENTS);
            if gets_events && thread.registers.rdi == ring && self.scheduler.is_blocked(thread.id) {
                self.scheduler.wake(thread.id);
            }
        }
    }

    /// `io_getevents` and `io_pgetevents`.
    pub(crate) fn io_getevents(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let (tid, call, [ring, min_events, max_events, output, timeout, mask]) =
            (thread.tid, thread.registers, thread.arguments());
        let timeout = (timeout != 0).then(|| read_timespec(tid, timeout)).transpose()?;
        let deadline = timeout.map_or(Deadline::Never, |span| self.clock.after(thread.node, span));
        let has_mask = thread.call() == SYS_IO_PGETEVENTS && mask != 0;
        let [mask, mask_size] = if has_mask { kernel::read_words(tid, mask).ok_or(Errno::FAULT)? } else { [0; 2] };
        let (ring, is_signalled) = (self.ring(thread.process, ring)?, self.legacy.call().is_signalled());
        if !(0..=max_events as i64).contains(&(min_events as i64)) {
            return Err(Errno::INVAL);
        }
        let (count, has_tried_mask) = (ring.len().min(max_events), self.take_would_block(index));
        if count < min_events && !(count > 0 && is_signalled) {
            if mask != 0 && !has_tried_mask && self.time_left(index, deadline) > 0 {
                // An endless `ppoll` with the same mask takes the signals that the mask admits.
                let ppoll = kernel::other_call(call, libc::SYS_ppoll, [0, 0, 0, mask, mask_size, 0]);
                return Ok(self.attempt(index, &ppoll).into());
            }
            let wake_on = if mask == 0 { WakeOn::Timeout } else { WakeOn::AnySignal };
            if let Waited::Waits(outcome) = self.wait(index, Wait { wake_on, deadline, restartable: false }) {
                return Ok(outcome);
            }
        }
        let events =
            (0..count).filter_map(|at| kernel::read_bytes(tid, ring.slot(ring.head + at), SLOT_BYTES as usize));
        kernel::write(tid, output, &events.flatten().collect::<Vec<u8>>()).then_some(()).ok_or(Errno::FAULT)?;
        ring.set(HEAD_OFFSET, ring.head + count);
        if count == 0 {
            self.idle_call(index);
        }
        Ok(Outcome::Return(count as i64))
    }

    fn aio_context(&mut self, process: i32, ring: u64) -> Result<&mut AioContext, Errno> {
        self.legacy.aio.get_mut(&process).and_then(|process| process.get_mut(&ring)).ok_or(Errno::INVAL)
    }

    /// After an `exec` the ring is gone, and its context with it.
    fn ring(&self, process: i32, address: u64) -> Result<Ring, Errno> {
        let read = || {
            let slots = self.legacy.aio.get(&process)?.get(&address)?.slots;
            let tid = self.processes.threads().find(|thread| thread.process == process && thread.is_live())?.tid;
            let [_, positions, magic] = kernel::read_words(tid, address)?;
            let (head, tail) = ((positions & 0xffff_ffff) % slots, (positions >> 32) % slots);
            (magic & 0xffff_ffff == RING_MAGIC).then_some(Ring { tid, address, slots, head, tail })
        };
        read().ok_or(Errno::INVAL)
    }
}

/// An error of the I/O itself is reported in the event.
fn event(result: Result<(i64, Option<i64>), Errno>) -> (i64, Option<i64>) {
    result.unwrap_or_else(|error| (failure(error), None))
}
