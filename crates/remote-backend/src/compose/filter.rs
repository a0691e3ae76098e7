//! Drops the packets that a node receives from others, with nftables rules in its container's
//! network namespace, and applies the faults of its flows. The rules disappear with the container, and
//! the host's firewall is untouched.

use std::collections::BTreeMap;
use std::net::IpAddr;

use base::NodeId;
use fault::{CallFilter, DnsAnswer, Flow, FlowEffect, LinkRule};
use runner::Unsupported;
use sut::LinkCounters;
use testbed::flows::{ALIAS_PREFIX, PayloadFilter, replace_payload_filter};
use testbed::nftables::{self, Ruleset};

use crate::compose::engine::ContainerState;
use crate::compose::flows::{self, INCOMING};
use crate::compose::shell::NetworkShell;
use crate::compose::tools::HostTools;
use crate::compose::toxics::NodeToxics;

const TABLE: &str = "assize";
const NOT_ENTERED: &str = "its network was not entered";

/// The rules of one node, and their counters by name.
#[derive(Default)]
pub(crate) struct NodeFilter {
    shell: Option<NetworkShell>,
    helper: Option<NetworkShell>,
    /// The container's init process when its namespace was entered.
    pid: u32,
    /// By sender.
    rules: BTreeMap<NodeId, LinkRule>,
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
        !self.rules.is_empty() || self.needs_helper()
    }

    fn needs_helper(&self) -> bool {
        !self.flows.is_empty() || !self.dns_faults.is_empty()
    }

    /// Whether the container has started again since its namespace was entered.
    pub fn is_outdated(&self, container: &ContainerState) -> bool {
        self.shell.is_some() && container.is_up() && container.pid != self.pid
    }

    /// Enters the network namespace of a container that has just started. It has no rules yet.
    pub fn enter(
        &mut self,
        tools: &HostTools<'_>,
        container: &ContainerState,
        with_helper: bool,
    ) -> Result<(), String> {
        // The sampler may have noticed the start first.
        if self.shell.is_none() || self.pid != container.pid {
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
            self.shell = Some(tools.network_shell(Some(container)).map_err(|error| error.to_string())?);
        }
        if with_helper && self.helper.is_none() {
            let helper = self.helper.insert(tools.flow_helper(container).map_err(|error| error.to_string())?);
            self.toxics.enter(helper)?;
            for (alias, port) in &self.aliases {
                open_alias(helper, *alias, *port)?;
            }
            for (fault, filter) in &self.payload_filters {
                replace_payload_filter(*fault, Some(filter), |line| helper.ask(line))?;
            }
        }
        self.pid = container.pid;
        Ok(())
    }

    /// Replaces all rules in the namespace in one transaction. `addresses` are by node.
    pub fn install(&mut self, addresses: &[Vec<IpAddr>]) -> Result<(), String> {
        let mut ruleset = ruleset(&self.rules, addresses);
        if self.needs_helper() && self.helper.is_none() {
            return Err("the helper in its network has not started".into());
        }
        for (fault, (flow, peers)) in &self.flows {
            peers.iter().for_each(|peer| flows::add_rules(&mut ruleset, *fault, flow, *peer));
        }
        crate::compose::lookups::add_rules(&mut ruleset, &self.dns_faults);
        self.toxics.add_rules(&mut ruleset, self.helper.as_mut());
        self.shell.as_mut().ok_or(NOT_ENTERED)?.nft(&ruleset.to_string())?;
        self.is_stale = true;
        Ok(())
    }

    /// The drop counters by sender, across all restarts.
    pub fn dropped(&mut self) -> BTreeMap<NodeId, LinkCounters> {
        let sender = |name: &str| Some(NodeId(name.strip_prefix("from_")?.parse().ok()?));
        self.counters().into_iter().filter_map(|(name, count)| Some((sender(&name)?, count))).collect()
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

/// Why packet filtering is unsupported; `None` if a test rule works in an empty network namespace.
pub(crate) fn unavailable(tools: &HostTools<'_>) -> Option<Unsupported> {
    if sut::find_program("nft").is_none() {
        return Some(Unsupported::new("this machine has no `nft` to drop packets with", &testbed::install("nftables")));
    }
    let rules = ruleset(&BTreeMap::from([(NodeId(0), LinkRule::CUT)]), &[vec![IpAddr::from([127, 0, 0, 1])]]);
    let shell = tools.network_shell(None).map_err(|error| error.to_string());
    let error = shell.and_then(|mut shell| shell.nft(&rules.to_string())).err()?;
    let hint = "use a kernel with nf_tables, and an engine that grants CAP_NET_ADMIN";
    Some(Unsupported::new(&format!("packets cannot be filtered here: {error}"), hint))
}

/// Packets are dropped on arrival, because a drop on output would return an error to the sender.
fn ruleset(rules: &BTreeMap<NodeId, LinkRule>, addresses: &[Vec<IpAddr>]) -> Ruleset {
    let mut ruleset = Ruleset::new(TABLE);
    flows::add_chains(&mut ruleset);
    for (from, rule) in rules {
        let share = if rule.cut { 1.0 } else { rule.loss };
        let counter = format!("from_{}", from.index());
        for address in &addresses[from.index()] {
            let family = if address.is_ipv4() { "ip" } else { "ip6" };
            // The packets that the helper has queued come back through `lo`.
            ruleset.drop(INCOMING, &format!("iifname != lo {family} saddr {address}"), share, &counter);
        }
    }
    ruleset
}
