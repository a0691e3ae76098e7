//! Reads `[system]` of the kind `kubernetes`, and implements [`Deployment`] for it.

use std::any::Any;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};

use base::NodeId;
use base::Problem;
use base::thread::lock;
use plan::{Document, Table};
use serde_json::Value;
use sut::{
    Administration, CLIENT_PORT, Deployment, DeploymentInfo, DriverKind, Launch, LeaderProbe, Lifecycle,
    MissingDependency, NodeCall, NodeSpec, NodeStatus, NodeTemplates, PortSpec, ProbeError, ReadinessProbe, Servers,
    Site, System,
};

use super::kubectl::{Kubectl, read_objects};
use super::manifests::Manifests;
use super::object::text;
use super::pod::Pod;
use super::reference::KUBERNETES;
use super::relocation::RunLimits;
use super::secrets::find_secrets;
use super::selection::{KnownObjects, NodeSelection, SERVICE_SUFFIX};
use super::workload::Workload;
use crate::command::NodeProbes;

/// The pods of a plan, and what it says about them.
pub struct KubernetesSystem {
    /// `None` in the plan of a finished run, and in that of a load agent.
    pub source: Option<PodSource>,
    /// The workloads of the source.
    pub workloads: Vec<Workload>,
    /// Its Services.
    pub services: Vec<Value>,
    /// Which of their pods and Services are nodes.
    pub selection: NodeSelection,
    /// Further ports of the pods, by name.
    pub ports: BTreeMap<String, u16>,
    /// What deployed objects may do beyond their namespace.
    pub limits: RunLimits,
    /// The backend keeps this up to date.
    pub current: Arc<Mutex<CurrentPods>>,
    probes: NodeProbes,
    leader_label: Option<String>,
    init: Option<String>,
    info: DeploymentInfo,
}

/// Where the pods come from.
pub enum PodSource {
    /// The run deploys them.
    Manifests(Manifests),
    /// They run already.
    Attached {
        /// Their namespace.
        namespace: String,
        /// Their labels.
        selector: String,
    },
}

/// Where the nodes are now.
#[derive(Default)]
pub struct CurrentPods {
    /// The context of their cluster.
    pub context: String,
    /// Their namespace.
    pub namespace: String,
    /// The pod of each replica, by its name.
    pub pods: BTreeMap<String, Pod>,
}

/// Attaches the objects of the manifests, or the running pods with their Services, as JSON.
pub(super) fn attach(document: &mut Document) {
    let root = document.root();
    let system = root.section("system");
    let (setting, objects) = if let Some(path) = system.get::<String>("manifests") {
        ("system.manifests", Manifests::load(Path::new(&path)).map(|manifests| manifests.objects))
    } else if let Some((namespace, selector)) = system.get::<String>("namespace").zip(system.get::<String>("selector"))
    {
        ("system.selector", list_running(root.section("kubernetes").get("context"), &namespace, &selector))
    } else {
        return;
    };
    document.attach(setting, objects.map(|objects| Value::from(objects).to_string()));
}

fn list_running(context: Option<String>, namespace: &str, selector: &str) -> Result<Vec<Value>, Problem> {
    let context = context.ok_or_else(|| Problem::new("no cluster is named", Kubectl::NAME_THE_CONTEXT))?;
    if selector.trim().is_empty() {
        return Err("an empty selector would take every pod of the namespace".into());
    }
    let list = |what: &[&str]| {
        let options = ["get", "--output=json", "--request-timeout=30s", &format!("--namespace={namespace}")];
        read_objects(Kubectl::new(&context).command(&options).args(what))
    };
    let pods = list(&["pods", &format!("--selector={selector}")])?;
    if pods.is_empty() {
        return Err(format!("no pod in `{namespace}` has the labels `{selector}`").into());
    }
    plan::secret::register(find_secrets(&pods));
    Ok([pods, list(&["services"])?].concat())
}

/// Reads every setting before it gives up, so that all errors are reported at once.
pub(super) fn read(system: &Table<'_>, client: Option<&Table<'_>>, drivers: &[DriverKind]) -> Option<System> {
    let driver = crate::command::read_driver(system, client, drivers, false);
    let Ok(source) = read_source(system) else {
        system.give_up();
        return None;
    };
    let (workloads, services) = source.as_ref().map(|(_, objects)| workloads_and_services(objects)).unwrap_or_default();
    let known = source.as_ref().map(|_| KnownObjects { workloads: &workloads, services: &services });
    let selection = NodeSelection::from_plan(system, known.as_ref());
    let ports: BTreeMap<String, u16> = system.get("ports").unwrap_or_default();
    if ports.contains_key(CLIENT_PORT) {
        system.error("ports", "`endpoints` sets the port `client`", "write `endpoints = [\"db:5432\"]`");
    }
    let names: Vec<&str> = [CLIENT_PORT].into_iter().chain(ports.keys().map(String::as_str)).collect();
    let probes = NodeProbes::from_plan(system);
    probes.refuse_log_lines(system, "give the container a `readinessProbe`");
    probes.check_ports(system, &names, driver.as_ref().is_some_and(|driver| driver.uses_tls()));
    let leader_label: Option<String> = system.get("leader_label");
    if leader_label.is_some() && probes.has_leader() {
        system.error("leader_label", "`leader` also says who leads", "keep one of them");
    }
    let launch = Launch::Processes { ports: names.into_iter().map(PortSpec::client).collect(), relayed: false };
    let mut info = DeploymentInfo::new("kubernetes", 0, launch);
    info.reports_leader = probes.has_leader() || leader_label.is_some();
    info.start_timeout = system.or_declared(KUBERNETES.fields, "start_limit");
    info.settle = system.or_declared(KUBERNETES.fields, "settle");
    let limits = RunLimits {
        is_offline: system.get_or_declared(KUBERNETES.fields, "offline"),
        allowed_kinds: system.get_or_declared(KUBERNETES.fields, "allow_outside_objects"),
    };
    let init = system.unexpanded().get("init");
    let selection = selection?;
    info.nodes = selection.nodes.len();
    info.node_names.clone_from(&selection.nodes);
    info.auxiliary_nodes = info.nodes - selection.ports.len();
    let is_spared = |node: &NodeId| selection.spared.contains(&selection.nodes[node.index()]);
    info.spared_nodes = NodeId::all(info.nodes).filter(is_spared).collect();
    let system = KubernetesSystem {
        source: source.map(|(source, _)| source),
        workloads,
        services,
        selection,
        ports,
        limits,
        current: Arc::default(),
        probes,
        leader_label,
        init,
        info,
    };
    Some(System::new(Arc::new(system), driver?))
}

/// The source with its objects, if those are attached. Errors are reported to the table.
fn read_source(system: &Table<'_>) -> Result<Option<(PodSource, Manifests)>, ()> {
    let [manifests, namespace, selector] = ["manifests", "namespace", "selector"].map(|key| system.get::<String>(key));
    let replicas: BTreeMap<String, u32> = system.get("replicas").unwrap_or_default();
    let attached = match (manifests, namespace, selector) {
        (Some(_), None, None) => None,
        (None, Some(namespace), Some(selector)) if replicas.is_empty() => {
            Some(PodSource::Attached { namespace, selector })
        }
        _ => {
            let help = "write `manifests` to deploy them, or `namespace` and `selector` without `replicas` to attach";
            system.error("", "these settings do not say where the pods come from", help);
            return Err(());
        }
    };
    let (key, what) = if attached.is_some() { ("selector", "the pods") } else { ("manifests", "the manifests") };
    let Some(json) = system.attached(key) else { return Ok(None) };
    let objects = json.and_then(|json| serde_json::from_str(json).map_err(|error| error.to_string().into()));
    let objects = objects
        .map_err(|Problem { message, hint }| system.error(key, format!("{what} cannot be read: {message}"), hint))?;
    let mut objects = Manifests { objects };
    for (workload, count) in &replicas {
        if !objects.set_replicas(workload, *count) {
            system.error(
                "replicas",
                format!("there is no Deployment or StatefulSet `{workload}`"),
                "name one of those",
            );
        }
    }
    Ok(Some((attached.unwrap_or_else(|| PodSource::Manifests(objects.clone())), objects)))
}

/// A pod that comes from the cluster has a status, and one of a manifest has none.
fn workloads_and_services(objects: &Manifests) -> (Vec<Workload>, Vec<Value>) {
    let running = objects.of_kind("Pod").filter(|pod| pod["status"]["phase"].is_string());
    let running = Vec::from_iter(running.cloned().map(Pod));
    let workloads = if running.is_empty() { objects.workloads() } else { Workload::from_pods(&running) };
    (workloads, objects.of_kind("Service").cloned().collect())
}

impl KubernetesSystem {
    /// The Kubernetes system behind a deployment, if it is one.
    pub fn from_deployment(deployment: &dyn Deployment) -> Option<&KubernetesSystem> {
        deployment.pods()?.downcast_ref()
    }

    /// The name of the Service that a node is, unless it is a pod.
    pub fn service_of(&self, node: NodeId) -> Option<&str> {
        self.selection.nodes[node.index()].strip_suffix(SERVICE_SUFFIX)
    }

    /// The workload of a node, unless it is a Service.
    pub fn workload_of(&self, node: NodeId) -> Option<&Workload> {
        self.workloads.iter().find(|workload| workload.replicas.contains(&self.selection.nodes[node.index()]))
    }

    /// The ports of a node that clients and probes use, by name.
    pub fn ports_of(&self, node: NodeId) -> BTreeMap<String, u16> {
        let mut ports = if self.service_of(node).is_some() { BTreeMap::new() } else { self.ports.clone() };
        ports.extend(self.selection.ports.get(node.index()).map(|port| (CLIENT_PORT.to_string(), *port)));
        ports
    }

    fn pod(&self, node: NodeId) -> Option<Pod> {
        lock(&self.current).pods.get(&self.selection.nodes[node.index()]).cloned()
    }

    fn fill(&self, command: &str, node: NodeId, site: &Site) -> String {
        let pod = self.pod(node).map_or_else(|| node.to_string(), |pod| pod.name().into());
        let current = lock(&self.current);
        NodeTemplates::new(&Servers::new(self, site), node)
            .with("{context}", current.context.clone())
            .with("{namespace}", current.namespace.clone())
            .with("{pod}", pod)
            .command(command)
    }

    /// Whether it belongs to the cluster that has a leader and replicas: the pods that clients connect
    /// to, or all pods if clients connect only to Services.
    fn is_member(&self, node: NodeId) -> bool {
        let is_pod = |node: NodeId| self.service_of(node).is_none();
        is_pod(node)
            && (node.index() < self.info.serving_nodes() || !NodeId::all(self.info.serving_nodes()).any(is_pod))
    }

    fn call(&self, action: Option<&str>, node: NodeId, site: &Site) -> Option<NodeCall> {
        let fill = |command: &str| self.fill(command, node, site);
        self.is_member(node).then(|| self.probes.call(action, &Servers::new(self, site), node, &fill))?
    }
}

impl Deployment for KubernetesSystem {
    fn info(&self) -> &DeploymentInfo {
        &self.info
    }

    fn pods(&self) -> Option<&dyn Any> {
        Some(self)
    }

    fn missing(&self) -> Vec<MissingDependency> {
        Vec::from_iter(Kubectl::missing())
    }

    fn versions(&self) -> Vec<(String, String)> {
        let containers = self.workloads.iter().flat_map(Workload::containers);
        containers.map(|container| ("image".to_string(), text(&container["image"]).to_string())).collect()
    }

    fn start_command(&self, _node: NodeId, _site: &Site) -> NodeSpec {
        unreachable!("pods are started by Kubernetes")
    }

    /// The addresses differ between this machine and the cluster, so requests name the node instead.
    fn hosts(&self, _site: &Site) -> Vec<String> {
        let host = |(name, port): (&String, &u16)| format!("{}:{port}", name.trim_end_matches(SERVICE_SUFFIX));
        self.selection.nodes.iter().zip(&self.selection.ports).map(host).collect()
    }

    fn readiness_probe(&self, node: NodeId, site: &Site) -> Option<ReadinessProbe> {
        let fill = |command: &str| self.fill(command, node, site);
        let has_probe = self.probes.has_ready() && node.index() < self.info.serving_nodes();
        has_probe.then(|| self.probes.readiness(&Servers::new(self, site), node, &fill))?
    }

    /// Without a probe of the plan, the backend's own checks are enough.
    fn poll_ready(&self, node: NodeId, site: &Site) -> Result<(), ProbeError> {
        self.readiness_probe(node, site).map_or(Ok(()), |probe| probe.run_within(self.info.start_timeout))
    }

    fn leader_probe(&self, node: NodeId, site: &Site) -> Option<LeaderProbe> {
        let fill = |command: &str| self.fill(command, node, site);
        self.is_member(node).then(|| self.probes.leader(&Servers::new(self, site), node, &fill))?
    }

    fn poll_status(&self, node: NodeId, site: &Site) -> Option<NodeStatus> {
        let Some(label) = &self.leader_label else { return self.leader_probe(node, site)?.run() };
        let pod = self.pod(node)?;
        Some(NodeStatus { leads: pod.has_label(label) && !pod.is_ending(), ..NodeStatus::default() })
    }

    fn as_lifecycle(&self) -> Option<&dyn Lifecycle> {
        Some(self)
    }

    fn as_administered(&self) -> Option<&dyn Administration> {
        Some(self)
    }
}

impl Administration for KubernetesSystem {
    fn actions(&self) -> Vec<String> {
        self.probes.actions().cloned().collect()
    }

    fn actions_of(&self, node: NodeId) -> Vec<String> {
        if self.is_member(node) { self.actions() } else { Vec::new() }
    }

    fn action(&self, name: &str, node: NodeId, site: &Site) -> Option<NodeCall> {
        self.call(Some(name), node, site)
    }

    fn read_replica(&self, node: NodeId, site: &Site) -> Option<NodeCall> {
        self.call(None, node, site)
    }

    fn read_replica_log(&self, node: NodeId, site: &Site) -> Option<NodeCall> {
        let fill = |command: &str| self.fill(command, node, site);
        self.is_member(node).then(|| self.probes.log_call(&Servers::new(self, site), node, &fill))?
    }
}

impl Lifecycle for KubernetesSystem {
    fn cluster_init(&self, site: &Site) -> Option<String> {
        let first = NodeId::all(self.info.nodes).find(|node| self.is_member(*node))?;
        Some(self.fill(&format!("set -e; {}", self.init.as_ref()?), first, site))
    }
}
