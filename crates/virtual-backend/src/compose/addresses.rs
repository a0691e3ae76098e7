//! Gives machines other addresses during a run.
//!
//! A killed machine keeps the old ones until it starts again, so that its connections end as after any kill.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::{fs, io};

use base::NodeId;
use runner::RunPlan;
use tracer::World;

use super::disk::InitialFile;
use super::networks::VirtualNetworks;
use super::{VirtualProject, compose_of, machines, name_files};

/// The nodes that `new-address` can move: those of a Compose project whose addresses are not all fixed.
pub fn movable_nodes(plan: &RunPlan) -> Vec<NodeId> {
    let Ok((system, project)) = compose_of(plan) else { return Vec::new() };
    let Ok(mut networks) = VirtualNetworks::new(project, &machines(system, project)) else { return Vec::new() };
    // A node that has moved needs another free address for its next move.
    let can_move_twice = |node: &NodeId| (0..2).all(|_| !networks.renumber(node.index()).is_empty());
    NodeId::all(plan.system.nodes()).filter(can_move_twice).collect()
}

pub(crate) struct AddressChanges {
    project: Rc<VirtualProject>,
    /// With the addresses of each machine's next start.
    networks: VirtualNetworks,
    /// The machines that have not started since their last change.
    pending: BTreeSet<usize>,
}

impl AddressChanges {
    pub fn new(project: Rc<VirtualProject>) -> AddressChanges {
        AddressChanges { networks: project.networks.clone(), project, pending: BTreeSet::new() }
    }

    /// Chooses other addresses for the next start of a machine. Returns each old one with its successor.
    pub fn renumber(&mut self, machine: usize) -> Vec<[Ipv4Addr; 2]> {
        self.pending.insert(machine);
        self.networks.renumber(machine)
    }

    pub fn before_start(&mut self, machine: usize, world: &mut World) -> io::Result<()> {
        if self.pending.remove(&machine) {
            world.set_networks(machine, self.networks.machines[machine].clone())?;
        }
        // At each start, because a `wipe` brings the first files back.
        self.update_hosts_files(machine)
    }

    fn update_hosts_files(&self, machine: usize) -> io::Result<()> {
        let disk = &self.project.disks[machine];
        for service in self.project.services.iter().filter(|service| service.machine == machine) {
            let path = disk.generated().join(&service.name).join("hosts");
            let Some(InitialFile::Text { text, .. }) = disk.files.get(&path) else { continue };
            let first = &self.project.networks.machines[machine];
            let updated = name_files::with_new_addresses(text, first, &self.networks.machines[machine]);
            if updated != *text {
                fs::write(&path, updated)?;
                fs::File::open(&path)?.set_modified(std::time::UNIX_EPOCH)?;
            }
        }
        Ok(())
    }
}
