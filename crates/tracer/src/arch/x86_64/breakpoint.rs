//! Software breakpoints: an `int3` in place of the first byte of an instruction.

use iced_x86::{Decoder, DecoderOptions};

use super::INT3;
use super::instructions::EMULATED;
use super::registers::Registers;

/// As much machine code as a breakpoint replaces.
pub(crate) type Code = [u8; 1];

pub(crate) const INSTRUCTION: Code = [INT3];

/// The address of the breakpoint that a thread has just hit.
pub(crate) fn hit_address(registers: &Registers) -> u64 {
    registers.0.rip.wrapping_sub(INSTRUCTION.len() as u64)
}

/// Whether this code can have a breakpoint. An instruction that is emulated must stay readable.
pub(crate) fn can_replace(code: &[u8]) -> bool {
    !EMULATED.iter().any(|instruction| code.starts_with(instruction))
}

/// The offsets of the instructions in this code to which others in it jump.
pub(crate) fn jump_targets(code: &[u8]) -> Vec<u64> {
    let decoder = Decoder::new(64, code, DecoderOptions::NONE);
    let instructions = Vec::from_iter(decoder.into_iter().take_while(|instruction| !instruction.is_invalid()));
    let is_instruction = |offset: &u64| instructions.binary_search_by_key(offset, |it| it.ip()).is_ok();
    // An instruction that is no jump has the target 0.
    instructions.iter().map(|it| it.near_branch_target()).filter(|target| *target > 0).filter(is_instruction).collect()
}
