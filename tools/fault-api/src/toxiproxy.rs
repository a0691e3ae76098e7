//! The HTTP API of Toxiproxy 2.12, for its client libraries. A proxy is a link of the run and a toxic
//! is a fault on it, so no traffic passes through here.
//!
//! - `settings`: `[toxiproxy]`, which names the `link` of each proxy.
//! - `routes`: the requests, which change the `proxy` and `toxic` objects. All three are pure.
//! - `faults`: starts and heals faults until they match those objects.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, OnceLock};

use report::{Check, Review, Verdict};
use runner::{Extension, ExtensionSettings, Folder, TestContext, TestServer, TestStart};
use sut::RunError;

use self::faults::ProxyFaults;
use self::link::NodeViews;
use self::proxy::LinkProxy;
use self::routes::{ProxyCall, ProxyError, ProxyResult};
use self::settings::ToxiproxySettings;
use crate::http::{HttpServer, Reply, Request, Response};
use crate::views;

mod faults;
mod link;
mod proxy;
mod routes;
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
            let call =
                ProxyCall { request, nodes: &nodes, allows_any_link: self.allows_any_link, owners: &run.running };
            let answer = call.answer(&mut self.proxies);
            let slot = Arc::new(OnceLock::new());
            self.waiting.push((answer, Arc::clone(&slot)));
            Reply::later(move |_| slot.get().cloned())
        });
    }
}

/// Some clients ignore the status of a response. Their test would pass without its fault.
fn review(_: &ExtensionSettings, folder: &Folder) -> io::Result<Review> {
    let mut review = Review::default();
    if let Some(refusals) = folder.read_json::<Vec<String>>(REFUSALS_FILE) {
        let reason = format!("a test's request was refused: {}", refusals.join("; "));
        review.checks.push(Check { model: "toxiproxy".into(), verdict: Verdict::Unknown, reason, ..Check::default() });
    }
    Ok(review)
}
