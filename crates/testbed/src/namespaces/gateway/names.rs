//! Decides which outside hosts a program reaches, and answers its lookups.
//!
//! An allowed name gets an address that stands for it. So the gateway knows the name of each connection, and the
//! machine looks it up only then.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, ToSocketAddrs as _};

use fault::DnsAnswer;
use sut::FurtherHost;
use sut::outside::{AllowedHosts, MAX_STAND_IN_HOSTS, stand_in_address};

use super::GatewayRules;
use crate::egress::{address_response, queried_host};
use crate::namespaces::host::Host;

/// A service may look up random names.
const MAX_BLOCKED_HOSTS: usize = 64;

pub(super) struct OutsideNames {
    allowed: AllowedHosts,
    of_clients: AllowedHosts,
    proxied: AllowedHosts,
    /// The name at index `i` has the address `stand_in_address(i)`.
    given: Vec<String>,
    /// The real addresses of the allowed names, once a program has used any real address.
    real_addresses: Option<BTreeMap<Ipv4Addr, String>>,
    blocked: BTreeSet<String>,
}

/// Where a connection may go.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Destination {
    /// A name or an address.
    pub host: String,
    /// Whether the recorder or a stand-in takes it.
    pub is_proxied: bool,
}

impl OutsideNames {
    pub fn new(rules: &GatewayRules) -> OutsideNames {
        let of_clients = rules.of_clients.iter().filter_map(FurtherHost::name_and_port).map(|(name, _)| name);
        OutsideNames {
            allowed: rules.allowed.clone(),
            of_clients: AllowedHosts::new(&Vec::from_iter(of_clients)),
            proxied: rules.proxy.as_ref().map(|(_, hosts)| hosts.clone()).unwrap_or_default(),
            given: Vec::new(),
            real_addresses: None,
            blocked: BTreeSet::new(),
        }
    }

    /// The `/etc/hosts` of the run. Some resolvers ask a daemon of the machine before any name server, but all read
    /// this file first. Other names are left out, so that the gateway learns which name a program wants.
    pub fn hosts_file(&mut self, of_machine: &str) -> String {
        let names = BTreeSet::from_iter(self.allowed.names().chain(self.proxied.names()).map(String::from));
        let mut text = String::new();
        for name in names.iter().filter(|name| *name != "localhost") {
            text.extend(self.address_of(name).map(|address| format!("{address} {name}\n")));
        }
        for line in of_machine.lines() {
            let address = line.split_whitespace().next().and_then(|word| word.parse::<IpAddr>().ok());
            if address.is_some_and(|address| address.is_loopback() || self.allowed.contains(&address.to_string())) {
                let is_kept = |word: &&str| *word == "localhost" || !names.contains(&word.to_lowercase());
                text += &(Vec::from_iter(line.split_whitespace().filter(is_kept)).join(" ") + "\n");
            }
        }
        // Java and Erlang look up the name of their machine.
        text + &format!("127.0.0.1 {}\n", rustix::system::uname().nodename().to_string_lossy())
    }

    /// The response of the name server.
    pub fn respond(&mut self, query: &[u8], sender: IpAddr) -> Option<Vec<u8>> {
        let Some(name) = queried_host(query) else { return DnsAnswer::NotFound.response(query) };
        let is_known = self.may_reach(sender, &name) || self.proxied.contains(&name);
        if let Some(address) = is_known.then(|| self.address_of(&name)).flatten() {
            return address_response(query, address);
        }
        // The others are the names of nodes, and reverse lookups.
        if name.contains('.') && !name.ends_with(".arpa") {
            self.block(name);
        }
        DnsAnswer::NotFound.response(query)
    }

    /// `None` if the address is blocked for this sender. `is_web` says whether a proxy could take the connection.
    pub fn destination(&mut self, from: Ipv4Addr, to: Ipv4Addr, is_web: bool) -> Option<Destination> {
        let given = (0..self.given.len()).find(|index| stand_in_address(*index) == to);
        let host = match given {
            Some(index) => self.given[index].clone(),
            None if self.may_reach(from.into(), &to.to_string()) => to.to_string(),
            None => self.name_with_real_address(to).unwrap_or_else(|| to.to_string()),
        };
        let is_proxied = is_web && self.proxied.contains(&host);
        if is_proxied || self.may_reach(from.into(), &host) {
            return Some(Destination { host, is_proxied });
        }
        if to != Host::GATEWAY.ip() {
            self.block(host);
        }
        None
    }

    /// The blocked hosts, without the lookups that only repeat another with a search domain added.
    pub fn blocked(&self) -> impl Iterator<Item = &str> {
        let repeats = |host: &str| self.blocked.iter().any(|other| host.starts_with(&format!("{other}.")));
        self.blocked.iter().map(String::as_str).filter(move |host| !repeats(host))
    }

    fn may_reach(&self, sender: IpAddr, host: &str) -> bool {
        let is_client =
            sender.is_loopback() || [Host::CLIENTS, Host::DISTANT_CLIENTS].iter().any(|it| it.ip() == sender);
        self.allowed.contains(host) || (is_client && self.of_clients.contains(host))
    }

    fn address_of(&mut self, name: &str) -> Option<Ipv4Addr> {
        let index = self.given.iter().position(|given| given == name).unwrap_or(self.given.len());
        if index == self.given.len() && index < MAX_STAND_IN_HOSTS {
            self.given.push(name.into());
        }
        (index < MAX_STAND_IN_HOSTS).then(|| stand_in_address(index))
    }

    /// Test commands and assize's clients see the machine's own files, and so may find a name's real address.
    fn name_with_real_address(&mut self, address: Ipv4Addr) -> Option<String> {
        let look_up = |name: &str| {
            let addresses = (name, 0).to_socket_addrs().into_iter().flatten();
            let ipv4 = addresses.filter_map(|it| if let IpAddr::V4(ip) = it.ip() { Some(ip) } else { None });
            Vec::from_iter(ipv4.map(|ip| (ip, name.to_string())))
        };
        let names = self.allowed.names().chain(self.of_clients.names());
        self.real_addresses.get_or_insert_with(|| names.flat_map(look_up).collect()).get(&address).cloned()
    }

    fn block(&mut self, host: String) {
        if self.blocked.len() < MAX_BLOCKED_HOSTS {
            self.blocked.insert(host);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names() -> OutsideNames {
        OutsideNames {
            allowed: AllowedHosts::new(&["db.test", "10.1.0.0/16"]),
            of_clients: AllowedHosts::new(&["10.2.0.1"]),
            proxied: AllowedHosts::new(&["pay.test"]),
            given: Vec::new(),
            real_addresses: Some([(Ipv4Addr::new(10, 3, 0, 1), "db.test".into())].into()),
            blocked: BTreeSet::new(),
        }
    }

    #[test]
    fn only_what_the_plan_allows_leaves_the_network() {
        let mut names = names();
        names.hosts_file("");
        let node = Host(1).ip();
        let mut leads_to = |from, to: &str, is_web| match names.destination(from, to.parse().unwrap(), is_web) {
            Some(Destination { host, is_proxied: true }) => format!("proxy of {host}"),
            Some(Destination { host, .. }) => host,
            None => "blocked".into(),
        };
        assert_eq!(leads_to(node, "192.88.99.1", true), "db.test");
        assert_eq!(leads_to(node, "10.3.0.1", false), "db.test");
        assert_eq!(leads_to(node, "192.88.99.2", true), "proxy of pay.test");
        assert_eq!(leads_to(node, "192.88.99.2", false), "blocked");
        assert_eq!(leads_to(node, "10.1.7.7", false), "10.1.7.7");
        assert_eq!(leads_to(node, "10.2.0.1", true), "blocked");
        assert_eq!(leads_to(Host::CLIENTS.ip(), "10.2.0.1", true), "10.2.0.1");
        assert_eq!(Vec::from_iter(names.blocked()), ["10.2.0.1", "pay.test"]);
    }

    #[test]
    fn the_hosts_file_keeps_only_local_and_allowed_addresses() {
        let text = names().hosts_file("127.0.0.1 localhost Pay.test\n10.9.0.1 mail.test\n10.1.0.1 cache.test\n# a\n");
        let expected =
            "192.88.99.1 db.test\n192.88.99.2 pay.test\n127.0.0.1 localhost\n10.1.0.1 cache.test\n127.0.0.1 ";
        assert!(text.starts_with(expected), "{text}");
    }
}
