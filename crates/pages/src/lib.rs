//! A global allocator for programs that fill large arrays once and discard them, as checkers do.
//!
//! Such programs are limited by page faults: the kernel maps and zeroes 4 KiB at a time, at about a
//! microsecond each. [`HugePages`] requests 2 MiB pages instead, and reuses freed blocks (`cache`).
//! Small requests go to the system's allocator.

mod cache;

use std::alloc::{GlobalAlloc, Layout, System};
use std::ffi::c_void;
use std::ptr::null_mut;

use rustix::mm::{self, Advice, MapFlags, MremapFlags, ProtFlags};

/// The huge page size on x86-64 and most aarch64 kernels. With another size, the advice merely has
/// less effect.
const HUGE_PAGE_BYTES: usize = 2 << 20;

/// The system's allocator, except that requests of 2 MiB and more are aligned for huge pages and
/// marked with `madvise(MADV_HUGEPAGE)`, which the kernel may ignore. They grow by remapping
/// instead of copying. Untouched memory is never resident, apart from the rest of a huge page.
///
/// Up to 256 MiB of freed blocks ([`HugePages::keep`]) are cached for large requests that need no
/// zeroing. They count as resident memory until the kernel reclaims them (`MADV_FREE`).
pub struct HugePages;

// SAFETY: the layout alone decides whether a block belongs to `System` or is our own mapping, and a
// block is freed with the layout that it was allocated with.
unsafe impl GlobalAlloc for HugePages {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if is_large(layout) {
            let cached = cache::take(whole_pages(layout.size()));
            return if cached.is_null() { map(layout.size()) } else { cached };
        }
        // SAFETY: `System` has the same contract as this function.
        unsafe { System.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if is_large(layout) {
            return map(layout.size());
        }
        // SAFETY: as above.
        unsafe { System.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn realloc(&self, old: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        let wanted = Layout::from_size_align(size, layout.align());
        match (is_large(layout), wanted.is_ok_and(is_large)) {
            // SAFETY: as above.
            (false, false) => unsafe { System.realloc(old, layout, size) },
            // SAFETY: the layout is large, so `old` is our mapping of that size.
            (true, true) => unsafe { remap(old, layout.size(), size) },
            // SAFETY: `move_to` has the same contract as this function.
            _ => unsafe { self.move_to(old, layout, size) },
        }
    }

    #[inline]
    unsafe fn dealloc(&self, old: *mut u8, layout: Layout) {
        if is_large(layout) {
            // SAFETY: the layout is large, so `old` is our mapping of that size; the caller no
            // longer uses it.
            unsafe { cache::put(old, whole_pages(layout.size())) };
        } else {
            // SAFETY: `System` has the same contract as this function.
            unsafe { System.dealloc(old, layout) };
        }
    }
}

impl HugePages {
    /// Sets how many freed bytes are cached. With 0, large blocks are returned to the kernel
    /// immediately.
    pub fn keep(max_bytes: usize) {
        cache::set_limit(max_bytes);
    }

    /// Reallocates by copying, between the system's allocator and a mapping.
    ///
    /// # Safety
    /// As for [`GlobalAlloc::realloc`].
    #[cold]
    unsafe fn move_to(&self, old: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        let Ok(wanted) = Layout::from_size_align(size, layout.align()) else { return null_mut() };
        // SAFETY: the caller guarantees a non-zero size. The blocks do not overlap, and both hold
        // the copied length.
        unsafe {
            let new = self.alloc(wanted);
            if !new.is_null() {
                old.copy_to_nonoverlapping(new, layout.size().min(size));
                self.dealloc(old, layout);
            }
            new
        }
    }
}

#[inline]
fn is_large(layout: Layout) -> bool {
    layout.size() >= HUGE_PAGE_BYTES && layout.align() <= HUGE_PAGE_BYTES
}

/// Rounds up to huge pages, so that a cached block can be split.
fn whole_pages(size: usize) -> usize {
    // Cannot overflow: a layout's size is at most `isize::MAX`.
    size.next_multiple_of(HUGE_PAGE_BYTES)
}

/// Maps zeroed memory and asks for huge pages; null on failure.
#[cold]
fn map(size: usize) -> *mut u8 {
    let size = whole_pages(size);
    let block = reserve(size);
    if !block.is_null() {
        // SAFETY: the range is our mapping, and the advice does not change its contents.
        let _refused = unsafe { mm::madvise(block.cast(), size, Advice::LinuxHugepage) };
    }
    block
}

/// Maps `size` bytes, aligned to a huge page; null on failure.
fn reserve(size: usize) -> *mut u8 {
    let padded = size + HUGE_PAGE_BYTES;
    let access = ProtFlags::READ | ProtFlags::WRITE;
    // SAFETY: the kernel chooses an unused address.
    let Ok(begin) = (unsafe { mm::mmap_anonymous(null_mut(), padded, access, MapFlags::PRIVATE) }) else {
        return null_mut();
    };
    let begin: *mut u8 = begin.cast();
    let before = begin.align_offset(HUGE_PAGE_BYTES);
    // SAFETY: this trims the two ends of the new mapping, which is not in use yet.
    unsafe {
        let block = begin.add(before);
        unmap(begin, before);
        unmap(block.add(size), HUGE_PAGE_BYTES - before);
        block
    }
}

/// Resizes a mapping, and moves it if it grows. On failure, returns null and keeps the old one.
///
/// # Safety
/// `old` is a mapping of `size` bytes from [`map`] or this function, and the caller owns it.
#[cold]
unsafe fn remap(old: *mut u8, size: usize, wanted: usize) -> *mut u8 {
    let size = whole_pages(size);
    let wanted = whole_pages(wanted);
    if wanted <= size {
        // SAFETY: the caller gives up what is beyond the new size.
        unsafe { unmap(old.add(wanted), size - wanted) };
        return old;
    }
    let new = reserve(wanted);
    if new.is_null() {
        return new;
    }
    let from: *mut c_void = old.cast();
    let to: *mut c_void = new.cast();
    // SAFETY: the caller owns the old mapping, and the new one is not in use yet.
    unsafe {
        if mm::mremap_fixed(from, size, wanted, MremapFlags::MAYMOVE, to).is_err() {
            unmap(new, wanted);
            return null_mut();
        }
    }
    new
}

/// # Safety
/// The pages are no longer in use.
unsafe fn unmap(pages: *mut u8, size: usize) {
    if size > 0 {
        // SAFETY: guaranteed by the caller. It fails only with too many mappings, and then leaks.
        let _kept = unsafe { mm::munmap(pages.cast(), size) };
    }
}

#[cfg(test)]
mod tests;
