//! The end of a trial: sends the calls that a run makes only after its load, or during its faults.

use std::time::Duration;

use base::NodeId;
use sut::{Launch, RunError, System, Transport};

use crate::backend::interface::Stages;
use crate::plan::tap::{CallTrial, Tap, TriedCall};
use crate::run_folder::node_text::error_excerpt;

/// Enough for two rounds of the slowest probe for the leader.
const LEADER_WAIT: Duration = Duration::from_secs(1);

pub(in super::super) fn try_all(system: &System, tap: &Tap, stages: &mut dyn Stages) -> Result<(), RunError> {
    if system.info().reports_leader {
        stages.idle(LEADER_WAIT)?;
    }
    let record = |call: TriedCall, node: NodeId, result: Result<String, String>| {
        tap.add_call(CallTrial { call, node, error: result.err().map(|why| error_excerpt(&why)) });
    };
    for node in NodeId::all(system.info().first_members()) {
        stages.read_replica(node)?.into_iter().for_each(|result| record(TriedCall::Replica, node, result));
        stages.read_replica_log(node)?.into_iter().for_each(|result| record(TriedCall::ReplicaLog, node, result));
    }
    if !owns_nodes(system) {
        return Ok(());
    }
    let Some(administration) = system.deployment.as_administered() else { return Ok(()) };
    for name in administration.actions() {
        // The leader may refuse what a follower accepts, or the reverse.
        let nodes = NodeId::all(system.info().first_members());
        let mut last = None;
        for node in nodes.filter(|node| administration.actions_of(*node).contains(&name)) {
            last = stages.run_action(&name, node)?.map(|result| (node, result));
            if stages.is_stopped() || !matches!(last, Some((_, Err(_)))) {
                break;
            }
        }
        last.into_iter().for_each(|(node, result)| record(TriedCall::Action(name.clone()), node, result));
    }
    Ok(())
}

/// Pods may belong to a workload that was there before the run.
fn owns_nodes(system: &System) -> bool {
    !matches!(system.info().launch, Launch::Attached(_)) && system.transport() != Transport::Pods
}
