//! The queries and responses of DNS (RFC 1035).

use std::net::Ipv4Addr;

use base::Rng;

use super::names::NameResolver;

const HEADER_BYTES: usize = 12;
const TYPE_A: u16 = 1;
const TYPE_PTR: u16 = 12;
const TTL_SECONDS: u32 = 600;
const MAX_RESPONSE_BYTES: usize = 512;
const ADDRESS_RECORD_BYTES: usize = 16;

const MAX_LABEL_BYTES: usize = 63;
const CLASS_IN: u16 = 1;
/// Marks a name as the offset of an earlier one.
const NAME_POINTER: u16 = 0xc000;

const FLAG_RESPONSE: u16 = 0x8000;
const FLAG_RECURSION_DESIRED: u16 = 0x0100;
const FLAG_RECURSION_AVAILABLE: u16 = 0x0080;
const CODE_NO_SUCH_NAME: u16 = 3;

/// A query, with only its first question (RFC 1035 §4.1).
pub(crate) struct DnsQuery<'a> {
    pub id: u16,
    flags: u16,
    pub name: String,
    pub kind: u16,
    /// The name, type and class as they were sent.
    question: &'a [u8],
}

impl DnsQuery<'_> {
    pub fn parse(message: &[u8]) -> Option<DnsQuery<'_>> {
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
    pub fn look_up(&self, resolver: &NameResolver<'_>, rng: &mut Rng) -> Option<Vec<Vec<u8>>> {
        if self.kind == TYPE_PTR {
            let name = resolver.name(reversed_address(&self.name)?)?;
            return Some(vec![encode_name(&name)?]);
        }
        let mut addresses = resolver.addresses(&self.name);
        if addresses.is_empty() {
            return None;
        }
        if self.kind != TYPE_A {
            return Some(Vec::new());
        }
        // Clients that take the first address spread over the replicas.
        rng.shuffle(&mut addresses);
        let room = MAX_RESPONSE_BYTES.saturating_sub(HEADER_BYTES + self.question.len());
        addresses.truncate(room / ADDRESS_RECORD_BYTES);
        Some(addresses.iter().map(|address| address.octets().into()).collect())
    }

    pub fn response(&self, records: Option<Vec<Vec<u8>>>) -> Vec<u8> {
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

pub(crate) fn message_id(mut message: &[u8]) -> Option<u16> {
    take_word(&mut message)
}

/// Replaces the id of a message that has one.
pub(crate) fn with_id(message: &[u8], id: u16) -> Vec<u8> {
    [&id.to_be_bytes()[..], &message[size_of::<u16>()..]].concat()
}

fn reversed_address(name: &str) -> Option<Ipv4Addr> {
    let reversed: Ipv4Addr = name.strip_suffix(".in-addr.arpa")?.parse().ok()?;
    Some(Ipv4Addr::from_bits(reversed.to_bits().swap_bytes()))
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

fn encode_name(name: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    for label in name.split('.') {
        if !(1..=MAX_LABEL_BYTES).contains(&label.len()) {
            return None;
        }
        bytes.push(label.len() as u8);
        bytes.extend(label.bytes());
    }
    bytes.push(0);
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::NodeIndex;
    use crate::network::topology::{Peers, Topology};

    fn query(name: &str, kind: u16) -> Vec<u8> {
        let mut message = b"id\x01\0\0\x01\0\0\0\0\0\0".to_vec();
        message.extend(encode_name(name).unwrap());
        put_words(&mut message, &[kind, CLASS_IN]);
        message
    }

    /// `db` runs, and `cache` does not.
    fn answer(name: &str, kind: u16) -> Vec<u8> {
        let names = Peers::from([("db".into(), vec![NodeIndex(1)]), ("cache".into(), vec![NodeIndex(2)])]);
        let mut topology = Topology::new(3);
        topology.peers.insert(NodeIndex(0), names);
        let resolver = NameResolver { topology: &topology, node: NodeIndex(0), is_visible: &|it| it == NodeIndex(1) };
        let message = query(name, kind);
        let query = DnsQuery::parse(&message).unwrap();
        query.response(query.look_up(&resolver, &mut base::Seed(1).rng()))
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
