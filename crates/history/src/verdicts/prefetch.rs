//! Software prefetching for passes over long columns. Such passes are limited by cache misses,
//! because they do too much between accesses for the hardware prefetcher to follow.

use crate::Columns;

/// The size of a cache line in bytes.
const CACHE_LINE_BYTES: usize = 64;

/// The number of 64-bit words in a cache line.
pub const WORDS_PER_LINE: usize = CACHE_LINE_BYTES / 8;

/// Prefetches the hot columns of the `WORDS_PER_LINE` operations from `index` on.
#[inline(always)]
pub fn prefetch_operations(columns: &Columns, index: usize) {
    prefetch(&columns.sent, index);
    prefetch(&columns.done, index);
    prefetch(&columns.result, index);
    prefetch(&columns.argument, index);
    prefetch(&columns.key, index);
    prefetch(&columns.function, index);
    prefetch(&columns.outcome, index);
}

/// Prefetches the cache line of `elements[place]`. The index may be out of bounds.
#[inline(always)]
pub fn prefetch<T>(elements: &[T], index: usize) {
    prefetch_line::<false>(elements.as_ptr().wrapping_add(index).cast());
}

/// Prefetches one whole element, which may span two cache lines.
#[inline(always)]
pub fn prefetch_element<T>(elements: &[T], index: usize) {
    let element: *const u8 = elements.as_ptr().wrapping_add(index).cast();
    prefetch_line::<false>(element);
    prefetch_line::<false>(element.wrapping_add(size_of::<T>() - 1));
}

/// Prefetches for writing `number` elements, beginning `after` elements past the end.
#[inline(always)]
pub fn prefetch_for_write<T>(elements: &[T], after: usize, number: usize) {
    let start: *const u8 = elements.as_ptr().wrapping_add(elements.len() + after).cast();
    (0..number * size_of::<T>())
        .step_by(CACHE_LINE_BYTES)
        .for_each(|byte| prefetch_line::<true>(start.wrapping_add(byte)));
}

#[cfg(target_arch = "x86_64")]
#[inline(always)]
fn prefetch_line<const TO_WRITE: bool>(address: *const u8) {
    use std::arch::x86_64::{_MM_HINT_ET0, _MM_HINT_T0, _mm_prefetch};
    // SAFETY: this is a hint, which reads nothing and does not fail, whatever the address.
    unsafe {
        if TO_WRITE {
            _mm_prefetch::<_MM_HINT_ET0>(address.cast())
        } else {
            _mm_prefetch::<_MM_HINT_T0>(address.cast())
        }
    }
}

#[cfg(not(target_arch = "x86_64"))]
fn prefetch_line<const TO_WRITE: bool>(_address: *const u8) {}
