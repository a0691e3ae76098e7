//! Routes each operation of the HTTP driver to the right [`Exchange`]: scenario steps carry their
//! own request, and all other operations use the templates of the plan.

use base::{NodeId, Time};
use history::{Answer, Completion, Datum, Function, Invocation, Request};

use super::headers::CommonHeaders;
use crate::http::events::{EventRules, Events};
use crate::http::http_client::Exchange;
use crate::http::http_template::TemplateExchange;
use crate::http::http1::Response;
use crate::http::steps::{self, StepExchange};

/// Delegates to `steps` or `templates`, by the function of the operation.
pub(super) struct RoutingExchange {
    pub templates: TemplateExchange,
    pub steps: StepExchange,
    pub headers: CommonHeaders,
    pub nodes: usize,
    /// How many responses it has quoted.
    pub quoted: usize,
}

/// Quoting costs time, so each client stops after this many responses.
const MAX_QUOTES: usize = 20_000;

impl RoutingExchange {
    fn for_function(&self, function: Function) -> &dyn Exchange {
        if steps::is_step(function) { &self.steps } else { &self.templates }
    }

    fn for_function_mut(&mut self, function: Function) -> &mut dyn Exchange {
        if steps::is_step(function) { &mut self.steps } else { &mut self.templates }
    }
}

impl Exchange for RoutingExchange {
    fn put_request(&mut self, node: NodeId, request: &Request, buffer: &mut Vec<u8>) {
        self.put_invocation(node, &(*request).into(), buffer);
    }

    fn put_invocation(&mut self, node: NodeId, invocation: &Invocation, buffer: &mut Vec<u8>) {
        let start = buffer.len();
        self.for_function_mut(invocation.request.function).put_invocation(node, invocation, buffer);
        self.headers.apply(buffer, start);
        if node.index() < self.nodes {
            self.headers.sign_for_s3(buffer, start);
        }
    }

    fn completion(&self, request: &Request, response: &Response) -> Completion {
        self.for_function(request.function).completion(request, response)
    }

    fn is_head(&self, request: &Request) -> bool {
        self.for_function(request.function).is_head(request)
    }

    fn serves(&self, invocation: &Invocation) -> bool {
        self.for_function(invocation.request.function).serves(invocation)
    }

    fn has_value(&self, function: Function) -> bool {
        self.for_function(function).has_value(function)
    }

    fn moved(&self, invocation: &Invocation, response: &Response) -> Option<NodeId> {
        self.for_function(invocation.request.function).moved(invocation, response)
    }

    fn begin(&mut self, invocation: &Invocation) {
        self.for_function_mut(invocation.request.function).begin(invocation);
    }

    fn extra_endpoints(&self) -> usize {
        self.steps.extra_endpoints()
    }

    fn first_node(&self, invocation: &Invocation, node: NodeId) -> Result<NodeId, String> {
        self.for_function(invocation.request.function).first_node(invocation, node)
    }

    fn set_time(&mut self, now: Time) {
        self.headers.now = now;
        self.steps.set_time(now);
    }

    fn next_node(&self, invocation: &Invocation) -> Option<NodeId> {
        self.for_function(invocation.request.function).next_node(invocation)
    }

    fn body_limit(&self, invocation: &Invocation) -> Option<usize> {
        self.for_function(invocation.request.function).body_limit(invocation)
    }

    fn event_rules(&self, invocation: &Invocation) -> Option<EventRules> {
        self.for_function(invocation.request.function).event_rules(invocation)
    }

    fn heed_events(&mut self, invocation: &Invocation, events: Events) {
        self.steps.heed_events(invocation, events);
    }

    fn take_redirect_incident(&mut self) -> Option<(history::Incident, String)> {
        self.steps.take_redirect_incident()
    }

    /// The history has the responses of steps, with their own secrets redacted.
    fn quote(&mut self, invocation: &Invocation, response: &Response) -> Option<String> {
        if self.quoted == MAX_QUOTES || response.body.is_empty() || steps::is_step(invocation.request.function) {
            return None;
        }
        self.quoted += 1;
        Some(format!("status {} `{}`", response.status, response.excerpt()))
    }

    fn heed(&mut self, invocation: &Invocation, response: &[u8]) {
        self.for_function_mut(invocation.request.function).heed(invocation, response);
    }

    fn answer(&mut self, invocation: &Invocation, before: &mut Vec<Datum>, response: &Response) -> Option<Answer> {
        self.for_function_mut(invocation.request.function).answer(invocation, before, response)
    }
}
