//! Reads DNS queries (RFC 1035), and writes the responses of the tracer's name server.

use std::net::Ipv4Addr;

use base::Rng;
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Label, Name, Packet, PacketFlag, Question, RCODE, ResourceRecord, TYPE, header_buffer};

use super::names::NameResolver;

const TTL_SECONDS: u32 = 600;
const MAX_RESPONSE_BYTES: usize = 512;
/// The size of an address record whose name points to the question.
const ADDRESS_RECORD_BYTES: usize = 16;
const MAX_LABEL_BYTES: usize = 63;

/// A query with one question.
pub struct DnsQuery<'a> {
    pub(crate) id: u16,
    /// In lower case.
    pub(crate) name: String,
    /// The type of the records that it asks for.
    pub(crate) kind: u16,
    wants_recursion: bool,
    question: Question<'a>,
}

impl DnsQuery<'_> {
    /// `None` if the message is malformed.
    pub fn parse(message: &[u8]) -> Option<DnsQuery<'_>> {
        let mut packet = Packet::parse(message).ok()?;
        let question = packet.questions.pop()?;
        let labels = Vec::from_iter(question.qname.as_bytes().map(String::from_utf8_lossy));
        Some(DnsQuery {
            id: packet.id(),
            name: labels.join(".").to_lowercase(),
            kind: question.qtype.into(),
            wants_recursion: packet.has_flags(PacketFlag::RECURSION_DESIRED),
            question,
        })
    }

    /// The data of each record; `None` if the name does not exist.
    pub(crate) fn look_up(&self, resolver: &NameResolver<'_>, rng: &mut Rng) -> Option<Vec<RData<'static>>> {
        let kind = TYPE::from(self.kind);
        if kind == TYPE::PTR {
            let name = resolver.name(reversed_address(&self.name)?)?;
            return Some(vec![RData::PTR(domain_name(&name)?.into())]);
        }
        let mut addresses = resolver.addresses(&self.name);
        if addresses.is_empty() {
            return None;
        }
        if kind != TYPE::A {
            return Some(Vec::new());
        }
        // Clients that take the first address spread over the replicas.
        rng.shuffle(&mut addresses);
        let room = MAX_RESPONSE_BYTES.saturating_sub(self.response(None).len());
        addresses.truncate(room / ADDRESS_RECORD_BYTES);
        Some(addresses.into_iter().map(|address| RData::A(address.into())).collect())
    }

    pub(crate) fn response(&self, records: Option<Vec<RData<'static>>>) -> Vec<u8> {
        let mut response = Packet::new_reply(self.id);
        response.set_flags(PacketFlag::RECURSION_AVAILABLE);
        if self.wants_recursion {
            response.set_flags(PacketFlag::RECURSION_DESIRED);
        }
        if records.is_none() {
            *response.rcode_mut() = RCODE::NameError;
        }
        response.questions.push(self.question.clone());
        for data in records.unwrap_or_default() {
            response.answers.push(ResourceRecord::new(self.question.qname.clone(), CLASS::IN, TTL_SECONDS, data));
        }
        response.build_bytes_vec_compressed().expect("the lengths of all labels were checked")
    }
}

pub(crate) fn message_id(message: &[u8]) -> Option<u16> {
    header_buffer::id(message).ok()
}

/// Replaces the id of a message that has one.
pub(crate) fn with_id(message: &[u8], id: u16) -> Vec<u8> {
    [&id.to_be_bytes()[..], &message[size_of::<u16>()..]].concat()
}

fn reversed_address(name: &str) -> Option<Ipv4Addr> {
    let reversed: Ipv4Addr = name.strip_suffix(".in-addr.arpa")?.parse().ok()?;
    Some(Ipv4Addr::from_bits(reversed.to_bits().swap_bytes()))
}

/// Unlike `Name::new`, this accepts any characters, as the names of containers may have them.
fn domain_name(name: &str) -> Option<Name<'static>> {
    let labels = Vec::from_iter(name.split('.').map(|label| Label::new_unchecked(label.as_bytes())));
    let is_valid = labels.iter().all(|label| (1..=MAX_LABEL_BYTES).contains(&label.len()));
    is_valid.then(|| Name::new_with_labels(&labels).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::NodeIndex;
    use crate::network::topology::{Peers, Topology};

    fn query(name: &str, kind: TYPE) -> Vec<u8> {
        let mut query = Packet::new_query(u16::from_be_bytes(*b"id"));
        query.set_flags(PacketFlag::RECURSION_DESIRED);
        query.questions.push(Question::new(domain_name(name).unwrap(), kind.into(), CLASS::IN.into(), false));
        query.build_bytes_vec().unwrap()
    }

    /// `db` runs, and `cache` does not.
    fn answer(name: &str, kind: TYPE) -> Vec<u8> {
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
        assert_eq!(answer("DB", TYPE::A), [header, question, record].concat());
    }

    #[test]
    fn a_stopped_container_has_no_name_and_a_running_one_no_ipv6_address() {
        assert!(answer("cache", TYPE::A).starts_with(b"id\x81\x83\0\x01\0\0"));
        assert!(answer("db", TYPE::AAAA).starts_with(b"id\x81\x80\0\x01\0\0"));
    }

    #[test]
    fn an_address_leads_back_to_its_name() {
        assert!(answer("2.0.0.10.in-addr.arpa", TYPE::PTR).ends_with(b"\x02db\0"));
    }

    #[test]
    fn a_truncated_query_is_ignored() {
        let message = query("db", TYPE::A);
        assert!((0..message.len()).all(|length| DnsQuery::parse(&message[..length]).is_none()));
    }
}
