//! Runs `cargo test` itself, and reads the results of its programs and doctests from its output.

use std::process::ExitStatus;

use super::checklist::Checklist;
use super::programs::{TestProgram, Tier};
use super::results::{ProgramResults, parse_result};
use super::{DOCTESTS, RUST_TESTS};
use crate::{command, lines, skips};

/// Cargo's exit code after a failed test or build.
const CARGO_FAILED: i32 = 101;

/// Runs the README's command: the first tier and the doctests.
pub(super) fn run(programs: &[TestProgram], checklist: &Checklist) {
    let mut output = CargoOutput::new(programs, checklist);
    let status = cargo_test(&[], |line| output.read_line(line));
    output.finish(status);
}

/// Runs the doctests of these files, or of all. Returns the files in which some fail.
pub(super) fn run_doctests(files: &[String]) -> Result<Vec<String>, String> {
    let arguments: Vec<&str> = ["--doc", "--"].into_iter().chain(files.iter().map(String::as_str)).collect();
    let mut doctests = DoctestResults::default();
    let status = cargo_test(&arguments, |line| doctests.read_line(line))?;
    if !status.success() && (status.code() != Some(CARGO_FAILED) || doctests.failed_files.is_empty()) {
        return Err(format!("`cargo test --doc` ended with {status}"));
    }
    doctests.finish()
}

fn cargo_test(arguments: &[&str], read_line: impl FnMut(&str)) -> Result<ExitStatus, String> {
    eprintln!("\n== cargo test --no-fail-fast {}", arguments.join(" "));
    // Cargo names the programs on standard error, and they print their results on standard output.
    let mut shell = command("sh");
    shell.args(["-c", r#"exec cargo test --no-fail-fast "$@" 2>&1"#, "sh"]).args(arguments);
    shell.env("CARGO_TERM_COLOR", "never").env("ASSIZE_SKIPPED", skips::file());
    lines::follow(shell, read_line)
}

struct CargoOutput<'a> {
    programs: &'a [TestProgram],
    checklist: &'a Checklist,
    running: Option<ProgramResults<'a>>,
    doctests: DoctestResults,
    has_failure: bool,
}

impl<'a> CargoOutput<'a> {
    fn new(programs: &'a [TestProgram], checklist: &'a Checklist) -> Self {
        CargoOutput { programs, checklist, running: None, doctests: DoctestResults::default(), has_failure: false }
    }

    fn read_line(&mut self, line: &str) {
        let is_announced = |program: &&TestProgram| line.contains(program.file_name());
        if line.starts_with("     Running ") {
            self.end_program(Ok(()));
            let program = self.programs.iter().find(is_announced);
            self.running = program.map(|program| program.results(Tier::First, self.checklist));
        } else if line.starts_with("   Doc-tests ") {
            self.end_program(Ok(()));
        } else if line.contains("error: test failed, to rerun pass") {
            self.has_failure = true;
            self.end_program(Err("the program failed".into()));
        }
        match &mut self.running {
            Some(results) => results.read_line(line),
            None => self.doctests.read_line(line),
        }
    }

    fn end_program(&mut self, ended: Result<(), String>) {
        if let Some(results) = self.running.take() {
            results.finish(ended);
        }
    }

    fn finish(mut self, status: Result<ExitStatus, String>) {
        let is_explained = self.has_failure || self.doctests.has_failure();
        match status {
            Ok(status) if status.success() || (status.code() == Some(CARGO_FAILED) && is_explained) => {
                self.end_program(Ok(()));
                self.checklist.end_step_with_parts(DOCTESTS, self.doctests.finish());
            }
            Ok(status) => self.checklist.end_step(RUST_TESTS, Err(format!("`cargo test` ended with {status}"))),
            Err(error) => self.checklist.end_step(RUST_TESTS, Err(error)),
        }
    }
}

/// The name of a doctest has a line number, which a fix may change. So a repeat runs its whole file.
#[derive(Default)]
struct DoctestResults {
    failed_files: Vec<String>,
    /// Whether a doctest of the current crate has failed.
    crate_has_failure: bool,
    /// Cargo's message for a crate in which rustdoc failed without naming a test.
    error: Option<String>,
}

impl DoctestResults {
    fn read_line(&mut self, line: &str) {
        if line.starts_with("   Doc-tests ") {
            self.crate_has_failure = false;
        } else if line.starts_with("error: doctest failed") && !self.crate_has_failure {
            self.error = Some(line.trim_start_matches("error: ").into());
        } else if let Some((name, "FAILED")) = parse_result(line)
            && let Some((file, _)) = name.split_once(" - ")
        {
            self.crate_has_failure = true;
            self.failed_files.push(file.into());
        }
    }

    fn has_failure(&self) -> bool {
        self.error.is_some() || !self.failed_files.is_empty()
    }

    fn finish(self) -> Result<Vec<String>, String> {
        self.error.map_or(Ok(self.failed_files), Err)
    }
}

#[cfg(test)]
mod tests;
