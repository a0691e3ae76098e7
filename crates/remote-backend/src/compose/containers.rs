//! Implements [`LocalNodes`] for the containers of a project: injects faults through the engine,
//! and reads the evidence back from it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use base::NodeId;
use base::thread::{in_parallel, lock};
use deployments::compose::{ComposeProject, ComposeSystem};
use fault::{CallFilter, DnsAnswer, FaultAction, Flow, Injection, Requirement};
use local_backend::{
    DelayedLogs, DnsControl, FlowControl, HealthChecks, LimitControl, LinkTraffic, LocalNodes, ResourceMeter, Services,
    TappedNetwork,
};
use report::NoteKind;
use runner::folder::short_path;
use runner::logs::NodeExit;
use runner::startup::{NotReady, start_cluster};
use runner::{FaultEvidence, Folder, RunPlan, Stop, Traffic, Unsupported};
use serde_json::Value;
use sut::{CLIENT_PORT, RunError, Site, System};
use testbed::{Footprint, Guard, ProcessTreeMeter, RunTag};

use crate::compose::egress::EgressFilter;
use crate::compose::engine::{self, ContainerState};
use crate::compose::launcher::ComposeLauncher;
use crate::compose::limits::ContainerLimits;
use crate::compose::localhost::LocalhostPorts;
use crate::compose::networks::ProjectNetworks;
use crate::compose::packets::PacketMeter;
use crate::compose::restarts::RestartLog;
use crate::compose::tools::{ContainerNetwork, HostTools};
use crate::compose::upgrades::ReplacedLog;
use crate::filter::NodeFilter;

/// The services of a run.
pub(crate) struct ComposeNodes<'a> {
    pub system: &'a ComposeSystem,
    pub project: &'a ComposeProject,
    pub tools: &'a HostTools<'a>,
    pub site: Site,
    tag: RunTag,
    _port_locks: Vec<OwnedFd>,
    /// The Compose file that the run starts.
    pub compose_file: Value,
    /// The services of each node: the owner of its network namespace, then those that join it.
    pub services: Vec<Vec<String>>,
    has_link_faults: bool,
    needs_helper: bool,
    /// Set once a test has requested a network fault. Every node then has its filter and its helper.
    has_requested_links: AtomicBool,
    /// Why that was not possible.
    no_filter: OnceLock<Option<Unsupported>>,
    /// The addresses of the clients.
    gateways: Vec<IpAddr>,
    pub egress: EgressFilter,
    pub networks: ProjectNetworks,
    tracked: Mutex<Vec<TrackedNode>>,
    /// The first process of each container on this machine, also of the services that are no nodes.
    root_processes: Mutex<Vec<u32>>,
    restart_log: Mutex<RestartLog>,
    /// By service.
    pub replaced_logs: Mutex<BTreeMap<String, ReplacedLog>>,
    /// The services in which a command was started since they were last paused.
    pub exec_services: Mutex<BTreeSet<String>>,
    pub(super) limits: Mutex<ContainerLimits>,
}

/// The state of a node that is kept between faults.
#[derive(Default)]
struct TrackedNode {
    /// The last known states of its services.
    states: Vec<ContainerState>,
    /// Its addresses when it last ran.
    addresses: Vec<IpAddr>,
    filter: NodeFilter,
    meter: ProcessTreeMeter,
    packets: PacketMeter,
    starts: u32,
    /// How often the engine has started it again by itself, after it was ready.
    restarts: u64,
}

impl<'a> ComposeNodes<'a> {
    /// Creates the networks and copies the mounts. Also returns notes for the report.
    pub fn prepare(
        system: &'a ComposeSystem,
        project: &'a ComposeProject,
        tools: &'a HostTools<'a>,
        guard: &Guard,
        plan: &RunPlan,
        folder: &Folder,
    ) -> Result<(ComposeNodes<'a>, Vec<String>), RunError> {
        let mut isolated = project.clone();
        let prefix = tools.docker.name_of("");
        let networks = ProjectNetworks::create(tools.docker, project)?;
        let proxy = crate::compose::outside_proxy::ComposeProxy::start(plan, &networks)?;
        let egress = EgressFilter::new(project, &networks, &plan.system.info().allowed_hosts, proxy, tools.docker);
        let egress_note = egress.apply(system, tools)?;
        let proxy_note = egress.check_proxy(system, plan)?;
        let mut localhost = LocalhostPorts::claim(system, plan, &networks)?;
        let copied =
            crate::compose::mounts::redirect_to_copies(&mut isolated, &plan.system.info().allowed_paths, tools)?;
        crate::compose::exec::mount_sdk_folders(&mut isolated, plan, folder)?;
        egress.proxy(system).map(|proxy| proxy.add_to(&mut isolated, folder)).transpose()?;
        let tag = guard.tag();
        let layout =
            crate::compose::addresses::layout(system, project, &networks, &tag, plan, &mut localhost.published)?;
        let mut compose_file =
            crate::compose::rewrite::compose_file(system, &isolated, &prefix, &networks, &localhost.published);
        if egress.is_installed() {
            crate::compose::rewrite::add_name_servers(&mut compose_file, &networks);
        }
        let build_notes = crate::compose::mounts::exclude_runs_from_builds(&mut compose_file, tools);
        let mut notes = vec![format!("the Compose project is `{}`", tools.docker.name())];
        notes.extend(copied.iter().map(|path| format!("`{}` is mounted as a copy, with its files", short_path(path))));
        notes.extend(egress_note.into_iter().chain(proxy_note));
        notes.extend(build_notes);
        notes.extend(localhost.notes);
        if !networks.is_reachable {
            notes.push("this machine cannot reach the containers' addresses, so clients use published ports".into());
        }
        let services: Vec<_> = system.selection.nodes.iter().map(|node| services_of(node, system, project)).collect();
        let tracked = Mutex::new(services.iter().map(|_| TrackedNode::default()).collect());
        let site = Site { layout, folder: folder.path().to_path_buf(), prefix, seed: plan.seed };
        let has_dns_faults = plan.schedule.faults.iter().any(|it| it.spec.kind.name == fault::DNS.name);
        let has_link_faults =
            plan.schedule.faults.iter().any(|it| it.spec.kind.needs.contains(&Requirement::LinkRules));
        let needs_helper = plan.schedule.faults.iter().any(|it| crate::filter::needs_helper(it, services.len()));
        let gateways = networks.gateways.iter().map(|address| IpAddr::V4(*address)).collect();
        notes.extend(crate::compose::rewrite::external_notes(project));
        notes.extend(crate::compose::restarts::note(system, project));
        let nodes = ComposeNodes {
            system,
            project,
            tools,
            site,
            tag,
            _port_locks: localhost.locks,
            compose_file,
            services,
            has_link_faults: has_link_faults || has_dns_faults,
            needs_helper,
            has_requested_links: AtomicBool::new(false),
            no_filter: OnceLock::new(),
            gateways,
            egress,
            networks,
            tracked,
            root_processes: Mutex::default(),
            restart_log: Mutex::default(),
            replaced_logs: Mutex::default(),
            exec_services: Mutex::default(),
            limits: Mutex::default(),
        };
        Ok((nodes, notes))
    }

    /// Begins `up --detach` for the run's project. Compose adds what it prints to the file `output`.
    pub fn spawn_up(&self, file: &Value, options: &[&str], services: &[String], output: &Path) -> io::Result<Child> {
        let docker = self.tools.docker;
        let source = &self.project.source;
        let mut command = docker.adopt(source.program.command());
        command.args(["--project-name", docker.name(), "--file", "-", "--project-directory"]).arg(source.folder());
        command.args(["up", "--detach"]).args(options).args(services);
        command.envs(&source.env).current_dir(source.folder());
        let output = File::options().create(true).append(true).open(output)?;
        let mut child = command.stdin(Stdio::piped()).stdout(output.try_clone()?).stderr(output).spawn()?;
        if let Some(mut input) = child.stdin.take() {
            // If Compose stops reading, its output says why.
            let _ = input.write_all(crate::compose::rewrite::to_text(file).as_bytes());
        }
        Ok(child)
    }

    /// Copies a service's log into the run folder, and returns the file.
    pub fn save_log(&self, service: &str) -> PathBuf {
        let file = self.site.folder.join("nodes").join(service).join("log");
        let earlier = lock(&self.replaced_logs).get(service).map(|log| log.text.clone()).unwrap_or_default();
        // The recorder reports a full disk.
        let _ = engine::save_log(self.tools.docker, service, &earlier, &file);
        file
    }

    /// Notes on failed services that are not nodes, and on those that their policies have restarted.
    ///
    /// # Errors
    /// If a node's container is gone, because it is then unknown whether the node stayed up.
    pub fn record_exits(&self, journal: &mut runner::Journal<'_>) -> Result<(), RunError> {
        let mut states = engine::inspect(self.tools.docker, self.project.services.keys());
        if let Some(gone) = self.services.iter().flatten().find(|service| !states.contains_key(*service)) {
            let text = format!("the container of `{gone}` was removed during the run, or the engine has stopped");
            return Err(RunError::Unavailable(text));
        }
        let restarted = self
            .system
            .selection
            .nodes
            .iter()
            .zip(lock(&self.tracked).iter())
            .filter(|(_, it)| it.restarts > 0)
            .map(|(name, node)| format!("restarts of `{name}` by its restart policy: {}", node.restarts))
            .collect::<Vec<_>>();
        states.retain(|name, state| state.exit_code != 0 && !self.services.iter().flatten().any(|node| node == name));
        for (name, state) in &states {
            state.exit().into_iter().try_for_each(|exit| journal.service_ended(name, &exit))?;
        }
        journal.notes(NoteKind::Event, restarted)
    }

    /// How often the engine was seen to start a node again by itself.
    pub fn policy_restarts(&self, node: NodeId) -> u64 {
        lock(&self.tracked)[node.index()].restarts
    }

    /// The nodes behind the endpoints that have had no traffic.
    pub fn idle_nodes(&self) -> Vec<String> {
        let selection = &self.system.selection;
        let tracked = lock(&self.tracked);
        let behind = selection.nodes.iter().zip(tracked.iter()).skip(selection.endpoints.len());
        behind.filter(|(_, node)| node.packets.is_idle()).map(|(name, _)| name.clone()).collect()
    }

    fn save_logs(&self) {
        let states = engine::inspect(self.tools.docker, self.project.services.keys());
        states.keys().for_each(|service| drop(self.save_log(service)));
    }

    /// Reads the states of all nodes from the engine.
    fn refresh(&self) -> MutexGuard<'_, Vec<TrackedNode>> {
        let mut tracked = lock(&self.tracked);
        let mut states = engine::inspect(self.tools.docker, self.project.services.keys());
        lock(&self.restart_log).observe(self.tools.docker, &states);
        *lock(&self.root_processes) = states.values().filter_map(ContainerState::local_pid).collect();
        for (node, services) in tracked.iter_mut().zip(&self.services) {
            // The engine counts from 0 after each `docker start`.
            let restarts_before = node.states.first().map_or(u64::MAX, |state| state.restarts);
            node.states =
                services.iter().map(|service| states.remove(service).unwrap_or_else(ContainerState::missing)).collect();
            node.restarts += node.states[0].restarts.saturating_sub(restarts_before);
            if !node.states[0].addresses.is_empty() {
                node.addresses.clone_from(&node.states[0].addresses);
            }
        }
        tracked
    }

    /// The states of a node's containers, as the engine has them now.
    pub(super) fn current_states(&self, node: NodeId) -> Vec<ContainerState> {
        self.refresh()[node.index()].states.clone()
    }

    /// Calls `docker` once for all containers of these nodes.
    fn docker(&self, arguments: &[&str], nodes: &[NodeId]) -> Result<String, testbed::Error> {
        let services = nodes.iter().flat_map(|node| &self.services[node.index()]);
        let containers = services.map(|service| self.tools.docker.name_of(service));
        self.tools.docker.run(arguments.iter().map(ToString::to_string).chain(containers))
    }

    /// Runs `docker COMMAND` on these nodes. The evidence holds if all their containers then have
    /// `status`.
    fn change_status(&self, command: &str, status: &str, nodes: &[NodeId]) -> Vec<FaultEvidence> {
        let result = self.docker(&[command], nodes);
        self.status_evidence(command, status, nodes, result.err())
    }

    /// The evidence after `docker COMMAND`, which may have ended with an error.
    fn status_evidence(
        &self,
        command: &str,
        status: &str,
        nodes: &[NodeId],
        error: Option<testbed::Error>,
    ) -> Vec<FaultEvidence> {
        let tracked = self.refresh();
        let evidence = |node: &NodeId| {
            let states = &tracked[node.index()].states;
            let seen: Vec<String> = states.iter().map(ContainerState::to_string).collect();
            let failure = error.as_ref().map_or(String::new(), |error| format!("; {error}"));
            let holds = error.is_none() && states.iter().all(|state| state.status == status);
            FaultEvidence::new(
                holds,
                plan::secret::redact(&format!("{node} after `docker {command}`: {}{failure}", seen.join(", "))),
            )
        };
        nodes.iter().map(evidence).collect()
    }

    /// Samples the CPU time and the counters of these nodes before their processes exit.
    fn before_stop(&self, nodes: &[NodeId]) {
        lock(&self.limits).groups.sample();
        let mut tracked = lock(&self.tracked);
        for node in nodes {
            tracked[node.index()].footprint(*node);
        }
    }

    fn start(&self, nodes: &[NodeId]) -> Vec<FaultEvidence> {
        let mut evidence = self.change_status("start", "running", nodes);
        evidence.extend(self.after_start(nodes).into_iter().map(failed));
        evidence
    }

    /// Reinstalls the link rules of these nodes after a start. Returns the errors.
    fn after_start(&self, nodes: &[NodeId]) -> Vec<String> {
        let mut tracked = lock(&self.tracked);
        let mut failures = Vec::new();
        let is_requested = self.has_requested_links.load(Ordering::Relaxed);
        for node in nodes {
            let node = &mut tracked[node.index()];
            node.starts += 1;
            if let Some(pid) = node.states[0].local_pid() {
                node.packets.sample(pid);
            }
            if (self.has_link_faults || is_requested) && node.states[0].is_up() {
                let network = ContainerNetwork(self.tools, &node.states[0]);
                failures.extend(node.filter.enter(&network, self.needs_helper || is_requested).err());
            }
        }
        // An IPv6 address is not fixed, so the rules of the peers may need the new one.
        let is_affected = |node: &NodeId| {
            let filter = &tracked[node.index()].filter;
            filter.drops_from(nodes) || (nodes.contains(node) && filter.has_rules())
        };
        let receivers = NodeId::all(tracked.len()).filter(is_affected).collect();
        failures.extend(install_filters(&mut tracked, &receivers));
        failures
    }

    /// Prepares all nodes for any network fault, or returns why that fails.
    fn enter_networks(&self) -> Option<Unsupported> {
        if let Some(unsupported) = self.tools.filter_obstacle() {
            return Some(unsupported);
        }
        let mut failures = self.follow_restarts();
        self.has_requested_links.store(true, Ordering::Relaxed);
        let mut tracked = self.refresh();
        let running = tracked.iter_mut().filter(|node| node.states[0].is_up());
        let entered =
            in_parallel(running, |node| node.filter.enter(&ContainerNetwork(self.tools, &node.states[0]), true));
        failures.extend(entered.into_iter().filter_map(Result::err));
        let reason = format!("packets cannot be filtered: {}", failures.pop()?);
        Some(Unsupported::new(&reason, "run it in virtual time: `--set testbed=virtual`"))
    }

    /// Reinstalls the rules of the nodes that their policies have restarted. Returns the errors.
    fn follow_restarts(&self) -> Vec<String> {
        if !self.system.keeps_restart_policy {
            return Vec::new();
        }
        let is_outdated = |(_, node): &(NodeId, &TrackedNode)| {
            node.states[0].is_up() && node.filter.is_outdated(&node.states[0].pid.to_string())
        };
        let restarted = Vec::from_iter((0..).map(NodeId).zip(&*self.refresh()).filter(is_outdated).map(|(id, _)| id));
        self.after_start(&restarted)
    }

    /// Changes the filter of a node, and installs it.
    fn change_filter<T>(&self, node: NodeId, change: impl FnOnce(&mut NodeFilter) -> T) -> Result<T, String> {
        let mut failures = self.follow_restarts();
        let mut tracked = lock(&self.tracked);
        let result = change(&mut tracked[node.index()].filter);
        failures.extend(install_filters(&mut tracked, &[node].into()));
        failures.pop().map_or(Ok(result), Err)
    }

    fn set_links(&self, actions: &[FaultAction]) -> Vec<FaultEvidence> {
        let mut tracked = lock(&self.tracked);
        let mut receivers = BTreeSet::new();
        let mut links_to_reset = Vec::new();
        for action in actions {
            if let FaultAction::Link { from, to, rule } = *action {
                let before = tracked[to.index()].filter.set(from, rule);
                if before.reset_on_heal && !rule.reset_on_heal {
                    links_to_reset.push((from, to));
                }
                receivers.insert(to);
            }
        }
        let mut failures = install_filters(&mut tracked, &receivers);
        // Only now can a reset reach the other end.
        for (from, to) in links_to_reset {
            let peers = tracked[from.index()].addresses.clone();
            failures.extend(tracked[to.index()].filter.reset(&peers, None).err());
        }
        failures.into_iter().map(failed).collect()
    }
}

impl LocalNodes for ComposeNodes<'_> {
    fn site(&self) -> &Site {
        &self.site
    }

    fn as_services(&self) -> Option<&dyn Services> {
        Some(self)
    }

    fn run_tag(&self) -> Option<RunTag> {
        Some(self.tag.clone())
    }

    fn start_all(&self, system: &System, stop: &Stop, _epoch: Instant) -> Result<(), RunError> {
        start_cluster(system, &self.site, &mut ComposeLauncher::new(self, stop))?;
        let nodes = Vec::from_iter(NodeId::all(self.services.len()));
        crate::compose::restarts::apply(self.system, self.project, self.tools.docker, self.services.iter().flatten())?;
        drop(self.refresh());
        lock(&self.restart_log).ready_services = self.services.concat();
        let mut failures = self.after_start(&nodes);
        self.save_logs();
        if self.has_link_faults {
            // This waits until the shells have started.
            failures.extend(install_filters(&mut lock(&self.tracked), &nodes.into_iter().collect()));
        }
        failures.pop().map_or(Ok(()), |why| Err(RunError::Unavailable(format!("packets cannot be filtered: {why}"))))
    }

    fn prepare_fault(&self, system: &System, injection: &Injection) -> Option<Unsupported> {
        crate::compose::unsupported(injection, system, self.project, &|| {
            self.no_filter.get_or_init(|| self.enter_networks()).clone()
        })
    }

    fn apply(&self, _system: &System, actions: &[FaultAction]) -> Vec<FaultEvidence> {
        let mut evidence = Vec::from_iter(self.follow_restarts().into_iter().map(failed));
        evidence.extend(self.set_links(actions));
        let mut commands: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
        for action in actions {
            match *action {
                FaultAction::Kill(node) => commands.entry("kill").or_default().push(node),
                FaultAction::Start(node) => commands.entry("start").or_default().push(node),
                FaultAction::Resume(node) => commands.entry("unpause").or_default().push(node),
                FaultAction::Pause(node) => commands.entry("pause").or_default().push(node),
                FaultAction::Link { .. } => {}
                _ => evidence.push(failed(format!("`{action}` is not possible here"))),
            }
        }
        if let Some(nodes) = commands.get("kill") {
            self.before_stop(nodes);
            evidence.extend(self.change_status("kill", "exited", nodes));
        }
        evidence.extend(commands.get("start").into_iter().flat_map(|nodes| self.start(nodes)));
        commands.get("pause").into_iter().flatten().for_each(|node| self.wait_for_execs(*node));
        for (command, status) in [("unpause", "running"), ("pause", "paused")] {
            evidence
                .extend(commands.get(command).into_iter().flat_map(|nodes| self.change_status(command, status, nodes)));
        }
        evidence
    }

    /// Sends each container its configured stop signal.
    fn terminate(&self, node: NodeId) -> FaultEvidence {
        self.before_stop(&[node]);
        let tracked = self.refresh();
        let signal =
            |state: &ContainerState| self.tools.docker.run(["kill", "--signal", &state.stop_signal, &state.id]);
        match tracked[node.index()].states.iter().try_for_each(|state| signal(state).map(drop)) {
            Ok(()) => FaultEvidence::new(true, format!("{node} got {}", tracked[node.index()].states[0].stop_signal)),
            Err(error) => failed(format!("{node} was not stopped: {error}")),
        }
    }

    fn is_running(&self, node: NodeId) -> bool {
        self.refresh()[node.index()].states.iter().any(ContainerState::is_up)
    }

    fn restart(&self, _system: &System, node: NodeId, image: Option<&str>) -> Vec<FaultEvidence> {
        // It fails for containers that have stopped in time.
        let _ = self.docker(&["kill"], &[node]);
        let Some(image) = image else { return self.start(&[node]) };
        if let Err(error) = self.replace_containers(node, image) {
            let mut evidence = self.start(&[node]);
            evidence.push(failed(format!("the upgrade of {node} has failed: {error}")));
            return evidence;
        }
        let mut evidence = self.status_evidence("compose up", "running", &[node], None);
        evidence.extend(self.after_start(&[node]).into_iter().map(failed));
        evidence
    }

    fn finish(&self) {
        self.save_logs();
        drop(self.refresh());
    }

    fn node_exit(&self, node: NodeId) -> Option<NodeExit> {
        if let Some(crash) = lock(&self.restart_log).crash(&self.services[node.index()]) {
            return Some(crash);
        }
        let tracked = lock(&self.tracked);
        let node_service = &self.system.selection.nodes[node.index()];
        let mut states = self.services[node.index()].iter().zip(&tracked[node.index()].states);
        states.find_map(|(service, state)| {
            let exit = state.exit()?;
            let description = if service == node_service { exit } else { format!("{exit} of its service `{service}`") };
            Some(NodeExit::new(description, state.signal()))
        })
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
        Some(self)
    }

    fn as_delayed_logs(&self) -> Option<&dyn DelayedLogs> {
        Some(self)
    }

    fn as_tapped_network(&self) -> Option<&dyn TappedNetwork> {
        Some(self)
    }

    fn as_resource_meter(&self) -> Option<&dyn ResourceMeter> {
        Some(self)
    }

    fn as_health_checks(&self) -> Option<&dyn HealthChecks> {
        Some(self)
    }
}

impl LinkTraffic for ComposeNodes<'_> {
    fn traffic(&self) -> Traffic {
        let dropped =
            in_parallel((0..).map(NodeId).zip(lock(&self.tracked).iter_mut()), |(id, node)| node.filter.dropped(id));
        dropped.into_iter().flatten().collect()
    }
}

impl FlowControl for ComposeNodes<'_> {
    fn port(&self, node: NodeId, name: &str) -> Option<u16> {
        let endpoint = self.system.selection.endpoints.get(node.index()).filter(|_| name == CLIENT_PORT);
        endpoint.map(|endpoint| endpoint.port).or(self.system.ports.get(name).copied())
    }

    fn alias_port(&self, node: NodeId, alias: u16, port: u16) -> Result<(), String> {
        if let Some(unsupported) = self.no_filter.get_or_init(|| self.enter_networks()) {
            return Err(unsupported.to_string());
        }
        self.change_filter(node, |filter| filter.alias_port(alias, port))?
    }

    fn begin_flow(&self, fault: u32, flow: &Flow) -> Result<(), String> {
        let addresses = |host: &Option<NodeId>| match host {
            Some(node) => lock(&self.tracked)[node.index()].addresses.clone(),
            None => self.gateways.clone(),
        };
        let peers = flow.from.iter().flat_map(addresses).collect();
        self.change_filter(flow.to, |filter| filter.begin_flow(fault, flow, peers))?
    }

    fn end_flow(&self, fault: u32, flow: &Flow) -> Result<u64, String> {
        self.change_filter(flow.to, |filter| filter.end_flow(fault))?
    }

    fn end_call_flow(&self, fault: u32, flow: &Flow) -> Result<Option<CallFilter>, String> {
        self.change_filter(flow.to, |filter| filter.end_call_flow(fault))
    }
}

impl DnsControl for ComposeNodes<'_> {
    fn begin_dns_fault(&self, fault: u32, node: NodeId, answer: DnsAnswer) -> Result<(), String> {
        self.change_filter(node, |filter| filter.begin_dns_fault(fault, answer))
    }

    fn end_dns_fault(&self, fault: u32, node: NodeId) -> Result<u64, String> {
        self.change_filter(node, |filter| filter.end_dns_fault(fault))
    }
}

impl DelayedLogs for ComposeNodes<'_> {
    fn log_delay(&self) -> Option<Duration> {
        None
    }

    fn timed_logs(&self, epoch: Instant, record: &mut dyn FnMut(runner::OutputLine)) {
        let epoch = SystemTime::now() - epoch.elapsed();
        let time_in_run = |at: SystemTime| base::Time::ZERO + at.duration_since(epoch).unwrap_or_default();
        drop(self.refresh());
        lock(&self.restart_log).lines(time_in_run).for_each(&mut *record);
        for service in self.project.services.keys() {
            let mut lines = lock(&self.replaced_logs).get(service).map(|it| it.timed_lines.clone()).unwrap_or_default();
            lines.extend(engine::timed_log(self.tools.docker, service).unwrap_or_default());
            for (at, text) in lines {
                record(runner::OutputLine::new(time_in_run(at), service.clone(), &text));
            }
        }
    }
}

impl ResourceMeter for ComposeNodes<'_> {
    fn cpu(&self, node: NodeId) -> Option<Duration> {
        let tracked = &mut lock(&self.tracked)[node.index()];
        tracked.footprint(node);
        tracked.meter.cpu()
    }

    fn footprints(&self) -> Vec<Footprint> {
        // A filter that cannot be entered fails the next fault.
        drop(self.follow_restarts());
        lock(&self.limits).groups.sample();
        let mut tracked = lock(&self.tracked);
        NodeId::all(tracked.len()).filter_map(|node| tracked[node.index()].footprint(node)).collect()
    }

    fn disk_bytes(&self, node: NodeId) -> Option<u64> {
        local_backend::folder_size(&self.site.node_folder(node).join("data"))
    }

    fn root_processes(&self) -> Option<Vec<u32>> {
        Some(lock(&self.root_processes).clone()).filter(|roots| !roots.is_empty())
    }

    fn root_processes_of(&self, node: NodeId) -> Vec<u32> {
        lock(&self.tracked)[node.index()].states.iter().filter_map(ContainerState::local_pid).collect()
    }
}

impl HealthChecks for ComposeNodes<'_> {
    fn health(&self, node: NodeId) -> Result<(), NotReady> {
        let reason = self.refresh()[node.index()].states.iter().find_map(ContainerState::why_not_ready);
        if let Some(reason) = reason {
            log::debug!(target: "compose_backend", "the containers of {node} are not healthy");
            return Err(NotReady::new(reason, None));
        }
        let has_own_probe = self.system.probes.has_ready();
        let endpoint = if has_own_probe { None } else { self.site.layout.address(node, CLIENT_PORT) };
        let probed = endpoint.into_iter().chain(self.site.layout.address(node, ComposeSystem::READY_PORT));
        probed.filter(|address| address.ip().is_loopback()).try_for_each(crate::compose::launcher::stays_connected)
    }
}

impl TrackedNode {
    /// Samples resource usage; `None` if the node is down or its processes are on another machine.
    fn footprint(&mut self, node: NodeId) -> Option<Footprint> {
        let roots: Vec<u32> = self.states.iter().filter_map(ContainerState::local_pid).collect();
        if let Some(pid) = roots.first() {
            self.packets.sample(*pid);
        }
        self.meter.footprint(node, self.starts, &roots)
    }
}

/// The services of a node. A service that shares another's network namespace restarts with it,
/// because it would otherwise stay in the old namespace.
fn services_of(node: &str, system: &ComposeSystem, project: &ComposeProject) -> Vec<String> {
    let owner = project.network_owner(node);
    let joins = |name: &&String| {
        *name != owner && project.network_owner(name) == owner && !system.selection.jobs.contains(name)
    };
    [owner.to_string()].into_iter().chain(project.services.keys().filter(joins).cloned()).collect()
}

/// Installs the rules of these nodes in parallel. Returns the errors.
fn install_filters(tracked: &mut [TrackedNode], receivers: &BTreeSet<NodeId>) -> Vec<String> {
    let addresses: Vec<Vec<IpAddr>> = tracked.iter().map(|node| node.addresses.clone()).collect();
    let nodes = (0..).map(NodeId).zip(tracked);
    let installed = in_parallel(nodes, |(id, node)| {
        if receivers.contains(&id) && node.states[0].is_up() { node.filter.install(&addresses) } else { Ok(()) }
    });
    installed.into_iter().filter_map(Result::err).collect()
}

fn failed(text: String) -> FaultEvidence {
    FaultEvidence::new(false, text)
}
