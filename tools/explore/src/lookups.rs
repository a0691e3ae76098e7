//! Decides where a search draws `dns` and `new-address`: where one service has looked up another.

use std::collections::BTreeSet;

use crate::base_plan::BasePlan;
use crate::case::{Case, DrawnFault};
use crate::services::{Link, ServiceGraph};

pub(crate) const KINDS: [&str; 2] = ["dns", "new-address"];

/// From the start of a `dns` fault to its resets, and their length.
const RESET_MS: u64 = 50;

/// The nodes that a fault of one of these [`KINDS`] may hit.
pub(crate) fn targets(kind: &str, plan: &BasePlan, services: &ServiceGraph) -> Vec<String> {
    let links = named_links(plan, services).into_iter();
    let nodes: BTreeSet<String> = match kind {
        "dns" => links.map(|(from, _)| from).filter(|node| may_lose_lookups(node, plan, services)).collect(),
        _ => links.map(|(_, to)| to).filter(|node| may_move(node, plan, services)).collect(),
    };
    nodes.into_iter().collect()
}

/// Resets the connections of each service that has a `dns` fault, since a full pool looks nothing up.
pub(crate) fn force_lookups(case: &mut Case, plan: &BasePlan, services: &ServiceGraph) {
    if !plan.kinds.contains(&"reset") || plan.min_gap_ms.is_some() {
        return;
    }
    let links = named_links(plan, services);
    let mut resets = Vec::new();
    for fault in case.faults.iter().filter(|fault| fault.kind == "dns" && fault.lasts_ms > 2 * RESET_MS) {
        for (from, to) in links.iter().filter(|(from, _)| fault.name_in("target") == Some(from.as_str())) {
            let at_ms = fault.at_ms + RESET_MS;
            let mut reset = DrawnFault { at_ms, lasts_ms: RESET_MS, kind: "reset".into(), ..DrawnFault::default() };
            reset.put_on_link(from, to);
            resets.push(reset);
        }
    }
    case.faults.extend(resets);
    case.sort_faults();
}

/// The links that may be broken, and whose source has looked up their target. Real time shows no lookups.
fn named_links(plan: &BasePlan, services: &ServiceGraph) -> Vec<Link> {
    let mut links = services.links_to_break(plan);
    links.retain(|link| plan.has_containers && (!plan.is_traced || services.lookups.contains(link)));
    links
}

/// The fault hits all lookups of a node, so none may be of a test command, or on a spared link.
fn may_lose_lookups(node: &String, plan: &BasePlan, services: &ServiceGraph) -> bool {
    let mut peers = services.lookups.iter().filter(|(from, to)| from == node && to != node).map(|(_, to)| to);
    let may_break = |peer: &String| {
        !services.are_replicas(node, peer, plan) && (plan.targets.contains(node) || plan.targets.contains(peer))
    };
    !plan.runs_tests(node) && peers.all(may_break)
}

/// Only the clients find a moved node without its name.
fn may_move(node: &String, plan: &BasePlan, services: &ServiceGraph) -> bool {
    let mut users = services.links.iter().filter(|(from, to)| to == node && from != "clients");
    let can_follow = |link: &Link| services.lookups.contains(link) && !services.are_replicas(&link.0, node, plan);
    plan.targets.contains(node) && plan.movable_nodes.contains(node) && users.all(can_follow)
}
