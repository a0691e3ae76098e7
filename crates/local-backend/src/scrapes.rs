//! Sends each scrape of a node's metrics on a thread of its own, because the probe blocks.

use base::NodeId;
use runner::{ScrapeProbe, ScrapeResult, ScrapeSender};
use sut::Servers;

use crate::cluster::LocalCluster;

impl ScrapeSender for LocalCluster<'_> {
    fn servers(&self) -> Servers<'_> {
        self.system.servers(self.deployed.site())
    }

    fn begin_scrape(&mut self, node: NodeId, probe: ScrapeProbe) {
        let clients = self.deployed.clients();
        let send = move || -> ScrapeResult {
            clients.enter().map_err(|error| error.to_string())?;
            probe.send().map_err(|error| error.to_string())
        };
        self.scrapes.insert(node, base::thread::spawn(send));
    }

    fn poll_scrape(&mut self, node: NodeId) -> Option<ScrapeResult> {
        if !self.scrapes.get(&node)?.is_finished() {
            return None;
        }
        Some(self.scrapes.remove(&node)?.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    }
}
