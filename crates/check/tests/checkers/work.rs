//! Measures what a check costs. CI counts the bytes that it allocates, which is the same on every
//! machine, and grows with each graph that is built and each part that is checked again. A release
//! build, as in `cargo xtask accept truth`, limits the CPU time instead.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::fmt;

use check::Limit;
use testkit::cpu_seconds;

/// A broken history may cost this many valid ones, and always this time.
const MAX_RATIO: f64 = 10.0;
const ALLOWED_SECONDS: f64 = 0.5;

#[derive(Clone, Copy)]
pub struct Work {
    megabytes: f64,
    seconds: f64,
}

impl Work {
    pub fn measure<T>(check: impl FnOnce() -> T) -> (T, Work) {
        let bytes = ALLOCATED.get();
        let start = cpu_seconds();
        let result = check();
        (result, Work { megabytes: (ALLOCATED.get() - bytes) as f64 / 1e6, seconds: cpu_seconds() - start })
    }

    pub fn bytes(self) -> usize {
        (self.megabytes * 1e6) as usize
    }

    /// Whether it is too much for a broken history, beside the work for a valid one.
    pub fn exceeds(self, valid: Work) -> bool {
        if cfg!(debug_assertions) {
            self.megabytes > MAX_RATIO * valid.megabytes
        } else {
            self.seconds > ALLOWED_SECONDS.max(MAX_RATIO * valid.seconds)
        }
    }
}

impl fmt::Display for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.0} MB in {:.3} s", self.megabytes, self.seconds)
    }
}

pub const STOP_REASON: &str = "the test has stopped it";

/// Runs a check with a limit that stops it once it has allocated so many bytes. Unlike a timer, this
/// stops it at the same place in every run. Also returns whether it was stopped.
pub fn stop_after<T>(bytes: usize, check: impl FnOnce(&Limit) -> T) -> (T, bool) {
    let limit = &*Box::leak(Box::new(Limit::new()));
    STOP.set(Some((ALLOCATED.get() + bytes, limit)));
    let result = check(limit);
    STOP.set(None);
    (result, limit.exceeded().is_some())
}

thread_local! {
    /// The value of `ALLOCATED` at which a limit is triggered.
    static STOP: Cell<Option<(usize, &'static Limit)>> = const { Cell::new(None) };
    static ALLOCATED: Cell<usize> = const { Cell::new(0) };
}

struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

// SAFETY: every call is forwarded unchanged to `System`.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATED.set(ALLOCATED.get() + layout.size());
        if let Some((_, limit)) = STOP.get().filter(|(bytes, _)| ALLOCATED.get() >= *bytes) {
            limit.stop(STOP_REASON);
        }
        // SAFETY: `System` has the same contract as this function.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: `System` has the same contract as this function.
        unsafe { System.dealloc(block, layout) }
    }
}
