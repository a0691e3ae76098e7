//! The name server of a container's node, at Docker's address.
//!
//! It is a real UDP socket in the node's namespace, so any resolver works. It forwards the queries
//! for unknown names if another node is the container's name server.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, UdpSocket};

use log::debug;
use rustix::net::sockopt;

use super::dns_message::{DnsQuery, message_id, with_id};
use super::endpoints::Addresses;
use super::names::NameResolver;
use super::{Network, NetworkEnv};
use crate::ids::NodeIndex;

const ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);
pub(crate) const DNS_PORT: u16 = 53;
/// Forwarded queries come from this port, which no protocol has.
const FORWARDING_PORT: u16 = 4;
const MAX_MESSAGE_BYTES: usize = 4096;

pub(crate) struct NameServer {
    socket: UdpSocket,
    /// Receives the responses to forwarded queries.
    forwarding_socket: UdpSocket,
    /// The sender and the original id of each forwarded query, by its new id.
    forwarded: BTreeMap<u16, (SocketAddr, u16)>,
    last_id: u16,
    /// A program has sent a datagram since the socket was last read.
    pub may_have_query: bool,
}

impl Network {
    pub(super) fn answer_queries(&mut self, env: &mut NetworkEnv, node: NodeIndex) {
        while let Some((message, sender)) = self.hosts[node].name_server.as_mut().and_then(NameServer::next_query) {
            let Some(query) = DnsQuery::parse(&message) else { continue };
            if let Some(answer) = self.lookups.apply_fault(node) {
                debug!("a query of {node} meets the fault `{answer}`");
                if let Some(response) = answer.response(&message) {
                    self.respond(env, node, &response, sender);
                }
                continue;
            }
            let is_visible = |peer| env.processes.runs_container(peer);
            let resolver = NameResolver { topology: &self.topology, node, is_visible: &is_visible };
            let records = query.look_up(&resolver, env.rng);
            self.lookups.record(&resolver, &query.name);
            // Any other name is the program's data, and may hold a secret.
            let name = if records.is_some() { query.name.as_str() } else { "an unknown name" };
            debug!("{node} looks up {name}, type {}: {} records", query.kind, records.iter().flatten().count());
            let upstream = if records.is_none() { self.upstream_server(node) } else { None };
            if records.is_none() && upstream.is_none() {
                self.note_failed_lookup(node, &query.name);
            }
            let server = self.hosts[node].name_server.as_mut().expect("it has received the query");
            if let Some(upstream) = upstream {
                let id = server.note_forwarded(sender, query.id);
                self.send_udp(env, upstream, &with_id(&message, id));
            } else {
                self.respond(env, node, &query.response(records), sender);
            }
        }
    }

    fn respond(&self, env: &mut NetworkEnv, node: NodeIndex, response: &[u8], receiver: SocketAddr) {
        if let Some(server) = &self.hosts[node].name_server {
            let _ = server.socket.send_to(response, receiver);
            env.activity.note(node);
        }
    }

    fn upstream_server(&self, node: NodeIndex) -> Option<Addresses> {
        let local = SocketAddr::from((Ipv4Addr::UNSPECIFIED, FORWARDING_PORT));
        let mut servers = self.topology.nodes[node].name_servers.iter();
        servers.find_map(|ip| self.addresses_to_peer(node, local, SocketAddrV4::new(*ip, DNS_PORT)))
    }
}

impl NameServer {
    /// This thread must be in the node's namespace.
    pub fn bind() -> io::Result<NameServer> {
        let socket = UdpSocket::bind((ADDRESS, DNS_PORT))?;
        let forwarding_socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, FORWARDING_PORT))?;
        // The container may be a name server too.
        sockopt::set_socket_reuseaddr(&socket, true)?;
        socket.set_nonblocking(true)?;
        forwarding_socket.set_nonblocking(true)?;
        Ok(NameServer { socket, forwarding_socket, forwarded: BTreeMap::new(), last_id: 0, may_have_query: false })
    }

    /// Call when a datagram has arrived at the node.
    pub fn relay_responses(&mut self) {
        while !self.forwarded.is_empty()
            && let Some((response, _)) = receive(&self.forwarding_socket)
        {
            if let Some((sender, id)) = message_id(&response).and_then(|id| self.forwarded.remove(&id)) {
                let _ = self.socket.send_to(&with_id(&response, id), sender);
            }
        }
    }

    fn next_query(&mut self) -> Option<(Vec<u8>, SocketAddr)> {
        if !self.may_have_query {
            return None;
        }
        let query = receive(&self.socket);
        self.may_have_query = query.is_some();
        query
    }

    /// Returns a new id for the query, because two programs may have chosen the same.
    fn note_forwarded(&mut self, sender: SocketAddr, id: u16) -> u16 {
        self.last_id = self.last_id.wrapping_add(1);
        self.forwarded.insert(self.last_id, (sender, id));
        self.last_id
    }
}

fn receive(socket: &UdpSocket) -> Option<(Vec<u8>, SocketAddr)> {
    let mut buffer = [0; MAX_MESSAGE_BYTES];
    let (length, sender) = socket.recv_from(&mut buffer).ok()?;
    Some((buffer[..length].to_vec(), sender))
}
