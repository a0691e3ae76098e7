//! A TCP segment as a value: read from an IPv4 packet, or written as one.

use std::net::SocketAddrV4;

use etherparse::{IpNumber, Ipv4Header, TcpHeader, TcpOptionElement};

use super::packet;

pub(crate) const FIN: u8 = 0x01;
pub(crate) const SYN: u8 = 0x02;
pub(crate) const RST: u8 = 0x04;
/// The flag that makes [`TcpSegment::ack`] valid.
pub const ACK: u8 = 0x10;

// The ends of a connection. The sender of a packet is its `Flow::direction`.
pub(super) const CLIENT: usize = 0;
pub(super) const SERVER: usize = 1;

/// A packet, with the end in whose name it is sent.
pub(super) type ForgedPacket = (usize, Vec<u8>);

/// The fields of a TCP packet that faults need.
pub struct TcpSegment<'a> {
    /// The sender.
    pub source: SocketAddrV4,
    /// The receiver.
    pub destination: SocketAddrV4,
    /// The sequence number of its first byte.
    pub sequence: u32,
    /// The next sequence number that its sender expects.
    pub ack: u32,
    /// The flags, such as [`ACK`].
    pub flags: u8,
    /// The payload.
    pub data: &'a [u8],
}

impl<'a> TcpSegment<'a> {
    /// `None` unless the packet is TCP in IPv4.
    pub fn parse(packet: &'a [u8]) -> Option<TcpSegment<'a>> {
        let (ip, tcp) = packet::parse_tcp(packet)?;
        let flags = [tcp.cwr(), tcp.ece(), tcp.urg(), tcp.ack(), tcp.psh(), tcp.rst(), tcp.syn(), tcp.fin()];
        Some(TcpSegment {
            source: SocketAddrV4::new(ip.source_addr(), tcp.source_port()),
            destination: SocketAddrV4::new(ip.destination_addr(), tcp.destination_port()),
            sequence: tcp.sequence_number(),
            ack: tcp.acknowledgment_number(),
            flags: flags.into_iter().fold(0, |bits, flag| (bits << 1) | u8::from(flag)),
            data: tcp.payload(),
        })
    }

    pub(crate) fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// The sequence number after its data and its FIN.
    pub fn end(&self) -> u32 {
        self.sequence.wrapping_add(self.data.len() as u32 + u32::from(self.has(FIN)))
    }

    pub(crate) fn needs_ack(&self) -> bool {
        self.end() != self.sequence
    }

    pub(crate) fn split_at(&self, offset: usize) -> [TcpSegment<'a>; 2] {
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

    /// A packet without options, and with this window.
    pub fn to_packet_with(&self, window: u16) -> Vec<u8> {
        packet::tcp_packet(self.ip_header(), &self.tcp_header(window), self.data)
    }

    /// Its header, with the option that acknowledges data after a gap (RFC 2018).
    pub(super) fn to_selective_ack(&self, window: u16, received: &SegmentData) -> Vec<u8> {
        let range = TcpOptionElement::SelectiveAcknowledgement((received.sequence, received.end()), [None; 3]);
        let mut header = self.tcp_header(window);
        header.set_options(&[TcpOptionElement::Noop, TcpOptionElement::Noop, range]).expect("one range fits");
        packet::tcp_packet(self.ip_header(), &header, &[])
    }

    fn ip_header(&self) -> Ipv4Header {
        Ipv4Header {
            dont_fragment: true,
            time_to_live: 64,
            protocol: IpNumber::TCP,
            source: self.source.ip().octets(),
            destination: self.destination.ip().octets(),
            ..Ipv4Header::default()
        }
    }

    fn tcp_header(&self, window: u16) -> TcpHeader {
        let [fin, syn, rst, psh, ack, urg, ece, cwr] = std::array::from_fn(|bit| self.has(1 << bit));
        let plain = TcpHeader::new(self.source.port(), self.destination.port(), self.sequence, window);
        TcpHeader { acknowledgment_number: self.ack, fin, syn, rst, psh, ack, urg, ece, cwr, ..plain }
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
