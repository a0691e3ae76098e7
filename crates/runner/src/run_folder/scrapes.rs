//! `node-metrics.jsonl`: what was read from the nodes' own metrics. A [`ScrapesHeader`] is followed by
//! one [`ScrapeRecord`] a line.

use serde::{Deserialize, Serialize};

pub(crate) const FILE: &str = "node-metrics.jsonl";
pub(crate) const FORMAT: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ScrapesHeader {
    pub format: u32,
    /// The selectors, as the plan has them.
    pub series: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ScrapeRecord {
    /// When the request was sent.
    pub at_ns: u64,
    pub node: String,
    pub outcome: ScrapeOutcome,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ScrapeOutcome {
    /// One for each series of the header.
    Values(Vec<ScrapedValue>),
    Error(String),
    /// A fault has killed or paused the node.
    Down,
    /// A scrape could have met a fault.
    Skipped,
}

/// What a node's metrics have for one selector: the sum of the series that match.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ScrapedValue {
    /// A finite value that is drawn as it is.
    Gauge(f64),
    /// A finite value that is drawn as a rate.
    Counter(f64),
    /// There is no value. The text is a hint, such as a similar name, or empty.
    Missing(String),
}
