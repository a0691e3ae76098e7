//! The list of what a run of the tests has skipped. The tests add to the same file.

use std::io::Write as _;
use std::path::PathBuf;

use crate::{error_at, root};

pub fn file() -> PathBuf {
    root().join("target/skipped-tests")
}

/// Starts an empty list.
pub fn clear() -> Result<(), String> {
    crate::write(&file(), "")
}

/// Adds a step that cannot run here.
///
/// # Errors
/// If nothing may be skipped, as in CI.
pub fn add(what: &str, why: &str) -> Result<(), String> {
    if std::env::var_os("ASSIZE_SKIP_NOTHING").is_some_and(|value| !value.is_empty()) {
        return Err(format!("{what}: {why}"));
    }
    eprintln!("SKIPPED {what}: {why}");
    let list = std::fs::File::options().append(true).open(file());
    list.and_then(|mut list| list.write_all(format!("  {what}: {why}\n").as_bytes()))
        .map_err(|error| error_at(&file(), &error))
}

pub fn print() {
    match std::fs::read_to_string(file()).unwrap_or_default().as_str() {
        "" => eprintln!("\nnothing was skipped"),
        list => eprintln!("\nskipped, for want of a program or privilege:\n{list}"),
    }
}
