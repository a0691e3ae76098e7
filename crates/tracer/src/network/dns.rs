//! The name server of a container's node, at Docker's address, and the peers that it may reach.
//!
//! It is a real UDP socket in the node's namespace, so any resolver works. As under Docker, a name
//! has the addresses of those of its containers that run.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, UdpSocket};

use crate::address;
use crate::world::World;

const ADDRESS: (Ipv4Addr, u16) = (Ipv4Addr::new(127, 0, 0, 11), 53);
const HEADER_BYTES: usize = 12;
const TYPE_A: u16 = 1;
const TYPE_PTR: u16 = 12;
const TTL_SECONDS: u32 = 600;
/// More would not fit into 512 bytes with the longest name.
const MAX_RECORDS: usize = 14;

pub(super) struct NameServer {
    socket: UdpSocket,
    /// The nodes of each name, which is in lower case.
    names: BTreeMap<String, Vec<usize>>,
    /// A program has sent a datagram since the socket was last read.
    pub may_have_query: bool,
}

impl NameServer {
    pub fn knows(&self, node: usize) -> bool {
        self.names.values().any(|nodes| nodes.contains(&node))
    }
}

impl World {
    /// Gives a node a name server with these names. It reaches only their nodes, and the clients.
    ///
    /// # Errors
    /// If the socket cannot be made.
    pub fn set_peers(&mut self, node: usize, names: BTreeMap<String, Vec<usize>>) -> io::Result<()> {
        self.network.hosts[node].namespace.enter()?;
        let socket = UdpSocket::bind(ADDRESS)?;
        socket.set_nonblocking(true)?;
        self.network.hosts[node].name_server = Some(NameServer { socket, names, may_have_query: false });
        Ok(())
    }

    pub(super) fn answer_queries(&mut self) {
        for (node, host) in self.network.hosts.iter_mut().enumerate() {
            let Some(server) = host.name_server.as_mut().filter(|server| server.may_have_query) else { continue };
            server.may_have_query = false;
            let is_running = |peer: &&usize| {
                self.processes
                    .programs()
                    .iter()
                    .rev()
                    .any(|it| it.node == **peer && it.container.is_some() && it.exit.is_none())
            };
            let mut query = [0; 1500];
            while let Ok((length, sender)) = server.socket.recv_from(&mut query) {
                let Some((name, kind, end)) = parse_query(&query[..length]) else { continue };
                let ip = |peer: &usize| address(*peer, 0).ip().octets();
                let reversed = |peer: &usize| {
                    ip(peer).iter().rev().map(|byte| format!("{byte}.")).collect::<String>() + "in-addr.arpa"
                };
                let peers = Vec::from_iter(server.names.get(&name).into_iter().flatten().filter(is_running));
                let mut own_names =
                    server.names.iter().filter(|(_, nodes)| matches!(&nodes[..], [peer] if reversed(peer) == name));
                let records = match own_names.next_back() {
                    Some((own_name, _)) if kind == TYPE_PTR => Some(vec![encode_name(own_name)]),
                    _ if peers.is_empty() => None,
                    _ => Some(
                        peers
                            .into_iter()
                            .filter(|_| kind == TYPE_A)
                            .take(MAX_RECORDS)
                            .map(|peer| ip(peer).into())
                            .collect(),
                    ),
                };
                let _ = server.socket.send_to(&response(&query[..end], kind, records), sender);
                self.scheduler.activity.note(node);
            }
        }
    }
}

/// The name and the type of the first question, and where it ends (RFC 1035 §4.1).
fn parse_query(query: &[u8]) -> Option<(String, u16, usize)> {
    let (mut labels, mut at) = (Vec::new(), 12);
    while let length @ 1.. = usize::from(*query.get(at).filter(|length| **length < 64)?) {
        labels.push(String::from_utf8_lossy(query.get(at + 1..at + 1 + length)?).to_lowercase());
        at += 1 + length;
    }
    let &[high, low, _, _] = query.get(at + 1..)?.first_chunk()?;
    Some((labels.join("."), u16::from_be_bytes([high, low]), at + 5))
}

fn encode_name(name: &str) -> Vec<u8> {
    name.split('.').chain([""]).flat_map(|label| [label.len() as u8].into_iter().chain(label.bytes())).collect()
}

/// The response to a query that ends with its question. `None` stands for a name that does not exist.
fn response(query: &[u8], kind: u16, records: Option<Vec<Vec<u8>>>) -> Vec<u8> {
    let (code, records) = records.map_or((3, Vec::new()), |records| (0, records));
    let header = [query[0], query[1], 0x80 | query[2] & 1, 0x80 | code, 0, 1, 0, records.len() as u8, 0, 0, 0, 0];
    let mut response = [&header, &query[HEADER_BYTES..]].concat();
    for data in records {
        // The name is a pointer to that of the question, and the class is `IN`.
        response.extend([0xc000 | HEADER_BYTES as u16, kind, 1].map(u16::to_be_bytes).as_flattened());
        response.extend([&TTL_SECONDS.to_be_bytes()[..], &(data.len() as u16).to_be_bytes(), &data].concat());
    }
    response
}
