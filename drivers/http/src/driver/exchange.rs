//! How a system that the plan describes is asked over HTTP, whatever is asked.

use base::{NodeId, Time};
use history::{Answer, Completion, Datum, Function, Invocation, Request};

use crate::http::Response;
use crate::http_client::Exchange;
use crate::http_template::TemplateExchange;
use crate::steps::{self, StepExchange};

/// Asks steps of scenarios as they say, and all other operations by the templates of the plan.
pub(super) struct OwnExchange {
    pub templates: TemplateExchange,
    pub steps: StepExchange,
}

impl OwnExchange {
    fn of(&self, function: Function) -> &dyn Exchange {
        if steps::is_step(function) { &self.steps } else { &self.templates }
    }

    fn of_mut(&mut self, function: Function) -> &mut dyn Exchange {
        if steps::is_step(function) { &mut self.steps } else { &mut self.templates }
    }
}

impl Exchange for OwnExchange {
    fn put_request(&mut self, node: NodeId, request: &Request, buffer: &mut Vec<u8>) {
        self.of_mut(request.function).put_request(node, request, buffer);
    }

    fn put_invocation(&mut self, node: NodeId, asked: &Invocation, buffer: &mut Vec<u8>) {
        self.of_mut(asked.request.function).put_invocation(node, asked, buffer);
    }

    fn completion(&self, request: &Request, response: &Response) -> Completion {
        self.of(request.function).completion(request, response)
    }

    fn is_head(&self, request: &Request) -> bool {
        self.of(request.function).is_head(request)
    }

    fn serves(&self, asked: &Invocation) -> bool {
        self.of(asked.request.function).serves(asked)
    }

    fn has_value(&self, function: Function) -> bool {
        self.of(function).has_value(function)
    }

    fn moved(&self, asked: &Invocation, response: &Response) -> Option<NodeId> {
        self.of(asked.request.function).moved(asked, response)
    }

    fn begin(&mut self, asked: &Invocation) {
        self.of_mut(asked.request.function).begin(asked);
    }

    fn set_time(&mut self, now: Time) {
        self.steps.set_time(now);
    }

    fn next_node(&self, asked: &Invocation) -> Option<NodeId> {
        self.of(asked.request.function).next_node(asked)
    }

    fn body_limit(&self, asked: &Invocation) -> Option<usize> {
        self.of(asked.request.function).body_limit(asked)
    }

    fn heed(&mut self, asked: &Invocation, response: &[u8]) {
        self.of_mut(asked.request.function).heed(asked, response);
    }

    fn answer(&mut self, asked: &Invocation, before: &mut Vec<Datum>, response: &Response) -> Option<Answer> {
        self.of_mut(asked.request.function).answer(asked, before, response)
    }
}
