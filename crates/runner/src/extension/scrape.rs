//! How an extension has the nodes' own metrics read. It describes the requests, the fault scheduler
//! decides when they may be sent, and the backend sends them.

use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use sut::{Probe, Servers};

use crate::run_folder::scrapes::ScrapedValue;

/// A request whose answer is one value for each series.
pub type ScrapeProbe = Probe<Vec<ScrapedValue>>;

/// The answer to a [`ScrapeProbe`], or why there is none.
pub type ScrapeResult = Result<Vec<ScrapedValue>, String>;

/// What to read from the nodes. A run does so if the settings of an extension are an
/// `Arc<dyn ScrapePlan>`.
pub trait ScrapePlan: Send + Sync {
    /// The names of the series.
    fn series(&self) -> Vec<String>;

    /// The time between two scrapes of a node.
    fn interval(&self) -> Duration;

    /// The request for a node; `None` if that is not to be read. Hints about missing series are
    /// wanted only now and then.
    fn probe(&self, node: NodeId, servers: &Servers<'_>, wants_hints: bool) -> Option<ScrapeProbe>;
}

pub(crate) type SharedScrapePlan = Arc<dyn ScrapePlan>;

/// A [`Cluster`](crate::Cluster) that sends scrapes from the clients' network without blocking.
pub trait ScrapeSender {
    /// The addresses of the nodes.
    fn servers(&self) -> Servers<'_>;

    /// Starts a scrape of a node that has none pending.
    fn begin_scrape(&mut self, node: NodeId, probe: ScrapeProbe);

    /// Takes the result of a node's scrape; `None` while it is pending.
    fn poll_scrape(&mut self, node: NodeId) -> Option<ScrapeResult>;
}
