//! The file for the plan of a recording's load. It replaces only a plan of ours that nobody has edited.

use std::path::{Path, PathBuf};

use base::Fingerprint;
use terminal::exit::{CliResult, unwritable};

/// It lies in the current folder, so that paths stay as they were typed.
pub(super) struct PlanFile {
    stem: String,
    /// The file that the plan extends.
    base: Option<PathBuf>,
}

impl PlanFile {
    pub fn new(stem: &str, base: &str) -> PlanFile {
        PlanFile { stem: stem.into(), base: Path::new(base).canonicalize().ok() }
    }

    /// `visit-load.toml`, or with a number if that file is the user's.
    pub fn free_name(&self) -> String {
        let numbered = (2..).map(|number| format!("{}-{number}.toml", self.stem));
        let mut names = std::iter::once(format!("{}.toml", self.stem)).chain(numbered);
        names.find(|name| self.may_write(Path::new(name))).expect("numbers never run out")
    }

    /// Returns the name. It is chosen only now, because the user may have edited a file during the search.
    pub fn write(&self, plan: &str) -> CliResult<String> {
        let name = self.free_name();
        let text = format!("{}\n{plan}", first_line(plan));
        std::fs::write(&name, text).map_err(|error| unwritable(Path::new(&name), error))?;
        Ok(name)
    }

    fn may_write(&self, file: &Path) -> bool {
        let Ok(metadata) = file.symlink_metadata() else { return true };
        if !metadata.is_file() || file.canonicalize().ok() == self.base {
            return false;
        }
        let text = std::fs::read_to_string(file).unwrap_or_default();
        text.split_once('\n').is_some_and(|(first, plan)| first == first_line(plan))
    }
}

fn first_line(plan: &str) -> String {
    let checksum = Fingerprint::of(&plan);
    format!("# Written by `assize capacity`, which replaces this file until you edit it. Checksum: {checksum:016x}")
}
