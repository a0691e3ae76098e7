//! Publishes the ports of the Compose file on the loopback device, where existing tests expect the
//! services. If another program has such a port, the tests would use that program instead.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::fd::OwnedFd;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{self as unix, UnixDatagram};

use deployments::compose::{ComposeSystem, PublishedPort};
use runner::RunPlan;
use rustix::net::{self, AddressFamily, SocketFlags, SocketType, sockopt};
use sut::RunError;

use crate::compose::networks::ProjectNetworks;
use crate::compose::rewrite::PublishedPorts;

/// The engine starts a process for each port, and media servers publish thousands.
pub(crate) const MAX_PORTS_OF_SERVICE: usize = 32;
const OTHER_PROGRAM: &str = "another program";
const OTHER_RUN: &str = "another run of assize";

/// The ports of `localhost` that belong to a run.
#[derive(Default)]
pub(crate) struct LocalhostPorts {
    pub published: PublishedPorts,
    pub notes: BTreeSet<String>,
    /// The engine holds a port only while its container runs. These keep other runs off it meanwhile.
    pub locks: Vec<OwnedFd>,
}

impl LocalhostPorts {
    pub fn claim(system: &ComposeSystem, plan: &RunPlan, networks: &ProjectNetworks) -> Result<Self, RunError> {
        let mut claimed = LocalhostPorts::default();
        if !plan.has_local_tests() {
            return Ok(claimed);
        }
        let mut conflicts = BTreeMap::new();
        let mut counts = BTreeMap::new();
        for port in &system.localhost_ports(&plan.settings) {
            let count = counts.entry(port.service.clone()).or_insert(0);
            *count += 1;
            if is_one_of_workers() && !port.is_udp {
                if let Err(owner) = claimed.keep_closed(port) {
                    conflicts.insert(port.port, describe_conflict(port, owner));
                }
            } else if let Some(owner) = other_owner(port) {
                conflicts.insert(port.port, describe_conflict(port, owner));
            } else if let Some(note) = why_unpublished(port, *count, networks) {
                claimed.notes.insert(note);
            } else if claimed.publish(port, networks).is_err() {
                conflicts.insert(port.port, describe_conflict(port, OTHER_RUN));
            }
        }
        if !conflicts.is_empty() && !plan.local_tests_name_addresses() {
            return Err(conflict_error(system, conflicts));
        }
        claimed.notes.extend(conflicts.into_values());
        Ok(claimed)
    }

    /// A port cannot lead to the services of several workers. Together they keep others off it, so that
    /// a test's connection is refused. The error says who has it.
    fn keep_closed(&mut self, port: &PublishedPort) -> Result<(), &'static str> {
        if is_locked(port) {
            return Err(OTHER_RUN);
        }
        for address in addresses(port) {
            match reserve(address) {
                _ if is_in_socket_table(port, address) => return Err(OTHER_PROGRAM),
                Ok(socket) => self.locks.push(socket),
                // The port needs root, or the machine has no IPv6.
                Err(error) if error.kind() != ErrorKind::AddrInUse => {}
                Err(_) => return Err(OTHER_PROGRAM),
            }
        }
        self.notes.insert(closed_for_workers(port));
        Ok(())
    }

    fn publish(&mut self, port: &PublishedPort, networks: &ProjectNetworks) -> io::Result<()> {
        self.locks.push(UnixDatagram::bind_addr(&lock_address(port)?)?.into());
        // An engine that is not on this machine's network may lack IPv6.
        let has_ipv6 = networks.is_reachable && UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).is_ok();
        let entries = self.published.entry(port.service.clone()).or_default();
        for address in addresses(port).filter(|address| address.is_ipv4() || has_ipv6) {
            entries.push(format!("{address}:{}/{}", port.target, protocol(port)));
        }
        Ok(())
    }
}

fn is_one_of_workers() -> bool {
    std::env::var("PYTEST_XDIST_WORKER_COUNT").is_ok_and(|workers| workers != "1")
}

fn closed_for_workers(port: &PublishedPort) -> String {
    format!(
        "`localhost:{}` does not lead to `{}`, because each worker of pytest-xdist has its own services; \
         use `assize.address`, or leave `-n` out",
        port.port, port.service
    )
}

/// Binds a TCP port without listening. Other workers can do the same, but an ordinary server cannot.
fn reserve(address: SocketAddr) -> io::Result<OwnedFd> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket = net::socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    sockopt::set_socket_reuseport(&socket, true)?;
    // This gets past closed connections of an earlier server. Left on, it would admit the next server.
    sockopt::set_socket_reuseaddr(&socket, true)?;
    net::bind(&socket, &address)?;
    sockopt::set_socket_reuseaddr(&socket, false)?;
    Ok(socket)
}

fn is_locked(port: &PublishedPort) -> bool {
    lock_address(port).and_then(|lock| UnixDatagram::unbound()?.connect_addr(&lock)).is_ok()
}

fn other_owner(port: &PublishedPort) -> Option<&'static str> {
    if is_locked(port) {
        return Some(OTHER_RUN);
    }
    let is_taken = |address| match bind_error(port, address) {
        Some(ErrorKind::PermissionDenied) => is_in_socket_table(port, address),
        error => error == Some(ErrorKind::AddrInUse),
    };
    addresses(port).any(is_taken).then_some(OTHER_PROGRAM)
}

/// `count` is the number of the port within its service.
fn why_unpublished(port: &PublishedPort, count: usize, networks: &ProjectNetworks) -> Option<String> {
    let needs_root = || bind_error(port, (port.ip, port.port).into()) == Some(ErrorKind::PermissionDenied);
    if is_one_of_workers() {
        Some(closed_for_workers(port))
    } else if count > MAX_PORTS_OF_SERVICE {
        Some(format!("only the first {MAX_PORTS_OF_SERVICE} ports of `{}` are published", port.service))
    } else if !networks.is_reachable && needs_root() {
        Some(format!("the port {} of `{}` is not published, because that needs root", port.port, port.service))
    } else {
        None
    }
}

fn describe_conflict(port: &PublishedPort, owner: &str) -> String {
    format!("{owner} has the port {}, so tests would reach it there, and not this run's `{}`", port.port, port.service)
}

fn conflict_error(system: &ComposeSystem, conflicts: BTreeMap<u16, String>) -> RunError {
    let ports = Vec::from_iter(system.foreign_ports.iter().chain(conflicts.keys()).map(u16::to_string)).join(",");
    let conflicts = Vec::from_iter(conflicts.into_values()).join("\n");
    RunError::Unavailable(format!(
        "{conflicts}\nstop it (your own copy of the project: `docker compose stop`); \
         if the tests do not use it, or are meant to, set `system.foreign_ports=[{ports}]`"
    ))
}

/// Clients take `localhost` for either of two addresses.
fn addresses(port: &PublishedPort) -> impl Iterator<Item = SocketAddr> {
    let ipv6 = (port.ip == Ipv4Addr::LOCALHOST).then_some(IpAddr::V6(Ipv6Addr::LOCALHOST));
    [IpAddr::V4(port.ip)].into_iter().chain(ipv6).map(|ip| SocketAddr::new(ip, port.port))
}

fn protocol(port: &PublishedPort) -> &'static str {
    if port.is_udp { "udp" } else { "tcp" }
}

/// Like the port, an abstract name holds for all users of a network, and ends with its process.
fn lock_address(port: &PublishedPort) -> io::Result<unix::SocketAddr> {
    unix::SocketAddr::from_abstract_name(format!("assize/{}/{}:{}", protocol(port), port.ip, port.port))
}

fn bind_error(port: &PublishedPort, address: SocketAddr) -> Option<ErrorKind> {
    let error = if port.is_udp { UdpSocket::bind(address).err() } else { TcpListener::bind(address).err() };
    error.map(|error| error.kind())
}

/// Whether a server has a port. A bind does not show that if the port needs root, or is shared.
fn is_in_socket_table(port: &PublishedPort, address: SocketAddr) -> bool {
    let (suffix, octets) = match address.ip() {
        IpAddr::V4(ip) => ("", ip.octets().to_vec()),
        IpAddr::V6(ip) => ("6", ip.octets().to_vec()),
    };
    // The kernel prints an address as little-endian words. A server's peer is all zeros.
    let bytes = octets.chunks(4).flat_map(|word| word.iter().rev());
    let exact = String::from_iter(bytes.map(|byte| format!("{byte:02X}")));
    let any = "0".repeat(exact.len());
    let table = std::fs::read_to_string(format!("/proc/net/{}{suffix}", protocol(port))).unwrap_or_default();
    [&exact, &any].iter().any(|ip| table.contains(&format!(" {ip}:{:04X} {any}:0000 ", port.port)))
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;

    use super::*;

    #[test]
    fn workers_share_a_closed_port_that_no_server_gets() {
        let first = TcpListener::from(reserve((Ipv4Addr::LOCALHOST, 0).into()).unwrap());
        let address = first.local_addr().unwrap();
        let _second = reserve(address).unwrap();
        drop(first);
        assert_eq!(TcpListener::bind(address).unwrap_err().kind(), ErrorKind::AddrInUse);
        assert_eq!(TcpStream::connect(address).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    }
}
