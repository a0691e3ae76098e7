//! The texts of a container's `/etc/hosts` and `/etc/resolv.conf`, as Docker writes them.

use std::net::Ipv4Addr;

use serde_json::Value;
use tracer::NodeNetworks;

use super::texts;

const STANDARD_HOSTS: &str = "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n\
    fe00::0\tip6-localnet\nff00::0\tip6-mcastprefix\nff02::1\tip6-allnodes\nff02::2\tip6-allrouters\n";

/// The host's address in Docker's own bridge, which a container without a gateway cannot reach.
const UNREACHABLE_HOST: Ipv4Addr = Ipv4Addr::new(172, 17, 0, 1);

pub(super) fn hosts(spec: &Value, hostname: &str, networks: &NodeNetworks) -> String {
    let gateway = networks.interfaces.iter().find_map(|interface| interface.gateway);
    let gateway = gateway.unwrap_or(UNREACHABLE_HOST).to_string();
    let mut text = STANDARD_HOSTS.to_string();
    for (name, address) in extra_hosts(&spec["extra_hosts"]) {
        let address = if address == "host-gateway" { gateway.as_str() } else { address.trim_matches(['[', ']']) };
        text += &format!("{address}\t{name}\n");
    }
    for interface in &networks.interfaces {
        text += &format!("{}\t{}\n", interface.address.addr(), own_names(spec, hostname));
    }
    text
}

/// Replaces the container's own addresses in the text of its `/etc/hosts`.
pub(super) fn with_new_addresses(hosts: &str, old: &NodeNetworks, new: &NodeNetworks) -> String {
    let mut text = hosts.to_string();
    for (old, new) in old.interfaces.iter().zip(&new.interfaces) {
        text = text.replace(&format!("\n{}\t", old.address.addr()), &format!("\n{}\t", new.address.addr()));
    }
    text
}

pub(super) fn resolv_conf(spec: &Value) -> String {
    let domains = Vec::from_iter(texts(&spec["dns_search"]).filter(|domain| *domain != "."));
    let search = if domains.is_empty() { String::new() } else { format!("search {}\n", domains.join(" ")) };
    let mut options = Vec::from_iter(texts(&spec["dns_opt"]));
    if !options.iter().any(|option| option.starts_with("ndots:")) {
        options.push("ndots:0");
    }
    format!("nameserver 127.0.0.11\n{search}options {}\n", options.join(" "))
}

/// The names and addresses of a list or a mapping.
fn extra_hosts(setting: &Value) -> Vec<(&str, &str)> {
    let mut hosts = Vec::from_iter(texts(setting).filter_map(|host| host.split_once(['=', ':'])));
    for (name, addresses) in setting.as_object().into_iter().flatten() {
        hosts.extend(texts(addresses).map(|address| (name.as_str(), address)));
    }
    hosts
}

/// The full name of the host, and its first label if it has several.
fn own_names(spec: &Value, hostname: &str) -> String {
    let domain = spec["domainname"].as_str().filter(|domain| !domain.is_empty());
    let full = domain.map_or(hostname.to_string(), |domain| format!("{hostname}.{domain}"));
    match full.split_once('.') {
        Some((short, _)) => format!("{full} {short}"),
        None => full,
    }
}
