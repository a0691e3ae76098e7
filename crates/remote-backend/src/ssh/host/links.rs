//! Drops packets between the run's nodes, with rules in an nftables table of the run's own.
//!
//! Every rule names a port of a node, so ssh and other traffic between the hosts never match. The
//! packets from A to B are of two kinds:
//!
//! - **Requests** go to a port of B. If A has its host to itself, its address identifies it, and B's
//!   host drops them on arrival. Otherwise only A's host knows whose they are. It recognizes A's
//!   sockets by their group id. Dropping them as they leave would return an error to a
//!   sender of UDP, so they are readdressed to A's own host, and dropped when they arrive.
//! - **Replies** come from a port of A, on a connection that B has opened. B's host drops them on
//!   arrival. If B shares that host, its connections are marked as they are opened.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};

use testbed::flows::{DISCARD_MARK, reset_opened_by};
use testbed::nftables::{Ruleset, parse_counters};

use super::command::run_tool;
use super::delay::DelayQueues;
use super::processes::HostProcesses;
use super::watchdog::Watchdog;
use crate::ssh::protocol::{LinkCount, LinkSetting, NodeIndex, NodePlace};

/// After connection tracking (-200), and before address translation (-100).
const PRIORITY: i32 = -150;
const TRANSPORTS: &str = "meta l4proto { tcp, udp }";

/// The group id and connection mark of a node. Neither Debian nor systemd assigns these ids.
pub(super) fn owner_id(node: NodeIndex) -> u32 {
    60_800 + u32::from(node)
}

#[derive(Default)]
pub(super) struct HostLinks {
    table: String,
    /// By node.
    places: Vec<NodePlace>,
    /// The nodes of this host.
    local_nodes: Vec<NodeIndex>,
    rules: BTreeMap<(NodeIndex, NodeIndex), LinkSetting>,
    queues: DelayQueues,
    /// The connections that a heal has yet to reset: who has opened them, and to whom.
    to_reset: BTreeSet<(NodeIndex, NodeIndex)>,
    can_readdress: bool,
}

impl HostLinks {
    /// Creates the table, and the queues for delay.
    pub fn prepare(
        table: &str,
        places: Vec<NodePlace>,
        local_nodes: Vec<NodeIndex>,
        has_delay: bool,
        watchdog: &Watchdog,
    ) -> Result<HostLinks, String> {
        watchdog.on_exit("nft", &["delete", "table", "inet", table])?;
        let peers = (0..).zip(&places).filter(|(node, _)| has_delay && !local_nodes.contains(node));
        let queues = DelayQueues::create(peers.map(|(node, place)| (node, place.address)).collect(), watchdog)?;
        let mut links = HostLinks {
            table: table.to_string(),
            places,
            local_nodes,
            queues,
            can_readdress: can_readdress(table),
            ..HostLinks::default()
        };
        links.set(Vec::new())?;
        Ok(links)
    }

    /// Replaces the rules of these links, in one transaction.
    pub fn set(&mut self, changes: Vec<LinkSetting>) -> Result<(), String> {
        let mut outgoing = changes.iter().filter(|change| self.local_nodes.contains(&change.link.0) && delays(change));
        outgoing.try_for_each(|change| self.queues.set(change.link.1, change.delay, change.jitter))?;
        for change in changes {
            let (from, to) = change.link;
            if self.rules.get(&change.link).is_some_and(|before| before.reset_on_heal) && !change.reset_on_heal {
                self.to_reset.extend([(from, to), (to, from)]);
            }
            self.rules.insert(change.link, change);
        }
        run_tool("nft", &["-f", "-"], &self.ruleset().to_string()).map(drop)
    }

    /// Resets the connections that this host's nodes have opened over links with `reset_on_heal`.
    pub fn reset_healed(&mut self, processes: &HostProcesses) -> io::Result<()> {
        for (from, to) in std::mem::take(&mut self.to_reset) {
            if self.local_nodes.contains(&from) {
                let NodePlace { address, ports, .. } = self.place(to);
                let servers = Vec::from_iter(ports.iter().map(|port| SocketAddr::new(*address, *port)));
                reset_opened_by(&processes.process_ids(from), &servers)?;
            }
        }
        Ok(())
    }

    /// The counts of packets that this host has dropped and delayed.
    pub fn count(&self) -> Result<Vec<LinkCount>, String> {
        let listing = run_tool("nft", &["-j", "list", "counters", "table", "inet", &self.table], "")?;
        let dropped = parse_counters(&listing).into_iter().filter_map(|(name, count)| {
            let (from, to) = name.strip_prefix("link_")?.split_once('_')?;
            let link = (from.parse().ok()?, to.parse().ok()?);
            Some(LinkCount { link, dropped: count.dropped, dropped_bytes: count.dropped_bytes, delayed: 0 })
        });
        let delayed = self.queues.count()?.into_iter();
        let delayed =
            delayed.map(|(to, delayed)| LinkCount { link: (self.local_nodes[0], to), delayed, ..LinkCount::default() });
        Ok(dropped.chain(delayed).collect())
    }

    fn ruleset(&self) -> Ruleset {
        let mut ruleset = Ruleset::new(&self.table);
        ruleset.chain("in", "input", PRIORITY);
        if self.can_readdress {
            ruleset.route_chain("out", PRIORITY);
            ruleset.rule("in", &format!("meta mark {DISCARD_MARK} iifname lo drop"));
        } else {
            ruleset.chain("out", "output", PRIORITY);
        }
        for node in self.local_nodes.iter().filter(|node| self.place(**node).is_shared) {
            let id = owner_id(*node);
            for peer in &self.places {
                ruleset
                    .rule("out", &format!("meta skgid {id} ct direction original {} ct mark set {id}", to_ports(peer)));
            }
        }
        for rule in self.rules.values() {
            let (from, to) = rule.link;
            for (chain, packets) in self.packets_to_drop(from, to).into_iter().filter(|_| rule.loss > 0.0) {
                let counter = format!("link_{from}_{to}");
                if chain == "out" && self.can_readdress {
                    ruleset.apply(chain, &packets, rule.loss, &counter, &readdress(self.place(to).address));
                } else {
                    ruleset.drop(chain, &packets, rule.loss, &counter);
                }
            }
            if let Some(class) = self.queues.class(to).filter(|_| delays(rule) && self.local_nodes.contains(&from)) {
                for packets in [to_ports(self.place(to)), self.replies(from, to)] {
                    ruleset.rule("out", &format!("{packets} meta priority set {class}"));
                }
            }
        }
        ruleset
    }

    /// The packets of a link that this host must drop, as (chain, match expression).
    fn packets_to_drop(&self, from: NodeIndex, to: NodeIndex) -> Vec<(&'static str, String)> {
        let sender = self.place(from);
        let receiver = self.place(to);
        let mut matches = Vec::new();
        if sender.is_shared && self.local_nodes.contains(&from) {
            matches.push(("out", format!("meta skgid {} {}", owner_id(from), to_ports(receiver))));
        }
        if self.local_nodes.contains(&to) {
            let sources = sender.sources.iter().filter(|source| source.is_ipv4() == receiver.address.is_ipv4());
            let requests =
                sources.map(|source| ("in", format!("{} {}", address("saddr", *source), to_ports(receiver))));
            matches.extend(requests.filter(|_| !sender.is_shared));
            let mark = if receiver.is_shared { format!(" ct mark {}", owner_id(to)) } else { String::new() };
            matches.push(("in", self.replies(from, to) + &mark));
        }
        matches
    }

    /// The match expression for replies from a node's ports to another node's host.
    fn replies(&self, from: NodeIndex, to: NodeIndex) -> String {
        let sender = self.place(from);
        let receiver = self.place(to);
        let sources = receiver.sources.iter().filter(|source| source.is_ipv4() == sender.address.is_ipv4());
        let family = if sender.address.is_ipv4() { "ip" } else { "ip6" };
        let addresses = format!("{} {family} daddr {}", address("saddr", sender.address), set(sources));
        format!("{addresses} {TRANSPORTS} th sport {} th dport != {}", set(&sender.ports), set(&receiver.ports))
    }

    fn place(&self, node: NodeIndex) -> &NodePlace {
        &self.places[usize::from(node)]
    }
}

/// Why the host cannot drop packets, and a hint. The kernel checks a rule without installing it.
pub(super) fn unavailable(table: &str) -> Option<(String, String)> {
    if !testbed::is_root() {
        return Some(("is not reached as root".into(), "set `ssh.sudo = true`, or log in as root".into()));
    }
    if sut::find_program("nft").is_none() {
        return Some(("has no `nft` to drop packets with".into(), testbed::install("nftables")));
    }
    let mut ruleset = Ruleset::new(table);
    ruleset.chain("in", "input", PRIORITY);
    ruleset.drop("in", &format!("{TRANSPORTS} th dport 1"), 0.5, "check");
    let error = run_tool("nft", &["--check", "-f", "-"], &ruleset.to_string()).err()?;
    Some((format!("cannot filter packets: {error}"), "use a kernel with nf_tables, and grant CAP_NET_ADMIN".into()))
}

/// Newer kernels let no rule change an address inside a user namespace.
fn can_readdress(table: &str) -> bool {
    let mut ruleset = Ruleset::new(table);
    ruleset.route_chain("out", PRIORITY);
    ruleset.rule("out", &readdress(IpAddr::from([127, 0, 0, 1])));
    run_tool("nft", &["--check", "-f", "-"], &ruleset.to_string()).is_ok()
}

/// The statements that send a packet for `receiver` back to its own host, to be dropped there.
fn readdress(receiver: IpAddr) -> String {
    let family = if receiver.is_ipv4() { "ip" } else { "ip6" };
    format!("meta mark set {DISCARD_MARK} {family} daddr set {family} saddr accept")
}

fn delays(rule: &LinkSetting) -> bool {
    !rule.delay.is_zero() || !rule.jitter.is_zero()
}

fn to_ports(node: &NodePlace) -> String {
    format!("{} {TRANSPORTS} th dport {}", address("daddr", node.address), set(&node.ports))
}

fn address(field: &str, address: IpAddr) -> String {
    format!("{} {field} {address}", if address.is_ipv4() { "ip" } else { "ip6" })
}

fn set<T: ToString>(elements: impl IntoIterator<Item = T>) -> String {
    format!("{{ {} }}", Vec::from_iter(elements.into_iter().map(|element| element.to_string())).join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_of_one_host_are_told_apart_and_every_rule_names_a_port() {
        let place = |host: u8, port: u16, is_shared: bool| {
            let address = IpAddr::from([10, 0, 0, host]);
            NodePlace { address, sources: vec![address], ports: vec![port], is_shared }
        };
        let cut = |link| (link, LinkSetting { link, loss: 1.0, ..LinkSetting::default() });
        let links = HostLinks {
            table: "t".into(),
            places: vec![place(1, 7001, true), place(2, 7002, false), place(1, 7003, true)],
            local_nodes: vec![0, 2],
            rules: BTreeMap::from([cut((0, 1)), cut((1, 0))]),
            ..HostLinks::default()
        };
        let text = links.ruleset().to_string().replace(TRANSPORTS, "*");
        let drops: String = text.split_inclusive('\n').filter(|line| line.ends_with("drop\n")).collect();
        expect_test::expect![[r#"
            add rule inet t out meta skgid 60800 ip daddr 10.0.0.2 * th dport { 7002 } counter name link_0_1 drop
            add rule inet t in ip saddr 10.0.0.2 ip daddr 10.0.0.1 * th dport { 7001 } counter name link_1_0 drop
            add rule inet t in ip saddr 10.0.0.2 ip daddr { 10.0.0.1 } * th sport { 7002 } th dport != { 7001 } ct mark 60800 counter name link_1_0 drop
        "#]]
        .assert_eq(&drops);
    }
}
