//! `assize check RUN --same-as OTHER`: compares the checkpoints of two runs in virtual time, and
//! prints where they first diverge.

use std::path::Path;

use run::{Folder, RunError};
use virtual_backend::checkpoints::RunDifference;

use crate::exit::{CliResult, Exit};

/// Compares two run folders. Ends as `cmp` does: 0 the same, 1 not.
pub fn command(run: &Path, other: &Path, json: bool) -> CliResult {
    let open = |path: &Path| Folder::open(path).map_err(RunError::from);
    let found = RunDifference::between(&open(run)?, &open(other)?)?;
    match serde_json::to_string(&found) {
        Ok(line) if json => println!("{line}"),
        _ => println!("{found}"),
    }
    Ok(if found.same { Exit::Success } else { Exit::Invalid })
}
