//! Sends the scrapes of the nodes' metrics through the virtual network.

use base::NodeId;
use runner::{ScrapeProbe, ScrapeResult, ScrapeSender};
use sut::Servers;

use super::VirtualCluster;
use crate::probes::PendingProbe;

impl ScrapeSender for VirtualCluster<'_> {
    fn servers(&self) -> Servers<'_> {
        self.system.servers(self.site)
    }

    fn begin_scrape(&mut self, node: NodeId, probe: ScrapeProbe) {
        self.scrapes.insert(node, PendingProbe::new(probe, &self.shared));
    }

    fn poll_scrape(&mut self, node: NodeId) -> Option<ScrapeResult> {
        let result = self.scrapes.get_mut(&node)?.poll()?.map_err(|error| error.to_string());
        self.scrapes.remove(&node);
        Some(result)
    }
}
