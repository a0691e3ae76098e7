//! Keeps runs from the other users of the machine, and out of Git.
//!
//! The folder of each run, search or suite is closed to others, because the runs folder may be the
//! user's own, such as `--runs .`, whose mode is not ours to change.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use base::io_error::at;

/// The mode of a folder that only its owner can enter.
pub(super) const PRIVATE_MODE: u32 = 0o700;
/// Others cannot list a runs folder, but a node that runs as another user can pass through it.
const RUNS_MODE: u32 = 0o711;
const OTHERS_MAY_PASS: u32 = 0o001;

const IGNORE_FILE: &str = ".gitignore";
const IGNORE_ALL: &str = "# Created by assize. Runs can hold secrets, so Git ignores this folder.\n*\n";

/// Creates a runs folder that Git ignores and that other users cannot list. A folder that exists
/// stays as it is. Others can open a file directly inside it by its name, so give such a file the mode 0600.
///
/// # Errors
/// If it cannot be created; the error names it.
pub fn create_runs_folder(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    let create = || {
        // If the parent is a file, the next error says so more clearly.
        path.parent().filter(|parent| !parent.exists()).map_or(Ok(()), fs::create_dir_all)?;
        match DirBuilder::new().mode(RUNS_MODE).create(path) {
            Ok(()) => fs::write(path.join(IGNORE_FILE), IGNORE_ALL),
            // Another run has created it meanwhile.
            Err(_) if path.is_dir() => Ok(()),
            Err(error) => Err(error),
        }
    };
    create().map_err(|error| at(path, error))
}

/// Creates a runs folder, and another one in it for runs of one kind, such as `try`. Returns the latter.
///
/// # Errors
/// As [`create_runs_folder`].
pub fn create_runs_subfolder(runs: &Path, name: &str) -> io::Result<PathBuf> {
    let subfolder = runs.join(name);
    create_runs_folder(runs)?;
    create_runs_folder(&subfolder)?;
    Ok(subfolder)
}

/// Creates a folder in a runs folder that only this user can enter. If the runs folder does not
/// ignore itself in Git, the new folder does.
///
/// # Errors
/// If it exists, or cannot be created.
pub fn create_private_folder(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(PRIVATE_MODE).create(path)?;
    if path.parent().is_some_and(ignores_itself) { Ok(()) } else { fs::write(path.join(IGNORE_FILE), IGNORE_ALL) }
}

/// A run folder and those around it that assize has closed to other users, such as that of its search.
pub fn private_ancestors(run: &Path) -> impl Iterator<Item = &Path> {
    let is_ours = |folder: &&Path| ignores_itself(folder) || folder.parent().is_some_and(ignores_itself);
    let is_closed = |folder: &&Path| folder.metadata().is_ok_and(|folder| folder.mode() & OTHERS_MAY_PASS == 0);
    run.ancestors().filter(is_ours).filter(is_closed)
}

fn ignores_itself(folder: &Path) -> bool {
    fs::read_to_string(folder.join(IGNORE_FILE)).is_ok_and(|text| text == IGNORE_ALL)
}
