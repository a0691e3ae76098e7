//! Where a recording is written. Only a complete one takes the place of an earlier one, and that is kept.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use terminal::exit::{CliResult, unwritable};

use crate::secret_files::free_path;

pub(super) struct RecordingDestination<'a> {
    /// The file that the user has named.
    har: &'a Path,
    runs: &'a Path,
    /// The same, unless that exists.
    draft: PathBuf,
}

impl<'a> RecordingDestination<'a> {
    pub fn new(har: &'a Path, runs: &'a Path) -> CliResult<RecordingDestination<'a>> {
        let mut destination = RecordingDestination { har, runs, draft: har.into() };
        if har.exists() {
            if !har.is_file() || har.extension().is_none_or(|ending| ending != "har") {
                let error = io::Error::other("it exists, and only a file that ends in `.har` is replaced");
                return Err(unwritable(har, error));
            }
            destination.draft = destination.path_aside("incomplete")?;
        }
        Ok(destination)
    }

    /// The file to record into.
    pub fn draft(&self) -> &Path {
        &self.draft
    }

    /// Says what has become of the earlier recording, if there is one.
    pub fn finish(&self, is_complete: bool) -> CliResult<Option<String>> {
        if self.draft == self.har {
            return Ok(None);
        }
        if !is_complete {
            return Ok(Some(format!("{} stays as it was", self.har.display())));
        }
        let earlier = self.path_aside("replaced")?;
        fs::copy(self.har, &earlier).map_err(|error| unwritable(&earlier, error))?;
        self.replace().map_err(|error| unwritable(self.har, error))?;
        Ok(Some(format!("the earlier {} is now {}", self.har.display(), earlier.display())))
    }

    /// The runs folder may be on another file system, and a link must keep pointing to the recording.
    fn replace(&self) -> io::Result<()> {
        let target = self.har.canonicalize()?;
        let name = target.file_name().unwrap_or_default().to_string_lossy();
        let beside = target.with_file_name(format!(".part.{name}"));
        let _ = fs::remove_file(&beside);
        let moved = fs::copy(&self.draft, &beside).and_then(|_| fs::rename(&beside, &target));
        moved.inspect_err(|_| _ = fs::remove_file(&beside))?;
        fs::remove_file(&self.draft)
    }

    /// Like `runs/.secrets/visit.replaced.har`.
    fn path_aside(&self, state: &str) -> CliResult<PathBuf> {
        let stem = self.har.file_stem().unwrap_or_default().to_string_lossy();
        free_path(self.runs, &format!("{stem}.{state}.har"))
    }
}
