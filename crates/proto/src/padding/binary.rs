//! The values of the reference protocols: the number in eight bytes, then padding.
//!
//! Their clients do not know the workload. So the padding follows from the number and the length,
//! and a value that has lost part of its padding no longer matches.

use base::mix;
use history::{Answer, Completion, NIL, Request};

use super::{BadValue, MAX_BARE_BYTES, show};

/// The value that a write or a compare-and-set stores.
pub fn value(request: &Request) -> Vec<u8> {
    let mut bytes = Vec::with_capacity((request.size as usize).max(8));
    write(&mut bytes, request);
    bytes
}

/// Appends that value.
pub(crate) fn write(out: &mut Vec<u8>, request: &Request) {
    let length = request.size as usize;
    out.extend_from_slice(&request.argument.to_le_bytes());
    let start = out.len();
    out.resize(start + length.saturating_sub(8), b'.');
    if request.size > MAX_BARE_BYTES {
        let (chunks, tail) = out[start..].as_chunks_mut();
        for (index, bytes) in chunks.iter_mut().enumerate() {
            *bytes = chunk(request.argument, length, index);
        }
        tail.copy_from_slice(&chunk(request.argument, length, chunks.len())[..tail.len()]);
    }
}

/// The answer to a read that returned these bytes. An empty register has none.
pub fn read(bytes: &[u8]) -> Answer {
    if bytes.is_empty() {
        return Completion::ok(NIL).into();
    }
    match bytes.split_first_chunk().map(|(number, padding)| (u64::from_le_bytes(*number), padding)) {
        Some((number, padding)) if is_whole(number, padding) => Completion::ok(number).into(),
        _ => BadValue::Corrupt(format!("the value is cut off or torn: {}", show(bytes))).into_answer(bytes),
    }
}

fn is_whole(number: u64, padding: &[u8]) -> bool {
    // Small values have dots, and so have those that nodes of earlier versions wrote.
    if padding.iter().all(|byte| *byte == b'.') {
        return true;
    }
    let length = 8 + padding.len();
    let (chunks, tail) = padding.as_chunks();
    chunks.iter().enumerate().all(|(index, bytes)| *bytes == chunk(number, length, index))
        && chunk(number, length, chunks.len()).starts_with(tail)
}

fn chunk(number: u64, length: usize, index: usize) -> [u8; 8] {
    mix(mix(number, length as u64), index as u64).to_le_bytes()
}
