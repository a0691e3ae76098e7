//! Shows programs a processor without `rdrand`, and the same core in every run.
//!
//! This needs a CPU that can make `cpuid` fault (`cpuid_fault` in `/proc/cpuinfo`). Others execute
//! the instruction as usual.

use std::arch::x86_64::{__cpuid_count, CpuidResult};
use std::collections::BTreeMap;

/// The code of `arch_prctl` that allows or forbids `cpuid` in a thread, until its next `exec`.
pub(crate) const ARCH_SET_CPUID: u64 = 0x1012;

/// In `ebx` and `ecx` of leaf 1.
const APIC_ID: u32 = 0xff << 24;
const RDRAND: u32 = 1 << 30;
/// In `ebx` of leaf 7.
const TRANSACTIONAL_MEMORY: u32 = 1 << 4 | 1 << 11;
const RDSEED: u32 = 1 << 18;
/// In `ecx` of leaf 7.
const TIMED_PAUSES: u32 = 1 << 5;
const RDPID: u32 = 1 << 22;

/// The results of `cpuid` so far. In a virtual machine the instruction is slower than this map.
#[derive(Default)]
pub(crate) struct Cpuid {
    results: BTreeMap<(u32, u32), CpuidResult>,
    forbidden: bool,
    is_unsupported: bool,
}

impl Cpuid {
    /// Forbids `cpuid` in the tracer too, or allows it again. While tracer and programs agree on
    /// that, a context switch between them takes half as long.
    pub fn forbid_here(&mut self, forbid: bool) {
        if self.forbidden == forbid || self.is_unsupported {
            return;
        }
        self.forbidden = forbid;
        // SAFETY: takes numbers only.
        self.is_unsupported = unsafe { libc::syscall(libc::SYS_arch_prctl, ARCH_SET_CPUID, u64::from(!forbid)) } != 0;
    }

    /// Known after the first attempt to forbid `cpuid`.
    pub fn shows_rdrand(&self) -> bool {
        self.is_unsupported && is_x86_feature_detected!("rdrand")
    }

    pub fn result(&mut self, leaf: u32, subleaf: u32) -> CpuidResult {
        if let Some(result) = self.results.get(&(leaf, subleaf)) {
            return *result;
        }
        let forbidden = self.forbidden;
        self.forbid_here(false);
        let mut result = __cpuid_count(leaf, subleaf);
        self.forbid_here(forbidden);
        match (leaf, subleaf) {
            (1, _) => {
                result.ebx &= !APIC_ID;
                result.ecx &= !RDRAND;
            }
            (7, 0) => {
                result.ebx &= !(TRANSACTIONAL_MEMORY | RDSEED);
                result.ecx &= !(TIMED_PAUSES | RDPID);
            }
            (0xb | 0x1f | 0x8000_0026, _) => result.edx = 0, // the x2APIC id
            (0x8000_001e, _) => {
                result.eax = 0; // AMD's APIC id
                result.ebx &= !0xff; // AMD's core id
            }
            _ => {}
        }
        self.results.insert((leaf, subleaf), result);
        result
    }
}
