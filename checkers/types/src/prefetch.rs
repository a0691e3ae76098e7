//! Software prefetching for passes over long columns. Such passes are limited by cache misses,
//! because they do too much between accesses for the hardware prefetcher to follow.

use history::Columns;

/// The size of a cache line in bytes.
const LINE: usize = 64;

/// The number of 64-bit words in a cache line.
pub const NUMBERS: usize = LINE / 8;

/// Prefetches the hot columns of the `WORDS_PER_LINE` operations from `place` on.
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

/// Prefetches the cache line of `elements[place]`. The index may be out of bounds.
#[inline(always)]
pub fn fetch<T>(elements: &[T], place: usize) {
    ask::<false>(elements.as_ptr().wrapping_add(place).cast());
}

/// Prefetches one whole element, which may span two cache lines.
#[inline(always)]
pub fn fetch_whole<T>(elements: &[T], place: usize) {
    let element: *const u8 = elements.as_ptr().wrapping_add(place).cast();
    ask::<false>(element);
    ask::<false>(element.wrapping_add(size_of::<T>() - 1));
}

/// Prefetches for writing `number` elements, beginning `after` elements past the end.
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
