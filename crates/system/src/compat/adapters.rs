//! The released trait `System`, and adapters between it and `sut::System` in both directions.

use std::any::Any;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use base::{ByzantineModes, NodeId};
use history::{Function, Invocation};
use maelstrom::{MaelstromDriver, NetworkSettings as Speech};
use plan::Table;
use proto::Target;
use proto::client::Client;
use sut::{
    DeploymentInfo, LeaderProbe, NodeSpec, Probe, ProbeError, ReadinessProbe, Servers, StdioProtocol, WorkloadNeeds,
};

use super::{CLIENT_PORT, Deployment, MakeProgram, Missing, Observed, Question, Readiness, Secured, Site, read};

pub trait System: Send + Sync {
    fn name(&self) -> &str;
    fn nodes(&self) -> usize;
    fn deployment(&self) -> Deployment;
    fn spec(&self, node: NodeId, site: &Site) -> NodeSpec;
    fn ready(&self, node: NodeId, site: &Site) -> Result<(), String>;
    fn client(&self, group: u32, site: &Site) -> Box<dyn Client>;
    fn missing(&self) -> Vec<Missing> {
        Vec::new()
    }
    fn versions(&self) -> Vec<(String, String)> {
        Vec::new()
    }
    fn user(&self) -> Option<&str> {
        None
    }
    fn stop(&self, _node: NodeId, _site: &Site) -> Option<(PathBuf, Vec<String>)> {
        None
    }
    fn readiness(&self, _node: NodeId, _site: &Site) -> Readiness {
        Readiness::Unknown
    }
    fn start_limit(&self) -> Duration {
        Duration::from_secs(20)
    }
    fn settle(&self) -> Duration {
        Duration::from_secs(1)
    }
    fn observe(&self, node: NodeId, site: &Site) -> Option<Observed> {
        self.identity(node, site)?.ask().ok()
    }
    fn identity(&self, _node: NodeId, _site: &Site) -> Option<Question<Observed>> {
        None
    }
    fn lie(&self, _node: NodeId, _site: &Site, _lies: ByzantineModes) -> Option<Question<()>> {
        None
    }
    fn syncs(&self, _node: NodeId, _site: &Site) -> Option<u64> {
        None
    }
    fn functions(&self) -> Vec<Function> {
        Function::OF_REGISTERS.to_vec()
    }
    fn check_client(&self, _client: &Table<'_>, _object: &str, _functions: &[Function], _one_key: bool) {}
    fn asked_last(&self, invocation: &Invocation) -> Vec<Target> {
        if invocation.request.function.is_mutation() {
            return vec![Target::Leader];
        }
        NodeId::all(self.nodes()).map(Target::Only).collect()
    }
    fn secured(&self, _site: &Site) -> Option<Secured> {
        None
    }
    fn client_programs(&self, _site: &Site) -> Option<MakeProgram> {
        None
    }
    fn client_command(&self, _process: u32, _node: NodeId, _site: &Site) -> Option<String> {
        None
    }
    fn speech(&self) -> Option<&Speech> {
        None
    }
    fn world(&self, _options: sim::Options) -> Option<sim::World> {
        None
    }
    fn endpoints(&self, site: &Site) -> Vec<SocketAddr> {
        NodeId::all(self.nodes()).map(|node| site.address(node, CLIENT_PORT)).collect()
    }
    /// The `sut::System` that this one wraps, if [`from_current`] made it.
    fn current(&self) -> Option<sut::System> {
        None
    }
}

/// A current system behind the released trait.
pub fn from_current(system: sut::System) -> Box<dyn System> {
    Box::new(Own(system))
}

/// An implementation of the released trait as a current system.
pub fn into_current(system: Box<dyn System>) -> sut::System {
    system.current().unwrap_or_else(|| {
        let system: Arc<dyn System> = system.into();
        let mut info = DeploymentInfo::new(system.name(), system.nodes(), system.deployment());
        (info.start_timeout, info.settle) = (system.start_limit(), system.settle());
        info.user = system.user().map(String::from);
        info.reports_leader = system.speech().is_none();
        info.supports_byzantine = registry::find_protocol(system.name()).is_some();
        info.node_names = system.speech().filter(|it| it.is_named).map_or(Vec::new(), |it| it.names.clone());
        let (stdio, simulated) = (system.speech().cloned().map(MaelstromDriver::new), Arc::clone(&system));
        let released = Arc::new(Released { system, info, stdio, world: Box::new(move |it| simulated.world(it)) });
        sut::System::new(released.clone(), released)
    })
}

/// The released systems were four types. All of them now wrap a current system.
macro_rules! wrappers {
    ($($name:ident)+) => {$(
        pub struct $name(sut::System);

        // The released types had both, which the trait objects inside do not promise.
        impl std::panic::UnwindSafe for $name {}
        impl std::panic::RefUnwindSafe for $name {}

        impl System for $name {
            fn name(&self) -> &str { &self.0.info().name }
            fn nodes(&self) -> usize { self.0.nodes() }
            fn deployment(&self) -> Deployment { self.0.info().launch.clone() }
            fn spec(&self, node: NodeId, site: &Site) -> NodeSpec { self.0.deployment.start_command(node, site) }
            fn ready(&self, node: NodeId, site: &Site) -> Result<(), String> { self.0.deployment.poll_ready(node, site).map_err(|error| error.to_string()) }
            fn client(&self, group: u32, site: &Site) -> Box<dyn Client> { self.0.client(group, site) }
            fn missing(&self) -> Vec<Missing> { self.0.deployment.missing() }
            fn versions(&self) -> Vec<(String, String)> { self.0.deployment.versions() }
            fn user(&self) -> Option<&str> { self.0.info().user.as_deref() }
            fn stop(&self, node: NodeId, site: &Site) -> Option<(PathBuf, Vec<String>)> {
                self.0.deployment.stop_command(node, site)
            }
            fn readiness(&self, node: NodeId, site: &Site) -> Readiness {
                match self.0.deployment.readiness_probe(node, site) {
                    Some(ReadinessProbe::Request(probe)) => Readiness::Ask(probe.into()),
                    Some(ReadinessProbe::Command(line)) => Readiness::Command(line),
                    _ => Readiness::Unknown,
                }
            }
            fn start_limit(&self) -> Duration { self.0.info().start_timeout }
            fn settle(&self) -> Duration { self.0.info().settle }
            fn observe(&self, node: NodeId, site: &Site) -> Option<Observed> { self.0.deployment.poll_status(node, site) }
            fn identity(&self, node: NodeId, site: &Site) -> Option<Question<Observed>> {
                let LeaderProbe::Request(probe) = self.0.deployment.leader_probe(node, site)? else { return None };
                Some(probe.into())
            }
            fn lie(&self, node: NodeId, site: &Site, lies: ByzantineModes) -> Option<Question<()>> {
                self.0.deployment.byzantine_request(node, site, lies).map(Question::from)
            }
            fn syncs(&self, node: NodeId, site: &Site) -> Option<u64> { self.0.deployment.poll_syncs(node, site) }
            fn functions(&self) -> Vec<Function> { self.0.driver.functions() }
            fn check_client(&self, client: &Table<'_>, object: &str, functions: &[Function], one_key: bool) {
                self.0.driver.check_client(client, &WorkloadNeeds::new(object, functions, one_key));
            }
            fn secured(&self, site: &Site) -> Option<Secured> { self.0.driver.tls(&self.0.servers(site)) }
            fn client_programs(&self, site: &Site) -> Option<MakeProgram> { self.0.client_programs(site) }
            fn client_command(&self, process: u32, node: NodeId, site: &Site) -> Option<String> {
                self.0.driver.client_command(process, node, &self.0.servers(site))
            }
            fn speech(&self) -> Option<&Speech> {
                let protocol: &dyn Any = self.0.driver.stdio_protocol()?;
                Some(&protocol.downcast_ref::<MaelstromDriver>()?.network)
            }
            fn world(&self, options: sim::Options) -> Option<sim::World> {
                self.0.deployment.state_machines()?.downcast_ref::<sim::WorldFactory>()?(options)
            }
            fn endpoints(&self, site: &Site) -> Vec<SocketAddr> { self.0.deployment.endpoints(site) }
            fn current(&self) -> Option<sut::System> { Some(self.0.clone()) }
        }
    )+};
}

wrappers!(Own Etcd Maelstrom Specimen);

impl Own {
    pub fn command(system: &Table<'_>, client: Option<&Table<'_>>) -> Option<Box<dyn System>> {
        read("command", system, client)
    }
    pub fn attached(system: &Table<'_>, client: Option<&Table<'_>>) -> Option<Box<dyn System>> {
        read("endpoints", system, client)
    }
}

impl Etcd {
    pub fn from_plan(table: &Table<'_>) -> Option<Box<dyn System>> {
        read("etcd", table, None)
    }
}

impl Maelstrom {
    pub fn from_plan(system: &Table<'_>) -> Option<Box<dyn System>> {
        read("maelstrom", system, None)
    }
}

impl Specimen {
    pub fn from_plan(name: &str, table: &Table<'_>) -> Option<Box<dyn System>> {
        Some(from_current(registry::find_protocol(name)?.system(table)))
    }
}

/// A user's implementation of the released trait, as both halves of a current system.
struct Released {
    system: Arc<dyn System>,
    info: DeploymentInfo,
    stdio: Option<MaelstromDriver>,
    world: sim::WorldFactory,
}

impl sut::Deployment for Released {
    fn info(&self) -> &DeploymentInfo {
        &self.info
    }
    fn start_command(&self, node: NodeId, site: &Site) -> NodeSpec {
        self.system.spec(node, site)
    }
    fn readiness_probe(&self, node: NodeId, site: &Site) -> Option<ReadinessProbe> {
        match self.system.readiness(node, site) {
            Readiness::Ask(question) => Some(ReadinessProbe::Request(question.into_probe())),
            Readiness::Command(line) => Some(ReadinessProbe::Command(line)),
            Readiness::Unknown => None,
        }
    }
    fn stop_command(&self, node: NodeId, site: &Site) -> Option<(PathBuf, Vec<String>)> {
        self.system.stop(node, site)
    }
    fn leader_probe(&self, node: NodeId, site: &Site) -> Option<LeaderProbe> {
        Some(LeaderProbe::Request(self.system.identity(node, site)?.into_probe()))
    }
    fn byzantine_request(&self, node: NodeId, site: &Site, lies: ByzantineModes) -> Option<Probe<()>> {
        self.system.lie(node, site, lies).map(Question::into_probe)
    }
    fn endpoints(&self, site: &Site) -> Vec<SocketAddr> {
        self.system.endpoints(site)
    }
    fn missing(&self) -> Vec<Missing> {
        self.system.missing()
    }
    fn versions(&self) -> Vec<(String, String)> {
        self.system.versions()
    }
    fn state_machines(&self) -> Option<&dyn Any> {
        Some(&self.world)
    }
    fn poll_ready(&self, node: NodeId, site: &Site) -> Result<(), ProbeError> {
        self.system.ready(node, site).map_err(ProbeError::Rejected)
    }
    fn poll_status(&self, node: NodeId, site: &Site) -> Option<Observed> {
        self.system.observe(node, site)
    }
    fn poll_syncs(&self, node: NodeId, site: &Site) -> Option<u64> {
        self.system.syncs(node, site)
    }
}

impl sut::Driver for Released {
    fn client(&self, group: u32, servers: &Servers<'_>) -> Box<dyn Client> {
        self.system.client(group, servers.site)
    }
    fn functions(&self) -> Vec<Function> {
        self.system.functions()
    }
    fn final_targets(&self, invocation: &Invocation, _nodes: usize) -> Vec<Target> {
        self.system.asked_last(invocation)
    }
    fn tls(&self, servers: &Servers<'_>) -> Option<Secured> {
        self.system.secured(servers.site)
    }
    fn client_command(&self, process: u32, node: NodeId, servers: &Servers<'_>) -> Option<String> {
        self.system.client_command(process, node, servers.site)
    }
    fn client_programs(&self, site: &Site) -> Option<MakeProgram> {
        self.system.client_programs(site)
    }
    fn stdio_protocol(&self) -> Option<&dyn StdioProtocol> {
        Some(self.stdio.as_ref()?)
    }
}
