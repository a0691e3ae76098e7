//! Software breakpoints: an `int3` in place of the first byte of an instruction.

use super::INT3;
use super::registers::Registers;

/// As much machine code as a breakpoint replaces.
pub(crate) type Code = [u8; 1];

pub(crate) const INSTRUCTION: Code = [INT3];

/// The address of the breakpoint that a thread has just hit.
pub(crate) fn hit_address(registers: &Registers) -> u64 {
    registers.0.rip.wrapping_sub(INSTRUCTION.len() as u64)
}
