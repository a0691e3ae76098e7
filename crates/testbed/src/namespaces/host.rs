//! The addresses in a run's network.

use std::net::Ipv4Addr;

use base::NodeId;

/// A namespace on the bridge, by the last byte of its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Host(pub u8);

/// A sender and a receiver.
pub type LinkId = (Host, Host);

pub type Mac = [u8; 6];

impl Host {
    /// Probes and admin operations, and the load unless it has a region.
    pub const CLIENTS: Host = Host(100);
    /// The load, if it has a region. Probes must not time out because of that latency.
    pub const DISTANT_CLIENTS: Host = Host(101);
    /// Where the default route of all other hosts leads.
    pub const GATEWAY: Host = Host(102);
    /// Node addresses must stay below the clients'.
    pub const MAX_NODES: usize = 99;

    /// The host on which a node runs.
    pub fn of_node(node: NodeId) -> Host {
        Host(node.0 as u8 + 1)
    }

    /// `None` for the clients.
    pub fn node(self) -> Option<NodeId> {
        (1..Host::CLIENTS.0).contains(&self.0).then(|| NodeId(u16::from(self.0) - 1))
    }

    /// Its address in the run's network.
    pub fn ip(self) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, 0, self.0)
    }

    /// The address of its interface. The bridge delivers frames for it.
    pub fn mac(self) -> Mac {
        [2, 0, 10, 77, 0, self.0]
    }

    /// An address that the bridge does not know, so frames for it go to the switch.
    pub fn switched_mac(self) -> Mac {
        [2, 1, 10, 77, 0, self.0]
    }
}
