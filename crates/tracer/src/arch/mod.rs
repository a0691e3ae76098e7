//! All that depends on the processor. A port adds a folder beside `x86_64` with the items that are
//! exported here, and its name in `build.rs`.

#[cfg(target_arch = "aarch64")]
mod aarch64;
mod recent_calls;
#[cfg(target_arch = "x86_64")]
mod x86_64;

#[cfg(target_arch = "aarch64")]
use aarch64 as native;
#[cfg(target_arch = "x86_64")]
use x86_64 as native;

pub(crate) use native::instructions::Processor;
pub(crate) use native::registers::{GeneralRegisters, LoopState, Registers};
pub(crate) use native::{
    ELF_MACHINE, MAX_PAGE_BYTES, RED_ZONE_BYTES, RESTARTS_BEFORE_SIGNAL_STOP, breakpoint, debug_call, emulate_step,
    frames, nr, vdso,
};

/// The smallest size of a page. Every mapping begins and ends at a multiple of it.
pub(crate) const PAGE_BYTES: u64 = 4096;

/// A system call as the kernel gets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    /// One of [`nr`].
    pub number: i64,
    pub args: [u64; 6],
}

impl Request {
    pub const fn new(number: i64, args: [u64; 6]) -> Request {
        Request { number, args }
    }

    /// The same call with one argument replaced.
    pub fn with_argument(mut self, position: usize, value: u64) -> Request {
        self.args[position] = value;
        self
    }

    pub fn name(&self) -> &'static str {
        syscalls::Sysno::new(self.number as usize).map_or("unknown", |call| call.name())
    }
}

/// What an instruction did that faulted and was emulated.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum EmulatedInstruction {
    /// It asked for the processor's features.
    FeatureQuery,
    /// It read the processor's clock.
    CounterRead,
}

/// Why a thread has stopped in a call that is injected into a Go program.
#[cfg_attr(target_arch = "aarch64", expect(dead_code, reason = "no call is injected there"))]
pub(crate) enum DebugTrap {
    /// It can make the call.
    Ready,
    /// It waits for its old registers.
    Finished,
    /// The runtime does not make the call here.
    Refused,
    /// The call has returned.
    Returned,
}

/// The registers by which a stack is unwound.
#[derive(Clone, Copy)]
pub(crate) struct StackFrame {
    pub instruction_pointer: u64,
    pub stack_pointer: u64,
    pub frame_pointer: u64,
    /// Of the innermost frame, on a processor whose calls leave the return address in a register.
    pub link_register: Option<u64>,
}

/// The page that the [`vdso`] of every program reads the time from.
#[repr(C)]
pub(crate) struct ClockPage {
    /// True time, in nanoseconds.
    pub now: i64,
    /// The reads that are left until one makes a system call, at which the thread can be preempted.
    pub reads_left: i64,
    pub counter: RepeatCounter,
    /// By the lowest byte of the number of repeats.
    pub costs: [ReadCost; 256],
}

const _: () = assert!(size_of::<ClockPage>() as u64 <= PAGE_BYTES);

/// Counts the running thread's repeated reads of the clock, as `time/timed_loops.rs` describes.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct RepeatCounter {
    /// The stack pointer plus the clock's id, of the last read and the one before.
    pub sites: [u64; 2],
    pub repeats: u64,
    /// What a repeat adds to that: 1 or 0.
    pub increment: u64,
    /// The extra time of reads so far, and its limit.
    pub spent_ns: i64,
    pub credit_ns: i64,
    /// After so many repeats, a read sets `has_stopped` to 1 and makes a system call.
    pub stop_at: u64,
    pub has_stopped: u64,
}

/// The time that a read of the clock takes.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct ReadCost {
    pub base_ns: u32,
    /// Added if the thread has the credit for it.
    pub extra_ns: u32,
}

/// The page with the skew of a node's clocks:
/// `monotonic = now + (now - since) * drift_ppm / 10^6 + shift`, and `realtime = monotonic + epoch`.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct SkewPage {
    pub drift_ppm: i64,
    pub since: i64,
    pub shift: i64,
    pub epoch: i64,
    /// How often the node's clocks were read.
    pub reads: u64,
}

/// Where the code and the [`SkewPage`] are in a program, counted from the [`ClockPage`].
pub(crate) const CLOCK_CODE_OFFSET: u64 = MAX_PAGE_BYTES;
pub(crate) const SKEW_PAGE_OFFSET: u64 = 2 * MAX_PAGE_BYTES;
