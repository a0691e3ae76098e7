//! Reads and rewrites IPv4 packets (RFC 791, 768 and 9293). This module does no I/O.

const TCP: u8 = libc::IPPROTO_TCP as u8;
const UDP: u8 = libc::IPPROTO_UDP as u8;
const PUSH: u8 = 0x08;
const RESET_AND_ACK: u8 = 0x14;

/// The protocol and the start of its header, if that is a whole header of TCP or UDP.
fn transport(packet: &[u8]) -> Option<(u8, usize)> {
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
fn checksum(bytes: &[u8]) -> [u8; 2] {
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
    fn any_bytes_are_survived_and_a_reset_has_valid_checksums() {
        let mut rng = base::Seed(1).rng();
        let mut resets = 0;
        for _ in 0..20_000 {
            let mut packet = Vec::from_iter((0..rng.below(70)).map(|_| *rng.pick(&[0, 0, 0, TCP, UDP, 0x45, 0xff])));
            let _ = (ports(&packet), ends_write(&packet));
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
