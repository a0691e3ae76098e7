//! The copy of the nodes' files to which a reset returns.

use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use base::NodeId;
use testbed::sandbox::file_copy::{FileCopier, is_folder, sorted_names};

/// In the folder of a node that is no container: `{dir}`, `/tmp` and `/dev/shm`.
pub(crate) const NODE_FOLDERS: [&str; 3] = ["data", ".tmp", ".shm"];

/// A folder in the run folder, which is removed when this is dropped.
pub(crate) struct ResetData {
    pub folder: PathBuf,
}

impl ResetData {
    pub fn create(run_folder: &Path) -> io::Result<ResetData> {
        let folder = run_folder.join("nodes/.reset");
        // The files may have secrets.
        fs::DirBuilder::new().mode(0o700).create(&folder)?;
        Ok(ResetData { folder })
    }

    pub fn save_node(&self, node: NodeId, node_folder: &Path) -> io::Result<()> {
        let copy = self.copy_of(node);
        fs::create_dir(&copy)?;
        let mut names = NODE_FOLDERS.into_iter().filter(|name| is_folder(&node_folder.join(name)));
        names.try_for_each(|name| FileCopier::default().copy_missing(&node_folder.join(name), &copy.join(name)))
    }

    pub fn restore_node(&self, node: NodeId, node_folder: &Path) -> io::Result<()> {
        // The folders themselves stay, because one is a mount point.
        for folder in NODE_FOLDERS.map(|name| node_folder.join(name)).iter().filter(|folder| is_folder(folder)) {
            for path in sorted_names(folder).iter().map(|name| folder.join(name)) {
                if is_folder(&path) { fs::remove_dir_all(&path) } else { fs::remove_file(&path) }?;
            }
        }
        FileCopier::default().copy_missing(&self.copy_of(node), node_folder)
    }

    fn copy_of(&self, node: NodeId) -> PathBuf {
        self.folder.join(node.index().to_string())
    }
}

impl Drop for ResetData {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}
