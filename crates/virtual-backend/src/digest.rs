//! The digest of a virtual run: one hash of its history, its `texts` and its faults. Two runs with
//! the same digest looked the same to their clients.

use std::hash::Hasher;

use base::Fingerprint;
use runner::RunPlan;
use runner::folder::Folder;
use sut::RunError;

mod texts;

/// The name of the file in the run folder.
pub const FILE: &str = "digest";
/// The hash of the texts, not all of which are stored. Runs of earlier releases lack it.
const TEXTS_FILE: &str = "digest-of-texts";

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
    if let Ok(texts) = std::fs::read(folder.file(TEXTS_FILE)) {
        digest.write(&texts);
    }
    Ok(format!("{:016x}", digest.finish()))
}

/// Writes the digest into the run folder.
pub(crate) fn write(plan: &RunPlan, received: Fingerprint, folder: &Folder) -> Result<(), RunError> {
    folder.write(TEXTS_FILE, format!("{:016x}\n", texts::hash(plan, received, folder)?).as_bytes())?;
    Ok(folder.write(FILE, format!("{}\n", compute(folder)?).as_bytes())?)
}
