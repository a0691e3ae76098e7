//! Emulates `io_submit`. The tracer reads or writes when a request is submitted. The event follows
//! at once, unless the request syncs or bypasses the page cache.

use std::fs::File;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;

use rustix::fs::OFlags;
use rustix::io::Errno;

use super::aio::{announce_aio_event, context_id};
use super::arguments::open_file;
use super::syncs::begin_sync;
use crate::disk::aio::{AioCompletion, IoEvent};
use crate::disk::model::pages::{WHOLE_FILE, descriptor_path, reopen};
use crate::disk::open_file::{MAX_TRANSFER_BYTES, OpenFile};
use crate::disk::{DiskEnv, Storage};
use crate::kernel::{AioRequest, IoVec};
use crate::scheduler::Scheduler;
use crate::syscall::{CallResult, Outcome, Syscall, failure, read_iovecs};

/// What `O_DIRECT` requires of addresses, lengths and offsets.
const DIRECT_ALIGNMENT: u64 = 512;

const PREAD: u16 = 0;
const PWRITE: u16 = AioRequest::PWRITE;
const FSYNC: u16 = 2;
const FDSYNC: u16 = 3;
const POLL: u16 = 5;
const PREADV: u16 = 7;
const PWRITEV: u16 = AioRequest::PWRITEV;
const FLAG_RESFD: u32 = 1;

/// A valid request.
enum AioOperation {
    Sync,
    Read(Vec<IoVec>),
    Write(Vec<IoVec>),
}

/// The result for an event, and the end of the sync that it waits for.
struct AioResult {
    value: i64,
    due: Option<i64>,
}

pub(crate) fn io_submit(
    call: &mut Syscall,
    storage: &mut Storage,
    env: &mut DiskEnv,
    scheduler: &mut Scheduler,
) -> CallResult {
    let [_, count, list, ..] = call.args;
    let slots = storage.aio.ring(context_id(call), call.memory())?.slots;
    if (count as i64) < 0 {
        return Err(Errno::INVAL);
    }
    let count = count.min(slots);
    for submitted in 0..count {
        let pointer = list.wrapping_add(submitted * size_of::<u64>() as u64);
        match submit(call, storage, env, scheduler, pointer) {
            Ok(()) => {}
            Err(error) if submitted == 0 => return Err(error),
            Err(_) => return Ok(Outcome::Return(submitted as i64)),
        }
    }
    Ok(Outcome::Return(count as i64))
}

fn submit(
    call: &mut Syscall,
    storage: &mut Storage,
    env: &mut DiskEnv,
    scheduler: &mut Scheduler,
    pointer: u64,
) -> Result<(), Errno> {
    let address = call.memory().read(pointer)?;
    let request: AioRequest = call.memory().read(address)?;
    let context = context_id(call);
    let ring = storage.aio.ring(context, call.memory())?;
    if request.reserved != 0 {
        return Err(Errno::INVAL);
    }
    if !ring.has_room() {
        return Err(Errno::AGAIN);
    }
    let file = open_file(call, request.fd.into()).ok_or(Errno::BADF)?;
    let eventfd = copy_eventfd(&request, call)?;
    let is_direct = file.flags.contains(OFlags::DIRECT);
    let performed = match decode(&request, call, storage, &file)? {
        AioOperation::Read(buffers) | AioOperation::Write(buffers) if is_direct && !is_aligned(&request, &buffers) => {
            Err(Errno::INVAL)
        }
        AioOperation::Read(buffers) => read(call, storage, env, &file, &buffers, request.offset as u64),
        AioOperation::Write(buffers) => write(call, storage, env, &file, &buffers, &request),
        AioOperation::Sync => {
            begin_sync(storage, env, &file, WHOLE_FILE).map(|due| AioResult { value: 0, due: Some(due) })
        }
    };
    // An error of the I/O itself is reported in the event.
    let AioResult { value, mut due } = performed.unwrap_or_else(|error| AioResult { value: failure(error), due: None });
    if is_direct {
        due = due.max(Some(storage.disks[call.node].direct_io_end(env.caller.now())));
    }
    let event = IoEvent { data: request.data, request: address, result: value, second_result: 0 };
    let announce = |context| announce_aio_event(context, env.processes, scheduler);
    storage.submit_aio(AioCompletion { context, event, eventfd }, due, env.processes, announce);
    Ok(())
}

fn is_aligned(request: &AioRequest, buffers: &[IoVec]) -> bool {
    let mut numbers = buffers.iter().flat_map(|buffer| [buffer.address, buffer.length, request.offset as u64]);
    numbers.all(|number| number.is_multiple_of(DIRECT_ALIGNMENT))
}

fn copy_eventfd(request: &AioRequest, call: &Syscall) -> Result<Option<OwnedFd>, Errno> {
    if request.flags & FLAG_RESFD == 0 {
        return Ok(None);
    }
    let file = call.copy_fd(request.eventfd as i32).ok_or(Errno::BADF)?;
    let kind = std::fs::read_link(descriptor_path(&file)).unwrap_or_default();
    if kind.as_os_str() == "anon_inode:[eventfd]" { Ok(Some(file)) } else { Err(Errno::INVAL) }
}

/// An error fails the submission.
fn decode(request: &AioRequest, call: &mut Syscall, storage: &Storage, file: &OpenFile) -> Result<AioOperation, Errno> {
    let has_operands = request.buffer != 0 || request.length != 0 || request.offset != 0 || request.rw_flags != 0;
    let buffers = match request.opcode {
        FSYNC | FDSYNC if !has_operands && storage.has_disk(file) => return Ok(AioOperation::Sync),
        PREAD | PWRITE if file.is_regular() => vec![IoVec { address: request.buffer, length: request.length }],
        PREADV | PWRITEV if file.is_regular() => read_iovecs(call.memory(), request.buffer, request.length),
        POLL | PREAD | PWRITE | PREADV | PWRITEV => {
            call.note_unmodelled("native AIO that polls or is not for a regular file, which fails");
            return Err(Errno::INVAL);
        }
        _ => return Err(Errno::INVAL),
    };
    let writes = matches!(request.opcode, PWRITE | PWRITEV);
    let is_allowed = if writes { file.is_writable() } else { !file.flags.contains(OFlags::WRONLY) };
    if !is_allowed {
        return Err(Errno::BADF);
    }
    if request.offset < 0 || buffers.iter().any(|buffer| buffer.length > MAX_TRANSFER_BYTES) {
        return Err(Errno::INVAL);
    }
    Ok(if writes { AioOperation::Write(buffers) } else { AioOperation::Read(buffers) })
}

fn read(
    call: &Syscall,
    storage: &mut Storage,
    env: &mut DiskEnv,
    file: &OpenFile,
    buffers: &[IoVec],
    offset: u64,
) -> Result<AioResult, Errno> {
    storage.before_read(env, &file.stat)?;
    let reader = reopen(&file.file).ok_or(Errno::IO)?;
    let mut position = offset;
    for buffer in buffers {
        let length = buffer.length.min(file.size().saturating_sub(position));
        let mut bytes = vec![0; length as usize];
        reader.read_exact_at(&mut bytes, position).map_err(|_| Errno::IO)?;
        call.memory().write_bytes(buffer.address, &bytes)?;
        position += length;
    }
    Ok(AioResult { value: (position - offset) as i64, due: None })
}

fn write(
    call: &Syscall,
    storage: &mut Storage,
    env: &mut DiskEnv,
    file: &OpenFile,
    buffers: &[IoVec],
    request: &AioRequest,
) -> Result<AioResult, Errno> {
    let mut bytes = Vec::new();
    for buffer in buffers {
        bytes.extend(call.memory().read_bytes(buffer.address, buffer.length as usize)?);
    }
    let Some(range) = file.written_range(Some(request.offset as u64), bytes.len() as u64, request.rw_flags) else {
        return Ok(AioResult { value: 0, due: None });
    };
    storage.before_write(env, file, &range)?;
    // A descriptor of our own has neither `O_DIRECT` nor `O_APPEND`.
    let writer = File::options().write(true).open(descriptor_path(&file.file));
    let written = writer.and_then(|writer| writer.write_all_at(&bytes, range.start));
    written.map_err(|error| Errno::from_io_error(&error).unwrap_or(Errno::IO))?;
    let syncs = file.syncs_write(request.rw_flags) && storage.has_disk(file);
    let due = if syncs { Some(begin_sync(storage, env, file, range)?) } else { None };
    Ok(AioResult { value: bytes.len() as i64, due })
}
