//! The global allocator, which enforces `--memory-limit`, and the resident size of this process.
//!
//! A watchdog thread that polls every millisecond sees memory that grows in small steps, because
//! pages become resident only when touched, at a few megabytes a millisecond. One large allocation
//! could exceed the limit between two polls, so the allocator checks it first. A thread whose
//! allocation is refused blocks forever; the watchdog prints the partial result and ends the
//! process.
//!
//! An allocation that the kernel refuses (`ulimit -v`) ends the process with a message, not an
//! abort.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::fs::File;
use std::io::{Cursor, Read, Write};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use pages::HugePages;
use rustix::process::{Resource, getrlimit};
use terminal::exit::Exit;

/// Allocations of this size and more are checked against the limit.
const MIN_CHECKED_BYTES: usize = 1 << 20;

static MAX_BYTES: AtomicU64 = AtomicU64::new(u64::MAX);
static REFUSED: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static IS_WATCHDOG: Cell<bool> = const { Cell::new(false) };
}

/// Allocates large blocks in huge pages, and enforces the limit set by [`limit`].
pub struct LimitedAllocator;

#[global_allocator]
static ALLOCATOR: LimitedAllocator = LimitedAllocator;

// SAFETY: every request is forwarded unmodified to `HugePages`, or never returns.
unsafe impl GlobalAlloc for LimitedAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        admit(layout.size());
        // SAFETY: the caller's promises are those of `HugePages`.
        retry_or_exit(layout.size(), || unsafe { HugePages.alloc(layout) })
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        admit(layout.size());
        // SAFETY: as above.
        retry_or_exit(layout.size(), || unsafe { HugePages.alloc_zeroed(layout) })
    }

    unsafe fn realloc(&self, old: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        admit(size.saturating_sub(layout.size()));
        // SAFETY: as above; after a failure the old block is untouched, so it can be tried again.
        retry_or_exit(size, || unsafe { HugePages.realloc(old, layout, size) })
    }

    unsafe fn dealloc(&self, old: *mut u8, layout: Layout) {
        // SAFETY: as above.
        unsafe { HugePages.dealloc(old, layout) }
    }
}

/// Calls `allocate`, and retries once after releasing cached blocks. Never returns null.
#[inline]
fn retry_or_exit(bytes: usize, allocate: impl Fn() -> *mut u8) -> *mut u8 {
    let block = allocate();
    if !block.is_null() {
        return block;
    }
    // Freed blocks that are kept for reuse take address space too.
    HugePages::keep(0);
    let block = allocate();
    if block.is_null() { exhausted(bytes) } else { block }
}

/// Reports that `bytes` could not be allocated, and exits. Allocates nothing.
#[cold]
pub fn exhausted(bytes: usize) -> ! {
    let mut buffer = [0; 256];
    let mut text = Cursor::new(&mut buffer[..]);
    let _ = write!(text, "error: out of memory: the system refuses {} kB more", bytes.div_ceil(1000));
    let _ = match address_space_limit() {
        Some(limit) => writeln!(text, "; raise the limit of {} MB (`ulimit -v`, `ulimit -d`)", limit / 1_000_000),
        None => writeln!(text),
    };
    let length = text.position() as usize;
    let _ = std::io::stderr().write_all(&buffer[..length]);
    std::process::exit(Exit::Unavailable as i32)
}

fn address_space_limit() -> Option<u64> {
    [Resource::As, Resource::Data].into_iter().filter_map(|resource| getrlimit(resource).current).min()
}

/// How many threads a limit on the address space leaves room for. The C library reserves 64 MiB for
/// each; that should be a small part of the limit.
pub fn max_threads() -> usize {
    address_space_limit().map_or(usize::MAX, |limit| (limit >> 29).max(1) as usize)
}

#[inline]
fn admit(bytes: usize) {
    if bytes >= MIN_CHECKED_BYTES && MAX_BYTES.load(Relaxed) != u64::MAX {
        block_if_over_limit(bytes as u64);
    }
}

/// Blocks forever if allocating `bytes` would exceed the limit.
#[cold]
fn block_if_over_limit(bytes: u64) {
    if IS_WATCHDOG.get() || resident().saturating_add(bytes) <= MAX_BYTES.load(Relaxed) {
        return;
    }
    REFUSED.store(bytes, Relaxed);
    loop {
        std::thread::sleep(Duration::from_secs(3600));
    }
}

/// From now on, refuses large allocations that would take the process beyond `max_bytes`, except to
/// the calling thread, which is the watchdog. Freed blocks are not cached, because they would
/// count.
pub fn limit(max_bytes: u64) {
    HugePages::keep(0);
    IS_WATCHDOG.set(true);
    REFUSED.store(0, Relaxed);
    MAX_BYTES.store(max_bytes, Relaxed);
}

/// The size of the request that was refused last, if one was.
pub fn refused() -> Option<u64> {
    Some(REFUSED.load(Relaxed)).filter(|bytes| *bytes > 0)
}

/// The resident size of this process in bytes; 0 if unknown. Allocates nothing.
pub fn resident() -> u64 {
    let mut text = [0; 128];
    let read = File::open("/proc/self/statm").and_then(|mut file| file.read(&mut text)).unwrap_or(0);
    let pages = text[..read].split(|byte| *byte == b' ').nth(1).unwrap_or(&[]);
    let pages = pages.iter().fold(0, |pages, digit| pages * 10 + u64::from(digit.wrapping_sub(b'0')));
    pages * rustix::param::page_size() as u64
}
