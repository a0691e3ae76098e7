//! `cargo xtask pgo`: makes a build with profile-guided optimisation.
//!
//! The program is built with counters, runs a training workload, and is built again with the
//! profile. Each build takes minutes.

use std::path::{Path, PathBuf};

use crate::{HOST, output, root, step, text};

/// The arguments of each training run.
const TRAINING: &[&[&str]] = &[
    &["sim", "raft-kv", "--times", "400", "--threads", "1"],
    &["sim", "paxos-register", "--times", "400", "--threads", "1"],
    &["sim", "paxos-register", "--exhaustive", "--threads", "1"],
    &["check", "--questions", "corpus/histories/QUESTIONS.tsv"],
    &["run", "plans/bench/raft-kv.toml", "--runs", "target/pgo/runs"],
];

/// Builds assize, and prints its path.
pub fn run() -> Result<(), String> {
    let merge = profile_merger()?;
    let folder = root().join("target/pgo");
    let counts = folder.join("assize");
    let profile = folder.join("assize.profdata");
    let _ = std::fs::remove_dir_all(&counts);

    let instrumented = build(&folder.join("counted"), &format!("-Cprofile-generate={}", counts.display()))?;
    for arguments in TRAINING {
        step(&instrumented, arguments, &[])?;
    }
    step(&merge, &["merge", "--output", &text(&profile), &text(&counts)], &[])?;
    println!("{}", build(&folder.join("guided"), &format!("-Cprofile-use={}", profile.display()))?);
    Ok(())
}

/// Builds the program with these `RUSTFLAGS`, and returns its path. LTO is off: it undoes much of
/// the profile's gain, and costs the simulator a fifth of its speed.
fn build(folder: &Path, flags: &str) -> Result<String, String> {
    let target = text(folder);
    let arguments = ["build", "--release", "--package", "assize", "--target", HOST, "--target-dir", &target];
    step("cargo", &arguments, &[("RUSTFLAGS", flags), ("CARGO_PROFILE_RELEASE_LTO", "off")])?;
    Ok(text(&folder.join(HOST).join("release/assize")))
}

/// The path of `llvm-profdata`, which must match the compiler's LLVM version.
fn profile_merger() -> Result<String, String> {
    let sysroot = PathBuf::from(output("rustc", &["--print", "sysroot"], &root())?.trim());
    let path = sysroot.join("lib/rustlib").join(HOST).join("bin/llvm-profdata");
    let missing = || format!("no `{}`: `rustup component add llvm-tools` brings it", path.display());
    if path.exists() { Ok(text(&path)) } else { Err(missing()) }
}
