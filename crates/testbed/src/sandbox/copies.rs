//! The private copies of the user's folders. All programs of a run share them.
//!
//! They are mounted below the run folder, in the caller's mount namespace. [`FolderCopy`] is one of them.

use std::path::{Path, PathBuf};
use std::{fs, io};

use base::io_error::at;

use super::folder_copy::FolderCopy;
use super::overlay::Syncs;
use super::rules::{CopyKind, SandboxRules};

/// In the run folder, during the run.
const SCRATCH: &str = "nodes/.project";

/// The copies of a run. Dropping them leaves only the files of the project that were created or changed.
pub struct PrivateCopies {
    copies: Vec<FolderCopy>,
    scratch: PathBuf,
}

impl PrivateCopies {
    /// Mounts the copies, with the changes that were [saved](PrivateCopies::save) in a folder.
    ///
    /// # Errors
    /// If the project cannot be copied.
    pub fn mount(rules: &SandboxRules, saved: Option<&Path>, syncs: Syncs) -> io::Result<PrivateCopies> {
        let mut mount_points = mount_points()?;
        // The kernel refuses no layer for the mounts that the run has made itself, such as the disks of containers.
        mount_points.retain(|point| !point.starts_with(rules.run_folder.join("nodes")));
        let mut all = PrivateCopies { copies: Vec::new(), scratch: rules.run_folder.join(SCRATCH) };
        for folder in &rules.copied {
            let mut copy = FolderCopy::new(folder, &all.scratch, &mount_points, syncs);
            match copy.mount_first(saved) {
                Ok(()) => all.copies.push(copy),
                Err(error) if folder.kind == CopyKind::Project => return Err(refusal(&at(&folder.path, error))),
                Err(error) => log::debug!("no copy can be made of {}", at(&folder.path, error)),
            }
        }
        Ok(all)
    }

    /// Drops all changes, except those that were saved in a folder. No program may be running.
    ///
    /// # Errors
    /// If a copy cannot be mounted again.
    pub fn begin_anew(&mut self, saved: Option<&Path>) -> io::Result<()> {
        self.copies.iter_mut().try_for_each(|copy| copy.mount(saved).map_err(|error| at(&copy.original, error)))
    }

    /// Keeps the changes so far in a folder. Returns the files of the project that they hide.
    ///
    /// # Errors
    /// If the folder cannot be written.
    pub fn save(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        Ok(self.copies.iter().map(|copy| copy.save(folder)).collect::<io::Result<Vec<_>>>()?.concat())
    }

    /// The copies, with those of the project first.
    pub fn iter(&self) -> impl Iterator<Item = &FolderCopy> {
        self.copies.iter()
    }
}

impl Drop for PrivateCopies {
    fn drop(&mut self) {
        self.copies.clear();
        let _ = fs::remove_dir_all(&self.scratch);
        // It is empty if no node has started.
        let _ = self.scratch.parent().map(fs::remove_dir);
    }
}

fn refusal(error: &io::Error) -> io::Error {
    io::Error::other(format!(
        "the nodes would change your files, because they cannot get a private copy of {error}; \
         that needs overlayfs, so put `--runs` and the project on a local file system such as ext4 or XFS"
    ))
}

fn mount_points() -> io::Result<Vec<PathBuf>> {
    const ESCAPES: [(&str, &str); 4] = [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")];
    let unescape = |point: &str| ESCAPES.iter().fold(point.to_string(), |text, (code, it)| text.replace(code, it));
    let table = fs::read("/proc/thread-self/mounts")?;
    Ok(String::from_utf8_lossy(&table).lines().filter_map(|it| Some(unescape(it.split(' ').nth(1)?).into())).collect())
}
