//! The folders in which services and test commands report to the Antithesis SDKs: assertions, and
//! `setup_complete`. Their lines are copied to where the oracle reads assertions.
//!
//! A container can write anything there, and an SDK truncates its file at each start.

use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use sut::Site;

use super::lanes::TestCommand;
use crate::run_folder::assertion_files::{ASSERTION_FOLDER, ASSERTION_VARIABLE, CPP_SDK_MODE, MISSING_ASSERTIONS};
use crate::run_folder::folder::Folder;

pub(super) const FOLDER: &str = "sdk";
/// The file of the SDKs, and the one that the fallback SDK names for scripts.
const FILES: [&str; 2] = ["local.jsonl", "sdk.jsonl"];
const MAX_LINE_BYTES: u64 = 1 << 20;
/// A larger file is not read.
const MAX_FILE_BYTES: u64 = 64 << 20;

/// What a service needs, so that its programs can report to the SDKs.
#[derive(Clone, Debug)]
pub struct SdkMount {
    /// A folder of this machine, which is mounted at [`TARGET`](Self::TARGET).
    pub source: PathBuf,
    /// The environment variables.
    pub env: Vec<(String, String)>,
}

impl SdkMount {
    /// Where a service sees its folder.
    pub const TARGET: &str = "/.assize";

    /// Creates the folder of a service.
    ///
    /// # Errors
    /// If the run folder cannot be written.
    pub fn create(folder: &Folder, service: &str) -> io::Result<SdkMount> {
        let source = std::path::absolute(folder.file(FOLDER).join(service))?;
        create_files(&source, folder)?;
        Ok(SdkMount { source, env: variables(Path::new(SdkMount::TARGET)) })
    }
}

/// Follows the files of one folder.
pub(super) struct SdkOutput {
    folder: PathBuf,
    /// The service or command, for the report.
    label: String,
    /// For each file, the last line that was copied and its offset.
    last_lines: [(u64, Vec<u8>); 2],
    /// Its programs do not end before the run.
    is_service: bool,
    pub has_completed_setup: bool,
}

impl SdkOutput {
    fn new(folder: PathBuf, label: String) -> SdkOutput {
        SdkOutput { folder, label, last_lines: Default::default(), is_service: false, has_completed_setup: false }
    }

    /// Those of all services that have an [`SdkMount`].
    pub fn of_services(folder: &Folder) -> Vec<SdkOutput> {
        let entries = fs::read_dir(folder.file(FOLDER)).into_iter().flatten().flatten();
        entries
            .map(|entry| SdkOutput {
                is_service: true,
                ..SdkOutput::new(entry.path(), entry.file_name().to_string_lossy().into())
            })
            .collect()
    }

    /// A new folder for one run of a command, and its path as the command sees it.
    pub fn for_command(
        folder: &Folder,
        site: &Site,
        command: &TestCommand,
        number: u64,
    ) -> io::Result<(SdkOutput, PathBuf)> {
        let name = format!(".{number}");
        let path = Path::new(FOLDER).join(command.service.as_deref().unwrap_or_default()).join(&name);
        create_files(&folder.path().join(&path), folder)?;
        let seen_as =
            if command.service.is_some() { Path::new(SdkMount::TARGET).join(name) } else { site.folder.join(&path) };
        Ok((SdkOutput::new(folder.path().join(path), command.file_name()), std::path::absolute(seen_as)?))
    }

    /// Copies the new lines.
    pub fn collect(&mut self, run: &Folder) -> io::Result<()> {
        let mut lines = Vec::new();
        for (name, last_line) in FILES.iter().zip(&mut self.last_lines) {
            // The service may have removed or replaced it.
            let Ok((file, metadata)) = open_file(&self.folder, name) else { continue };
            let missing = match metadata.permissions().mode() & 0o777 {
                _ if metadata.len() > MAX_FILE_BYTES => {
                    format!("{} has written more than 64 MiB of assertions", self.label)
                }
                CPP_SDK_MODE if self.is_service => {
                    format!("the C++ SDK in {} does not flush its assertions", self.label)
                }
                _ => String::new(),
            };
            if !missing.is_empty() && !run.file(MISSING_ASSERTIONS).exists() {
                run.write(MISSING_ASSERTIONS, missing.as_bytes())?;
            }
            if metadata.len() <= MAX_FILE_BYTES {
                read_new_lines(file, last_line, &mut lines)?;
            }
        }
        if lines.is_empty() {
            return Ok(());
        }
        let is_setup = |line: &[u8]| {
            serde_json::from_slice::<serde_json::Value>(line)
                .is_ok_and(|it| it["antithesis_setup"]["status"] == "complete")
        };
        self.has_completed_setup = self.has_completed_setup || lines.split(|byte| *byte == b'\n').any(is_setup);
        fs::create_dir_all(run.file(ASSERTION_FOLDER))?;
        let copy = run.file(ASSERTION_FOLDER).join(format!("{}.0.jsonl", self.label));
        File::options().create(true).append(true).mode(0o600).open(copy)?.write_all(&lines)
    }

    /// Opens another file that a program has left in the folder.
    pub fn open(&self, name: &str) -> io::Result<File> {
        Ok(open_file(&self.folder, name)?.0)
    }

    /// Puts a script into the folder, which any user of a container may run.
    pub fn add_script(&self, name: &str, text: &str) -> io::Result<()> {
        create_file(&open_folder(&self.folder)?, name, 0o755)?.write_all(text.as_bytes())
    }

    pub fn remove(self) {
        let _ = fs::remove_dir_all(self.folder);
    }
}

/// Any user of a container may write them, and no other user of this machine can reach them. No
/// link that a service has made is followed.
fn create_files(folder: &Path, run: &Folder) -> io::Result<()> {
    fs::create_dir_all(run.file(FOLDER))?;
    fs::set_permissions(run.file(FOLDER), Permissions::from_mode(0o700))?;
    fs::create_dir(folder)?;
    let opened = open_folder(folder)?;
    for name in FILES {
        create_file(&opened, name, 0o666)?;
    }
    opened.set_permissions(Permissions::from_mode(0o777))
}

fn create_file(folder: &File, name: &str, mode: u32) -> io::Result<File> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::openat(folder, name, flags, Mode::empty())?);
    file.set_permissions(Permissions::from_mode(mode))?;
    Ok(file)
}

fn open_folder(folder: &Path) -> io::Result<File> {
    Ok(rustix::fs::open(folder, OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?.into())
}

/// The environment variables that name a folder to the SDKs.
pub(super) fn variables(folder: &Path) -> Vec<(String, String)> {
    let paths = [(ASSERTION_VARIABLE, folder.join(FILES[0])), ("ANTITHESIS_OUTPUT_DIR", folder.into())];
    paths.map(|(name, path)| (name.into(), path.display().to_string())).into()
}

/// Opens a regular file.
fn open_file(folder: &Path, name: &str) -> io::Result<(File, fs::Metadata)> {
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::openat(open_folder(folder)?, name, flags, Mode::empty())?);
    let metadata = file.metadata()?;
    if metadata.is_file() { Ok((file, metadata)) } else { Err(io::ErrorKind::InvalidInput.into()) }
}

/// Appends the whole lines after `last_line`, or all if that is gone.
fn read_new_lines(mut file: File, last_line: &mut (u64, Vec<u8>), lines: &mut Vec<u8>) -> io::Result<()> {
    let mut found = vec![0; last_line.1.len()];
    let is_unchanged = file.read_exact_at(&mut found, last_line.0).is_ok() && found == last_line.1;
    let mut offset = file.seek(SeekFrom::Start(if is_unchanged { last_line.0 + found.len() as u64 } else { 0 }))?;
    let mut reader = BufReader::new(file.take(MAX_FILE_BYTES));
    loop {
        let mut line = Vec::new();
        let length = reader.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line)? as u64;
        if !line.ends_with(b"\n") && length < MAX_LINE_BYTES {
            return Ok(());
        }
        lines.extend_from_slice(&line);
        *last_line = (offset, line);
        offset += length;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_whole_line_is_read_once_also_after_a_truncation() {
        let folder = tempfile::tempdir().unwrap();
        let mut last_line = Default::default();
        for (content, new) in
            [("a\nb", "a\n"), ("a\nb\n", "b\n"), ("a\nb\n", ""), ("cc\ndd\n", "cc\ndd\n"), ("e\n", "e\n")]
        {
            let mut lines = Vec::new();
            fs::write(folder.path().join("file"), content).unwrap();
            read_new_lines(open_file(folder.path(), "file").unwrap().0, &mut last_line, &mut lines).unwrap();
            assert_eq!(lines, new.as_bytes());
        }
        std::os::unix::fs::symlink("file", folder.path().join("link")).unwrap();
        assert!(open_file(folder.path(), "link").is_err());
    }
}
