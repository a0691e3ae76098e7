//! Memory that is asked for before it is needed: what a pass over long columns waits for is the
//! first touch of each cache line, where it does other things in between than the processor expects
//! of a scan.

use history::Columns;

/// Bytes that come at once.
const LINE: usize = 64;

/// How many numbers of 64 bits they are.
pub const NUMBERS: usize = LINE / 8;

/// Asks for what is looked at of all operations, of the next `NUMBERS` from this place on.
#[inline(always)]
pub fn fetch_operations(columns: &Columns, place: usize) {
    fetch(&columns.sent, place);
    fetch(&columns.done, place);
    fetch(&columns.result, place);
    fetch(&columns.argument, place);
    fetch(&columns.key, place);
    fetch(&columns.function, place);
    fetch(&columns.outcome, place);
}

/// Asks for the elements from this place on, as many as one line of the cache holds. It may be
/// beyond the end.
#[inline(always)]
pub fn fetch<T>(elements: &[T], place: usize) {
    ask::<false>(elements.as_ptr().wrapping_add(place).cast());
}

/// Asks for the whole of one element, which may be in two lines of the cache.
#[inline(always)]
pub fn fetch_whole<T>(elements: &[T], place: usize) {
    let element: *const u8 = elements.as_ptr().wrapping_add(place).cast();
    ask::<false>(element);
    ask::<false>(element.wrapping_add(size_of::<T>() - 1));
}

/// Asks for room for a number of elements, that many `after` the last one there is: to write to
/// memory is to read it first.
#[inline(always)]
pub fn fetch_room<T>(elements: &[T], after: usize, number: usize) {
    let room: *const u8 = elements.as_ptr().wrapping_add(elements.len() + after).cast();
    (0..number * size_of::<T>()).step_by(LINE).for_each(|byte| ask::<true>(room.wrapping_add(byte)));
}

#[cfg(target_arch = "x86_64")]
#[inline(always)]
fn ask<const TO_WRITE: bool>(address: *const u8) {
    use std::arch::x86_64::{_MM_HINT_ET0, _MM_HINT_T0, _mm_prefetch};
    // SAFETY: this is a hint, which reads nothing and does not fail, whatever the address.
    unsafe {
        match TO_WRITE {
            true => _mm_prefetch::<_MM_HINT_ET0>(address.cast()),
            false => _mm_prefetch::<_MM_HINT_T0>(address.cast()),
        }
    }
}

#[cfg(not(target_arch = "x86_64"))]
fn ask<const TO_WRITE: bool>(_address: *const u8) {}
