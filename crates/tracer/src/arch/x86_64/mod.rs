//! The x86-64 processor.

pub(crate) mod breakpoint;
mod cpuid;
pub(crate) mod debug_call;
pub(crate) mod frames;
pub(super) mod instructions;
pub(crate) mod nr;
pub(super) mod registers;
pub(crate) mod vdso;

pub(crate) use instructions::emulate_step;

pub(crate) const MAX_PAGE_BYTES: u64 = 4096;
/// A function may keep data this far below its stack pointer.
pub(crate) const RED_ZONE_BYTES: u64 = 128;
pub(crate) const ELF_MACHINE: u16 = libc::EM_X86_64;
/// The kernel decides on the restart of a call after it has stopped for an interrupt or a signal.
pub(crate) const RESTARTS_BEFORE_SIGNAL_STOP: bool = false;

/// The machine code of two instructions.
const SYSCALL: [u8; 2] = [0x0f, 0x05];
const INT3: u8 = 0xcc;
