//! Limits the CPU time and the memory of nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use base::NodeId;

use super::Nodes;
use crate::control_groups::{Controller, NodeLimit, PressureCounters};

impl Nodes {
    /// Gives each of these nodes a control group of its own, before it starts. Returns the reason
    /// for each controller that they cannot have.
    pub fn create_control_groups(
        &mut self,
        nodes: &[NodeId],
        controllers: &BTreeSet<Controller>,
    ) -> BTreeMap<Controller, String> {
        self.groups.create(&self.tag, nodes, controllers)
    }

    /// Limits a node for a fault, and describes the limit.
    ///
    /// # Errors
    /// If the limit cannot be set.
    pub fn begin_limit(&mut self, fault: u32, node: NodeId, limit: NodeLimit) -> io::Result<String> {
        if limit.controller() == Controller::Memory && !self.is_running(node) {
            return Err(io::Error::other("it is not running"));
        }
        let group = self.groups.get(node, limit.controller());
        let group = group.ok_or_else(|| io::Error::other("it has no control group of its own"))?;
        self.limits.begin(fault, node, group, limit)
    }

    /// Ends that, and returns what the kernel has counted meanwhile.
    ///
    /// # Errors
    /// If the limit cannot be restored.
    pub fn end_limit(&mut self, fault: u32, node: NodeId) -> io::Result<PressureCounters> {
        self.limits.end(fault, node)
    }
}
