//! A process group that cannot outlive its owner.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

/// Kills its group when its input ends. An interrupt is meant for the other members.
const WATCHER: &str = "trap '' INT; read -r _; kill -KILL 0";

/// Its processes are killed when this value is dropped, and also after a `kill -9` of this program.
#[derive(Debug)]
pub struct ProcessGroup {
    watcher: Child,
}

impl ProcessGroup {
    /// A group that has only its watcher.
    ///
    /// # Errors
    /// If no shell can be started.
    pub fn new() -> io::Result<ProcessGroup> {
        let watcher = Command::new("/bin/sh").args(["-c", WATCHER]).stdin(Stdio::piped()).process_group(0).spawn()?;
        Ok(ProcessGroup { watcher })
    }

    /// The argument for [`CommandExt::process_group`].
    pub fn id(&self) -> i32 {
        self.watcher.id().cast_signed()
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        // This closes its input first.
        let _ = self.watcher.wait();
    }
}
