//! Emulates the instructions that would show a program the real time or processor: `rdtsc`,
//! `rdtscp` and `cpuid`. They are made to raise `SIGSEGV`.

use super::cpuid::{ARCH_SET_CPUID, Cpuid};
use super::registers::Registers;
use crate::arch::{EmulatedInstruction, Request};
use crate::ids::Tid;
use crate::kernel::Memory;

const CPUID: &[u8] = &[0x0f, 0xa2];
const RDTSC: &[u8] = &[0x0f, 0x31];
const RDTSCP: &[u8] = &[0x0f, 0x01, 0xf9];
pub(super) const EMULATED: [&[u8]; 3] = [CPUID, RDTSC, RDTSCP];

/// The processor as programs see it.
pub(crate) struct Processor {
    cpuid: Cpuid,
}

impl Processor {
    /// The calls that each new program must make, because `exec` undoes them.
    pub const AFTER_EXEC: &[Request] = &[Request::new(libc::SYS_arch_prctl, [ARCH_SET_CPUID, 0, 0, 0, 0, 0])];

    /// The features that are taken out of a program's `AT_HWCAP2`.
    pub const HIDDEN_FEATURES: u64 = 0;

    pub fn new() -> Processor {
        // This fills the cache of CPU features, so that no crate executes `cpuid` while it faults.
        std::hint::black_box(is_x86_feature_detected!("avx2"));
        Processor { cpuid: Cpuid::default() }
    }

    /// Makes switches to programs cheaper. The tracer must not query the processor's features
    /// until it [allows](Processor::allow_feature_queries) that again.
    pub fn forbid_feature_queries(&mut self) {
        self.cpuid.forbid_here(true);
    }

    pub fn allow_feature_queries(&mut self) {
        self.cpuid.forbid_here(false);
    }

    pub fn shows_hardware_randomness(&self) -> bool {
        self.cpuid.shows_rdrand()
    }

    pub fn shows_real_counter(&self) -> bool {
        false
    }

    /// Emulates the instruction at which a thread has faulted; `None` if the fault is its own.
    /// `counter` is the reading of the processor's clock.
    pub fn emulate(&mut self, tid: Tid, counter: u64) -> Option<EmulatedInstruction> {
        let Registers(mut registers) = Registers::read(tid)?;
        let mut code = [0; RDTSCP.len()];
        // A shorter instruction may be the last in its mapping.
        let _ = Memory::of(tid).read_into(registers.rip, &mut code);
        let instruction = [CPUID, RDTSC, RDTSCP].into_iter().find(|known| code.starts_with(known))?;
        let emulated = if instruction == CPUID {
            let result = self.cpuid.result(registers.rax as u32, registers.rcx as u32);
            registers.rax = result.eax.into();
            registers.rbx = result.ebx.into();
            registers.rcx = result.ecx.into();
            registers.rdx = result.edx.into();
            EmulatedInstruction::FeatureQuery
        } else {
            registers.rax = counter & 0xffff_ffff;
            registers.rdx = counter >> 32;
            if instruction == RDTSCP {
                registers.rcx = 0; // the core
            }
            EmulatedInstruction::CounterRead
        };
        registers.rip += instruction.len() as u64;
        Registers(registers).write(tid);
        Some(emulated)
    }
}

/// Executes a thread's next instruction for it, if a single step could not. Here it always can.
pub(crate) fn emulate_step(_: Tid) -> bool {
    false
}
