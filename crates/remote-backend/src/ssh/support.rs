//! Decides which plans can run on other hosts, and which faults can be injected there.

use std::path::Path;

use base::NodeId;
use fault::{ClusterView, FaultAction, Injection, LinkRule, Requirement};
use runner::{RunPlan, Unsupported};
use sut::outside::{SettingOrigin, refuse_stores};
use sut::{CLIENT_PORT, Launch, RunError, Site};
use testbed::Controller;

use crate::ssh::protocol::HostCheck;
use crate::ssh::settings::{HostEntry, SshSettings};

/// Refuses a plan that cannot work, before any host is contacted.
pub(crate) fn refuse_impossible(plan: &RunPlan) -> Result<(), RunError> {
    let info = plan.system.info();
    let text = if matches!(info.launch, Launch::Attached(_)) {
        "the system runs already, so there is nothing to start on `ssh.hosts`; take `testbed` out".into()
    } else if plan.settings.has("fixture.snapshots") {
        "snapshots are not copied between hosts; take `fixture.snapshots` out".into()
    } else if plan.settings.has("system.script") || plan.settings.has("system.command") {
        "a library runs only on this machine; choose another `testbed`".into()
    } else if info.reviews_logs {
        format!("the nodes of `{}` share files, so they need one machine; choose another `testbed`", info.name)
    } else {
        plan.missing_here().join("\n")
    };
    if text.is_empty() { Ok(()) } else { Err(RunError::Unavailable(text)) }
}

/// Refuses a plan that points its nodes to a store on none of its hosts. The nodes inherit no
/// variables from this machine.
pub(crate) fn refuse_outside_stores(plan: &RunPlan, settings: &SshSettings, site: &Site) -> Result<(), RunError> {
    let addresses = NodeId::all(plan.system.nodes()).filter_map(|node| site.layout.address(node, CLIENT_PORT));
    let mut own_hosts = Vec::from_iter(addresses.map(|address| address.ip().to_string()));
    own_hosts.extend(settings.hosts.iter().map(HostEntry::name));
    let is_own = |host: &String| own_hosts.contains(host) || host == "localhost" || host.starts_with("127.");
    let mut stores = plan.system.deployment.outside_stores();
    stores.retain(|store| store.origin == SettingOrigin::Project && !is_own(&store.host));
    refuse_stores(stores, &plan.system.info().allowed_hosts, "connections cannot be blocked on other hosts")
}

/// Refuses clients that work on files in a node's folder.
pub(crate) fn refuse_node_folder(folder: &Path, site: &Site) -> Result<(), RunError> {
    let text = "the clients run on this machine, and cannot use a node's `{dir}` on another; choose another `testbed`";
    if folder.starts_with(site.folder.join("nodes")) { Err(RunError::Unavailable(text.into())) } else { Ok(()) }
}

/// Why these hosts cannot inject a fault.
pub(crate) fn unsupported(injection: &Injection, plan: &RunPlan, hosts: &[HostCheck]) -> Option<Unsupported> {
    let mut needs = injection.spec.kind.needs.iter();
    if let Some(need) = needs.find(|need| matches!(need, Requirement::Clock | Requirement::Disk)) {
        let reason = format!("it needs {need}, which other hosts do not give");
        return Some(Unsupported::new(&reason, "run it in virtual time: `--set testbed=virtual`"));
    }
    if let Some(controller) = Controller::of_fault(&injection.spec) {
        let reason = hosts.iter().find_map(|host| host.no_limits.get(&controller))?;
        return Some(Unsupported::new(reason, "log in as root, or set `ssh.sudo = true`"));
    }
    let no_filter = hosts.iter().find_map(|host| host.no_filter.as_ref());
    let no_delay = no_filter.or(hosts.iter().find_map(|host| host.no_delay.as_ref()));
    actions(injection, plan).iter().find_map(|action| match action {
        FaultAction::Link { rule, .. } => {
            (if delays(rule) { no_delay } else { no_filter }).map(|(why, hint)| Unsupported::new(why, hint))
        }
        FaultAction::Packets { .. } => Some(Unsupported::new(
            "packets between hosts can only be dropped and delayed",
            "run it on one machine: `--set testbed=namespaces`",
        )),
        _ => None,
    })
}

/// The rules that the plan's faults put on links.
pub(crate) fn link_rules(plan: &RunPlan) -> Vec<LinkRule> {
    let actions = plan.schedule.faults.iter().flat_map(|injection| actions(injection, plan));
    actions.filter_map(|action| if let FaultAction::Link { rule, .. } = action { Some(rule) } else { None }).collect()
}

pub(crate) fn delays(rule: &LinkRule) -> bool {
    !rule.delay.is_zero() || !rule.jitter.is_zero()
}

fn actions(injection: &Injection, plan: &RunPlan) -> Vec<FaultAction> {
    injection.actions(&ClusterView::new(plan.system.nodes(), Some(NodeId(0))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{assert_support, fault_setting, ssh_plan};

    /// A host that lacks what is named.
    fn host(lacks: &str) -> HostCheck {
        let lack = |what: &str| (lacks == what).then(|| (format!("no {what}"), String::new()));
        HostCheck {
            missing: Vec::new(),
            versions: Vec::new(),
            notes: Vec::new(),
            ports: Vec::new(),
            sources: Vec::new(),
            no_filter: lack("nft"),
            no_delay: lack("netem"),
            no_limits: lack("cpu").map(|(why, _)| (Controller::Cpu, why)).into_iter().collect(),
        }
    }

    #[test]
    fn a_fault_needs_its_tool_on_every_host() {
        for (kind, lacks, expected) in [
            ("kill", "nft", "supported"),
            ("partition", "netem", "supported"),
            ("partition", "nft", "no nft"),
            ("delay", "", "supported"),
            ("delay", "netem", "no netem"),
            ("delay", "nft", "no nft"),
            ("slow-cpu", "nft", "supported"),
            ("slow-cpu", "cpu", "no cpu"),
            ("duplicate", "", "can only be dropped and delayed"),
            ("clock", "", "which other hosts do not give"),
        ] {
            let plan = ssh_plan(&fault_setting(&format!("kind = '{kind}', target = 'n1'")));
            assert_support(kind, unsupported(&plan.schedule.faults[0], &plan, &[host(""), host(lacks)]), expected);
        }
    }
}
