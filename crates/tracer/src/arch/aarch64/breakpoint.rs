//! Software breakpoints: a `brk` in place of an instruction.

use super::BRK;
use super::instructions::classify;
use super::registers::Registers;

/// As much machine code as a breakpoint replaces.
pub(crate) type Code = [u8; 4];

pub(crate) const INSTRUCTION: Code = BRK.to_le_bytes();

/// The address of the breakpoint that a thread has just hit.
pub(crate) fn hit_address(registers: &Registers) -> u64 {
    registers.instruction_pointer()
}

/// Whether this code can have a breakpoint. An instruction that is emulated must stay readable, and
/// a trap of the program must reach it.
pub(crate) fn can_replace(code: &[u8]) -> bool {
    let Some(instruction) = code.first_chunk().copied().map(u32::from_le_bytes) else { return false };
    classify(instruction).is_none() && !is_trap(instruction)
}

/// Whether it is a `brk` with any operand.
pub(super) fn is_trap(instruction: u32) -> bool {
    const OPERAND: u32 = 0xffff << 5;
    instruction & !OPERAND == BRK
}

/// Jumps are not decoded here, so a line of Go is a switch point only at its first instruction.
pub(crate) fn jump_targets(_code: &[u8]) -> Vec<u64> {
    Vec::new()
}
