//! The name server of a container's node, at Docker's address, and the peers that it may reach.
//!
//! It is a real UDP socket in the node's namespace, so any resolver works. As under Docker, a name
//! has the addresses of those of its containers that run.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, UdpSocket};

use log::debug;

use super::address::node_ip;
use crate::ids::NodeIndex;
use crate::process::Processes;
use crate::scheduler::Activity;

const ADDRESS: (Ipv4Addr, u16) = (Ipv4Addr::new(127, 0, 0, 11), 53);
const HEADER_BYTES: usize = 12;
const TYPE_A: u16 = 1;
const TYPE_PTR: u16 = 12;
const TTL_SECONDS: u32 = 600;
/// More would not fit into 512 bytes with the longest name.
const MAX_RECORDS: usize = 14;

const MAX_LABEL_BYTES: usize = 63;
const CLASS_IN: u16 = 1;
/// Marks a name as the offset of an earlier one.
const NAME_POINTER: u16 = 0xc000;

const FLAG_RESPONSE: u16 = 0x8000;
const FLAG_RECURSION_DESIRED: u16 = 0x0100;
const FLAG_RECURSION_AVAILABLE: u16 = 0x0080;
const CODE_NO_SUCH_NAME: u16 = 3;

/// The nodes of each name, which is in lower case.
type Names = BTreeMap<String, Vec<NodeIndex>>;

pub(crate) struct NameServer {
    node: NodeIndex,
    socket: UdpSocket,
    names: Names,
    /// A program has sent a datagram since the socket was last read.
    pub may_have_query: bool,
}

/// A query, with only its first question (RFC 1035 §4.1).
struct DnsQuery<'a> {
    id: u16,
    flags: u16,
    name: String,
    kind: u16,
    /// The name, type and class as they were sent.
    question: &'a [u8],
}

impl NameServer {
    /// This thread must be in the node's namespace.
    pub fn bind(node: NodeIndex, names: Names) -> io::Result<NameServer> {
        let socket = UdpSocket::bind(ADDRESS)?;
        socket.set_nonblocking(true)?;
        Ok(NameServer { node, socket, names, may_have_query: false })
    }

    pub fn knows(&self, node: NodeIndex) -> bool {
        self.names.values().any(|nodes| nodes.contains(&node))
    }

    pub fn answer_queries(&mut self, processes: &Processes, activity: &mut Activity) {
        if !std::mem::take(&mut self.may_have_query) {
            return;
        }
        let mut buffer = [0; 1500];
        while let Ok((length, sender)) = self.socket.recv_from(&mut buffer) {
            let Some(query) = DnsQuery::parse(&buffer[..length]) else { continue };
            let records = query.look_up(&self.names, |peer| processes.runs_container(peer));
            // Any other name is the program's data, and may hold a secret.
            let name = if self.names.contains_key(&query.name) { &query.name } else { "another name" };
            debug!("{} looks up {name}, type {}: {} records", self.node, query.kind, records.iter().flatten().count());
            let _ = self.socket.send_to(&query.response(records), sender);
            activity.note(self.node);
        }
    }
}

impl DnsQuery<'_> {
    fn parse(message: &[u8]) -> Option<DnsQuery<'_>> {
        let (mut header, body) = message.split_at_checked(HEADER_BYTES)?;
        let id = take_word(&mut header)?;
        let flags = take_word(&mut header)?;
        let mut rest = body;
        let name = take_name(&mut rest)?;
        let kind = take_word(&mut rest)?;
        let _class = take_word(&mut rest)?;
        Some(DnsQuery { id, flags, name, kind, question: &body[..body.len() - rest.len()] })
    }

    /// The data of each record; `None` if the name does not exist.
    fn look_up(&self, names: &Names, is_running: impl Fn(NodeIndex) -> bool) -> Option<Vec<Vec<u8>>> {
        let is_only_this_node = |nodes: &[NodeIndex]| matches!(nodes, [node] if reverse_name(*node) == self.name);
        if self.kind == TYPE_PTR
            && let Some((name, _)) = names.iter().rfind(|(_, nodes)| is_only_this_node(nodes))
        {
            return Some(vec![encode_name(name)]);
        }
        let running: Vec<NodeIndex> = names.get(&self.name)?.iter().copied().filter(|node| is_running(*node)).collect();
        if running.is_empty() {
            return None;
        }
        if self.kind != TYPE_A {
            return Some(Vec::new());
        }
        Some(running.into_iter().take(MAX_RECORDS).map(|node| node_ip(node).octets().into()).collect())
    }

    fn response(&self, records: Option<Vec<Vec<u8>>>) -> Vec<u8> {
        let code = if records.is_some() { 0 } else { CODE_NO_SUCH_NAME };
        let flags = FLAG_RESPONSE | (self.flags & FLAG_RECURSION_DESIRED) | FLAG_RECURSION_AVAILABLE | code;
        let records = records.unwrap_or_default();
        let mut response = Vec::new();
        put_words(&mut response, &[self.id, flags]);
        // The numbers of questions, answers, authorities and additional records.
        put_words(&mut response, &[1, records.len() as u16, 0, 0]);
        response.extend(self.question);
        for data in records {
            put_words(&mut response, &[NAME_POINTER | HEADER_BYTES as u16, self.kind, CLASS_IN]);
            response.extend(TTL_SECONDS.to_be_bytes());
            put_words(&mut response, &[data.len() as u16]);
            response.extend(data);
        }
        response
    }
}

fn reverse_name(node: NodeIndex) -> String {
    let [a, b, c, d] = node_ip(node).octets();
    format!("{d}.{c}.{b}.{a}.in-addr.arpa")
}

fn take_word(bytes: &mut &[u8]) -> Option<u16> {
    let (word, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(u16::from_be_bytes(*word))
}

fn take_name(bytes: &mut &[u8]) -> Option<String> {
    let mut labels = Vec::new();
    loop {
        let label = match usize::from(*bytes.split_off_first()?) {
            0 => return Some(labels.join(".")),
            length @ ..=MAX_LABEL_BYTES => bytes.split_off(..length)?,
            _ => return None,
        };
        labels.push(String::from_utf8_lossy(label).to_lowercase());
    }
}

fn put_words(message: &mut Vec<u8>, words: &[u16]) {
    message.extend(words.iter().flat_map(|word| word.to_be_bytes()));
}

fn encode_name(name: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    for label in name.split('.') {
        bytes.push(label.len() as u8);
        bytes.extend(label.bytes());
    }
    bytes.push(0);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(name: &str, kind: u16) -> Vec<u8> {
        let mut message = b"id\x01\0\0\x01\0\0\0\0\0\0".to_vec();
        message.extend(encode_name(name));
        put_words(&mut message, &[kind, CLASS_IN]);
        message
    }

    /// `db` runs, and `cache` does not.
    fn answer(name: &str, kind: u16) -> Vec<u8> {
        let names = Names::from([("db".into(), vec![NodeIndex(1)]), ("cache".into(), vec![NodeIndex(2)])]);
        let message = query(name, kind);
        let query = DnsQuery::parse(&message).unwrap();
        query.response(query.look_up(&names, |node| node == NodeIndex(1)))
    }

    #[test]
    fn a_name_in_any_case_has_the_address_of_its_container() {
        let header = b"id\x81\x80\0\x01\0\x01\0\0\0\0".as_slice();
        let question = b"\x02DB\0\0\x01\0\x01";
        let record = b"\xc0\x0c\0\x01\0\x01\0\0\x02\x58\0\x04\x0a\0\0\x02";
        assert_eq!(answer("DB", TYPE_A), [header, question, record].concat());
    }

    #[test]
    fn a_stopped_container_has_no_name_and_a_running_one_no_ipv6_address() {
        const TYPE_AAAA: u16 = 28;
        assert!(answer("cache", TYPE_A).starts_with(b"id\x81\x83\0\x01\0\0"));
        assert!(answer("db", TYPE_AAAA).starts_with(b"id\x81\x80\0\x01\0\0"));
    }

    #[test]
    fn an_address_leads_back_to_its_name() {
        assert!(answer("2.0.0.10.in-addr.arpa", TYPE_PTR).ends_with(b"\x02db\0"));
    }

    #[test]
    fn a_truncated_query_is_ignored() {
        let message = query("db", TYPE_A);
        assert!((0..message.len()).all(|length| DnsQuery::parse(&message[..length]).is_none()));
    }
}
