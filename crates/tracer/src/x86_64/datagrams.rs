//! Carries UDP datagrams between nodes, subject to the rules of their links.

use std::net::{Ipv4Addr, SocketAddrV4};

use rustix::net::{self, SendFlags, SocketType, sockopt};

use super::call::{CallResult, Outcome};
use super::kernel;
use super::network::Datagram;
use super::sockets::{bind, local_address, node_at, read_address, socket};
use super::transfer::{Transfer, buffers};
use super::world::World;
use crate::address;

impl World {
    /// A read or write of a socket. The tracer carries datagrams for other nodes.
    pub(super) fn socket_transfer(&mut self, index: usize, transfer: Transfer) -> CallResult {
        let thread = &self.threads[index];
        let [fd, header, _, _, address, length] = thread.arguments();
        let target = match thread.call() {
            libc::SYS_sendto if address != 0 => Some([address, length]),
            libc::SYS_sendmsg => kernel::read_words(thread.tid, header),
            _ => None,
        };
        let sent = target.and_then(|[address, length]| {
            self.post(index, fd as i32, (address, length & 0xffff_ffff), &buffers(&self.threads[index]))
        });
        sent.map_or_else(|| self.stream_transfer(index, transfer), |length| Ok(Outcome::Return(length)))
    }

    fn post(&mut self, thread: usize, fd: i32, address_at: (u64, u64), parts: &[(u64, u64)]) -> Option<i64> {
        let (tid, process, from) = self.ids(thread);
        let there = read_address(tid, address_at.0, address_at.1)?;
        let to = node_at(*there.ip(), self.nodes.len()).filter(|to| *to != from)?;
        let length: u64 = parts.iter().map(|(_, length)| length).sum();
        let socket = self.copy_fd(process, fd).filter(|_| length <= 65_507)?;
        if sockopt::socket_type(&socket) != Ok(SocketType::DGRAM) {
            return None;
        }
        let mut port = local_address(&socket).map_or(0, |me| me.port());
        if port == 0 {
            port = self.port(from);
            let _ = bind(&socket, SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, port));
        }
        let mut bytes = vec![0; length as usize];
        let mut rest = &mut bytes[..];
        for &(at, length) in parts {
            let (part, after) = rest.split_at_mut(length as usize);
            kernel::read(tid, at, part);
            rest = after;
        }
        let (took, late) = self.passage(from, to);
        self.link(from, to).counts.delayed += u64::from(late);
        let datagram = Datagram { at: self.clock.now() + took, from, to, me: address(from, port), there, bytes };
        let place = self.traffic.datagrams.partition_point(|other| other.at <= datagram.at);
        self.traffic.datagrams.insert(place, datagram);
        Some(length as i64)
    }

    /// A datagram arrives.
    pub(super) fn drop_off(&mut self, datagram: &Datagram) {
        let (from, to) = (datagram.from, datagram.to);
        if !self.arrives(from, to) {
            self.link(from, to).counts.lost += 1;
            return;
        }
        self.link(from, to).counts.passed += 1;
        self.nodes[to].activity += 1;
        let sent = self.enter(to).and_then(|()| {
            let socket = socket(SocketType::DGRAM)?;
            net::bind(&socket, &datagram.me)?;
            Ok(net::sendto(&socket, &datagram.bytes, SendFlags::DONTWAIT, &datagram.there)?)
        });
        self.traffic.moved += sent.unwrap_or(0) as u64;
    }
}
