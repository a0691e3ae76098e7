//! Recognises atomic instructions, and gets single steps through a load-exclusive and its store.
//!
//! The trap after a step ends the exclusive access, so the store would fail and its loop would
//! never end. The tracer makes the store instead. That is atomic, because no other thread has run
//! since the load: a thread that was preempted in between goes on without steps, and tries again.

use super::register_at;
use super::registers::Registers;
use crate::ids::Tid;
use crate::kernel::Memory;

/// The instructions whose bits under `mask` are `bits`.
struct Encoding {
    mask: u32,
    bits: u32,
}

/// Each of these covers all sizes and orderings.
const STORE_EXCLUSIVE: Encoding = Encoding { mask: 0x3fe0_0000, bits: 0x0800_0000 };
const STORE_EXCLUSIVE_PAIR: Encoding = Encoding { mask: 0xbfe0_0000, bits: 0x8820_0000 };
const COMPARE_AND_SWAP: Encoding = Encoding { mask: 0x3fa0_0000, bits: 0x08a0_0000 };
const COMPARE_AND_SWAP_PAIR: Encoding = Encoding { mask: 0xbfa0_0000, bits: 0x0820_0000 };
const SWAP: Encoding = Encoding { mask: 0x3f20_fc00, bits: 0x3820_8000 };
/// `ldadd`, `ldset` and their relatives.
const LOAD_AND_MODIFY: Encoding = Encoding { mask: 0x3f20_8c00, bits: 0x3820_0000 };

impl Encoding {
    fn matches(&self, instruction: u32) -> bool {
        instruction & self.mask == self.bits
    }
}

/// Whether an instruction completes an atomic read-modify-write.
pub(super) fn is_atomic(instruction: u32) -> bool {
    [STORE_EXCLUSIVE, STORE_EXCLUSIVE_PAIR, COMPARE_AND_SWAP, COMPARE_AND_SWAP_PAIR, SWAP, LOAD_AND_MODIFY]
        .iter()
        .any(|encoding| encoding.matches(instruction))
}

/// Executes a thread's next instruction for it, if a single step could not. Returns whether it has.
pub(crate) fn emulate_step(tid: Tid) -> bool {
    let memory = Memory::of(tid);
    let Some(registers) = Registers::read(tid) else { return false };
    let Some(store) = registers.next_instruction(memory).and_then(ExclusiveStore::decode) else { return false };
    let bytes_of = |source: &usize| registers.operand(*source).to_le_bytes().into_iter().take(store.bytes_each);
    let bytes: Vec<u8> = store.sources.iter().flat_map(bytes_of).collect();
    let address = registers.base_address(store.base);
    // A store that faults is left to the processor.
    if !address.is_multiple_of(bytes.len() as u64) || memory.write_bytes(address, &bytes).is_err() {
        return false;
    }
    registers.after_instruction(store.status, 0).write(tid);
    true
}

/// The operands of `stxr` or `stxp`, as numbers of registers.
#[derive(Debug, PartialEq, Eq)]
struct ExclusiveStore {
    /// Gets 0 on success.
    status: usize,
    sources: Vec<usize>,
    base: usize,
    bytes_each: usize,
}

impl ExclusiveStore {
    fn decode(instruction: u32) -> Option<ExclusiveStore> {
        let register = |bit| register_at(instruction, bit);
        let sources = if STORE_EXCLUSIVE.matches(instruction) {
            vec![register(0)]
        } else if STORE_EXCLUSIVE_PAIR.matches(instruction) {
            vec![register(0), register(10)]
        } else {
            return None;
        };
        Some(ExclusiveStore { status: register(16), sources, base: register(5), bytes_each: 1 << (instruction >> 30) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The machine code of one instruction, from the assembler.
    macro_rules! assemble {
        ($text:literal) => {{
            let code: u32;
            // SAFETY: loads the instruction, and jumps over it.
            unsafe {
                std::arch::asm!(".arch armv8.3-a", "ldr {:w}, 2f", "b 3f", "2:", $text, "3:", out(reg) code);
            }
            code
        }};
    }

    #[test]
    fn only_a_read_modify_write_is_atomic() {
        assert!(is_atomic(assemble!("stlxr w1, x2, [x3]")));
        assert!(is_atomic(assemble!("casalb w1, w2, [x3]")));
        assert!(is_atomic(assemble!("caspal x0, x1, x2, x3, [x4]")));
        assert!(is_atomic(assemble!("swpa w1, w2, [x3]")));
        assert!(is_atomic(assemble!("ldaddal x1, x2, [x3]")));
        assert!(!is_atomic(assemble!("ldaxr x1, [x3]")));
        assert!(!is_atomic(assemble!("ldaxp x1, x2, [x3]")));
        assert!(!is_atomic(assemble!("ldapr x1, [x3]")));
        assert!(!is_atomic(assemble!("stlr x1, [x3]")));
        assert!(!is_atomic(assemble!("str x1, [x2, x3]")));
    }

    #[test]
    fn an_exclusive_store_has_one_source_or_two() {
        assert_eq!(
            ExclusiveStore::decode(assemble!("stxrh w1, w2, [sp]")),
            Some(ExclusiveStore { status: 1, sources: vec![2], base: 31, bytes_each: 2 })
        );
        assert_eq!(
            ExclusiveStore::decode(assemble!("stlxp w17, x4, x9, [x3]")),
            Some(ExclusiveStore { status: 17, sources: vec![4, 9], base: 3, bytes_each: 8 })
        );
        assert_eq!(ExclusiveStore::decode(assemble!("casp x0, x1, x2, x3, [x4]")), None);
    }
}
