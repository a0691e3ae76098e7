//! Implements [`LocalNodes`] for processes: applies fault actions through the testbed.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use base::NodeId;
use fault::{CallFilter, FaultAction, Flow, Injection};
use runner::logs::NodeExit;
use runner::startup::start_cluster;
use runner::{FaultEvidence, PacketTraffic, Stop, Traffic, Unsupported};
use sut::{RunError, Site, System};
use testbed::{
    ClientNamespace, Evidence, Footprint, LinkChange, NodeLimit, PacketTap, PressureCounters, RunTag, Testbed,
};

use crate::deploy::DeployedSystem;
use crate::launcher::LocalLauncher;
use crate::nodes::{
    ClientPlacement, FlowControl, HostProcesses, LimitControl, LinkTraffic, LocalNodes, ResourceMeter, TappedNetwork,
};
use crate::support::{unsupported, unsupported_when_attached};

const ATTACHED: &str = "an attached system cannot be harmed";

impl LocalNodes for DeployedSystem {
    fn site(&self) -> &Site {
        &self.site
    }

    fn run_tag(&self) -> Option<RunTag> {
        Some(self.tag.clone())
    }

    fn is_attached(&self) -> bool {
        DeployedSystem::is_attached(self)
    }

    fn start_all(&self, system: &System, stop: &Stop, epoch: Instant) -> Result<(), RunError> {
        start_cluster(system, &self.site, &mut LocalLauncher { system, deployed: self, stop, epoch })
    }

    fn prepare_fault(&self, system: &System, injection: &Injection) -> Option<Unsupported> {
        match self.testbed() {
            Some(testbed) => unsupported(&testbed.capabilities(), self.bypasses_relays, injection, system)
                .or_else(|| self.controllers.obstacle(injection)),
            None => Some(unsupported_when_attached()),
        }
    }

    fn apply(&self, system: &System, actions: &[FaultAction]) -> Vec<FaultEvidence> {
        let as_link_change = |action: &FaultAction| match *action {
            FaultAction::Link { from, to, rule } => Some(LinkChange { from, to, rule }),
            _ => None,
        };
        let links: Vec<LinkChange> = actions.iter().filter_map(as_link_change).collect();
        let others = actions.iter().filter(|action| as_link_change(action).is_none());
        let mut evidence: Vec<FaultEvidence> = others.filter_map(|action| self.apply_one(system, action)).collect();
        if !links.is_empty()
            && let Some(mut testbed) = self.testbed()
            && let Err(error) = testbed.set_links(&links)
        {
            evidence.push(failed(error.to_string()));
        }
        evidence
    }

    fn terminate(&self, node: NodeId) -> FaultEvidence {
        FaultEvidence::terminated(node, self.testbed().map_or(0, |mut testbed| testbed.nodes().terminate(node)))
    }

    fn is_running(&self, node: NodeId) -> bool {
        self.testbed().is_some_and(|mut testbed| testbed.is_running(node))
    }

    fn restart(&self, system: &System, node: NodeId, bin: Option<&str>) -> Vec<FaultEvidence> {
        // If a process survives, the start fails and says so.
        let _ = self.on_testbed(|testbed| testbed.kill(node));
        bin.into_iter().for_each(|bin| self.starts().upgrade(node, bin));
        vec![self.apply_to_process(system, &FaultAction::Start(node))]
    }

    fn finish(&self) {
        self.heal();
    }

    fn node_exit(&self, node: NodeId) -> Option<NodeExit> {
        DeployedSystem::unexpected_exit(self, node)
    }

    fn as_client_placement(&self) -> Option<&dyn ClientPlacement> {
        Some(self)
    }

    fn as_link_traffic(&self) -> Option<&dyn LinkTraffic> {
        Some(self)
    }

    fn as_flow_control(&self) -> Option<&dyn FlowControl> {
        Some(self)
    }

    fn as_limit_control(&self) -> Option<&dyn LimitControl> {
        self.controllers.has_any().then_some(self)
    }

    fn as_host_processes(&self) -> Option<&dyn HostProcesses> {
        Some(self)
    }

    fn as_tapped_network(&self) -> Option<&dyn TappedNetwork> {
        Some(self)
    }

    fn as_resource_meter(&self) -> Option<&dyn ResourceMeter> {
        Some(self)
    }
}

impl ClientPlacement for DeployedSystem {
    fn clients(&self) -> ClientNamespace {
        self.clients.clone()
    }

    fn load_namespace(&self) -> ClientNamespace {
        self.testbed().map(|testbed| testbed.load_namespace()).unwrap_or_default().in_sandbox(self.sandbox.as_ref())
    }
}

impl LinkTraffic for DeployedSystem {
    fn traffic(&self) -> Traffic {
        let counted = self.testbed().and_then(|testbed| testbed.link_counters().ok());
        counted.unwrap_or_default().into_iter().map(|(from, to, counters)| ((from, to), counters)).collect()
    }

    fn packet_traffic(&self) -> PacketTraffic {
        let counted = self.testbed().map(|testbed| testbed.packet_counters());
        counted.unwrap_or_default().into_iter().map(|(from, to, counters)| ((from, to), counters)).collect()
    }

    fn messages(&self) -> u64 {
        let has_relays = self.name == crate::LOOPBACK.name;
        if has_relays { LinkTraffic::traffic(self).values().map(|counters| counters.forwarded).sum() } else { 0 }
    }
}

impl FlowControl for DeployedSystem {
    fn alias_port(&self, node: NodeId, alias: u16, port: u16) -> Result<(), String> {
        self.testbed().ok_or(ATTACHED)?.alias_port(node, alias, port).map_err(|error| error.to_string())
    }

    fn begin_flow(&self, fault: u32, flow: &Flow) -> Result<(), String> {
        self.testbed().ok_or(ATTACHED)?.begin_flow(fault, flow).map_err(|error| error.to_string())
    }

    fn end_flow(&self, fault: u32, flow: &Flow) -> Result<u64, String> {
        self.testbed().ok_or(ATTACHED)?.end_flow(fault, flow).map_err(|error| error.to_string())
    }

    fn end_call_flow(&self, fault: u32, flow: &Flow) -> Result<Option<CallFilter>, String> {
        self.testbed().ok_or(ATTACHED)?.end_call_flow(fault, flow).map_err(|error| error.to_string())
    }

    fn port(&self, node: NodeId, name: &str) -> Option<u16> {
        Some(self.site.layout.address(node, name)?.port())
    }
}

impl LimitControl for DeployedSystem {
    fn cpu_time(&self, node: NodeId) -> Option<Duration> {
        self.as_resource_meter()?.cpu(node)
    }

    fn begin_limit(&self, fault: u32, node: NodeId, limit: NodeLimit) -> Result<String, String> {
        self.testbed().ok_or(ATTACHED)?.nodes().begin_limit(fault, node, limit).map_err(|error| error.to_string())
    }

    fn end_limit(&self, fault: u32, node: NodeId) -> Result<PressureCounters, String> {
        self.testbed().ok_or(ATTACHED)?.nodes().end_limit(fault, node).map_err(|error| error.to_string())
    }
}

impl HostProcesses for DeployedSystem {
    fn process_ids(&self, node: NodeId) -> Vec<u32> {
        self.testbed().map_or(Vec::new(), |mut testbed| testbed.nodes().process_ids(node))
    }

    fn network(&self, node: NodeId) -> Option<ClientNamespace> {
        self.testbed()?.nodes().network(node)
    }
}

impl ResourceMeter for DeployedSystem {
    fn cpu(&self, node: NodeId) -> Option<Duration> {
        Some(self.testbed()?.cpu(node))
    }

    fn footprints(&self) -> Vec<Footprint> {
        self.testbed().map_or(Vec::new(), |mut testbed| testbed.footprints())
    }

    fn disk_bytes(&self, node: NodeId) -> Option<u64> {
        crate::folder_size(&self.site.node_folder(node).join("data"))
    }

    fn root_processes(&self) -> Option<Vec<u32>> {
        Some(self.testbed()?.nodes().sampled_process_ids())
    }

    fn root_processes_of(&self, node: NodeId) -> Vec<u32> {
        self.testbed().map_or(Vec::new(), |mut testbed| testbed.nodes().sampled_process_ids_of(node))
    }
}

impl TappedNetwork for DeployedSystem {
    fn open_taps(&self) -> Result<Vec<PacketTap>, String> {
        let tap = self.testbed().and_then(|testbed| testbed.tap());
        tap.into_iter().map(|tap| tap.map_err(|error| error.to_string())).collect()
    }

    fn hosts(&self) -> BTreeMap<Ipv4Addr, String> {
        let hosts = self.site.layout.nodes.iter().filter_map(|host| match host.ip {
            IpAddr::V4(address) => Some((address, host.node.to_string())),
            IpAddr::V6(_) => None,
        });
        hosts.collect()
    }
}

impl DeployedSystem {
    /// The evidence for a packet rule comes from the counters when its fault ends.
    fn apply_one(&self, system: &System, action: &FaultAction) -> Option<FaultEvidence> {
        let FaultAction::Packets { from, to, rule } = *action else {
            return Some(self.apply_to_process(system, action));
        };
        self.testbed()?.set_packet_rule(from, to, rule).err().map(|error| failed(error.to_string()))
    }

    /// An action that fails gives evidence that does not hold.
    fn apply_to_process(&self, system: &System, action: &FaultAction) -> FaultEvidence {
        match *action {
            FaultAction::Kill(node) => {
                let early_exit = self.testbed().and_then(|mut testbed| testbed.nodes().ended_program(node));
                let killed = self.on_testbed(|testbed| testbed.kill(node));
                early_exit
                    .map_or(killed, |(name, exit)| FaultEvidence::program_had_ended(node, &name, &exit.to_string()))
            }
            FaultAction::Pause(node) => self.on_testbed(|testbed| testbed.pause(node)),
            FaultAction::Resume(node) => self.on_testbed(|testbed| testbed.resume(node)),
            FaultAction::Start(node) => match self.start(system, node) {
                Ok(evidence) => evidence.first().map_or_else(|| failed("nothing runs here".into()), observed),
                Err(error) => failed(error.to_string()),
            },
            // Other actions were taken out of the plan before the run.
            _ => failed(format!("`{action}` is not possible here")),
        }
    }

    fn on_testbed(&self, change: impl FnOnce(&mut dyn Testbed) -> Result<Evidence, testbed::Error>) -> FaultEvidence {
        match self.testbed() {
            Some(mut testbed) => match change(&mut **testbed) {
                Ok(evidence) => observed(&evidence),
                Err(error) => failed(error.to_string()),
            },
            None => failed(ATTACHED.into()),
        }
    }
}

fn observed(evidence: &Evidence) -> FaultEvidence {
    FaultEvidence::new(evidence.holds(), evidence.to_string())
}

pub(crate) fn failed(text: String) -> FaultEvidence {
    FaultEvidence::new(false, text)
}
