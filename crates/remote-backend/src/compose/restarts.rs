//! Sets the restart policies of the nodes once they are ready: none, or those of the Compose file.
//! Records the restarts that they cause.

use std::collections::BTreeMap;
use std::time::SystemTime;

use base::Time;
use deployments::compose::{ComposeProject, ComposeSystem};
use runner::OutputLine;
use runner::logs::NodeExit;
use rustix::process::Signal;
use testbed::DockerProject;

use crate::compose::engine::{self, ContainerState};

/// The signals that show a bug, as in virtual time.
const CRASH_SIGNALS: [Signal; 6] = [Signal::SEGV, Signal::ILL, Signal::TRAP, Signal::FPE, Signal::ABORT, Signal::BUS];
/// The engine reports the signal N as this exit code plus N.
const SIGNAL_BASE: i32 = 128;

/// The restarts by a policy, from successive states of the containers. A state has only the time of the last one.
#[derive(Default)]
pub(crate) struct RestartLog {
    counts: BTreeMap<String, u64>,
    restarts: Vec<PolicyRestart>,
    /// The services of the nodes, once they are ready. Earlier, an exit is a way to wait for others.
    pub ready_services: Vec<String>,
}

struct PolicyRestart {
    at: SystemTime,
    service: String,
    /// The restarts since the state before.
    count: u64,
    /// The exit code of a ready node that has failed.
    failure: Option<i32>,
}

impl RestartLog {
    pub fn observe(&mut self, docker: &DockerProject, states: &BTreeMap<String, ContainerState>) {
        for (service, state) in states {
            let before = self.counts.insert(service.clone(), state.restarts).unwrap_or(0);
            // The engine counts from 0 after each `docker start`.
            let count = state.restarts.checked_sub(before).unwrap_or(state.restarts);
            let Some(at) = state.finished else { continue };
            if count == 0 {
                continue;
            }
            let mut failure = None;
            if self.ready_services.contains(service) {
                let codes = engine::latest_exit_codes(docker, state);
                failure = codes.into_iter().take(count as usize).find(|code| *code != 0);
            }
            self.restarts.push(PolicyRestart { at, service: service.clone(), count, failure });
        }
    }

    /// The first exit of one of these services by a signal that no fault excuses.
    pub fn crash(&self, services: &[String]) -> Option<NodeExit> {
        let restarts = self.restarts.iter().filter(|restart| services.contains(&restart.service));
        let code = restarts.filter_map(|restart| restart.failure).find(|code| is_crash(*code))?;
        Some(NodeExit::new(format!("exit code {code}"), Some(code - SIGNAL_BASE)))
    }

    pub fn lines(&self, time_in_run: impl Fn(SystemTime) -> Time) -> impl Iterator<Item = OutputLine> {
        self.restarts.iter().map(move |restart| {
            let at = time_in_run(restart.at);
            let service = restart.service.clone();
            match restart.failure {
                Some(code) if !is_crash(code) => {
                    OutputLine::restart_after_failure(at, service, format!("exit code {code}"))
                }
                _ if restart.count > 1 => {
                    OutputLine::policy_restart(at, service, Some(format!("{} times", restart.count)))
                }
                _ => OutputLine::policy_restart(at, service, None),
            }
        })
    }
}

fn is_crash(exit_code: i32) -> bool {
    CRASH_SIGNALS.iter().any(|signal| SIGNAL_BASE + signal.as_raw() == exit_code)
}

/// The policy of a node's service once it is ready. Without one, an exit is a finding.
pub(crate) fn final_policy(system: &ComposeSystem, project: &ComposeProject, service: &str) -> String {
    match project.services[service].restart_policy() {
        Some(policy) if system.keeps_restart_policy => policy,
        _ => "no".into(),
    }
}

/// Gives these services their final policies.
pub(crate) fn apply<'a>(
    system: &ComposeSystem,
    project: &ComposeProject,
    docker: &DockerProject,
    services: impl Iterator<Item = &'a String>,
) -> Result<(), testbed::Error> {
    let mut containers: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for service in services {
        containers.entry(final_policy(system, project, service)).or_default().push(docker.name_of(service));
    }
    containers.into_iter().try_for_each(|(policy, containers)| {
        docker.run(["update".into(), format!("--restart={policy}")].into_iter().chain(containers)).map(drop)
    })
}

/// Says which policy applies, if a node has one.
pub(crate) fn note(system: &ComposeSystem, project: &ComposeProject) -> Option<String> {
    let describe = |node: &String| Some(format!("`{}` of {node}", project.services[node].restart_policy()?));
    let policies = Vec::from_iter(system.selection.nodes.iter().filter_map(describe)).join(", ");
    (!policies.is_empty()).then(|| {
        if system.keeps_restart_policy {
            format!("restart policies apply: {policies}")
        } else {
            format!("restart policies are removed: {policies}; `system.keep_restart_policy = true` keeps them")
        }
    })
}
