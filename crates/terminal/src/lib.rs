//! What the binaries `assize` and `assize-demo` share. The demo must build without the rest of `cli`.
//!
//! - [`exit`]: the exit codes, and the errors that have one.
//! - [`output`]: writes to the terminal, without secrets.
//! - [`view`]: the progress and the summary of a run.
//! - [`node`]: the command line of a node of a reference protocol.

#![forbid(unsafe_code)]
// These macros would neither redact secrets nor survive a closed pipe.
#![deny(clippy::print_stdout, clippy::print_stderr)]

pub mod exit;
pub mod node;
pub mod output;
pub mod view;

/// The commit of the sources, if git or the variable `ASSIZE_COMMIT` has named it during the build.
pub const COMMIT: Option<&str> = option_env!("ASSIZE_COMMIT");
