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
    most: usize,
}

static CACHE: Mutex<BlockCache> = Mutex::new(BlockCache { blocks: [(0, 0); MAX_BLOCKS], most: DEFAULT_CACHE_BYTES });

/// Sets the cache's size limit in bytes. Any excess is returned to the kernel.
pub(super) fn keep(most: usize) {
    if let Ok(mut kept) = CACHE.lock() {
        kept.most = most;
        kept.make_room(0);
    }
}

/// A block of this size, in whole huge pages, with anything in it; null if none as large is kept.
pub(super) fn take(size: usize) -> *mut u8 {
    // If another thread holds the lock, do not wait: the kernel can supply a block.
    CACHE.try_lock().map_or(null_mut(), |mut kept| kept.take(size))
}

/// Keeps a block, or gives it back to the kernel.
///
/// # Safety
/// It is a mapping of ours of this size, in whole huge pages, that nobody uses any more.
pub(super) unsafe fn put(block: *mut u8, size: usize) {
    match CACHE.try_lock() {
        // SAFETY: says the caller.
        Ok(mut kept) if size <= kept.most => unsafe { kept.put(block, size) },
        // SAFETY: says the caller.
        _ => unsafe { unmap(block, size) },
    }
}

impl BlockCache {
    /// The beginning of the smallest block that is large enough.
    fn take(&mut self, size: usize) -> *mut u8 {
        let large_enough = (0..MAX_BLOCKS).filter(|&at| self.blocks[at].1 >= size);
        let Some(at) = large_enough.min_by_key(|&at| self.blocks[at].1) else { return null_mut() };
        let (block, had) = self.blocks[at];
        if had > size {
            self.blocks[at] = (block + size, had - size);
        } else {
            self.remove(at);
        }
        block as *mut u8
    }

    /// # Safety
    /// As of [`put`].
    unsafe fn put(&mut self, block: *mut u8, size: usize) {
        self.make_room(size);
        let free = self.blocks.iter_mut().find(|(_, size)| *size == 0);
        free.into_iter().for_each(|free| *free = (block as usize, size));
        // SAFETY: what it holds may go: the kernel takes the pages when it needs them.
        let _refused = unsafe { mm::madvise(block.cast(), size, Advice::LinuxFree) };
    }

    fn remove(&mut self, at: usize) -> (usize, usize) {
        let removed = std::mem::take(&mut self.blocks[at]);
        self.blocks[at..].rotate_left(1);
        removed
    }

    /// Gives the oldest blocks back until there is a place for one of this size, or until none is
    /// left.
    fn make_room(&mut self, size: usize) {
        let bytes = |kept: &BlockCache| kept.blocks.iter().map(|(_, size)| size).sum::<usize>();
        while self.blocks[0].1 > 0 && (self.blocks[MAX_BLOCKS - 1].1 > 0 || bytes(self) + size > self.most) {
            let (oldest, size) = self.remove(0);
            // SAFETY: nobody uses what is kept.
            unsafe { unmap(oldest as *mut u8, size) };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{HUGE_PAGE_BYTES, map};
    use super::*;

    #[test]
    fn what_is_kept_is_used_again_in_parts_and_never_more_than_allowed() {
        let mut kept = BlockCache { blocks: [(0, 0); MAX_BLOCKS], most: 8 * HUGE_PAGE_BYTES };
        let sizes = |kept: &BlockCache| -> Vec<usize> {
            kept.blocks.iter().map(|(_, size)| size / HUGE_PAGE_BYTES).take_while(|size| *size > 0).collect()
        };
        let put = |kept: &mut BlockCache, pages: usize| {
            let block = map(pages * HUGE_PAGE_BYTES);
            // SAFETY: the mapping was made just now, and is given up.
            unsafe { kept.put(block, pages * HUGE_PAGE_BYTES) };
            block
        };
        let (large, small) = (put(&mut kept, 5), put(&mut kept, 2));
        assert_eq!(kept.take(2 * HUGE_PAGE_BYTES), small);
        assert_eq!(kept.take(2 * HUGE_PAGE_BYTES), large);
        assert_eq!(kept.take(4 * HUGE_PAGE_BYTES), null_mut());
        assert_eq!(kept.take(HUGE_PAGE_BYTES), large.wrapping_add(2 * HUGE_PAGE_BYTES));
        assert_eq!(sizes(&kept), [2]);
        put(&mut kept, 4);
        put(&mut kept, 3);
        assert_eq!(sizes(&kept), [4, 3]);
        kept.make_room(8 * HUGE_PAGE_BYTES);
        assert_eq!(sizes(&kept), []);
    }
}
