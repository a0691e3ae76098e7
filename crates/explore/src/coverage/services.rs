//! Who talks to whom, which nodes have worker processes, and the faults that each has had.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::coverage::calls::CLIENTS;
use crate::kinds::{self, Kind, Targets};
use crate::search_run::SearchRun;
use crate::space::role_names::RoleNames;
use crate::space::{BasePlan, PlanNodes};

/// Who has connected, and to whom.
pub(crate) type Link = (String, String);

/// A kind of fault on a node, or on the link to it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FaultPlacement {
    pub kind: Kind,
    pub from: Option<String>,
    pub node: String,
}

#[derive(Default)]
pub(crate) struct ServiceGraph {
    pub links: BTreeSet<Link>,
    /// Who has looked up whom.
    pub lookups: BTreeSet<Link>,
    http_links: BTreeSet<Link>,
    with_workers: BTreeSet<String>,
    /// The faults that had an effect.
    effective: BTreeMap<FaultPlacement, usize>,
}

/// A node or a link in the summary.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct TestedPart {
    pub from: Option<String>,
    pub node: String,
    /// For people.
    #[serde(skip)]
    pub name: String,
    /// Those with an effect, by kind.
    pub faults: BTreeMap<String, usize>,
}

impl ServiceGraph {
    /// Leaves the run only its new links. Returns whether a fault has had its first effect somewhere.
    pub(crate) fn add(&mut self, run: &mut SearchRun) -> bool {
        run.reach.links.retain(|link| self.links.insert(link.clone()));
        run.reach.http_links.retain(|link| self.http_links.insert(link.clone()));
        run.reach.lookups.retain(|lookup| self.lookups.insert(lookup.clone()));
        let at_work = run.reach.points.iter().filter(|point| point.is_steady).flat_map(|point| &point.samples);
        self.with_workers.extend(at_work.filter(|it| it.is_in_worker && it.at_ms.is_some()).map(|it| it.node.clone()));
        let known = self.effective.len();
        for fault in run.case.effective_faults() {
            // Searches of earlier versions have only the target.
            let named = Vec::from_iter(fault.name_in("target").or(fault.name_in("node")).map(String::from));
            for node in if fault.nodes.is_empty() { &named } else { &fault.nodes } {
                let from = fault.name_in("from").map(String::from);
                *self.effective.entry(FaultPlacement { kind: fault.kind, from, node: node.clone() }).or_default() += 1;
            }
        }
        self.effective.len() > known
    }

    /// Counts the faults that the workload `api` has aimed.
    pub(crate) fn add_api_hits(&mut self, run: &SearchRun) {
        for hit in run.api.hits.iter().cloned() {
            let Some(kind) = kinds::find(&hit.kind) else { continue };
            *self.effective.entry(FaultPlacement { kind, from: hit.from, node: hit.node }).or_default() += 1;
        }
    }

    /// Whether a client has connected to any node.
    pub(crate) fn has_clients(&self) -> bool {
        self.links.iter().any(|(from, _)| from == CLIENTS)
    }

    pub(crate) fn with_workers(&self, nodes: &PlanNodes) -> Vec<String> {
        nodes.targets.iter().filter(|node| self.with_workers.contains(*node)).cloned().collect()
    }

    /// The links from one service to another. Those between replicas get the faults of whole nodes.
    pub(crate) fn links_to_break(&self, plan: &BasePlan) -> Vec<Link> {
        let is_between_services = |(from, to): &&Link| {
            let are_peers = self.are_peers(from, to, &plan.nodes);
            let have_own_roles = plan.nodes.roles.get(from).zip(plan.nodes.roles.get(to)).is_some_and(|(a, b)| a != b);
            have_own_roles && !are_peers && (plan.nodes.targets.contains(from) || plan.nodes.targets.contains(to))
        };
        let seen = Vec::from_iter(self.links.iter().filter(is_between_services).cloned());
        if !seen.is_empty() {
            return seen;
        }
        // No link is seen in real time, or with UDP.
        let all = plan
            .nodes
            .applications
            .iter()
            .flat_map(|from| plan.nodes.targets.iter().map(|to| (from.clone(), to.clone())));
        all.filter(|(from, to)| plan.nodes.roles.get(from) != plan.nodes.roles.get(to)).collect()
    }

    /// Those of them on which this kind of fault can apply. In real time their protocols are unknown.
    pub(crate) fn links_for(&self, kind: Kind, plan: &BasePlan) -> Vec<Link> {
        let mut links = self.links_to_break(plan);
        if kind.targets == Targets::HttpLink {
            let is_client = |node: &String| plan.nodes.runs_tests(node) && !plan.nodes.applications.contains(node);
            links.retain(|(from, to)| !is_client(from) && !self.are_replicas(from, to, plan));
            links.retain(|link| !plan.testbed.is_traced || self.http_links.contains(link));
        }
        links
    }

    /// Whether two nodes are members of one cluster, by their roles or by what they do.
    pub(crate) fn are_replicas(&self, a: &String, b: &String, plan: &BasePlan) -> bool {
        let share_the_load = plan.nodes.load_targets.contains(a) && plan.nodes.load_targets.contains(b);
        plan.nodes.roles.get(a) == plan.nodes.roles.get(b) || share_the_load || self.are_peers(a, b, &plan.nodes)
    }

    /// Whether the target of a link also connects to its source, as the members of a cluster do.
    fn are_peers(&self, from: &String, to: &String, nodes: &PlanNodes) -> bool {
        let has_application = nodes.applications.contains(from) || nodes.applications.contains(to);
        !has_application && self.links.contains(&(to.clone(), from.clone()))
    }

    /// All nodes and other services, then all links.
    pub(crate) fn tested_parts(&self, plan: &BasePlan) -> Vec<TestedPart> {
        let links = BTreeSet::from_iter(self.links.iter().cloned().chain(self.links_to_break(plan)));
        let nodes = BTreeSet::from_iter(plan.nodes.roles.keys().chain(links.iter().flat_map(|(from, to)| [from, to])));
        let names = RoleNames::from_nodes(&plan.nodes);
        let mut parts = Vec::new();
        for node in nodes {
            let faults = self.count(|it| it.from.is_none() && it.node == *node);
            parts.push(TestedPart { from: None, node: node.clone(), name: names.node(node), faults });
        }
        for (from, to) in &links {
            let joins_nodes = plan.nodes.roles.contains_key(from) && plan.nodes.roles.contains_key(to);
            let faults = self.count(|it| match &it.from {
                Some(source) => source == from && it.node == *to,
                None => joins_nodes && it.kind.fits_on_link() && [from, to].contains(&&it.node),
            });
            parts.push(TestedPart {
                from: Some(from.clone()),
                node: to.clone(),
                name: names.part(Some(from), to),
                faults,
            });
        }
        parts
    }

    fn count(&self, is_wanted: impl Fn(&FaultPlacement) -> bool) -> BTreeMap<String, usize> {
        let mut by_kind = BTreeMap::new();
        for (placement, count) in self.effective.iter().filter(|(placement, _)| is_wanted(placement)) {
            *by_kind.entry(placement.kind.to_string()).or_default() += count;
        }
        by_kind
    }
}

impl TestedPart {
    /// Whether it is the clients, or one of their links without a fault. Only a client program's links get any.
    pub(crate) fn is_of_clients(&self) -> bool {
        self.from.as_ref().unwrap_or(&self.node) == CLIENTS && self.faults.is_empty()
    }
}

/// The name of a node, or of a link to it.
pub(crate) fn part_name(from: Option<&str>, node: &str) -> String {
    from.map_or(node.into(), |from| format!("{from} → {node}"))
}
