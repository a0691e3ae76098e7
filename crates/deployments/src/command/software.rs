//! The installed software that a plan needs: where it is, what is missing, and its version.

use std::path::{Path, PathBuf};

use plan::Table;
use sut::{DeploymentInfo, MissingDependency, Requirement, find_program, shell};

/// The settings `path`, `requires` and `version`.
pub(crate) struct Software {
    path: Vec<String>,
    requires: Vec<Requirement>,
    version: Option<String>,
}

impl Software {
    pub fn from_plan(system: &Table<'_>) -> Software {
        Software {
            path: system.get("path").unwrap_or_default(),
            requires: Requirement::from_plan(system, &["program", "file"]),
            version: system.unexpanded().get("version"),
        }
    }

    /// A command that puts the folders of `path` at the front of `PATH`, to go before another command.
    pub fn export_path(&self) -> String {
        let quoted = |folder: &PathBuf| format!("{}:", shell::quote_after("\"", &folder.to_string_lossy()));
        let folders: String = self.folders().iter().map(quoted).collect();
        if folders.is_empty() { folders } else { format!("export PATH=\"{folders}$PATH\"; ") }
    }

    pub fn missing(&self) -> Vec<MissingDependency> {
        let is_installed = |required: &Requirement| match required.kind {
            "program" => self.has_program(&required.name),
            _ => !matching_paths(&required.name).is_empty(),
        };
        Requirement::describe_missing(self.requires.iter().filter(|required| !is_installed(required)))
    }

    pub fn has_program(&self, name: &str) -> bool {
        find_program(name).is_some() || self.folders().iter().any(|folder| folder.join(name).is_file())
    }

    pub fn version(&self, bin: Option<&str>, info: &DeploymentInfo) -> Option<String> {
        let bin = bin.map(|bin| ("{bin}", bin.to_string()));
        let values = Vec::from_iter(bin.into_iter().chain(info.build_placeholder()));
        let command = self.export_path() + &shell::fill(self.version.as_ref()?, &values);
        Some(shell::printed_version(&command))
    }

    fn folders(&self) -> Vec<PathBuf> {
        self.path.iter().flat_map(|pattern| matching_paths(pattern)).collect()
    }
}

/// The existing paths that match a pattern with at most one `*` as a whole component. The highest
/// version comes first.
pub fn matching_paths(pattern: &str) -> Vec<PathBuf> {
    let Some((parent, rest)) = pattern.split_once("/*/") else {
        return Vec::from_iter(Some(PathBuf::from(pattern)).filter(|path| path.exists()));
    };
    let entries = std::fs::read_dir(parent).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    let numbers = |name: &str| -> Vec<u64> { name.split(|c: char| !c.is_ascii_digit()).flat_map(str::parse).collect() };
    names.sort_by_key(|name| std::cmp::Reverse((numbers(name), name.clone())));
    names.iter().map(|name| Path::new(parent).join(name).join(rest)).filter(|path| path.exists()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_version_comes_first() {
        let root = tempfile::tempdir().unwrap();
        for folder in ["9.6/bin", "15/bin", "16/lib"] {
            std::fs::create_dir_all(root.path().join(folder)).unwrap();
        }
        let found = matching_paths(&format!("{}/*/bin", root.path().display()));
        assert_eq!(found, [root.path().join("15/bin"), root.path().join("9.6/bin")]);
    }
}
