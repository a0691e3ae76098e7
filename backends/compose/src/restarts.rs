//! Sets the restart policies of the nodes once they are ready: none, or those of the Compose file.
//! Records the restarts that they cause.

use std::collections::BTreeMap;
use std::time::SystemTime;

use base::Time;
use compose_system::{ComposeProject, ComposeSystem};
use runner::OutputLine;
use testbed::DockerProject;

use crate::engine::ContainerState;

/// The restarts by a policy, from successive states of the containers. A state has only the time of the last one.
#[derive(Default)]
pub(crate) struct RestartLog {
    counts: BTreeMap<String, u64>,
    /// The time, the service, and its restarts since the state before.
    exits: Vec<(SystemTime, String, u64)>,
}

impl RestartLog {
    pub fn observe(&mut self, states: &BTreeMap<String, ContainerState>) {
        for (service, state) in states {
            let before = self.counts.insert(service.clone(), state.restarts).unwrap_or(0);
            // The engine counts from 0 after each `docker start`.
            let new = state.restarts.checked_sub(before).unwrap_or(state.restarts);
            self.exits.extend(state.finished.filter(|_| new > 0).map(|at| (at, service.clone(), new)));
        }
    }

    pub fn lines(&self, time_in_run: impl Fn(SystemTime) -> Time) -> impl Iterator<Item = OutputLine> {
        self.exits.iter().map(move |(at, service, count)| {
            OutputLine::policy_restart(
                time_in_run(*at),
                service.clone(),
                (*count > 1).then(|| format!("{count} times")),
            )
        })
    }
}

/// Without a policy, an exit is a finding.
pub(crate) fn apply<'a>(
    system: &ComposeSystem,
    project: &ComposeProject,
    docker: &DockerProject,
    services: impl Iterator<Item = &'a String>,
) -> Result<(), testbed::Error> {
    let mut containers: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for service in services {
        let policy = project.services[service].restart_policy().filter(|_| system.keeps_restart_policy);
        containers.entry(policy.unwrap_or("no".into())).or_default().push(docker.name_of(service));
    }
    containers.into_iter().try_for_each(|(policy, containers)| {
        docker.run(["update".into(), format!("--restart={policy}")].into_iter().chain(containers)).map(drop)
    })
}

/// Says which policy applies, if a node has one.
pub(crate) fn note(system: &ComposeSystem, project: &ComposeProject) -> Option<String> {
    let describe = |node: &String| Some(format!("`{}` of {node}", project.services[node].restart_policy()?));
    let policies = Vec::from_iter(system.selection.nodes.iter().filter_map(describe)).join(", ");
    (!policies.is_empty()).then(|| match system.keeps_restart_policy {
        true => format!("restart policies apply: {policies}"),
        false => format!("restart policies are removed: {policies}; `system.keep_restart_policy = true` keeps them"),
    })
}
