//! Chooses among the operators' actions of a system.

use base::Rng;
use plan::FromValue;

use crate::kinds::FaultOptions;
use crate::space::PlanNodes;

/// The options of a node's action with this number, counted round. If the node has none, another takes its place.
pub(crate) fn options(nodes: &PlanNodes, node: &str, number: u64, rng: &mut Rng) -> FaultOptions {
    let (node, names) = nodes.actions.get_key_value(node).unwrap_or_else(|| *rng.pick(&Vec::from_iter(&nodes.actions)));
    let name = &names[(number % names.len() as u64) as usize];
    FaultOptions::from([("target".into(), node.literal()), ("name".into(), name.literal())])
}
