//! What two runs are compared by: one number for all that clients saw and all that faults did.

use std::hash::Hasher;

use base::Fingerprint;

use runner::folder::Folder;
use sut::RunError;

/// The file beside `plan.toml`.
pub const FILE: &str = "digest";

/// The digest of a run.
///
/// # Errors
/// If its records cannot be read.
pub fn of(folder: &Folder) -> Result<String, RunError> {
    let history =
        history::History::open(folder.file("history")).map_err(|error| RunError::History(error.to_string()))?;
    let faults = std::fs::read(folder.file("faults.jsonl"))?;
    let mut digest = Fingerprint::new();
    digest.write(history::jsonl::export(&history).as_bytes());
    digest.write(&faults);
    Ok(format!("{:016x}", digest.finish()))
}

/// Writes it beside the plan.
pub(crate) fn write(folder: &Folder) -> Result<(), RunError> {
    Ok(folder.write(FILE, format!("{}\n", of(folder)?).as_bytes())?)
}
