//! The ports that a Compose file publishes, at which existing tests expect its services.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;

use serde_json::Value;

use crate::compose::project::ComposeProject;
use crate::compose::service::{items, scalar};

/// A port of the host that leads to a service.
#[derive(Clone, Debug)]
pub struct PublishedPort {
    /// The service that owns the network namespace.
    pub service: String,
    /// The loopback address that the file names, or else 127.0.0.1.
    pub ip: Ipv4Addr,
    /// The port of the host.
    pub port: u16,
    /// The port of the container.
    pub target: u16,
    /// Otherwise it is TCP.
    pub is_udp: bool,
}

/// An entry of `ports`. Compose has already split ranges of container ports.
struct PortEntry {
    ip: Ipv4Addr,
    /// Each replica takes one of them.
    choices: RangeInclusive<u16>,
    target: u16,
    is_udp: bool,
}

/// If several services want a port, the first gets it.
pub(crate) fn ports(project: &ComposeProject) -> Vec<PublishedPort> {
    let mut taken = BTreeSet::new();
    let mut ports = Vec::new();
    for (name, service) in &project.services {
        for entry in items(&service.spec["ports"]).iter().filter_map(PortEntry::from_value) {
            let PortEntry { ip, mut choices, target, is_udp } = entry;
            if let Some(port) = choices.find(|port| taken.insert((ip, *port, is_udp))) {
                ports.push(PublishedPort { service: project.network_owner(name).into(), ip, port, target, is_udp });
            }
        }
    }
    ports
}

impl PortEntry {
    /// `None` if the engine would choose the port.
    fn from_value(entry: &Value) -> Option<PortEntry> {
        if let Some(short) = entry.as_str() {
            return PortEntry::from_short_syntax(short);
        }
        let [ip, published, target, protocol] =
            ["host_ip", "published", "target", "protocol"].map(|key| scalar(&entry[key]).unwrap_or_default());
        PortEntry::from_short_syntax(&format!("{ip}:{published}:{target}/{protocol}"))
    }

    fn from_short_syntax(text: &str) -> Option<PortEntry> {
        let (mapping, protocol) = text.split_once('/').unwrap_or((text, ""));
        let (host, target) = mapping.rsplit_once(':')?;
        let (ip, published) = host.rsplit_once(':').unwrap_or(("", host));
        let (first, last) = published.split_once('-').unwrap_or((published, published));
        let number = |text: &str| text.parse::<u16>().ok().filter(|port| *port > 0);
        Some(PortEntry {
            ip: ip.parse().ok().filter(Ipv4Addr::is_loopback).unwrap_or(Ipv4Addr::LOCALHOST),
            choices: number(first)?..=number(last)?,
            target: number(target)?,
            is_udp: protocol == "udp",
        })
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn ports_are_read_in_the_spellings_of_both_versions_of_compose() {
        let project = crate::compose::tests::project(
            "
services:
  a: {ports: ['1', '127.0.0.1::2/tcp', '0:2', '3:4/tcp', '::1:3:4/tcp', '127.0.0.2:3:5/tcp', '3:6/udp']}
  b: {ports: [{target: 7}, {target: 8, published: 9}, {target: 10, published: '11', host_ip: 0.0.0.0}]}
  c: {scale: 2, ports: [{target: 12, published: 13-20}]}
",
        );
        let show = |it: &super::PublishedPort| format!("{}:{} {}:{}", it.ip, it.port, it.service, it.target);
        let expected = [
            "127.0.0.1:3 a:4",
            "127.0.0.2:3 a:5",
            "127.0.0.1:3 a:6",
            "127.0.0.1:9 b:8",
            "127.0.0.1:11 b:10",
            "127.0.0.1:13 c-1:12",
            "127.0.0.1:14 c-2:12",
        ];
        assert_eq!(Vec::from_iter(super::ports(&project).iter().map(show)), expected);
    }
}
