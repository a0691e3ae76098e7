//! Keeps the containers from reaching anything but each other, with nftables rules in their network
//! namespaces. The rules disappear with the containers, and the host's firewall is untouched.
//!
//! All services get them, because one may be a proxy for a database elsewhere.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use testbed::nftables::Ruleset;

use crate::containers::ComposeNodes;
use crate::engine;
use crate::shell::NetworkShell;

const TABLE: &str = "assize_egress";
const CHAIN: &str = "outgoing";

/// Dropping it leaves the rules, because a command may still be running.
#[derive(Default)]
pub(crate) struct EgressFilter {
    /// By the first process of the container. A restart replaces that, and the namespace.
    shells: BTreeMap<u32, NetworkShell>,
}

impl EgressFilter {
    /// Installs the rules in each running container. `service` must be one of them.
    pub fn close(&mut self, nodes: &ComposeNodes<'_>, service: &str) -> Result<(), String> {
        let mut states = engine::inspect(nodes.tools.docker, nodes.project.services.keys());
        states.retain(|_, state| state.is_up());
        if !states.contains_key(service) {
            return Err(format!("`{service}` is not running"));
        }
        let addresses = states.values().flat_map(|state| &state.addresses).chain(&nodes.fixed_addresses);
        let rules = ruleset(&addresses.copied().collect(), nodes.system.is_offline).to_string();
        for state in states.values() {
            let known = self.shells.remove(&state.pid);
            let entered = known.map_or_else(|| nodes.tools.network_shell(Some(state)), Ok);
            let mut shell = entered.map_err(|error| error.to_string())?;
            shell.nft(&rules)?;
            self.shells.insert(state.pid, shell);
        }
        Ok(())
    }

    /// Removes the rules. Services may share a namespace, so the table may be gone already.
    pub fn open(&mut self) -> Result<(), String> {
        let script = format!("{}delete table inet {TABLE}", Ruleset::new(TABLE));
        std::mem::take(&mut self.shells).values_mut().try_for_each(|shell| shell.nft(&script).map(drop))
    }
}

/// It lists addresses and no subnets, because the gateway of a subnet is the host.
fn ruleset(services: &BTreeSet<IpAddr>, answers_clients: bool) -> Ruleset {
    let mut ruleset = Ruleset::new(TABLE);
    ruleset.chain(CHAIN, "output", 0);
    ruleset.rule(CHAIN, "oifname lo accept");
    ruleset.rule(CHAIN, "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept");
    for address in services {
        let family = if address.is_ipv4() { "ip" } else { "ip6" };
        ruleset.rule(CHAIN, &format!("{family} daddr {address} accept"));
    }
    if answers_clients {
        ruleset.rule(CHAIN, "tcp flags & (syn | ack) != syn accept");
    }
    ruleset.rule(CHAIN, "reject with icmpx type no-route");
    ruleset
}
