//! Decides which faults can be injected into processes on this machine.

use std::collections::{BTreeMap, BTreeSet};

use base::NodeId;
use fault::{ClusterView, FaultAction, Injection, Requirement};
use runner::Unsupported;
use sut::System;
use testbed::{Capability, Controller, Namespaces};

/// Why a testbed with these capabilities cannot inject a fault. `bypassed`: the nodes could use
/// relays, and the plan has turned them off.
pub(crate) fn unsupported(
    capabilities: &[Capability],
    bypassed: bool,
    injection: &Injection,
    system: &System,
) -> Option<Unsupported> {
    let kind = injection.spec.kind;
    if let Some(need) = kind.needs.iter().find(|need| matches!(need, Requirement::Clock | Requirement::Disk)) {
        let reason = format!("it needs {need}, which processes on this machine do not leave to us");
        let hint = match system.deployment.state_machines() {
            Some(_) if !injection.spec.effect.fails_disks() && injection.spec.effect.damages_file().is_none() => {
                "run it in the simulated world: `--set testbed=simulated`"
            }
            _ => "run it in virtual time: `--set testbed=virtual`",
        };
        return Some(Unsupported::new(&reason, hint));
    }
    if injection.spec.flows().is_some() && !capabilities.contains(&Capability::has(fault::RESET.name)) {
        return Some(Unsupported::new("on loopback all traffic has the same addresses", &Namespaces::way_in()));
    }
    let actions = injection.actions(&ClusterView::new(system.nodes(), Some(NodeId(0))));
    let is_needed = |capability: &&Capability| {
        capability.fault == kind.name || actions.iter().any(|action| requires(action, capability.fault))
    };
    let lack = capabilities.iter().filter(is_needed).find_map(|capability| capability.lack.as_ref())?;
    Some(if bypassed && actions.iter().any(|action| matches!(action, FaultAction::Link { .. })) {
        Unsupported::new(
            "`relays = false` lets nodes dial each other directly",
            "take `relays = false` out of the plan",
        )
    } else {
        Unsupported::new(&lack.why, &lack.hint)
    })
}

/// The controllers for which the nodes were to get control groups, and why some are missing.
#[derive(Default)]
pub(crate) struct NodeControllers {
    pub planned: BTreeSet<Controller>,
    pub obstacles: BTreeMap<Controller, String>,
}

impl NodeControllers {
    pub fn has_any(&self) -> bool {
        self.planned.len() > self.obstacles.len()
    }

    /// Why a fault cannot limit the nodes, if it would have to.
    pub fn obstacle(&self, injection: &Injection) -> Option<Unsupported> {
        let controller = Controller::of_fault(&injection.spec)?;
        if !self.planned.contains(&controller) {
            let reason = "the nodes were started without control groups of their own";
            return Some(Unsupported::new(reason, "put a fault of this kind into the plan"));
        }
        let hint = match controller {
            Controller::Cpu => {
                "run it as root with a writable /sys/fs/cgroup, or in virtual time: `--set testbed=virtual`"
            }
            Controller::Memory => "run it as root with a writable /sys/fs/cgroup",
        };
        self.obstacles.get(&controller).map(|reason| Unsupported::new(reason, hint))
    }
}

/// Whether network namespaces can inject a fault.
pub(crate) fn namespaces_offer(injection: &Injection, _: &System) -> bool {
    !injection.spec.kind.needs.iter().any(|need| matches!(need, Requirement::Clock | Requirement::Disk))
}

/// Whether a fault needs nodes that have a network each.
pub(crate) fn needs_links(injection: &Injection, system: &System) -> bool {
    let actions = injection.actions(&ClusterView::new(system.nodes(), Some(NodeId(0))));
    let is_of_link = |action: &FaultAction| matches!(action, FaultAction::Link { .. } | FaultAction::Packets { .. });
    injection.spec.flows().is_some() || actions.iter().any(is_of_link)
}

/// Whether this action needs the testbed's capability `fault`, whichever kind of fault it comes
/// from.
fn requires(action: &FaultAction, fault: &str) -> bool {
    match (action, fault) {
        (FaultAction::Link { rule, .. }, "partition") => rule.cut,
        (FaultAction::Link { rule, .. }, "loss") => rule.loss > 0.0,
        (FaultAction::Link { rule, .. }, "delay") => !rule.delay.is_zero() || !rule.jitter.is_zero(),
        (FaultAction::Packets { rule, .. }, "duplicate") => rule.duplicate > 0.0,
        (FaultAction::Packets { rule, .. }, "reorder") => rule.reorder > 0.0,
        (FaultAction::Packets { rule, .. }, "bandwidth") => rule.bandwidth.is_some(),
        _ => false,
    }
}

pub(crate) fn unsupported_when_attached() -> Unsupported {
    let hint = "define the fault in `[faults.commands]`, or let the run start the system (`kind = \"command\"`)";
    Unsupported::new("built-in faults cannot be injected into a system that runs already", hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The plan of three nodes, with one fault that has these fields.
    fn plan(fault: &str) -> runner::RunPlan {
        static REGISTRY: runner::Registry = runner::Registry::new(
            &[deployments::command::COMMAND],
            &[drivers::http::DRIVER],
            &[crate::LOOPBACK],
            &[],
            |_, _| Err("there are no other plans".into()),
        );
        let text = format!(
            "system = {{ kind = 'command', nodes = 3, start = 'server {{addr}}' }}
            workload = {{ kind = 'scenario', scenario = [{{ step = [{{ request = 'GET /' }}] }}] }}
            load.rate = '10/s'
            faults.at = [{{ at = '1s', lasts = '1s', target = 'n1', {fault} }}]"
        );
        let source = runner::PlanSource { name: "plan.toml", text: &text, set: &[], seed: Some(1) };
        REGISTRY.read_plan(&source).unwrap_or_else(|errors| panic!("{errors}"))
    }

    /// A testbed knows cuts, losses and delays. A kind of another name that makes them needs them all the same.
    #[test]
    fn a_fault_needs_each_capability_that_its_actions_use() {
        for (fault, lacks, is_bypassed, expected) in [
            ("kind = 'kill'", "partition", true, "supported"),
            ("kind = 'partition'", "loss", false, "supported"),
            ("kind = 'partition'", "partition", false, "no partition"),
            ("kind = 'partition'", "partition", true, "`relays = false`"),
            ("kind = 'flaky'", "loss", false, "no loss"),
            ("kind = 'flaky'", "loss", true, "`relays = false`"),
            ("kind = 'delay'", "delay", false, "no delay"),
            ("kind = 'duplicate'", "duplicate", true, "no duplicate"),
            ("kind = 'delay', from = 'n2'", "", false, "all traffic has the same addresses"),
            ("kind = 'clock'", "", false, "testbed=virtual"),
            ("kind = 'full-disk'", "", false, "testbed=virtual"),
        ] {
            let capability = |name| {
                if name == lacks { Capability::lacks(name, &format!("no {name}"), "") } else { Capability::has(name) }
            };
            let capabilities = ["kill", "partition", "loss", "delay", "duplicate"].map(capability);
            let plan = plan(fault);
            let obstacle = unsupported(&capabilities, is_bypassed, &plan.schedule.faults[0], &plan.system);
            let outcome = obstacle.map_or("supported".into(), |obstacle| obstacle.to_string());
            assert!(outcome.contains(expected), "{fault}: {outcome}");
        }
    }

    #[test]
    fn only_a_fault_of_the_network_needs_a_network_for_each_node() {
        let needs = |kind| {
            let plan = plan(&format!("kind = '{kind}'"));
            needs_links(&plan.schedule.faults[0], &plan.system)
        };
        assert_eq!(["kill", "pause", "partition", "reorder", "reset"].map(needs), [false, false, true, true, true]);
    }
}
