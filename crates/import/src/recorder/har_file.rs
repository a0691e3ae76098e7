//! A HAR file that only its owner can read, and that is valid at every moment.
//!
//! `kill -9` or a full disk can cut a write short. So there are two copies, and only the hidden one
//! is written to. An entry goes into that, the copies swap names, and the entry goes into the other.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, RenameFlags, renameat_with};
use serde_json::json;

const START: &str = "{\"log\":{";
/// Follows `START` until the recording has ended in order. A full disk would leave no room to add it later.
const CUT_SHORT: &str = "\"_cutShort\":true,";
const END: &str = "\n]}}\n";

pub(crate) struct HarFile {
    path: PathBuf,
    hidden_path: PathBuf,
    /// `None` before the first entry.
    visible: Option<File>,
    hidden: File,
    /// Where `END` begins.
    offset: usize,
}

impl HarFile {
    pub fn create(path: &Path) -> io::Result<HarFile> {
        let path = std::path::absolute(path)?;
        if path.symlink_metadata().is_ok() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        // With the same ending, `*.har` in `.gitignore` also covers a copy that `kill -9` has left.
        let mut hidden_name = OsString::from(".part.");
        hidden_name.push(path.file_name().unwrap_or_default());
        let hidden_path = path.with_file_name(hidden_name);
        let hidden = create_private(&hidden_path)?;
        Ok(HarFile { path, hidden_path, visible: None, hidden, offset: 0 })
    }

    /// The size that the file would have with this entry.
    pub fn size_with(&self, entry: &str) -> usize {
        self.offset + self.text_before_entry().len() + entry.len() + END.len()
    }

    /// After an error, the file is valid but must not be appended to.
    pub fn append(&mut self, entry: &str) -> io::Result<()> {
        let text = self.text_before_entry() + entry + END;
        self.hidden.write_all_at(text.as_bytes(), self.offset as u64)?;
        self.swap_copies()?;
        self.hidden.write_all_at(text.as_bytes(), self.offset as u64)?;
        self.offset += text.len() - END.len();
        Ok(())
    }

    /// Marks the file as complete.
    pub fn finish(self) -> io::Result<()> {
        let Some(visible) = &self.visible else { return Ok(()) };
        let spaces = [b' '; CUT_SHORT.len()];
        [visible, &self.hidden].iter().try_for_each(|copy| copy.write_all_at(&spaces, START.len() as u64))
    }

    fn text_before_entry(&self) -> String {
        if self.offset > 0 {
            return ",\n".into();
        }
        let creator = json!({ "name": "assize", "version": base::release::description() });
        format!("{START}{CUT_SHORT}\"version\":\"1.2\",\"creator\":{creator},\"entries\":[\n")
    }

    fn swap_copies(&mut self) -> io::Result<()> {
        if let Some(visible) = &mut self.visible {
            // Some file systems cannot swap, such as NFS. Both copies still get every entry.
            let _ = renameat_with(CWD, &self.hidden_path, CWD, &self.path, RenameFlags::EXCHANGE);
            std::mem::swap(visible, &mut self.hidden);
        } else {
            fs::rename(&self.hidden_path, &self.path)?;
            let second = create_private(&self.hidden_path)?;
            self.visible = Some(std::mem::replace(&mut self.hidden, second));
        }
        Ok(())
    }
}

impl Drop for HarFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.hidden_path);
    }
}

/// Always a new file: others may have an old one open.
fn create_private(path: &Path) -> io::Result<File> {
    if File::open(path).is_ok_and(|old| matches!(old.try_lock(), Err(fs::TryLockError::WouldBlock))) {
        return Err(io::Error::other("another run is recording into it"));
    }
    let _ = fs::remove_file(path);
    let file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    let _ = file.try_lock();
    Ok(file)
}
