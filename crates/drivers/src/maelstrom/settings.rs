//! The settings of the network between Maelstrom nodes.

use std::time::Duration;

use crate::maelstrom::workload::MaelstromWorkload;

/// The Maelstrom workload, the nodes' names, and how their messages travel.
#[derive(Clone, Debug, PartialEq)]
pub struct NetworkSettings {
    /// The workload that the nodes serve.
    pub dialect: MaelstromWorkload,
    /// How long a message takes between two nodes, or to a service, on average.
    pub latency: Duration,
    /// The distribution of that latency.
    pub spread: LatencyDistribution,
    /// The names of the nodes in messages.
    pub names: Vec<String>,
    /// Whether reports and folders use these names too.
    pub is_named: bool,
    /// The neighbours of each node by index, if the workload has a topology.
    pub neighbours: Option<Vec<Vec<usize>>>,
}

base::named_enum! {
    /// How latencies are distributed around their mean.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    pub enum LatencyDistribution {
        /// All are equal.
        #[default]
        Constant => "constant",
        /// Uniform between zero and twice the mean.
        Uniform => "uniform",
        /// Exponentially: most are short, and some very long.
        Exponential => "exponential",
    }
    with names
}
