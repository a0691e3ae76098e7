//! Socket addresses in the form of the kernel's interface.

use std::mem::offset_of;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use libc::{sa_family_t, sockaddr_in, sockaddr_in6, sockaddr_un};

use crate::kernel::Plain;

// SAFETY: integers without padding.
unsafe impl Plain for sockaddr_in {}
// SAFETY: integers without padding.
unsafe impl Plain for sockaddr_in6 {}

/// The bytes of a `struct sockaddr`. Empty if a program has passed none, or an invalid one.
#[derive(Default)]
pub(crate) struct RawAddress(pub Vec<u8>);

impl RawAddress {
    pub fn from_inet(address: SocketAddr) -> RawAddress {
        match address {
            SocketAddr::V4(address) => {
                let mut raw = sockaddr_in::zeroed();
                raw.sin_family = libc::AF_INET as sa_family_t;
                raw.sin_port = address.port().to_be();
                raw.sin_addr.s_addr = address.ip().to_bits().to_be();
                RawAddress(raw.as_bytes().to_vec())
            }
            SocketAddr::V6(address) => {
                let mut raw = sockaddr_in6::zeroed();
                raw.sin6_family = libc::AF_INET6 as sa_family_t;
                raw.sin6_port = address.port().to_be();
                raw.sin6_addr.s6_addr = address.ip().octets();
                RawAddress(raw.as_bytes().to_vec())
            }
        }
    }

    pub fn family(&self) -> Option<i32> {
        sa_family_t::from_prefix(&self.0).map(i32::from)
    }

    /// An IPv4 or IPv6 address. One that is IPv4-mapped is returned as IPv4.
    pub fn inet(&self) -> Option<SocketAddr> {
        match self.family()? {
            libc::AF_INET => {
                let raw = sockaddr_in::from_prefix(&self.0)?;
                let ip = Ipv4Addr::from_bits(u32::from_be(raw.sin_addr.s_addr));
                Some(SocketAddr::new(ip.into(), u16::from_be(raw.sin_port)))
            }
            libc::AF_INET6 => {
                // Linux also takes the structure of RFC 2133, which ends before the scope.
                let required = self.0.get(..offset_of!(sockaddr_in6, sin6_scope_id))?;
                let mut raw = sockaddr_in6::zeroed();
                raw.as_bytes_mut()[..required.len()].copy_from_slice(required);
                let ip = Ipv6Addr::from(raw.sin6_addr.s6_addr);
                Some(SocketAddr::new(ip.to_canonical(), u16::from_be(raw.sin6_port)))
            }
            _ => None,
        }
    }

    /// The path of a Unix socket that is not abstract.
    pub fn path(&self) -> Option<&[u8]> {
        if self.family()? != libc::AF_UNIX {
            return None;
        }
        let padded = self.0.get(offset_of!(sockaddr_un, sun_path)..)?;
        padded.split(|byte| *byte == 0).next().filter(|path| !path.is_empty())
    }
}

/// The address that a connection to `0.0.0.0` or `::` reaches.
pub(crate) fn or_localhost(ip: IpAddr) -> IpAddr {
    match ip {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        _ => ip,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode(text: &str) -> RawAddress {
        RawAddress::from_inet(text.parse().unwrap())
    }

    #[test]
    fn port_and_address_are_in_network_order() {
        assert_eq!(encode("10.0.0.2:258").0[2..8], [1, 2, 10, 0, 0, 2]);
    }

    #[test]
    fn a_mapped_address_is_decoded_as_ipv4() {
        assert_eq!(encode("[::ffff:10.0.0.2]:80").inet(), "10.0.0.2:80".parse().ok());
    }

    #[test]
    fn an_address_must_be_as_long_as_linux_requires() {
        for (text, required) in [("10.0.0.2:80", 16), ("[::1]:80", 24)] {
            let mut raw = encode(text);
            raw.0.truncate(required);
            assert_eq!(raw.inet(), text.parse().ok());
            raw.0.pop();
            assert_eq!(raw.inet(), None);
        }
    }
}
