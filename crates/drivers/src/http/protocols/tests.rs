//! Tests outcomes against a server that is played frame by frame, and messages as JSON.

use base::{NodeId, Time};
use history::{Completion, Request};
use proto::client::{Client, Effect, Effects};
use proto::{Target, Token};

use super::*;
use crate::http::http_client::Exchange;
use crate::http::http1;

const NODE: NodeId = NodeId(0);
const PROTO: &str = "syntax = 'proto3'; package t;
    service S { rpc One(M) returns (M); rpc Many(stream M) returns (stream M); }
    message M { bytes the_key = 1; int64 n = 2; map<string, M> inner = 3; }";

/// Sends one method, and completes with the status.
struct StatusExchange(&'static str);

impl Exchange for StatusExchange {
    fn put_request(&mut self, _node: NodeId, _request: &Request, buffer: &mut Vec<u8>) {
        http1::put_request(buffer, self.0, "/t.S/One", "test", "", b"{}");
    }

    fn completion(&self, _request: &Request, response: &Response) -> Completion {
        Completion::ok(response.status.into())
    }
}

/// A client that has been given writes, numbered from 0.
struct Peer(ProtocolClient<StatusExchange>, Effects);

impl Peer {
    fn new(method: &'static str, writes: u32) -> Peer {
        let schema = Schema::from_sources(&[("t.proto", PROTO)]).ok();
        let settings = ProtocolSettings { http2: method != "WS", schema, ..ProtocolSettings::default() };
        let mut peer =
            Peer(ProtocolClient::multiplexed(1, settings, 8, move || StatusExchange(method)), Effects::default());
        for token in 0..writes {
            peer.0.invoke(Time::ZERO, Token(token), &Request::write(0, 1), Target::Only(NODE), &mut peer.1);
        }
        peer
    }

    /// Sends a frame of HTTP/2, and returns what the client does.
    fn frame(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) -> String {
        let length = (payload.len() as u32).to_be_bytes();
        self.bytes(&[&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat())
    }

    fn bytes(&mut self, bytes: &[u8]) -> String {
        self.0.receive(Time::ZERO, NODE, bytes, &mut self.1);
        self.actions()
    }

    fn allow_streams(&mut self, limit: u8) -> String {
        self.frame(4, 0, 0, &[0, 3, 0, 0, 0, limit])
    }

    /// Ends a stream with status 200 and these headers.
    fn respond(&mut self, stream: u32, headers: &[(&str, &str)]) -> String {
        let literal = |(name, value): &(&str, &str)| {
            [&[0, name.len() as u8], name.as_bytes(), &[value.len() as u8], value.as_bytes()].concat()
        };
        self.frame(1, 5, stream, &Vec::from_iter([0x88].into_iter().chain(headers.iter().flat_map(literal))))
    }

    fn go_away(&mut self, last: u8) -> String {
        self.frame(7, 0, 0, &[0, 0, 0, last, 0, 0, 0, 0])
    }

    fn reset(&mut self, stream: u32, code: u8) -> String {
        self.frame(3, 0, stream, &[0, 0, 0, code])
    }

    fn die(&mut self) -> String {
        self.0.lost(Time::ZERO, NODE, false, &mut self.1);
        self.actions()
    }

    /// The streams that were opened, closes and outcomes since the last call.
    fn actions(&mut self) -> String {
        let Effects { effects, bytes } = std::mem::take(&mut self.1);
        let outcome = |token: &Token, it: &Completion| {
            if it.is_answer() {
                format!("{}: status {}", token.0, it.result)
            } else {
                format!("{}: {} {}", token.0, it.outcome, it.error)
            }
        };
        let describe = |effect: &Effect| match effect {
            Effect::Write { start, end, .. } => opened(&bytes[*start..*end]),
            Effect::Close(_) => vec!["close".into()],
            Effect::Complete(token, completion) => vec![outcome(token, completion)],
            Effect::Answer(token, answer) => vec![outcome(token, &answer.completion)],
            _ => Vec::new(),
        };
        effects.iter().flat_map(describe).collect::<Vec<_>>().join(", ")
    }
}

fn opened(bytes: &[u8]) -> Vec<String> {
    let mut rest = bytes.strip_prefix(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").unwrap_or(bytes);
    let mut streams = Vec::new();
    while let [0, 0, length, kind, _, _, _, _, stream, payload @ ..] = rest {
        streams.extend((*kind == 1).then(|| format!("open {stream}")));
        rest = &payload[usize::from(*length)..];
    }
    streams
}

#[test]
fn requests_wait_for_the_limit_of_streams() {
    let mut peer = Peer::new("PUT", 3);
    assert_eq!(peer.allow_streams(2), "close, open 1, open 3");
    assert_eq!(peer.respond(3, &[]), "open 5, 1: status 200");
}

#[test]
fn after_goaway_only_unprocessed_requests_are_sent_again() {
    let mut peer = Peer::new("PUT", 3);
    peer.allow_streams(9);
    assert_eq!(peer.go_away(3), "", "the connection finishes its streams");
    assert_eq!(peer.respond(1, &[]), "0: status 200");
    assert_eq!(peer.die(), "open 1, 1: info disconnected");
    peer.allow_streams(9);
    assert_eq!(peer.respond(1, &[]), "2: status 200");
}

#[test]
fn a_goaway_with_an_error_leaves_lower_streams_in_doubt() {
    let mut peer = Peer::new("PUT", 1);
    peer.allow_streams(9);
    assert_eq!(peer.frame(7, 0, 0, &[0, 0, 0, 1, 0, 0, 0, 2]), "");
    assert_eq!(peer.die(), "0: info disconnected");
}

#[test]
fn refusals_are_retried_and_then_fail_but_other_resets_are_in_doubt() {
    let mut peer = Peer::new("PUT", 2);
    peer.allow_streams(9);
    assert_eq!(peer.reset(3, 2), "1: info disconnected");
    assert_eq!([1, 5, 7].map(|stream| peer.reset(stream, 7)), ["open 5", "open 7", "0: fail unreachable"]);

    let mut peer = Peer::new("PUT", 1);
    peer.allow_streams(9);
    assert_eq!([0; 3].map(|last| peer.go_away(last)), ["close, open 1", "close, open 1", "close, 0: fail unreachable"]);
}

#[test]
fn a_server_of_http1_is_named_as_the_cause() {
    let mut peer = Peer::new("PUT", 1);
    assert!(peer.bytes(b"HTTP/1.1 400 Bad Request\r\n\r\n").ends_with("0: fail other"));
}

#[test]
fn a_grpc_call_succeeds_only_with_a_status_and_a_message() {
    let mut peer = Peer::new("GRPC", 3);
    peer.allow_streams(9);
    assert_eq!(peer.respond(1, &[("grpc-status", "5")]), "0: status 5");
    assert_eq!(peer.respond(3, &[]), "1: info malformed");
    assert_eq!(peer.respond(5, &[("grpc-status", "0")]), "2: info malformed");
}

#[test]
fn messages_go_from_json_to_protobuf_and_back() {
    let schema = Schema::from_sources(&[("t.proto", PROTO)]).unwrap();
    let echo = |path, json: &str, text_bytes| {
        let method = schema.method(path)?;
        let messages = schema::encode(&method, json.as_bytes(), text_bytes)?;
        assert_eq!(messages, schema::encode(&method, json.as_bytes(), text_bytes)?, "the same bytes");
        schema::decode(&method, &messages, false).map(|json| String::from_utf8(json).unwrap())
    };
    assert_eq!(
        echo("/t.S/One", r#"{"theKey": "a", "n": "7"}"#, true).unwrap(),
        r#"{"inner":{},"n":7,"the_key":"YQ=="}"#
    );
    let maps = echo("/t.S/Many", r#"[{}, {"inner": {"d": {}, "c": {}, "b": {}, "a": {"n": 1}}}]"#, false).unwrap();
    assert!(maps.starts_with(r#"[{"inner":{},"n":0,"the_key":""},{"inner":{"a":{"inner":{},"n":1,"#), "{maps}");
    assert!(echo("/t.S/One", r#"{"m": 1}"#, false).unwrap_err().contains("its fields: the_key (bytes)"));
    assert!(echo("/t.S/Ones", "", false).unwrap_err().ends_with("did you mean `t.S/One`?"));
    assert!(Schema::from_sources(&[("t.proto", "\nmessage {")]).unwrap_err().starts_with("t.proto:2:9"));
}

#[test]
fn a_websocket_message_is_in_doubt_only_after_the_handshake() {
    let mut peer = Peer::new("WS", 1);
    assert!(peer.die().ends_with("0: fail unreachable"));
    let mut peer = Peer::new("WS", 1);
    assert!(peer.bytes(b"HTTP/1.1 404 Not Found\r\n\r\n").ends_with("0: fail other"));

    let opened = || {
        use base64::Engine as _;
        let mut peer = Peer::new("WS", 1);
        let key = request::RequestText::parse(&peer.1.bytes).unwrap().header("sec-websocket-key").unwrap();
        let text = format!("{key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11");
        let accept = ring::digest::digest(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY, text.as_bytes());
        let accept = base64::engine::general_purpose::STANDARD.encode(accept);
        peer.bytes(format!("HTTP/1.1 101 OK\r\nSec-WebSocket-Accept: {accept}\r\n\r\n").as_bytes());
        peer
    };
    assert_eq!(opened().die(), "0: info disconnected");
    assert_eq!(opened().bytes(b"\x01\x01a\x89\x00\x80\x01b"), "0: status 200", "two fragments around a ping");
    assert_eq!(opened().bytes(b"\x81\x7f\0\0\0\0\x10\0\0\0"), "close, 0: info malformed", "256 MiB are refused");
}

#[test]
fn floats_and_doubles_keep_their_shortest_digits() {
    let proto = r#"syntax = "proto3"; import "google/protobuf/wrappers.proto";
        message M { repeated double d = 1; repeated float f = 2; map<string, google.protobuf.FloatValue> m = 3; }
        service S { rpc Echo(M) returns (M); }"#;
    let method = Schema::from_sources(&[("t.proto", proto)]).unwrap().method("/S/Echo").unwrap();
    let json = r#"{"d":[0.10000000149011612,0.9856906946328695],"f":[0.1,-19.99,"NaN","-Infinity"],"m":{"a":0.3}}"#;
    let messages = schema::encode(&method, json.as_bytes(), false).unwrap();
    assert_eq!(String::from_utf8(schema::decode(&method, &messages, false).unwrap()).unwrap(), json);
}
