//! The nodes of the user's plan: their roles, and which of them faults may hit.

use std::collections::BTreeMap;

use base::NodeId;
use fault::SearchSpace;
use plan::EffectivePlan;
use run::RunPlan;

/// The nodes of a plan, each by its name.
pub(crate) struct PlanNodes {
    /// How many there are, without the spared nodes and those that are no members at the start.
    pub count: usize,
    /// The name of each node, by its index.
    pub names: Vec<String>,
    /// The spared nodes: applications or proxies in front of the others.
    pub applications: Vec<String>,
    /// The nodes that get the requests of the workload, without the spared ones.
    pub load_targets: Vec<String>,
    /// The role or service of each node.
    pub roles: BTreeMap<String, String>,
    /// The nodes that faults may hit.
    pub targets: Vec<String>,
    /// The nodes that are no members at the start. Only a target such as `random` hits them, once they have joined.
    pub(super) later_members: Vec<String>,
    /// Whether the targets come from `explore.nodes`.
    pub(super) has_listed_targets: bool,
    /// Whether the user has said in any way which nodes those are, or what they should survive.
    pub(super) has_chosen_targets: bool,
    /// The nodes that serve the clients.
    pub(super) endpoints: Vec<String>,
    pub has_leader: bool,
    /// The names of the actions, for each target that has any.
    pub actions: BTreeMap<String, Vec<String>>,
    /// The services in which test commands run.
    pub test_services: Vec<String>,
    /// The nodes whose addresses can change.
    pub movable: Vec<String>,
}

impl PlanNodes {
    pub(super) fn from_plan(plan: &RunPlan, space: &SearchSpace, written: &EffectivePlan) -> PlanNodes {
        let info = plan.system.info();
        let spared = &info.spared_nodes;
        let hit = || NodeId::all(info.first_members()).filter(|node| !spared.contains(node)).collect();
        let targets = space.nodes.clone().unwrap_or_else(hit);
        PlanNodes {
            count: info.first_members() - spared.len(),
            names: NodeId::all(plan.system.nodes()).map(|node| node.to_string()).collect(),
            applications: spared.iter().map(NodeId::to_string).collect(),
            load_targets: load_targets(plan),
            roles: roles(plan),
            targets: targets.iter().map(NodeId::to_string).collect(),
            later_members: NodeId::all(info.nodes).skip(info.first_members()).map(|node| node.to_string()).collect(),
            has_listed_targets: space.nodes.is_some(),
            has_chosen_targets: space.nodes.is_some() || space.faults.is_some() || written.has("system.services"),
            endpoints: NodeId::all(info.serving_nodes()).map(|node| node.to_string()).collect(),
            has_leader: info.reports_leader,
            actions: actions_by_node(plan, &targets),
            test_services: plan.test_services().into_iter().map(String::from).collect(),
            movable: virtual_backend::movable_nodes(plan).iter().map(NodeId::to_string).collect(),
        }
    }

    pub(crate) fn runs_tests(&self, node: &str) -> bool {
        self.test_services.iter().any(|service| service == node || self.roles.get(node) == Some(service))
    }

    /// Whether faults may hit any node.
    pub(crate) fn may_hit_all(&self) -> bool {
        self.targets.iter().filter(|node| !self.applications.contains(node)).count() >= self.count
    }
}

fn load_targets(plan: &RunPlan) -> Vec<String> {
    let info = plan.system.info();
    let serving = NodeId::all(if plan.load.is_sent { info.serving_nodes() } else { 0 });
    serving.filter(|node| !info.spared_nodes.contains(node)).map(|node| node.to_string()).collect()
}

fn roles(plan: &RunPlan) -> BTreeMap<String, String> {
    let topology = plan.system.info().topology();
    let role = |node: NodeId| match topology.roles.iter().find(|(_, nodes)| nodes.contains(&node)) {
        Some((role, _)) => role.clone(),
        None if plan.system.transport() == sut::Transport::Containers => node.to_string(),
        None => String::new(),
    };
    NodeId::all(plan.system.nodes()).map(|node| (node.to_string(), role(node))).collect()
}

fn actions_by_node(plan: &RunPlan, targets: &[NodeId]) -> BTreeMap<String, Vec<String>> {
    let Some(system) = plan.system.deployment.as_administered() else { return BTreeMap::new() };
    let actions = targets.iter().map(|node| (node.to_string(), system.actions_of(*node)));
    actions.filter(|(_, names)| !names.is_empty()).collect()
}
