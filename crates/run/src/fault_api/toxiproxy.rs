//! The HTTP API of Toxiproxy 2.12, for its client libraries. A proxy is a link of the run and a toxic
//! is a fault on it, so no traffic passes through here.
//!
//! - `settings`: `[toxiproxy]`, which names the `link` of each proxy.
//! - `routes`: the requests, which change the `proxy` and `toxic` objects. All three are pure.
//! - `separation`: gives each further proxy of a link a port of its own.
//! - `faults`: starts and heals faults until they match those objects.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, OnceLock};

use report::{Check, Review, Verdict};
use runner::record::FaultRecord;
use runner::{Extension, ExtensionSettings, Folder, TestContext, TestServer, TestStart};
use sut::RunError;

use self::faults::ProxyFaults;
use self::link::NodeViews;
use self::proxy::LinkProxy;
use self::routes::{ProxyCall, ProxyError, ProxyResult};
use self::separation::ProxyPorts;
use self::settings::ToxiproxySettings;
use crate::fault_api::http::{HttpServer, Reply, Request, Response};
use crate::fault_api::views;

mod faults;
mod link;
mod proxy;
mod routes;
mod separation;
mod settings;
#[cfg(test)]
mod tests;
mod toxic;

/// In the run folder: why requests could not be carried out.
const REFUSALS_FILE: &str = "toxiproxy.json";
const MAX_REFUSALS: usize = 10;

/// The registry entry of `[toxiproxy]`.
pub const TOXIPROXY: Extension = {
    let mut extension = Extension::new("toxiproxy", |input| Box::new(ToxiproxySettings::from_plan(input)));
    extension.sections = settings::SECTIONS;
    extension.review = Some(review);
    extension.test_server = Some(|input| {
        let settings = input.settings.get::<Option<ToxiproxySettings>>()?.as_ref()?;
        Some(Box::new(ToxiproxyServer::new(settings)))
    });
    extension
};

struct ToxiproxyServer {
    server: HttpServer,
    proxies: Vec<LinkProxy>,
    allows_any_link: bool,
    faults: ProxyFaults,
    /// The answers that wait for the faults, each with the place where its connection looks for it.
    waiting: Vec<(ProxyResult, Arc<OnceLock<Response>>)>,
    refusals: BTreeSet<String>,
}

impl ToxiproxyServer {
    fn new(settings: &ToxiproxySettings) -> ToxiproxyServer {
        ToxiproxyServer {
            server: HttpServer::new(settings.port),
            proxies: settings.links.iter().cloned().map(LinkProxy::from_plan).collect(),
            allows_any_link: settings.allows_any_link,
            faults: ProxyFaults::default(),
            waiting: Vec::new(),
            refusals: BTreeSet::new(),
        }
    }

    /// Releases the waiting answers once the faults match the proxies.
    fn advance(&mut self, run: &mut TestContext<'_>) {
        match self.faults.advance(&mut self.proxies, run) {
            Ok(true) => {}
            Ok(false) => return,
            Err(why) => {
                for (answer, _) in &mut self.waiting {
                    *answer = Err(ProxyError::refused(&why));
                }
            }
        }
        for (answer, slot) in std::mem::take(&mut self.waiting) {
            if let Err(ProxyError { status: 400, message }) = &answer {
                self.record_refusal(message, run);
            }
            slot.get_or_init(|| answer.unwrap_or_else(|error| error.to_response()));
        }
    }

    fn record_refusal(&mut self, why: &str, run: &mut TestContext<'_>) {
        if self.refusals.len() < MAX_REFUSALS
            && self.refusals.insert(why.into())
            && let Err(error) = run.folder.write_json(REFUSALS_FILE, &self.refusals)
        {
            run.notes.push(format!("Toxiproxy's API has refused a request ({why}), and cannot record that: {error}"));
        }
    }
}

impl TestServer for ToxiproxyServer {
    fn command_starts(&mut self, command: &mut TestStart, run: &mut TestContext<'_>) -> Result<(), RunError> {
        let service = command.service.as_deref();
        // The command cannot start either.
        if run.host.network_of(service).is_none() {
            return Ok(());
        }
        // Going on would let the tests drive whatever else has the port.
        let address = self.server.listen(service, run.host).map_err(|why| {
            let hint = "with `toxiproxy.port = 0` it takes a free port, which tests find in `TOXIPROXY_URL`";
            RunError::Unavailable(format!("Toxiproxy's API cannot listen: {why}; {hint}"))
        })?;
        command.env.push(("TOXIPROXY_URL".into(), format!("http://{address}")));
        Ok(())
    }

    fn command_ended(&mut self, number: u64) {
        self.proxies.iter_mut().for_each(|proxy| proxy.release(number));
        self.proxies.retain(|proxy| !proxy.is_gone());
    }

    fn poll(&mut self, run: &mut TestContext<'_>) {
        self.advance(run);
        self.server.poll(run, &mut |request: &Request, run: &mut TestContext<'_>| {
            let nodes = NodeViews {
                of_caller: views::nodes(run.host, request.service.is_some()),
                of_services: views::nodes(run.host, true),
            };
            let open_alias = |node, alias, port| run.host.alias_port(node, alias, port);
            let ports = ProxyPorts { nodes: &nodes, open_alias: &open_alias };
            let call = ProxyCall {
                request,
                nodes: &nodes,
                ports,
                allows_any_link: self.allows_any_link,
                owners: &run.running,
            };
            let answer = call.answer(&mut self.proxies);
            let slot = Arc::new(OnceLock::new());
            self.waiting.push((answer, Arc::clone(&slot)));
            Reply::later(move |_| slot.get().cloned())
        });
    }
}

fn review(_: &ExtensionSettings, folder: &Folder) -> io::Result<Review> {
    let mut review = Review::default();
    if let Some(reason) = refused_request(folder).or_else(|| bypassed_proxy(folder)) {
        review.checks.push(Check { model: "toxiproxy".into(), verdict: Verdict::Unknown, reason, ..Check::default() });
    }
    Ok(review)
}

/// Some clients ignore the status of a response. Their test would pass without its fault.
fn refused_request(folder: &Folder) -> Option<String> {
    let refusals: Vec<String> = folder.read_json(REFUSALS_FILE)?;
    Some(format!("a test's request was refused: {}", refusals.join("; ")))
}

/// So would a test that breaks a proxy with an alias, while the application uses the usual port.
fn bypassed_proxy(folder: &Folder) -> Option<String> {
    let at_aliases: BTreeMap<String, Vec<u32>> = folder.read_json(faults::ALIASES_FILE)?;
    let records: Vec<FaultRecord> = folder.read_lines("faults.jsonl");
    let proven = BTreeSet::from_iter(records.iter().filter(|fault| fault.proven).map(|fault| fault.id));
    let (name, _) = at_aliases.iter().find(|(_, faults)| !faults.iter().any(|id| proven.contains(id)))?;
    Some(format!(
        "no fault of the proxy `{name}` met any traffic: another proxy has its link, so it has only the \
         connections to the `listen` address that the API returns"
    ))
}
