//! Waits until the nodes are ready again after the faults, by the probes of their first start.

use std::time::Duration;

use base::{NodeId, Time};
use sut::RunError;

use crate::backend::interface::Stages;
use crate::run_folder::end_record::UnreadyNode;
use crate::run_folder::error_response::ErrorResponse;
use crate::run_folder::node_text::error_excerpt;

/// The pause between two rounds. It doubles, because each probe may start a program.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// The time that a probe gets even after the deadline.
const MIN_PROBE_TIME: Duration = Duration::from_secs(3);

/// Returns the nodes that are not ready at the deadline. Unless `every_node` is set, one ready node
/// is enough.
pub(super) fn wait(
    nodes: &[NodeId],
    every_node: bool,
    deadline: Time,
    stages: &mut dyn Stages,
) -> Result<Vec<UnreadyNode>, RunError> {
    let stopped = stages.stopped_by_damage();
    let running = nodes.iter().filter(|node| !stopped.contains(node)).count();
    let is_enough = |unready: &[UnreadyNode]| unready.is_empty() || (!every_node && unready.len() < running);
    let mut unready = probe(nodes.iter().copied(), deadline, stages)?;
    if is_enough(&unready) {
        return Ok(Vec::new());
    }
    stages.enter("waiting for nodes")?;
    let mut pause = FIRST_PAUSE;
    while !is_enough(&unready) && stages.now() < deadline && !stages.is_stopped() {
        stages.idle(pause)?;
        pause = MAX_PAUSE.min(2 * pause);
        unready = probe(ids(&unready), deadline, stages)?;
    }
    stages.enter("settle")?;
    Ok(if is_enough(&unready) { Vec::new() } else { unready })
}

/// Gives nodes that were not ready a last chance, and returns those that still are not.
pub(super) fn probe_again(unready: &[UnreadyNode], stages: &mut dyn Stages) -> Result<Vec<UnreadyNode>, RunError> {
    probe(ids(unready), stages.now(), stages)
}

fn probe(
    nodes: impl Iterator<Item = NodeId>,
    deadline: Time,
    stages: &mut dyn Stages,
) -> Result<Vec<UnreadyNode>, RunError> {
    let mut unready = Vec::new();
    let stopped = stages.stopped_by_damage();
    for node in nodes.filter(|node| !stopped.contains(node)) {
        let limit = deadline.since(stages.now()).max(MIN_PROBE_TIME);
        if let Err(failure) = stages.probe_readiness(node, limit)? {
            log::debug!("{node} is not ready");
            let error = error_excerpt(&failure.reason);
            let response = failure.status.map(|status| ErrorResponse { status, body: String::new() });
            unready.push(UnreadyNode { node: node.0, error, response });
        }
    }
    Ok(unready)
}

fn ids(unready: &[UnreadyNode]) -> impl Iterator<Item = NodeId> {
    unready.iter().map(|unready| NodeId(unready.node))
}
