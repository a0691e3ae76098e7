//! Sets `cfg(can_trace)` for the processors that `src/arch` has a module for.

use std::env;

const PROCESSORS: [&str; 2] = ["aarch64", "x86_64"];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(can_trace)");
    let processor = env::var("CARGO_CFG_TARGET_ARCH").expect("cargo names the target");
    let acts_as_foreign = env::var_os("CARGO_CFG_ASSIZE_FOREIGN").is_some();
    if PROCESSORS.contains(&processor.as_str()) && !acts_as_foreign {
        println!("cargo::rustc-cfg=can_trace");
    }
}
