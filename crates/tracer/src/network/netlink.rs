//! Configures the devices, addresses and routes of this thread's network namespace: rtnetlink(7).

use std::fs::File;
use std::io;
use std::net::Ipv4Addr;

use calls::netlink::{self, RouteHeader, VETH_INFO_PEER, attribute, interface_address, link_header};
use ipnet::Ipv4Net;
use rustix::net::{self, AddressFamily, SocketFlags, SocketType};

use crate::interfaces::NetworkInterface;

const CREATE: i32 = libc::NLM_F_CREATE | libc::NLM_F_REPLACE;
const RTAX_QUICKACK: u16 = 15;
/// The first byte of a hardware address that no manufacturer has assigned.
const LOCALLY_ADMINISTERED: u8 = 2;

pub(crate) struct Netlink(File);

/// A network device, by its index.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Device(u32);

impl Device {
    pub const LOOPBACK: Device = Device(netlink::LOOPBACK);
    /// Above those that kernel modules add to every namespace.
    const FIRST_ETHERNET: u32 = 100;
}

impl Netlink {
    pub fn open() -> io::Result<Netlink> {
        Ok(Netlink(net::socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, None)?.into()))
    }

    pub fn bring_up(&self, device: Device) -> io::Result<()> {
        self.request(libc::RTM_NEWLINK, 0, link_header(libc::AF_UNSPEC, device.0, libc::IFF_UP))
    }

    /// Adds a `veth` pair, for programs that look for a device that is no loopback. It carries nothing.
    pub fn add_ethernet(&self, number: usize, interface: &NetworkInterface) -> io::Result<Device> {
        let device = Device(Device::FIRST_ETHERNET + 2 * number as u32);
        let peer = Device(device.0 + 1);
        let ip = interface.address.addr();
        let mut kind = attribute(libc::IFLA_INFO_KIND, b"veth");
        let peer_body = new_device(peer, &format!("peer{number}"), default_mac_address(peer, ip));
        kind.extend(attribute(libc::IFLA_INFO_DATA, &attribute(VETH_INFO_PEER, &peer_body)));
        let mac_address = interface.mac_address.unwrap_or(default_mac_address(device, ip));
        let mut body = new_device(device, &interface.device, mac_address);
        body.extend(attribute(libc::IFLA_LINKINFO, &kind));
        self.request(libc::RTM_NEWLINK, libc::NLM_F_CREATE, body)?;
        self.bring_up(peer)?;
        self.bring_up(device)?;
        Ok(device)
    }

    pub fn add_default_route(&self, device: Device, gateway: Ipv4Addr) -> io::Result<()> {
        let header = RouteHeader {
            family: libc::AF_INET,
            destination_prefix: 0,
            table: libc::RT_TABLE_MAIN,
            protocol: libc::RTPROT_BOOT,
            scope: libc::RT_SCOPE_UNIVERSE,
            kind: libc::RTN_UNICAST,
        };
        let mut body = header.to_bytes();
        body.extend(attribute(libc::RTA_OIF, &device.0.to_ne_bytes()));
        if device != Device::LOOPBACK {
            body.extend(attribute(libc::RTA_GATEWAY, &gateway.octets()));
        }
        self.request(libc::RTM_NEWROUTE, CREATE, body)
    }

    pub fn add_address(&self, device: Device, address: Ipv4Net) -> io::Result<()> {
        self.request(libc::RTM_NEWADDR, CREATE, interface_address(device.0, address.addr(), address.prefix_len()))
    }

    /// Makes addresses local, without delayed acknowledgements, which take 40 ms of real time.
    pub fn add_local_route(&self, destination: &[u8], prefix: u8, source: &[u8]) -> io::Result<()> {
        let mut body = local_route(destination, prefix);
        body.extend(attribute(libc::RTA_PREFSRC, source));
        body.extend(attribute(libc::RTA_METRICS, &attribute(RTAX_QUICKACK, &1u32.to_ne_bytes())));
        self.request(libc::RTM_NEWROUTE, CREATE, body)
    }

    pub fn remove_local_route(&self, destination: &[u8], prefix: u8) -> io::Result<()> {
        self.request(libc::RTM_DELROUTE, 0, local_route(destination, prefix))
    }

    fn request(&self, kind: u16, flags: i32, body: Vec<u8>) -> io::Result<()> {
        netlink::request(&self.0, kind, flags, &[body])
    }
}

/// The kernel would draw one at random.
fn default_mac_address(device: Device, ip: Ipv4Addr) -> [u8; 6] {
    let [a, b, c, d] = ip.octets();
    [LOCALLY_ADMINISTERED, device.0 as u8, a, b, c, d]
}

fn new_device(device: Device, name: &str, mac_address: [u8; 6]) -> Vec<u8> {
    let mut body = link_header(libc::AF_UNSPEC, device.0, libc::IFF_NOARP);
    body.extend(attribute(libc::IFLA_IFNAME, format!("{name}\0").as_bytes()));
    body.extend(attribute(libc::IFLA_ADDRESS, &mac_address));
    body
}

fn local_route(destination: &[u8], prefix: u8) -> Vec<u8> {
    let family = if destination.len() == size_of::<libc::in_addr>() { libc::AF_INET } else { libc::AF_INET6 };
    let header = RouteHeader {
        family,
        destination_prefix: prefix,
        table: libc::RT_TABLE_LOCAL,
        protocol: libc::RTPROT_KERNEL,
        scope: libc::RT_SCOPE_HOST,
        kind: libc::RTN_LOCAL,
    };
    let mut body = header.to_bytes();
    body.extend(attribute(libc::RTA_DST, destination));
    body.extend(attribute(libc::RTA_OIF, &Device::LOOPBACK.0.to_ne_bytes()));
    body
}
