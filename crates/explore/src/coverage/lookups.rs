//! Where faults of names and addresses can go: where one service has looked up another.

use std::collections::BTreeSet;

use crate::coverage::services::{Link, ServiceGraph};
use crate::space::BasePlan;

/// The nodes whose lookups may fail.
pub(super) fn sources(plan: &BasePlan, services: &ServiceGraph) -> Vec<String> {
    let nodes = BTreeSet::from_iter(named_links(plan, services).into_iter().map(|(from, _)| from));
    nodes.into_iter().filter(|node| may_lose_lookups(node, plan, services)).collect()
}

/// The nodes whose addresses may change.
pub(super) fn targets(plan: &BasePlan, services: &ServiceGraph) -> Vec<String> {
    let nodes = BTreeSet::from_iter(named_links(plan, services).into_iter().map(|(_, to)| to));
    nodes.into_iter().filter(|node| may_move(node, plan, services)).collect()
}

/// The links that may be broken, and whose source has looked up their target. Real time shows no lookups.
pub(crate) fn named_links(plan: &BasePlan, services: &ServiceGraph) -> Vec<Link> {
    let mut links = services.links_to_break(plan);
    links.retain(|link| plan.testbed.has_containers && (!plan.testbed.is_traced || services.lookups.contains(link)));
    links
}

/// The fault hits all lookups of a node, so none may be of a test command, or on a spared link.
fn may_lose_lookups(node: &String, plan: &BasePlan, services: &ServiceGraph) -> bool {
    let mut peers = services.lookups.iter().filter(|(from, to)| from == node && to != node).map(|(_, to)| to);
    let may_break = |peer: &String| {
        !services.are_replicas(node, peer, plan)
            && (plan.nodes.targets.contains(node) || plan.nodes.targets.contains(peer))
    };
    !plan.nodes.runs_tests(node) && peers.all(may_break)
}

/// Only the clients find a moved node without its name.
fn may_move(node: &String, plan: &BasePlan, services: &ServiceGraph) -> bool {
    let mut users = services.links.iter().filter(|(from, to)| to == node && from != "clients");
    let can_follow = |link: &Link| services.lookups.contains(link) && !services.are_replicas(&link.0, node, plan);
    plan.nodes.targets.contains(node) && plan.nodes.movable.contains(node) && users.all(can_follow)
}
