//! Requests and responses, from and to bytes.

use drivers::http::http_request::RequestStart;
use serde_json::{Value, json};

/// With its head.
pub(super) const MAX_REQUEST_BYTES: usize = 64 << 10;
const MAX_HEADERS: usize = 256;

/// A request to the fault API.
#[derive(Debug, Default)]
pub struct Request {
    pub(crate) method: String,
    /// Neither it nor the query is decoded.
    pub(crate) path: String,
    pub(crate) query: String,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: Vec<u8>,
    /// A service in whose network it has arrived; `None` for that of the clients.
    pub(crate) service: Option<String>,
}

/// How much of a request has arrived.
pub enum ParseResult {
    /// More bytes are needed.
    Partial,
    /// The client sends the body after `100 Continue`.
    AwaitsContinue,
    /// All of it has arrived.
    Complete {
        /// The request.
        request: Request,
        /// How many bytes it took.
        length: usize,
        /// Whether the connection closes after the response.
        is_last: bool,
    },
}

impl Request {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    /// Reads the request at the front of `bytes`. The error is the response that refuses it.
    pub fn parse(bytes: &[u8]) -> Result<ParseResult, Response> {
        match read(bytes) {
            Ok(ParseResult::Partial | ParseResult::AwaitsContinue) if bytes.len() >= MAX_REQUEST_BYTES => {
                Err(Response::json(413, &json!({ "error": "the request is longer than 64 KiB" })))
            }
            result => result.map_err(|why| Response::json(400, &json!({ "error": why }))),
        }
    }
}

fn read(bytes: &[u8]) -> Result<ParseResult, String> {
    let Some(mut start) = RequestStart::read(bytes)? else { return Ok(ParseResult::Partial) };
    let mut body = Vec::new();
    let body_length = start.body.read(&bytes[start.head.length..], |data| body.extend_from_slice(data))?;
    if !start.body.is_complete(false) {
        return Ok(if start.expects_continue { ParseResult::AwaitsContinue } else { ParseResult::Partial });
    }
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut head = httparse::Request::new(&mut headers);
    head.parse(bytes).map_err(|error| error.to_string())?;
    let target = head.path.unwrap_or_default();
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let request = Request {
        method: head.method.unwrap_or_default().into(),
        path: path.into(),
        query: query.into(),
        headers: head.headers.iter().map(|it| (it.name.into(), String::from_utf8_lossy(it.value).into())).collect(),
        body,
        service: None,
    };
    // Every response has its body, which a client would not expect after `HEAD`.
    let is_last = start.head.close || start.head.head;
    Ok(ParseResult::Complete { request, length: start.head.length + body_length, is_last })
}

#[derive(Clone, Debug)]
pub struct Response {
    pub status: u16,
    pub content_type: &'static str,
    pub body: Vec<u8>,
}

impl Response {
    pub fn json(status: u16, body: &Value) -> Response {
        Response { status, content_type: "application/json", body: format!("{body}\n").into_bytes() }
    }

    pub(super) fn to_bytes(&self, is_last: bool) -> Vec<u8> {
        let Response { status, content_type, body } = self;
        let reason = http::StatusCode::from_u16(*status).ok().and_then(|status| status.canonical_reason());
        let connection = if is_last { "close" } else { "keep-alive" };
        let head = format!("HTTP/1.1 {status} {}\r\nConnection: {connection}\r\n", reason.unwrap_or_default());
        if *status == 204 {
            return format!("{head}\r\n").into_bytes();
        }
        let head = format!("{head}Content-Type: {content_type}\r\nContent-Length: {}\r\n\r\n", body.len());
        [head.as_bytes(), body.as_slice()].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> String {
        match Request::parse(text.as_bytes()) {
            Ok(ParseResult::Partial) => "partial".into(),
            Ok(ParseResult::AwaitsContinue) => "continue".into(),
            Ok(ParseResult::Complete { request: Request { method, path, query, body, .. }, length, .. }) => {
                format!("{method}|{path}|{query}|{}|{}", String::from_utf8_lossy(&body), &text[length..])
            }
            Err(refusal) => refusal.status.to_string(),
        }
    }

    #[test]
    fn a_request_is_taken_whole_or_refused() {
        assert_eq!(parse("GET /a?b=1 HTTP/1.1\r\n\r\nnext"), "GET|/a|b=1||next");
        assert_eq!(parse("PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n"), "PUT|/||{}|");
        assert_eq!(parse("PUT / HTTP/1.1\r\nContent-Length: 2\r\n\r\n{"), "partial");
        assert_eq!(parse("PUT / HTTP/1.1\r\nContent-Length: 2\r\nExpect: 100-continue\r\n\r\n"), "continue");
        assert_eq!(parse("hello\r\n\r\n"), "400");
        let long = format!("PUT / HTTP/1.1\r\nContent-Length: 70000\r\n\r\n{}", " ".repeat(MAX_REQUEST_BYTES));
        assert_eq!(parse(&long), "413");
    }
}
