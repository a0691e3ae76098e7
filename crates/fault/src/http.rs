//! Decides which requests an `http-error` answers, from the data of TCP connections.
//!
//! A fault begins in the middle of open connections, so it cannot count the bytes of messages. It
//! relies on client and server taking turns: a request is the first data after a response. Bodies are
//! never parsed, and pipelined requests are not told apart.

#[cfg(test)]
mod tests;

use base::Rng;
use serde::{Deserialize, Serialize};

use crate::flow::Flow;
use crate::kinds::http_error::{ErrorTiming, HttpError};

const VERSION: &[u8] = b"HTTP/1.";
const MAX_METHOD_BYTES: usize = 20;
/// A target of this length may have filled its segment, so that the version is in the next one.
const LONG_TARGET_BYTES: usize = 500;

/// An `http-error` that is in force on one flow.
///
/// When it returns a response, the caller sends that to the client, and ends the connection in order at
/// both ends. It discards all further data, so that neither end fails in the middle of a body.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HttpFilter {
    error: HttpError,
    answered: u64,
    traffic: SeenTraffic,
}

/// What an [`HttpFilter`] remembers of one connection.
#[derive(Clone, Copy, Debug, Default)]
pub struct HttpExchange {
    awaits_response: bool,
    /// Whether the open request has the fault's method and path.
    is_match: bool,
}

/// A later variant replaces an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum SeenTraffic {
    Nothing,
    Other,
    Tls,
    Http2,
    Http1,
}

impl HttpFilter {
    /// `None` if the flow has another fault.
    pub fn from_flow(flow: &Flow) -> Option<HttpFilter> {
        Some(HttpFilter { error: flow.http_error.clone()?, answered: 0, traffic: SeenTraffic::Nothing })
    }

    /// Whether data starts with a request that a filter could answer.
    pub fn is_request(data: &[u8]) -> bool {
        RequestLine::parse(data).is_some()
    }

    /// Takes new data for the server. If it returns a response, the server must not get the data.
    pub fn on_client_data(&mut self, exchange: &mut HttpExchange, data: &[u8], rng: &mut Rng) -> Option<Vec<u8>> {
        if exchange.awaits_response {
            return None;
        }
        let Some(request) = RequestLine::parse(data) else {
            self.traffic = self.traffic.max(other_protocol(data));
            return None;
        };
        self.traffic = SeenTraffic::Http1;
        *exchange = HttpExchange { awaits_response: true, is_match: self.error.matches(&request) };
        if exchange.is_match { self.draw_response(ErrorTiming::Before, rng) } else { None }
    }

    /// Takes new data for the client. If it returns a response, that replaces the data.
    pub fn on_server_data(&mut self, exchange: &mut HttpExchange, data: &[u8], rng: &mut Rng) -> Option<Vec<u8>> {
        let data = skip_interim_responses(data);
        if data.is_empty() {
            return None;
        }
        let is_match = std::mem::take(exchange).is_match;
        if is_match && data.starts_with(VERSION) { self.draw_response(ErrorTiming::After, rng) } else { None }
    }

    /// The count for [`Flow::evidence`].
    ///
    /// # Errors
    /// If the flow has carried only other protocols.
    pub fn outcome(&self) -> Result<u64, String> {
        let protocol = match self.traffic {
            SeenTraffic::Nothing | SeenTraffic::Http1 => return Ok(self.answered),
            SeenTraffic::Other => "another protocol",
            SeenTraffic::Tls => "TLS",
            SeenTraffic::Http2 => "HTTP/2",
        };
        Err(format!("`http-error` cannot apply: the link carries {protocol}, not plain HTTP/1.1"))
    }

    fn draw_response(&mut self, now: ErrorTiming, rng: &mut Rng) -> Option<Vec<u8>> {
        let is_at_limit = self.error.limit.is_some_and(|limit| self.answered >= limit);
        if self.error.when != now || is_at_limit || !rng.chance(self.error.share) {
            return None;
        }
        self.answered += 1;
        Some(self.error.response())
    }
}

/// The first line of a request.
pub(crate) struct RequestLine<'a> {
    pub method: &'a [u8],
    /// With its query.
    pub path: &'a [u8],
}

impl<'a> RequestLine<'a> {
    pub fn is_method(word: &[u8]) -> bool {
        !word.is_empty() && word.iter().all(|byte| byte.is_ascii_uppercase() || *byte == b'-')
    }

    fn parse(data: &'a [u8]) -> Option<RequestLine<'a>> {
        let method_end = data.iter().take(MAX_METHOD_BYTES).position(|byte| *byte == b' ')?;
        let method = &data[..method_end];
        if !RequestLine::is_method(method) {
            return None;
        }
        let rest = &data[method_end + 1..];
        let (target, rest) = rest.split_at(rest.iter().take_while(|byte| **byte > b' ').count());
        let version = rest.strip_prefix(b" ").unwrap_or(rest);
        let is_cut_off = target.len() >= LONG_TARGET_BYTES && target.starts_with(b"/") && VERSION.starts_with(version);
        (version.starts_with(VERSION) || is_cut_off).then(|| RequestLine { method, path: path_of(target) })
    }
}

/// A request to a proxy has the whole URL as its target.
fn path_of(target: &[u8]) -> &[u8] {
    let Some(rest) = target.strip_prefix(b"http://") else { return target };
    match rest.iter().position(|byte| *byte == b'/') {
        Some(start) => &rest[start..],
        None => b"/",
    }
}

fn other_protocol(data: &[u8]) -> SeenTraffic {
    match data {
        // The type of a record, and its version.
        [20..=23, 3, 0..=4, ..] => SeenTraffic::Tls,
        _ if data.starts_with(b"PRI * HTTP/2") => SeenTraffic::Http2,
        // The node is the client of this connection.
        _ if data.starts_with(VERSION) => SeenTraffic::Http1,
        _ => SeenTraffic::Other,
    }
}

/// After `100 Continue` and its like, the server has not acted yet. `101` ends HTTP, so it is final.
fn skip_interim_responses(mut data: &[u8]) -> &[u8] {
    while let Some([_, b' ', b'1', b'0', b'0' | b'2'..=b'9', rest @ ..]) = data.strip_prefix(VERSION) {
        let end = rest.windows(4).position(|bytes| bytes == b"\r\n\r\n");
        data = &rest[end.map_or(rest.len(), |end| end + 4)..];
    }
    data
}
