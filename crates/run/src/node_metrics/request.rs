//! The HTTP request for a node's metrics, and what is made of its answer.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use drivers::http::http1::{self, Response, ResponseContext};
use runner::{ScrapePlan, ScrapeProbe, ScrapeResult, ScrapedValue};
use sut::{CLIENT_PORT, Probe, Servers};

use crate::node_metrics::exposition::Exposition;
use crate::node_metrics::selector::SeriesSelector;
use crate::node_metrics::settings::MetricsSettings;

const HEADERS: &str = "Accept: text/plain;version=0.0.4\r\nConnection: close\r\n";
const MAX_ANSWER_BYTES: usize = 8 << 20;
const TIMEOUT: Duration = Duration::from_secs(2);

impl ScrapePlan for MetricsSettings {
    fn series(&self) -> Vec<String> {
        self.selectors.iter().map(|selector| selector.text.clone()).collect()
    }

    fn interval(&self) -> Duration {
        self.interval
    }

    fn probe(&self, node: NodeId, servers: &Servers<'_>, wants_hints: bool) -> Option<ScrapeProbe> {
        if !self.nodes.contains(&node) {
            return None;
        }
        let address = match self.port.parse::<u16>() {
            Ok(number) => SocketAddr::new(servers.address(node, CLIENT_PORT)?.ip(), number),
            Err(_) => servers.address(node, &self.port)?,
        };
        let host = match servers.hosts.get(node.index()) {
            Some(host) if self.port == CLIENT_PORT => host.clone(),
            _ => address.to_string(),
        };
        let mut request = Vec::new();
        http1::put_request(&mut request, "GET", &self.path, &host, HEADERS, &[]);
        let selectors = Arc::clone(&self.selectors);
        Some(Probe::new(address, request, TIMEOUT, move |bytes, ended| {
            let response = read_response(bytes, ended).transpose()?;
            Some(response.and_then(|response| values(&response, &selectors, wants_hints)))
        }))
    }
}

/// `None` while more bytes are needed.
pub(crate) fn read_response(bytes: &[u8], ended: bool) -> Result<Option<Response>, String> {
    let response =
        http1::read_final_response(bytes, ResponseContext { head: false, ended })?.map(|(response, _)| response);
    let decompressed = response.as_ref().map_or(0, |response| response.body.len());
    if bytes.len().max(decompressed) > MAX_ANSWER_BYTES {
        return Err(format!("the answer is longer than {} MiB", MAX_ANSWER_BYTES >> 20));
    }
    Ok(response)
}

fn values(response: &Response, selectors: &[SeriesSelector], wants_hints: bool) -> ScrapeResult {
    if response.status != 200 {
        return Err(format!("the answer has the status {}", response.status));
    }
    let text = String::from_utf8_lossy(&response.body);
    let exposition = Exposition::parse(&text).ok_or("the answer is not in Prometheus' text format")?;
    let value = |selector: &SeriesSelector| match exposition.value(selector) {
        Some(value) => value,
        None if wants_hints => ScrapedValue::Missing(exposition.hint(selector)),
        None => ScrapedValue::Missing(String::new()),
    };
    Ok(selectors.iter().map(value).collect())
}
