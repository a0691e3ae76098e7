//! How a stack frame leads to that of its caller.

use gimli::{AArch64, Register, Vendor};

use crate::arch::StackFrame;
use crate::kernel::Memory;

/// The numbers of the registers in unwind rules.
pub(crate) const STACK_POINTER: Register = AArch64::SP;
pub(crate) const FRAME_POINTER: Register = AArch64::X29;
pub(crate) const RETURN_ADDRESS: Register = AArch64::X30;
/// Its rules also say where the return address is signed.
pub(crate) const VENDOR: Vendor = Vendor::AArch64;
/// Whether the caller's stack pointer follows from a frame pointer. GCC puts the locals between them.
pub(crate) const FRAME_POINTER_GIVES_STACK_POINTER: bool = false;

/// The caller of a function that has executed nothing yet.
pub(crate) fn caller_at_entry(frame: StackFrame, _: Memory) -> Option<StackFrame> {
    Some(StackFrame { instruction_pointer: frame.link_register?, link_register: None, ..frame })
}

/// A return address without the signature that pointer authentication puts into its upper bits.
pub(crate) fn code_address(mut address: u64) -> u64 {
    // SAFETY: this is `xpaclri`, which changes only that register. Older processors ignore it.
    unsafe { std::arch::asm!("hint #7", inout("x30") address, options(pure, nomem, nostack, preserves_flags)) };
    address
}
