//! The HTTP request template of one function, such as `[client.get]`: how to build the request, how
//! to classify the response as `ok`, `fail` or `info`, and where in the response the value is.

use history::{Datum, ErrorKind, Function};
use plan::Table;
use plan::escape::Escape;
use proto::padding::{BadValue, Padding};
use proto::values::quoted;
use serde_json::Value as Json;

use super::examples;
use crate::http::http1::Response;
use crate::http::protocols::{Protocol, REPLY_HEADER};
use crate::http::response_match::ResponseMatch;
use crate::http::template::{OperationField, TextTemplate};
use crate::http::text;

/// One function's request, and the rules that classify its responses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestTemplate {
    pub(super) method: String,
    pub(super) path: TextTemplate,
    pub(super) body: TextTemplate,
    /// Whole lines, without `Host`.
    pub(super) headers: TextTemplate,
    /// The plan's own `Host`, instead of the node's.
    pub(super) host: Option<String>,
    /// Whether a value that is a list or an object gets `Content-Type: application/json`. True if
    /// the plan says nothing else about the body.
    pub(super) announces_json: bool,
    pub(super) ok: Vec<u16>,
    pub(super) fail: Vec<u16>,
    pub(super) missing: Vec<u16>,
    /// Tried in order, before the lists of statuses.
    rules: Vec<(ResponseMatch, ResponseClass)>,
    /// Where the value is in a JSON answer (a JSON pointer); empty: the answer is the value.
    json: String,
    /// Where in each element of a list its parts are; empty: the element is the value.
    items: Vec<String>,
}

/// The outcome that a response implies for its operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ResponseClass {
    Ok,
    /// The operation succeeded, and there is no value.
    Missing,
    /// The operation definitely had no effect.
    Fail(ErrorKind),
    /// The operation may have taken effect.
    Unknown(ErrorKind),
}

const OUTCOMES: &[(&str, ResponseClass)] = &[
    ("ok", ResponseClass::Ok),
    ("missing", ResponseClass::Missing),
    ("fail", ResponseClass::Fail(ErrorKind::Other)),
    ("precondition-failed", ResponseClass::Fail(ErrorKind::Precondition)),
    ("no-leader", ResponseClass::Fail(ErrorKind::NoLeader)),
    ("info", ResponseClass::Unknown(ErrorKind::Other)),
];

fn rule(table: &Table<'_>) -> Option<(ResponseMatch, ResponseClass)> {
    let condition = ResponseMatch::from_plan(table);
    if condition.is_empty() {
        table.error("outcome", "this rule matches every response", "add `status`, `text` or `json`");
    }
    Some((condition, table.choice_needed("outcome", OUTCOMES)?))
}

impl RequestTemplate {
    pub(super) fn from_plan(table: &Table<'_>) -> Option<RequestTemplate> {
        let expanded = table;
        let table = &table.unexpanded();
        let request = table.need("request").and_then(|request: String| request_line(table, &request));
        let body = table.or("body", String::new());
        let Headers { mut lines, host } = Headers::from_plan(table);
        let body = TextTemplate::body(&body, &lines, table);
        if let Some(name) = body.template.unknown_placeholder() {
            let message = format!("unknown placeholder `{name}`, which is sent as it is");
            table.warning("body", message, TextTemplate::placeholder_hint(name));
        } else if let Some(reason) = &body.broken_json {
            let message = format!("`{}.body` begins like JSON and is none: {reason}", table.path());
            table.warning("body", message, "look at its brackets, commas and quotes; it is sent as it is");
        }
        let has_type = lines.to_ascii_lowercase().contains("content-type:");
        if body.is_json && !has_type {
            lines.push_str("Content-Type: application/json\r\n");
        }
        let protocol = request.as_ref().map(|(method, _)| Protocol::from_method(method.as_bytes()));
        lines.extend(reply_header(table, protocol));
        let ok: &[u16] = if protocol == Some(Protocol::Grpc) { &[0] } else { &[200, 201, 204] };
        let codes = |key, default: &[u16]| table.or(key, default.to_vec());
        let ok = codes("ok", ok);
        let fail = codes("fail", &[]);
        let missing = codes("missing", &[]);
        let json = pointer(table, "json", table.or("json", String::new()));
        let items = table.or("items", Vec::new()).into_iter().map(|item| pointer(table, "items", item)).collect();
        let rules = expanded.tables("classify").iter().filter_map(rule).collect();
        let (method, path) = request?;
        let path = TextTemplate::path(&path, table);
        let headers = TextTemplate::headers(&lines, table);
        if let Some(name) = path.unknown_placeholder() {
            table.error("request", format!("unknown placeholder `{name}`"), TextTemplate::placeholder_hint(name));
        }
        let announces_json = !has_type && !body.is_json && body.broken_json.is_none();
        Some(RequestTemplate {
            method,
            path,
            body: body.template,
            headers,
            host,
            announces_json,
            ok,
            fail,
            missing,
            rules,
            json,
            items,
        })
    }

    pub(super) fn protocol(&self) -> Protocol {
        Protocol::from_method(self.method.as_bytes())
    }

    /// What a response to this function means.
    pub(super) fn classify(&self, function: Function, response: &Response) -> ResponseClass {
        if let Some((_, class)) = self.rules.iter().find(|(condition, _)| condition.matches(response)) {
            return *class;
        }
        let status = response.status;
        let error = response.error_kind();
        // A failed compare-and-set is evidence about the value, so only these statuses count.
        // gRPC: 5 is NOT_FOUND, 6 ALREADY_EXISTS and 9 FAILED_PRECONDITION.
        let is_precondition = match function {
            Function::Cas => matches!(status, 9 | 409 | 412),
            Function::Read | Function::Write => false,
            _ => matches!(status, 5 | 6 | 9 | 100..500) && status != 429,
        };
        match status {
            _ if self.missing.contains(&status) => ResponseClass::Missing,
            _ if self.ok.contains(&status) => ResponseClass::Ok,
            _ if self.fail.contains(&status) => {
                ResponseClass::Fail(if is_precondition { ErrorKind::Precondition } else { error })
            }
            _ => ResponseClass::Unknown(error),
        }
    }

    /// Whether the request has a placeholder for this field.
    pub(super) fn names(&self, field: OperationField) -> bool {
        [&self.path, &self.headers, &self.body].iter().any(|part| part.names(field))
    }

    /// Reports the placeholders that the example for this function has and this request lacks:
    /// without them, the system cannot distinguish operations. `{process}`, `{token}` and
    /// `{offset}` are optional, because the system may track them itself.
    pub(super) fn check_placeholders(&self, table: &Table<'_>, object: &str, function: Function, one_key: bool) {
        const NEEDED: [(OperationField, &str); 6] = [
            (OperationField::Key, "key"),
            (OperationField::Value, "value"),
            (OperationField::Expected, "expected value"),
            (OperationField::From, "payer"),
            (OperationField::To, "payee"),
            (OperationField::Amount, "amount"),
        ];
        if self.path.unknown_placeholder().is_some() {
            return;
        }
        let example = TextTemplate::text(examples::example(object, function));
        let is_needed = |field| match field {
            // All logs may be polled at once.
            OperationField::Key => !one_key && !matches!(function, Function::Poll | Function::Commit),
            OperationField::Value if self.names(OperationField::ValueUuid) => false,
            OperationField::Value => self.body.unknown_placeholder().is_none(),
            OperationField::Expected if self.names(OperationField::Version) => false,
            // `{value}` contains these fields, except in a compare-and-set.
            _ => !self.names(OperationField::Value) || function == Function::Cas,
        };
        for (field, label) in NEEDED.into_iter().filter(|(field, _)| example.names(*field) && !self.names(*field)) {
            if !is_needed(field) {
                continue;
            }
            let message = format!("`{}` names no `{{{field}}}`, so every {label} is the same", table.path());
            let help = format!("write `{{{field}}}` where the {label} belongs");
            // Only a warning for registers, because such plans have always been accepted.
            match field {
                OperationField::Key if object.ends_with("register") => table.warning("request", message, help),
                OperationField::Key => {
                    let help = format!("{help}; if the system has only one, set `workload.keys = 1`");
                    table.error("request", message, help);
                }
                _ => table.warning("request", message, help),
            }
        }
    }

    /// The number in a register's answer, which may be a number or a text, alone or in JSON.
    /// [`NIL`](history::NIL) if it holds nothing.
    pub(super) fn number(&self, response: &Response, padding: &Padding) -> Result<u64, BadValue> {
        let body = response.body.trim_ascii();
        if !self.json.is_empty() {
            let answer: Json = serde_json::from_slice(body).map_err(|_| BadValue::Foreign)?;
            return answer.pointer(&self.json).map_or(Ok(history::NIL), |it| text::verified_json_number(it, padding));
        }
        if body.is_empty() {
            return Ok(history::NIL);
        }
        padding
            .read(body)
            .or_else(|bad| text::verified_json_number(&serde_json::from_slice(body).or(Err(bad))?, padding))
    }

    /// For each `{value}` of the request, whether it gets padding.
    pub(super) fn padded_values(&self) -> impl Iterator<Item = bool> {
        [&self.path, &self.headers, &self.body].into_iter().flat_map(TextTemplate::padded_values)
    }

    /// Extracts the value from a response.
    ///
    /// # Errors
    /// If the response has no value at the configured JSON pointers.
    pub(super) fn find(&self, response: &Response) -> Result<Datum, String> {
        let text = String::from_utf8_lossy(response.body.trim_ascii());
        let is_json = serde_json::from_str::<serde::de::IgnoredAny>(&text).is_ok();
        let document = match Datum::parse(&text) {
            _ if text.is_empty() => Datum::Nil,
            Ok(document) if is_json => document,
            _ if self.json.is_empty() => Datum::from(&*text),
            _ => return Err(format!("the answer is no JSON: {}", quoted(&Datum::from(&*text)))),
        };
        let selected = at(&document, &self.json);
        let selected =
            selected.ok_or_else(|| format!("there is nothing at `{}` in {}", self.json, quoted(&document)))?;
        if self.items.is_empty() || selected.is_nil() {
            return Ok(selected);
        }
        let parts = |item: &Datum| -> Result<Datum, String> {
            let part = |path: &String| {
                at(item, path).ok_or_else(|| format!("there is nothing at `{path}` in {}", quoted(item)))
            };
            let mut parts = self.items.iter().map(part).collect::<Result<Vec<Datum>, String>>()?;
            Ok(if parts.len() == 1 { parts.remove(0) } else { Datum::list(parts) })
        };
        match &selected {
            Datum::List(items) => Ok(Datum::list(items.iter().map(parts).collect::<Result<Vec<Datum>, String>>()?)),
            other => Err(format!("expected a list, as `items` says, not {}", quoted(other))),
        }
    }

    /// A hint on how to fix the plan, for a response that was not understood.
    pub(super) fn hint(&self, response: &Response) -> &'static str {
        if self.json.is_empty() && response.body.trim_ascii().starts_with(b"{") {
            return "; `json` says where in an object the value stands";
        }
        if self.items.is_empty() && response.body.windows(2).any(|pair| pair == b"[{") {
            return "; `items` says where in each element the value stands";
        }
        ""
    }
}

/// The value at a JSON pointer (RFC 6901). `null`, `{}` and `[]` on the way mean that there is no
/// value; `None` if the pointer does not fit.
pub(super) fn at(document: &Datum, pointer: &str) -> Option<Datum> {
    let mut current = document;
    for token in pointer.split('/').skip(1) {
        current = match current {
            Datum::Nil => return Some(Datum::Nil),
            Datum::List(items) if items.is_empty() => return Some(Datum::Nil),
            Datum::Map(pairs) if pairs.is_empty() => return Some(Datum::Nil),
            _ => text::json_child(current, token)?,
        };
    }
    Some(current.clone())
}

/// Method and path of `GET /kv/{key}`; a trailing HTTP version is allowed.
fn request_line(table: &Table<'_>, request: &str) -> Option<(String, String)> {
    let words: Vec<&str> = request.split_whitespace().collect();
    match words[..] {
        ["GRPC", method] if method.trim_start_matches('/').contains('/') => {
            Some(("GRPC".into(), format!("/{}", method.trim_start_matches('/'))))
        }
        [method, path] | [method, path, "HTTP/1.0" | "HTTP/1.1"]
            if path.starts_with('/') && method.bytes().all(|byte| byte.is_ascii_alphabetic()) =>
        {
            Some((method.to_ascii_uppercase(), path.to_string()))
        }
        _ => {
            let message = format!("`{request}` is not a request");
            table.error("request", message, "write it like `GET /kv/{key}`, `GRPC package.Service/Method` or `WS /path`; a space in the path is `%20`");
            None
        }
    }
}

/// The header line for `reply`.
fn reply_header(table: &Table<'_>, protocol: Option<Protocol>) -> Option<String> {
    let text: String = table.get("reply")?;
    if protocol.is_some_and(|it| it != Protocol::WebSocket) || text.contains(char::is_control) {
        table.error(
            "reply",
            "`reply` is one line of text, and only for `WS` requests",
            "leave it out, or use `classify`",
        );
    }
    Some(format!("{REPLY_HEADER}: {text}\r\n"))
}

/// The header lines of a plan.
#[derive(Default)]
struct Headers {
    lines: String,
    host: Option<String>,
}

impl Headers {
    fn from_plan(table: &Table<'_>) -> Headers {
        let mut headers = Headers::default();
        for line in table.or("headers", Vec::<String>::new()) {
            let (name, value) = line.split_once(':').unwrap_or_default();
            if name.trim().is_empty() || line.trim().contains(char::is_control) {
                table.error("headers", format!("`{line}` is not a header"), "write it like `Accept: text/plain`");
            } else if ["content-length", "transfer-encoding"].contains(&name.to_ascii_lowercase().trim()) {
                table.error("headers", format!("`{}` is set by assize", name.trim()), "leave it out");
            } else if name.trim().eq_ignore_ascii_case("host") {
                headers.host = Some(table.expand(value.trim(), Escape::Header));
            } else {
                headers.lines.push_str(&format!("{}: {}\r\n", name.trim(), value.trim()));
            }
        }
        headers
    }
}

/// Validates a JSON pointer. Without a leading slash it matches nothing, and every key would look
/// unset.
pub(super) fn pointer(table: &Table<'_>, setting: &str, json: String) -> String {
    if !json.is_empty() && !json.starts_with('/') {
        let names = json.trim_start_matches(['$', '.']).replace('.', "/");
        table.error(setting, format!("`{json}` is not a JSON pointer"), format!("write `/{names}`"));
    }
    json
}
