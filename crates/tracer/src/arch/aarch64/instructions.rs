//! Keeps the real time and the processor's random numbers from programs.
//!
//! From Linux 6.12 on, reads of the counter `CNTVCT_EL0` and of its frequency can be made to raise
//! `SIGSEGV`, and are emulated. `RNDR` cannot be trapped, so programs are told that there is none.

use super::register_at;
use super::registers::Registers;
use crate::arch::{EmulatedInstruction, Request};
use crate::ids::Tid;
use crate::kernel::Memory;

/// The machine code of `mrs x0, ...`.
const READ_CNTFRQ: u32 = 0xd53b_e000;
const READ_CNTVCT: u32 = 0xd53b_e040;
const READ_CNTVCTSS: u32 = 0xd53b_e0c0;
const DESTINATION: u32 = 0x1f;

/// The counter counts nanoseconds.
const COUNTER_HZ: u64 = 1_000_000_000;

const HWCAP2_RNG: u64 = 1 << 16;
const PR_PAC_SET_ENABLED_KEYS: u64 = 60;
const ALL_ADDRESS_KEYS: u64 = 0xf;

/// The processor as programs see it.
pub(crate) struct Processor {
    can_trap_counter: bool,
}

impl Processor {
    /// The calls that each new program must make, because `exec` undoes them.
    pub const AFTER_EXEC: &[Request] = &[
        // The result of `execve` is still to come, and overwrites the first argument of the first call.
        Request::new(libc::SYS_getpid, [0; 6]),
        Request::new(libc::SYS_prctl, [libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64, 0, 0, 0, 0]),
        // The keys are random, so signed addresses would differ between runs.
        Request::new(libc::SYS_prctl, [PR_PAC_SET_ENABLED_KEYS, ALL_ADDRESS_KEYS, 0, 0, 0, 0]),
    ];

    /// The features that are taken out of a program's `AT_HWCAP2`.
    pub const HIDDEN_FEATURES: u64 = HWCAP2_RNG;

    pub fn new() -> Processor {
        let mut mode = 0i32;
        // SAFETY: the kernel writes one number to `mode`, which lives on.
        Processor { can_trap_counter: unsafe { libc::prctl(libc::PR_GET_TSC, &raw mut mode) } == 0 }
    }

    /// Programs learn the features from the kernel, so there is no instruction to forbid.
    pub fn forbid_feature_queries(&mut self) {}

    pub fn allow_feature_queries(&mut self) {}

    pub fn shows_hardware_randomness(&self) -> bool {
        false
    }

    pub fn shows_real_counter(&self) -> bool {
        !self.can_trap_counter
    }

    /// Emulates the instruction at which a thread has faulted; `None` if the fault is its own.
    /// `counter` is the reading of the processor's clock.
    pub fn emulate(&mut self, tid: Tid, counter: u64) -> Option<EmulatedInstruction> {
        let registers = Registers::read(tid)?;
        let instruction = registers.next_instruction(Memory::of(tid))?;
        let emulated = classify(instruction)?;
        let value = match emulated {
            EmulatedInstruction::FeatureQuery => COUNTER_HZ,
            EmulatedInstruction::CounterRead => counter,
        };
        registers.after_instruction(register_at(instruction, 0), value).write(tid);
        Some(emulated)
    }
}

/// `None` unless the instruction is emulated.
pub(super) fn classify(instruction: u32) -> Option<EmulatedInstruction> {
    match instruction & !DESTINATION {
        READ_CNTFRQ => Some(EmulatedInstruction::FeatureQuery),
        READ_CNTVCT | READ_CNTVCTSS => Some(EmulatedInstruction::CounterRead),
        _ => None,
    }
}
