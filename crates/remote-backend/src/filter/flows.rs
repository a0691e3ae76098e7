//! Writes the nftables rules of a flow's fault for the network namespace of its node. What they log,
//! the helper in `testbed::flows` queues, answers, or turns into a reset.
//!
//! The rules are in the order of the faults' ids. The helper sends a packet again with the mark of
//! its fault, so that it meets only the later faults.

use std::net::IpAddr;
use std::time::Duration;

use fault::{Flow, FlowEffect, LinkFaults};
use testbed::flows::{DISCARD_MARK, LOG_GROUP, TOXIC_MARK, TOXIC_PREFIX, payload_prefix, queue_prefix, reset_prefix};
use testbed::nftables::Ruleset;

/// The chain of packets for the node.
pub(crate) const INCOMING: &str = "in";
pub(crate) const OUTGOING: &str = "out";
/// Older kernels can reject a packet only after they have routed it.
const ARRIVED: &str = "arrived";
pub(crate) const LEAVING: &str = "leaving";

/// The marks of the faults lie between [`DISCARD_MARK`] and this one.
const LAST_MARK: u32 = TOXIC_MARK;

const ENDS_WRITE: &str = "tcp flags & psh == psh";
/// nftables cannot compute the length of TCP's data. A segment with data either ends a write, or is
/// longer than any headers.
const WITH_DATA: [&str; 2] = [ENDS_WRITE, "tcp flags & psh == 0 meta length > 100"];
const SYN: &str = "tcp flags & (syn | ack) == syn";
const SYN_ACK: &str = "tcp flags & (syn | ack) == syn | ack";

/// The name of a fault's counter.
pub(crate) fn counter(fault: u32) -> String {
    format!("flow_{fault}")
}

/// Creates the chains, with the rules that drop discarded packets.
pub(crate) fn add_chains(ruleset: &mut Ruleset) {
    ruleset.chain(INCOMING, "prerouting", -300);
    ruleset.rule(INCOMING, &format!("meta mark {DISCARD_MARK} drop"));
    ruleset.chain(ARRIVED, "input", 0);
    ruleset.route_chain(OUTGOING, 0);
    // A socket that is bound to an interface ignores the route to `lo`.
    ruleset.chain(LEAVING, "postrouting", 0);
    ruleset.rule(LEAVING, &format!("meta mark {DISCARD_MARK} oifname != lo drop"));
}

/// Adds the rules for the traffic with one peer.
pub(crate) fn add_rules(ruleset: &mut Ruleset, fault: u32, flow: &Flow, peer: IpAddr) {
    let [incoming, outgoing] = FlowDirection::both(fault, flow, peer);
    match flow.effect {
        FlowEffect::Rules([to_node, from_node]) => {
            incoming.add_rules(ruleset, to_node);
            outgoing.add_rules(ruleset, from_node);
        }
        FlowEffect::LostReply(share) if peer.is_ipv4() => outgoing.only(ENDS_WRITE).lose_replies(ruleset, share),
        FlowEffect::LimitedLostReply(share, limit) if peer.is_ipv4() => {
            let lost = ruleset.limited(ENDS_WRITE, share, &outgoing.counter, limit);
            outgoing.only(&lost).lose_replies(ruleset, 1.0);
        }
        FlowEffect::DataRules([to_node, from_node]) => {
            for data in WITH_DATA {
                incoming.only(data).add_rules(ruleset, to_node);
                outgoing.only(data).add_rules(ruleset, from_node);
            }
        }
        FlowEffect::ResetAtData { direction, after } => {
            let chosen = if direction == 0 { incoming } else { outgoing };
            for data in WITH_DATA {
                chosen.only(data).add_reset(ruleset, after);
            }
        }
        FlowEffect::Refuse if peer.is_ipv6() => {
            // Whatever its mark: the relay of the toxics has passed it on before it gets here.
            let port = flow.port.map_or(String::new(), |port| format!("tcp dport {port}"));
            let packets = format!("ip6 saddr {peer} {port} {SYN}");
            ruleset.apply(ARRIVED, &packets, 1.0, &incoming.counter, "reject with tcp reset");
        }
        FlowEffect::Refuse => outgoing.only(SYN_ACK).add_reset(ruleset, Duration::ZERO),
        FlowEffect::HttpError | FlowEffect::Call(_) if peer.is_ipv4() => {
            // The helper may answer in either direction, and the higher mark passes the rules of both.
            for (direction, packets) in [&incoming, &outgoing].into_iter().enumerate() {
                packets.only("meta l4proto tcp").divert(ruleset, &payload_prefix(fault, direction, outgoing.mark));
            }
        }
        _ => {}
    }
}

/// Gives the TCP packets from and to a peer to the relay of the toxics.
pub(crate) fn add_relay_rules(ruleset: &mut Ruleset, peer: IpAddr, port: Option<u16>) {
    let port = port.map_or("1-65535".into(), |port| port.to_string());
    let family = if peer.is_ipv4() { "ip" } else { "ip6" };
    let divert = format!("meta mark != {TOXIC_MARK} {}", log(TOXIC_PREFIX));
    ruleset.rule(INCOMING, &format!("{family} saddr {peer} tcp dport {port} {divert} drop"));
    ruleset.rule(
        OUTGOING,
        &format!("{family} daddr {peer} tcp sport {port} {divert} meta mark set {DISCARD_MARK} accept"),
    );
}

/// The packets of a fault from one peer, or to it.
#[derive(Clone)]
struct FlowDirection {
    chain: &'static str,
    /// The match expression.
    packets: String,
    /// The statements that drop a packet without an error for its sender.
    discard: String,
    counter: String,
    mark: u32,
    is_ipv4: bool,
}

impl FlowDirection {
    fn both(fault: u32, flow: &Flow, peer: IpAddr) -> [FlowDirection; 2] {
        let family = if peer.is_ipv4() { "ip" } else { "ip6" };
        let transport = match flow.effect {
            FlowEffect::Rules(_) => "meta l4proto { tcp, udp } th",
            _ => "tcp",
        };
        let direction = |chain, [address_field, port_field]: [&str; 2], mark, discard| {
            let port = flow.port.map_or(String::new(), |port| format!(" {transport} {port_field} {port}"));
            let packets = format!("meta mark != {mark}-{LAST_MARK} {family} {address_field} {peer}{port}");
            FlowDirection { chain, packets, discard, counter: counter(fault), mark, is_ipv4: peer.is_ipv4() }
        };
        let mark = DISCARD_MARK + 1 + 2 * fault;
        [
            direction(INCOMING, ["saddr", "dport"], mark, "drop".to_string()),
            direction(OUTGOING, ["daddr", "sport"], mark + 1, format!("meta mark set {DISCARD_MARK} accept")),
        ]
    }

    /// Those of its packets that also match this expression.
    fn only(&self, expression: &str) -> FlowDirection {
        FlowDirection { packets: format!("{} {expression}", self.packets), ..self.clone() }
    }

    /// Gives the packets to the helper instead of their receiver.
    fn divert(&self, ruleset: &mut Ruleset, prefix: &str) {
        ruleset.rule(self.chain, &format!("{} {} {}", self.packets, log(prefix), self.discard));
    }

    /// The kernel resets the node's end, and the helper the other.
    fn lose_replies(&self, ruleset: &mut Ruleset, share: f64) {
        let reset = format!("{} reject with tcp reset", log("reset"));
        ruleset.apply(self.chain, &self.packets, share, &self.counter, &reset);
    }

    /// The helper knows only IPv4, so other packets are just dropped.
    fn add_reset(&self, ruleset: &mut Ruleset, after: Duration) {
        let reset = if self.is_ipv4 { log(&reset_prefix(after)) } else { String::new() };
        ruleset.apply(self.chain, &self.packets, 1.0, &self.counter, &format!("{reset} {}", self.discard));
    }

    fn add_rules(&self, ruleset: &mut Ruleset, rules: LinkFaults) {
        let mut discard = |share: f64, statement: &str| {
            ruleset.apply(self.chain, &self.packets, share, &self.counter, &format!("{statement} {}", self.discard));
        };
        let loss = if rules.messages.cut { 1.0 } else { rules.messages.loss };
        if loss > 0.0 {
            discard(loss, "");
        }
        let is_delayed = !rules.messages.delay.is_zero() || !rules.messages.jitter.is_zero();
        if self.is_ipv4 && (is_delayed || rules.packets.bandwidth.is_some()) {
            discard(1.0, &log(&queue_prefix(rules, self.mark)));
        } else if let Some(bandwidth) = rules.packets.bandwidth {
            // The helper knows only IPv4.
            discard(1.0, &format!("limit rate over {} bytes/second", bandwidth.bytes_per_second()));
        }
    }
}

/// The statement that hands a copy of a packet to the helper.
pub(crate) fn log(prefix: &str) -> String {
    format!("log group {LOG_GROUP} prefix \"{prefix}\"")
}
