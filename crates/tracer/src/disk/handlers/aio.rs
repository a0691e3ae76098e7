//! Emulates the calls of native asynchronous I/O that manage a context and wait for its events.

use rustix::io::Errno;

use crate::arch::{Request, nr};
use crate::disk::Storage;
use crate::disk::aio::{AioContextId, AioRing, EVENT_BYTES};
use crate::kernel::Plain;
use crate::process::Processes;
use crate::scheduler::{Scheduler, WakeOn};
use crate::syscall::{CallResult, Outcome, Syscall, Wait, Waited, read_timespec};
use crate::time::{Clock, Deadline};

/// The default of `fs.aio-max-nr`.
const MAX_EVENTS: u64 = 65_536;
/// Linux takes more for invalid, whatever that setting is.
const MAX_VALID_EVENTS: u64 = 0x1000_0000 / EVENT_BYTES / 2;

/// `struct __aio_sigset`.
#[repr(C)]
#[derive(Clone, Copy)]
struct AioSignalMask {
    address: u64,
    size: u64,
}

// SAFETY: integers without padding.
unsafe impl Plain for AioSignalMask {}

/// The context that is the first argument of a call.
pub(crate) fn context_id(call: &Syscall) -> AioContextId {
    let [ring, ..] = call.args;
    AioContextId { process: call.process, ring }
}

pub(crate) fn io_setup(call: &mut Syscall, storage: &mut Storage) -> CallResult {
    let [events, output, ..] = call.args;
    let events = u64::from(events as u32);
    let memory = call.memory();
    if memory.read::<u64>(output)? != 0 || !(1..=MAX_VALID_EVENTS).contains(&events) {
        return Err(Errno::INVAL);
    }
    if events > MAX_EVENTS {
        return Err(Errno::AGAIN);
    }
    let bytes = AioRing::bytes_for(events);
    let protection = (libc::PROT_READ | libc::PROT_WRITE) as u64;
    let flags = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
    let result = call.execute_as(Request::new(nr::SYS_mmap, [0, bytes, protection, flags, u64::MAX, 0]));
    let Some(ring @ 1..) = result else { return Ok(result.into()) };
    storage.aio.create(AioContextId { process: call.process, ring: ring as u64 }, memory, bytes)?;
    memory.write(output, &ring)?;
    Ok(Outcome::Return(0))
}

pub(crate) fn io_destroy(
    call: &mut Syscall,
    storage: &mut Storage,
    processes: &Processes,
    scheduler: &mut Scheduler,
) -> CallResult {
    let context = context_id(call);
    let bytes = storage.aio.ring(context, call.memory())?.bytes();
    let busy_until = storage.destroy_aio_context(context);
    wake_waiters(context, processes, scheduler);
    let unmap = Request::new(nr::SYS_munmap, [context.ring, bytes, 0, 0, 0, 0]);
    let Some(result) = call.execute_as(unmap) else { return Ok(Outcome::Suspended) };
    Ok(match busy_until {
        Some(due) => Outcome::WaitForDisk { result: 0, due },
        None => Outcome::Return(result),
    })
}

/// Linux cannot cancel requests for files either.
pub(crate) fn io_cancel(call: &Syscall) -> CallResult {
    let [_, request, ..] = call.args;
    call.memory().read::<u32>(request)?;
    Err(Errno::INVAL)
}

/// `io_getevents` and `io_pgetevents`.
pub(crate) fn io_getevents(call: &mut Syscall, storage: &Storage, clock: &Clock) -> CallResult {
    let [_, min_events, max_events, output, timeout, _] = call.args;
    let deadline = match timeout {
        0 => Deadline::Never,
        _ => clock.after(call.node, read_timespec(call.memory(), timeout)?),
    };
    let mask = read_signal_mask(call)?;
    let ring = storage.aio.ring(context_id(call), call.memory())?;
    if !(0..=max_events as i64).contains(&(min_events as i64)) {
        return Err(Errno::INVAL);
    }
    let count = ring.ready().min(max_events);
    let has_tried_mask = call.take_would_block();
    let has_enough = count >= min_events || (count > 0 && call.is_signalled());
    if !has_enough {
        if let Some(mask) = mask
            && !has_tried_mask
            && call.time_left(clock, deadline) > 0
        {
            // An endless `ppoll` with the same mask takes the signals that the mask admits.
            let ppoll = Request::new(nr::SYS_ppoll, [0, 0, 0, mask.address, mask.size, 0]);
            return Ok(call.attempt(ppoll).into());
        }
        let wake_on = if mask.is_some() { WakeOn::AnySignal } else { WakeOn::Timeout };
        if let Waited::Waits(outcome) = call.wait(clock, Wait { wake_on, deadline, restartable: false }) {
            return Ok(outcome);
        }
    }
    ring.take(count, output)?;
    if count == 0 {
        call.note_idle();
    }
    Ok(Outcome::Return(count as i64))
}

fn read_signal_mask(call: &Syscall) -> Result<Option<AioSignalMask>, Errno> {
    let [.., at] = call.args;
    if call.number != nr::SYS_io_pgetevents || at == 0 {
        return Ok(None);
    }
    let mask: AioSignalMask = call.memory().read(at)?;
    Ok((mask.address != 0).then_some(mask))
}

/// Wakes the threads that wait for a context's new event, in `io_getevents` or on an eventfd.
pub(crate) fn announce_aio_event(context: AioContextId, processes: &Processes, scheduler: &mut Scheduler) {
    if let Some(thread) = processes.live_thread(context.process) {
        scheduler.activity.note(thread.node);
    }
    wake_waiters(context, processes, scheduler);
}

fn wake_waiters(context: AioContextId, processes: &Processes, scheduler: &mut Scheduler) {
    for thread in processes.threads_of(context.process) {
        let Request { number, args: [ring, ..] } = thread.request();
        let gets_events = matches!(number, nr::SYS_io_getevents | nr::SYS_io_pgetevents);
        if gets_events && ring == context.ring && scheduler.is_blocked(thread.id) {
            scheduler.wake(thread.id);
        }
    }
}
