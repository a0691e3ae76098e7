//! The test fixture: setup and teardown commands, a data snapshot, and environment variables for
//! coverage. A plan can add these to any deployment.

use std::path::PathBuf;
use std::time::Duration;

/// A plan's test fixture. The default is empty.
#[derive(Clone, Debug, Default)]
pub struct Fixture {
    /// Templates of the commands that run once the system is ready.
    pub setup: Vec<String>,
    /// Templates of the commands that run before the nodes stop.
    pub teardown: Vec<String>,
    /// The Compose service in which those commands run; `None` beside the clients.
    pub service: Option<String>,
    /// The timeout of each setup or teardown command.
    pub timeout: Duration,
    /// Extra placeholders for these commands, as (name, path relative to the run folder).
    pub files: Vec<(String, PathBuf)>,
    /// The snapshot to restore. Each node copies `NODE/data` from it instead of running its setup.
    pub restore: Option<PathBuf>,
    /// Whether the backend has saved that snapshot, and restores it. The nodes then start as after a
    /// restart, and the cluster is formed already.
    pub is_saved_start: bool,
    /// Whether the run only makes such a snapshot.
    pub saves_start: bool,
    /// How many keys the clients write for `workload.preload`. A saved start has them already.
    pub preloaded_keys: u32,
    /// Environment variables for the nodes, as (name, path relative to the node's folder).
    pub path_variables: Vec<(String, PathBuf)>,
}
