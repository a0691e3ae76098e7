//! The on-disk record of one operation: 64 bytes, little-endian. A body is stored as its offset in
//! the side file.
//!
//! | offset | width | field |
//! | ---: | ---: | --- |
//! | 0 | 8 | due, ns since the start of the run |
//! | 8 | 8 | sent, ns |
//! | 16 | 8 | done, ns |
//! | 24 | 8 | argument, or the offset of the body in the side file |
//! | 32 | 8 | expected |
//! | 40 | 8 | result, or the offset of its body |
//! | 48 | 4 | process |
//! | 52 | 4 | key |
//! | 56 | 3 | size of the value in bytes, at most 16 MiB - 1 |
//! | 59 | 1 | error |
//! | 60 | 2 | node |
//! | 62 | 1 | function |
//! | 63 | 1 | bits 0 to 3: status; 4, 5: phase; 6: the argument is an offset; 7: the result is an offset. Written last |
//!
//! The status is stored last, with release ordering, so a record that shows a status is complete. A
//! writer that is killed between two stores leaves a record that is empty or still claimed, but
//! never a wrong one.

use std::sync::atomic::{AtomicU8, AtomicU16, Ordering};

use base::{NodeId, ProcessId, Time};

use crate::operation::{Claim, Completion, ErrorKind, Function, NIL, Operation, Outcome, Phase, Request};

/// Bytes of one record: a cache line.
pub const SIZE: usize = 64;

/// How far a record has been written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Status {
    /// Nothing was written here.
    Empty = 0,
    /// In flight. If the writer has died, the outcome is unknown.
    Claimed = 1,
    /// It happened.
    Ok = 2,
    /// It did not happen.
    Fail = 3,
    /// It may have happened.
    Info = 4,
    /// Still queued in the client at its deadline.
    NeverSent = 5,
}

impl Status {
    const ALL: &[Status] = &[Status::Empty, Status::Claimed, Status::Ok, Status::Fail, Status::Info, Status::NeverSent];

    fn from_outcome(outcome: Outcome) -> Status {
        match outcome {
            Outcome::Ok => Status::Ok,
            Outcome::Fail => Status::Fail,
            Outcome::Info => Status::Info,
        }
    }
}

#[repr(C, align(64))]
struct Record {
    due: u64,
    sent: u64,
    done: u64,
    argument: u64,
    expected: u64,
    result: u64,
    process: u32,
    key: u32,
    size_and_error: u32,
    /// Atomic, because it may change while the record is claimed and a reader follows.
    node: AtomicU16,
    function: u8,
    status: AtomicU8,
}

const _: () = assert!(size_of::<Record>() == SIZE && cfg!(target_endian = "little"));

const MAX_VALUE_SIZE: u32 = (1 << 24) - 1;

/// Flag in the last byte: the argument is a body offset.
const ARGUMENT_IS_BODY: u8 = 1 << 6;
/// Flag in the last byte: the result is a body offset.
const RESULT_IS_BODY: u8 = 1 << 7;

/// Writes a claimed record.
///
/// # Safety
/// `address` is aligned to 64 bytes and its 64 bytes are writable. Other threads access only the
/// status byte.
#[inline]
pub unsafe fn write_claim(address: *mut u8, claim: &Claim, status: Status) {
    // SAFETY: the caller guarantees that the address is valid.
    unsafe { write_claim_with_flags(address, claim, status as u8) }
}

/// Like [`write_claim`], for a claim whose argument is a body offset.
///
/// # Safety
/// As for [`write_claim`].
pub(crate) unsafe fn write_claim_of_body(address: *mut u8, claim: &Claim, status: Status) {
    // SAFETY: the caller guarantees that the address is valid.
    unsafe { write_claim_with_flags(address, claim, status as u8 | ARGUMENT_IS_BODY) }
}

#[inline]
unsafe fn write_claim_with_flags(address: *mut u8, claim: &Claim, flags: u8) {
    let record = address.cast::<Record>();
    // SAFETY: the caller guarantees that the address is valid. Fields are written through raw
    // pointers, so the only references into the shared mapping are to atomics.
    unsafe {
        (&raw mut (*record).due).write(claim.due.0);
        (&raw mut (*record).sent).write(claim.sent.0);
        (&raw mut (*record).done).write(u64::MAX);
        (&raw mut (*record).argument).write(claim.request.argument);
        (&raw mut (*record).expected).write(claim.request.expected);
        (&raw mut (*record).result).write(NIL);
        (&raw mut (*record).process).write(claim.process.0);
        (&raw mut (*record).key).write(claim.request.key);
        (&raw mut (*record).size_and_error).write(claim.request.size.min(MAX_VALUE_SIZE));
        (*record).node.store(claim.node.0, Ordering::Relaxed);
        (&raw mut (*record).function).write(claim.request.function as u8);
        (*record).status.store(flags | (claim.phase as u8) << 4, Ordering::Release);
    }
}

/// Changes the node of a claimed record.
///
/// # Safety
/// As for [`write_completion`].
pub(crate) unsafe fn write_node(address: *mut u8, node: NodeId) {
    // SAFETY: the caller guarantees that the address is valid.
    unsafe { (*address.cast::<Record>()).node.store(node.0, Ordering::Relaxed) }
}

/// Completes a claimed record in place. For `info`, `done` stays `u64::MAX`.
///
/// # Safety
/// As for [`write_claim`], and the record must have been claimed.
#[inline]
pub unsafe fn write_completion(address: *mut u8, done: Time, completion: &Completion) {
    // SAFETY: the caller guarantees that the address is valid.
    unsafe { write_completion_with_flags(address, done, completion, 0) }
}

/// Like [`write_completion`], for a result that is a body offset.
///
/// # Safety
/// As for [`write_completion`].
pub(crate) unsafe fn write_completion_of_body(address: *mut u8, done: Time, completion: &Completion) {
    // SAFETY: the caller guarantees that the address is valid.
    unsafe { write_completion_with_flags(address, done, completion, RESULT_IS_BODY) }
}

#[inline]
unsafe fn write_completion_with_flags(address: *mut u8, done: Time, completion: &Completion, flags: u8) {
    let record = address.cast::<Record>();
    let error = (completion.error as u32) << 24;
    // SAFETY: as in `write_claim`.
    unsafe {
        if completion.outcome != Outcome::Info {
            (&raw mut (*record).done).write(done.0);
        }
        (&raw mut (*record).result).write(completion.result);
        let packed = (&raw const (*record).size_and_error).read() & MAX_VALUE_SIZE;
        (&raw mut (*record).size_and_error).write(packed | error);
        let kept = (*record).status.load(Ordering::Relaxed) & 0xF0;
        (*record).status.store(Status::from_outcome(completion.outcome) as u8 | kept | flags, Ordering::Release);
    }
}

/// Reads one record. Returns `None` if it is empty, and an error if it is invalid.
#[inline]
pub fn read(bytes: &[u8; SIZE]) -> Result<Option<Operation>, String> {
    let status = bytes[63] & 0x0F;
    let status = *Status::ALL.get(usize::from(status)).ok_or_else(|| format!("status code {status}"))?;
    if status == Status::Empty {
        return Ok(None);
    }
    let packed = u32_at(bytes, 56);
    let error = ErrorKind::from_code((packed >> 24) as u16).ok_or_else(|| format!("error code {}", packed >> 24))?;
    let function = Function::from_code(bytes[62]).ok_or_else(|| format!("function code {}", bytes[62]))?;
    let phase = Phase::from_code(bytes[63] >> 4 & 3).ok_or_else(|| format!("phase code {}", bytes[63] >> 4 & 3))?;
    let BodyOffsets { argument, result } = bodies(bytes);
    let argument = argument.map_or(u64_at(bytes, 24), |_| NIL);
    let result = result.map_or(u64_at(bytes, 40), |_| NIL);
    let completion = match status {
        Status::Ok => Completion { outcome: Outcome::Ok, result, error },
        Status::Fail => Completion { outcome: Outcome::Fail, result, error },
        Status::Info => Completion::info(error),
        Status::NeverSent => Completion::fail(ErrorKind::NeverSent),
        Status::Claimed | Status::Empty => Completion::info(ErrorKind::Abandoned),
    };
    let key = u32_at(bytes, 52);
    let expected = u64_at(bytes, 32);
    Ok(Some(Operation {
        process: ProcessId(u32_at(bytes, 48)),
        node: NodeId(u16::from_le_bytes([bytes[60], bytes[61]])),
        request: Request { function, key, argument, expected, size: packed & MAX_VALUE_SIZE },
        due: Time(u64_at(bytes, 0)),
        sent: Time(u64_at(bytes, 8)),
        done: if completion.outcome == Outcome::Info { Time::MAX } else { Time(u64_at(bytes, 16)) },
        completion,
        phase,
    }))
}

/// The offsets of an operation's bodies in the side file. `None` means that the value is a plain
/// number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BodyOffsets {
    pub(crate) argument: Option<u64>,
    pub(crate) result: Option<u64>,
}

pub(crate) fn bodies(bytes: &[u8; SIZE]) -> BodyOffsets {
    let offset = |flag, at| (bytes[63] & flag != 0).then(|| u64_at(bytes, at));
    BodyOffsets { argument: offset(ARGUMENT_IS_BODY, 24), result: offset(RESULT_IS_BODY, 40) }
}

/// Reads a record that its writer may be completing concurrently, and returns whether it is
/// complete. A pending record reads as abandoned.
///
/// # Safety
/// `address` is aligned to 64 bytes and its 64 bytes are readable; they are written by
/// [`write_claim`] and [`write_completion`] alone.
pub unsafe fn peek(address: *const u8) -> Result<Option<(Operation, bool)>, String> {
    // SAFETY: the caller guarantees that the address is valid.
    let peeked = unsafe { peek_all(address) }?;
    Ok(peeked.map(|RecordSnapshot { operation, ended, .. }| (operation, ended)))
}

/// The result of [`peek_all`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordSnapshot {
    pub(crate) operation: Operation,
    pub(crate) ended: bool,
    pub(crate) bodies: BodyOffsets,
}

/// Like [`peek`], with the body offsets.
///
/// # Safety
/// As for [`peek`].
pub(crate) unsafe fn peek_all(address: *const u8) -> Result<Option<RecordSnapshot>, String> {
    let mut bytes = [0; SIZE];
    // SAFETY: the address is readable. In a claimed record only the node changes, which is atomic,
    // and the completion's fields, which are not read here. A completed record never changes.
    unsafe {
        let status = (&raw const (*address.cast::<Record>()).status).as_ref().map_or(0, |s| s.load(Ordering::Acquire));
        let claimed = status & 0x0F == Status::Claimed as u8;
        let stable: &[std::ops::Range<usize>] = match status & 0x0F {
            0 => return Ok(None),
            _ if claimed => &[0..16, 24..40, 48..56, 62..63],
            _ => std::slice::from_ref(&BEFORE_STATUS),
        };
        for range in stable {
            let to = bytes[range.clone()].as_mut_ptr();
            std::ptr::copy_nonoverlapping(address.add(range.start), to, range.len());
        }
        bytes[60..62].copy_from_slice(&(*address.cast::<Record>()).node.load(Ordering::Relaxed).to_le_bytes());
        bytes[SIZE - 1] = status;
        Ok(read(&bytes)?.map(|operation| RecordSnapshot { operation, ended: !claimed, bodies: bodies(&bytes) }))
    }
}

/// All of a record but its status.
const BEFORE_STATUS: std::ops::Range<usize> = 0..SIZE - 1;

fn u64_at(bytes: &[u8; SIZE], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

fn u32_at(bytes: &[u8; SIZE], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}
