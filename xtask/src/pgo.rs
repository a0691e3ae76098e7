//! `cargo xtask pgo [WHAT]`: makes a build with profile-guided optimisation.
//!
//! The program is built with counters, runs a training workload, and is built again with the
//! profile. Each build takes minutes.

use std::path::{Path, PathBuf};

use crate::{HOST, output, root, step, text};

/// A program that can be built with a profile.
struct PgoTarget {
    name: &'static str,
    /// What tells cargo what to build.
    build: &'static [&'static str],
    /// The program, in the folder of the release build.
    program: &'static str,
    /// What it is trained with: the arguments of each run. None: it is a benchmark, which needs no
    /// arguments and is run in the end, too.
    training: &'static [&'static [&'static str]],
}

const TARGETS: &[PgoTarget] = &[
    PgoTarget {
        name: "assize",
        build: &["--package", "assize"],
        program: "assize",
        training: &[
            &["sim", "raft-kv", "--times", "400", "--threads", "1"],
            &["sim", "paxos-register", "--times", "400", "--threads", "1"],
            &["sim", "paxos-register", "--exhaustive", "--threads", "1"],
            &["check", "--questions", "corpus/histories/QUESTIONS.tsv"],
            &["run", "plans/bench/raft-kv.toml", "--runs", "target/pgo/runs"],
        ],
    },
    benchmark("messages", &["--package", "assize-sim", "--example", "messages"], "examples/messages"),
    benchmark("propose", &["--manifest-path", "benches/propose/Cargo.toml"], "assize-bench-propose"),
];

const fn benchmark(name: &'static str, build: &'static [&'static str], program: &'static str) -> PgoTarget {
    PgoTarget { name, build, program, training: &[] }
}

/// Builds what is named, and runs it if it is a benchmark.
pub fn run(name: &str) -> Result<(), String> {
    let names = || TARGETS.iter().map(|subject| subject.name).collect::<Vec<_>>().join(", ");
    let subject = TARGETS.iter().find(|subject| subject.name == name);
    let subject = subject.ok_or_else(|| format!("there is no `{name}` to build so: {}", names()))?;
    let merge = profile_merger()?;
    let folder = root().join("target/pgo");
    let (counts, profile) = (folder.join(name), folder.join(format!("{name}.profdata")));
    let _ = std::fs::remove_dir_all(&counts);

    let counted = build(subject, &folder.join("counted"), &format!("-Cprofile-generate={}", counts.display()))?;
    let is_benchmark = subject.training.is_empty();
    if is_benchmark {
        step(&counted, &[], &[])?;
    }
    for arguments in subject.training {
        step(&counted, arguments, &[])?;
    }
    step(&merge, &["merge", "--output", &text(&profile), &text(&counts)], &[])?;
    let program = build(subject, &folder.join("guided"), &format!("-Cprofile-use={}", profile.display()))?;
    if is_benchmark {
        return step(&program, &[], &[]);
    }
    println!("{program}");
    Ok(())
}

/// Builds the program with these flags of the compiler. Returns where it is. Without link-time
/// optimisation, which undoes much of what the profile is good for: a fifth of the speed of the
/// simulator.
fn build(subject: &PgoTarget, folder: &Path, flags: &str) -> Result<String, String> {
    let target = text(folder);
    let arguments = [&["build", "--release", "--target", HOST, "--target-dir", &target], subject.build].concat();
    step("cargo", &arguments, &[("RUSTFLAGS", flags), ("CARGO_PROFILE_RELEASE_LTO", "off")])?;
    Ok(text(&folder.join(HOST).join("release").join(subject.program)))
}

/// The program that makes a profile of counts. It must belong to the compiler.
fn profile_merger() -> Result<String, String> {
    let sysroot = PathBuf::from(output("rustc", &["--print", "sysroot"], &root())?.trim());
    let path = sysroot.join("lib/rustlib").join(HOST).join("bin/llvm-profdata");
    let missing = || format!("no `{}`: `rustup component add llvm-tools` brings it", path.display());
    if path.exists() { Ok(text(&path)) } else { Err(missing()) }
}
