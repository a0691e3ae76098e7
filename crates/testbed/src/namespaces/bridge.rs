//! Creates a run's network namespaces, and joins them by a bridge in a namespace of its own.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use calls::netlink::LOOPBACK;
use rustix::thread::UnshareFlags;

use super::host::Host;
use super::netlink::{Interface, Netlink};
use super::packet_socket::PacketSocket;

// Interface indexes. The kernel takes the lowest ones for the tunnel devices of a new namespace.
/// `eth0` of every host.
pub const HOST_INTERFACE: u32 = 100;
const BRIDGE: u32 = 200;
const SWITCH_PORT: u32 = 201;
const SWITCH_INTERFACE: u32 = 202;
/// The index of a host's bridge port is this plus the host's number.
const HOST_PORTS: u32 = 300;

/// A working network.
pub struct Bridge {
    /// The bridge's own namespace.
    pub network: Arc<OwnedFd>,
    /// It gets the frames that the bridge does not deliver itself.
    pub port: PacketSocket,
    pub hosts: BTreeMap<Host, Netlink>,
}

impl Bridge {
    /// Also returns the namespace of each host.
    pub fn build(hosts: &[Host]) -> io::Result<(Bridge, BTreeMap<Host, OwnedFd>)> {
        let (hub, mut bridge) = in_new_network(create_hub)?;
        let mut networks = BTreeMap::new();
        for host in hosts {
            let (netlink, network) = in_new_network(|| connect_host(&hub, *host, hosts))?;
            bridge.hosts.insert(*host, netlink);
            networks.insert(*host, network);
        }
        Ok((bridge, networks))
    }
}

/// Runs `work` on a thread of its own in a new network namespace. The namespace has no name, and
/// ends with its last process and file descriptor.
pub fn in_new_network<T: Send>(work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    base::thread::scope(|scope| {
        let thread = base::thread::Builder::named("unshare").spawn_scoped(scope, || {
            // SAFETY: a new network namespace leaves memory and the table of open files as they
            // are.
            unsafe { rustix::thread::unshare_unsafe(UnshareFlags::NEWNET) }?;
            work()
        })?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Creates the bridge and the switch's port in this thread's namespace.
fn create_hub() -> io::Result<(Netlink, Bridge)> {
    let hub = Netlink::open()?;
    let port = interface(SWITCH_PORT, "v-switch");
    hub.add_bridge(&interface(BRIDGE, "br0"))?;
    // Where Docker has loaded `br_netfilter`, each frame would pass this namespace's empty firewall.
    let _ = fs::write("/proc/sys/net/bridge/bridge-nf-call-iptables", "0");
    hub.add_cable(BRIDGE, &port, &interface(SWITCH_INTERFACE, "switch"), Host(0).mac(), &own_network()?)?;
    hub.bind_port(SWITCH_PORT, None)?;
    hub.set_up(SWITCH_INTERFACE)?;
    let socket = PacketSocket::open(SWITCH_INTERFACE)?;
    socket.disable_offloads(&port.name)?;
    Ok((hub, Bridge { network: Arc::new(own_network()?), port: socket, hosts: BTreeMap::new() }))
}

/// Connects this thread's namespace to the bridge.
fn connect_host(hub: &Netlink, host: Host, all: &[Host]) -> io::Result<(Netlink, OwnedFd)> {
    let netlink = Netlink::open()?;
    let network = own_network()?;
    let port = interface(HOST_PORTS + u32::from(host.0), &format!("v-{}", host.0));
    hub.add_cable(BRIDGE, &port, &interface(HOST_INTERFACE, "eth0"), host.mac(), &network)?;
    hub.bind_port(port.index, Some(host.mac()))?;
    netlink.set_up(LOOPBACK)?;
    netlink.set_up(HOST_INTERFACE)?;
    netlink.add_address(HOST_INTERFACE, host.ip())?;
    for other in all.iter().filter(|other| **other != host) {
        netlink.set_neighbour(HOST_INTERFACE, other.ip(), other.mac())?;
    }
    if host != Host::GATEWAY {
        netlink.set_neighbour(HOST_INTERFACE, Host::GATEWAY.ip(), Host::GATEWAY.switched_mac())?;
        netlink.add_default_route(Host::GATEWAY.ip())?;
    }
    // Lets nodes without root listen on any port. In a container /proc/sys may be read-only.
    let _ = fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
    Ok((netlink, network))
}

fn own_network() -> io::Result<OwnedFd> {
    Ok(File::open("/proc/thread-self/ns/net")?.into())
}

fn interface(index: u32, name: &str) -> Interface {
    Interface { index, name: name.into() }
}
