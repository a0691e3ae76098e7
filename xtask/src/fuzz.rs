//! `cargo xtask fuzz [SECONDS] [TARGET]`: coverage-guided fuzzing of our parsers with libFuzzer, on
//! the stable compiler.
//!
//! `crates/fuzz/` and the crates that it uses are compiled with the coverage hooks that libFuzzer asks for. That
//! needs a C++ compiler. Its one binary holds all targets and writes their seeds. What it finds
//! stays in `crates/fuzz/corpus/TARGET`, crashes in `crates/fuzz/artifacts`.

use crate::{HOST, output, root, step};

const HOOKS: &str = "--cfg fuzzing -C passes=sancov-module \
    -C llvm-args=-sanitizer-coverage-level=4 -C llvm-args=-sanitizer-coverage-inline-8bit-counters \
    -C llvm-args=-sanitizer-coverage-pc-table -C llvm-args=-sanitizer-coverage-trace-compares";

/// Without it, cargo leaves the binary out.
pub(crate) const FEATURE: &str = "--features=assize-fuzz/targets";

/// Runs one target or all, each for SECONDS. A failing target does not stop the others.
pub fn run(arguments: &[String]) -> Result<(), String> {
    let seconds = arguments.iter().find_map(|argument| argument.parse::<u32>().ok()).unwrap_or(10).max(1);
    let chosen = arguments.iter().find(|argument| argument.parse::<u32>().is_err());
    let build = ["build", "--package=assize-fuzz", FEATURE, "--profile=fuzz", "--target", HOST];
    step("cargo", &build, &[("RUSTFLAGS", HOOKS)])?;
    std::fs::create_dir_all(root().join("crates/fuzz/artifacts")).map_err(|error| error.to_string())?;
    let program = root().join(format!("target/{HOST}/fuzz/assize-fuzz")).display().to_string();
    let target_list = output(&program, &[], &root())?;
    let targets: Vec<&str> = target_list.lines().filter(|name| chosen.is_none_or(|chosen| chosen == name)).collect();
    if targets.is_empty() {
        return Err(format!("there is no such target; known: {}", Vec::from_iter(target_list.lines()).join(", ")));
    }
    let fails = |name: &&str| {
        let options = format!(
            "crates/fuzz/corpus/{name} -max_total_time={seconds} -max_len=12000 -timeout=10 -verbosity=0 \
             -print_final_stats=1 -artifact_prefix=crates/fuzz/artifacts/{name}-"
        );
        step(&program, &Vec::from_iter(options.split(' ')), &[("ASSIZE_FUZZ_TARGET", name)]).is_err()
    };
    let failed: Vec<&str> = targets.into_iter().filter(fails).collect();
    if failed.is_empty() {
        return Ok(());
    }
    Err(format!(
        "{} failed; repeat one with `ASSIZE_FUZZ_TARGET=TARGET {program} crates/fuzz/artifacts/FILE`",
        failed.join(", ")
    ))
}
