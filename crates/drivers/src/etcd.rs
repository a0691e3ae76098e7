//! etcd's key-value API over its JSON gateway (`/v3/kv/...`, etcd 3.4) or gRPC: one exchange an
//! operation, with the same JSON in both.
//!
//! The gateway costs the server a second hop inside its own process; measurements include that hop.
//!
//! # What an error means
//! etcd answers with `{"error", "code", "message"}`; the messages are those of
//! `etcdserver/api/v3rpc/rpctypes/error.go`. A mutation's error is definite only where etcd returns
//! it before it proposes anything:
//! - `too many requests`: refused on entry (`processInternalRaftRequestOnce`,
//!   `ErrTooManyRequests`);
//! - `request is too large`, and everything with gRPC code 3 (invalid argument): refused by checks
//!   on entry;
//! - `no leader` and `not capable`: refused by the interceptors before the handler runs;
//! - gRPC codes 7 and 16 (permission denied, invalid token): the request is not applied.
//!
//! Every other error (`request timed out` in its four forms, `leader changed`, `server stopped`,
//! ...) may follow a proposal that is still committed later, so it is `info`; Jepsen's etcd client
//! (`jepsen-io/etcd`, `client.clj`) draws the same line. A read has no effect, so its errors are
//! `fail`.

use std::borrow::Cow;
use std::fmt::Write as _;

use crate::http::events::EventRules;
use crate::http::http_client::Exchange;
use crate::http::http1::{self, Response};
use crate::http::text;
use base::NodeId;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use history::{Answer, Completion, Datum, ErrorKind, Function, Invocation, NIL, Request};
use proto::client::fail_or_info;
use proto::padding::Padding;
use serde_json::Value;

mod watch;

/// Translates operations to requests of the gateway and back.
#[derive(Clone)]
pub struct Gateway {
    /// `host:port` of each node.
    hosts: Vec<String>,
    /// Goes before every key, so that runs against one cluster do not see each other.
    prefix: String,
    /// Whether reads use the node's local state. etcd documents that they may then be stale.
    serializable: bool,
    is_grpc: bool,
    body: String,
    login: Option<Login>,
    padding: Padding,
}

/// A client logs in before its first request, and again when a member no longer knows its token.
#[derive(Clone)]
struct Login {
    /// The body of the request to `/v3/auth/authenticate`.
    request: String,
    token: Option<String>,
    /// Whether the token was issued during the current operation.
    is_fresh: bool,
}

/// The paths at the gateway and in gRPC.
const RANGE: [&str; 2] = ["/v3/kv/range", "/etcdserverpb.KV/Range"];
const PUT: [&str; 2] = ["/v3/kv/put", "/etcdserverpb.KV/Put"];
const DELETE: [&str; 2] = ["/v3/kv/deleterange", "/etcdserverpb.KV/DeleteRange"];
const TXN: [&str; 2] = ["/v3/kv/txn", "/etcdserverpb.KV/Txn"];
const WATCH: [&str; 2] = ["/v3/watch", "/etcdserverpb.Watch/Watch"];
const AUTHENTICATE: [&str; 2] = ["/v3/auth/authenticate", "/etcdserverpb.Auth/Authenticate"];

const JSON: &str = "Content-Type: application/json\r\n";
const INVALID_ARGUMENT: u64 = 3;
const PERMISSION_DENIED: u64 = 7;
const UNAUTHENTICATED: u64 = 16;

impl Gateway {
    /// A gateway client of the nodes at `hosts` (`host:port`).
    pub fn new(hosts: Vec<String>, prefix: String, serializable: bool) -> Self {
        Gateway {
            hosts,
            prefix,
            serializable,
            is_grpc: false,
            body: String::new(),
            login: None,
            padding: Padding::default(),
        }
    }

    /// Switches to gRPC calls, which need a `ProtocolClient`.
    pub fn over_grpc(self) -> Self {
        Gateway { is_grpc: true, ..self }
    }

    /// The method and the path for one of [`RANGE`] and its siblings.
    fn route(&self, [gateway, grpc]: [&'static str; 2]) -> (&'static str, &'static str) {
        if self.is_grpc { ("GRPC", grpc) } else { ("POST", gateway) }
    }

    fn is_ok(&self, response: &Response) -> bool {
        response.status == if self.is_grpc { 0 } else { 200 }
    }

    /// Sets the user and password to log in with.
    pub fn with_login(self, credentials: Option<&(String, String)>) -> Self {
        let request = credentials.map(|(name, password)| serde_json::json!({ "name": name, "password": password }));
        Gateway { login: request.map(|it| Login { request: it.to_string(), token: None, is_fresh: false }), ..self }
    }

    /// Sets how values are padded and verified.
    pub fn with_padding(self, padding: Padding) -> Self {
        Gateway { padding, ..self }
    }

    fn interpret(&self, invocation: &Invocation, response: &Response) -> Answer {
        let request = &invocation.request;
        let Ok(answer) = serde_json::from_slice::<Value>(&response.body) else {
            return fail_or_info(request, ErrorKind::Malformed).into();
        };
        if let (Function::Poll, Some(messages)) = (request.function, answer.as_array()) {
            return watch::read_stream(messages, &self.padding);
        }
        if !self.is_ok(response) || answer.get("header").is_none() {
            return refusal(request, &answer).into();
        }
        match request.function {
            Function::Read => self.read_value(&answer),
            Function::Write if invocation.object == watch::OBJECT => watch::read_write(invocation, &answer),
            Function::Write => Completion::ok(NIL).into(),
            // JSON leaves out what is false.
            Function::Cas if answer["succeeded"] == true => Completion::ok(NIL).into(),
            _ => Completion::fail(ErrorKind::Precondition).into(),
        }
    }

    /// The value in the only pair of a range response; [`NIL`] if there is no pair.
    fn read_value(&self, answer: &Value) -> Answer {
        let Some(pair) = answer["kvs"].get(0) else { return Completion::ok(NIL).into() };
        // JSON leaves out an empty value.
        let Ok(value) = BASE64.decode(pair["value"].as_str().unwrap_or_default()) else {
            return Completion::fail(ErrorKind::Malformed).into();
        };
        match self.padding.read(&value) {
            Ok(number) => Completion::ok(number).into(),
            Err(bad) => bad.into_answer(&value),
        }
    }

    fn key(&self, key: u32) -> String {
        BASE64.encode(text::key(&self.prefix, key))
    }
}

impl Exchange for Gateway {
    fn put_request(&mut self, node: NodeId, request: &Request, buffer: &mut Vec<u8>) {
        let host = &self.hosts[node.index()];
        let headers = match &self.login {
            None => Cow::from(JSON),
            Some(Login { token: Some(token), .. }) => format!("{JSON}Authorization: {token}\r\n").into(),
            Some(login) => {
                let (method, path) = self.route(AUTHENTICATE);
                return http1::put_request(buffer, method, path, host, JSON, login.request.as_bytes());
            }
        };
        let key = self.key(request.key);
        self.body.clear();
        let body = &mut self.body;
        let encode = |number| {
            let mut text = String::new();
            self.padding.filler.write(&mut text, number, request.size as usize);
            BASE64.encode(text)
        };
        let value = || encode(request.argument);
        let paths = match request.function {
            Function::Read => {
                let _ = write!(body, r#"{{"key":"{key}","serializable":{}}}"#, self.serializable);
                RANGE
            }
            Function::Poll => {
                let _ =
                    write!(body, r#"{{"create_request":{{"key":"{key}","start_revision":"{}"}}}}"#, request.argument);
                WATCH
            }
            Function::Write if request.argument == NIL => {
                let _ = write!(body, r#"{{"key":"{key}"}}"#);
                DELETE
            }
            Function::Write => {
                let _ = write!(body, r#"{{"key":"{key}","value":"{}"}}"#, value());
                PUT
            }
            _ => {
                let compare = if request.expected == NIL {
                    format!(r#"{{"key":"{key}","target":"VERSION","result":"EQUAL","version":"0"}}"#)
                } else {
                    let expected = encode(request.expected);
                    format!(r#"{{"key":"{key}","target":"VALUE","result":"EQUAL","value":"{expected}"}}"#)
                };
                let put = format!(r#"{{"requestPut":{{"key":"{key}","value":"{}"}}}}"#, value());
                let _ = write!(body, r#"{{"compare":[{compare}],"success":[{put}]}}"#);
                TXN
            }
        };
        let (method, path) = self.route(paths);
        http1::put_request(buffer, method, path, host, &headers, self.body.as_bytes());
    }

    fn serves(&self, invocation: &Invocation) -> bool {
        invocation.is_plain() || invocation.object == watch::OBJECT
    }

    fn event_rules(&self, invocation: &Invocation) -> Option<EventRules> {
        (invocation.request.function == Function::Poll).then(|| EventRules::keep_for(watch::WATCH_SPAN))
    }

    fn begin(&mut self, _invocation: &Invocation) {
        self.login.iter_mut().for_each(|login| login.is_fresh = false);
    }

    fn answer(&mut self, invocation: &Invocation, _before: &mut Vec<Datum>, response: &Response) -> Option<Answer> {
        let request = &invocation.request;
        let is_ok = self.is_ok(response);
        let Some(login) = self.login.as_mut().filter(|login| login.token.is_none() || !is_ok) else {
            return Some(self.interpret(invocation, response));
        };
        let answer: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        if login.token.is_none() {
            let token = answer["token"].as_str().filter(|token| !token.contains(char::is_control));
            login.token = token.map(str::to_string);
            login.is_fresh = true;
            return token.is_none().then(|| Completion::fail(refusal(request, &answer).error).into());
        }
        let is_outdated = answer["message"].as_str().is_some_and(|it| it.contains("revision of auth store is old"));
        if is_outdated || answer["code"] == UNAUTHENTICATED {
            login.token = None;
            return login.is_fresh.then(|| Completion::fail(ErrorKind::Unavailable).into());
        }
        Some(self.interpret(invocation, response))
    }

    fn completion(&self, request: &Request, response: &Response) -> Completion {
        self.interpret(&(*request).into(), response).completion
    }
}

fn refusal(request: &Request, answer: &Value) -> Completion {
    let message = answer.get("message").or(answer.get("error")).and_then(Value::as_str).unwrap_or_default();
    let code = answer.get("code").and_then(Value::as_u64);
    match message {
        _ if message.contains("too many requests") => Completion::fail(ErrorKind::Overloaded),
        _ if message.contains("no leader") => Completion::fail(ErrorKind::NoLeader),
        _ if message.contains("not capable") => Completion::fail(ErrorKind::Unavailable),
        _ if message.contains("request is too large")
            || matches!(code, Some(INVALID_ARGUMENT | PERMISSION_DENIED | UNAUTHENTICATED)) =>
        {
            Completion::fail(ErrorKind::Other)
        }
        _ if message.contains("timed out") => fail_or_info(request, ErrorKind::Timeout),
        _ if message.contains("leader changed") => fail_or_info(request, ErrorKind::LeaderChanged),
        _ if message.contains("stopped") => fail_or_info(request, ErrorKind::Unavailable),
        _ => fail_or_info(request, ErrorKind::Other),
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    fn gateway() -> Gateway {
        Gateway::new(vec!["127.0.0.1:2379".into()], "r/".into(), false)
    }

    fn sent(request: Request) -> String {
        let mut buffer = Vec::new();
        gateway().put_request(NodeId(0), &request, &mut buffer);
        String::from_utf8(buffer).expect("text").replace('\r', "")
    }

    #[test]
    fn operations_become_requests() {
        expect![[r#"
            POST /v3/kv/txn HTTP/1.1
            Host: 127.0.0.1:2379
            Content-Type: application/json
            Content-Length: 134

            {"compare":[{"key":"ci8w","target":"VALUE","result":"EQUAL","value":"NQ=="}],"success":[{"requestPut":{"key":"ci8w","value":"Ng=="}}]}"#]]
        .assert_eq(&sent(Request { size: 1, ..Request::cas(0, 5, 6) }));
        assert!(sent(Request::cas(0, NIL, 6)).contains(r#""target":"VERSION","result":"EQUAL","version":"0""#));
        assert!(sent(Request::read(0)).ends_with(r#"{"key":"ci8w","serializable":false}"#));
    }

    fn meaning(request: Request, status: u16, body: &str) -> String {
        let response = Response { status, body: body.into(), close: false };
        let completion = gateway().completion(&request, &response);
        format!("{} {} {}", completion.outcome, completion.error, completion.result as i64)
    }

    #[test]
    fn a_value_that_is_cut_off_is_corrupt() {
        let padding = Padding { sizes: [64].into(), ..Padding::default() };
        let response =
            Response { status: 200, body: r#"{"header":{},"kvs":[{"value":"NDIuLg=="}]}"#.into(), close: false };
        let answer = gateway().with_padding(padding).interpret(&Request::read(0).into(), &response);
        assert_eq!(answer.completion, Completion::fail(ErrorKind::CorruptValue));
        assert_eq!(answer.body.text(), Some("value 42 is cut off after 4 of 64 bytes: `42..`"));
    }

    #[test]
    fn answers_become_outcomes() {
        let header = r#""header":{"cluster_id":"1","revision":"2"}"#;
        let read = Request::read(0);
        let write = Request::write(0, 1);
        let found = format!(r#"{{{header},"kvs":[{{"key":"ci8w","value":"NDIuLg=="}}],"count":"1"}}"#);
        assert_eq!(meaning(read, 200, &found), "ok none 42");
        assert_eq!(meaning(read, 200, &format!("{{{header}}}")), "ok none -1");
        assert_eq!(meaning(write, 200, &format!("{{{header}}}")), "ok none -1");
        let cas = Request::cas(0, 1, 2);
        assert_eq!(meaning(cas, 200, &format!(r#"{{{header},"succeeded":true}}"#)), "ok none -1");
        assert_eq!(meaning(cas, 200, &format!("{{{header}}}")), "fail precondition-failed -1");
        let error = |message: &str| format!(r#"{{"error":"{message}","code":14,"message":"{message}"}}"#);
        assert_eq!(meaning(write, 503, &error("etcdserver: request timed out")), "info timeout -1");
        assert_eq!(meaning(read, 503, &error("etcdserver: request timed out")), "fail timeout -1");
        assert_eq!(meaning(write, 503, &error("etcdserver: leader changed")), "info leader-changed -1");
        assert_eq!(meaning(write, 429, &error("etcdserver: too many requests")), "fail overloaded -1");
        assert_eq!(meaning(write, 500, "<html>"), "info malformed -1");
    }
}
