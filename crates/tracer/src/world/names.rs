//! The public methods for faults of names and addresses.

use fault::DnsAnswer;

use super::World;
use crate::ids::NodeIndex;

impl World {
    /// Gives all DNS queries of a node this answer, unless it has a fault with a higher id.
    pub fn begin_dns_fault(&mut self, fault: u32, node: usize, answer: DnsAnswer) {
        self.network.lookups.begin_fault(fault, NodeIndex(node), answer);
    }

    /// Ends that, and returns how many queries it has hit.
    pub fn end_dns_fault(&mut self, fault: u32, node: usize) -> u64 {
        self.network.lookups.end_fault(fault, NodeIndex(node))
    }

    /// Who has looked up a name of whom.
    pub fn lookups(&self) -> Vec<(usize, usize)> {
        self.network.lookups.found.iter().map(|&(from, to)| (from.into(), to.into())).collect()
    }

    /// Lets the clients' node go on using the present addresses of a node, like published ports, when
    /// [`set_networks`](World::set_networks) gives it others in the same subnets.
    pub fn publish_addresses(&mut self, node: usize) {
        self.network.publish_addresses(NodeIndex(node));
    }
}
