//! Reports the results of a run by server.

use base::{NodeId, Seed};
use history::OperationSource;
use measure::{Span, StepMetrics};
use report::ServerResults;
use sut::{Launch, Layout, Site, System};

/// The results by server; none if all operations went to one.
pub(super) fn results(system: &System, history: &dyn OperationSource, span: Span) -> Vec<ServerResults> {
    let servers = measure::servers(history.sent(), span);
    if servers.len() < 2 {
        return Vec::new();
    }
    // The addresses of an attached system do not depend on a site.
    let site = Site { layout: Layout::default(), folder: Default::default(), prefix: String::new(), seed: Seed(0) };
    let is_attached = matches!(system.info().launch, Launch::Attached(_));
    let mut hosts = if is_attached { system.deployment.hosts(&site) } else { Vec::new() };
    for (host, path) in hosts.iter_mut().zip(system.deployment.unix_sockets()) {
        path.into_iter().for_each(|path| *host = format!("unix:{}", path.display()));
    }
    let report = |(node, metrics): (NodeId, StepMetrics)| {
        let name = hosts.get(node.index()).map_or_else(|| node.to_string(), |host| format!("{node} {host}"));
        ServerResults::new(name, metrics.outcomes.into(), metrics.unexpected, (&metrics.latency).into())
    };
    servers.into_iter().map(report).collect()
}
