//! The processes of test commands, and which of their threads can race.
//!
//! Most of a test command is a shell, a build tool, or one thread that sets things up. Holding those
//! would only cost time. So a thread counts only while it has a *peer*: another thread or process
//! of its command that runs the same executable.

use std::collections::{BTreeMap, BTreeSet};

use super::holds::HoldPoint;
use crate::data::ProgramId;
use crate::ids::Pid;
use crate::process::{Processes, Thread};

const BUILD_TOOLS: [&str; 20] = [
    "cargo",
    "cargo-nextest",
    "rustup",
    "rustc",
    "rustdoc",
    "rust-lld",
    "go",
    "compile",
    "link",
    "asm",
    "cgo",
    "vet",
    "make",
    "ninja",
    "cmake",
    "ctest",
    "lld",
    "mold",
    "javac",
    "timeout",
];

#[derive(Default)]
pub(crate) struct TestProcesses {
    programs: BTreeSet<ProgramId>,
    /// The file name of the executable of each process that is no build tool.
    executables: BTreeMap<Pid, String>,
    pub is_recording: bool,
    /// What threads with a peer have run.
    pub(super) reached: BTreeSet<HoldPoint>,
}

impl TestProcesses {
    pub fn add_program(&mut self, first: &Thread) {
        self.programs.insert(first.program);
        self.executed(first);
    }

    pub fn contains(&self, thread: &Thread) -> bool {
        self.programs.contains(&thread.program)
    }

    /// Whether it belongs to a test command, and to no build tool.
    pub fn is_tested(&self, thread: &Thread) -> bool {
        self.executables.contains_key(&thread.process)
    }

    pub fn executed(&mut self, thread: &Thread) {
        if self.contains(thread)
            && let Ok(path) = std::fs::read_link(format!("/proc/{}/exe", thread.tid))
            && let Some(name) = path.file_name().map(|name| name.to_string_lossy().into_owned())
            && !BUILD_TOOLS.contains(&name.as_str())
        {
            self.executables.insert(thread.process, name);
        }
    }

    pub(super) fn inherit(&mut self, child: Pid, parent: Pid) {
        if let Some(name) = self.executables.get(&parent) {
            self.executables.insert(child, name.clone());
        }
    }

    pub(super) fn forget(&mut self, process: Pid) {
        self.executables.remove(&process);
    }

    pub(super) fn executable(&self, thread: &Thread) -> Option<&str> {
        self.executables.get(&thread.process).map(String::as_str)
    }

    pub(super) fn peers(&self, thread: &Thread, processes: &Processes) -> usize {
        let Some(executable) = self.executable(thread) else { return 0 };
        let others = processes.live_threads_on(thread.node).filter(|other| other.id != thread.id);
        others.filter(|other| other.program == thread.program && self.executable(other) == Some(executable)).count()
    }
}
