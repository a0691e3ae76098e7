//! HTTP/2, gRPC and WebSocket for any [`Exchange`](crate::http::http_client::Exchange).
//!
//! An exchange writes every request as HTTP/1.1 text. [`ProtocolClient`] picks the protocol by the
//! method, translates the request, and hands back a [`Response`]:
//!
//! | method | protocol | the response's status and body |
//! | --- | --- | --- |
//! | `GRPC` | gRPC | the status code (0 is `OK`); the message, or the error, as JSON |
//! | `WS`, `WS-OPEN`, `WS-SEND`, `WS-CLOSE` | WebSocket | 200; the message |
//! | any other | HTTP/1.1, or HTTP/2 if that is set | as received |
//!
//! - `client`: routes requests and responses between exchanges and connections.
//! - `http2`: the requests to one node, and their outcomes; `stream`, `pipe`: `h2` without I/O.
//! - `grpc`: frames and statuses; `schema`: messages as JSON; `reflection`: the schema from a server.
//! - `websocket`: one socket; `request`: parses the exchange's text.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use history::ErrorKind;
use plan::Table;
use sut::{Servers, Transcript};

use crate::http::http1::Response;

mod client;
mod grpc;
mod http2;
mod pipe;
mod reflection;
mod request;
mod schema;
mod stream;
#[cfg(test)]
mod tests;
mod websocket;

pub use client::ProtocolClient;
pub use grpc::{decode_grpc_response, grpc_status_name};
pub use request::Protocol;
pub use schema::Schema;
pub use websocket::REPLY_HEADER;

/// The protocol settings of a run. Clones share the reflected schemas and the first error.
#[derive(Clone, Default)]
pub struct ProtocolSettings {
    /// Whether HTTP requests use HTTP/2. TLS connections must then have agreed to `h2`.
    pub http2: bool,
    /// Whether the connections use TLS.
    pub tls: bool,
    /// The gRPC services. Without it, servers are asked by reflection.
    pub schema: Option<Schema>,
    /// Whether `bytes` fields are plain text in JSON, instead of base64.
    pub text_bytes: bool,
    /// Whether each further host uses TLS. HTTP requests to them use HTTP/1.1.
    further_tls: Vec<bool>,
    transcript: Option<Transcript>,
    reflected: reflection::SchemaCache,
    first_error: Arc<OnceLock<String>>,
}

impl ProtocolSettings {
    /// Reads `protocol`, `proto`, `proto_path` and `proto_bytes`. `has_grpc`: a template is a gRPC
    /// call.
    pub(crate) fn from_plan(client: &Table<'_>, tls: bool, has_grpc: bool) -> ProtocolSettings {
        let has_proto = client.get::<String>("proto").is_some();
        // The runner has read the files. A stored plan has none, and sends nothing.
        let _ = client.get::<Vec<String>>("proto_path");
        let schema = client.attached("proto").and_then(|bundle| {
            let help = "`client.proto` is a `.proto` file; `client.proto_path` lists the folders of its imports";
            let schema = bundle.map_err(String::from).and_then(Schema::compile);
            schema.map_err(|reason| client.error("proto", reason, help)).ok()
        });
        let http2 = client.choice("protocol", &[("http1", false), ("http2", true)]).unwrap_or(has_grpc || has_proto);
        let text_bytes = client.choice("proto_bytes", &[("base64", false), ("text", true)]).unwrap_or(false);
        ProtocolSettings { http2, tls, schema, text_bytes, ..ProtocolSettings::default() }
    }

    /// A copy of the settings for a client of these servers.
    #[must_use]
    pub fn for_servers(&self, servers: &Servers<'_>) -> ProtocolSettings {
        let further_tls = servers.further_hosts.iter().map(|host| host.is_secure).collect();
        ProtocolSettings { further_tls, transcript: servers.transcript.clone(), ..self.clone() }
    }

    /// The protocol to offer in TLS handshakes.
    pub fn alpn(&self) -> Option<&'static str> {
        self.http2.then_some("h2")
    }

    /// The error of the first request that got no response.
    pub fn first_error(&self) -> Option<&str> {
        self.first_error.get().map(String::as_str)
    }
}

/// The result of a request.
enum Reply {
    Response {
        /// Its headers, as the head of an HTTP/1.1 response.
        head: Vec<u8>,
        response: Response,
        /// The size of the body as it was received.
        length: u64,
    },
    /// The head of a response whose body is still to come.
    Head(u16, Vec<u8>),
    /// The next bytes of a stream. The last ones are the body of the `Response`.
    Bytes(Vec<u8>),
    /// The next message of a stream.
    Message(Vec<u8>),
    /// The request was not sent, because the server had closed its WebSocket.
    Dropped(String),
    /// The node has not processed the request, so another node may be tried.
    Unreachable,
    /// The request had no effect, and another node would not help.
    NotSent(String),
    /// The same, because the server has answered a handshake with this status.
    Refused(u16, String),
    /// The request may have taken effect.
    InDoubt(ErrorKind, String),
}

/// Undelivered replies, each with the index of its exchange.
type Replies = VecDeque<(usize, Reply)>;
