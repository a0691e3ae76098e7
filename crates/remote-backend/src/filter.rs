//! Drops the packets that a node receives from others, with nftables rules in its container's
//! network namespace, and applies the faults of its flows. The rules disappear with the container, and
//! the host's firewall is untouched. Compose and Kubernetes differ only in how they enter that namespace.
//!
//! - `shell` runs `nft` and the helper there.
//! - `flows`, `lookups` and `toxics` write the rules for faults on one link, for `dns`, and for Toxiproxy.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use base::NodeId;
use fault::{CallFilter, ClusterView, DnsAnswer, FaultAction, Flow, FlowEffect, Injection, LinkRule};
use runner::Unsupported;
use sut::LinkCounters;
use testbed::flows::{ALIAS_PREFIX, PayloadFilter, replace_payload_filter};
use testbed::nftables::{self, Ruleset};

use self::flows::{INCOMING, LEAVING};
use self::lookups::NameServer;
use self::shell::NetworkShell;
use self::toxics::NodeToxics;

mod flows;
pub(crate) mod lookups;
pub(crate) mod shell;
mod toxics;

/// The name of the table of rules.
pub(crate) const TABLE: &str = "assize";
/// The name of the built-in program that does what nftables cannot.
pub(crate) const HELPER: &str = "flows";
const NOT_ENTERED: &str = "its network was not entered";

/// The network namespace of a node.
pub(crate) trait NodeNetwork {
    /// A text that changes when the node gets another namespace.
    fn id(&self) -> String;

    /// Starts a shell there.
    fn shell(&self) -> Result<NetworkShell, String>;

    /// Starts the [`HELPER`] there, and waits until it listens.
    fn helper(&self) -> Result<NetworkShell, String>;

    /// Where its lookups go.
    fn name_server(&self) -> NameServer;
}

/// The rules of one node, and their counters by name.
#[derive(Default)]
pub(crate) struct NodeFilter {
    shell: Option<NetworkShell>,
    helper: Option<NetworkShell>,
    /// The id of the namespace that was entered.
    network: String,
    name_server: NameServer,
    /// By sender.
    rules: BTreeMap<NodeId, LinkRule>,
    /// The nodes to which it may send no reply.
    cut_receivers: BTreeSet<NodeId>,
    /// By fault, each with the addresses of its other ends.
    flows: BTreeMap<u32, (Flow, Vec<IpAddr>)>,
    /// By fault. The helper has copies, which do the counting.
    payload_filters: BTreeMap<u32, PayloadFilter>,
    toxics: NodeToxics,
    /// The ports that the helper forwards, each with the port that it leads to.
    aliases: BTreeMap<u16, u16>,
    /// By fault.
    dns_faults: BTreeMap<u32, DnsAnswer>,
    /// Counted in the namespaces of earlier starts, and by the helper.
    earlier: BTreeMap<String, LinkCounters>,
    /// Counted in the current namespace, at the last reading.
    current: BTreeMap<String, LinkCounters>,
    /// Whether the counters may have changed since the last reading.
    is_stale: bool,
}

impl NodeFilter {
    /// Changes a rule, and returns the old one. It takes effect with [`install`](Self::install).
    pub fn set(&mut self, from: NodeId, rule: LinkRule) -> LinkRule {
        let before = self.rules.insert(from, rule);
        self.rules.retain(|_, rule| !rule.is_clear());
        before.unwrap_or_default()
    }

    /// Also drops what it sends to a node on open connections, or no longer. A reply through a Service
    /// arrives from the Service's address, so the rules of its receiver cannot tell who has sent it.
    pub fn set_replies_cut(&mut self, to: NodeId, is_cut: bool) {
        if is_cut {
            self.cut_receivers.insert(to);
        } else {
            self.cut_receivers.remove(&to);
        }
    }

    /// Gives the flows the current addresses of their other ends.
    pub fn update_peers(&mut self, peers_of: impl Fn(&Flow) -> Vec<IpAddr>) {
        self.flows.values_mut().for_each(|(flow, peers)| *peers = peers_of(flow));
    }

    /// Resets the connections with these peers, on one port or on all. Returns their number.
    pub fn reset(&mut self, peers: &[IpAddr], port: Option<u16>) -> Result<u64, String> {
        let request = peers.iter().fold(port.unwrap_or(0).to_string(), |line, peer| format!("{line} {peer}"));
        let answer = self.helper.as_mut().ok_or(NOT_ENTERED)?.ask(&request);
        answer.parse().map_err(|_| answer)
    }

    /// Leads a further port to `port`, also after each restart.
    pub fn alias_port(&mut self, alias: u16, port: u16) -> Result<(), String> {
        if let Some(helper) = &mut self.helper {
            open_alias(helper, alias, port)?;
        }
        self.aliases.insert(alias, port);
        Ok(())
    }

    /// Adds a flow. A reset takes effect at once, and the others with [`install`](Self::install).
    pub fn begin_flow(&mut self, fault: u32, flow: &Flow, peers: Vec<IpAddr>) -> Result<(), String> {
        if flow.effect == FlowEffect::Reset {
            self.earlier.entry(flows::counter(fault)).or_default().dropped = self.reset(&peers, flow.port)?;
        }
        if let Some(filter) = PayloadFilter::from_flow(flow) {
            if let Some(helper) = &mut self.helper {
                replace_payload_filter(fault, Some(&filter), |line| helper.ask(line))?;
            }
            self.payload_filters.insert(fault, filter);
        }
        self.toxics.begin(fault, flow, &peers, self.helper.as_mut())?;
        self.flows.insert(fault, (flow.clone(), peers));
        Ok(())
    }

    /// Removes a flow for the next [`install`](Self::install), and returns its count.
    pub fn end_flow(&mut self, fault: u32) -> Result<u64, String> {
        if let Some(count) = self.toxics.end(fault, self.helper.as_mut()) {
            self.flows.remove(&fault);
            return Ok(count);
        }
        let counted = self.counters().get(&flows::counter(fault)).map_or(0, |counters| counters.dropped);
        self.flows.remove(&fault);
        self.take_payload_filter(fault).map_or(Ok(counted), |filter| filter.outcome())
    }

    /// The same for a fault that aims at calls. Its filter has the evidence.
    pub fn end_call_flow(&mut self, fault: u32) -> Option<CallFilter> {
        self.flows.remove(&fault);
        self.take_payload_filter(fault)?.into_calls()
    }

    /// Removes a filter, here and in the helper. If the helper has died, its counts are lost.
    fn take_payload_filter(&mut self, fault: u32) -> Option<PayloadFilter> {
        let initial = self.payload_filters.remove(&fault)?;
        let Some(helper) = &mut self.helper else { return Some(initial) };
        let current = replace_payload_filter(fault, None, |line| helper.ask(line));
        Some(current.ok().flatten().unwrap_or(initial))
    }

    /// Adds a `dns` fault for the next [`install`](Self::install).
    pub fn begin_dns_fault(&mut self, fault: u32, answer: DnsAnswer) {
        self.dns_faults.insert(fault, answer);
    }

    /// Removes it again, and returns how many queries it has hit.
    pub fn end_dns_fault(&mut self, fault: u32) -> u64 {
        let counted = self.counters().remove(&flows::counter(fault)).unwrap_or_default();
        self.dns_faults.remove(&fault);
        counted.dropped
    }

    /// Whether its rules have the addresses of one of these nodes.
    pub fn drops_from(&self, nodes: &[NodeId]) -> bool {
        self.rules.keys().any(|from| nodes.contains(from))
    }

    pub fn has_rules(&self) -> bool {
        !self.rules.is_empty() || !self.cut_receivers.is_empty() || self.needs_helper()
    }

    fn needs_helper(&self) -> bool {
        !self.flows.is_empty() || !self.dns_faults.is_empty()
    }

    pub fn has_entered(&self) -> bool {
        self.shell.is_some()
    }

    /// Whether it has entered the namespace with this id.
    pub fn is_in(&self, network: &str) -> bool {
        self.shell.is_some() && self.network == network
    }

    /// Whether it has entered another namespace than this one.
    pub fn is_outdated(&self, network: &str) -> bool {
        self.shell.is_some() && self.network != network
    }

    /// Enters the network namespace of a node. A new one has no rules yet.
    pub fn enter(&mut self, network: &dyn NodeNetwork, with_helper: bool) -> Result<(), String> {
        // The sampler may have noticed the start first.
        if !self.is_in(&network.id()) {
            self.earlier = self.counters();
            let faults = Vec::from_iter(self.payload_filters.keys().copied());
            self.payload_filters =
                faults.into_iter().filter_map(|id| Some((id, self.take_payload_filter(id)?))).collect();
            if let Some(helper) = &mut self.helper {
                self.toxics.leave(helper);
            }
            self.current = BTreeMap::new();
            self.is_stale = false;
            self.shell = None;
            self.helper = None;
            self.shell = Some(network.shell()?);
            self.network = network.id();
            self.name_server = network.name_server();
        }
        if with_helper && self.helper.is_none() {
            let helper = self.helper.insert(network.helper()?);
            self.toxics.enter(helper)?;
            for (alias, port) in &self.aliases {
                open_alias(helper, *alias, *port)?;
            }
            for (fault, filter) in &self.payload_filters {
                replace_payload_filter(*fault, Some(filter), |line| helper.ask(line))?;
            }
        }
        Ok(())
    }

    /// Replaces all rules in the namespace in one transaction. `addresses` are by node.
    pub fn install(&mut self, addresses: &[Vec<IpAddr>]) -> Result<(), String> {
        if self.needs_helper() && self.helper.is_none() {
            return Err("the helper in its network has not started".into());
        }
        let mut ruleset = self.rules_of_faults(addresses);
        self.toxics.add_rules(&mut ruleset, self.helper.as_mut());
        self.shell.as_mut().ok_or(NOT_ENTERED)?.nft(&ruleset.to_string())?;
        self.is_stale = true;
        Ok(())
    }

    fn rules_of_faults(&self, addresses: &[Vec<IpAddr>]) -> Ruleset {
        let mut ruleset = ruleset(&self.rules, addresses);
        for (fault, (flow, peers)) in &self.flows {
            peers.iter().for_each(|peer| flows::add_rules(&mut ruleset, *fault, flow, *peer));
        }
        for to in &self.cut_receivers {
            for address in &addresses[to.index()] {
                let replies = format!("{} daddr {address} tcp flags & (syn | ack) != syn", family(*address));
                ruleset.drop(LEAVING, &replies, 1.0, &format!("to_{}", to.index()));
            }
        }
        lookups::add_rules(&mut ruleset, &self.dns_faults, self.name_server);
        ruleset
    }

    /// The drop counters by sender and receiver, across all restarts. This filter is that of `node`.
    pub fn dropped(&mut self, node: NodeId) -> Vec<((NodeId, NodeId), LinkCounters)> {
        let link = |name: &str| match name.split_once('_')? {
            ("from", other) => Some((NodeId(other.parse().ok()?), node)),
            ("to", other) => Some((node, NodeId(other.parse().ok()?))),
            _ => None,
        };
        self.counters().into_iter().filter_map(|(name, count)| Some((link(&name)?, count))).collect()
    }

    fn counters(&mut self) -> BTreeMap<String, LinkCounters> {
        let shell = self.shell.as_mut().filter(|_| self.is_stale);
        if let Some(Ok(listing)) = shell.map(|shell| shell.nft(&format!("list counters table inet {TABLE}"))) {
            (self.current, self.is_stale) = (nftables::parse_counters(&listing), self.has_rules());
        }
        let mut total = self.earlier.clone();
        self.current.iter().for_each(|(name, count)| *total.entry(name.clone()).or_default() += *count);
        total
    }
}

fn open_alias(helper: &mut NetworkShell, alias: u16, port: u16) -> Result<(), String> {
    let error = helper.ask(&format!("{ALIAS_PREFIX} {alias} {port}"));
    if error.is_empty() { Ok(()) } else { Err(error) }
}

/// Why this machine cannot bring the program that filters packets, if it cannot.
pub(crate) fn missing_nft() -> Option<Unsupported> {
    let unsupported =
        || Unsupported::new("this machine has no `nft` to drop packets with", &testbed::install("nftables"));
    sut::find_program("nft").is_none().then(unsupported)
}

/// Installs a rule for a test, in a namespace that nobody uses.
pub(crate) fn try_rule(shell: &mut NetworkShell) -> Result<(), String> {
    let rules = ruleset(&BTreeMap::from([(NodeId(0), LinkRule::CUT)]), &[vec![IpAddr::from([127, 0, 0, 1])]]);
    shell.nft(&rules.to_string()).map(drop)
}

/// Why a fault of processes or of the network is unsupported, if it is. `no_filter` checks packet filtering.
pub(crate) fn unsupported(
    injection: &Injection,
    nodes: usize,
    no_filter: &dyn Fn() -> Option<Unsupported>,
) -> Option<Unsupported> {
    if injection.spec.flows().is_some() || injection.spec.kind.name == fault::DNS.name {
        return no_filter();
    }
    let hint = "for `delay`, `flaky` and `bandwidth`, name the link with `from` or `port`";
    let actions = injection.actions(&ClusterView::new(nodes, Some(NodeId(0))));
    actions.iter().find_map(|action| match action {
        FaultAction::Kill(_) | FaultAction::Start(_) | FaultAction::Pause(_) | FaultAction::Resume(_) => None,
        FaultAction::Link { rule, .. } if rule.delay.is_zero() && rule.jitter.is_zero() => no_filter(),
        _ => Some(Unsupported::new("packets between all containers can only be dropped", hint)),
    })
}

/// Whether a fault needs the helper in the nodes' networks.
pub(crate) fn needs_helper(injection: &Injection, nodes: usize) -> bool {
    injection.spec.flows().is_some()
        || injection.spec.kind.name == fault::DNS.name
        || injection.link_faults(nodes).messages.reset_on_heal
}

fn family(address: IpAddr) -> &'static str {
    if address.is_ipv4() { "ip" } else { "ip6" }
}

/// Packets are dropped on arrival, because a drop on output would return an error to the sender.
fn ruleset(rules: &BTreeMap<NodeId, LinkRule>, addresses: &[Vec<IpAddr>]) -> Ruleset {
    let mut ruleset = Ruleset::new(TABLE);
    flows::add_chains(&mut ruleset);
    for (from, rule) in rules {
        let share = if rule.cut { 1.0 } else { rule.loss };
        let counter = format!("from_{}", from.index());
        for address in &addresses[from.index()] {
            let family = family(*address);
            // The packets that the helper has queued come back through `lo`.
            ruleset.drop(INCOMING, &format!("iifname != lo {family} saddr {address}"), share, &counter);
        }
    }
    ruleset
}

#[cfg(test)]
mod tests;
