//! The only way out of a run's network. It needs neither root nor a packet filter.
//!
//! The default route of each host leads to a namespace that has no route itself. Each frame passes through this
//! module first, which makes its destination an address of that namespace. Nothing listens there, so the kernel
//! refuses the connection. Only for an allowed destination does a `relay` listen, whose other end is in the
//! machine's network. `names` decides what is allowed, and answers lookups.

mod names;
mod relay;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener, UdpSocket};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Mutex};

use base::thread::lock;
use etherparse::{NetSlice, SlicedPacket, TransportSlice};
use rustix::net::SendFlags;
use sut::FurtherHost;
use sut::outside::{AllowedHosts, HTTP_PORT, HTTPS_PORT, OutsideProxy};

use self::names::{Destination, OutsideNames};
use self::relay::Relay;
use super::host::Host;
use super::netlink::Netlink;
use crate::sandbox::{CoveringFile, Denial, MachinePorts};
use crate::testbed::ClientNamespace;

const DNS_PORT: u16 = 53;
const RESOLVER_SETTINGS: &str = "/etc/resolv.conf";
/// A program may scan addresses or ports. Frames for further ones are dropped.
const MAX_DESTINATIONS: usize = 1024;

/// What may leave a run's network.
#[derive(Default)]
pub struct GatewayRules {
    /// The hosts that all programs may reach.
    pub allowed: AllowedHosts,
    /// Those that the load may reach too.
    pub of_clients: Vec<FurtherHost>,
    /// Takes the HTTP and HTTPS for some hosts, which need not be allowed.
    pub proxy: Option<(Arc<dyn OutsideProxy>, AllowedHosts)>,
}

/// The gateway's place in the network.
pub(super) struct GatewayHost {
    pub namespace: ClientNamespace,
    pub netlink: Netlink,
    /// The frames that were sent to it. They end with the switch.
    pub frames: Receiver<Vec<u8>>,
    /// A frame that is sent here reaches the bridge.
    pub port: OwnedFd,
    pub others: Vec<LocalNetwork>,
    pub ports_of_nodes: Vec<u16>,
}

/// The network namespace of a node or of the clients.
pub(super) struct LocalNetwork {
    pub host: Host,
    pub namespace: ClientNamespace,
}

/// It serves as long as its network exists.
pub struct Gateway {
    names: Arc<Mutex<OutsideNames>>,
    /// These tell the programs of the run where hosts are.
    pub files: Vec<CoveringFile>,
}

impl Gateway {
    pub(super) fn open(host: GatewayHost, rules: GatewayRules, folder: &Path) -> io::Result<Gateway> {
        let mut names = OutsideNames::new(&rules);
        let texts = [
            ("/etc/hosts", "hosts", names.hosts_file(&fs::read_to_string("/etc/hosts").unwrap_or_default())),
            (RESOLVER_SETTINGS, "resolv.conf", format!("nameserver {}\n", Host::GATEWAY.ip())),
        ];
        let mut files = Vec::new();
        for (path, name, text) in texts {
            let cover = std::path::absolute(folder.join(name))?;
            fs::write(&cover, text)?;
            fs::set_permissions(&cover, Permissions::from_mode(0o644))?;
            files.push(CoveringFile { path: path.into(), cover });
        }
        let names = Arc::new(Mutex::new(names));
        let filter = FrameFilter { host, rules, names: names.clone(), addresses: [].into(), relays: [].into() };
        let local_relays = filter.open_local_relays();
        base::thread::Builder::named("gateway").spawn(move || {
            filter.run();
            drop(local_relays);
        })?;
        Ok(Gateway { names, files })
    }

    /// The hosts that programs have looked up or called in vain.
    pub fn denials(&self) -> Vec<Denial> {
        lock(&self.names).blocked().map(|host| Denial::Host(host.into())).collect()
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Protocol {
    Tcp,
    Udp,
}

/// Decides on each frame.
struct FrameFilter {
    host: GatewayHost,
    rules: GatewayRules,
    names: Arc<Mutex<OutsideNames>>,
    /// Those that the gateway's namespace has taken.
    addresses: BTreeSet<Ipv4Addr>,
    relays: BTreeMap<(Protocol, SocketAddrV4), Relay>,
}

impl FrameFilter {
    fn run(mut self) {
        while let Ok(mut frame) = self.host.frames.recv() {
            if self.admits(&frame) == Some(true) {
                frame[..6].copy_from_slice(&Host::GATEWAY.mac());
                let _ = rustix::net::send(&self.host.port, &frame, SendFlags::empty());
            }
        }
    }

    /// Whether the gateway's kernel gets the frame, to accept it or to refuse it.
    fn admits(&mut self, frame: &[u8]) -> Option<bool> {
        let packet = SlicedPacket::from_ethernet(frame).ok()?;
        let NetSlice::Ipv4(ip) = packet.net? else { return None };
        let (protocol, port) = match packet.transport {
            Some(TransportSlice::Tcp(segment)) => (Protocol::Tcp, segment.destination_port()),
            Some(TransportSlice::Udp(datagram)) => (Protocol::Udp, datagram.destination_port()),
            // The gateway would answer a ping for any host.
            _ => return None,
        };
        let to = SocketAddrV4::new(ip.header().destination_addr(), port);
        if self.addresses.len() + self.relays.len() < MAX_DESTINATIONS && self.addresses.insert(*to.ip()) {
            self.host.netlink.add_local_address(*to.ip()).ok()?;
        }
        let is_open = self.relays.contains_key(&(protocol, to));
        // Test commands ask the name server that the machine's own settings name.
        let is_lookup = protocol == Protocol::Udp && port == DNS_PORT;
        let destination = if is_lookup { None } else { self.destination(ip.header().source_addr(), to, protocol) };
        if destination.is_none() && !is_lookup {
            // The relay may be open for the clients only.
            return Some(!is_open);
        }
        if !is_open && self.addresses.len() + self.relays.len() < MAX_DESTINATIONS {
            let relay = self.open_relay(protocol, to, destination).ok()?;
            self.relays.insert((protocol, to), relay);
        }
        Some(true)
    }

    fn destination(&self, from: Ipv4Addr, to: SocketAddrV4, protocol: Protocol) -> Option<Destination> {
        let is_web = protocol == Protocol::Tcp && [HTTP_PORT, HTTPS_PORT].contains(&to.port());
        lock(&self.names).destination(from, *to.ip(), is_web)
    }

    /// Without a destination, it answers lookups.
    fn open_relay(&self, protocol: Protocol, at: SocketAddrV4, destination: Option<Destination>) -> io::Result<Relay> {
        let namespace = &self.host.namespace;
        let Some(Destination { host, is_proxied }) = destination else { return self.answer_lookups(namespace, at) };
        let proxy = match &self.rules.proxy {
            Some((proxy, _)) if is_proxied => Arc::clone(proxy),
            _ => return relay_to(namespace, protocol, at, host),
        };
        let listener = namespace.run_inside(|| TcpListener::bind(at))?;
        Relay::for_connections(listener, move |node| proxy.serve(node, at.port(), host.parse().ok()))
    }

    fn answer_lookups(&self, namespace: &ClientNamespace, at: SocketAddrV4) -> io::Result<Relay> {
        let names = Arc::clone(&self.names);
        let socket = namespace.run_inside(|| UdpSocket::bind(at))?;
        Relay::for_datagrams(socket, move |socket, query, sender| {
            let response = lock(&names).respond(query, sender.ip());
            response.into_iter().for_each(|response| _ = socket.send_to(&response, sender));
        })
    }

    /// Packets for 127.0.0.1 never reach the gateway. So each network gets its own relays to the machine's servers.
    fn open_local_relays(&self) -> Vec<Relay> {
        let local_hosts = self.rules.of_clients.iter().filter_map(FurtherHost::name_and_port);
        let local_hosts = local_hosts.filter(|(name, _)| AllowedHosts::new(&[name]).has_localhost());
        let of_clients = Vec::from_iter(local_hosts.map(|(_, port)| port));
        let allows_all = self.rules.allowed.has_localhost();
        let machine = if allows_all || !of_clients.is_empty() { MachinePorts::read() } else { MachinePorts::default() };
        let tcp = machine.tcp.iter().map(|port| (Protocol::Tcp, *port));
        let servers = Vec::from_iter(tcp.chain(machine.udp.iter().map(|port| (Protocol::Udp, *port))));
        let mut relays = Vec::new();
        for LocalNetwork { host, namespace } in &self.host.others {
            let is_of_clients = host.node().is_none();
            if is_of_clients {
                let name_servers = local_name_servers().into_iter().map(|ip| SocketAddrV4::new(ip, DNS_PORT));
                relays.extend(name_servers.filter_map(|at| self.answer_lookups(namespace, at).ok()));
            }
            for &(protocol, port) in servers.iter().filter(|(_, port)| !self.host.ports_of_nodes.contains(port)) {
                if allows_all || (is_of_clients && of_clients.contains(&port)) {
                    let at = SocketAddrV4::new(Ipv4Addr::LOCALHOST, port);
                    relays.extend(relay_to(namespace, protocol, at, "localhost".into()).ok());
                }
            }
        }
        relays
    }
}

/// Leads an address in a namespace to the same port of a host, which the machine looks up.
fn relay_to(namespace: &ClientNamespace, protocol: Protocol, at: SocketAddrV4, host: String) -> io::Result<Relay> {
    match protocol {
        Protocol::Tcp => Relay::connections_to(namespace.run_inside(|| TcpListener::bind(at))?, (host, at.port())),
        Protocol::Udp => Relay::datagrams_to(namespace.run_inside(|| UdpSocket::bind(at))?, (host, at.port())),
    }
}

/// The machine's name servers on its loopback device, such as that of systemd.
fn local_name_servers() -> Vec<Ipv4Addr> {
    let settings = fs::read_to_string(RESOLVER_SETTINGS).unwrap_or_default();
    let servers = settings.lines().filter_map(|line| line.strip_prefix("nameserver")?.trim().parse().ok());
    servers.filter(Ipv4Addr::is_loopback).collect()
}
