//! Fuzzes the reader of the functions in the programs that run in virtual time.

use crate::input::Target;

#[allow(dead_code)]
#[path = "../../crates/tracer/src/inspect/symbols.rs"]
mod symbols;

/// Executables and libraries.
pub const ELF: Target = (elf, || vec![std::fs::read("/bin/true").unwrap()]);

fn elf(bytes: &[u8]) {
    let module = symbols::Module::parse("program", bytes);
    for function in module.functions.iter().take(20) {
        let found = module.find(function.offset).map(|index| module.functions[index].offset);
        assert_eq!(found, Some(function.offset));
        drop(module.named(&module.show(function)));
    }
}
