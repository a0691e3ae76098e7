//! Measures the CPU time and the peak memory of a piece of work, using a counting allocator.

use std::alloc::{GlobalAlloc, Layout};
use std::hint::black_box;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Instant;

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
    /// Measures one run of `work` on this thread.
    pub fn of(work: impl FnOnce()) -> Usage {
        Usage::with_result(work).1
    }

    /// Like [`of`](Self::of), and also returns the result of `work`.
    pub fn with_result<T>(work: impl FnOnce() -> T) -> (T, Usage) {
        let memory = LIVE.load(Relaxed);
        let before = cpu_seconds();
        PEAK.store(memory, Relaxed);
        let result = work();
        (result, Usage { cpu: cpu_seconds() - before, peak: PEAK.load(Relaxed) - memory })
    }

    /// The lowest CPU time and the lowest peak memory of `times` runs.
    pub fn least(times: usize, mut work: impl FnMut()) -> Usage {
        let runs: Vec<Usage> = (0..times).map(|_| Usage::of(&mut work)).collect();
        let cpu = runs.iter().map(|usage| usage.cpu).fold(f64::MAX, f64::min);
        Usage { cpu, peak: runs.iter().map(|usage| usage.peak).min().unwrap_or(0) }
    }
}

/// The lowest wall time, in seconds, of several runs of two-threaded `work`. A run counts only if
/// two cores were free before and after it, because virtual CPUs sometimes share a physical core.
/// `None` if no run counted.
pub fn on_two_cores(times: usize, mut work: impl FnMut()) -> Option<f64> {
    let unshared_seconds = (0..100).map(|_| spin()).fold(f64::MAX, f64::min);
    let has_two_cores = || {
        let both = std::thread::scope(|scope| {
            let other = scope.spawn(spin);
            spin().max(other.join().unwrap_or(f64::MAX))
        });
        both < 1.15 * unshared_seconds
    };
    let run = |_| {
        let before = has_two_cores();
        let start = Instant::now();
        work();
        let took = start.elapsed().as_secs_f64();
        (before && has_two_cores()).then_some(took)
    };
    let begin = Instant::now();
    (0..20 * times).take_while(|_| begin.elapsed().as_secs() < 5).filter_map(run).take(times).reduce(f64::min)
}

/// Times a loop that saturates one core for about half a millisecond. Returns seconds.
#[inline(never)]
fn spin() -> f64 {
    let start = Instant::now();
    let mut sums = [1_u64; 6];
    for i in 0..400_000 {
        let i = black_box(i);
        sums.iter_mut().for_each(|sum| *sum = sum.wrapping_add(i) ^ 5);
    }
    black_box(sums);
    start.elapsed().as_secs_f64()
}
