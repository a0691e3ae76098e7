//! Passes the faults of flows on to the virtual network.

use base::NodeId;
use fault::Flow;
use runner::FlowNetwork;

use super::VirtualCluster;

const NO_NETWORK: &str = "by the wall clock there is no virtual network";

impl FlowNetwork for VirtualCluster<'_> {
    fn port(&self, node: NodeId, name: &str) -> Option<u16> {
        Some(self.site.layout.address(node, name)?.port())
    }

    fn begin_flow(&mut self, fault: u32, flow: &Flow) -> Result<(), String> {
        self.shared.borrow_mut().world.world_mut().ok_or(NO_NETWORK)?.begin_flow(fault, flow.clone());
        Ok(())
    }

    fn end_flow(&mut self, fault: u32, flow: &Flow) -> Result<u64, String> {
        self.shared.borrow_mut().world.world_mut().ok_or(NO_NETWORK)?.try_end_flow(fault, flow.to)
    }
}
