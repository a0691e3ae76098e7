//! The series that a plan has chosen from the nodes' own metrics.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// One entry of `metrics.series` over time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeMetric {
    /// Its selector.
    pub series: String,
    /// Whether it is a counter, whose values here are its increase per second.
    pub is_rate: bool,
    /// For each node, seconds of the run with their values. `None` is a gap.
    pub nodes: BTreeMap<String, Vec<(f64, Option<f64>)>>,
}
