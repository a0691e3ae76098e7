//! A TCP segment as a value: read from an IPv4 packet, or written as one.

use std::net::SocketAddrV4;

use super::packet::{self, TCP};

pub(crate) const FIN: u8 = 0x01;
pub(crate) const SYN: u8 = 0x02;
pub(crate) const RST: u8 = 0x04;
pub(crate) const ACK: u8 = 0x10;

// The ends of a connection. The sender of a packet is its `Flow::direction`.
pub(super) const CLIENT: usize = 0;
pub(super) const SERVER: usize = 1;

/// A packet, with the end in whose name it is sent.
pub(super) type ForgedPacket = (usize, Vec<u8>);

pub(crate) struct TcpSegment<'a> {
    pub source: SocketAddrV4,
    pub destination: SocketAddrV4,
    pub sequence: u32,
    pub ack: u32,
    pub flags: u8,
    pub data: &'a [u8],
}

impl<'a> TcpSegment<'a> {
    pub fn parse(packet: &'a [u8]) -> Option<TcpSegment<'a>> {
        let (TCP, start) = packet::transport(packet)? else { return None };
        let [source_port, destination_port] = packet::ports(packet)?;
        let word = |at: usize| u32::from_be_bytes([0, 1, 2, 3].map(|index| packet[at + index]));
        Some(TcpSegment {
            source: SocketAddrV4::new(word(12).into(), source_port),
            destination: SocketAddrV4::new(word(16).into(), destination_port),
            sequence: word(start + 4),
            ack: word(start + 8),
            flags: packet[start + 13],
            data: packet.get(start + 4 * usize::from(packet[start + 12] >> 4)..)?,
        })
    }

    pub fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// The sequence number after its data and its FIN.
    pub fn end(&self) -> u32 {
        self.sequence.wrapping_add(self.data.len() as u32 + u32::from(self.has(FIN)))
    }

    pub fn needs_ack(&self) -> bool {
        self.end() != self.sequence
    }

    pub fn split_at(&self, offset: usize) -> [TcpSegment<'a>; 2] {
        let (first, second) = self.data.split_at(offset);
        [
            TcpSegment { flags: self.flags & !FIN, data: first, ..*self },
            TcpSegment { sequence: self.sequence.wrapping_add(offset as u32), data: second, ..*self },
        ]
    }

    /// A packet without options, and with the largest window.
    pub fn to_packet(&self) -> Vec<u8> {
        self.to_packet_with(u16::MAX)
    }

    pub fn to_packet_with(&self, window: u16) -> Vec<u8> {
        // Version 4, and a header of five words.
        let mut bytes = vec![0x45, 0];
        bytes.extend((40 + self.data.len() as u16).to_be_bytes());
        // No id, "don't fragment", the time to live, the protocol and the checksum.
        bytes.extend([0, 0, 0x40, 0, 64, TCP, 0, 0]);
        bytes.extend(self.source.ip().octets());
        bytes.extend(self.destination.ip().octets());
        bytes.extend(self.source.port().to_be_bytes());
        bytes.extend(self.destination.port().to_be_bytes());
        bytes.extend(self.sequence.to_be_bytes());
        bytes.extend(self.ack.to_be_bytes());
        // Five words, the flags, the window, the checksum and the urgent pointer.
        bytes.extend([5 << 4, self.flags]);
        bytes.extend(window.to_be_bytes());
        bytes.extend([0; 4]);
        bytes.extend(self.data);
        packet::set_checksums(&mut bytes);
        bytes
    }

    /// Its header, with the option that acknowledges data after a gap (RFC 2018).
    pub(super) fn to_selective_ack(&self, window: u16, received: &SegmentData) -> Vec<u8> {
        // Two bytes of padding, the kind and the length.
        let option = [[1, 1, 5, 10], received.sequence.to_be_bytes(), received.end().to_be_bytes()];
        let mut bytes = TcpSegment { data: option.as_flattened(), ..*self }.to_packet_with(window);
        // The header has eight words.
        bytes[32] = 8 << 4;
        packet::set_checksums(&mut bytes);
        bytes
    }
}

/// A part of a stream.
pub(super) struct SegmentData {
    pub sequence: u32,
    pub bytes: Vec<u8>,
    pub has_fin: bool,
}

impl SegmentData {
    /// The sequence number after its data and its FIN.
    pub fn end(&self) -> u32 {
        self.sequence.wrapping_add(self.bytes.len() as u32 + u32::from(self.has_fin))
    }
}

/// Turns the values of a sender and a receiver into those of the client and the server.
pub(super) fn by_end<T>(sender: usize, mut pair: [T; 2]) -> [T; 2] {
    pair.rotate_left(sender);
    pair
}

/// Compares sequence numbers, which wrap around.
pub(super) fn is_before(a: u32, b: u32) -> bool {
    (a.wrapping_sub(b) as i32) < 0
}
