//! Writes histories of a million operations in Jepsen's format, for measuring the time from file to
//! verdict.
//!
//! ```text
//! cargo run --release -p assize-bench --example histories DIR
//! for file in DIR/*; do echo $file; command time -f "%U + %S s, %M KiB" assize check $file | head -1; done
//! ```

use std::path::PathBuf;

use bench::{LargeObject, LargeRegister, LargeTxn, ObjectKind, edn_of_objects, edn_of_registers, edn_of_transactions};

fn main() {
    let folder = PathBuf::from(std::env::args().nth(1).expect("a folder"));
    std::fs::create_dir_all(&folder).expect("the folder can be made");
    let write = |name: &str, text: String| {
        std::fs::write(folder.join(name), text).expect("the file can be written");
    };
    write("register.edn", edn_of_registers(&LargeRegister::REGISTER.history()));
    write(
        "kv.edn",
        edn_of_registers(&LargeRegister { keys: 1000, processes: 50, ..LargeRegister::REGISTER }.history()),
    );
    write("cas.edn", edn_of_registers(&LargeRegister { cas: 0.3, ..LargeRegister::REGISTER }.history()));
    for (name, kind) in [
        ("queue.edn", ObjectKind::Queue),
        ("set.edn", ObjectKind::Set),
        ("counter.edn", ObjectKind::Counter),
        ("lock.edn", ObjectKind::Lock),
    ] {
        write(name, edn_of_objects(&LargeObject::million(kind).history()));
    }
    write("list-append.edn", edn_of_transactions(&LargeTxn::LISTS.history()));
    write("rw-register.edn", edn_of_transactions(&LargeTxn::REGISTERS.history()));
}
