//! Implements [`LocalNodes`] for the pods of a run.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use base::thread::{in_parallel, lock};
use base::{NodeId, Time};
use deployments::kubernetes::{KubernetesSystem, Pod};
use fault::{CallFilter, DnsAnswer, FaultAction, Flow, Injection};
use local_backend::{
    DelayedLogs, DnsControl, FlowControl, HealthChecks, LimitControl, LinkTraffic, LocalNodes, Orchestrator,
};
use runner::logs::NodeExit;
use runner::startup::{NodeLauncher, NotReady, start_cluster};
use runner::{FaultEvidence, Journal, OutputLine, ResolvedFault, RunPlan, Stop, Traffic, Unsupported};
use sut::{CLIENT_PORT, ReadinessProbe, RunError, Site, System};
use testbed::RunTag;

use super::addresses::NodeAddresses;
use super::agents::MachineAgents;
use super::changes::ChangeTools;
use super::clients::ClientPods;
use super::faults::RunningFaults;
use super::limits::LimitedPods;
use super::network::{FilterLevel, PodFilters};
use super::protocol::{PodSignal, PortState};
use super::support::{self, AgentNeed};
use super::tracker::PodTracker;

const FOLLOW_INTERVAL: Duration = Duration::from_millis(20);
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a port of a ready pod may stay closed at the start. Only a missing readiness probe allows that.
const CLOSED_PORT_TIMEOUT: Duration = Duration::from_secs(60);
/// The source of the cluster's events on the timeline.
const EVENTS_SOURCE: &str = "kubernetes";

/// The nodes of a run.
pub(super) struct KubernetesNodes<'a> {
    system: &'a KubernetesSystem,
    /// As this machine reaches them.
    site: Site,
    inner_site: Site,
    tag: RunTag,
    tracker: Arc<PodTracker>,
    clients: Arc<ClientPods>,
    agents: Arc<MachineAgents>,
    addresses: NodeAddresses,
    filters: Mutex<PodFilters>,
    /// Held while they are led to new pods, so that an older state never comes after a newer one.
    following: Mutex<()>,
    faults: RunningFaults<'a>,
    limits: LimitedPods<'a>,
    /// The pods that are paused. A replica may have another pod by the time it is resumed.
    paused: Mutex<BTreeMap<NodeId, Pod>>,
}

impl<'a> KubernetesNodes<'a> {
    /// Gives the ready pods their addresses, and starts the agents that the plan's faults need.
    pub fn prepare(
        system: &'a KubernetesSystem,
        tools: ChangeTools,
        (clients, agents): (Arc<ClientPods>, Arc<MachineAgents>),
        plan: &RunPlan,
        tag: RunTag,
        journal: &Journal<'_>,
    ) -> Result<KubernetesNodes<'a>, String> {
        let addresses = NodeAddresses::create(&tools.api, system, &tools.namespaces, &clients)?;
        let folder = journal.folder().path().to_path_buf();
        let site = Site { layout: addresses.outer.clone(), folder, prefix: tag.key_prefix(), seed: plan.seed };
        let count = plan.system.nodes();
        let level = plan.schedule.faults.iter().map(|fault| filter_level(fault, count)).max();
        let filters =
            PodFilters::new(count, level.unwrap_or(FilterLevel::None), Arc::clone(&agents), clients.addresses());
        let nodes = KubernetesNodes {
            system,
            inner_site: Site { layout: addresses.inner.clone(), ..site.clone() },
            site,
            tag,
            tracker: Arc::clone(&tools.tracker),
            limits: LimitedPods::new(system, Arc::clone(&tools.tracker), Arc::clone(&agents)),
            faults: RunningFaults::new(system, tools, Arc::clone(&clients), journal),
            clients,
            agents,
            addresses,
            filters: Mutex::new(filters),
            following: Mutex::default(),
            paused: Mutex::default(),
        };
        if plan.schedule.faults.iter().any(|fault| support::agent_need(fault).is_some()) {
            let started = in_parallel(nodes.pods().into_iter().flatten(), |pod| nodes.agents.beside(&pod).map(drop));
            started.into_iter().collect::<Result<(), _>>()?;
        }
        nodes.follow_pods().pop().map_or(Ok(nodes), |error| Err(format!("the pods cannot be reached: {error}")))
    }

    fn name(&self, node: NodeId) -> &str {
        &self.system.selection.nodes[node.index()]
    }

    fn pod(&self, node: NodeId) -> Option<Pod> {
        self.tracker.state().pod_of(self.name(node)).map(|tracked| tracked.pod.clone())
    }

    fn pods(&self) -> Vec<Option<Pod>> {
        NodeId::all(self.system.selection.nodes.len()).map(|node| self.pod(node)).collect()
    }

    /// Leads the addresses and the filters to the current pods. Returns the errors.
    fn follow_pods(&self) -> Vec<String> {
        let _following = lock(&self.following);
        let pods = self.pods();
        let point = |(node, pod): (NodeId, &Option<Pod>)| {
            self.addresses.point(node, &pod.as_ref().map(Pod::addresses).unwrap_or_default()).err()
        };
        let errors = Vec::from_iter((0..).map(NodeId).zip(&pods).filter_map(point));
        if lock(&self.filters).level != FilterLevel::None {
            // An agent on a new machine takes a while to start, and faults must be able to end meanwhile.
            in_parallel(pods.iter().flatten(), |pod| self.agents.beside(pod).is_ok());
        }
        [errors, lock(&self.filters).follow(&pods)].concat()
    }

    /// Follows the pods until `stop` is set. What fails is tried again, because a container may have
    /// ended just then.
    pub fn keep_following(&self, stop: &Stop) {
        let mut followed = None;
        while !stop.is_set() {
            let version = Some(self.tracker.state().version);
            if version != followed {
                let errors = self.follow_pods();
                errors.iter().for_each(|error| log::debug!(target: "kubernetes_backend", "not followed yet: {error}"));
                if errors.is_empty() {
                    followed = version;
                } else {
                    std::thread::sleep(10 * FOLLOW_INTERVAL);
                }
            }
            std::thread::sleep(FOLLOW_INTERVAL);
        }
    }

    /// Why a helper pod is lost, if one is.
    pub fn lost(&self) -> Option<String> {
        self.clients.lost().or_else(|| self.agents.lost())
    }

    /// Ends the agents. Returns the notes for the report.
    pub fn close(&self) -> Vec<String> {
        [self.faults.notes(), self.agents.close()].concat()
    }

    /// The replicas that are no nodes and have failed by themselves, each with its exit.
    pub fn failed_helpers(&self) -> Vec<(String, String)> {
        self.faults.failed_helpers()
    }

    fn signal(&self, node: NodeId, signal: PodSignal) -> Option<FaultEvidence> {
        let pod = match signal {
            PodSignal::Resume => lock(&self.paused).remove(&node)?,
            _ => match self.pod(node) {
                Some(pod) => pod,
                None => return Some(FaultEvidence::new(false, format!("{node} had no pod"))),
            },
        };
        let name = match signal {
            PodSignal::Kill => "SIGKILL",
            PodSignal::Pause => "SIGSTOP",
            PodSignal::Resume => "SIGCONT",
        };
        let result = self.agents.signal(&pod, signal);
        match signal {
            PodSignal::Kill if matches!(result, Ok(1..)) => self.faults.record_kill(node, &pod),
            PodSignal::Pause => _ = lock(&self.paused).insert(node, pod.clone()),
            _ => {}
        }
        Some(match result {
            // The kubelet may have killed a paused container.
            Ok(0) => FaultEvidence::new(signal == PodSignal::Resume, format!("{node} had no process for {name}")),
            Ok(1) => FaultEvidence::new(true, format!("the process of the pod `{}` got {name}", pod.name())),
            Ok(count) => FaultEvidence::new(true, format!("{count} processes of the pod `{}` got {name}", pod.name())),
            Err(error) => FaultEvidence::new(false, format!("{node} got no {name}: {error}")),
        })
    }
}

fn filter_level(injection: &Injection, nodes: usize) -> FilterLevel {
    match support::agent_need(injection) {
        Some(AgentNeed::Filter) if crate::filter::needs_helper(injection, nodes) => FilterLevel::RulesAndHelper,
        Some(AgentNeed::Filter) => FilterLevel::Rules,
        _ => FilterLevel::None,
    }
}

impl LocalNodes for KubernetesNodes<'_> {
    fn site(&self) -> &Site {
        &self.site
    }

    fn run_tag(&self) -> Option<RunTag> {
        Some(self.tag.clone())
    }

    fn start_all(&self, system: &System, stop: &Stop, epoch: Instant) -> Result<(), RunError> {
        start_cluster(system, &self.site, &mut ReadyPods { nodes: self, system, stop, epoch, closed_since: None })?;
        self.faults.record_ready();
        Ok(())
    }

    fn prepare_fault(&self, system: &System, injection: &Injection) -> Option<Unsupported> {
        let ask_agent = |need| support::obstacle_of_agent(need, self.agents.obstacle.as_ref());
        support::unsupported(injection, system, &ask_agent).or_else(|| {
            let mut filters = lock(&self.filters);
            filters.level = filters.level.max(filter_level(injection, system.nodes()));
            drop(filters);
            let error = self.follow_pods().pop()?;
            Some(Unsupported::new(&format!("packets cannot be filtered: {error}"), "take the fault out"))
        })
    }

    fn apply(&self, _system: &System, actions: &[FaultAction]) -> Vec<FaultEvidence> {
        let errors = lock(&self.filters).set_links(actions);
        let mut evidence = Vec::from_iter(errors.into_iter().map(|error| FaultEvidence::new(false, error)));
        for signal in [PodSignal::Resume, PodSignal::Kill, PodSignal::Pause] {
            // The kubelet starts a killed container by itself, so `Start` needs nothing.
            let nodes = actions.iter().filter_map(|action| match (*action, signal) {
                (FaultAction::Kill(node), PodSignal::Kill)
                | (FaultAction::Pause(node), PodSignal::Pause)
                | (FaultAction::Resume(node), PodSignal::Resume) => Some(node),
                _ => None,
            });
            evidence.extend(in_parallel(nodes, |node| self.signal(node, signal)).into_iter().flatten());
        }
        evidence
    }

    fn terminate(&self, node: NodeId) -> FaultEvidence {
        FaultEvidence::new(false, format!("only Kubernetes stops {node}; use `delete-pod`"))
    }

    fn is_running(&self, node: NodeId) -> bool {
        self.system.service_of(node).is_some()
            || self.pod(node).is_some_and(|pod| pod.containers().any(|it| it.is_running()))
    }

    fn restart(&self, _system: &System, node: NodeId, _bin: Option<&str>) -> Vec<FaultEvidence> {
        vec![FaultEvidence::new(false, format!("only Kubernetes starts {node}"))]
    }

    fn finish(&self) {
        self.tracker.save_logs(&self.site.folder);
    }

    fn node_exit(&self, node: NodeId) -> Option<NodeExit> {
        self.faults.failure(self.name(node))
    }

    fn as_link_traffic(&self) -> Option<&dyn LinkTraffic> {
        Some(self)
    }

    fn as_flow_control(&self) -> Option<&dyn FlowControl> {
        Some(self)
    }

    fn as_dns_control(&self) -> Option<&dyn DnsControl> {
        Some(self)
    }

    fn as_limit_control(&self) -> Option<&dyn LimitControl> {
        Some(&self.limits)
    }

    fn as_delayed_logs(&self) -> Option<&dyn DelayedLogs> {
        Some(self)
    }

    fn as_health_checks(&self) -> Option<&dyn HealthChecks> {
        Some(self)
    }

    fn as_orchestrator(&self) -> Option<&dyn Orchestrator> {
        Some(self)
    }
}

impl Orchestrator for KubernetesNodes<'_> {
    fn inner_site(&self) -> &Site {
        &self.inner_site
    }

    fn begin_fault(&self, fault: &ResolvedFault) {
        self.faults.begin(fault);
    }

    fn end_fault(&self, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        self.faults.end(fault.id)
    }
}

impl HealthChecks for KubernetesNodes<'_> {
    /// A port of this machine accepts every connection, so the clients' pod tries the real one.
    fn health(&self, node: NodeId) -> Result<(), NotReady> {
        let not_ready = |reason: String| Err(NotReady::new(reason, None));
        if self.system.service_of(node).is_none() {
            let states = self.tracker.state();
            let Some(tracked) = states.pod_of(self.name(node)) else { return not_ready("it has no pod".into()) };
            if let Some(obstacle) = super::startup::obstacle(&states, &tracked.pod) {
                return not_ready(format!("its pod {}", obstacle.text));
            }
        }
        let Some(address) = self.inner_site.layout.address(node, CLIENT_PORT) else { return Ok(()) };
        match self.clients.first().probe(address, PROBE_TIMEOUT) {
            Ok(PortState::Open) => Ok(()),
            Ok(PortState::Refused) => not_ready(format!("its port {} refuses connections", address.port())),
            Ok(PortState::Silent) => not_ready(format!("its port {} does not answer the clients' pod", address.port())),
            Err(error) => not_ready(error),
        }
    }
}

impl LinkTraffic for KubernetesNodes<'_> {
    fn traffic(&self) -> Traffic {
        lock(&self.filters).traffic()
    }
}

impl FlowControl for KubernetesNodes<'_> {
    fn port(&self, node: NodeId, name: &str) -> Option<u16> {
        match self.system.ports_of(node).get(name) {
            None if name == CLIENT_PORT => {
                self.pod(node)?.port(self.faults.served_port(self.system.workload_of(node)?)?)
            }
            own => own.copied(),
        }
    }

    fn begin_flow(&self, fault: u32, flow: &Flow) -> Result<(), String> {
        lock(&self.filters).begin_flow(fault, flow)
    }

    fn end_flow(&self, fault: u32, flow: &Flow) -> Result<u64, String> {
        lock(&self.filters).change(flow.to, |filter| filter.end_flow(fault))?
    }

    fn end_call_flow(&self, fault: u32, flow: &Flow) -> Result<Option<CallFilter>, String> {
        lock(&self.filters).change(flow.to, |filter| filter.end_call_flow(fault))
    }
}

impl DnsControl for KubernetesNodes<'_> {
    fn begin_dns_fault(&self, fault: u32, node: NodeId, answer: DnsAnswer) -> Result<(), String> {
        lock(&self.filters).change(node, |filter| filter.begin_dns_fault(fault, answer))
    }

    fn end_dns_fault(&self, fault: u32, node: NodeId) -> Result<u64, String> {
        lock(&self.filters).change(node, |filter| filter.end_dns_fault(fault))
    }
}

impl DelayedLogs for KubernetesNodes<'_> {
    fn log_delay(&self) -> Option<Duration> {
        None
    }

    fn timed_logs(&self, epoch: Instant, record: &mut dyn FnMut(OutputLine)) {
        for event in &self.tracker.state().events {
            record(OutputLine::new(
                Time::ZERO + event.at.duration_since(epoch),
                EVENTS_SOURCE.into(),
                &event.to_string(),
            ));
        }
        let epoch = SystemTime::now() - epoch.elapsed();
        for (uid, name) in self.tracker.log_names() {
            // Without its file, a pod only lacks its lines on the timeline.
            let _ = self.tracker.logs.read(&uid, &mut |at, text| {
                record(OutputLine::new(Time::ZERO + at.duration_since(epoch).unwrap_or_default(), name.clone(), text));
                Ok(())
            });
        }
    }
}

/// The rest of the start, for pods that Kubernetes takes for ready: the plan's own probes and commands.
struct ReadyPods<'a> {
    nodes: &'a KubernetesNodes<'a>,
    system: &'a System,
    stop: &'a Stop,
    epoch: Instant,
    /// Since when the awaited node has been unhealthy, and why.
    closed_since: Option<(Instant, String)>,
}

impl NodeLauncher for ReadyPods<'_> {
    fn now(&self) -> Time {
        Time::ZERO + self.epoch.elapsed()
    }

    fn sleep(&mut self, span: Duration) -> Result<(), RunError> {
        if self.stop.is_set() {
            return Err(RunError::Interrupted { folder: self.nodes.site.folder.display().to_string() });
        }
        std::thread::sleep(span);
        Ok(())
    }

    fn start(&mut self, _nodes: &[NodeId], _deadline: Time) -> Result<(), RunError> {
        Ok(())
    }

    fn probe(&mut self, node: NodeId, other: Option<ReadinessProbe>) -> Result<Result<(), NotReady>, RunError> {
        let health = self.nodes.health(node);
        let since = self.closed_since.take().map_or_else(Instant::now, |(since, _)| since);
        self.closed_since = health.clone().err().map(|not_ready| (since, not_ready.reason));
        let limit = self.system.info().start_timeout;
        let probe = || {
            other.map_or_else(|| self.system.deployment.poll_ready(node, &self.nodes.site), |it| it.run_within(limit))
        };
        Ok(health.and_then(|()| probe().map_err(NotReady::from)))
    }

    fn exit_error(&mut self, awaited: NodeId) -> Option<RunError> {
        let (_, reason) = self.closed_since.as_ref().filter(|(since, _)| since.elapsed() > CLOSED_PORT_TIMEOUT)?;
        Some(self.start_error(awaited, &format!("does not serve: {reason}")))
    }

    fn start_error(&self, node: NodeId, what: &str) -> RunError {
        self.nodes.finish();
        runner::logs::start_error(node, what, &self.nodes.site.node_folder(node).join("log"))
    }
}
