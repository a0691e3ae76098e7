//! Prepares the containers that a plan's upgrades start. Each has a copy of its image as its root,
//! and the mounts of the container that it replaces.

use std::collections::BTreeMap;
use std::path::Path;

use crate::images::Image;
use base::NodeId;
use fault::{FaultTarget, Injection};
use runner::RunPlan;
use sut::RunError;

use super::compose_of;
use super::disk::MachineDisk;
use super::service::ServiceSpec;

/// A container for one fault and one node.
pub(super) struct ServiceUpgrade {
    pub image: String,
    /// The index of the service that it replaces.
    pub service: usize,
    /// Only its container, program and healthcheck are used.
    pub spec: ServiceSpec,
}

pub(super) fn new_image(fault: &Injection) -> Option<String> {
    fault.spec.effect.rolling_restart()?.image.clone()
}

/// Adds their roots to the disks. `images` are by their names, and `nodes` is the folder of the logs.
pub(super) fn prepare(
    plan: &RunPlan,
    images: &BTreeMap<String, Image>,
    services: &[ServiceSpec],
    disks: &mut [MachineDisk],
    nodes: &Path,
) -> Result<Vec<ServiceUpgrade>, RunError> {
    let (system, project) = compose_of(plan)?;
    let mut upgrades = Vec::new();
    for fault in &plan.schedule.faults {
        let Some(image) = new_image(fault) else { continue };
        let targets = possible_targets(fault, plan.system.nodes());
        let names = Vec::from_iter(targets.iter().map(|node| &system.selection.nodes[node.index()]));
        for (service, old) in services.iter().enumerate().filter(|(_, old)| names.contains(&&old.name)) {
            let mut spec = ServiceSpec::new(&old.name, project, &images[&image], old.machine, nodes)
                .map_err(|why| RunError::Unavailable(format!("with `{image}`, the service `{}` {why}", old.name)))?;
            spec.container.root = disks[old.machine].add_upgrade_root(&images[&image]);
            spec.container.mounts.clone_from(&old.container.mounts);
            upgrades.push(ServiceUpgrade { image: image.clone(), service, spec });
        }
    }
    Ok(upgrades)
}

fn possible_targets(fault: &Injection, nodes: usize) -> Vec<NodeId> {
    match fault.spec.target.clone() {
        FaultTarget::Node(node) => vec![node],
        FaultTarget::Role { nodes, .. } => nodes,
        _ => NodeId::all(nodes).collect(),
    }
}
