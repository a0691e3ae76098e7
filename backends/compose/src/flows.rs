//! Writes the nftables rules of a flow's fault for the network namespace of its node. What they log,
//! the helper in `testbed::flows` delays or turns into a reset.

use std::net::IpAddr;

use fault::{Flow, FlowEffect, LinkFaults};
use testbed::flows::LOG_GROUP;
use testbed::nftables::Ruleset;

/// The chains of packets for the node, and from it.
pub(crate) const CHAINS: [&str; 2] = ["in", "out"];

/// The name of a fault's counter.
pub(crate) fn counter(fault: u32) -> String {
    format!("flow_{fault}")
}

/// Whether nftables alone cannot inject it.
pub(crate) fn needs_helper(effect: FlowEffect) -> bool {
    !matches!(effect, FlowEffect::Rules(rules) if delay_prefix(rules).is_none())
}

/// Adds the rules for the traffic with one peer.
pub(crate) fn add_rules(ruleset: &mut Ruleset, fault: u32, flow: &Flow, peer: IpAddr) {
    let (family, counter) = (if peer.is_ipv4() { "ip" } else { "ip6" }, counter(fault));
    let port =
        |field| flow.port.map_or(String::new(), |port| format!(" meta l4proto {{ tcp, udp }} th {field} {port}"));
    // Delayed packets come back through `lo`.
    let packets = [
        format!("iifname != lo {family} saddr {peer}{}", port("dport")),
        format!("{family} daddr {peer}{}", port("sport")),
    ];
    let log = |prefix: &str| format!("log group {LOG_GROUP} prefix \"{prefix}\"");
    match flow.effect {
        FlowEffect::Rules(rules) => {
            for ((chain, packets), rule) in CHAINS.iter().zip(&packets).zip(rules) {
                let loss = if rule.messages.cut { 1.0 } else { rule.messages.loss };
                if loss > 0.0 {
                    ruleset.drop(chain, packets, loss, &counter);
                }
                if let Some(rate) = rule.packets.bandwidth.map(|bandwidth| bandwidth.bytes_per_second()) {
                    ruleset.apply(chain, packets, 1.0, &counter, &format!("limit rate over {rate} bytes/second drop"));
                }
            }
            if let Some(prefix) = delay_prefix(rules).filter(|_| peer.is_ipv4()) {
                ruleset.apply(CHAINS[0], &packets[0], 1.0, &counter, &format!("{} drop", log(&prefix)));
            }
        }
        // The kernel resets the node's end, and the helper the other.
        FlowEffect::LostReply(share) if peer.is_ipv4() => {
            let replies = format!("{} tcp flags & psh == psh", packets[1]);
            ruleset.apply(CHAINS[1], &replies, share, &counter, &format!("{} reject with tcp reset", log("reset")));
        }
        _ => {}
    }
}

/// Incoming packets wait for both directions: TCP takes an outgoing packet that is dropped for unsent.
fn delay_prefix([to, from]: [LinkFaults; 2]) -> Option<String> {
    let LinkFaults { messages: both, .. } = to.and(from);
    let (delay, jitter) = (both.delay.as_nanos(), both.jitter.as_nanos());
    (delay + jitter > 0).then(|| format!("delay {delay} {jitter}"))
}
