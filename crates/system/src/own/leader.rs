//! `system.leader`: how to find out which node of the user's own system is the leader.

use std::net::SocketAddr;
use std::time::Duration;

use plan::Table;

use super::http_probe;
use crate::contract::Observed;
use crate::http_match::ResponseMatch;
use crate::question::Question;

/// Sent to, or run for, each node in turn.
pub(super) enum LeaderProbe {
    /// The node leads if its response matches.
    Http { method: String, path: String, leads: ResponseMatch },
    /// The node leads if the command exits with 0.
    Command(String),
}

impl LeaderProbe {
    /// Reads `leader` and `leader_when`; `fill` puts `{bin}` into a command.
    pub(super) fn from_plan(system: &Table<'_>, fill: impl Fn(String) -> String) -> Option<LeaderProbe> {
        let probe: Option<String> = system.unexpanded().get("leader");
        let leads = system.table("leader_when").map(|table| ResponseMatch::from_plan(&table));
        if let Some((method, path)) = probe.as_deref().and_then(|probe| http_probe(probe, system)) {
            return Some(LeaderProbe::Http { method, path, leads: leads.unwrap_or_default() });
        }
        if leads.is_some() {
            let help = "add `leader = \"GET /status\"`; a command answers with its exit code";
            system.error("leader_when", "`leader_when` needs a `leader` that is an HTTP request", help);
        }
        probe.map(fill).map(LeaderProbe::Command)
    }

    /// The request to one node, if the probe is one; `fill` puts the node's values into the path.
    pub(super) fn request(&self, address: SocketAddr, fill: impl Fn(&str) -> String) -> Option<Question<Observed>> {
        let LeaderProbe::Http { method, path, leads } = self else { return None };
        let leads = leads.clone();
        Some(Question::http(address, method, &fill(path), b"", Duration::from_secs(1), move |response| {
            let is_success = leads.names_status() || (200..300).contains(&response.status);
            Ok(Observed { leads: is_success && leads.matches(&response), ..Observed::default() })
        }))
    }
}
