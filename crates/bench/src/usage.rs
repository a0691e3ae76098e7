//! Measures the CPU time and the peak memory of a piece of work, using a counting allocator.

use std::alloc::{GlobalAlloc, Layout};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use pages::HugePages;
use testkit::cpu_seconds;

static LIVE: AtomicUsize = AtomicUsize::new(0);
static PEAK: AtomicUsize = AtomicUsize::new(0);

/// The global allocator of every benchmark. It tracks the live and peak bytes.
struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

fn count_allocation(bytes: usize) {
    PEAK.fetch_max(LIVE.fetch_add(bytes, Relaxed) + bytes, Relaxed);
}

// SAFETY: every call is forwarded unchanged to `HugePages`.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count_allocation(layout.size());
        // SAFETY: `HugePages` has the same contract as this function.
        unsafe { HugePages.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count_allocation(layout.size());
        // SAFETY: `HugePages` has the same contract as this function.
        unsafe { HugePages.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        LIVE.fetch_sub(layout.size(), Relaxed);
        // SAFETY: `HugePages` has the same contract as this function.
        unsafe { HugePages.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count_allocation(size);
        LIVE.fetch_sub(layout.size(), Relaxed);
        // SAFETY: `HugePages` has the same contract as this function.
        unsafe { HugePages.realloc(block, layout, size) }
    }
}

/// The resources that some work used: the thread's CPU time, which other programs hardly affect,
/// and the additional memory.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// Seconds of CPU.
    pub cpu: f64,
    /// The peak of additionally allocated bytes.
    pub peak: usize,
}

impl Usage {
    /// Measures one run of `work` on this thread, and returns its result too.
    pub fn with_result<T>(work: impl FnOnce() -> T) -> (T, Usage) {
        let memory = LIVE.load(Relaxed);
        let before = cpu_seconds();
        PEAK.store(memory, Relaxed);
        let result = work();
        (result, Usage { cpu: cpu_seconds() - before, peak: PEAK.load(Relaxed) - memory })
    }
}
