//! The job from which an agent builds its clients. It travels over the connection only, so it may
//! hold secrets.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsRawFd as _;
use std::path::PathBuf;

use rustix::fs::{MemfdFlags, memfd_create};

/// A description of a load, such as a plan or a command line, and the files that it names.
#[derive(Clone, Debug)]
pub struct Job {
    /// Free-form JSON; only the job's creator and the agent's `build` function know its shape.
    pub description: serde_json::Value,
    /// The contents of the files.
    pub files: Vec<Vec<u8>>,
}

impl Job {
    /// A description with its files.
    pub fn new(description: serde_json::Value, files: Vec<Vec<u8>>) -> Job {
        Job { description, files }
    }
}

/// An in-memory file (memfd) with a path. It is deleted on drop.
#[derive(Debug)]
pub struct MemoryFile(File);

impl MemoryFile {
    /// A file with these bytes.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub fn new(bytes: &[u8]) -> io::Result<MemoryFile> {
        let mut file = File::from(memfd_create("assize", MemfdFlags::CLOEXEC)?);
        file.write_all(bytes)?;
        Ok(MemoryFile(file))
    }

    /// The path by which this user's processes can open it.
    pub fn path(&self) -> PathBuf {
        format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd()).into()
    }
}
