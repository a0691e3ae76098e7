//! Files with recorded passwords. They lie in a folder below the runs folder that Git ignores and only the user can
//! enter. It is hidden, so CI services leave it out when they upload the runs.

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use runner::folder::{create_private_folder, create_runs_folder};
use terminal::exit::{CliResult, unwritable};

const FOLDER: &str = ".secrets";

/// A file that is removed when this is dropped, unless it is kept or was there before.
pub struct SecretFile {
    path: PathBuf,
    is_temporary: bool,
}

impl SecretFile {
    /// A file of this name with another text stays, because a plan may use it.
    pub fn write(runs: &Path, name: &str, text: &str) -> CliResult<SecretFile> {
        let has_text = |path: &PathBuf| fs::read(path).is_ok_and(|bytes| bytes == text.as_bytes());
        let path = paths(runs, name)?.find(|path| is_free(path) || has_text(path)).expect("numbers never run out");
        if !is_free(&path) {
            return Ok(SecretFile { path, is_temporary: false });
        }
        let created = File::options().write(true).create_new(true).mode(0o600).open(&path);
        let mut out = created.map_err(|error| unwritable(&path, error))?;
        let file = SecretFile { path, is_temporary: true };
        out.write_all(text.as_bytes()).map_err(|error| unwritable(&file.path, error))?;
        Ok(file)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn keep(mut self) {
        self.is_temporary = false;
    }
}

impl Drop for SecretFile {
    fn drop(&mut self) {
        if self.is_temporary {
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// The path for a new file like `visit.har`, or `visit-2.har` if that exists.
pub fn free_path(runs: &Path, name: &str) -> CliResult<PathBuf> {
    Ok(paths(runs, name)?.find(|path| is_free(path)).expect("numbers never run out"))
}

/// Creates the folder.
fn paths(runs: &Path, name: &str) -> CliResult<impl Iterator<Item = PathBuf>> {
    let folder = runs.join(FOLDER);
    match create_runs_folder(runs).and_then(|()| create_private_folder(&folder)) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(unwritable(&folder, error)),
        _ => {}
    }
    let (stem, ending) = name.split_at(name.find('.').unwrap_or(name.len()));
    let numbered = (2..).map(move |number| format!("{stem}-{number}{ending}"));
    Ok(std::iter::once(name.to_string()).chain(numbered).map(move |name| folder.join(name)))
}

fn is_free(path: &Path) -> bool {
    path.symlink_metadata().is_err()
}
