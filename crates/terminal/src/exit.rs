//! Exit codes, and the error type that carries one. The program, its help and the manual all use
//! the one table here.

use std::fmt::Display;
use std::path::Path;
use std::process::ExitCode;

use runner::Stop;
use sut::RunError;

use crate::output::to_stderr;

macro_rules! exits {
    ($($name:ident = $code:literal, $about:literal;)+) => {
        /// How the program ends. Verdicts take 0, 1 and 2; the rest are those of sysexits.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Exit { $(#[doc = $about] $name = $code,)+ }

        /// Every exit code and what it means.
        pub const TABLE: &[(u8, &str)] = &[$(($code, $about),)+];
    };
}

exits! {
    Success = 0, "valid, and every objective met (or nothing to check)";
    Invalid = 1, "invalid, or an objective missed; or, with `--same-as`, two runs differ; or, with `--fail-if`, a metric got worse";
    Unknown = 2, "unknown: undecided, a fault without evidence, or an objective missed on untrusted latency; or, with `--fail-if`, the runs are inconclusive";
    Usage = 64, "the command line is wrong";
    BadData = 65, "the plan or history is wrong; every place is named";
    NoInput = 66, "no such file or run";
    Unavailable = 69, "a program, privilege or part of the testbed is missing, or room on the disk or in memory; or the system did not start; or, with `--strict`, a fault cannot be injected here";
    Bug = 70, "a bug in assize itself: please report it with what was printed";
    Interrupted = 130, "interrupted by Ctrl-C, SIGTERM or SIGHUP; everything was healed and stopped, and `assize report` writes a report that is missing";
}

impl Exit {
    /// An error that ends the program with this code.
    pub fn error(self, message: impl Display) -> CliError {
        CliError { exit: self, text: format!("error: {message}") }
    }
}

/// The exit code for the code of a verdict.
pub fn exit_of(code: u8) -> Exit {
    match code {
        0 => Exit::Success,
        1 => Exit::Invalid,
        _ => Exit::Unknown,
    }
}

/// The worse of two exit codes: any error, then 1, then 2, then 0. Of two errors the first wins.
pub fn worse(a: Exit, b: Exit) -> Exit {
    let rank = |exit: Exit| match exit {
        Exit::Success => 0,
        Exit::Unknown => 1,
        Exit::Invalid => 2,
        _ => 3,
    };
    if rank(b) > rank(a) { b } else { a }
}

/// Why a command has no verdict: the text for standard error, and the exit code.
#[derive(Debug)]
pub struct CliError {
    exit: Exit,
    text: String,
}

/// The exit code of a command, or why it has no verdict.
pub type CliResult<T = Exit> = Result<T, CliError>;

impl CliError {
    /// The text for standard error.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Prints it, and returns its exit code.
    pub fn print(self) -> Exit {
        to_stderr(&(printable_lines(&self.text) + "\n"));
        self.exit
    }
}

/// An error may quote another program. Its lines stay, but it cannot control the terminal.
fn printable_lines(text: &str) -> String {
    let printable = |c: char| if matches!(c, '\n' | '\t') { c } else { base::escape::printable(c) };
    console::strip_ansi_codes(text).replace("\r\n", "\n").chars().map(printable).collect()
}

impl From<&RunError> for CliError {
    fn from(error: &RunError) -> CliError {
        let text = error.to_string().trim_end().to_string();
        match error {
            // Diagnostics come with their own severities.
            RunError::Plan(_) => CliError { exit: Exit::BadData, text },
            RunError::Interrupted { .. } => CliError { exit: Exit::Interrupted, text },
            RunError::History(_) => Exit::BadData.error(text),
            RunError::NotFound(_) => Exit::NoInput.error(text),
            RunError::Unavailable(_) | RunError::Io(_) => Exit::Unavailable.error(text),
        }
    }
}

impl From<RunError> for CliError {
    fn from(error: RunError) -> CliError {
        CliError::from(&error)
    }
}

impl From<history::OpenError> for CliError {
    fn from(error: history::OpenError) -> CliError {
        if error.is_missing() { Exit::NoInput.error(error) } else { Exit::BadData.error(error) }
    }
}

/// Prints the error of a run, and returns its exit code.
pub fn failed(error: &RunError) -> Exit {
    CliError::from(error).print()
}

/// A mistake in the command line.
pub fn usage(message: impl Display) -> CliError {
    Exit::Usage.error(message)
}

/// A file or folder that cannot be written.
pub fn unwritable(path: &Path, error: std::io::Error) -> CliError {
    Exit::Unavailable.error(base::io_error::at(path, error))
}

/// Writes a file without its secrets.
pub fn write_file(path: &Path, text: impl AsRef<[u8]>) -> CliResult<()> {
    plan::secret::write_file(path, text).map_err(|error| unwritable(path, error))
}

/// A flag that Ctrl-C and `kill` set.
pub fn stop_on_signals() -> CliResult<Stop> {
    let stop =
        Stop::on_signals().map_err(|error| Exit::Unavailable.error(format!("signals cannot be caught: {error}")))?;
    Ok(stop.giving_up_with(leave_analysis))
}

/// The nodes are stopped and the run is saved by then, so nothing is lost.
fn leave_analysis() -> ! {
    to_stderr("\ninterrupted before the report was written; `assize report` writes it from the run folder\n");
    std::process::exit(Exit::Interrupted as i32)
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit as u8)
    }
}

/// The table as a page of the docs.
pub fn page() -> String {
    let row = |(code, about): &(u8, &str)| format!("| {code} | {about} |\n");
    format!(
        "# Exit codes\n\nThe worst of several runs or files counts: 1 before 2 before 0.\n\n| code | meaning |\n| ---: | --- |\n{}",
        TABLE.iter().map(row).collect::<String>()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_keeps_its_lines_and_loses_its_control_characters() {
        assert_eq!(printable_lines("\x1b[31mfailed\x1b[0m:\r\n\tweb\x07\n"), "failed:\n\tweb\u{fffd}\n");
    }
}
