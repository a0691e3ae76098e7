//! Reads `system.leader`, the probe that finds out which node of a user-defined system leads.

use std::net::SocketAddr;
use std::time::Duration;

use http_driver::ResponseMatch;
use plan::Table;
use plan::escape::Escape;
use sut::{NodeStatus, Probe};

/// Sent to, or run for, each node in turn.
pub(crate) enum LeaderCheck {
    /// The node leads if its response matches.
    Http { method: String, path: String, leads: ResponseMatch },
    /// The node leads if the command exits with 0.
    Command(String),
}

impl LeaderCheck {
    /// Reads `leader` and `leader_when`; `fill` puts `{bin}` into a command.
    pub(crate) fn from_plan(system: &Table<'_>, fill: impl Fn(String) -> String) -> Option<LeaderCheck> {
        let probe: Option<String> = system.unexpanded().get("leader");
        let leads = system.table("leader_when").map(|table| ResponseMatch::from_plan(&table));
        if let Some((method, path)) = probe.as_deref().and_then(|probe| http_probe(probe, system)) {
            return Some(LeaderCheck::Http { method, path, leads: leads.unwrap_or_default() });
        }
        if leads.is_some() {
            let help = "add `leader = \"GET /status\"`; a command answers with its exit code";
            system.error("leader_when", "`leader_when` needs a `leader` that is an HTTP request", help);
        }
        probe.map(fill).map(LeaderCheck::Command)
    }

    /// The request to one node, if the probe is one; `fill` puts the node's values into the path.
    pub(crate) fn request(&self, address: SocketAddr, fill: impl Fn(&str) -> String) -> Option<Probe<NodeStatus>> {
        let LeaderCheck::Http { method, path, leads } = self else { return None };
        let leads = leads.clone();
        Some(http_driver::probe::request(address, method, &fill(path), b"", Duration::from_secs(1), move |response| {
            let is_success = leads.names_status() || (200..300).contains(&response.status);
            Ok(NodeStatus { leads: is_success && leads.matches(&response), ..NodeStatus::default() })
        }))
    }
}

/// The method and path of `GET /health`; `None` for a shell command.
pub(crate) fn http_probe(text: &str, system: &Table<'_>) -> Option<(String, String)> {
    let (method, path) = text.split_once(' ')?;
    (matches!(method, "GET" | "HEAD" | "POST") && path.starts_with('/'))
        .then(|| (method.into(), system.expand(path, Escape::Url)))
}
