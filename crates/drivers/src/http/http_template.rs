//! Maps operations to HTTP requests by the plan's `[client]`, with one template for each function.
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
//! read has no effect, so there it is `fail`. The same holds for a response of the wrong shape,
//! which is never taken for another value. Rules in `classify` decide by the body instead.
//!
//! - [`RequestTemplate`]: the template of one function.
//! - `versions`: compare-and-set by a version or an ETag.
//! - `elements`: reads the elements of a set one by one.
//! - `examples`: an example template for each function.

mod elements;
mod examples;
mod request;
mod versions;

use std::collections::BTreeMap;

use base::NodeId;
use history::{Answer, Completion, Datum, ErrorKind, Function, Invocation, NIL, Outcome, Request};
use plan::Table;
use proto::client::fail_or_info;
use proto::padding::{self, BadValue, Padding};
use proto::values::{self, OperationFields};

use crate::http::http_client::Exchange;
use crate::http::http1::{self, Response};
use crate::http::protocols::{Protocol, ProtocolSettings, grpc_status_name};
use crate::http::steps::{is_step, redirect};
use crate::http::template::OperationField;

use elements::{ElementHeaders, ElementSettings};
pub(crate) use examples::examples;
pub use request::RequestTemplate;
use request::ResponseClass;
use versions::{AfterRead, CasStep, VersionSettings, VersionedCas};

/// The name of the template that deletes a register.
const DELETE: &str = "delete";

/// The templates of the functions that the plan describes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Templates {
    calls: BTreeMap<Function, RequestTemplate>,
    /// Takes the place of `put` for a write of nil.
    delete: Option<RequestTemplate>,
    versions: Option<VersionSettings>,
    elements: Option<ElementSettings>,
}

impl Templates {
    /// Reads `[client.get]`, `[client.enqueue]` and so on.
    pub fn from_plan(client: &Table<'_>) -> Templates {
        let call = |function: &Function| {
            let table = Templates::table(client, *function)?;
            let call = RequestTemplate::from_plan(&table)?;
            if *function == Function::Read && call.method == "HEAD" {
                table.error("request", "answers to `HEAD` have no body, so no value can be read", "use `GET`");
            }
            Some((*function, call))
        };
        let described = Function::ALL.iter().filter(|function| !is_step(**function));
        let calls: BTreeMap<_, _> = described.filter_map(call).collect();
        let versions =
            VersionSettings::from_plan(client, calls.get(&Function::Cas), calls.contains_key(&Function::Read));
        let delete = client.table(DELETE).and_then(|table| RequestTemplate::from_plan(&table));
        Templates { calls, delete, versions, elements: ElementSettings::from_plan(client) }
    }

    /// The section of a function. Those of registers have two names.
    fn table<'d>(client: &Table<'d>, function: Function) -> Option<Table<'d>> {
        let short = Templates::name(function);
        let name = function.name();
        let table = client.table(short);
        let other = client.table(name).filter(|_| short != name);
        if let (Some(_), Some(other)) = (&table, &other) {
            other.give_up();
            client.error(name, format!("`{short}` and `{name}` are the same function"), format!("leave out `{name}`"));
        }
        table.or(other)
    }

    /// The template of a function.
    pub fn call(&self, function: Function) -> Option<&RequestTemplate> {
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

    /// The template for a function. A queue without `drain` is dequeued until it is empty.
    fn template_for(&self, function: Function) -> Option<&RequestTemplate> {
        let instead = (function == Function::Drain).then_some(Function::Dequeue);
        self.call(function).or_else(|| self.call(instead?))
    }

    fn list(&self) -> Option<&RequestTemplate> {
        self.elements.as_ref()?.list.as_ref()
    }

    pub(crate) fn can_delete(&self) -> bool {
        self.delete.is_some()
    }

    /// Whether `put` sends its value, and nowhere with padding.
    pub(crate) fn never_pads(&self) -> bool {
        let is_bare = |put: &RequestTemplate| put.names(OperationField::Value) && !put.padded_values().any(|it| it);
        self.call(Function::Write).is_some_and(is_bare)
    }

    /// Whether a write of a register has its value anywhere without padding.
    fn may_write_bare_numbers(&self) -> bool {
        let create = self.versions.as_ref().and_then(|versions| versions.create.as_ref());
        let writes = [self.call(Function::Write), self.call(Function::Cas), create];
        writes.into_iter().flatten().flat_map(RequestTemplate::padded_values).any(|is_padded| !is_padded)
    }

    /// Whether a template is a gRPC call.
    pub(crate) fn has_grpc(&self) -> bool {
        self.calls.values().chain(&self.delete).any(|call| call.protocol() == Protocol::Grpc)
    }

    /// Reports the gRPC methods that the plan's `.proto` file lacks.
    pub(crate) fn check_grpc_methods(&self, client: &Table<'_>, settings: &ProtocolSettings) {
        let calls = self.calls.iter().map(|(function, call)| (Some(*function), call));
        let delete = self.delete.iter().map(|call| (None, call));
        for (function, call) in calls.chain(delete).filter(|(_, call)| call.protocol() == Protocol::Grpc) {
            let table = function.map_or_else(|| client.table(DELETE), |function| Templates::table(client, function));
            let checked =
                settings.schema.as_ref().zip(call.path.constant()).map(|(it, path)| it.check(&path, None, false));
            if let (Some(Err(reason)), Some(table)) = (checked, table) {
                table.error("request", reason, "write it like `GRPC package.Service/Method`");
            }
        }
    }

    /// The functions that have a template.
    pub(crate) fn functions(&self) -> Vec<Function> {
        Function::ALL.iter().copied().filter(|function| self.template_for(*function).is_some()).collect()
    }

    /// Reports what would make a correct system look wrong under these functions: missing templates
    /// and missing placeholders. `one_key`: the workload uses only one key.
    pub(crate) fn check(&self, client: &Table<'_>, object: &str, functions: &[Function], one_key: bool) {
        if !one_key && self.delete.as_ref().is_some_and(|delete| !delete.names(OperationField::Key)) {
            client.error(DELETE, "`client.delete` names no `{key}`", "write `{key}` where the key belongs");
        }
        for function in functions.iter().copied() {
            match (Templates::table(client, function), self.call(function)) {
                (Some(table), Some(call)) => call.check_placeholders(&table, object, function, one_key),
                // The template is invalid, which was already reported.
                (Some(_), None) => {}
                // Queues are drained by `dequeue`, whose absence is reported once.
                _ if function == Function::Drain => {}
                (None, _) => {
                    let example = examples::example(object, function);
                    let name = example.split(' ').next().unwrap_or_default();
                    let message = format!("the workload invokes `{name}`, which `[client]` does not describe");
                    client.error(name, message, format!("add it, like `{example}`"));
                }
            }
        }
    }
}

/// Renders the templates, and interprets the responses.
pub struct TemplateExchange {
    templates: Templates,
    hosts: Vec<String>,
    prefix: String,
    /// The client process, for `{process}`.
    process: u32,
    /// The fencing token from its last acquire.
    token: Datum,
    /// The number of responses so far; selects the next log to poll.
    turn: usize,
    rendered: RenderedRequest,
    /// The `Location` of the last response, if it was a redirect.
    location: Option<String>,
    /// The version in the headers of the last response.
    version: Option<String>,
    cas: VersionedCas,
    element_headers: ElementHeaders,
    /// The result of a read, while `client.list` is searched for a duplicate.
    found_element: Option<Answer>,
    /// Whether the last request deletes a register.
    is_deleting: bool,
    padding: Padding,
}

/// The texts of a request; reused, so that the next one allocates little.
#[derive(Default)]
struct RenderedRequest {
    path: String,
    headers: String,
    body: String,
}

impl TemplateExchange {
    /// A client of the nodes at `hosts` (`host:port`); `prefix` goes before every key.
    pub fn new(templates: Templates, hosts: Vec<String>, prefix: String) -> Self {
        let rendered = RenderedRequest::default();
        let location = None;
        let version = None;
        let cas = VersionedCas::default();
        TemplateExchange {
            templates,
            hosts,
            prefix,
            process: 0,
            token: Datum::Nil,
            turn: 0,
            rendered,
            location,
            version,
            cas,
            element_headers: ElementHeaders::default(),
            found_element: None,
            is_deleting: false,
            padding: Padding::default(),
        }
    }

    /// Sets the process, for `{process}`.
    pub fn of_process(self, process: u32) -> Self {
        TemplateExchange { process, ..self }
    }

    /// Sets how values are padded and verified.
    pub(crate) fn with_padding(self, mut padding: Padding) -> Self {
        padding.allows_bare_numbers = self.templates.may_write_bare_numbers();
        TemplateExchange { padding, ..self }
    }

    /// The template of the next request for a function.
    fn next_call(&self, function: Function) -> Option<&RequestTemplate> {
        match self.cas.step {
            _ if self.is_deleting => self.templates.delete.as_ref(),
            _ if self.found_element.is_some() => self.templates.list(),
            CasStep::Read => self.templates.call(Function::Read),
            CasStep::Create => self.templates.versions.as_ref()?.create.as_ref(),
            _ => self.templates.template_for(function),
        }
    }

    /// The result of an operation on a register; `None` if a compare-and-set needs another request.
    fn answer_of_register(&mut self, request: &Request, response: &Response) -> Option<Answer> {
        let sent = if self.cas.step == CasStep::Read { Request::read(request.key) } else { *request };
        let completion = self.completion(&sent, response);
        if completion.outcome != Outcome::Ok {
            let body = self.reason(&sent, response, completion.error);
            return (completion.error != ErrorKind::Precondition || !self.cas.after_refusal())
                .then_some(Answer { completion, body });
        }
        let Some(settings) = self.templates.versions.as_ref().filter(|_| sent.function == Function::Read) else {
            return Some(completion.into());
        };
        match self.version.take().or_else(|| settings.in_body(response)) {
            _ if completion.result == NIL => {}
            Some(version) => self.cas.remember(request.key, completion.result, version),
            None => {
                let body = Datum::from("`client.version`: the answer to `get` has no version there");
                return Some(Answer { completion: Completion::fail(ErrorKind::Malformed), body });
            }
        }
        match (sent != *request).then(|| self.cas.after_read(request, completion.result, settings)) {
            None => Some(completion.into()),
            Some(AfterRead::Write) => None,
            Some(AfterRead::PreconditionFailed) => Some(Completion::fail(ErrorKind::Precondition).into()),
            Some(AfterRead::GiveUp) => Some(Completion::fail(ErrorKind::Other).into()),
        }
    }

    /// The result of an operation on an object that is not a register.
    fn answer_of_object(&self, call: &RequestTemplate, invocation: &Invocation, response: &Response) -> Answer {
        let result = match call.classify(invocation.request.function, response) {
            ResponseClass::Ok => self.result_in(call, invocation, response),
            ResponseClass::Missing => self.history_form(call, invocation, &Datum::Nil),
            ResponseClass::Fail(error) => return Completion::fail(error).into(),
            ResponseClass::Unknown(error) => {
                let body = not_ok(call, invocation.request.function.name(), response);
                return Answer { completion: fail_or_info(&invocation.request, error), body };
            }
        };
        match result {
            Ok(value) => Answer::ok(value),
            Err(_) if padding::is_binary(&response.body) => {
                let name = invocation.request.function.name();
                let body = format!("`client.{name}`: the answer is no text: {}", padding::show(&response.body));
                Answer {
                    completion: fail_or_info(&invocation.request, ErrorKind::ForeignValue),
                    body: Datum::from(&*body),
                }
            }
            Err(reason) => {
                let name = invocation.request.function.name();
                let hint = if self.templates.elements.is_some() { "" } else { call.hint(response) };
                let body = format!("`client.{name}`: {reason}{hint}");
                Answer {
                    completion: fail_or_info(&invocation.request, ErrorKind::Malformed),
                    body: Datum::from(&*body),
                }
            }
        }
    }

    /// The result in a successful response.
    fn result_in(&self, call: &RequestTemplate, invocation: &Invocation, response: &Response) -> Result<Datum, String> {
        match (&self.templates.elements, invocation.request.function) {
            (Some(elements), Function::Add) => elements.added(invocation, &self.element_headers, response),
            (Some(elements), _) => elements.found(call, &self.parts(invocation), &self.element_headers, response),
            (None, function) if values::has_value(function) => {
                self.history_form(call, invocation, &call.find(response)?)
            }
            (None, _) => self.history_form(call, invocation, &Datum::Nil),
        }
    }

    fn history_form(&self, call: &RequestTemplate, invocation: &Invocation, found: &Datum) -> Result<Datum, String> {
        // A request that names one log gets the records of one log.
        let one_log = call.names(OperationField::Key) || call.names(OperationField::Offset);
        values::answer(&self.parts(invocation), one_log, found)
    }

    /// Explains an unexpected result of a register operation, if the error kind alone is too vague.
    fn reason(&self, request: &Request, response: &Response, error: ErrorKind) -> Datum {
        let Some(call) = self.next_call(request.function) else { return Datum::Nil };
        let name = if self.is_deleting { DELETE } else { Templates::name(request.function) };
        let text = match error {
            ErrorKind::CorruptValue | ErrorKind::ForeignValue => match call.number(response, &self.padding) {
                Err(BadValue::Corrupt(description)) => description,
                _ => format!("`client.{name}`: {}", not_a_value(call, response)),
            },
            ErrorKind::Other | ErrorKind::Unavailable | ErrorKind::Overloaded | ErrorKind::Timeout
                if !call.fail.contains(&response.status) =>
            {
                return not_ok(call, name, response);
            }
            _ => return Datum::Nil,
        };
        Datum::from(&*text)
    }

    fn parts<'a>(&'a self, invocation: &'a Invocation) -> OperationFields<'a> {
        let process = self.process;
        let token = self.cas.version().unwrap_or_else(|| self.token.clone());
        let turn = self.turn;
        let mut fields = OperationFields::new(invocation, &self.prefix);
        fields.process = process;
        fields.token = token;
        fields.turn = turn;
        fields
    }
}

fn has_elements(answer: &Answer) -> bool {
    answer.is_ok() && matches!(answer.value(), Datum::List(items) if !items.is_empty())
}

/// Quotes what a response has where a number belongs.
fn not_a_value(call: &RequestTemplate, response: &Response) -> String {
    let body = response.body.trim_ascii();
    let found = match call.find(response) {
        _ if padding::is_binary(body) => padding::show(body),
        // What is wrong with a padded value may be at its end.
        Ok(Datum::Text(text)) if text.starts_with(|c: char| c.is_ascii_digit()) => padding::show(text.as_bytes()),
        Ok(found) => values::quoted(&found),
        Err(reason) => return reason + call.hint(response),
    };
    format!("expected a whole number, not {found}{}", call.hint(response))
}

fn not_ok(call: &RequestTemplate, name: &str, response: &Response) -> Datum {
    let why = if call.ok.contains(&response.status) {
        "and a body that `classify` calls an error"
    } else {
        "which is not in its `ok`"
    };
    let code = grpc_status_name(response.status).map_or(String::new(), |code| format!(" ({code})"));
    let excerpt = response.excerpt();
    let body = if response.body.is_empty() { String::new() } else { format!(": `{excerpt}`") };
    let message = format!("`client.{name}` was answered with status {}{code}, {why}{body}", response.status);
    Datum::from_error_response(&message, response.status, &excerpt)
}

impl Exchange for TemplateExchange {
    fn put_request(&mut self, node: NodeId, request: &Request, buffer: &mut Vec<u8>) {
        self.put_invocation(node, &(*request).into(), buffer);
    }

    fn put_invocation(&mut self, node: NodeId, invocation: &Invocation, buffer: &mut Vec<u8>) {
        let Request { function, argument, .. } = invocation.request;
        self.is_deleting = function == Function::Write && argument == NIL && invocation.is_plain();
        let RenderedRequest { mut path, mut headers, mut body } = std::mem::take(&mut self.rendered);
        // The plan's reader has made sure that every function of the workload has a template.
        let Some(call) = self.next_call(invocation.request.function) else { return };
        let parts = self.parts(invocation);
        call.path.fill(&parts, &self.padding, &mut path);
        call.headers.fill(&parts, &self.padding, &mut headers);
        call.body.fill(&parts, &self.padding, &mut body);
        if call.announces_json && !invocation.is_plain() && body.starts_with(['{', '[']) {
            headers.push_str("Content-Type: application/json\r\n");
        }
        let host = call.host.as_ref().unwrap_or(&self.hosts[node.index()]);
        http1::put_request(buffer, &call.method, &path, host, &headers, body.as_bytes());
        self.rendered = RenderedRequest { path, headers, body };
    }

    fn serves(&self, invocation: &Invocation) -> bool {
        self.templates.template_for(invocation.request.function).is_some()
    }

    fn is_head(&self, request: &Request) -> bool {
        self.next_call(request.function).is_some_and(|call| call.method == "HEAD")
    }

    fn has_value(&self, function: Function) -> bool {
        values::has_value(function) || self.cas.step == CasStep::Read
    }

    fn begin(&mut self, invocation: &Invocation) {
        self.found_element = None;
        let cas = Some(&invocation.request).filter(|it| it.function == Function::Cas && invocation.is_plain());
        self.templates.versions.iter().for_each(|settings| self.cas.begin(cas, settings));
    }

    fn heed(&mut self, _invocation: &Invocation, answer: &[u8]) {
        self.location = redirect::location(answer);
        self.version = self.templates.versions.as_ref().and_then(|settings| settings.in_head(answer));
        if let Some(elements) = &self.templates.elements {
            self.element_headers = elements.read_headers(answer);
        }
    }

    /// Followers often send clients to the leader. `301` and `302` may turn a `POST` into a `GET`,
    /// so only reads follow them.
    fn moved(&self, invocation: &Invocation, response: &Response) -> Option<NodeId> {
        let follows = match response.status {
            307 | 308 => true,
            301 | 302 => !invocation.request.function.is_mutation(),
            _ => false,
        };
        let call = self.next_call(invocation.request.function).filter(|_| follows)?;
        let is_listed =
            [&call.ok, &call.fail, &call.missing].iter().any(|statuses| statuses.contains(&response.status));
        redirect::node(self.location.as_deref().filter(|_| !is_listed)?, &self.rendered.path, &self.hosts)
    }

    fn completion(&self, request: &Request, response: &Response) -> Completion {
        let Some(call) = self.next_call(request.function) else { return Completion::fail(ErrorKind::Other) };
        match call.classify(request.function, response) {
            ResponseClass::Ok if request.function == Function::Read => match call.number(response, &self.padding) {
                Ok(number) => Completion::ok(number),
                Err(BadValue::Corrupt(_)) => Completion::fail(ErrorKind::CorruptValue),
                Err(_) => Completion::fail(ErrorKind::ForeignValue),
            },
            ResponseClass::Ok | ResponseClass::Missing => Completion::ok(NIL),
            ResponseClass::Fail(error) => Completion::fail(error),
            ResponseClass::Unknown(error) => fail_or_info(request, error),
        }
    }

    fn answer(&mut self, invocation: &Invocation, before: &mut Vec<Datum>, response: &Response) -> Option<Answer> {
        if self.moved(invocation, response).is_some() {
            // A redirect to another node that the client may not follow.
            return Some(fail_or_info(&invocation.request, ErrorKind::NoLeader).into());
        }
        if invocation.is_plain() {
            return self.answer_of_register(&invocation.request, response);
        }
        let function = invocation.request.function;
        let Some(call) = self.templates.template_for(function) else {
            return Some(Completion::fail(ErrorKind::Other).into());
        };
        if let Some((found, list)) = self.found_element.take().zip(self.templates.list()) {
            // A list may be partial or unavailable, so it proves no loss.
            let listed = self.answer_of_object(list, invocation, response);
            return Some(if has_elements(&listed) { listed } else { found });
        }
        if function == Function::Drain && self.templates.call(function).is_none() {
            let dequeue = Invocation::new(invocation.object, Function::Dequeue, invocation.request.key, Datum::Nil);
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
        let answer = self.answer_of_object(call, invocation, response);
        if function == Function::Read && self.templates.list().is_some() && has_elements(&answer) {
            self.found_element = Some(answer);
            return None;
        }
        self.turn += 1;
        if function == Function::Acquire && answer.is_ok() {
            self.token = answer.value();
        }
        Some(answer)
    }
}

#[cfg(test)]
mod tests;
