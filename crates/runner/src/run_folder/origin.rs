//! `origin.json`: where a run was started, so that another checkout can put its own paths into the plan.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::folder::Folder;

const FILE: &str = "origin.json";

#[derive(Serialize, Deserialize)]
struct RunOrigin {
    working_folder: String,
}

pub(crate) fn write(folder: &Folder) -> io::Result<()> {
    let Ok(current) = std::env::current_dir() else { return Ok(()) };
    folder.write_json(FILE, &RunOrigin { working_folder: current.display().to_string() })
}

/// The working folder of the run that has stored this plan. Runs of older versions do not say.
pub(crate) fn working_folder(plan: &Path) -> Option<PathBuf> {
    let origin: RunOrigin = serde_json::from_slice(&std::fs::read(plan.with_file_name(FILE)).ok()?).ok()?;
    Some(origin.working_folder.into())
}
