//! The results of each server.

use base::escape::printable_line;
use base::units::show_count;
use serde::{Deserialize, Serialize};

use crate::results::{LatencyUs, Operations};
use crate::show;

/// The operations of the load phase that one server answered, or failed to answer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerResults {
    /// The node's name, with its address for an attached system.
    pub name: String,
    /// The outcomes of its operations.
    pub operations: Operations,
    /// How many of the answers were not as expected.
    pub unexpected: u64,
    /// Their latency.
    pub latency_us: LatencyUs,
}

impl ServerResults {
    /// The headings of [`row`](Self::row).
    pub const HEADINGS: [&str; 8] = ["", "invoked", "errors", "unexpected", "p50", "p90", "p99", "max"];

    /// The results of the server of this name.
    pub fn new(name: String, operations: Operations, unexpected: u64, latency_us: LatencyUs) -> ServerResults {
        ServerResults { name, operations, unexpected, latency_us }
    }

    /// Its cells in a table.
    pub fn row(&self) -> Vec<String> {
        let invoked = self.operations.total();
        let counts = [invoked, invoked.saturating_sub(self.operations.answered), self.unexpected].map(show_count);
        [printable_line(&self.name)].into_iter().chain(counts).chain(show::percentiles(&self.latency_us)).collect()
    }
}
