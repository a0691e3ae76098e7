//! Wraps the plan's deployment to choose where probes run. A request probe is sent from this
//! machine, like a client's. A command probe runs on the node's host, which has the system's
//! programs and the node's files.

use std::net::SocketAddr;
use std::sync::Arc;

use base::NodeId;
use sut::{
    Administration, Deployment, DeploymentInfo, Instrumentation, LEADER_COMMAND_TIMEOUT, LeaderProbe, Lifecycle,
    MemberStep, NodeCall, NodeSpec, NodeStatus, ProbeError, ReadinessProbe, Site,
};

use crate::ssh::nodes::{Host, RemoteNodes};

/// Replaces the plan's deployment for the duration of the run.
pub(crate) struct RemoteDeployment(pub Arc<RemoteNodes>);

impl RemoteDeployment {
    fn inner(&self) -> &dyn Deployment {
        &*self.0.system.deployment
    }
}

impl Deployment for RemoteDeployment {
    fn poll_ready(&self, node: NodeId, _site: &Site) -> Result<(), ProbeError> {
        poll_ready(&self.0, node)
    }

    fn poll_status(&self, node: NodeId, _site: &Site) -> Option<NodeStatus> {
        let host = self.0.host(node);
        match self.inner().leader_probe(node, &host.site)? {
            LeaderProbe::Command(line) => {
                let result = host.run(&line, LEADER_COMMAND_TIMEOUT);
                let has_answered = result.as_ref().err().is_none_or(|failure| failure.code.is_some());
                has_answered.then(|| NodeStatus { leads: result.is_ok(), ..NodeStatus::default() })
            }
            probe => probe.run(),
        }
    }

    fn info(&self) -> &DeploymentInfo {
        self.inner().info()
    }

    fn start_command(&self, node: NodeId, site: &Site) -> NodeSpec {
        self.inner().start_command(node, site)
    }

    fn readiness_probe(&self, node: NodeId, site: &Site) -> Option<ReadinessProbe> {
        self.inner().readiness_probe(node, site)
    }

    fn leader_probe(&self, node: NodeId, site: &Site) -> Option<LeaderProbe> {
        self.inner().leader_probe(node, site)
    }

    fn endpoints(&self, site: &Site) -> Vec<SocketAddr> {
        self.inner().endpoints(site)
    }

    fn hosts(&self, site: &Site) -> Vec<String> {
        self.inner().hosts(site)
    }

    fn as_lifecycle(&self) -> Option<&dyn Lifecycle> {
        Some(self.0.system.lifecycle())
    }

    fn as_instrumented(&self) -> Option<&dyn Instrumentation> {
        Some(self.0.system.instrumentation())
    }

    fn as_administered(&self) -> Option<&dyn Administration> {
        Some(self)
    }
}

/// Only the requests: a command would not find the node's files on this machine.
impl Administration for RemoteDeployment {
    fn actions(&self) -> Vec<String> {
        self.0.system.actions()
    }

    fn action(&self, name: &str, node: NodeId, site: &Site) -> Option<NodeCall> {
        self.inner().as_administered()?.action(name, node, site).filter(|call| matches!(call, NodeCall::Request(_)))
    }

    fn change_member(&self, step: MemberStep, site: &Site) -> Option<NodeCall> {
        self.0.system.change_member(step, site).ok().filter(|call| matches!(call, NodeCall::Request(_)))
    }

    fn read_replica(&self, node: NodeId, site: &Site) -> Option<NodeCall> {
        self.0.system.read_replica(node, site).filter(|call| matches!(call, NodeCall::Request(_)))
    }

    fn read_replica_log(&self, node: NodeId, site: &Site) -> Option<NodeCall> {
        self.0.system.read_replica_log(node, site).filter(|call| matches!(call, NodeCall::Request(_)))
    }
}

pub(crate) fn poll_ready(nodes: &RemoteNodes, node: NodeId) -> Result<(), ProbeError> {
    let host = nodes.host(node);
    let probe = nodes.system.deployment.readiness_probe(node, &host.site).ok_or(ProbeError::Undefined)?;
    send(&probe, host, nodes.system.info())
}

fn send(probe: &ReadinessProbe, host: &Host, info: &DeploymentInfo) -> Result<(), ProbeError> {
    match probe {
        ReadinessProbe::Command(line) => {
            host.run(line, info.start_timeout).map_err(|it| ProbeError::Rejected(it.reason))
        }
        ReadinessProbe::Log(probe) => send(&ReadinessProbe::Command(probe.as_command()), host, info),
        ReadinessProbe::All(probes) => probes.iter().try_for_each(|probe| send(probe, host, info)),
        request => request.run_within(info.start_timeout),
    }
}
