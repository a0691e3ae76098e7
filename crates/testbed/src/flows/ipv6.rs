//! Translates TCP packets between IPv6 (RFC 8200) and IPv4, so that the relay of the toxics needs to
//! know only IPv4. Packets with extension headers are not translated. This module does no I/O.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use etherparse::{IpNumber, Ipv4Header, Ipv6Header, TcpHeader};

use super::packet;

/// Every link of IPv6 carries packets of this size.
const MIN_MTU: usize = 1280;
const HOP_LIMIT: u8 = 64;
/// No host has an address of 240.0.0.0/4.
const RESERVED_PREFIX: u32 = 0xf000_0000;

/// The IPv4 address under which the relay knows a host.
pub(super) fn relay_address(address: IpAddr) -> Ipv4Addr {
    match address {
        IpAddr::V4(address) => address,
        IpAddr::V6(address) => {
            let mut hasher = DefaultHasher::new();
            hasher.write(&address.octets());
            Ipv4Addr::from_bits(RESERVED_PREFIX | hasher.finish() as u32)
        }
    }
}

/// Translates packets to IPv4, and remembers their hosts to translate the replies back.
#[derive(Default)]
pub struct Ipv6Translator {
    /// The hosts of the packets so far, by their [`relay_address`].
    hosts: BTreeMap<Ipv4Addr, Ipv6Addr>,
}

impl Ipv6Translator {
    /// The packet as IPv4, without checksums. `None` if it is not TCP in IPv6.
    pub fn translate(&mut self, bytes: &[u8]) -> Option<Vec<u8>> {
        let (ipv6, tcp) = Ipv6Header::from_slice(bytes).ok()?;
        if ipv6.next_header != IpNumber::TCP {
            return None;
        }
        let [source, destination] = [ipv6.source, ipv6.destination].map(|host| self.remember(host.into()).octets());
        let length = u16::try_from(tcp.len()).ok()?;
        let mut ipv4 = Ipv4Header::new(length, HOP_LIMIT, IpNumber::TCP, source, destination).ok()?;
        ipv4.dont_fragment = false;
        Some([&ipv4.to_bytes()[..], tcp].concat())
    }

    /// The IPv6 packets for one of the relay. `None` if its hosts have IPv4.
    pub fn translate_back(&self, bytes: &[u8]) -> Option<Vec<Vec<u8>>> {
        let (ipv4, _) = packet::parse_tcp(bytes)?;
        let hosts = [self.hosts.get(&ipv4.source_addr())?.octets(), self.hosts.get(&ipv4.destination_addr())?.octets()];
        let start = ipv4.slice().len();
        let segments = packet::segments_up_to(MIN_MTU - Ipv6Header::LEN + start, bytes);
        segments.iter().map(|segment| ipv6_packet(hosts, &segment[start..])).collect()
    }

    fn remember(&mut self, host: Ipv6Addr) -> Ipv4Addr {
        let address = relay_address(host.into());
        self.hosts.insert(address, host);
        address
    }
}

/// Puts a TCP segment into an IPv6 packet, and computes its checksum.
fn ipv6_packet([source, destination]: [[u8; 16]; 2], segment: &[u8]) -> Option<Vec<u8>> {
    let ipv6 = Ipv6Header {
        payload_length: u16::try_from(segment.len()).ok()?,
        next_header: IpNumber::TCP,
        hop_limit: HOP_LIMIT,
        source,
        destination,
        ..Ipv6Header::default()
    };
    let (mut tcp, data) = TcpHeader::from_slice(segment).ok()?;
    tcp.checksum = tcp.calc_checksum_ipv6(&ipv6, data).ok()?;
    Some([&ipv6.to_bytes()[..], &tcp.to_bytes(), data].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_packet_comes_back_unchanged_and_a_large_one_in_segments() {
        let addresses = [[1; 16], [2; 16]];
        let mut translator = Ipv6Translator::default();
        let small = ipv6_packet(addresses, &[0x50; 100]).unwrap();
        let translated = translator.translate(&small).unwrap();
        assert_eq!(translator.translate(&translated), None);
        assert_eq!(translator.translate_back(&translated), Some(vec![small]));

        let large = translator.translate(&ipv6_packet(addresses, &[0x50; 2000]).unwrap()).unwrap();
        let segments = translator.translate_back(&large).unwrap();
        assert_eq!(Vec::from_iter(segments.iter().map(Vec::len)), [MIN_MTU, 820]);
    }
}
