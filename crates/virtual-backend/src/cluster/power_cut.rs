//! The mechanism of `power-cut`: discards the unsynced writes of the nodes that were just killed.

use base::NodeId;
use report::{Untested, UntestedKind};
use runner::{FaultEvidence, FaultMechanism, ResolvedFault};
use tracer::{PowerCutReport, World};

use super::VirtualCluster;

pub(super) struct PowerCuts;

impl FaultMechanism<VirtualCluster<'_>> for PowerCuts {
    fn inject(&mut self, cluster: &mut VirtualCluster<'_>, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        let nodes = fault.spec.effect.cuts_power().then(|| fault.killed())?;
        if let Some(node) = nodes.iter().find(|node| is_written_by_clients(cluster, **node)) {
            let text = format!(
                "the power was not cut: client programs keep files in the folder of {node}, and would outlive it; \
                 run them on the node with `system.kind = \"library\"`"
            );
            return Some(vec![FaultEvidence::new(false, text)]);
        }
        let world = &mut cluster.shared.borrow_mut().world;
        fault.spec.seed.zip(world.world_mut()).into_iter().for_each(|(seed, world)| world.reseed(seed));
        let mut power_off = |node: NodeId| world.world_mut().map(|it| it.power_off(node.index())).unwrap_or_default();
        let lines = nodes.into_iter().flat_map(|node| describe_power_cut(node, power_off(node)));
        Some(lines.map(|text| FaultEvidence::new(true, text)).collect())
    }
}

/// The entry for the power cuts of a run, if a node keeps its data where they lose nothing.
pub(crate) fn unreached_data(world: &World, nodes: usize) -> Option<Untested> {
    let (node, file) = NodeId::all(nodes).find_map(|node| Some((node, world.unreached_file(node.index())?)))?;
    let reason = format!(
        "{node} keeps its data in `{}`, where a power cut loses nothing; put it into `{{dir}}`",
        file.display()
    );
    Some(Untested::new(UntestedKind::UnreachedData, "power-cut", reason))
}

/// On no real machine does a file lose its unsynced writes while their writer runs on.
fn is_written_by_clients(cluster: &VirtualCluster<'_>, node: NodeId) -> bool {
    let has_writers = cluster.shared.borrow().world.world().is_some_and(|world| world.has_client_writers(node.index()));
    has_writers && cluster.system.client_programs(cluster.site).is_some()
}

/// The evidence of a power cut: a summary, and the files that it changed.
fn describe_power_cut(node: NodeId, PowerCutReport { stats, files, .. }: PowerCutReport) -> Vec<String> {
    const MAX_LISTED_FILES: usize = 20;
    let mut lines = vec![format!("{node} lost power: {stats}")];
    lines.extend(files.iter().take(MAX_LISTED_FILES).map(|file| format!("{node}: {file}")));
    if files.len() > MAX_LISTED_FILES {
        lines.push(format!("{node}: {} files changed in all", files.len()));
    }
    lines
}
