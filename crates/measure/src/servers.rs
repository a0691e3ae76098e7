//! Measures each server by the operations that it answered, or failed to answer.

use std::collections::BTreeMap;

use base::NodeId;
use history::{Operation, Phase};

use crate::series::Span;
use crate::steps::StepMetrics;

/// The outcomes and latencies of the operations due in the load phase, by server.
pub fn servers(operations: impl IntoIterator<Item = Operation>, span: Span) -> BTreeMap<NodeId, StepMetrics> {
    let mut servers: BTreeMap<NodeId, StepMetrics> = BTreeMap::new();
    let is_measured = |it: &Operation| it.phase != Phase::Final && span.contains(it.due) && !it.was_never_sent();
    for operation in operations.into_iter().filter(is_measured) {
        servers.entry(operation.node).or_default().count(&operation);
    }
    servers
}
