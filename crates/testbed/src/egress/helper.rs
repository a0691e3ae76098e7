//! The program that installs the filter in the engine's network namespace, and serves it.
//!
//! The filter drops every DNS query of a container, and logs it to this program. A query for an
//! allowed name goes on to a name server, and the filter admits the addresses of the response before
//! the container gets it. Any other name does not exist. The responses leave through a raw socket,
//! so they need no port, and no hole in the machine's firewall.

use std::collections::BTreeSet;
use std::io::{self, BufRead, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::os::fd::OwnedFd;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base::thread::lock;
use etherparse::{Ipv4HeaderSlice, Ipv6HeaderSlice};
use fault::DnsAnswer;
use rustix::net::{self, AddressFamily, SocketType, ipproto};

use super::{BlockedAttempt, EgressSettings, lookups, rules};
use crate::docker::command_output;
use crate::flows::{self, LOG_GROUP, packet};
use crate::nflog::PacketLog;

const DNS_PORT: u16 = 53;
/// Each run on the machine needs a group of its own.
const MAX_LOG_GROUPS: u16 = 1024;
/// A service may look up random names.
const MAX_BLOCKED_ATTEMPTS: usize = 256;
/// Each has a thread. Further queries are lost, and their senders try again.
const MAX_FORWARDED_QUERIES: usize = 256;
const NAME_SERVER_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads a line with the [`EgressSettings`], and prints `ready` once the filter is installed. For
/// each further line it prints the [`BlockedAttempt`]s so far, as JSON.
///
/// # Errors
/// If the filter cannot be installed.
pub fn serve(_arguments: &[String], input: &mut dyn BufRead, output: &mut dyn Write) -> io::Result<()> {
    let mut lines = input.lines();
    let settings: EgressSettings = serde_json::from_str(&lines.next().transpose()?.unwrap_or_default())?;
    check_bridges(&settings.bridges)?;
    let (group, log) = open_free_group()?;
    let raw = net::socket(AddressFamily::INET, SocketType::RAW, Some(ipproto::RAW))?;
    nft(&rules::creation(&settings, group))?;
    let filter = Arc::new(InstalledFilter { settings, raw, admitted: Mutex::default(), blocked: Mutex::default() });
    let shared = Arc::clone(&filter);
    base::thread::spawn(move || {
        // The table of a run that was killed may log to the same group.
        for packet in log.packets().filter(|packet| packet.prefix == shared.settings.table) {
            shared.handle(packet.bytes);
        }
    });
    writeln!(output, "ready")?;
    for line in lines {
        line?;
        writeln!(output, "{}", serde_json::to_string(&*lock(&filter.blocked))?)?;
    }
    Ok(())
}

struct InstalledFilter {
    settings: EgressSettings,
    raw: OwnedFd,
    /// The addresses to which allowed names have resolved.
    admitted: Mutex<BTreeSet<IpAddr>>,
    blocked: Mutex<BTreeSet<BlockedAttempt>>,
}

impl InstalledFilter {
    fn handle(self: &Arc<Self>, packet: Vec<u8>) {
        let Some([source, destination]) = addresses(&packet) else { return };
        let is_for_dns = source.is_ipv4() && packet::ports(&packet).is_some_and(|[_, port]| port == DNS_PORT);
        if !is_for_dns {
            return self.note(source, destination.to_string());
        }
        let Some(query) = packet::udp_data(&packet) else { return };
        let host = lookups::queried_host(query);
        if !host.as_ref().is_some_and(|host| self.settings.allowed.contains(host)) {
            host.into_iter().for_each(|host| self.note(source, host));
            self.respond(&packet, |query| DnsAnswer::NotFound.response(query));
        } else if Arc::strong_count(self) < MAX_FORWARDED_QUERIES {
            let filter = Arc::clone(self);
            base::thread::spawn(move || filter.respond(&packet, |query| filter.resolve(query, destination)));
        }
    }

    fn note(&self, source: IpAddr, host: String) {
        let mut blocked = lock(&self.blocked);
        if blocked.len() < MAX_BLOCKED_ATTEMPTS {
            blocked.insert(BlockedAttempt { source, host });
        }
    }

    fn respond(&self, packet: &[u8], respond: impl Fn(&[u8]) -> Option<Vec<u8>>) {
        if let Some(response) = packet::udp_reply(packet, respond) {
            flows::helper::send(&self.raw, 0, &response);
        }
    }

    /// Asks the name server that the container has chosen. A gateway stands for those of this machine.
    fn resolve(&self, query: &[u8], chosen: IpAddr) -> Option<Vec<u8>> {
        let servers = if self.settings.gateways.contains(&chosen) { name_servers() } else { vec![chosen] };
        let response = servers.into_iter().find_map(|server| ask(server, query).ok());
        match response {
            Some(response) if self.admit(lookups::answered_addresses(&response)).is_ok() => Some(response),
            _ => DnsAnswer::Fail.response(query),
        }
    }

    fn admit(&self, mut addresses: Vec<IpAddr>) -> io::Result<()> {
        let mut admitted = lock(&self.admitted);
        addresses.retain(|address| !admitted.contains(address));
        if !addresses.is_empty() {
            nft(&rules::admission(&self.settings.table, &addresses))?;
            admitted.extend(addresses);
        }
        Ok(())
    }
}

/// A rule for an interface of another namespace would match nothing.
fn check_bridges(bridges: &[String]) -> io::Result<()> {
    let interfaces = std::fs::read_to_string("/proc/self/net/dev")?;
    match bridges.iter().find(|bridge| !interfaces.contains(&format!("{bridge}:"))) {
        Some(bridge) => Err(io::Error::other(format!("the bridge `{bridge}` is not in the engine's network"))),
        None => Ok(()),
    }
}

fn open_free_group() -> io::Result<(u16, PacketLog)> {
    let open = |group| PacketLog::open(group).map(|log| (group, log));
    let free = (1..MAX_LOG_GROUPS).find_map(|offset| open(LOG_GROUP + offset).ok());
    let opened = free.map_or_else(|| open(LOG_GROUP), Ok);
    opened.map_err(|error| io::Error::other(format!("NFLOG cannot be read: {error}")))
}

fn nft(commands: &str) -> io::Result<()> {
    let mut nft = Command::new(sut::find_program("nft").unwrap_or_else(|| "nft".into()));
    command_output(nft.arg(commands).stdin(Stdio::null())).map(drop).map_err(io::Error::other)
}

/// The source and the destination of an IP packet.
fn addresses(packet: &[u8]) -> Option<[IpAddr; 2]> {
    if let Ok(header) = Ipv4HeaderSlice::from_slice(packet) {
        return Some([header.source_addr().into(), header.destination_addr().into()]);
    }
    let header = Ipv6HeaderSlice::from_slice(packet).ok()?;
    Some([header.source_addr().into(), header.destination_addr().into()])
}

fn name_servers() -> Vec<IpAddr> {
    let configuration = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let server = |line: &str| line.strip_prefix("nameserver")?.split_whitespace().next()?.parse().ok();
    configuration.lines().filter_map(server).collect()
}

fn ask(server: IpAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let any = if server.is_ipv4() { IpAddr::from(Ipv4Addr::UNSPECIFIED) } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(SocketAddr::new(server, DNS_PORT))?;
    socket.set_read_timeout(Some(NAME_SERVER_TIMEOUT))?;
    socket.send(query)?;
    let mut response = vec![0; usize::from(u16::MAX)];
    let length = socket.recv(&mut response)?;
    response.truncate(length);
    Ok(response)
}
