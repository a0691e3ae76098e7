//! The pods in which the clients are. Load agents there send the load. What this machine sends itself,
//! such as probes and final reads, goes through the first of them.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use base::thread::in_parallel;
use load::agents::{AgentLauncher, AgentSettings, AgentSpec};
use runner::RunPlan;

use super::helper_pod::{HelperPod, HelperPods, HelperRights};
use super::protocol::StreamTarget;
use super::settings::KubernetesSettings;

/// The pods of the clients.
pub(super) struct ClientPods {
    /// Invariant: at least one.
    pods: Vec<HelperPod>,
    has_agents: bool,
}

/// How many pods send the load, with a note if none does although the plan has one.
pub(super) fn count(settings: &KubernetesSettings, plan: &RunPlan) -> Result<(usize, Option<String>), String> {
    if plan.load.agents.is_some() {
        return Err(
            "on Kubernetes the load agents are pods; write `kubernetes.clients` in place of `load.agents`".into()
        );
    }
    let wanted = settings.clients.unwrap_or(1);
    if !plan.sends_load() || wanted == 0 {
        return Ok((0, None));
    }
    let obstacle = plan.agent_obstacle(wanted);
    let needs_program = plan.system.driver.as_programs().is_some();
    let why = match (obstacle, settings.clients) {
        (Some(obstacle), Some(_)) => {
            return Err(format!("no pod can send this load: {obstacle}; take `kubernetes.clients` out"));
        }
        (Some(obstacle), None) => obstacle,
        (None, None) if needs_program => {
            "the image may lack the client's program; if it has that, set `kubernetes.clients`"
        }
        (None, _) => return Ok((wanted, None)),
    };
    Ok((0, Some(format!("this machine sends the load through a pod, which adds to its latencies, because {why}"))))
}

fn pod_name(index: usize) -> String {
    format!("assize-client-{}", index + 1)
}

impl ClientPods {
    /// Starts that many pods for load agents, or one without.
    pub fn start(helpers: &HelperPods, namespace: &str, agents: usize) -> Result<ClientPods, String> {
        let start = |index| helpers.start(namespace, &pod_name(index), HelperRights::Client);
        let pods = in_parallel(0..agents.max(1), start).into_iter().collect::<Result<_, _>>()?;
        Ok(ClientPods { pods, has_agents: agents > 0 })
    }

    pub fn first(&self) -> &HelperPod {
        &self.pods[0]
    }

    pub fn addresses(&self) -> Vec<IpAddr> {
        self.pods.iter().flat_map(|pod| pod.addresses.clone()).collect()
    }

    pub fn lost(&self) -> Option<String> {
        self.pods.iter().find_map(HelperPod::lost)
    }

    /// The settings with which the run starts a load agent in each pod, if it has agents.
    pub fn agent_settings(self: &Arc<Self>) -> Option<AgentSettings> {
        let count = if self.has_agents { self.pods.len() } else { 0 };
        let agents = (0..count).map(|index| AgentSpec { host: pod_name(index), region: None }).collect();
        let mut settings = AgentSettings::new(agents).ok()?;
        // The plan outlives the pods.
        let clients = Arc::downgrade(self);
        settings.launcher = Some(AgentLauncher(Arc::new(move |host, arguments| {
            let clients = clients.upgrade().ok_or(io::ErrorKind::NotConnected)?;
            let pod = clients.pods.iter().find(|pod| pod.connection.name == host).ok_or(io::ErrorKind::NotFound)?;
            pod.open(StreamTarget::Assize(arguments.iter().map(ToString::to_string).collect()))
                .map_err(io::Error::other)
        })));
        Some(settings)
    }
}
