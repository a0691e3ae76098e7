//! Reads and rewrites IPv4 packets (RFC 791, 768 and 9293). This module does no I/O.

use super::segment::FIN;

pub(super) const TCP: u8 = libc::IPPROTO_TCP as u8;
const UDP: u8 = libc::IPPROTO_UDP as u8;
const PUSH: u8 = 0x08;
const SYN_AND_ACK: u8 = 0x12;
const RESET_AND_ACK: u8 = 0x14;
const MORE_FRAGMENTS: u16 = 0x2000;
/// The MTU of Ethernet.
const MAX_SEGMENT_BYTES: usize = 1500;
/// A multiple of 8 that also fits through tunnels.
const FRAGMENT_DATA_BYTES: usize = 1200;

/// The protocol and the start of its header, if that is a whole header of TCP or UDP.
pub(super) fn transport(packet: &[u8]) -> Option<(u8, usize)> {
    let header = packet.first_chunk::<20>()?;
    let (start, fragment_offset) = (4 * usize::from(header[0] & 0xf), u16::from_be_bytes([header[6], header[7]]) << 3);
    let length = match header[9] {
        TCP => 20,
        UDP => 8,
        _ => return None,
    };
    (start >= 20 && fragment_offset == 0 && packet.len() >= start + length).then_some((header[9], start))
}

/// The source port and the destination port.
pub(crate) fn ports(packet: &[u8]) -> Option<[u16; 2]> {
    let (_, start) = transport(packet)?;
    Some([start, start + 2].map(|at| u16::from_be_bytes([packet[at], packet[at + 1]])))
}

/// Whether it is TCP with the flag PSH, which Linux sets on the last packet of a write.
pub(crate) fn ends_write(packet: &[u8]) -> bool {
    matches!(transport(packet), Some((TCP, start)) if packet[start + 13] & PUSH != 0)
}

/// Whether it is TCP, and longer than its headers.
pub(crate) fn has_data(packet: &[u8]) -> bool {
    matches!(transport(packet), Some((TCP, start)) if packet.len() > start + 4 * usize::from(packet[start + 12] >> 4))
}

/// The window of a TCP packet, not scaled.
pub(super) fn window(packet: &[u8]) -> u16 {
    let Some((TCP, start)) = transport(packet) else { return 0 };
    u16::from_be_bytes([packet[start + 14], packet[start + 15]])
}

/// Whether it accepts a TCP connection.
pub(crate) fn is_syn_ack(packet: &[u8]) -> bool {
    matches!(transport(packet), Some((TCP, start)) if packet[start + 13] & SYN_AND_ACK == SYN_AND_ACK)
}

/// The reset that takes the place of a TCP packet. It has the sequence number that the receiver expects.
pub(crate) fn to_reset(packet: &[u8]) -> Option<Vec<u8>> {
    let (TCP, start) = transport(packet)? else { return None };
    let mut reset = packet[..start + 20].to_vec();
    reset[2..4].copy_from_slice(&(start as u16 + 20).to_be_bytes());
    // The header has five words.
    reset[start + 12..start + 14].copy_from_slice(&[5 << 4, RESET_AND_ACK]);
    set_checksums(&mut reset);
    Some(reset)
}

/// The reset for the sender of a TCP packet, with the sequence number that the packet acknowledges.
pub(crate) fn reset_for_sender(packet: &[u8]) -> Option<Vec<u8>> {
    let mut reset = to_reset(packet)?;
    let start = reset.len() - 20;
    // Swapping the addresses, the ports and the sequence numbers changes no checksum.
    reset[12..20].rotate_left(4);
    reset[start..start + 4].rotate_left(2);
    reset[start + 4..start + 12].rotate_left(4);
    Some(reset)
}

/// The data of a UDP datagram.
pub(crate) fn udp_data(packet: &[u8]) -> Option<&[u8]> {
    let (UDP, start) = transport(packet)? else { return None };
    Some(&packet[start + 8..])
}

/// The datagram that answers one of UDP. `respond` gets the data of the request.
pub(crate) fn udp_reply(packet: &[u8], respond: impl Fn(&[u8]) -> Option<Vec<u8>>) -> Option<Vec<u8>> {
    let (UDP, start) = transport(packet)? else { return None };
    let (headers, data) = packet.split_at(start + 8);
    let mut reply = [headers, &respond(data)?].concat();
    let length = u16::try_from(reply.len()).ok()?;
    reply[2..4].copy_from_slice(&length.to_be_bytes());
    reply[start + 4..start + 6].copy_from_slice(&(length - start as u16).to_be_bytes());
    // Swaps the addresses and the ports.
    reply[12..20].rotate_left(4);
    reply[start..start + 4].rotate_left(2);
    set_checksums(&mut reply);
    Some(reply)
}

/// Splits a TCP packet as a network card does: inside the kernel it can have 64 KB. Other packets
/// stay whole. The caller sets the checksums.
pub(crate) fn segments(packet: &[u8]) -> Vec<Vec<u8>> {
    segments_up_to(MAX_SEGMENT_BYTES, packet)
}

/// The same for another MTU.
pub(super) fn segments_up_to(mtu: usize, packet: &[u8]) -> Vec<Vec<u8>> {
    let start = match transport(packet) {
        Some((TCP, start)) if packet.len() > mtu => start,
        _ => return vec![packet.to_vec()],
    };
    let header_words = usize::from(packet[start + 12] >> 4).max(5);
    let (headers, data) = packet.split_at(start + 4 * header_words);
    let first_sequence = u32::from_be_bytes([4, 5, 6, 7].map(|at| packet[start + at]));
    split(headers, data, mtu - headers.len(), |segment, offset, is_last| {
        segment[start + 4..start + 8].copy_from_slice(&first_sequence.wrapping_add(offset as u32).to_be_bytes());
        if !is_last {
            segment[start + 13] &= !(PUSH | FIN);
        }
    })
}

/// Splits a packet into IP fragments. The kernel sets their checksums when they are sent.
pub(crate) fn fragments(packet: &[u8]) -> Vec<Vec<u8>> {
    let header_words = packet.first().map_or(0, |byte| usize::from(byte & 0xf)).max(5);
    let Some((header, data)) = packet.split_at_checked(4 * header_words) else { return Vec::new() };
    // The kernel would replace the id 0 by another one in each fragment.
    let id = u16::from_be_bytes([header[4], header[5]]).max(1);
    split(header, data, FRAGMENT_DATA_BYTES, |fragment, offset, is_last| {
        let flags = if is_last { 0 } else { MORE_FRAGMENTS };
        fragment[4..6].copy_from_slice(&id.to_be_bytes());
        fragment[6..8].copy_from_slice(&(flags | (offset / 8) as u16).to_be_bytes());
    })
}

/// Makes a packet of each `size` bytes of data. `adjust` gets it, its offset, and whether it is last.
fn split(headers: &[u8], data: &[u8], size: usize, adjust: impl Fn(&mut [u8], usize, bool)) -> Vec<Vec<u8>> {
    let part = |(index, chunk): (usize, &[u8])| {
        let mut part = [headers, chunk].concat();
        let length = part.len() as u16;
        part[2..4].copy_from_slice(&length.to_be_bytes());
        adjust(&mut part, index * size, (index + 1) * size >= data.len());
        part
    };
    data.chunks(size).enumerate().map(part).collect()
}

/// Computes the checksums. The kernel leaves that out for packets that stay on this machine.
pub(crate) fn set_checksums(packet: &mut [u8]) {
    let Some((protocol, start)) = transport(packet) else { return };
    let at = start + if protocol == TCP { 16 } else { 6 };
    packet[at..at + 2].fill(0);
    // For UDP, 0 means that there is none.
    if protocol == TCP {
        let length = ((packet.len() - start) as u16).to_be_bytes();
        let sum = checksum(&[&packet[12..20], &[0, TCP], &length, &packet[start..]].concat());
        packet[at..at + 2].copy_from_slice(&sum);
    }
    packet[10..12].fill(0);
    let sum = checksum(&packet[..start]);
    packet[10..12].copy_from_slice(&sum);
}

/// RFC 1071.
pub(super) fn checksum(bytes: &[u8]) -> [u8; 2] {
    let words = bytes.chunks(2).map(|pair| u16::from_be_bytes([pair[0], pair.get(1).copied().unwrap_or(0)]));
    let add = |sum: u16, word| {
        let (sum, carry) = sum.overflowing_add(word);
        sum + u16::from(carry)
    };
    (!words.fold(0, add)).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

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
        for _ in 0..20_000 {
            let mut packet = Vec::from_iter((0..rng.below(70)).map(|_| *rng.pick(&[0, 0, 0, TCP, UDP, 0x45, 0xff])));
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
