//! The digest of a virtual run: one hash of its history and its faults. Two runs with the same
//! digest looked the same to their clients.

use std::hash::Hasher;

use base::Fingerprint;
use runner::folder::Folder;
use sut::RunError;

/// The name of the file in the run folder.
pub const FILE: &str = "digest";

/// The digest of a run.
///
/// # Errors
/// If its records cannot be read.
pub fn compute(folder: &Folder) -> Result<String, RunError> {
    let history =
        history::History::open(folder.file("history")).map_err(|error| RunError::History(error.to_string()))?;
    let faults = std::fs::read(folder.file("faults.jsonl"))?;
    let mut digest = Fingerprint::new();
    digest.write(history::jsonl::export(&history).as_bytes());
    digest.write(&faults);
    Ok(format!("{:016x}", digest.finish()))
}

/// Writes the digest into the run folder.
pub(crate) fn write(folder: &Folder) -> Result<(), RunError> {
    Ok(folder.write(FILE, format!("{}\n", compute(folder)?).as_bytes())?)
}
