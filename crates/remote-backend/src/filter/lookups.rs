//! Writes the nftables rules of a `dns` fault, which take a container's queries away from its
//! name server. The helper in `testbed::flows` responds in its place.

use std::collections::BTreeMap;

use fault::DnsAnswer;
use testbed::flows::DISCARD_MARK;
use testbed::nftables::Ruleset;

use crate::filter::flows;

const UNTRACKED: &str = "dns_untracked";
const QUERIES: &str = "dns_queries";
const NAME_SERVER: &str = "127.0.0.11";

/// Where a container sends its queries.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum NameServer {
    /// To Docker's server, which listens in the container's own namespace.
    #[default]
    Docker,
    /// Out of the namespace.
    Remote,
}

/// Adds the rules for the faults of one node. Only the one with the highest id applies.
pub(crate) fn add_rules(ruleset: &mut Ruleset, faults: &BTreeMap<u32, DnsAnswer>, server: NameServer) {
    ruleset.chain(UNTRACKED, "output", -300);
    ruleset.chain(QUERIES, "input", 0);
    let Some((fault, answer)) = faults.last_key_value() else { return };
    let counter = flows::counter(*fault);
    if server == NameServer::Remote {
        let discard = format!("meta mark set {DISCARD_MARK} accept");
        let over_tcp = if *answer == DnsAnswer::Hang { &discard } else { "reject with tcp reset" };
        let over_udp = format!("{} {discard}", flows::log(&answer.to_string()));
        ruleset.apply(flows::OUTGOING, "tcp dport 53", 1.0, &counter, over_tcp);
        ruleset.apply(flows::OUTGOING, "udp dport 53", 1.0, &counter, &over_udp);
        return;
    }
    let over_tcp = if *answer == DnsAnswer::Hang { "drop" } else { "reject with tcp reset" };
    let over_udp = format!("{} drop", flows::log(&answer.to_string()));
    for (protocol, statements) in [("tcp", over_tcp), ("udp", &over_udp)] {
        let queries = format!("ip daddr {NAME_SERVER} {protocol} dport 53");
        // Docker's server listens on another port, and NAT leads there. Untracked packets have no NAT.
        ruleset.rule(UNTRACKED, &format!("{queries} notrack"));
        ruleset.rule(UNTRACKED, &format!("ip saddr {NAME_SERVER} {protocol} sport 53 notrack"));
        ruleset.apply(QUERIES, &queries, 1.0, &counter, statements);
    }
}
