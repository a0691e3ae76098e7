//! Names operations as the plan does: by their HTTP request, command, statement or own operation.

use std::collections::{BTreeMap, BTreeSet};

use base::Time;
use check::custom::NamedOperation;
use history::event::{EventPair, Operations, Value};
use history::{ErrorKind, Function, History, NIL, Outcome};

use super::wording::{quoted, shortened, show_value, with_short_lists};
use super::{LabelledCall, StoredRun};
use crate::checking::analysis::blame::request_line;
use crate::run_folder::error_response;

const MAX_ANSWER_CHARACTERS: usize = 70;
const MAX_STEP_BYTES: usize = 32;
const MAX_STATEMENT_CHARACTERS: usize = 200;
const MAX_ERROR_CHARACTERS: usize = 140;
/// The functions whose HTTP request has another name in `[client]`.
const HTTP_SETTINGS: [(&str, &str); 2] = [("read", "get"), ("write", "put")];

/// A request of a client, with its answer.
#[derive(Clone, Default)]
pub(super) struct NamedRequest {
    /// `POST /orders/13`.
    pub name: String,
    /// What the finding's text calls it.
    pub letter: Option<char>,
    /// What it has sent, unless the name shows that.
    pub body: Option<String>,
    pub node: String,
    pub sent: Time,
    /// The same as `sent` if its outcome is unknown.
    pub done: Time,
    pub answer: RequestAnswer,
    pub is_write: bool,
    pub key: String,
    /// The value or element that it writes.
    pub written: Option<String>,
    /// The elements of its answer, if that is a list.
    pub elements: Option<Vec<String>>,
    /// The functions of its steps, if it is a transaction.
    pub step_functions: Vec<String>,
}

#[derive(Clone, Default, PartialEq)]
pub(super) enum RequestAnswer {
    Acknowledged,
    Value(String),
    Error(String),
    #[default]
    Missing,
}

impl RequestAnswer {
    /// `error` is spelled as in events: `KIND` or `KIND: MESSAGE`.
    fn from_error(error: &str, response: Option<(u16, &str)>) -> RequestAnswer {
        let (kind, message) = error.split_once(": ").unwrap_or((error, error));
        let message = match (ErrorKind::find(kind), response) {
            _ if error.is_empty() => return RequestAnswer::Missing,
            (Some(ErrorKind::None | ErrorKind::Timeout), _) => return RequestAnswer::Missing,
            _ if error == ErrorKind::Precondition.name() => "refused".into(),
            (_, Some((status, ""))) => format!("status {status}"),
            (_, Some((status, body))) => format!("status {status}: {body}"),
            (_, None) => error_response::stored::without_request(message).unwrap_or(message.into()),
        };
        RequestAnswer::Error(shortened(&message.replace('`', ""), MAX_ERROR_CHARACTERS))
    }

    fn from_value(value: Value<'_>) -> RequestAnswer {
        RequestAnswer::Value(shortened(&show_value(value), MAX_ANSWER_CHARACTERS))
    }

    pub fn is_success(&self) -> bool {
        matches!(self, RequestAnswer::Acknowledged | RequestAnswer::Value(_))
    }

    /// What follows the request in a sentence.
    pub fn phrase(&self) -> String {
        match self {
            RequestAnswer::Acknowledged => "was acknowledged".into(),
            RequestAnswer::Value(value) => format!("returned {value}"),
            RequestAnswer::Error(error) => format!("failed ({error})"),
            RequestAnswer::Missing => "got no answer".into(),
        }
    }
}

impl NamedRequest {
    /// A request of a test command, which is in no history.
    pub fn from_call(LabelledCall { call, label }: &LabelledCall<'_>) -> NamedRequest {
        let answer = match &call.reply {
            None => RequestAnswer::Missing,
            Some(reply) if reply.is_error => RequestAnswer::Error(reply.text.clone()),
            Some(reply) => RequestAnswer::Value(reply.text.clone()),
        };
        NamedRequest {
            name: label.clone(),
            node: call.to.clone(),
            sent: call.sent,
            done: call.replied.unwrap_or(call.sent),
            answer,
            ..NamedRequest::default()
        }
    }

    /// `` `PUT /a` with 4 ``.
    pub fn label(&self) -> String {
        match &self.body {
            Some(body) => format!("{} with {}", quoted(&self.name), shortened(body, MAX_ANSWER_CHARACTERS)),
            None => quoted(&self.name),
        }
    }

    /// Whether the history has no end for it.
    pub fn is_open(&self) -> bool {
        self.done == self.sent && !self.answer.is_success()
    }

    /// How often its answer has this element.
    pub fn count(&self, element: &str) -> usize {
        match (&self.elements, &self.answer) {
            (Some(elements), _) => elements.iter().filter(|it| *it == element).count(),
            (None, RequestAnswer::Value(value)) => usize::from(value == element),
            _ => 0,
        }
    }

    /// Without a template, the name is like `write(key=3, value=4)`.
    pub fn set_name(&mut self, function: &str, template: Option<&str>, arguments: &[(String, String)]) {
        let assignment = |(name, value): &(String, String)| format!("{name}={value}");
        let Some(template) = template else {
            self.name = format!("{function}({})", Vec::from_iter(arguments.iter().map(assignment)).join(", "));
            return;
        };
        self.name = Vec::from_iter(template.split_whitespace()).join(" ");
        let mut others = Vec::new();
        for argument @ (name, value) in arguments {
            let placeholder = format!("{{{name}}}");
            if template.contains(&placeholder) {
                self.name = self.name.replace(&placeholder, value);
            } else if name != "key" || value != "0" {
                others.push(argument);
            }
        }
        // A history with one key leaves it out.
        self.name = self.name.replace("{key}", "0");
        self.body = match others[..] {
            [] => None,
            [(name, value)] if name == "value" => Some(value.clone()),
            _ => Some(Vec::from_iter(others.iter().copied().map(assignment)).join(", ")),
        };
    }
}

/// Names the operations of one run.
pub(super) struct RequestNamer<'r> {
    history: &'r History,
    /// `None` for registers.
    pub operations: Option<Operations<'r>>,
    /// By function.
    templates: BTreeMap<String, String>,
    is_custom: bool,
}

impl<'r> RequestNamer<'r> {
    pub fn from_run(run: &'r StoredRun) -> RequestNamer<'r> {
        let of_driver = run.plan.system.driver_properties().request_templates;
        let mut templates = BTreeMap::from_iter(of_driver.into_iter().map(|(name, text)| (name.to_string(), text)));
        for (path, text) in run.plan.settings.texts() {
            if let Some(setting) = path.strip_prefix("client.").and_then(|rest| rest.strip_suffix(".request")) {
                templates.insert(setting.into(), text);
            }
        }
        if let Some(dequeue) = templates.get("dequeue").cloned() {
            templates.entry("drain".into()).or_insert(dequeue);
        }
        let mut operations = None;
        if run.uses_registers() {
            for (function, setting) in HTTP_SETTINGS {
                if let Some(text) = templates.remove(setting) {
                    templates.insert(function.into(), text);
                }
            }
        } else {
            operations = run.events().ok().and_then(|events| events.operations().ok());
        }
        RequestNamer { history: &run.history, operations, templates, is_custom: run.plan.load.workload.is_custom() }
    }

    /// The operation with this index in the history.
    pub fn request(&self, index: usize) -> Option<NamedRequest> {
        match &self.operations {
            Some(operations) if index < operations.len() => Some(self.of_object(&operations.get(index))),
            None if index < self.history.len() => Some(self.of_register(&self.history.operations.get(index))),
            _ => None,
        }
    }

    fn template(&self, function: &str) -> Option<&str> {
        self.templates.get(function).map(String::as_str)
    }

    /// `RPUSH 3 17`, or `append(3, 17)` if the template is too long to stand beside others.
    fn transaction_step(&self, step: Value<'_>) -> String {
        let Some([function, key, value]) = step.tuple::<3>() else { return show_value(step) };
        let function = step_function(function);
        match self.template(function).filter(|text| text.len() <= MAX_STEP_BYTES) {
            Some(text) => text.replace("{key}", &key.to_string()).replace("{value}", &value.to_string()),
            None if function == "read" => format!("read({key})"),
            None => format!("{function}({key}, {value})"),
        }
    }

    /// The statement behind each short name in these transactions.
    pub fn statements_of(&self, requests: &[NamedRequest]) -> Vec<String> {
        let functions = BTreeSet::from_iter(requests.iter().flat_map(|request| &request.step_functions));
        let explain = |function: &String| {
            let template = self.template(function).filter(|text| text.len() > MAX_STEP_BYTES)?;
            let statement = Vec::from_iter(template.split_whitespace()).join(" ").replace('`', "'");
            let arguments = if function == "read" { "key" } else { "key, value" };
            Some(format!("`{function}({arguments})` is `{}`", shortened(&statement, MAX_STATEMENT_CHARACTERS)))
        };
        functions.into_iter().filter_map(explain).collect()
    }

    fn of_register(&self, operation: &history::Operation) -> NamedRequest {
        let history::Operation { request, completion, sent, done, node, .. } = *operation;
        let show = |value: u64| if value == NIL { "nothing".to_string() } else { value.to_string() };
        let is_write = request.function.is_mutation();
        let mut named = NamedRequest {
            node: node.to_string(),
            sent,
            done: if done == Time::MAX { sent } else { done },
            answer: match completion.outcome {
                Outcome::Ok if is_write => RequestAnswer::Acknowledged,
                Outcome::Ok => RequestAnswer::Value(show(completion.result)),
                _ => RequestAnswer::from_error(completion.error.name(), None),
            },
            is_write,
            key: self.history.key_name(request.key),
            written: if is_write { Some(show(request.argument)) } else { None },
            ..NamedRequest::default()
        };
        let mut arguments = vec![("key".to_string(), named.key.clone())];
        if request.function == Function::Cas {
            arguments.push(("expected".into(), show(request.expected)));
        }
        if is_write && request.argument != NIL {
            arguments.push(("value".into(), show(request.argument)));
        }
        let function = match request.function {
            Function::Write if request.argument == NIL => "delete",
            Function::Cas if request.expected == NIL && self.template("create").is_some() => "create",
            function => function.name(),
        };
        named.set_name(function, self.template(function), &arguments);
        named
    }

    pub fn of_object(&self, pair: &EventPair<'_>) -> NamedRequest {
        let mut named = unnamed(pair);
        let argument = pair.invoke.value();
        let mut answer = named.answer.clone();
        if self.is_custom {
            let operation = NamedOperation::from_pair(0, pair);
            named.name = operation.call();
            answer = RequestAnswer::Value(shortened(&operation.result(), MAX_ANSWER_CHARACTERS));
        } else if let Some(line) = request_line(argument) {
            named.name = line;
            let body = argument.get("send").and_then(|parts| parts.items().nth(3)?.word());
            let body = body.or(argument.get("body").and_then(Value::word));
            named.body = body.filter(|body| !body.is_empty()).map(String::from);
            let extracted = pair.value().get("took").filter(|values| values.items().next().is_some());
            let result = extracted.or(pair.value().get("status"));
            answer = match pair.value().get("wrong").and_then(Value::word) {
                Some(_) => RequestAnswer::Value("an unexpected answer".into()),
                None => result.map_or(RequestAnswer::Acknowledged, RequestAnswer::from_value),
            };
        } else if pair.function() == Function::Txn.name() {
            named.name = Vec::from_iter(pair.value().items().map(|step| self.transaction_step(step))).join("; ");
            let functions = pair.value().items().filter_map(|step| step.items().next());
            named.step_functions = functions.map(|function| step_function(function).into()).collect();
            named.elements = None;
            answer = reads_of_transaction(pair.value());
        } else {
            named.set_name(pair.function(), self.template(pair.function()), &arguments(pair));
        }
        if pair.outcome == Outcome::Ok {
            named.answer = answer;
        }
        named
    }
}

fn step_function(function: Value<'_>) -> &str {
    match function.word().unwrap_or_default() {
        "r" => "read",
        "w" => "write",
        other => other,
    }
}

fn unnamed(pair: &EventPair<'_>) -> NamedRequest {
    let argument = pair.invoke.value();
    let result = pair.value();
    let sent = pair.invoke.time().map_or(Time::ZERO, Time);
    let is_write = Function::ALL.iter().any(|it| it.name() == pair.function() && it.is_mutation());
    let is_list = pair.outcome == Outcome::Ok && result.is_sequence();
    let takes_element = [Function::Dequeue.name(), Function::Pop.name()].contains(&pair.function());
    NamedRequest {
        node: pair.invoke.extra().get("node").and_then(Value::word).unwrap_or_default().into(),
        sent,
        done: match pair.complete {
            Some(event) if pair.outcome != Outcome::Info => event.time().map_or(sent, Time),
            _ => sent,
        },
        answer: match pair.outcome {
            Outcome::Ok if is_write && !takes_element && result.same(argument) => RequestAnswer::Acknowledged,
            Outcome::Ok => RequestAnswer::from_value(result),
            _ => {
                let response = pair.complete.and_then(|event| event.error_response());
                RequestAnswer::from_error(pair.error().word().unwrap_or_default(), response)
            }
        },
        is_write,
        key: pair.invoke.key().to_string(),
        written: if is_write { argument.integer().map(|value| value.to_string()) } else { None },
        elements: if is_list { Some(result.items().map(|item| item.to_string()).collect()) } else { None },
        ..NamedRequest::default()
    }
}

fn arguments(pair: &EventPair<'_>) -> Vec<(String, String)> {
    let mut arguments = Vec::new();
    if !pair.invoke.key().is_nil() {
        arguments.push(("key".to_string(), pair.invoke.key().to_string()));
    }
    let value = pair.invoke.value();
    // The value of these is our own name for the holder.
    let is_of_lock = [Function::Acquire.name(), Function::Release.name()].contains(&pair.function());
    let lists_accounts = pair.function() == Function::Read.name() && value.is_sequence();
    if value.is_map() {
        arguments.extend(value.pairs().map(|(name, it)| (name.to_string(), show_value(it))));
    } else if !value.is_nil() && !is_of_lock && !lists_accounts {
        arguments.push(("value".into(), show_value(value)));
    }
    arguments
}

fn reads_of_transaction(steps: Value<'_>) -> RequestAnswer {
    let reads = steps.items().filter_map(Value::tuple::<3>).filter(|[function, ..]| function.word() == Some("r"));
    let values = Vec::from_iter(reads.map(|[.., value]| with_short_lists(&value.to_string())));
    if values.is_empty() {
        return RequestAnswer::Acknowledged;
    }
    RequestAnswer::Value(shortened(&values.join(", "), MAX_ANSWER_CHARACTERS))
}
