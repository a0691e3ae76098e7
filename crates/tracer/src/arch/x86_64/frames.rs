//! How a stack frame leads to that of its caller.

use gimli::{Register, X86_64};

use crate::arch::StackFrame;
use crate::kernel::Memory;

/// The numbers of the registers in unwind rules.
pub(crate) const STACK_POINTER: Register = X86_64::RSP;
pub(crate) const FRAME_POINTER: Register = X86_64::RBP;
pub(crate) const RETURN_ADDRESS: Register = X86_64::RA;

/// The caller of a function that has executed nothing yet: the return address is on top.
pub(crate) fn caller_at_entry(frame: StackFrame, memory: Memory) -> Option<StackFrame> {
    let return_address: u64 = memory.read(frame.stack_pointer).ok()?;
    let stack_pointer = frame.stack_pointer + size_of_val(&return_address) as u64;
    Some(StackFrame { instruction_pointer: return_address, stack_pointer, ..frame })
}

/// The caller of a function that keeps a frame pointer.
pub(crate) fn caller_by_frame_pointer(frame: StackFrame, memory: Memory) -> Option<StackFrame> {
    let record: [u64; 2] = memory.read(frame.frame_pointer).ok()?;
    let [frame_pointer, return_address] = record;
    let stack_pointer = frame.frame_pointer + size_of_val(&record) as u64;
    Some(StackFrame { instruction_pointer: return_address, stack_pointer, frame_pointer })
}
