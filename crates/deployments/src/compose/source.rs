//! Loads Compose files. Compose itself merges and interpolates them (`config`), so anchors,
//! `extends`, `include`, `.env` and `env_file` mean what they mean to it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::compose::program::ComposeProgram;
use crate::compose::project::ComposeProject;

/// The files that `docker compose up` finds by itself.
const DEFAULT_FILES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
/// It adds the first of these that exists, whichever of those it has found.
const OVERRIDE_FILES: [&str; 4] =
    ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

/// A file, and the override file that `docker compose up` would read with it.
pub(crate) fn with_override(file: PathBuf) -> Vec<PathBuf> {
    let is_default = DEFAULT_FILES.iter().any(|name| file.ends_with(name));
    let found = OVERRIDE_FILES.iter().map(|name| file.with_file_name(name)).find(|path| is_default && path.is_file());
    std::iter::once(file).chain(found).collect()
}

/// Compose files, and how to read them.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct ComposeSource {
    /// The program that reads and starts them.
    pub program: ComposeProgram,
    /// Absolute paths. Later files override earlier ones.
    pub files: Vec<PathBuf>,
    /// Variables for interpolation, on top of the environment.
    pub env: BTreeMap<String, String>,
    pub(crate) profiles: Vec<String>,
    /// Services that are not started.
    pub(crate) skip: Vec<String>,
}

impl ComposeSource {
    /// The base folder for relative paths in the files.
    pub fn folder(&self) -> &Path {
        self.files.first().and_then(|file| file.parent()).unwrap_or(Path::new("/"))
    }

    /// Runs `config`, which needs no engine, and registers the project's secrets for redaction.
    pub(crate) fn load(self) -> Result<ComposeProject, String> {
        let read = |file: &PathBuf| fs::read(file).map_err(|error| base::io_error::at(file, error).to_string());
        let file_contents = self.files.iter().map(read).collect::<Result<Vec<_>, _>>()?.concat();
        let name = self.program.name();
        let mut command = self.program.command();
        command.args(self.files.iter().flat_map(|file| ["--file".as_ref(), file.as_os_str()]));
        command.args(self.profiles.iter().map(|profile| format!("--profile={profile}")));
        command.arg("config").envs(&self.env).current_dir(self.folder());
        let printed = sut::memo::try_remember((format!("{command:?}"), &file_contents), || output(&mut command));
        let (has_succeeded, [stdout, stderr]) = printed.map_err(|error| format!("`{name}` does not start: {error}"))?;
        let config = crate::compose::yaml::parse(&stdout);
        let written = String::from_utf8_lossy(&file_contents);
        crate::compose::secrets::register(&self, &written, config.as_ref().unwrap_or(&Value::Null), &stderr);
        if !has_succeeded {
            return Err(format!("`{name} config` refuses it: {}", stderr.trim()));
        }
        let config = config.map_err(|error| format!("what `{name} config` prints cannot be read: {error}"))?;
        let mut project = ComposeProject::from_config(self, &config)?;
        project.warnings = stderr.lines().filter_map(unset_variable).collect();
        Ok(project)
    }
}

/// Whether a command succeeds, and its standard output and error.
fn output(command: &mut Command) -> std::io::Result<(bool, [String; 2])> {
    let Output { status, stdout, stderr } = command.output()?;
    Ok((status.success(), [stdout, stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned())))
}

/// Rewords Compose's warning that a variable is not set.
fn unset_variable(line: &str) -> Option<String> {
    let name = line.split_once(" variable is not set")?.0.rsplit(' ').next()?.trim_matches(['"', '\\']);
    Some(format!("the Compose file uses the variable `{name}`, which is not set"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_with_a_default_name_gets_the_override_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        assert_eq!(with_override(path("compose.yaml")), [path("compose.yaml")]);
        fs::write(path("compose.override.yml"), "").unwrap();
        assert_eq!(with_override(path("compose.yaml")), [path("compose.yaml"), path("compose.override.yml")]);
        assert_eq!(with_override(path("test.yaml")), [path("test.yaml")]);
    }
}
