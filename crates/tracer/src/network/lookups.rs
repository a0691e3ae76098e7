//! Which nodes have looked each other up, and the faults of their lookups. Both outlast a node's
//! name server, which is replaced with its addresses.

use std::collections::{BTreeMap, BTreeSet};

use fault::DnsAnswer;

use super::names::NameResolver;
use crate::ids::NodeIndex;

#[derive(Default)]
pub(crate) struct Lookups {
    /// The node that has sent a query, and the node that it has found.
    pub found: BTreeSet<(NodeIndex, NodeIndex)>,
    /// By node and id.
    faults: BTreeMap<(NodeIndex, u32), LookupFault>,
}

struct LookupFault {
    answer: DnsAnswer,
    queries: u64,
}

impl Lookups {
    pub fn begin_fault(&mut self, fault: u32, node: NodeIndex, answer: DnsAnswer) {
        self.faults.insert((node, fault), LookupFault { answer, queries: 0 });
    }

    /// Returns how many queries it has hit.
    pub fn end_fault(&mut self, fault: u32, node: NodeIndex) -> u64 {
        self.faults.remove(&(node, fault)).map_or(0, |fault| fault.queries)
    }

    /// Counts a query for the node's fault with the highest id, and returns the answer of that fault.
    pub(super) fn apply_fault(&mut self, node: NodeIndex) -> Option<DnsAnswer> {
        let (_, fault) = self.faults.range_mut((node, 0)..=(node, u32::MAX)).next_back()?;
        fault.queries += 1;
        Some(fault.answer)
    }

    pub(super) fn record(&mut self, resolver: &NameResolver<'_>, name: &str) {
        let peers = resolver.addresses(name).into_iter().filter_map(|ip| resolver.topology.node_with(ip));
        self.found.extend(peers.map(|peer| (resolver.node, peer)));
    }
}
