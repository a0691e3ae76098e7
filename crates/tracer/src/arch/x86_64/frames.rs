//! How a stack frame leads to that of its caller.

use gimli::{Register, Vendor, X86_64};

use crate::arch::StackFrame;
use crate::kernel::Memory;

/// The numbers of the registers in unwind rules.
pub(crate) const STACK_POINTER: Register = X86_64::RSP;
pub(crate) const FRAME_POINTER: Register = X86_64::RBP;
pub(crate) const RETURN_ADDRESS: Register = X86_64::RA;
pub(crate) const VENDOR: Vendor = Vendor::Default;
/// Whether the caller's stack pointer follows from a frame pointer.
pub(crate) const FRAME_POINTER_GIVES_STACK_POINTER: bool = true;

/// The caller of a function that has executed nothing yet: the return address is on top.
pub(crate) fn caller_at_entry(frame: StackFrame, memory: Memory) -> Option<StackFrame> {
    let return_address: u64 = memory.read(frame.stack_pointer).ok()?;
    let stack_pointer = frame.stack_pointer + size_of_val(&return_address) as u64;
    Some(StackFrame { instruction_pointer: return_address, stack_pointer, ..frame })
}

/// Where a return address points.
pub(crate) fn code_address(address: u64) -> u64 {
    address
}
