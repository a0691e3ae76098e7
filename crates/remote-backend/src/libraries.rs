//! Finds the shared libraries of this machine's programs, so that those can run in other images.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// The libraries that these programs load, with the loader itself.
pub(crate) fn of_programs(programs: &[PathBuf]) -> BTreeSet<PathBuf> {
    // `ldd` fails for a static program, which needs no library.
    let listed = Command::new("ldd").args(programs).stdin(Stdio::null()).output();
    let listed = listed.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
    listed.split_whitespace().filter(|word| word.starts_with('/') && !word.ends_with(':')).map(PathBuf::from).collect()
}
