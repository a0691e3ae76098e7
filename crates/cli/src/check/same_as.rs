//! `assize check RUN --same-as OTHER`: compares the checkpoints of two runs in virtual time, and
//! prints where they first diverge.

use std::path::Path;

use run::{Folder, RunError};
use terminal::exit::{CliResult, Exit};
use virtual_backend::checkpoints::RunDifference;

/// Compares two run folders. Exits like `cmp`: 0 if they are the same, 1 if not.
pub fn command(run: &Path, other: &Path, json: bool) -> CliResult {
    let open = |path: &Path| Folder::open(path).map_err(RunError::from);
    let run = open(run)?;
    let other = open(other)?;
    let difference = RunDifference::between(&run, &other)?;
    match serde_json::to_string(&difference) {
        Ok(line) if json => println!("{line}"),
        _ => println!("{difference}"),
    }
    crate::run::note_other_versions(&other, &run);
    Ok(if difference.same { Exit::Success } else { Exit::Invalid })
}
