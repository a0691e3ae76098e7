//! Configures the devices, addresses and routes of this thread's network namespace: rtnetlink(7).

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;

use libc::{ifaddrmsg, ifinfomsg, nlattr, nlmsgerr, nlmsghdr};
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};

use crate::kernel::Plain;

const CREATE: i32 = libc::NLM_F_CREATE | libc::NLM_F_REPLACE;
const VETH_INFO_PEER: u16 = 1;
const RTAX_QUICKACK: u16 = 15;
/// The first byte of a hardware address that no manufacturer has assigned.
const LOCALLY_ADMINISTERED: u8 = 2;

pub(crate) struct Netlink(OwnedFd);

/// A network device, by its index.
#[derive(Clone, Copy)]
pub(crate) enum Device {
    Loopback = 1,
    Ethernet = 100,
    /// The other end of the `veth` pair.
    EthernetPeer = 101,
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

    /// Adds `eth0`, for programs that look for a device that is no loopback. It carries nothing.
    pub fn add_ethernet(&self, address: Ipv4Addr) -> io::Result<Device> {
        let peer = attribute(VETH_INFO_PEER, &new_device(Device::EthernetPeer, b"peer0\0", address));
        let mut kind = attribute(libc::IFLA_INFO_KIND, b"veth");
        kind.extend(attribute(libc::IFLA_INFO_DATA, &peer));
        let mut body = new_device(Device::Ethernet, b"eth0\0", address);
        body.extend(attribute(libc::IFLA_LINKINFO, &kind));
        self.request(libc::RTM_NEWLINK, libc::NLM_F_CREATE, &body)?;
        self.bring_up(Device::EthernetPeer)?;
        self.bring_up(Device::Ethernet)?;
        Ok(Device::Ethernet)
    }

    pub fn add_address(&self, device: Device, address: Ipv4Addr) -> io::Result<()> {
        let mut header = ifaddrmsg::zeroed();
        header.ifa_family = libc::AF_INET as u8;
        header.ifa_prefixlen = 24;
        header.ifa_scope = libc::RT_SCOPE_UNIVERSE;
        header.ifa_index = device as u32;
        let body = [header.as_bytes(), &attribute(libc::IFA_LOCAL, &address.octets())].concat();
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
    header.ifi_index = device as i32;
    header.ifi_flags = flags as u32;
    header.ifi_change = flags as u32;
    header
}

/// Describes a device. The kernel would draw its hardware address at random.
fn new_device(device: Device, name: &[u8], address: Ipv4Addr) -> Vec<u8> {
    let hardware = [&[LOCALLY_ADMINISTERED, device as u8], &address.octets()[..]].concat();
    let mut body = link_header(device, libc::IFF_NOARP).as_bytes().to_vec();
    body.extend(attribute(libc::IFLA_IFNAME, name));
    body.extend(attribute(libc::IFLA_ADDRESS, &hardware));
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
    body.extend(attribute(libc::RTA_OIF, (Device::Loopback as u32).as_bytes()));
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
