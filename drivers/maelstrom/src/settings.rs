//! The settings of the network between Maelstrom nodes.

use std::time::Duration;

use crate::calls::MaelstromWorkload;

/// How messages of nodes travel that have no sockets.
#[derive(Clone, Debug, PartialEq)]
pub struct NetworkSettings {
    /// What is asked.
    pub dialect: MaelstromWorkload,
    /// How long a message takes between two nodes, or to a service, on average.
    pub latency: Duration,
    /// How much that varies.
    pub spread: LatencyDistribution,
    /// What the nodes are called.
    pub names: Vec<String>,
    /// Whether reports and folders call them so, too.
    pub is_named: bool,
    /// The neighbours of each node, by its place, if the workload tells them.
    pub neighbours: Option<Vec<Vec<usize>>>,
}

/// How latencies are distributed around their mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LatencyDistribution {
    /// All are equal.
    #[default]
    Constant,
    /// Between nothing and twice the mean.
    Uniform,
    /// Exponentially: most are short, and some very long.
    Exponential,
}

impl LatencyDistribution {
    /// The names in plans, and Maelstrom's.
    pub const NAMES: &[(&str, LatencyDistribution)] = &[
        ("constant", LatencyDistribution::Constant),
        ("uniform", LatencyDistribution::Uniform),
        ("exponential", LatencyDistribution::Exponential),
    ];
}
