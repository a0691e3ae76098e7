//! Project chores: `cargo xtask test [--install]`, `cargo xtask hunt`,
//! `cargo xtask accept [NAME...]`, `cargo xtask fuzz [SECONDS]`, `cargo xtask docs [--check]`,
//! `cargo xtask pgo [WHAT]`, `cargo xtask dist`.

mod accept;
mod dist;
mod fuzz;
mod install;
mod pgo;
mod python;
mod test;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

const USAGE: &str = "\
usage: cargo xtask COMMAND

  test [--install]     format, lints, all tests; --install first installs what they need (Debian, as root)
  hunt                 hunts in every correct specimen, within one time budget: before a change of a protocol is delivered
  accept [NAME...] [--runs N]
                       the long acceptance runs that CI has no time for (api, green, red, kill, truth, bench, speed, propose, build,
                       virtual, fixes, load, specimens, commit, choice); without a name, all of them; --runs N instead of twenty (virtual: a
                       hundred, fixes: one)
  fuzz [SECONDS]       coverage-guided fuzzing of the importers, 60 seconds without a number
  pgo [WHAT]           builds what is named for speed, guided by the profile of a training run: assize, or one of the benchmarks
                       messages and propose, which are then run; needs `rustup component add llvm-tools`
  dist                 what is installed without Rust, in target/dist: an archive, a Debian package, checksums
  docs [--check]       write the reference pages from the registries; --check fails if they are out of date
";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let rest = arguments.get(1..).unwrap_or_default();
    let done = match arguments.first().map(String::as_str) {
        Some("test") => test::run(rest.iter().any(|argument| argument == "--install")),
        Some("hunt") => test::hunt(),
        Some("accept") => accept::run(rest),
        Some("fuzz") => fuzz::run(rest.first().map_or("60", String::as_str)),
        Some("pgo") => pgo::run(rest.first().map_or("assize", String::as_str)),
        Some("dist") => dist::run(),
        Some("docs") => docs(rest.iter().any(|argument| argument == "--check")),
        _ => {
            eprint!("{USAGE}");
            return ExitCode::from(64);
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("error: {message}");
            ExitCode::FAILURE
        }
    }
}

/// The machine's own target. Naming it keeps compiler flags that are meant for a program out of
/// build scripts.
const HOST: &str = if cfg!(target_arch = "aarch64") { "aarch64-unknown-linux-gnu" } else { "x86_64-unknown-linux-gnu" };

/// Where the workspace is.
fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask is inside the workspace").to_path_buf()
}

/// Runs a command in the workspace, showing it; an error names it.
fn step(program: &str, arguments: &[&str], environment: &[(&str, &str)]) -> Result<(), String> {
    let line = format!("{program} {}", arguments.join(" "));
    eprintln!("\n== {line}");
    let mut command = Command::new(program);
    command.args(arguments).current_dir(root()).envs(environment.iter().copied());
    let status = command.status().map_err(|error| format!("`{line}` does not start: {error}"))?;
    if status.success() { Ok(()) } else { Err(format!("`{line}` ended with {status}")) }
}

/// The reference pages, each written by the binary itself from its registries.
fn docs(check: bool) -> Result<(), String> {
    let mode = if check { "--check" } else { "--write" };
    step("cargo", &["run", "--quiet", "--package", "assize", "--", "reference", mode, "docs/reference"], &[])
}
