//! Caches large freed blocks for reuse. The kernel zeroes newly mapped memory, which takes as long
//! as filling it.

use std::ptr::null_mut;
use std::sync::Mutex;

use rustix::mm::{self, Advice};

use super::unmap;

/// The default size of the cache: about what checking a few million operations needs.
const DEFAULT_CACHE_BYTES: usize = 256 << 20;

/// The maximum number of cached blocks.
const MAX_BLOCKS: usize = 16;

struct BlockCache {
    /// Unused mappings, oldest first, as addresses and sizes in huge pages. Empty slots come last
    /// and have size 0.
    blocks: [(usize, usize); MAX_BLOCKS],
    /// The size limit of the cache in bytes.
    max_bytes: usize,
}

static CACHE: Mutex<BlockCache> =
    Mutex::new(BlockCache { blocks: [(0, 0); MAX_BLOCKS], max_bytes: DEFAULT_CACHE_BYTES });

/// Sets the cache's size limit in bytes. Any excess is returned to the kernel.
pub(super) fn set_limit(max_bytes: usize) {
    if let Ok(mut cache) = CACHE.lock() {
        cache.max_bytes = max_bytes;
        cache.make_room(0);
    }
}

/// Takes an uninitialized block of `size` bytes, a multiple of the huge page size; null if no
/// cached block is large enough.
pub(super) fn take(size: usize) -> *mut u8 {
    // If another thread holds the lock, do not wait: the kernel can supply a block.
    CACHE.try_lock().map_or(null_mut(), |mut cache| cache.take(size))
}

/// Caches a block, or unmaps it.
///
/// # Safety
/// `block` is an unused mapping of this allocator, of `size` bytes in whole huge pages.
pub(super) unsafe fn put(block: *mut u8, size: usize) {
    match CACHE.try_lock() {
        // SAFETY: guaranteed by the caller.
        Ok(mut cache) if size <= cache.max_bytes => unsafe { cache.put(block, size) },
        // SAFETY: guaranteed by the caller.
        _ => unsafe { unmap(block, size) },
    }
}

impl BlockCache {
    /// Takes `size` bytes from the start of the smallest block that is large enough.
    fn take(&mut self, size: usize) -> *mut u8 {
        let large_enough = (0..MAX_BLOCKS).filter(|&at| self.blocks[at].1 >= size);
        let Some(at) = large_enough.min_by_key(|&at| self.blocks[at].1) else { return null_mut() };
        let (block, block_size) = self.blocks[at];
        if block_size > size {
            self.blocks[at] = (block + size, block_size - size);
        } else {
            self.remove(at);
        }
        block as *mut u8
    }

    /// # Safety
    /// As for [`put`].
    unsafe fn put(&mut self, block: *mut u8, size: usize) {
        self.make_room(size);
        let free = self.blocks.iter_mut().find(|(_, size)| *size == 0);
        free.into_iter().for_each(|free| *free = (block as usize, size));
        // SAFETY: the block is unused, so the kernel may discard its contents.
        let _refused = unsafe { mm::madvise(block.cast(), size, Advice::LinuxFree) };
    }

    fn remove(&mut self, at: usize) -> (usize, usize) {
        let removed = std::mem::take(&mut self.blocks[at]);
        self.blocks[at..].rotate_left(1);
        removed
    }

    /// Unmaps the oldest blocks until one of `size` bytes fits, or none is left.
    fn make_room(&mut self, size: usize) {
        let bytes = |cache: &BlockCache| cache.blocks.iter().map(|(_, size)| size).sum::<usize>();
        while self.blocks[0].1 > 0 && (self.blocks[MAX_BLOCKS - 1].1 > 0 || bytes(self) + size > self.max_bytes) {
            let (oldest, size) = self.remove(0);
            // SAFETY: cached blocks are unused.
            unsafe { unmap(oldest as *mut u8, size) };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{HUGE_PAGE_BYTES, map};
    use super::*;

    #[test]
    fn cached_blocks_are_split_and_stay_within_the_limit() {
        let mut cache = BlockCache { blocks: [(0, 0); MAX_BLOCKS], max_bytes: 8 * HUGE_PAGE_BYTES };
        let sizes = |cache: &BlockCache| -> Vec<usize> {
            cache.blocks.iter().map(|(_, size)| size / HUGE_PAGE_BYTES).take_while(|size| *size > 0).collect()
        };
        let put = |cache: &mut BlockCache, pages: usize| {
            let block = map(pages * HUGE_PAGE_BYTES);
            // SAFETY: the mapping is new, and is not used afterwards.
            unsafe { cache.put(block, pages * HUGE_PAGE_BYTES) };
            block
        };
        let large = put(&mut cache, 5);
        let small = put(&mut cache, 2);
        assert_eq!(cache.take(2 * HUGE_PAGE_BYTES), small);
        assert_eq!(cache.take(2 * HUGE_PAGE_BYTES), large);
        assert_eq!(cache.take(4 * HUGE_PAGE_BYTES), null_mut());
        assert_eq!(cache.take(HUGE_PAGE_BYTES), large.wrapping_add(2 * HUGE_PAGE_BYTES));
        assert_eq!(sizes(&cache), [2]);
        put(&mut cache, 4);
        put(&mut cache, 3);
        assert_eq!(sizes(&cache), [4, 3]);
        cache.make_room(8 * HUGE_PAGE_BYTES);
        assert_eq!(sizes(&cache), []);
    }
}
