//! Carries UDP datagrams between nodes, subject to the rules of their links.

use std::net::{Ipv4Addr, SocketAddrV4};

use rustix::net::{self, SendFlags, SocketType, sockopt};

use super::kernel;
use super::network::Datagram;
use super::sockets::{bind, local_address, node_at, read_address, socket};
use super::world::World;
use crate::address;

impl World {
    /// A datagram to another node: we carry it. True if it was answered.
    pub(crate) fn post(&mut self, thread: usize, fd: i32, address_at: (u64, u64), parts: &[(u64, u64)]) -> bool {
        let (tid, process, from) = self.who(thread);
        let Some(there) = read_address(tid, address_at.0, address_at.1) else { return false };
        let Some(to) = node_at(*there.ip(), self.nodes.len()).filter(|to| *to != from) else { return false };
        let length: u64 = parts.iter().map(|(_, length)| length).sum();
        let Some(socket) = kernel::grab(process, fd).filter(|_| length <= 65_507) else { return false };
        if sockopt::socket_type(&socket) != Ok(SocketType::DGRAM) {
            return false;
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
        self.answer(thread, length as i64);
        true
    }

    /// A datagram arrives.
    pub(super) fn drop_off(&mut self, datagram: &Datagram) {
        let (from, to) = (datagram.from, datagram.to);
        if !self.arrives(from, to) {
            self.link(from, to).counts.lost += 1;
            return;
        }
        self.link(from, to).counts.passed += 1;
        self.nodes[to].active += 1;
        let sent = self.enter(to).and_then(|()| {
            let socket = socket(SocketType::DGRAM)?;
            net::bind(&socket, &datagram.me)?;
            Ok(net::sendto(&socket, &datagram.bytes, SendFlags::DONTWAIT, &datagram.there)?)
        });
        self.traffic.moved += sent.unwrap_or(0) as u64;
    }
}
