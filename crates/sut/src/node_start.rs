//! How a backend starts one node: its one-time setup, and its programs.

use std::path::{Path, PathBuf};

/// How to start a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeSpec {
    /// A path, or a name that is looked up in `PATH`.
    pub program: PathBuf,
    /// Its arguments.
    pub args: Vec<String>,
    /// Set on top of assize's own environment.
    pub env: Vec<(String, String)>,
    /// Where it runs; must exist.
    pub dir: PathBuf,
    /// Receives standard output and error, appended across restarts.
    pub log: PathBuf,
}

impl NodeSpec {
    /// A program that runs in the current folder and logs into the node's folder.
    pub fn new(program: PathBuf, args: Vec<String>, node_folder: &Path) -> NodeSpec {
        let dir = std::env::current_dir().unwrap_or_else(|_| node_folder.to_path_buf());
        NodeSpec { program, args, env: Vec::new(), dir, log: node_folder.join("log") }
    }
}

/// The preparation of an empty data folder: before a node's first start, and after its disk was
/// wiped.
#[derive(Clone, Debug, Default)]
pub struct NodeSetup {
    /// The files to write, by their paths below the data folder.
    pub files: Vec<(PathBuf, String)>,
    /// A program that then runs on the node and must exit with 0.
    pub command: Option<NodeSpec>,
}

/// One of the programs that run side by side on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeProgram {
    /// Its name in messages; `None` for the only program of a node.
    pub name: Option<String>,
    /// How to start it.
    pub spec: NodeSpec,
}

impl NodeProgram {
    /// The only program of a node.
    pub fn only(spec: NodeSpec) -> NodeProgram {
        NodeProgram { name: None, spec }
    }

    /// One of several programs. All but the first should log into `logs/NAME.log` in the node's
    /// folder.
    pub fn named(name: &str, spec: NodeSpec) -> NodeProgram {
        NodeProgram { name: Some(name.to_string()), spec }
    }
}

/// The context of one start or restart of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StartContext {
    /// Whether the node has been started before in this run.
    pub is_restart: bool,
    /// Whether the node has lost its disk at some time in this run.
    pub was_wiped: bool,
    /// The binary that replaces `system.bin` since an upgrade.
    pub bin: Option<String>,
}
