//! The ARM64 processor.

mod atomics;
pub(crate) mod breakpoint;
pub(crate) mod debug_call;
pub(crate) mod frames;
pub(super) mod instructions;
pub(crate) mod nr;
pub(super) mod registers;
pub(crate) mod vdso;

pub(crate) use atomics::emulate_step;

/// A kernel is built for pages of 4, 16 or 64 KiB.
pub(crate) const MAX_PAGE_BYTES: u64 = 64 << 10;
/// The ABI has no red zone, but Go keeps a frame pointer below the stack pointer.
pub(crate) const RED_ZONE_BYTES: u64 = 16;
pub(crate) const ELF_MACHINE: u16 = libc::EM_AARCH64;
/// The kernel decides on the restart of a call before it stops for an interrupt or a signal. By
/// then it has forgotten the call, and has put the first argument back in place of the result.
pub(crate) const RESTARTS_BEFORE_SIGNAL_STOP: bool = true;

const INSTRUCTION_BYTES: u64 = 4;

/// The machine code of `svc #0` and `brk #0`.
const SVC: u32 = 0xd400_0001;
const BRK: u32 = 0xd420_0000;

/// The register whose number begins at this bit of an instruction.
fn register_at(instruction: u32, bit: u32) -> usize {
    (instruction >> bit) as usize % 32
}
