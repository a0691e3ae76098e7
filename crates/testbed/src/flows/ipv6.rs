//! Translates TCP packets between IPv6 (RFC 8200) and IPv4, so that the relay of the toxics needs to
//! know only IPv4. Packets with extension headers are not translated. This module does no I/O.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::packet::{self, TCP};

const IPV4_HEADER_BYTES: usize = 20;
const IPV6_HEADER_BYTES: usize = 40;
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

#[derive(Default)]
pub(super) struct Ipv6Translator {
    /// The hosts of the packets so far, by their [`relay_address`].
    hosts: BTreeMap<Ipv4Addr, Ipv6Addr>,
}

impl Ipv6Translator {
    /// The packet as IPv4, without checksums. `None` if it is not TCP in IPv6.
    pub fn translate(&mut self, bytes: &[u8]) -> Option<Vec<u8>> {
        let (header, tcp) = bytes.split_at_checked(IPV6_HEADER_BYTES)?;
        if header[0] >> 4 != 6 || header[6] != TCP {
            return None;
        }
        // Version 4, and a header of five words.
        let mut translated = vec![0x45, 0];
        translated.extend(u16::try_from(IPV4_HEADER_BYTES + tcp.len()).ok()?.to_be_bytes());
        translated.extend([0, 0, 0, 0, HOP_LIMIT, TCP, 0, 0]);
        for offset in [8, 24] {
            let host = Ipv6Addr::from(*header[offset..].first_chunk::<16>()?);
            let address = relay_address(host.into());
            self.hosts.insert(address, host);
            translated.extend(address.octets());
        }
        translated.extend(tcp);
        Some(translated)
    }

    /// The IPv6 packets for one of the relay. `None` if its hosts have IPv4.
    pub fn translate_back(&self, bytes: &[u8]) -> Option<Vec<Vec<u8>>> {
        let (TCP, start) = packet::transport(bytes)? else { return None };
        let host_at = |offset: usize| self.hosts.get(&Ipv4Addr::from(*bytes[offset..].first_chunk::<4>()?));
        let addresses = [host_at(12)?.octets(), host_at(16)?.octets()].concat();
        let segments = packet::segments_up_to(MIN_MTU - IPV6_HEADER_BYTES + start, bytes);
        Some(segments.iter().map(|segment| ipv6_packet(&addresses, segment[start..].to_vec())).collect())
    }
}

fn ipv6_packet(addresses: &[u8], mut tcp: Vec<u8>) -> Vec<u8> {
    let length = (tcp.len() as u16).to_be_bytes();
    tcp[16..18].fill(0);
    let sum = packet::checksum(&[addresses, &length, &[0, TCP], &tcp].concat());
    tcp[16..18].copy_from_slice(&sum);
    let version: &[u8] = &[0x60, 0, 0, 0];
    [version, &length, &[TCP, HOP_LIMIT], addresses, &tcp].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_packet_comes_back_unchanged_and_a_large_one_in_segments() {
        let addresses = [[1; 16], [2; 16]].concat();
        let mut translator = Ipv6Translator::default();
        let small = ipv6_packet(&addresses, vec![0x50; 100]);
        let translated = translator.translate(&small).unwrap();
        assert_eq!(translator.translate(&translated), None);
        assert_eq!(translator.translate_back(&translated), Some(vec![small]));

        let large = translator.translate(&ipv6_packet(&addresses, vec![0x50; 2000])).unwrap();
        let segments = translator.translate_back(&large).unwrap();
        assert_eq!(Vec::from_iter(segments.iter().map(Vec::len)), [MIN_MTU, 820]);
    }
}
