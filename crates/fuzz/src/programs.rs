//! Fuzzes the reader of the functions in the programs that run in virtual time.

use tracer::{go_functions, symbols};

use crate::input::Target;

/// Executables and libraries.
pub const ELF: Target = (elf, || vec![std::fs::read("/bin/true").unwrap()]);

/// The table of functions and lines in a Go program, from the header of each version.
pub const GO_TABLE: Target = (
    |bytes| drop((go_functions::read(bytes, Some(0x1000)), go_functions::lines(bytes, Some(0x1000), |_| true))),
    || {
        [0xfb, 0xfa, 0xf1]
            .map(|version| [&[version, 0xff, 0xff, 0xff, 0, 0, 1, 8, 2][..], &[0; 120], b"a.b\0"].concat())
            .into()
    },
);

fn elf(bytes: &[u8]) {
    let module = symbols::Module::parse("program", bytes);
    for function in module.functions.iter().take(20) {
        let found = module.find(function.offset).map(|index| module.functions[index].offset);
        assert_eq!(found, Some(function.offset));
        drop(module.named(&module.show(function)));
    }
}
