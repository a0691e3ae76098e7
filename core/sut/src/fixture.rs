//! What a plan adds to any deployment: commands before and after the load, a snapshot of its data,
//! and variables for coverage.

use std::path::PathBuf;
use std::time::Duration;

use base::NodeId;

use crate::deployment::Site;
use crate::node_start::{NodeProgram, NodeSetup, NodeSpec, StartContext};
use crate::system::System;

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

impl System {
    /// How to prepare a node's empty data folder: as its deployment says, or from a snapshot.
    pub fn node_setup(&self, node: NodeId, site: &Site) -> NodeSetup {
        let mut setup = self.deployment.setup(node, site);
        if let Some(snapshot) = &self.fixture.restore {
            let folder = site.node_folder(node);
            let paths = [snapshot.join(node.to_string()).join("data/."), folder.join("data")];
            let arguments = ["-a".to_string()].into_iter().chain(paths.map(|path| path.display().to_string()));
            setup.command = Some(NodeSpec::new("/bin/cp".into(), arguments.collect(), &folder));
        }
        setup
    }

    /// The programs of a node, with the fixture's variables.
    pub fn node_programs(&self, node: NodeId, site: &Site, context: &StartContext) -> Vec<NodeProgram> {
        let mut programs = self.deployment.programs(node, site, context);
        for (name, path) in &self.fixture.path_variables {
            let value = site.node_folder(node).join(path).display().to_string();
            programs.iter_mut().for_each(|program| program.spec.env.push((name.clone(), value.clone())));
        }
        programs
    }
}
