//! What the nodes of a run have executed: how many system calls, in how many threads, and with
//! `virtual.functions`, which functions.

use std::collections::{BTreeMap, BTreeSet};

use base::Time;
use serde::{Deserialize, Serialize};
use tracer::{ModuleCoverage, World};

/// A function that every request needs has run by this time of the load.
const WARM_UP_MS: u64 = 500;

/// The content of `activity.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Activity {
    /// The intercepted system calls of all nodes.
    pub calls: u64,
    /// The most threads that one node had at the end, in all its processes.
    pub threads: usize,
    /// By the name of an executable or library: its functions that ran during the load.
    pub modules: BTreeMap<String, ReachedFunctions>,
    /// The system calls that ran with them, as a hold names them.
    pub holdable_calls: BTreeSet<String>,
    /// Who has looked up a name of whom.
    pub lookups: BTreeSet<(String, String)>,
    /// Who has connected to whom.
    pub links: BTreeSet<(String, String)>,
    /// Those of them that have carried plain HTTP/1.x.
    pub http_links: BTreeSet<(String, String)>,
}

/// The functions of one executable or library.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ReachedFunctions {
    /// How many it has.
    pub functions: usize,
    /// The names of those that ran, as in `faults.at[].functions`.
    pub reached: BTreeSet<String>,
    /// Those that did not run at the start of the load, each with the millisecond of its first call.
    #[serde(default)]
    pub late: BTreeMap<String, u64>,
    /// Those that ran first right after a system call that locks or wakes.
    #[serde(default)]
    pub near_locks: BTreeSet<String>,
}

impl ReachedFunctions {
    fn from_coverage(coverage: ModuleCoverage, load_start: Time) -> ReachedFunctions {
        let mut module = ReachedFunctions { functions: coverage.functions, ..ReachedFunctions::default() };
        for (name, call) in coverage.reached.into_iter().zip(coverage.first_calls) {
            let at_ms = call.at.since(load_start).as_millis() as u64;
            if at_ms > WARM_UP_MS {
                module.late.insert(name.clone(), at_ms);
            }
            if call.is_near_lock {
                module.near_locks.insert(name.clone());
            }
            module.reached.insert(name);
        }
        module
    }
}

impl Activity {
    /// Its file in the run folder.
    pub const FILE: &str = "activity.json";

    pub(crate) fn from_world(world: &World, load_start: Time) -> Activity {
        let nodes = 0..world.client_node();
        let threads = world.busiest_threads();
        let module = |it: ModuleCoverage| (it.name.clone(), ReachedFunctions::from_coverage(it, load_start));
        let name = |node| tracer::name(node, world.client_node());
        Activity {
            calls: node_calls(world),
            threads: nodes.map(|node| threads.iter().filter(|thread| thread.node == node).count()).max().unwrap_or(0),
            modules: world.function_coverage().into_iter().map(module).collect(),
            lookups: world.lookups().into_iter().map(|(from, to)| (name(from), name(to))).collect(),
            holdable_calls: world.call_coverage().into_iter().map(String::from).collect(),
            links: world.used_links().into_iter().map(|(from, to)| (name(from), name(to))).collect(),
            http_links: world.http_links().into_iter().map(|(from, to)| (name(from), name(to))).collect(),
        }
    }
}

/// The intercepted system calls of all nodes so far.
pub(crate) fn node_calls(world: &World) -> u64 {
    (0..world.client_node()).map(|node| world.node_calls(node)).sum()
}
