//! Decides what is possible on a cluster.

use base::NodeId;
use deployments::kubernetes::{KubernetesSystem, WorkloadKind, items, text};
use fault::{FaultTarget, Injection, PodChange, Requirement};
use runner::Unsupported;
use sut::System;

use super::api::ApiClient;
use super::helper_pod::{HelperPods, HelperRights, own_architecture};
use super::objects::RunNamespaces;
use super::settings::KubernetesSettings;

/// The first minor version with evictions of `policy/v1`.
const MIN_MINOR_VERSION: u32 = 22;

/// What a fault needs of the agent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AgentNeed {
    Signals,
    Limits,
    Filter,
}

/// Checks that the cluster answers and can run assize. Returns its version.
pub(super) fn check_cluster(api: &ApiClient) -> Result<String, String> {
    let context = api.kubectl().context();
    let version =
        api.get("/version").map_err(|error| format!("the cluster of `{context}` does not answer: {error}"))?;
    let name = text(&version["gitVersion"]);
    // Some providers write `31+`.
    if text(&version["minor"]).trim_end_matches('+').parse().is_ok_and(|minor: u32| minor < MIN_MINOR_VERSION) {
        return Err(format!("the cluster has Kubernetes {name}, and assize needs 1.{MIN_MINOR_VERSION} or later"));
    }
    // Not every user may list the machines. The clients' pod then finds none, and says so.
    let machines = api.get("/api/v1/nodes?limit=100").unwrap_or_default();
    let architectures = items(&machines["items"]).iter().map(|node| text(&node["status"]["nodeInfo"]["architecture"]));
    let own = own_architecture();
    match architectures.clone().next() {
        Some(other) if architectures.clone().all(|architecture| architecture != own) => Err(format!(
            "the cluster's machines are {other}, and this assize, which copies itself there, is built for {own}; \
             build it with `docker build --platform linux/{other} .` from assize's `Dockerfile`, and run it from that image"
        )),
        _ => Ok(name.into()),
    }
}

/// Why the run can have no agents, if it cannot.
pub(super) fn agent_obstacle(
    settings: &KubernetesSettings,
    helpers: &HelperPods,
    namespaces: &RunNamespaces,
) -> Option<Unsupported> {
    if !settings.has_agent {
        let reason = "it needs an agent with rights over the cluster's machines";
        return Some(Unsupported::new(reason, "allow that with `kubernetes.agent = true`"));
    }
    let error = helpers.try_create(&namespaces.agents, HelperRights::Agent("any")).err()?;
    let hint = "`delete-pod`, `evict`, `rollout` and `scale` need none";
    Some(Unsupported::new(&format!("the cluster refuses the agent's pod ({error})"), hint))
}

pub(super) fn obstacle_of_agent(need: AgentNeed, agent_obstacle: Option<&Unsupported>) -> Option<Unsupported> {
    let missing_program = || if need == AgentNeed::Filter { crate::filter::missing_nft() } else { None };
    agent_obstacle.cloned().or_else(missing_program)
}

/// What a fault needs of the agent, if anything.
pub(super) fn agent_need(injection: &Injection) -> Option<AgentNeed> {
    let spec = &injection.spec;
    if spec.effect.commands().is_some() {
        None
    } else if spec.flows().is_some()
        || spec.kind.name == fault::DNS.name
        || spec.kind.needs.contains(&Requirement::LinkRules)
    {
        Some(AgentNeed::Filter)
    } else if spec.kind.needs.contains(&Requirement::ResourceLimits) {
        Some(AgentNeed::Limits)
    } else {
        spec.kind.needs.contains(&Requirement::ProcessControl).then_some(AgentNeed::Signals)
    }
}

/// Why a fault is unsupported on Kubernetes, if it is.
pub(super) fn unsupported(
    injection: &Injection,
    system: &System,
    ask_agent: &dyn Fn(AgentNeed) -> Option<Unsupported>,
) -> Option<Unsupported> {
    let spec = &injection.spec;
    let pods = KubernetesSystem::from_deployment(&*system.deployment)?;
    let given = [Requirement::ProcessControl, Requirement::LinkRules, Requirement::ResourceLimits];
    if let Some(need) = spec.kind.needs.iter().find(|need| !given.contains(need)) {
        return Some(Unsupported::new(
            &format!("it needs {need}, which Kubernetes does not give"),
            "take the fault out",
        ));
    }
    if spec.effect.rolling_restart().is_some() {
        return Some(Unsupported::new("Kubernetes restarts its pods itself", "write `kind = \"rollout\"`"));
    }
    if matches!(spec.target, FaultTarget::Node(node) if pods.service_of(node).is_some()) {
        return Some(Unsupported::new("a Service is only an address", "name the workload behind it"));
    }
    if let Some(change) = PodChange::from_fault(spec) {
        let targets = spec.target.named_nodes().unwrap_or_else(|| NodeId::all(system.nodes()).collect());
        let mut kinds = targets.into_iter().filter_map(|node| Some(pods.workload_of(node)?.kind));
        return kinds.find_map(|kind| unsupported_change(change, kind));
    }
    let of_filter = crate::filter::unsupported(injection, system.nodes(), &|| None);
    of_filter.or_else(|| ask_agent(agent_need(injection)?))
}

fn unsupported_change(change: &PodChange, kind: WorkloadKind) -> Option<Unsupported> {
    let (reason, hint) = match (change, kind) {
        (_, WorkloadKind::SinglePod) => {
            ("no controller would replace its pod", "make it a Deployment or a StatefulSet")
        }
        (PodChange::Rollout { .. } | PodChange::Scale { .. }, WorkloadKind::Other) => {
            ("its pods belong to an operator", "ask that with a fault of `faults.commands`, or use `evict`")
        }
        (PodChange::Scale { .. }, WorkloadKind::DaemonSet) => ("a DaemonSet has no replicas", "take the fault out"),
        _ => return None,
    };
    Some(Unsupported::new(reason, hint))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{assert_support, fault_setting, kubernetes_plan};

    #[test]
    fn a_fault_needs_the_agent_a_controller_or_another_testbed() {
        let ask_agent = |need| {
            let reason = match need {
                AgentNeed::Signals => "an agent for signals",
                AgentNeed::Limits => "an agent for limits",
                AgentNeed::Filter => "an agent for packets",
            };
            Some(Unsupported::new(reason, ""))
        };
        for (fault, expected) in [
            ("kind = 'delete-pod', target = 'web'", "supported"),
            ("kind = 'evict', target = 'db'", "supported"),
            ("kind = 'rollout', target = 'web'", "supported"),
            ("kind = 'scale', target = 'web'", "supported"),
            ("kind = 'delete-pod', target = 'lone'", "no controller would replace its pod"),
            ("kind = 'kill', target = 'web'", "an agent for signals"),
            ("kind = 'pause', target = 'web'", "an agent for signals"),
            ("kind = 'slow-cpu', target = 'web'", "an agent for limits"),
            ("kind = 'partition', target = 'web'", "an agent for packets"),
            ("kind = 'reset', target = 'web'", "an agent for packets"),
            ("kind = 'dns', target = 'web'", "an agent for packets"),
            ("kind = 'delay', target = 'web'", "can only be dropped"),
            ("kind = 'clock', target = 'web'", "which Kubernetes does not give"),
            ("kind = 'full-disk', target = 'web'", "which Kubernetes does not give"),
            ("kind = 'rolling-restart', target = 'web'", "restarts its pods itself"),
        ] {
            let plan = kubernetes_plan(&fault_setting(fault));
            assert_support(fault, unsupported(&plan.schedule.faults[0], &plan.system, &ask_agent), expected);
        }
    }

    #[test]
    fn a_change_of_running_pods_needs_a_controller_that_can_make_it() {
        let scale = PodChange::Scale { replicas: None };
        let rollout = PodChange::Rollout { image: None };
        for (change, kind, expected) in [
            (&rollout, WorkloadKind::DaemonSet, "supported"),
            (&scale, WorkloadKind::DaemonSet, "a DaemonSet has no replicas"),
            (&PodChange::Evict, WorkloadKind::Other, "supported"),
            (&rollout, WorkloadKind::Other, "belong to an operator"),
            (&scale, WorkloadKind::Other, "belong to an operator"),
        ] {
            assert_support(expected, unsupported_change(change, kind), expected);
        }
    }
}
