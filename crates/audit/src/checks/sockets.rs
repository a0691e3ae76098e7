//! `sockets`: compares the sockets on which the nodes listen with the plan. They are read from
//! /proc, so no port is probed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use base::NodeId;
use sut::CLIENT_PORT;

use super::{Check, CheckResult, LoadGate, Stage};
use crate::outcome::{Finding, Outcome, Severity, count};
use crate::target::Target;

pub const CHECK: Check = Check::new("sockets", "nodes listen only where the plan expects", Stage::DuringRun(run));

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The tables of /proc/PID/net, each with its protocol and the state of a listening socket:
/// `TCP_LISTEN`, or `TCP_CLOSE` for a UDP socket without a peer.
const TABLES: [(&str, &str, &str); 4] =
    [("tcp", "tcp", "0A"), ("tcp6", "tcp", "0A"), ("udp", "udp", "07"), ("udp6", "udp", "07")];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Listener {
    pub protocol: &'static str,
    pub address: SocketAddr,
    program: String,
}

fn run(target: &Target<'_>, gate: LoadGate) -> CheckResult {
    drop(gate);
    target.wait_until(Target::is_ready)?;
    let nodes: Vec<NodeId> = NodeId::all(target.system.nodes()).collect();
    let mut sightings: BTreeMap<(NodeId, Listener), usize> = BTreeMap::new();
    loop {
        let is_last = target.is_over();
        for &node in &nodes {
            listeners(target, node).into_iter().for_each(|it| *sightings.entry((node, it)).or_default() += 1);
        }
        if is_last {
            break;
        }
        target.pause(SAMPLE_INTERVAL);
    }
    // A UDP socket that is seen only once is usually a client's, such as that of a DNS query.
    sightings.retain(|(_, listener), times| listener.protocol == "tcp" || *times > 1);
    let seen: Vec<(NodeId, Listener)> = sightings.into_keys().collect();
    let has_client_port = |node: &NodeId| {
        let port = target.site().address(*node, CLIENT_PORT).port();
        seen.iter().any(|(owner, listener)| owner == node && listener.address.port() == port)
    };
    let missing = target.servers().find(|node| !has_client_port(node));
    let missing =
        missing.map(|node| format!("the client port of {node} is not among them, so its processes cannot be read"));
    let row = |(node, it): &(NodeId, Listener)| {
        let expected = expected_as(target, *node, it).unwrap_or_else(|| "no".into());
        vec![node.to_string(), it.program.clone(), format!("{} {}", it.protocol, it.address), expected]
    };
    let outcome = Outcome::new(
        format!("{} on {}", count(seen.len(), "socket"), count(nodes.len(), "node")),
        findings(target, &seen),
    );
    Ok(outcome.with_table(&["node", "program", "socket", "expected"], seen.iter().map(row)).unless_missing(missing))
}

fn findings(target: &Target<'_>, seen: &[(NodeId, Listener)]) -> Vec<Finding> {
    let evidence = |is_expected: bool, has_address: fn(IpAddr) -> bool| -> Vec<String> {
        let matching = seen.iter().filter(|(node, listener)| {
            expected_as(target, *node, listener).is_some() == is_expected && has_address(listener.address.ip())
        });
        matching.map(|(node, it)| format!("{node}: {} listens on {} {}", it.program, it.protocol, it.address)).collect()
    };
    let public = evidence(false, |ip| !ip.is_loopback());
    let local = evidence(false, |ip| ip.is_loopback());
    let wildcard = evidence(true, |ip| ip.is_unspecified());
    let findings = [
        Finding::if_any("unexpected-port", Severity::Medium, "a port that the plan does not expect is open", public),
        Finding::if_any(
            "unexpected-local-port",
            Severity::Low,
            "a port that the plan does not expect is open on loopback",
            local,
        ),
        Finding::if_any("wildcard-address", Severity::Low, "a port is open on every interface", wildcard),
    ];
    findings.into_iter().flatten().collect()
}

/// The name or number by which the plan expects a socket. A named port may be TCP or UDP.
fn expected_as(target: &Target<'_>, node: NodeId, listener: &Listener) -> Option<String> {
    let named = &target.site().layout.nodes.get(node.index())?.ports;
    let port = listener.address.port();
    let number = if listener.protocol == "udp" { format!("udp/{port}") } else { port.to_string() };
    let expected = target.plan.security.ports.clone().unwrap_or_else(|| named.keys().cloned().collect());
    expected.into_iter().find(|name| *name == number || named.get(name) == Some(&port))
}

/// The listening sockets that a node's processes hold.
pub fn listeners(target: &Target<'_>, node: NodeId) -> BTreeSet<Listener> {
    let mut found = BTreeSet::new();
    let mut networks = BTreeMap::new();
    for pid in target.nodes.process_ids(node) {
        let links = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        let links = links.filter_map(|entry| fs::read_link(entry.path()).ok()?.into_os_string().into_string().ok());
        let network = fs::read_link(format!("/proc/{pid}/ns/net")).unwrap_or_default();
        let sockets = networks.entry(network).or_insert_with(|| read_tables(pid));
        let program = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
        // A socket that several processes hold is taken once.
        for (protocol, address) in links.filter_map(|link| sockets.remove(&link)) {
            found.insert(Listener { protocol, address, program: program.trim().into() });
        }
    }
    found
}

/// The listening sockets of a process' network, by the target of a file descriptor's link.
fn read_tables(pid: u32) -> BTreeMap<String, (&'static str, SocketAddr)> {
    let mut sockets = BTreeMap::new();
    for (file, protocol, listening) in TABLES {
        let Ok(table) = fs::File::open(format!("/proc/{pid}/net/{file}")) else { continue };
        // The kernel lists TCP listeners first. A busy machine has many thousands of connections after them.
        let may_listen = |line: &String| protocol == "udp" || line.split_whitespace().nth(3) == Some(listening);
        for line in BufReader::new(table).lines().map_while(Result::ok).skip(1).take_while(may_listen) {
            let mut fields = line.split_whitespace();
            if let (Some(local), Some(state)) = (fields.nth(1), fields.nth(1))
                && state == listening
                && let (Some(address), Some(inode)) = (parse_socket_address(local), fields.nth(5))
            {
                sockets.insert(format!("socket:[{inode}]"), (protocol, address));
            }
        }
    }
    sockets
}

/// Reads an address in `/proc/net/tcp`. The kernel prints it as 32-bit words in the byte order of
/// the machine.
pub fn parse_socket_address(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let word = |start: usize| u32::from_str_radix(ip.get(start..start + 8)?, 16).ok().map(u32::to_ne_bytes);
    let bytes = (0..ip.len()).step_by(8).map(word).collect::<Option<Vec<_>>>()?.concat();
    let ip = <[u8; 4]>::try_from(&*bytes).map(IpAddr::from).or(<[u8; 16]>::try_from(&*bytes).map(IpAddr::from));
    Some(SocketAddr::new(ip.ok()?.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, UdpSocket};

    #[test]
    fn own_listeners_are_in_the_tables() {
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
        let sockets: Vec<_> = super::read_tables(std::process::id()).into_values().collect();
        assert!(sockets.contains(&("tcp", tcp.local_addr().unwrap())));
        assert!(sockets.contains(&("udp", udp.local_addr().unwrap())));
        assert_eq!(super::parse_socket_address(&format!("{:032}:0050", 0)), "[::]:80".parse().ok());
    }
}
