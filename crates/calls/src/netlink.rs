//! The messages of netlink(7), with which the tracer and the testbed configure their networks. The
//! caller opens the socket.
//!
//! They cannot run the program `ip` instead: in a user namespace, a program that an ordinary user
//! executes loses its capabilities.

use std::io::{self, Read, Write};
use std::net::Ipv4Addr;

/// The attribute that describes the other end of a `veth` pair, from linux/veth.h.
pub const VETH_INFO_PEER: u16 = 1;
/// The index of `lo` in every network namespace.
pub const LOOPBACK: u32 = 1;

/// The size of `struct nlmsghdr`.
const HEADER_BYTES: usize = 16;
/// The size of `struct nlattr`.
const ATTRIBUTE_HEADER_BYTES: usize = 4;
const ALIGNMENT: usize = 4;
/// Room for the largest IP packet and its description.
const MAX_DATAGRAM_BYTES: usize = 72 << 10;

/// Sends a request whose body is these parts, and reads its acknowledgement.
pub fn request(socket: impl Read + Write, kind: u16, flags: i32, parts: &[Vec<u8>]) -> io::Result<()> {
    exchange(socket, kind, flags | libc::NLM_F_ACK, parts).map(drop)
}

/// Requests a list, and returns the bodies of its entries.
pub fn dump(socket: impl Read + Write, kind: u16, parts: &[Vec<u8>]) -> io::Result<Vec<Vec<u8>>> {
    exchange(socket, kind, libc::NLM_F_DUMP, parts)
}

/// Waits for a datagram, and returns the type and the body of each message in it.
pub fn receive(mut socket: impl Read, buffer: &mut Vec<u8>) -> io::Result<Vec<(u16, &[u8])>> {
    buffer.resize(MAX_DATAGRAM_BYTES, 0);
    let length = loop {
        match socket.read(buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => break result?,
        }
    };
    let mut rest = &buffer[..length];
    let next_message = || {
        let &[a, b, c, d, e, f] = rest.first_chunk()?;
        let length = u32::from_ne_bytes([a, b, c, d]) as usize;
        Some((u16::from_ne_bytes([e, f]), take_value(&mut rest, HEADER_BYTES, length)?))
    };
    Ok(std::iter::from_fn(next_message).collect())
}

/// `struct nlattr` with its value and its padding.
pub fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = (ATTRIBUTE_HEADER_BYTES + value.len()) as u16;
    let mut bytes = [&length.to_ne_bytes(), &kind.to_ne_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(ALIGNMENT), 0);
    bytes
}

/// The type and the value of each attribute.
pub fn attributes(mut rest: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let &[a, b, c, d] = rest.first_chunk()?;
        let length = usize::from(u16::from_ne_bytes([a, b]));
        Some((u16::from_ne_bytes([c, d]), take_value(&mut rest, ATTRIBUTE_HEADER_BYTES, length)?))
    })
}

/// `struct ifinfomsg`, which sets these flags of an interface and leaves the others as they are.
pub fn link_header(family: i32, interface: u32, flags: i32) -> Vec<u8> {
    [[family as u8, 0, 0, 0], interface.to_ne_bytes(), flags.to_ne_bytes(), flags.to_ne_bytes()].concat()
}

/// The body of `RTM_NEWADDR`: `struct ifaddrmsg` and the address.
pub fn interface_address(interface: u32, ip: Ipv4Addr, prefix: u8) -> Vec<u8> {
    let header = [[libc::AF_INET as u8, prefix, 0, libc::RT_SCOPE_UNIVERSE], interface.to_ne_bytes()];
    [header.concat(), attribute(libc::IFA_LOCAL, &ip.octets())].concat()
}

/// The fields of `struct rtmsg` that we set.
pub struct RouteHeader {
    /// `AF_INET` or `AF_INET6`.
    pub family: i32,
    /// The number of bits of the destination that must match.
    pub destination_prefix: u8,
    /// One of `RT_TABLE_*`.
    pub table: u8,
    /// One of `RTPROT_*`.
    pub protocol: u8,
    /// One of `RT_SCOPE_*`.
    pub scope: u8,
    /// One of `RTN_*`.
    pub kind: u8,
}

impl RouteHeader {
    /// The header without a source prefix, a type of service or flags.
    pub fn to_bytes(&self) -> Vec<u8> {
        let destination = [self.family as u8, self.destination_prefix, 0, 0];
        [destination, [self.table, self.protocol, self.scope, self.kind], [0; 4]].concat()
    }
}

fn exchange(mut socket: impl Read + Write, kind: u16, flags: i32, parts: &[Vec<u8>]) -> io::Result<Vec<Vec<u8>>> {
    let body = parts.concat();
    let length = (HEADER_BYTES + body.len()) as u32;
    let flags = (flags | libc::NLM_F_REQUEST) as u16;
    let sequence_and_port = [0; 8];
    let header = [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &flags.to_ne_bytes(), &sequence_and_port].concat();
    socket.write_all(&[header, body].concat())?;
    let mut entries = Vec::new();
    let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
    loop {
        for (kind, body) in receive(&mut socket, &mut buffer)? {
            // The last message starts with a negative error number, or 0.
            match (i32::from(kind), body.first_chunk().map_or(0, |bytes| i32::from_ne_bytes(*bytes))) {
                (libc::NLMSG_ERROR | libc::NLMSG_DONE, 0..) => return Ok(entries),
                (libc::NLMSG_ERROR | libc::NLMSG_DONE, error) => return Err(io::Error::from_raw_os_error(-error)),
                _ => entries.push(body.to_vec()),
            }
        }
    }
}

/// Takes a record of this length and its padding, and returns what follows its header.
fn take_value<'b>(rest: &mut &'b [u8], header: usize, length: usize) -> Option<&'b [u8]> {
    let value = rest.get(header..length)?;
    *rest = rest.get(length.next_multiple_of(ALIGNMENT)..).unwrap_or_default();
    Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(kind: i32, body: &[u8]) -> Vec<u8> {
        let length = (HEADER_BYTES + body.len()) as u32;
        [&length.to_ne_bytes()[..], &(kind as u16).to_ne_bytes(), &[0; 10], body].concat()
    }

    /// Stands in for the kernel, and answers any request with one datagram.
    struct FixedReply(Vec<u8>);

    impl Read for FixedReply {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.0.as_slice().read(buffer)
        }
    }

    impl Write for FixedReply {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn attributes_are_padded_and_read_without_their_padding() {
        let bytes = [attribute(1, b"veth0"), attribute(2, b"")].concat();
        assert_eq!(bytes.len(), 16);
        assert_eq!(Vec::from_iter(attributes(&bytes)), [(1, &b"veth0"[..]), (2, b"")]);
    }

    #[test]
    fn a_dump_returns_the_entries_before_its_end() {
        let reply = [message(20, b"abcd"), message(20, b"efgh"), message(libc::NLMSG_DONE, &[0; 4])].concat();
        assert_eq!(dump(FixedReply(reply), 20, &[]).unwrap(), [b"abcd", b"efgh"]);
    }

    #[test]
    fn a_refused_request_returns_the_error_of_the_kernel() {
        let reply = message(libc::NLMSG_ERROR, &(-libc::EPERM).to_ne_bytes());
        let error = request(FixedReply(reply), libc::RTM_NEWLINK, 0, &[]).unwrap_err();
        assert_eq!(error.raw_os_error(), Some(libc::EPERM));
    }
}
