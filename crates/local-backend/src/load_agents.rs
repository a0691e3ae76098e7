//! Runs the load of a plan on load agents. The controller still sends the setup, the final reads and
//! the probes itself.
//!
//! An agent gets the plan and the nodes' addresses, and builds its clients as the controller does.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use base::{NodeId, Seed};
use history::Phase;
use load::Shard;
use load::agents::{AgentLoad, AgentRecorder, AgentSettings, AgentSpec, AgentTeam, Job, MemoryFile};
use report::AgentsReport;
use runner::{Folder, PortablePlan, Registry, RunPlan};
use serde::{Deserialize, Serialize};
use sut::{Layout, NodeAddress, RunError, Site, System};

use self::files::ClientFiles;
use crate::nodes::LocalNodes;

mod files;

/// The argument of `assize agent` for plans.
pub const AGENT_KIND: &str = "plan";

/// What an agent needs to build its clients; sent as the `description` of its [`Job`].
#[derive(Clone, Serialize, Deserialize)]
struct PlanJob {
    plan: PortablePlan,
    nodes: Vec<(IpAddr, BTreeMap<String, u16>)>,
    prefix: String,
    seed: u64,
    /// The run folder, or its stand-in below a remote agent's own folder.
    folder: PathBuf,
    /// Where the job's files go, and whether each holds a secret.
    files: Vec<(PathBuf, bool)>,
}

/// The agents of a run. They are started for the first load, so a run without load needs none.
pub(crate) struct PlanAgents {
    settings: AgentSettings,
    pub(crate) plan: PortablePlan,
    effective: plan::EffectivePlan,
    threads: usize,
    folder: Folder,
    pub(crate) recorders: Vec<AgentRecorder>,
    pub(crate) team: Option<AgentTeam>,
}

impl PlanAgents {
    /// The agents of a plan, if it has any.
    ///
    /// # Errors
    /// If one is on another host, and the nodes can be reached from this machine only.
    pub(crate) fn from_plan(
        plan: &RunPlan,
        nodes: &dyn LocalNodes,
        folder: &Folder,
    ) -> Result<Option<PlanAgents>, RunError> {
        let Some(settings) = plan.load.agents.clone() else { return Ok(None) };
        let is_loopback = plan.system.servers(nodes.agents_site()).endpoints.iter().any(|it| it.ip().is_loopback());
        let remote = settings.agents.iter().find(|agent| !agent.is_local());
        if let Some(agent) = remote.filter(|_| is_loopback || nodes.load_namespace().is_separate()) {
            let location =
                if is_loopback { "on this machine's loopback" } else { "in network namespaces of this machine" };
            return Err(RunError::Unavailable(format!(
                "agent `{}` cannot reach nodes {location}; use `testbed = \"ssh\"`, endpoints that it can reach, or the agent `local`",
                agent.host
            )));
        }
        Ok(Some(PlanAgents {
            settings,
            plan: PortablePlan::from_plan(plan),
            effective: plan.settings.clone(),
            threads: plan.load.client.threads,
            folder: folder.clone(),
            recorders: Vec::new(),
            team: None,
        }))
    }

    /// The threads of all agents together.
    pub(crate) fn all_threads(&self) -> usize {
        self.settings.agents.len() * self.threads
    }

    /// Stores the results of the load phase. Warm-up results are stored only if an agent was
    /// lost, since the run may end there.
    pub(crate) fn save_report(&self, phase: Phase) -> io::Result<()> {
        let report = self.team.as_ref().map(AgentTeam::report);
        let report = report.filter(|report| phase == Phase::Load || !report.missing_load().is_empty());
        report.map_or(Ok(()), |report| self.folder.write_json(AgentsReport::FILE, &report))
    }

    /// Starts the agents. The nodes must be ready, because their certificates go with the job.
    pub(crate) fn start(&mut self, system: &System, site: &Site, epoch: Instant) -> Result<AgentTeam, RunError> {
        let local = PlanJob {
            plan: self.plan.clone(),
            nodes: site.layout.nodes.iter().map(|node| (node.ip, node.ports.clone())).collect(),
            prefix: site.prefix.clone(),
            seed: site.seed.0,
            folder: site.folder.clone(),
            files: Vec::new(),
        };
        let has_remote = !self.settings.agents.iter().all(AgentSpec::is_local);
        let files =
            if has_remote { ClientFiles::collect(&self.effective, system, site)? } else { ClientFiles::default() };
        let mut remote = PlanJob { folder: files::RUN_FOLDER.into(), files: files.manifest(), ..local.clone() };
        remote.plan.replaced = files.replaced;
        let job = |job, files| serde_json::to_value(job).map(|json| Job::new(json, files)).map_err(io::Error::other);
        let local = job(local, Vec::new())?;
        let remote = job(remote, files.contents.into_values().collect())?;
        let choose = |agent: &AgentSpec| if agent.is_local() { local.clone() } else { remote.clone() };
        let recorders = std::mem::take(&mut self.recorders);
        AgentTeam::start(&self.settings, (AGENT_KIND, &choose), self.threads, recorders, epoch)
            .map_err(RunError::Unavailable)
    }
}

/// Serves as a load agent on standard input and output, until the controller disconnects.
///
/// # Errors
/// As [`load::agents::serve`].
pub fn serve_as_agent(registry: &Registry, max_silence: Duration) -> io::Result<()> {
    let mut secret_files = Vec::new();
    load::agents::serve(max_silence, |job, shard| {
        build_load(registry, job, shard, &mut secret_files).map_err(|error| error.to_string())
    })
}

fn build_load(
    registry: &Registry,
    job: Job,
    shard: Shard,
    secret_files: &mut Vec<MemoryFile>,
) -> Result<AgentLoad, RunError> {
    let PlanJob { plan: portable, nodes, prefix, seed, folder, files } =
        serde_json::from_value(job.description).map_err(io::Error::other)?;
    *secret_files = files::unpack(&files, &job.files)?;
    let mut plan = registry.read_portable_plan(&portable)?;
    if let Some(missing) = plan.system.programs().missing_dependencies().first() {
        return Err(RunError::Unavailable(format!("{} is missing; {}", missing.what, missing.hint)));
    }
    let nodes = nodes.into_iter().zip(0..).map(|((ip, ports), node)| NodeAddress { node: NodeId(node), ip, ports });
    let site =
        Site { layout: Layout::new(nodes.collect()), folder: std::path::absolute(folder)?, prefix, seed: Seed(seed) };
    // Keep the system's node names until the agent exits, because client commands contain them.
    std::mem::forget(plan.system.use_node_names());
    runner::addresses::choose(&plan.system);
    let mut options = plan.engine_options(&site);
    options.programs = plan.system.client_programs(&site).map(|make| {
        let make = Box::new(move |group: u32, node| {
            let mut command = make(shard.nth(group.into()) as u32, node);
            command.envs(&portable.variables);
            command
        });
        // A local agent is in the sandbox itself.
        load::Programs::new(make, None)
    });
    if options.programs.is_none() && plan.system.deployment.unix_sockets().iter().all(Option::is_none) {
        reach_any(&options.endpoints)?;
    }
    options.endpoints.extend(runner::further_endpoints(&plan.system)?);
    let tls = runner::tls::handshake_as_driver(&plan.system, &site, &options.endpoints)?;
    plan.load.generator.keep_rows(shard.first as usize, shard.of as usize);
    let mut load = AgentLoad::new(options, plan.load.generator, plan.load.profile, tls);
    // The controller reads the logs of a local agent's clients itself.
    if site.folder.ends_with(files::RUN_FOLDER) {
        load.error_details = Box::new(move || runner::folder::describe_client_log(&site.folder).unwrap_or_default());
    }
    load.shape = plan.load.shape;
    load.unix_sockets = plan.system.deployment.unix_sockets();
    Ok(load)
}

/// Succeeds if any endpoint accepts a connection: an attached system may have a node down.
fn reach_any(endpoints: &[SocketAddr]) -> Result<(), RunError> {
    let mut first_error = None;
    for address in endpoints {
        match TcpStream::connect_timeout(address, runner::tls::CONNECT_TIMEOUT) {
            Ok(_) => return Ok(()),
            Err(error) => _ = first_error.get_or_insert(runner::tls::connect_error(&address.to_string(), &error, "")),
        }
    }
    first_error.map_or(Ok(()), Err)
}
