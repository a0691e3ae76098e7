//! `cargo xtask`: runs the tests, the acceptance runs and the other chores of the project.

#![forbid(unsafe_code)]

mod accept;
mod bench;
mod dist;
mod docker;
mod fuzz;
mod install;
mod javascript;
mod kafka;
mod lines;
mod pgo;
mod pictures;
mod python;
mod search;
mod site;
mod skips;
mod target;
mod test;
mod time_to_bug;
mod tools;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use serde_json::Value;

const USAGE: &str = "\
usage: cargo xtask COMMAND

  test [--install]     format, lints, all tests; --install first installs what they need (Debian, with sudo)
  test --cargo-test-first
                       the same, but `cargo test` runs before anything is installed
  test --failed        only what the last `test` or `.ci/run` has not passed, on the same build
  test --quick         format, clippy and the unit tests
  search               a seed search in every reference protocol, 90 seconds in all: after a change of a protocol
  accept [NAME...] [--times N]
                       the long acceptance runs that CI has no time for: the suites of suites/accept (green, red, power, ...), and
                       rustdoc, outside, kill, truth, bench, build, fixes, protocols, load, choice, ...; without a name,
                       all of them; NAME/PART for a part of one; --times N runs of each kind
  bench [WORD...] [--seed N] [--quick]
                       CPU time, memory and growth of each feature beside a baseline, the worst row first; six CPU-minutes;
                       words choose rows; --quick uses a tenth of each size; ASSIZE_BINARY names another binary
  time-to-bug [OLD] NEW [--one-seed] [--subset | --planted | BUG...]
                       the CPU time that the searches of two binaries need to find known bugs; it resumes where it was stopped
  fuzz [SECONDS] [TARGET]
                       coverage-guided fuzzing of our parsers: every target of crates/fuzz/src/main.rs or one, 10 seconds each without a number
  pgo                  builds assize for speed, guided by the profile of a training run; needs `rustup component add llvm-tools`
  dist [--target TRIPLE]
                       what is installed without Rust, in target/dist: an archive, a Debian package, a wheel;
                       for this machine, or for a target like aarch64-unknown-linux-gnu
  docs [--check]       write the reference pages from the registries; --check fails if they are out of date
  docs --site          build the manual as a site with search, in target/site, and check its links
  docs --pictures      take the pictures of the manual again, from new runs
";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let rest = arguments.get(1..).unwrap_or_default();
    let done = match arguments.first().map(String::as_str) {
        Some("test") => test::run(rest),
        Some("search" | "hunt") => search::run(),
        Some("accept") => accept::run(rest),
        Some("bench") => bench::run(rest),
        Some("fuzz") => fuzz::run(rest),
        Some("time-to-bug") => time_to_bug::run(rest),
        Some("pgo") => pgo::run(),
        Some("dist") => dist::run(rest),
        Some("docs") if rest.iter().any(|argument| argument == "--site") => site::run(),
        Some("docs") if rest.iter().any(|argument| argument == "--pictures") => pictures::run(),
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

/// The root folder of the workspace.
fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask is inside the workspace").to_path_buf()
}

/// Prints a command and runs it in the workspace root.
fn step(program: &str, arguments: &[&str], environment: &[(&str, &str)]) -> Result<(), String> {
    let line = format!("{program} {}", arguments.join(" "));
    eprintln!("\n== {line}");
    let status = command(program).args(arguments).envs(environment.iter().copied()).status();
    let status = status.map_err(|error| format!("`{line}` does not start: {error}"))?;
    if status.success() { Ok(()) } else { Err(format!("`{line}` ended with {status}")) }
}

/// Joins the errors of steps that have all run.
fn all_errors(results: impl IntoIterator<Item = Result<(), String>>) -> Result<(), String> {
    let errors: Vec<String> = results.into_iter().filter_map(Result::err).collect();
    if errors.is_empty() { Ok(()) } else { Err(errors.join("\n")) }
}

/// A command that runs in the workspace root.
fn command(program: &str) -> Command {
    let mut command = Command::new(program);
    // `cargo run` sets these for us. Build scripts watch them, so a nested cargo would build again.
    let is_ours = |name: &String| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for name in std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()).filter(is_ours) {
        command.env_remove(name);
    }
    command.current_dir(root());
    command
}

/// Runs a command in `folder` and returns its standard output.
fn output(program: &str, arguments: &[&str], folder: &Path) -> Result<String, String> {
    let result = Command::new(program).args(arguments).current_dir(folder).output();
    let result = result.map_err(|error| format!("`{program}` does not start: {error}"))?;
    if !result.status.success() {
        return Err(format!("`{program} {}`: {}", arguments.join(" "), String::from_utf8_lossy(&result.stderr).trim()));
    }
    Ok(String::from_utf8_lossy(&result.stdout).into_owned())
}

/// Runs a command that prints JSON. Its exit code is ignored, because that is also its verdict.
fn json_output(command: &mut Command) -> Result<Value, String> {
    let program = command.get_program().display().to_string();
    let output = command.output().map_err(|error| format!("`{program}` does not start: {error}"))?;
    serde_json::from_slice(&output.stdout).map_err(|_| {
        format!(
            "`{program}` ended with {} and printed no JSON: {}",
            output.status,
            String::from_utf8_lossy(&output.stderr).trim()
        )
    })
}

fn read(file: &Path) -> Result<String, String> {
    std::fs::read_to_string(file).map_err(|error| error_at(file, &error))
}

fn read_json(file: &Path) -> Result<Value, String> {
    serde_json::from_str(&read(file)?).map_err(|error| error_at(file, &error))
}

/// Writes a file, and creates its folder if needed.
fn write(file: &Path, text: &str) -> Result<(), String> {
    let folder = std::fs::create_dir_all(file.parent().unwrap_or(Path::new("")));
    folder.and_then(|()| std::fs::write(file, text)).map_err(|error| error_at(file, &error))
}

fn error_at(path: &Path, error: &dyn std::fmt::Display) -> String {
    format!("`{}`: {error}", path.display())
}

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

/// Writes or checks the reference pages, which the binary generates from its registries.
fn docs(check: bool) -> Result<(), String> {
    let mode = if check { "--check" } else { "--write" };
    step("cargo", &["run", "--quiet", "--package", "assize", "--", "reference", mode, "docs/reference"], &[])
}
