//! The setting `system.allow_paths`.

use std::path::{Path, PathBuf};

use plan::Table;
use plan::reference::{Field, field};
use plan::toml_text::list;

use crate::error::RunError;

/// The declaration of the setting, for each kind of system that has it.
pub const ALLOW_PATHS: Field = field(
    "allow_paths",
    "a list of paths",
    "none",
    "the files and folders of this machine that the nodes may change, and the Unix sockets that they may reach, \
     in spite of [the sandbox](testbeds.md#the-sandbox)",
);

/// The files, folders and Unix sockets outside the run that the nodes may use, as the plan writes them.
#[derive(Clone, Debug, Default)]
pub struct AllowedPaths(Vec<String>);

impl AllowedPaths {
    /// Reads the setting of `[system]`.
    pub fn from_plan(system: &Table<'_>) -> AllowedPaths {
        AllowedPaths(system.get("allow_paths").unwrap_or_default())
    }

    /// Whether no path is allowed.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The full paths, without symbolic links.
    ///
    /// # Errors
    /// If one does not exist.
    pub fn resolve(&self) -> Result<Vec<PathBuf>, RunError> {
        let resolve = |path: &String| {
            Path::new(path).canonicalize().map_err(|error| {
                let error = base::io_error::at(Path::new(path), error);
                RunError::Unavailable(format!("`system.allow_paths` names {error}; create it, or allow its folder"))
            })
        };
        self.0.iter().map(resolve).collect()
    }

    /// The setting that also allows this path. It is valid in a plan and after `--set`.
    pub fn setting_with(&self, path: &Path) -> String {
        let added = path.to_string_lossy();
        let entries = Vec::from_iter(self.0.iter().map(String::as_str).chain([&*added]));
        format!("system.allow_paths={}", list(&entries))
    }
}
