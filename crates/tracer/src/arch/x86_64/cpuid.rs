//! Shows programs a processor without `rdrand`, and the same core in every run.
//!
//! This needs a CPU that can make `cpuid` fault (`cpuid_fault` in `/proc/cpuinfo`). Others execute
//! the instruction as usual.

use std::collections::BTreeMap;

/// The code of `arch_prctl` that allows or forbids `cpuid` in a thread, until its next `exec`.
pub const ARCH_SET_CPUID: u64 = 0x1012;

/// The results of `cpuid` so far. In a virtual machine the instruction is slower than this map.
#[derive(Default)]
pub struct Cpuid {
    results: BTreeMap<(u32, u32), [u32; 4]>,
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
        // The standard library detects features once, and must have done so by now.
        std::hint::black_box(is_x86_feature_detected!("avx2"));
        self.forbidden = forbid;
        // SAFETY: takes numbers only.
        self.is_unsupported = unsafe { libc::syscall(libc::SYS_arch_prctl, ARCH_SET_CPUID, u64::from(!forbid)) } != 0;
    }

    /// `eax`, `ebx`, `ecx` and `edx` for a leaf and subleaf.
    pub fn result(&mut self, leaf: u32, subleaf: u32) -> [u32; 4] {
        if let Some(result) = self.results.get(&(leaf, subleaf)) {
            return *result;
        }
        let forbidden = self.forbidden;
        self.forbid_here(false);
        let std::arch::x86_64::CpuidResult { mut eax, mut ebx, mut ecx, mut edx } =
            std::arch::x86_64::__cpuid_count(leaf, subleaf);
        self.forbid_here(forbidden);
        match (leaf, subleaf) {
            (1, _) => (ebx, ecx) = (ebx & 0x00ff_ffff, ecx & !(1 << 30)), // the APIC id; rdrand
            // Transactional memory and rdseed; timed pauses and rdpid.
            (7, 0) => (ebx, ecx) = (ebx & !(1 << 4 | 1 << 11 | 1 << 18), ecx & !(1 << 5 | 1 << 22)),
            (0xb | 0x1f | 0x8000_0026, _) => edx = 0,          // the x2APIC id
            (0x8000_001e, _) => (eax, ebx) = (0, ebx & !0xff), // AMD's APIC and core ids
            _ => {}
        }
        *self.results.entry((leaf, subleaf)).or_insert([eax, ebx, ecx, edx])
    }
}
