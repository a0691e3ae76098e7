//! Terminal output, without secrets.
//!
//! A write that fails never panics, because a run must still heal its faults. The
//! command fails when it ends instead, unless only the reader is gone (`assize list | head`).

use std::io::{self, Write};
use std::sync::OnceLock;

use plan::secret::redact_output;

use crate::exit::{Exit, worse};

/// The error of the first failed write.
static FAILURE: OnceLock<String> = OnceLock::new();

/// Writes to standard output.
pub fn to_stdout(text: &str) {
    record(io::stdout().write_all(redact_output(text).as_bytes()));
}

/// Writes to standard error, and ignores a failure.
pub fn to_stderr(text: &str) {
    let _ = io::stderr().write_all(redact_output(text).as_bytes());
}

/// Remembers the error of a write to standard output.
pub fn record(written: io::Result<()>) {
    if let Some(error) = written.err().filter(|error| error.kind() != io::ErrorKind::BrokenPipe) {
        FAILURE.get_or_init(|| base::io_error::explain(&error));
    }
}

/// Flushes standard output, and returns `exit`, or an error code if a write has failed.
pub fn finish(exit: Exit) -> Exit {
    record(io::stdout().flush());
    let report = |why| Exit::Unavailable.error(format!("the output cannot be written: {why}")).print();
    FAILURE.get().map_or(exit, |why| worse(exit, report(why)))
}

/// Foreign text as one line for the terminal.
pub fn printable(text: &str) -> String {
    const MAX_CHARACTERS: usize = 400;
    plan::secret::printable_excerpt(text, MAX_CHARACTERS)
}
