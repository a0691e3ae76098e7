//! The packets that faults on one link read. The switch finds these modules here too.

use std::net::{Ipv4Addr, SocketAddrV4};

use crate::http::error_filter;
use crate::input::{SEPARATOR, Target, parts};

#[rustfmt::skip] // It would look for the tests in the wrong folder.
#[path = "../../crates/testbed/src/flows/http.rs"]
pub mod http;
#[path = "../../crates/testbed/src/flows/packet.rs"]
pub mod packet;
#[path = "../../crates/testbed/src/flows/segment.rs"]
mod segment;

use segment::{ACK, TcpSegment};

pub const TCP_SEGMENT: Target = (intercept, || {
    let [client, server] = [1, 2].map(|port| SocketAddrV4::new(Ipv4Addr::LOCALHOST, port));
    let data = b"GET /b HTTP/1.1\r\n\r\n";
    let request = TcpSegment { source: client, destination: server, sequence: 0, ack: 0, flags: ACK, data };
    let response = TcpSegment { source: server, destination: client, data: b"HTTP/1.1 200 OK\r\n\r\n", ..request };
    vec![[&request, &response, &request, &response].map(TcpSegment::to_packet).join(&SEPARATOR)]
});

/// The client and the server take turns.
fn intercept(input: &[u8]) {
    let mut interceptor = http::HttpInterceptor::new(error_filter());
    let mut rng = base::Seed(1).rng();
    for (turn, packet) in parts(input).enumerate() {
        for (_, forged) in interceptor.intercept(turn % 2, packet, &mut rng).unwrap_or_default() {
            assert!(TcpSegment::parse(&forged).is_some());
        }
    }
}
