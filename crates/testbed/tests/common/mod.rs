//! Shared test helpers: a run with a temporary registry, and polling with a timeout.

#![allow(dead_code)] // each test binary uses a part of it

use std::path::PathBuf;

use testbed::{Guard, NodeSpec, Registry};

/// A registry and a run folder that vanish with the test.
pub struct Sandbox {
    pub dir: tempfile::TempDir,
    pub registry: Registry,
}

impl Sandbox {
    pub fn new() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let registry = Registry::at(&dir.path().join("registry")).expect("a registry");
        Sandbox { dir, registry }
    }

    pub fn register(&self, run: &str) -> Guard {
        self.registry.register(run, self.dir.path()).expect("a run of its own")
    }

    pub fn state_file(&self, run: &str) -> PathBuf {
        self.dir.path().join("registry").join(format!("{run}.json"))
    }

    /// A node that runs this shell script.
    pub fn shell(&self, script: &str) -> NodeSpec {
        NodeSpec {
            program: "sh".into(),
            args: vec!["-c".to_string(), script.to_string()],
            env: Vec::new(),
            dir: self.dir.path().to_path_buf(),
            log: self.dir.path().join("node.log"),
        }
    }
}

/// A run id that no other test process uses.
pub fn run_id(name: &str) -> String {
    format!("{name}-{}", std::process::id())
}

/// Processes that carry the run's tag and execute.
pub fn tagged(run: &str) -> Vec<u32> {
    testkit::tagged_processes(run).into_iter().filter(|pid| is_alive(*pid)).collect()
}

pub fn is_alive(pid: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit_once(") ").is_some_and(|(_, rest)| !rest.starts_with(['Z', 'X']))
}
