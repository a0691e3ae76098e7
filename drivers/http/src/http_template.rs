//! A client for any system that speaks HTTP, described in the plan: one template for each function.
//!
//! ```toml
//! [client.get]
//! request = "GET /kv/{key}"
//! missing = [404]                 # the key holds nothing
//!
//! [client.cas]
//! request = "POST /kv/{key}/cas"
//! body = '{"from": "{expected}", "to": "{value}"}'
//! fail = [409]                    # it found another value
//!
//! [client.dequeue]
//! request = "DELETE /queues/{key}/first"
//! json = "/value"                 # where in the answer the value stands
//! ```
//!
//! A status in `ok` (by default 200, 201 and 204) means that it happened, one in `fail` that it
//! certainly did not. Every other status of a mutation is `info`: a 500 may come after the write. A
//! read has no effect, so there it is `fail`. So it is with an answer that is not what the function
//! answers: it is never taken for another value. Rules in `classify` decide by the body instead.
//!
//! - [`Call`]: one template.
//! - `answers`: what each function answers, and how servers write it.
//! - `examples`: how each function may be asked, for messages.

mod answers;
mod call;
mod examples;

use std::collections::BTreeMap;

use base::NodeId;
use history::{Answer, Completion, Datum, ErrorKind, Function, Invocation, NIL, Outcome, Request};
use plan::Table;

use crate::http::{self, Response};
use crate::http_client::{Exchange, unknown};
use crate::parts::Parts;
use crate::steps::{is_step, redirect};
use crate::template::Place;

pub use answers::history_value;
pub use call::Call;
use call::Class;
pub(crate) use examples::examples;

/// The templates of the functions that the plan describes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Templates {
    calls: BTreeMap<Function, Call>,
}

impl Templates {
    /// Reads `[client.get]`, `[client.enqueue]` and so on.
    pub fn from_plan(client: &Table<'_>) -> Templates {
        let call = |function: &Function| {
            let table = Templates::table(client, *function)?;
            let call = Call::from_plan(&table)?;
            if *function == Function::Read && call.method == "HEAD" {
                table.error("request", "answers to `HEAD` have no body, so no value can be read", "ask with `GET`");
            }
            Some((*function, call))
        };
        let described = Function::ALL.iter().filter(|function| !is_step(**function));
        Templates { calls: described.filter_map(call).collect() }
    }

    /// The section of a function. Those of registers have two names.
    fn table<'d>(client: &Table<'d>, function: Function) -> Option<Table<'d>> {
        let (short, name) = (Templates::name(function), function.name());
        let table = client.table(short);
        let other = client.table(name).filter(|_| short != name);
        if let (Some(_), Some(other)) = (&table, &other) {
            other.give_up();
            client.error(name, format!("`{short}` and `{name}` are the same function"), format!("leave out `{name}`"));
        }
        table.or(other)
    }

    /// The template of a function.
    pub fn call(&self, function: Function) -> Option<&Call> {
        self.calls.get(&function)
    }

    /// The plan's name of a function's template: `get`, `put`, `cas`, `enqueue`.
    pub fn name(function: Function) -> &'static str {
        match function {
            Function::Read => "get",
            Function::Write => "put",
            other => other.name(),
        }
    }

    /// The template that asks a function: a queue that cannot be drained is dequeued until it is
    /// empty.
    fn asks(&self, function: Function) -> Option<&Call> {
        let instead = (function == Function::Drain).then_some(Function::Dequeue);
        self.call(function).or_else(|| self.call(instead?))
    }

    /// The functions that can be asked.
    pub(crate) fn functions(&self) -> Vec<Function> {
        Function::ALL.iter().copied().filter(|function| self.asks(*function).is_some()).collect()
    }

    /// Tells the section `[client]` what would make a right system look wrong when these functions
    /// of an object are asked: templates that are missing, and places that the system has to be
    /// told. `one_key`: all operations are of the same one.
    pub(crate) fn check(&self, client: &Table<'_>, object: &str, functions: &[Function], one_key: bool) {
        for function in functions.iter().copied() {
            match (Templates::table(client, function), self.call(function)) {
                (Some(table), Some(call)) => call.check_told(&table, object, function, one_key),
                // What is wrong with it has been told.
                (Some(_), None) => {}
                // Queues are drained by `dequeue`, and that is told of once.
                _ if function == Function::Drain => {}
                (None, _) => {
                    let example = examples::example(object, function);
                    let name = example.split(' ').next().unwrap_or_default();
                    let message = format!("the workload asks for `{name}`, which `[client]` does not describe");
                    client.error(name, message, format!("add it, like `{example}`"));
                }
            }
        }
    }
}

/// Fills templates and reads answers.
pub struct TemplateExchange {
    templates: Templates,
    hosts: Vec<String>,
    prefix: String,
    /// Who asks.
    process: u32,
    /// What it was answered when it last acquired a lock.
    token: Datum,
    /// How many answers it has had: logs are polled in turn.
    turn: usize,
    filled: Filled,
    /// Where the last answer sent the client, if it did.
    location: Option<String>,
}

/// The texts of a request; reused, so that the next one allocates little.
#[derive(Default)]
struct Filled {
    path: String,
    headers: String,
    body: String,
}

impl TemplateExchange {
    /// A client of the nodes at `hosts` (`host:port`); `prefix` goes before every key.
    pub fn new(templates: Templates, hosts: Vec<String>, prefix: String) -> Self {
        let (filled, location) = (Filled::default(), None);
        TemplateExchange { templates, hosts, prefix, process: 0, token: Datum::Nil, turn: 0, filled, location }
    }

    /// The same for this process.
    pub fn of_process(self, process: u32) -> Self {
        TemplateExchange { process, ..self }
    }

    /// What came of an operation on an object that is no register.
    fn answer_of_object(&self, call: &Call, asked: &Invocation, response: &Response) -> Answer {
        let found = match call.classify(asked.request.function, response) {
            Class::Ok if answers::has_value(asked.request.function) => call.find(response),
            Class::Ok | Class::Missing => Ok(Datum::Nil),
            Class::Fail(error) => return Completion::fail(error).into(),
            Class::Unknown(error) => {
                let body = not_ok(call, asked.request.function.name(), response);
                return Answer { completion: unknown(&asked.request, error), body: Datum::from(&*body) };
            }
        };
        let parts = self.parts(asked);
        // Who names one log is answered for one log.
        let one_log = call.names(Place::Key) || call.names(Place::Offset);
        match found.and_then(|found| answers::answer(&parts, one_log, &found)) {
            Ok(value) => Answer::ok(value),
            Err(reason) => {
                let name = asked.request.function.name();
                let body = format!("`client.{name}`: {reason}{}", call.hint(response));
                Answer { completion: unknown(&asked.request, ErrorKind::Malformed), body: Datum::from(&*body) }
            }
        }
    }

    /// Why an operation on a register did not end as the plan expects, where the kind of error says
    /// too little.
    fn reason(&self, request: &Request, response: &Response, error: ErrorKind) -> Datum {
        let Some(call) = self.templates.call(request.function) else { return Datum::Nil };
        let name = Templates::name(request.function);
        let text = match error {
            ErrorKind::Malformed => {
                let wrong = |found| format!("expected a whole number, not {}", answers::told(&found));
                format!("`client.{name}`: {}{}", call.find(response).map_or_else(|why| why, wrong), call.hint(response))
            }
            ErrorKind::Other if !call.fail.contains(&response.status) => not_ok(call, name, response),
            _ => return Datum::Nil,
        };
        Datum::from(&*text)
    }

    fn parts<'a>(&'a self, asked: &'a Invocation) -> Parts<'a> {
        let (process, token, turn) = (self.process, self.token.clone(), self.turn);
        Parts { process, token, turn, ..Parts::of(asked, &self.prefix) }
    }
}

fn not_ok(call: &Call, name: &str, response: &Response) -> String {
    let why = if call.ok.contains(&response.status) {
        "and a body that `classify` calls an error"
    } else {
        "which is not in its `ok`"
    };
    format!("`client.{name}` was answered with status {}, {why}", response.status)
}

impl Exchange for TemplateExchange {
    fn put_request(&mut self, node: NodeId, request: &Request, buffer: &mut Vec<u8>) {
        self.put_invocation(node, &(*request).into(), buffer);
    }

    fn put_invocation(&mut self, node: NodeId, asked: &Invocation, buffer: &mut Vec<u8>) {
        // The plan's reader has made sure that every function of the workload has a template.
        let Some(call) = self.templates.asks(asked.request.function) else { return };
        let Filled { mut path, mut headers, mut body } = std::mem::take(&mut self.filled);
        let parts = self.parts(asked);
        call.path.fill(&parts, &mut path);
        call.headers.fill(&parts, &mut headers);
        call.body.fill(&parts, &mut body);
        if call.announces_json && !asked.is_plain() && body.starts_with(['{', '[']) {
            headers.push_str("Content-Type: application/json\r\n");
        }
        let host = call.host.as_ref().unwrap_or(&self.hosts[node.index()]);
        http::put_request(buffer, &call.method, &path, host, &headers, body.as_bytes());
        self.filled = Filled { path, headers, body };
    }

    fn serves(&self, asked: &Invocation) -> bool {
        self.templates.asks(asked.request.function).is_some()
    }

    fn is_head(&self, request: &Request) -> bool {
        self.templates.asks(request.function).is_some_and(|call| call.method == "HEAD")
    }

    fn has_value(&self, function: Function) -> bool {
        answers::has_value(function)
    }

    fn heed(&mut self, _asked: &Invocation, answer: &[u8]) {
        self.location = redirect::location(answer);
    }

    /// Followers often send clients to the leader. `301` and `302` may turn a `POST` into a `GET`,
    /// so only reads follow them.
    fn moved(&self, asked: &Invocation, response: &Response) -> Option<NodeId> {
        let follows = match response.status {
            307 | 308 => true,
            301 | 302 => !asked.request.function.is_mutation(),
            _ => false,
        };
        let call = self.templates.asks(asked.request.function).filter(|_| follows)?;
        let is_meant = [&call.ok, &call.fail, &call.missing].iter().any(|known| known.contains(&response.status));
        redirect::node(self.location.as_deref().filter(|_| !is_meant)?, &self.filled.path, &self.hosts)
    }

    fn completion(&self, request: &Request, response: &Response) -> Completion {
        let Some(call) = self.templates.call(request.function) else { return Completion::fail(ErrorKind::Other) };
        match call.classify(request.function, response) {
            Class::Ok if request.function == Function::Read => {
                call.number(response).map_or_else(|| unknown(request, ErrorKind::Malformed), Completion::ok)
            }
            Class::Ok | Class::Missing => Completion::ok(NIL),
            Class::Fail(error) => Completion::fail(error),
            Class::Unknown(error) => unknown(request, error),
        }
    }

    fn answer(&mut self, asked: &Invocation, before: &mut Vec<Datum>, response: &Response) -> Option<Answer> {
        if self.moved(asked, response).is_some() {
            // A redirect to another node that the client may not follow.
            return Some(unknown(&asked.request, ErrorKind::NoLeader).into());
        }
        if asked.is_plain() {
            let completion = self.completion(&asked.request, response);
            let body = match completion.outcome {
                Outcome::Ok => Datum::Nil,
                _ => self.reason(&asked.request, response, completion.error),
            };
            return Some(Answer { completion, body });
        }
        let function = asked.request.function;
        let Some(call) = self.templates.asks(function) else { return Some(Completion::fail(ErrorKind::Other).into()) };
        if function == Function::Drain && self.templates.call(function).is_none() {
            let dequeue = Invocation::new(asked.object, Function::Dequeue, asked.request.key, Datum::Nil);
            let answer = self.answer_of_object(call, &dequeue, response);
            return match answer.value() {
                _ if !answer.is_ok() => Some(answer),
                Datum::Nil => Some(Answer::ok(Datum::list(before.drain(..)))),
                value => {
                    before.push(value);
                    None
                }
            };
        }
        let answer = self.answer_of_object(call, asked, response);
        self.turn += 1;
        if function == Function::Acquire && answer.is_ok() {
            self.token = answer.value();
        }
        Some(answer)
    }
}

#[cfg(test)]
mod tests;
