//! Configures the devices, addresses and routes of this thread's network namespace: rtnetlink(7).

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;

use ipnet::Ipv4Net;
use libc::{ifaddrmsg, ifinfomsg, nlattr, nlmsgerr, nlmsghdr};
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};

use crate::interfaces::NetworkInterface;
use crate::kernel::Plain;

const CREATE: i32 = libc::NLM_F_CREATE | libc::NLM_F_REPLACE;
const VETH_INFO_PEER: u16 = 1;
const RTAX_QUICKACK: u16 = 15;
/// The first byte of a hardware address that no manufacturer has assigned.
const LOCALLY_ADMINISTERED: u8 = 2;

pub(crate) struct Netlink(OwnedFd);

/// A network device, by its index.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Device(u32);

impl Device {
    pub const LOOPBACK: Device = Device(1);
    /// Above those that kernel modules add to every namespace.
    const FIRST_ETHERNET: u32 = 100;
}

/// `struct rtmsg`.
#[repr(C)]
#[derive(Clone, Copy)]
struct RouteHeader {
    family: u8,
    destination_prefix: u8,
    source_prefix: u8,
    type_of_service: u8,
    table: u8,
    protocol: u8,
    scope: u8,
    kind: u8,
    flags: u32,
}

/// The kernel's answer to a request.
#[repr(C)]
#[derive(Clone, Copy)]
struct Acknowledgement {
    header: nlmsghdr,
    body: nlmsgerr,
}

// SAFETY: integers without padding.
unsafe impl Plain for RouteHeader {}
// SAFETY: integers without padding.
unsafe impl Plain for Acknowledgement {}
// SAFETY: integers without padding.
unsafe impl Plain for nlmsghdr {}
// SAFETY: integers without padding.
unsafe impl Plain for nlattr {}
// SAFETY: integers without padding.
unsafe impl Plain for ifaddrmsg {}
// SAFETY: integers; the unused byte is a field.
unsafe impl Plain for ifinfomsg {}

impl Netlink {
    pub fn open() -> io::Result<Netlink> {
        Ok(Netlink(net::socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, None)?))
    }

    pub fn bring_up(&self, device: Device) -> io::Result<()> {
        self.request(libc::RTM_NEWLINK, 0, link_header(device, libc::IFF_UP).as_bytes())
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
        self.request(libc::RTM_NEWLINK, libc::NLM_F_CREATE, &body)?;
        self.bring_up(peer)?;
        self.bring_up(device)?;
        Ok(device)
    }

    pub fn add_default_route(&self, device: Device, gateway: Ipv4Addr) -> io::Result<()> {
        let header = RouteHeader {
            family: libc::AF_INET as u8,
            table: libc::RT_TABLE_MAIN,
            protocol: libc::RTPROT_BOOT,
            scope: libc::RT_SCOPE_UNIVERSE,
            kind: libc::RTN_UNICAST,
            ..RouteHeader::zeroed()
        };
        let mut body = header.as_bytes().to_vec();
        body.extend(attribute(libc::RTA_OIF, device.0.as_bytes()));
        if device != Device::LOOPBACK {
            body.extend(attribute(libc::RTA_GATEWAY, &gateway.octets()));
        }
        self.request(libc::RTM_NEWROUTE, CREATE, &body)
    }

    pub fn add_address(&self, device: Device, address: Ipv4Net) -> io::Result<()> {
        let mut header = ifaddrmsg::zeroed();
        header.ifa_family = libc::AF_INET as u8;
        header.ifa_prefixlen = address.prefix_len();
        header.ifa_scope = libc::RT_SCOPE_UNIVERSE;
        header.ifa_index = device.0;
        let body = [header.as_bytes(), &attribute(libc::IFA_LOCAL, &address.addr().octets())].concat();
        self.request(libc::RTM_NEWADDR, CREATE, &body)
    }

    /// Makes addresses local, without delayed acknowledgements, which take 40 ms of real time.
    pub fn add_local_route(&self, destination: &[u8], prefix: u8, source: &[u8]) -> io::Result<()> {
        let mut body = local_route(destination, prefix);
        body.extend(attribute(libc::RTA_PREFSRC, source));
        body.extend(attribute(libc::RTA_METRICS, &attribute(RTAX_QUICKACK, 1u32.as_bytes())));
        self.request(libc::RTM_NEWROUTE, CREATE, &body)
    }

    pub fn remove_local_route(&self, destination: &[u8], prefix: u8) -> io::Result<()> {
        self.request(libc::RTM_DELROUTE, 0, &local_route(destination, prefix))
    }

    /// Sends a request and reads its acknowledgement.
    fn request(&self, kind: u16, flags: i32, body: &[u8]) -> io::Result<()> {
        let mut header = nlmsghdr::zeroed();
        header.nlmsg_len = (size_of::<nlmsghdr>() + body.len()) as u32;
        header.nlmsg_type = kind;
        header.nlmsg_flags = (flags | libc::NLM_F_REQUEST | libc::NLM_F_ACK) as u16;
        net::send(&self.0, &[header.as_bytes(), body].concat(), SendFlags::empty())?;
        // An error also quotes the request, which is cut off here.
        let mut answer = Acknowledgement::zeroed();
        net::recv(&self.0, answer.as_bytes_mut(), RecvFlags::empty())?;
        match answer.body.error {
            0 => Ok(()),
            code => Err(io::Error::from_raw_os_error(-code)),
        }
    }
}

/// A header that sets flags of a device.
fn link_header(device: Device, flags: i32) -> ifinfomsg {
    let mut header = ifinfomsg::zeroed();
    header.ifi_index = device.0 as i32;
    header.ifi_flags = flags as u32;
    header.ifi_change = flags as u32;
    header
}

/// The kernel would draw one at random.
fn default_mac_address(device: Device, ip: Ipv4Addr) -> [u8; 6] {
    let [a, b, c, d] = ip.octets();
    [LOCALLY_ADMINISTERED, device.0 as u8, a, b, c, d]
}

fn new_device(device: Device, name: &str, mac_address: [u8; 6]) -> Vec<u8> {
    let mut body = link_header(device, libc::IFF_NOARP).as_bytes().to_vec();
    body.extend(attribute(libc::IFLA_IFNAME, format!("{name}\0").as_bytes()));
    body.extend(attribute(libc::IFLA_ADDRESS, &mac_address));
    body
}

fn local_route(destination: &[u8], prefix: u8) -> Vec<u8> {
    let family = if destination.len() == size_of::<libc::in_addr>() { libc::AF_INET } else { libc::AF_INET6 };
    let header = RouteHeader {
        family: family as u8,
        destination_prefix: prefix,
        table: libc::RT_TABLE_LOCAL,
        protocol: libc::RTPROT_KERNEL,
        scope: libc::RT_SCOPE_HOST,
        kind: libc::RTN_LOCAL,
        ..RouteHeader::zeroed()
    };
    let mut body = header.as_bytes().to_vec();
    body.extend(attribute(libc::RTA_DST, destination));
    body.extend(attribute(libc::RTA_OIF, Device::LOOPBACK.0.as_bytes()));
    body
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut header = nlattr::zeroed();
    header.nla_len = (size_of::<nlattr>() + value.len()) as u16;
    header.nla_type = kind;
    let mut bytes = [header.as_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(libc::NLA_ALIGNTO as usize), 0);
    bytes
}
