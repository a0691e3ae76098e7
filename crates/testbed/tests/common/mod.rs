//! Shared test helpers: a run with a temporary registry, and a victim process that stands for assize.

#![allow(dead_code)] // each test binary uses a part of it

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use testbed::{Guard, Loopback, LoopbackOptions, NodeSpec, PortSpec, Registry, Testbed};
use testkit::KillOnDrop;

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

/// A loopback testbed without relays, laid out for so many nodes.
pub fn testbed(guard: &Guard, nodes: usize) -> Loopback {
    let mut bed = Loopback::new(guard, LoopbackOptions::default()).expect("a testbed");
    bed.layout(nodes, &[PortSpec::client("client")]).expect("a layout");
    bed
}

/// A new run with such a testbed.
pub fn start_run(name: &str, nodes: usize) -> (Sandbox, Guard, Loopback) {
    let stage = Sandbox::new();
    let guard = stage.register(&run_id(name));
    let bed = testbed(&guard, nodes);
    (stage, guard, bed)
}

pub const REGISTRY: &str = "TESTBED_VICTIM_REGISTRY";
pub const RUN: &str = "TESTBED_VICTIM_RUN";

/// This test binary in the role of assize: it runs only its test `victim_bench`.
pub fn victim_command(stage: &Sandbox, run: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", "victim_bench", "--nocapture", "--test-threads=1"]);
    command.env(REGISTRY, stage.dir.path().join("registry")).env(RUN, run).stdout(Stdio::piped());
    command
}

/// Starts a victim, and waits until its node runs.
pub fn start_victim(command: &mut Command) -> KillOnDrop {
    let mut child = command.spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
    assert!(lines.any(|line| line.contains("victim ready")), "the bench came up");
    KillOnDrop(child)
}
