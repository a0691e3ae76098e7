//! Runs the README's command, `cargo test`: the tests that are not ignored, and the doctests.

use std::process::ExitStatus;

use crate::{command, lines, skips};

/// Cargo's exit code after a failed test or build.
const CARGO_FAILED: i32 = 101;
/// Ends a test program that hangs. By then it has named the test, as one that runs for over 60 seconds.
const TIMEOUT: &str = "target.'cfg(all())'.runner = 'timeout --foreground --verbose --kill-after=20 600'";

/// Runs the tests whose names contain one of `filters`, or all. Returns the filters for those that fail.
pub(super) fn run(filters: &[String]) -> Result<Vec<String>, String> {
    eprintln!("\n== cargo test --no-fail-fast {}", filters.join(" "));
    // Cargo names the programs on standard error, and they print their results on standard output.
    let mut shell = command("sh");
    shell.args(["-c", r#"exec cargo test --no-fail-fast "$@" 2>&1"#, "sh", "--config", TIMEOUT, "--"]).args(filters);
    shell.env("CARGO_TERM_COLOR", "never").env("ASSIZE_SKIPPED", skips::file());
    let mut failures = Failures::default();
    let status = lines::follow(shell, |line| failures.read_line(line))?;
    failures.finish(status)
}

#[derive(Default)]
struct Failures {
    filters: Vec<String>,
    /// The names below the latest line `failures:`. The list at a program's end follows the tests' own output.
    listed: Vec<String>,
    /// Whether the current program has ended with a list of failures.
    has_list: bool,
    /// Cargo's messages for the programs that failed without one.
    errors: Vec<String>,
}

impl Failures {
    fn read_line(&mut self, line: &str) {
        if line == "failures:" {
            self.listed.clear();
        } else if line.starts_with("test result: FAILED") {
            self.has_list = !self.listed.is_empty();
            self.filters.append(&mut self.listed);
        } else if line.starts_with("     Running ") || line.starts_with("   Doc-tests ") {
            self.has_list = false;
            self.listed.clear();
        } else if let Some((_, error)) = line.split_once("error: ").filter(|it| it.1.contains(" failed, to rerun pass"))
        {
            self.errors.extend((!self.has_list).then(|| error.into()));
        } else if let Some(name) = line.strip_prefix("    ") {
            // The name of a doctest has a line number, which a fix may change. So a repeat runs its whole file.
            self.listed.push(name.split_once(" - ").map_or(name, |(file, _)| file).into());
        }
    }

    fn finish(self, status: ExitStatus) -> Result<Vec<String>, String> {
        if status.success() {
            return Ok(Vec::new());
        }
        if status.code() == Some(CARGO_FAILED) && self.errors.is_empty() && !self.filters.is_empty() {
            return Ok(self.filters);
        }
        Err([vec![format!("it ended with {status}")], self.errors, self.filters].concat().join("\n"))
    }
}

#[cfg(test)]
mod tests;
