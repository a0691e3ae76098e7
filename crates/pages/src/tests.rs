//! Tests that the allocator keeps contents when blocks are resized, zeroes and aligns large blocks,
//! and fails cleanly.

use super::*;

/// Covers sizes on both sides of the huge page threshold.
#[test]
fn contents_stay_when_a_block_grows_and_shrinks() {
    let sizes = [
        1 << 10,
        HUGE_PAGE_BYTES - 1,
        HUGE_PAGE_BYTES,
        HUGE_PAGE_BYTES + 1,
        3 * HUGE_PAGE_BYTES + 4097,
        40 * HUGE_PAGE_BYTES,
        5 * HUGE_PAGE_BYTES - 3,
        HUGE_PAGE_BYTES,
        HUGE_PAGE_BYTES - 1,
        100,
    ];
    let layout = |size| Layout::from_size_align(size, 8).expect("a layout");
    // SAFETY: the block is used within its size only, with the layout that it has at the time.
    unsafe {
        let mut block = HugePages.alloc(layout(sizes[0]));
        let mut size = sizes[0];
        let mut kept = 0;
        for wanted in sizes {
            block = HugePages.realloc(block, layout(size), wanted);
            assert!(!block.is_null());
            size = wanted;
            kept = wanted.min(kept);
            for at in (0..kept).step_by(509) {
                assert_eq!(*block.add(at), at as u8, "byte {at} of {size}");
            }
            (0..size).for_each(|at| *block.add(at) = at as u8);
            kept = size;
        }
        HugePages.dealloc(block, layout(size));
    }
}

#[test]
fn large_blocks_are_zeroed_and_aligned() {
    let layout = Layout::from_size_align(3 * HUGE_PAGE_BYTES + 5, 64).expect("a layout");
    // In the second round, the cache holds a block that is not zeroed.
    for _ in 0..2 {
        // SAFETY: the block is used within its size and freed with its layout.
        unsafe {
            let block = HugePages.alloc_zeroed(layout);
            assert_eq!(block.align_offset(HUGE_PAGE_BYTES), 0);
            assert!((0..layout.size()).all(|at| *block.add(at) == 0));
            block.write_bytes(1, layout.size());
            HugePages.dealloc(block, layout);
        }
    }
}

#[test]
fn a_failed_request_returns_null_and_keeps_the_old_block() {
    let layout = Layout::from_size_align(HUGE_PAGE_BYTES, 8).expect("a layout");
    let impossible = 1 << 60;
    // SAFETY: the block is used within its size and freed with its layout, which a refused request
    // leaves as it was.
    unsafe {
        let block = HugePages.alloc_zeroed(layout);
        *block = 7;
        assert!(HugePages.realloc(block, layout, impossible).is_null());
        assert_eq!(*block, 7);
        HugePages.dealloc(block, layout);
        assert!(HugePages.alloc(Layout::from_size_align(impossible, 8).expect("a layout")).is_null());
    }
}
