//! The virtual clock that all programs share.
//!
//! The clock is one number in memory that every program has mapped. Reading it costs nanoseconds,
//! whereas an intercepted system call costs microseconds. The vDSO's clock functions are patched to
//! jump to code that reads the number, advances it slightly, and adds the node's clock skew. Each
//! node has its own page for the skew.

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};

use base::Time;
use fault::MachineRule;

use super::deadline::Deadline;
use super::timed_loops::read_cost;
use super::values::{MONOTONIC_START, NEVER, since_start};
use crate::arch::{
    CLOCK_CODE_OFFSET, ClockPage, MAX_PAGE_BYTES, RepeatCounter, Request, SKEW_PAGE_OFFSET, SkewPage, nr, vdso,
};
use crate::ids::{NodeIndex, PerNode};

/// The wall-clock time at which every run starts, in Unix nanoseconds: 2030-06-15T15:06:40Z. It is
/// later than any file on the machine, or build tools would consider every file changed.
const WALL_CLOCK_START: i64 = 1_907_766_400_000_000_000;

/// A thread that reads the clock this often without a system call is taken to be spinning.
const MAX_READS_WITHOUT_CALL: i64 = 2_000;

const MILLION: i128 = 1_000_000;
/// A clock must keep advancing, or no deadline on it would be reached.
const MIN_DRIFT_PPM: i64 = -900_000;

/// True time, and the clocks of the nodes.
pub(crate) struct Clock {
    /// The [`ClockPage`], the code, and a [`SkewPage`] for each node. Programs write to it too, but
    /// none runs while the tracer does.
    memory: *mut u8,
    size: usize,
    file: OwnedFd,
    /// The wall clock of a healthy node, minus true time.
    epoch: i64,
    rules: PerNode<MachineRule>,
}

impl Clock {
    pub fn new(nodes: usize) -> io::Result<Clock> {
        let size = SKEW_PAGE_OFFSET as usize + nodes * MAX_PAGE_BYTES as usize;
        let file = rustix::fs::memfd_create("clock", rustix::fs::MemfdFlags::CLOEXEC)?;
        rustix::fs::ftruncate(&file, size as u64)?;
        let access = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: a new mapping of a file of that size, which nobody truncates; it is taken away in
        // `drop`.
        let memory = unsafe { libc::mmap(std::ptr::null_mut(), size, access, libc::MAP_SHARED, file.as_raw_fd(), 0) };
        if memory == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let rules = PerNode::from_fn(nodes, |_| MachineRule::CLEAR);
        let mut clock = Clock { memory: memory.cast(), size, file, epoch: WALL_CLOCK_START, rules };
        let code = vdso::clock_code();
        assert!(code.len() as u64 <= MAX_PAGE_BYTES, "the clock's code fits its page");
        // SAFETY: the page is ours and large enough; no program runs yet.
        unsafe { clock.memory.add(CLOCK_CODE_OFFSET as usize).copy_from_nonoverlapping(code.as_ptr(), code.len()) };
        // SAFETY: as above.
        unsafe { (*clock.page()).costs = std::array::from_fn(read_cost) };
        clock.set(MONOTONIC_START);
        for node in clock.rules.nodes() {
            clock.set_skew(node, SkewPage { epoch: WALL_CLOCK_START, ..clock.skew(node) });
        }
        Ok(clock)
    }

    /// The file that each new program maps.
    pub fn descriptor(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }

    /// The calls by which a program on a node maps the clock, which it has open as `fd`.
    pub fn map_requests(node: NodeIndex, fd: i32) -> [Request; 2] {
        let access = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as u64;
        let flags = (libc::MAP_SHARED | libc::MAP_FIXED) as u64;
        let map = |at, length, offset| Request::new(nr::SYS_mmap, [at, length, access, flags, fd as u64, offset]);
        [
            map(vdso::clock_address(), SKEW_PAGE_OFFSET, 0),
            map(vdso::clock_address() + SKEW_PAGE_OFFSET, MAX_PAGE_BYTES, skew_offset(node) as u64),
        ]
    }

    /// The wall clock's reading at the start.
    pub fn start_date(&self) -> i64 {
        self.epoch + MONOTONIC_START
    }

    pub fn set_start_date(&mut self, date: i64) {
        self.epoch = date - MONOTONIC_START;
        for node in self.rules.nodes() {
            self.apply_rule(node);
        }
    }

    /// True time: nanoseconds, from [`MONOTONIC_START`] on.
    pub fn now(&self) -> i64 {
        // SAFETY: the page is mapped, and no program runs.
        unsafe { (&raw const (*self.page()).now).read_volatile() }
    }

    /// The true time since the start.
    pub fn elapsed(&self) -> Time {
        since_start(self.now())
    }

    /// Sets true time.
    pub fn set(&mut self, now: i64) {
        // SAFETY: as in `now`.
        unsafe { (&raw mut (*self.page()).now).write_volatile(now) }
        base::logging::set_virtual_time(since_start(now));
    }

    /// Renews the number of reads that the next thread may make without a system call.
    pub fn allow_reads(&mut self, counter: RepeatCounter) {
        // SAFETY: as in `now`.
        unsafe { (&raw mut (*self.page()).counter).write_volatile(counter) };
        // SAFETY: as in `now`.
        unsafe { (&raw mut (*self.page()).reads_left).write_volatile(MAX_READS_WITHOUT_CALL) }
    }

    /// The counter of [`Clock::allow_reads`], as the last thread has left it.
    pub fn repeat_counter(&self) -> RepeatCounter {
        // SAFETY: as in `now`.
        unsafe { (&raw const (*self.page()).counter).read_volatile() }
    }

    /// Whether the last thread has used up the reads of [`Clock::allow_reads`].
    pub fn reads_used_up(&self) -> bool {
        // SAFETY: as in `now`.
        unsafe { (&raw const (*self.page()).reads_left).read_volatile() < 0 }
    }

    /// The reading of a node's monotonic clock at this true time.
    pub fn monotonic(&self, node: NodeIndex, at: i64) -> i64 {
        let skew = self.skew(node);
        let drifted = i128::from(at - skew.since) * i128::from(skew.drift_ppm) / MILLION;
        at + drifted as i64 + skew.shift
    }

    /// The reading of its wall clock at this true time.
    pub fn realtime(&self, node: NodeIndex, at: i64) -> i64 {
        self.monotonic(node, at) + self.skew(node).epoch
    }

    /// For how long a node's machine has been up.
    pub fn uptime(&self, node: NodeIndex) -> i64 {
        self.monotonic(node, self.now()).max(MONOTONIC_START)
    }

    /// The deadline of a timeout that starts now.
    pub fn after(&self, node: NodeIndex, span: i64) -> Deadline {
        Deadline::Monotonic(self.monotonic(node, self.now())).plus(span)
    }

    /// By how much a node's clock is past a deadline; negative before it.
    pub fn overdue(&self, node: NodeIndex, deadline: Deadline) -> i64 {
        match deadline {
            Deadline::Never => -NEVER,
            Deadline::Monotonic(time) => self.monotonic(node, self.now()) - time,
            Deadline::Realtime(time) => self.realtime(node, self.now()).saturating_sub(time),
        }
    }

    /// The time until a deadline, by the node's clock.
    pub fn time_left(&self, node: NodeIndex, deadline: Deadline) -> i64 {
        self.overdue(node, deadline).saturating_neg().max(0)
    }

    /// The first true time at which a node's clock has reached a deadline, if its rule stays.
    pub fn due(&self, node: NodeIndex, deadline: Deadline) -> i64 {
        let skew = self.skew(node);
        let monotonic = match deadline {
            Deadline::Never => return NEVER,
            Deadline::Monotonic(time) => time,
            Deadline::Realtime(time) => time.saturating_sub(skew.epoch),
        };
        let clock_elapsed = i128::from(monotonic.saturating_sub(skew.shift).saturating_sub(skew.since));
        let true_elapsed = match skew.drift_ppm {
            0 => clock_elapsed,
            // The readings are rounded, so this errs on the late side.
            drift_ppm => (clock_elapsed + 2) * MILLION / (MILLION + i128::from(drift_ppm)),
        };
        (i128::from(skew.since) + true_elapsed).clamp(0, i128::from(NEVER - 1)) as i64
    }

    pub fn rule(&self, node: NodeIndex) -> MachineRule {
        self.rules[node]
    }

    /// Sets or clears a node's clock skew. The monotonic clock continues from its current reading,
    /// and the wall clock jumps. Returns how many reads the previous rule has skewed.
    pub fn set_rule(&mut self, node: NodeIndex, rule: MachineRule) -> u64 {
        log::debug!("{node}: clock is {} ns ahead, and drifts by {} ppm", rule.ahead_ns, rule.drift_ppm);
        let previous = std::mem::replace(&mut self.rules[node], rule);
        let was_skewed = previous.ahead_ns != 0 || previous.drift_ppm != 0;
        let skew = self.skew(node);
        self.set_skew(node, SkewPage { reads: 0, ..skew });
        self.apply_rule(node);
        if was_skewed { skew.reads } else { 0 }
    }

    /// Reads a node's monotonic clock for one of its programs.
    pub fn read_monotonic(&mut self, node: NodeIndex) -> i64 {
        self.count_read(node);
        self.monotonic(node, self.now())
    }

    /// Reads a node's wall clock for one of its programs.
    pub fn read_realtime(&mut self, node: NodeIndex) -> i64 {
        self.count_read(node);
        self.realtime(node, self.now())
    }

    fn count_read(&mut self, node: NodeIndex) {
        let skew = self.skew(node);
        self.set_skew(node, SkewPage { reads: skew.reads + 1, ..skew });
    }

    fn apply_rule(&mut self, node: NodeIndex) {
        let rule = self.rules[node];
        let now = self.now();
        let shift = self.monotonic(node, now) - now;
        let skew = SkewPage {
            drift_ppm: i64::from(rule.drift_ppm).max(MIN_DRIFT_PPM),
            since: now,
            shift,
            epoch: self.epoch - shift + rule.ahead_ns,
            reads: self.skew(node).reads,
        };
        self.set_skew(node, skew);
    }

    fn page(&self) -> *mut ClockPage {
        self.memory.cast()
    }

    fn skew_page(&self, node: NodeIndex) -> *mut SkewPage {
        assert!(usize::from(node) < self.rules.len(), "the world has so many nodes");
        self.memory.wrapping_add(skew_offset(node)).cast()
    }

    fn skew(&self, node: NodeIndex) -> SkewPage {
        // SAFETY: the page is mapped, and no program runs.
        unsafe { self.skew_page(node).read_volatile() }
    }

    fn set_skew(&mut self, node: NodeIndex, skew: SkewPage) {
        // SAFETY: as in `skew`.
        unsafe { self.skew_page(node).write_volatile(skew) }
    }
}

impl Drop for Clock {
    fn drop(&mut self) {
        base::logging::clear_virtual_time();
        // SAFETY: the mapping was made in `new` with this size and is not used any more.
        unsafe { libc::munmap(self.memory.cast(), self.size) };
    }
}

/// Where a node's page is in the shared memory.
fn skew_offset(node: NodeIndex) -> usize {
    SKEW_PAGE_OFFSET as usize + usize::from(node) * MAX_PAGE_BYTES as usize
}
