//! What a plan adds to any deployment: commands before and after the load, a snapshot of its data,
//! and variables for coverage.

use std::path::PathBuf;
use std::time::Duration;

/// The additions. The default adds nothing.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Fixture {
    /// The templates of commands that run once the system serves.
    pub setup: Vec<String>,
    /// Those that run before the nodes stop.
    pub teardown: Vec<String>,
    /// How long each may take.
    pub timeout: Duration,
    /// Further placeholders of those commands, each for a path below the run folder.
    pub files: Vec<(String, PathBuf)>,
    /// The folder whose `NODE/data` replaces the setup of each node.
    pub restore: Option<PathBuf>,
    /// Variables of the nodes' programs, each for a path below the node's folder.
    pub path_variables: Vec<(String, PathBuf)>,
}
