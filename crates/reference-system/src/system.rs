//! A reference protocol as a system under test. Each node is a process of this binary (`assize node
//! NAME ...`), and the driver is the protocol's own client.

use std::any::Any;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use base::{ByzantineModes, NodeId};
use history::Function;
use plan::{Scalar, Table};
use proto::Parameters;
use proto::client::Client;
use sut::{
    CLIENT_PORT, Deployment, DeploymentInfo, Driver, Instrumentation, Launch, LeaderProbe, NodeSpec, NodeStatus,
    PortSpec, Probe, ReadinessProbe, Servers, Site, System,
};

use crate::protocol::ReferenceProtocol;
use crate::serve::parse_disk;

struct ReferenceSystem {
    protocol: &'static ReferenceProtocol,
    info: DeploymentInfo,
    parameters: Parameters,
    disk: String,
    simulation: sim::WorldFactory,
}

impl ReferenceProtocol {
    /// Reads `[system]` as a cluster of this protocol.
    pub fn system(&'static self, table: &Table<'_>) -> System {
        let nodes = table.or_declared::<usize>(sut::SYSTEM_SECTION.fields, "nodes");
        let disk = table.or_declared::<String>(sut::SYSTEM_SECTION.fields, "disk");
        if let Err(message) = parse_disk(&disk) {
            table.error("disk", message, "write `durable`, or `volatile:20ms`");
        }
        let mut parameters = Parameters::new();
        for parameter in self.parameters {
            if let Some(Scalar(value)) = table.get(parameter.key) {
                parameters.insert(parameter.key.to_string(), value);
            }
        }
        if let Err(message) = self.boot(&parameters, nodes) {
            // The wrong setting is the one without which this error is gone.
            let is_cause = |key: &&str| {
                let mut others = parameters.clone();
                others.remove(*key);
                self.boot(&others, nodes).err().as_ref() != Some(&message)
            };
            let key = self.parameters.iter().map(|field| field.key).find(is_cause).unwrap_or("nodes");
            let bug = parameters.get("bug").filter(|_| key == "bug").map_or("", String::as_str);
            let help = plan::did_you_mean(bug, self.bugs.iter().map(|bug| bug.name));
            table.error(key, message, help.unwrap_or_default());
        }
        let launch = Launch::Processes { ports: vec![PortSpec::peer(CLIENT_PORT)], relayed: true };
        // The rest of a plan with too many nodes is still read, and must not loop over them all.
        let mut info = DeploymentInfo::new(self.name, nodes.min(usize::from(u16::MAX)), launch);
        info.members = parameters.get("members").and_then(|count| count.parse().ok());
        info.reports_leader = true;
        info.supports_byzantine = true;
        info.reviews_logs = self.hooks.is_some();
        let simulation = self.simulation(parameters.clone(), nodes, parse_disk(&disk).ok());
        let system = Arc::new(ReferenceSystem { protocol: self, info, parameters, disk, simulation });
        System::new(system.clone(), system)
    }

    fn simulation(
        &'static self,
        parameters: Parameters,
        nodes: usize,
        disk: Option<crate::host::Disk>,
    ) -> sim::WorldFactory {
        Box::new(move |mut options| {
            if let Some(crate::host::Disk::Volatile { sync_every }) = disk {
                // A write waits in the node's memory for the next sync, and a crash loses it.
                let (min, max) = options.disk.sync;
                options.disk.sync = (min + sync_every, max + sync_every);
                options.disk.unsynced = sim::CrashRetention::Lost;
            }
            (self.world)(&parameters, nodes, options).ok()
        })
    }
}

impl Deployment for ReferenceSystem {
    fn info(&self) -> &DeploymentInfo {
        &self.info
    }

    fn versions(&self) -> Vec<(String, String)> {
        vec![(self.protocol.name.to_string(), base::release::VERSION.to_string())]
    }

    fn start_command(&self, node: NodeId, site: &Site) -> NodeSpec {
        let folder = site.node_folder(node);
        let dial = |to| match site.layout.dial(node, to, CLIENT_PORT) {
            Some(address) if to != node => address.to_string(),
            _ => site.address(to, CLIENT_PORT).to_string(),
        };
        let peers = NodeId::all(self.info.nodes).map(dial).collect::<Vec<_>>().join(",");
        let mut args: Vec<String> = vec!["node".into(), self.protocol.name.into()];
        let flags = [
            ("--id", node.to_string()),
            ("--listen", site.address(node, CLIENT_PORT).to_string()),
            ("--peers", peers),
            ("--dir", folder.join("data").display().to_string()),
            ("--disk", self.disk.clone()),
            ("--cluster", base::Fingerprint::of(&site.prefix).to_string()),
            ("--seed", site.seed.derive("node").nth(u64::from(node.0)).to_string()),
        ];
        args.extend(flags.into_iter().flat_map(|(flag, value)| [flag.to_string(), value]));
        for (name, value) in &self.parameters {
            args.extend(["--set".to_string(), format!("{name}={value}")]);
        }
        let program = std::env::current_exe().unwrap_or_else(|_| PathBuf::from("/proc/self/exe"));
        NodeSpec::new(program, args, &folder)
    }

    fn review(&self, run_folder: &Path) -> std::io::Result<()> {
        self.protocol.hooks.map_or(Ok(()), |hooks| (hooks.review)(&self.parameters, self.info.nodes, run_folder))
    }

    fn readiness_probe(&self, node: NodeId, site: &Site) -> Option<ReadinessProbe> {
        Some(ReadinessProbe::Request(probe(node, site).and_then(move |status| serves(node, &status))))
    }

    fn leader_probe(&self, node: NodeId, site: &Site) -> Option<LeaderProbe> {
        let leader = self.protocol.leader;
        Some(LeaderProbe::Request(probe(node, site).and_then(move |status| Ok(node_status(status, leader)))))
    }

    fn state_machines(&self) -> Option<&dyn Any> {
        Some(&self.simulation)
    }

    fn as_instrumented(&self) -> Option<&dyn Instrumentation> {
        Some(self)
    }
}

impl Instrumentation for ReferenceSystem {
    fn sync_count(&self, node: NodeId, site: &Site) -> Option<u64> {
        probe(node, site).send().ok().map(|status| status.fsyncs)
    }

    fn byzantine_switch(&self, node: NodeId, site: &Site, modes: ByzantineModes) -> Option<Probe<()>> {
        let request = Probe::new(
            site.address(node, CLIENT_PORT),
            crate::host::byzantine_request(modes),
            BYZANTINE_REQUEST_TIMEOUT,
            observation,
        );
        Some(request.and_then(|_| Ok(())))
    }
}

impl Driver for ReferenceSystem {
    fn client(&self, group: u32, servers: &Servers<'_>) -> Box<dyn Client> {
        let rng = servers.site.seed.derive("client").nth(u64::from(group)).rng();
        (self.protocol.client)(&self.parameters, self.info.nodes, rng)
            .expect("the plan's reader accepted the parameters")
    }

    fn functions(&self) -> Vec<Function> {
        self.protocol.functions.to_vec()
    }

    fn properties(&self) -> sut::DriverProperties {
        sut::DriverProperties { is_any_target_safe: true, ..sut::DriverProperties::default() }
    }
}

const PROBE_TIMEOUT: Duration = Duration::from_millis(250);
/// Longer than that of a probe, because a late request still takes effect.
const BYZANTINE_REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The probe for a node's role, epoch and gauges.
fn probe(node: NodeId, site: &Site) -> Probe<crate::host::NodeStatus> {
    Probe::new(site.address(node, CLIENT_PORT), crate::host::probe_request(), PROBE_TIMEOUT, observation)
}

fn observation(bytes: &[u8], _ended: bool) -> Option<Result<crate::host::NodeStatus, String>> {
    crate::host::read_observation(bytes).map_err(|error| error.to_string()).transpose()
}

fn serves(node: NodeId, status: &crate::host::NodeStatus) -> Result<(), String> {
    let serves = proto::serves(&status.role, status.epoch, status.gauges.get("member").copied());
    if serves { Ok(()) } else { Err(format!("{node} knows of no leader yet")) }
}

/// Converts a node's status. `leader` is the role that leads; empty if the protocol has none.
fn node_status(status: crate::host::NodeStatus, leader: &str) -> NodeStatus {
    let leads = !leader.is_empty() && status.role == leader;
    let mut gauges: Vec<(String, u64)> = status.gauges.into_iter().collect();
    gauges.extend([
        ("cpu_us".to_string(), status.cpu_us),
        ("fsyncs".to_string(), status.fsyncs),
        ("appended_bytes".to_string(), status.appended_bytes),
    ]);
    NodeStatus { leads, epoch: status.epoch, gauges }
}
