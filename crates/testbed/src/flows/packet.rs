//! Reads and rewrites IPv4 packets with TCP or UDP. This module does no I/O.
//!
//! The length of a packet is that of its bytes. The length in its header is not trusted, because it
//! can be 0 in a packet that the kernel has not split yet.

use etherparse::{IpFragOffset, IpNumber, Ipv4Header, Ipv4HeaderSlice, TcpHeader, TcpSlice, UdpHeader};

/// The MTU of Ethernet.
const MAX_SEGMENT_BYTES: usize = 1500;
/// A multiple of 8 that also fits through tunnels.
const FRAGMENT_DATA_BYTES: usize = 1200;

/// The IP header and the TCP segment; `None` for any other packet.
pub(super) fn parse_tcp(packet: &[u8]) -> Option<(Ipv4HeaderSlice<'_>, TcpSlice<'_>)> {
    let (ip, payload) = parse_ip(packet, IpNumber::TCP)?;
    Some((ip, TcpSlice::from_slice(payload).ok()?))
}

/// The two headers and the data; `None` for any other packet.
fn parse_udp(packet: &[u8]) -> Option<(Ipv4HeaderSlice<'_>, UdpHeader, &[u8])> {
    let (ip, payload) = parse_ip(packet, IpNumber::UDP)?;
    let (udp, data) = UdpHeader::from_slice(payload).ok()?;
    Some((ip, udp, data))
}

/// The IP header and its payload, if that begins with a header of this protocol.
fn parse_ip(packet: &[u8], protocol: IpNumber) -> Option<(Ipv4HeaderSlice<'_>, &[u8])> {
    let ip = Ipv4HeaderSlice::from_slice(packet).ok()?;
    let payload = &packet[ip.slice().len()..];
    (ip.protocol() == protocol && ip.fragments_offset() == IpFragOffset::ZERO).then_some((ip, payload))
}

/// The source port and the destination port.
pub(crate) fn ports(packet: &[u8]) -> Option<[u16; 2]> {
    match parse_tcp(packet) {
        Some((_, tcp)) => Some([tcp.source_port(), tcp.destination_port()]),
        None => parse_udp(packet).map(|(_, udp, _)| [udp.source_port, udp.destination_port]),
    }
}

/// Whether it is TCP with the flag PSH, which Linux sets on the last packet of a write.
pub(crate) fn ends_write(packet: &[u8]) -> bool {
    parse_tcp(packet).is_some_and(|(_, tcp)| tcp.psh())
}

/// Whether it is TCP, and longer than its headers.
pub(crate) fn has_data(packet: &[u8]) -> bool {
    parse_tcp(packet).is_some_and(|(_, tcp)| !tcp.payload().is_empty())
}

/// The window of a TCP packet, not scaled.
pub(super) fn window(packet: &[u8]) -> u16 {
    parse_tcp(packet).map_or(0, |(_, tcp)| tcp.window_size())
}

/// Whether it accepts a TCP connection.
pub(crate) fn is_syn_ack(packet: &[u8]) -> bool {
    parse_tcp(packet).is_some_and(|(_, tcp)| tcp.syn() && tcp.ack())
}

/// The reset that takes the place of a TCP packet. It has the sequence number that the receiver expects.
pub fn to_reset(packet: &[u8]) -> Option<Vec<u8>> {
    let (ip, tcp) = parse_tcp(packet)?;
    let mut reset = TcpHeader::new(tcp.source_port(), tcp.destination_port(), tcp.sequence_number(), tcp.window_size());
    reset.acknowledgment_number = tcp.acknowledgment_number();
    Some(reset_packet(ip.to_header(), reset))
}

/// The reset for the sender of a TCP packet, with the sequence number that the packet acknowledges.
pub(crate) fn reset_for_sender(packet: &[u8]) -> Option<Vec<u8>> {
    let (ip, tcp) = parse_tcp(packet)?;
    let mut reset =
        TcpHeader::new(tcp.destination_port(), tcp.source_port(), tcp.acknowledgment_number(), tcp.window_size());
    reset.acknowledgment_number = tcp.sequence_number();
    Some(reset_packet(reply_header(&ip), reset))
}

fn reset_packet(ip: Ipv4Header, tcp: TcpHeader) -> Vec<u8> {
    tcp_packet(ip, &TcpHeader { rst: true, ack: true, ..tcp }, &[])
}

/// A TCP packet with its length and its checksums.
pub(super) fn tcp_packet(ip: Ipv4Header, tcp: &TcpHeader, data: &[u8]) -> Vec<u8> {
    let mut packet = assemble(ip, &tcp.to_bytes(), data);
    set_checksums(&mut packet);
    packet
}

/// The data of a UDP datagram.
pub fn udp_data(packet: &[u8]) -> Option<&[u8]> {
    parse_udp(packet).map(|(_, _, data)| data)
}

/// The datagram that answers one of UDP. `respond` gets the data of the request.
pub fn udp_reply(packet: &[u8], respond: impl Fn(&[u8]) -> Option<Vec<u8>>) -> Option<Vec<u8>> {
    let (ip, request, data) = parse_udp(packet)?;
    let data = respond(data)?;
    let mut ip = reply_header(&ip);
    ip.set_payload_len(UdpHeader::LEN + data.len()).ok()?;
    let udp = UdpHeader::without_ipv4_checksum(request.destination_port, request.source_port, data.len()).ok()?;
    let mut reply = assemble(ip, &udp.to_bytes(), &data);
    set_checksums(&mut reply);
    Some(reply)
}

fn reply_header(request: &Ipv4HeaderSlice<'_>) -> Ipv4Header {
    Ipv4Header { source: request.destination(), destination: request.source(), ..request.to_header() }
}

/// Splits a TCP packet as a network card does: inside the kernel it can have 64 KB. Other packets
/// stay whole. The caller sets the checksums.
pub fn segments(packet: &[u8]) -> Vec<Vec<u8>> {
    segments_up_to(MAX_SEGMENT_BYTES, packet)
}

/// The same for another MTU.
pub(super) fn segments_up_to(mtu: usize, packet: &[u8]) -> Vec<Vec<u8>> {
    let Some((ip, tcp)) = parse_tcp(packet).filter(|_| packet.len() > mtu) else { return vec![packet.to_vec()] };
    let data = tcp.payload();
    let size = mtu - ip.slice().len() - tcp.header_len();
    let segment = |(index, chunk): (usize, &[u8])| {
        let offset = index * size;
        let mut header = tcp.to_header();
        header.sequence_number = header.sequence_number.wrapping_add(offset as u32);
        if offset + chunk.len() < data.len() {
            header.psh = false;
            header.fin = false;
        }
        assemble(ip.to_header(), &header.to_bytes(), chunk)
    };
    data.chunks(size).enumerate().map(segment).collect()
}

/// Splits a packet into IP fragments. The kernel sets their checksums when they are sent.
pub fn fragments(packet: &[u8]) -> Vec<Vec<u8>> {
    let Ok((ip, data)) = Ipv4Header::from_slice(packet) else { return Vec::new() };
    let fragment = |(index, chunk): (usize, &[u8])| {
        let offset = index * FRAGMENT_DATA_BYTES;
        let header = Ipv4Header {
            // The kernel would replace the id 0 by another one in each fragment.
            identification: ip.identification.max(1),
            dont_fragment: false,
            more_fragments: offset + chunk.len() < data.len(),
            fragment_offset: IpFragOffset::try_new((offset / 8) as u16).ok()?,
            ..ip.clone()
        };
        Some(assemble(header, &[], chunk))
    };
    data.chunks(FRAGMENT_DATA_BYTES).enumerate().map_while(fragment).collect()
}

/// Joins the parts of a packet, and sets its length.
fn assemble(mut ip: Ipv4Header, transport_header: &[u8], data: &[u8]) -> Vec<u8> {
    ip.total_len = (ip.header_len() + transport_header.len() + data.len()) as u16;
    [&ip.to_bytes()[..], transport_header, data].concat()
}

/// Computes the checksums. The kernel leaves that out for packets that stay on this machine.
pub fn set_checksums(packet: &mut [u8]) {
    let (mut ip, transport_header) = if let Some((ip, tcp)) = parse_tcp(packet) {
        let checksum = tcp.calc_checksum_ipv4(ip.source(), ip.destination()).unwrap_or_default();
        (ip.to_header(), TcpHeader { checksum, ..tcp.to_header() }.to_bytes().to_vec())
    } else if let Some((ip, udp, _)) = parse_udp(packet) {
        // For UDP, 0 means that there is none.
        (ip.to_header(), UdpHeader { checksum: 0, ..udp }.to_bytes().to_vec())
    } else {
        return;
    };
    ip.header_checksum = ip.calc_header_checksum();
    let headers = [&ip.to_bytes()[..], &transport_header].concat();
    packet[..headers.len()].copy_from_slice(&headers);
}

#[cfg(test)]
mod tests {
    use etherparse::checksum::Sum16BitWords;

    use super::*;

    const TCP: u8 = 6;
    const UDP: u8 = 17;
    const PUSH: u8 = 0x08;
    const MORE_FRAGMENTS: u16 = 0x2000;

    fn checksum(bytes: &[u8]) -> [u8; 2] {
        Sum16BitWords::new().add_slice(bytes).ones_complement().to_ne_bytes()
    }

    #[test]
    fn a_large_packet_is_split_with_the_offset_of_each_part() {
        let mut headers = [0; 40];
        headers[0] = 0x45;
        headers[9] = TCP;
        headers[32..34].copy_from_slice(&[5 << 4, PUSH]);
        let data = Vec::from_iter((0..3000).map(|index| index as u8));
        let packet = [&headers[..], &data].concat();
        let field = |parts: &[Vec<u8>], at: usize| {
            Vec::from_iter(parts.iter().map(|part| u16::from_be_bytes([part[at], part[at + 1]])))
        };

        let segments = segments(&packet);
        assert_eq!(field(&segments, 2), [1500, 1500, 120]);
        assert_eq!(field(&segments, 26), [0, 1460, 2920]);
        assert!(segments.iter().map(|it| ends_write(it)).eq([false, false, true]));
        assert!(segments.iter().flat_map(|it| &it[40..]).eq(&data));

        let fragments = fragments(&packet);
        assert_eq!(field(&fragments, 6), [MORE_FRAGMENTS, MORE_FRAGMENTS + 150, 300]);
        assert!(fragments.iter().flat_map(|it| &it[20..]).eq(&packet[20..]));
    }

    #[test]
    fn any_bytes_are_survived_and_a_reset_has_valid_checksums() {
        let mut rng = base::Seed(1).rng();
        let mut resets = 0;
        for _ in 0..40_000 {
            let bytes = [0, 0, 0, TCP, UDP, 0x45, 0x50, 0xff];
            let mut packet = Vec::from_iter((0..rng.below(100)).map(|_| *rng.pick(&bytes)));
            if !packet.is_empty() && rng.below(2) == 0 {
                packet[0] = 0x45;
            }
            let _ = (ports(&packet), ends_write(&packet), has_data(&packet), is_syn_ack(&packet));
            if let Some(reset) = to_reset(&packet) {
                let start = reset.len() - 20;
                assert_eq!((ports(&reset), ends_write(&reset)), (ports(&packet), false));
                assert_eq!(checksum(&reset[..start]), [0, 0]);
                assert_eq!(checksum(&[&reset[12..20], &[0, TCP, 0, 20], &reset[start..]].concat()), [0, 0]);
                resets += 1;
            }
            set_checksums(&mut packet);
        }
        assert!(resets > 10);
    }
}
