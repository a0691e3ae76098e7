//! What the nodes of a run have executed: how many system calls, in how many threads, and with
//! `virtual.functions`, which functions.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tracer::World;

/// The content of `activity.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Activity {
    /// The intercepted system calls of all nodes.
    pub calls: u64,
    /// The most threads that one node had at the end, in all its processes.
    pub threads: usize,
    /// By the name of an executable or library: its functions that ran during the load.
    pub modules: BTreeMap<String, ReachedFunctions>,
}

/// The functions of one executable or library.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReachedFunctions {
    /// How many it has.
    pub functions: usize,
    /// The names of those that ran, as in `faults.at[].functions`.
    pub reached: BTreeSet<String>,
}

impl Activity {
    /// Its file in the run folder.
    pub const FILE: &str = "activity.json";

    pub(crate) fn from_world(world: &World) -> Activity {
        let (nodes, threads) = (0..world.client_node(), world.busiest_threads());
        let module = |it: tracer::ModuleCoverage| {
            (it.name, ReachedFunctions { functions: it.functions, reached: it.reached.into_iter().collect() })
        };
        Activity {
            calls: node_calls(world),
            threads: nodes.map(|node| threads.iter().filter(|thread| thread.node == node).count()).max().unwrap_or(0),
            modules: world.function_coverage().into_iter().map(module).collect(),
        }
    }
}

/// The intercepted system calls of all nodes so far.
pub(crate) fn node_calls(world: &World) -> u64 {
    (0..world.client_node()).map(|node| world.node_calls(node)).sum()
}
