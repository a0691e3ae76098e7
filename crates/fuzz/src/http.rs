//! HTTP/1.x: heads, chunked bodies and content codings.

use drivers::http::http_request::{RequestStart, read_request};
use drivers::http::http1::{self, BodyReader, ResponseContext, ResponseHead};
use fault::{FlowFault, HTTP_ERROR, HttpExchange, HttpFilter};

use crate::input::{Target, files, texts};

pub const RESPONSE: Target = (response, || {
    let coded = |coding: &str, body: &[u8]| {
        [format!("HTTP/1.0 200 OK\r\nContent-Encoding: {coding}\r\n\r\n").as_bytes(), body].concat()
    };
    let gzip = &files("crates/history/tests/files", ".gz")[0];
    let mut seeds = texts(&[
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\n42",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2;a=b\r\n42\r\n0\r\nA: b\r\n\r\n",
    ]);
    seeds.extend([coded("gzip", gzip), coded("deflate", b"\x78\x9c\x03\0\0\0\0\x01"), coded("br", b"\x0b\0\x80a\x03")]);
    seeds
});

pub const REQUEST: Target = (request, || {
    texts(&[
        "PUT /a?b HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n42",
        "POST / HTTP/1.1\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n42\r\n0\r\n\r\n",
    ])
});

pub const ERROR_FAULT: Target = (error_fault, || {
    texts(&["PUT http://a/b HTTP/1.1\r\n\r\n|HTTP/1.1 100 Continue\r\n\r\n|42|HTTP/1.1 200 OK\r\n\r\n"])
});

pub const TAP: Target = (tap, || {
    texts(&["PUT / HTTP/1.1\r\nContent-Length: 2\r\n\r\n|HTTP/1.1 100 Continue\r\n\r\n|42|HTTP/1.1 204 OK\r\n\r\n"])
});

/// The client and the server take turns at each `|`.
fn tap(bytes: &[u8]) {
    let mut tap = import::recorder::HttpTap::default();
    for (turn, data) in bytes.split(|byte| *byte == b'|').enumerate() {
        let send = [import::recorder::HttpTap::client_sent, import::recorder::HttpTap::server_sent][turn % 2];
        send(&mut tap, data, 0);
    }
}

/// It replaces the responses for the path `/b`.
pub fn error_filter() -> HttpFilter {
    let options = plan::Document::parse("plan.toml", "when = 'after'\npath = '/b'").unwrap();
    let effect = (HTTP_ERROR.read)(&options.root()).unwrap();
    let flows: &FlowFault = effect.mechanism().unwrap().downcast_ref().unwrap();
    HttpFilter::from_flow(&flows.flow(base::NodeId(0), 2, |_| None).unwrap()).unwrap()
}

/// The client and the server take turns at each `|`.
fn error_fault(bytes: &[u8]) {
    let mut filter = error_filter();
    let mut exchange = HttpExchange::default();
    let mut rng = base::Seed(1).rng();
    for (turn, data) in bytes.split(|byte| *byte == b'|').enumerate() {
        if turn % 2 == 0 {
            assert_eq!(filter.on_client_data(&mut exchange, data, &mut rng), None);
        } else if let Some(response) = filter.on_server_data(&mut exchange, data, &mut rng) {
            assert!(matches!(ResponseHead::read_final(&response, false), Ok(Some(_))));
        }
    }
}

fn response(bytes: &[u8]) {
    for (head, ended) in [(false, false), (false, true), (true, false)] {
        if let Ok(Some((_, length))) = http1::read_final_response(bytes, ResponseContext { head, ended }) {
            assert!(length <= bytes.len());
        }
    }
    let _ = (http1::read_response(bytes), http1::final_head(bytes));
    if let Ok(Some(head)) = ResponseHead::read_final(bytes, false) {
        body(head.body(), &bytes[head.length..]);
    }
}

fn request(bytes: &[u8]) {
    drop(read_request(bytes));
    if let Ok(run::fault_api::ParseResult::Complete { length, .. }) = run::fault_api::Request::parse(bytes) {
        assert!(length <= bytes.len());
    }
    if let Ok(Some(start)) = RequestStart::read(bytes) {
        body(start.body, &bytes[start.head.length..]);
    }
}

/// Reads a body as it arrives, a byte at a time.
fn body(mut reader: BodyReader, bytes: &[u8]) {
    let mut start = 0;
    for end in 1..=bytes.len() {
        let Ok(taken) = reader.read(&bytes[start..end], |_| {}) else { return };
        start += taken;
    }
}
