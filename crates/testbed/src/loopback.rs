//! The unprivileged testbed: nodes are processes on 127.0.0.1, and network faults are injected by a
//! relay on each link.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use base::{NodeId, Seed};

use crate::error::{Error, Result};
use crate::evidence::Evidence;
use crate::namespaces::Namespaces;
use crate::nodes::Nodes;
use crate::registry::{Guard, RunTag};
use crate::relay::{Framing, Relay, Route};
use crate::testbed::{Capability, LinkChange, Testbed};
use fault::LinkRule;
use sut::LinkCounters;
use sut::{Layout, NodeAddress, PortSpec};

/// Nodes as operating-system processes on 127.0.0.1, each link through a relay. Needs no privilege.
pub struct Loopback {
    tag: RunTag,
    options: LoopbackOptions,
    nodes: Nodes,
    links: Option<RelayedLinks>,
    /// The hint for enabling link faults when there is no relay.
    namespaces_hint: Option<String>,
}

/// How a loopback testbed is made.
#[derive(Clone, Copy, Debug, Default)]
pub struct LoopbackOptions {
    /// The seed for loss and jitter.
    pub seed: Seed,
    /// The framing of the relays. With `None`, nodes connect directly and links cannot be broken.
    pub relay: Option<Framing>,
}

/// The relay and the rules that are currently set on it.
struct RelayedLinks {
    relay: Relay,
    /// The active rules, each with the link's counters when it was set.
    rules: BTreeMap<(NodeId, NodeId), (LinkRule, LinkCounters)>,
}

impl Loopback {
    /// A testbed without nodes.
    pub fn new(guard: &Guard, options: LoopbackOptions) -> Result<Self> {
        let tag = guard.tag();
        Ok(Loopback { nodes: Nodes::new(tag.clone())?, tag, options, links: None, namespaces_hint: None })
    }

    /// Marks this testbed as a fallback for network namespaces, which failed with this error. The
    /// error's hint becomes the hint for link faults.
    pub fn instead_of_namespaces(self, refused: &Error) -> Self {
        let hint = refused.hint().map(|hint| format!("use network namespaces, where links can be broken: {hint}"));
        Loopback { namespaces_hint: hint, ..self }
    }

    fn links(&mut self) -> Result<&mut RelayedLinks> {
        self.links.as_mut().ok_or(Error::Unsupported {
            what: "nodes on loopback dial each other directly, so links cannot be broken".to_string(),
            hint: "use `testbed = \"namespaces\"`, or relays if the system can be told at which address each node dials each other",
        })
    }
}

impl Testbed for Loopback {
    fn name(&self) -> &'static str {
        "loopback"
    }

    fn capabilities(&self) -> Vec<Capability> {
        let why = "nodes on loopback dial each other directly";
        let no_packets = "the relays on loopback carry streams, not packets";
        let hint = self.namespaces_hint.clone().unwrap_or_else(Namespaces::way_in);
        let link_capability = |fault, framings: &[Framing], otherwise: &str| match self.options.relay {
            Some(framing) if framings.contains(&framing) => Capability::has(fault),
            Some(_) => Capability::lacks(fault, otherwise, &hint),
            None => Capability::lacks(fault, why, &hint),
        };
        vec![
            Capability::has("kill"),
            Capability::has("pause"),
            link_capability("partition", &[Framing::Frames, Framing::Bytes], why),
            link_capability(
                "loss",
                &[Framing::Frames],
                "a relay that does not know the protocol cannot lose part of a stream",
            ),
            link_capability("delay", &[Framing::Frames, Framing::Bytes], why),
            link_capability("duplicate", &[], no_packets),
            link_capability("reorder", &[], no_packets),
            link_capability("bandwidth", &[], no_packets),
        ]
    }

    fn nodes(&mut self) -> &mut Nodes {
        &mut self.nodes
    }

    fn layout(&mut self, nodes: usize, ports: &[PortSpec]) -> Result<Layout> {
        let mut chosen = self.tag.reserve_free_ports(nodes * ports.len())?.into_iter();
        let address = |node| NodeAddress {
            node,
            ip: IpAddr::V4(Ipv4Addr::LOCALHOST),
            ports: ports.iter().map(|port| port.name.clone()).zip(chosen.by_ref()).collect(),
        };
        let mut layout = Layout::new(NodeId::all(nodes).map(address).collect());
        if let Some(framing) = self.options.relay {
            let relay = start_relay(&mut layout, ports, framing, self.options.seed)?;
            self.links = Some(RelayedLinks { relay, rules: BTreeMap::new() });
        }
        Ok(layout)
    }

    fn set_links(&mut self, changes: &[LinkChange]) -> Result<Vec<Evidence>> {
        if changes.is_empty() { Ok(Vec::new()) } else { self.links()?.set(changes, false) }
    }

    fn heal_links(&mut self, reset: bool) -> Result<Vec<Evidence>> {
        let Some(links) = &mut self.links else { return Ok(Vec::new()) };
        let open = |(from, to): &(NodeId, NodeId)| LinkChange { from: *from, to: *to, rule: LinkRule::CLEAR };
        let changes: Vec<LinkChange> = links.rules.keys().map(open).collect();
        links.set(&changes, reset)
    }

    fn link_counters(&self) -> Result<Vec<(NodeId, NodeId, LinkCounters)>> {
        Ok(self.links.as_ref().map_or(Vec::new(), |links| links.relay.counters()))
    }
}

impl RelayedLinks {
    fn set(&mut self, changes: &[LinkChange], reset: bool) -> Result<Vec<Evidence>> {
        let before = self.counters();
        let rules: Vec<_> = changes.iter().map(|change| (change.from, change.to, change.rule)).collect();
        self.relay.set_rules(&rules, reset)?;
        let after = self.counters();
        Ok(changes.iter().flat_map(|change| self.record_change(change, &before, &after)).collect())
    }

    /// The evidence for the rule that ends, counted until `after`, and for the new one, counted
    /// from `before`. A frame between the two counts for both.
    fn record_change(&mut self, change: &LinkChange, before: &Counters, after: &Counters) -> Vec<Evidence> {
        let link = (change.from, change.to);
        let from = change.from.into();
        let to = change.to.into();
        let count = |counters: &Counters| counters.get(&link).copied().unwrap_or_default();
        let ended = self.rules.remove(&link).map(|(rule, began)| {
            let during = count(after) - began;
            Evidence::RuleEnded { from, to, rule: rule.to_string(), during }
        });
        let set = (!change.rule.is_clear()).then(|| {
            self.rules.insert(link, (change.rule, count(before)));
            Evidence::RuleSet { from, to, rule: change.rule.to_string() }
        });
        ended.into_iter().chain(set).collect()
    }

    fn counters(&self) -> Counters {
        self.relay.counters().into_iter().map(|(from, to, count)| ((from, to), count)).collect()
    }
}

type Counters = BTreeMap<(NodeId, NodeId), LinkCounters>;

/// Puts a relay on every ordered pair of nodes and peer port, and enters its addresses into the
/// layout.
fn start_relay(layout: &mut Layout, ports: &[PortSpec], framing: Framing, seed: Seed) -> Result<Relay> {
    let mut routes = Vec::new();
    let mut keys = Vec::new();
    for port in ports.iter().filter(|port| port.peer) {
        for (from, to) in NodeId::pairs(layout.nodes.len()) {
            let Some(target) = layout.address(to, &port.name) else { continue };
            routes.push(Route { from, to, target });
            keys.push((from, to, port.name.clone()));
        }
    }
    let relay = Relay::start(&routes, framing, seed)?;
    layout.set_relays(keys.into_iter().zip(relay.addresses().iter().copied()).collect());
    Ok(relay)
}
