//! The packet filters of all nodes. They follow a replica into each new pod, and to its new address.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use base::NodeId;
use base::thread::in_parallel;
use deployments::kubernetes::Pod;
use fault::{FaultAction, Flow};
use runner::Traffic;

use super::agents::{MachineAgents, PodNetwork};
use crate::filter::NodeFilter;

/// What the faults of a run need in each pod's network.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FilterLevel {
    None,
    Rules,
    RulesAndHelper,
}

/// The filters, by node.
pub(super) struct PodFilters {
    pub level: FilterLevel,
    agents: Arc<MachineAgents>,
    filters: Vec<NodeFilter>,
    /// Empty for a Service, and for a replica without a pod.
    addresses: Vec<Vec<IpAddr>>,
    clients: Vec<IpAddr>,
}

impl PodFilters {
    pub fn new(nodes: usize, level: FilterLevel, agents: Arc<MachineAgents>, clients: Vec<IpAddr>) -> PodFilters {
        let filters = (0..nodes).map(|_| NodeFilter::default()).collect();
        PodFilters { level, agents, filters, addresses: vec![Vec::new(); nodes], clients }
    }

    /// Enters the networks of new pods, and gives all rules the current addresses. Returns the errors.
    pub fn follow(&mut self, pods: &[Option<Pod>]) -> Vec<String> {
        if self.level == FilterLevel::None {
            return Vec::new();
        }
        let with_helper = self.level == FilterLevel::RulesAndHelper;
        let enter = |(filter, pod): (&mut NodeFilter, &Option<Pod>)| {
            let has_process = |pod: &&Pod| !pod.is_ending() && pod.all_containers().any(|it| it.is_running());
            let Some(pod) = pod.as_ref().filter(has_process) else { return Ok(false) };
            let is_new = !filter.is_in(pod.uid());
            let entered = filter.enter(&PodNetwork(&self.agents, pod), with_helper);
            entered.map(|()| is_new).map_err(|error| format!("`{}`: {error}", pod.name()))
        };
        let entered = in_parallel(self.filters.iter_mut().zip(pods), enter);
        let addresses = Vec::from_iter(pods.iter().map(|pod| pod.as_ref().map(Pod::addresses).unwrap_or_default()));
        let has_changed = addresses != self.addresses || entered.contains(&Ok(true));
        self.addresses = addresses;
        let mut errors = Vec::from_iter(entered.into_iter().filter_map(Result::err));
        if has_changed {
            for filter in &mut self.filters {
                filter.update_peers(|flow| peers(flow, &self.addresses, &self.clients));
            }
            let with_rules = NodeId::all(pods.len()).filter(|node| self.filters[node.index()].has_rules());
            errors.extend(self.install(&with_rules.collect()));
        }
        errors
    }

    /// Installs the rules of these nodes. One whose network is not entered gets them when it is.
    fn install(&mut self, nodes: &BTreeSet<NodeId>) -> Vec<String> {
        let chosen =
            (0..).map(NodeId).zip(&mut self.filters).filter(|(node, it)| nodes.contains(node) && it.has_entered());
        let installed = in_parallel(chosen, |(_, filter)| filter.install(&self.addresses));
        installed.into_iter().filter_map(Result::err).collect()
    }

    /// Applies the actions on links. Returns the errors.
    pub fn set_links(&mut self, actions: &[FaultAction]) -> Vec<String> {
        let mut changed = BTreeSet::new();
        let mut links_to_reset = Vec::new();
        for action in actions {
            if let FaultAction::Link { from, to, rule } = *action {
                let before = self.filters[to.index()].set(from, rule);
                if before.reset_on_heal && !rule.reset_on_heal && self.filters[to.index()].has_entered() {
                    links_to_reset.push((from, to));
                }
                self.filters[from.index()].set_replies_cut(to, rule.cut);
                changed.extend([from, to]);
            }
        }
        let mut errors = self.install(&changed);
        // Only now can a reset reach the other end.
        for (from, to) in links_to_reset {
            errors.extend(self.filters[to.index()].reset(&self.addresses[from.index()], None).err());
        }
        errors
    }

    /// Changes the filter of a node, and installs it.
    pub fn change<T>(&mut self, node: NodeId, change: impl FnOnce(&mut NodeFilter) -> T) -> Result<T, String> {
        let result = change(&mut self.filters[node.index()]);
        self.install(&[node].into()).pop().map_or(Ok(result), Err)
    }

    pub fn begin_flow(&mut self, fault: u32, flow: &Flow) -> Result<(), String> {
        let peers = peers(flow, &self.addresses, &self.clients);
        self.change(flow.to, |filter| filter.begin_flow(fault, flow, peers))?
    }

    pub fn traffic(&mut self) -> Traffic {
        let dropped = in_parallel((0..).map(NodeId).zip(&mut self.filters), |(node, filter)| filter.dropped(node));
        let mut traffic = Traffic::new();
        dropped.into_iter().flatten().for_each(|(link, count)| *traffic.entry(link).or_default() += count);
        traffic
    }
}

/// The addresses of a flow's other ends.
fn peers(flow: &Flow, addresses: &[Vec<IpAddr>], clients: &[IpAddr]) -> Vec<IpAddr> {
    flow.from.iter().flat_map(|host| host.map_or(clients, |node| &addresses[node.index()])).copied().collect()
}
