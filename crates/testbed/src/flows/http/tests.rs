use base::{NodeId, Seed};
use fault::{FlowFault, HTTP_ERROR};

use super::*;

/// Both have 16 bytes.
const REQUEST: &str = "GET / HTTP/1.1\n\n";
const RESPONSE: &str = "HTTP/1.1 200 OK\n";

/// Each step is a segment (sender, sequence number, acknowledgement, data) and what replaces it.
fn check(options: &str, steps: &[(usize, u32, u32, &str, &str)]) {
    let document = plan::Document::parse("plan.toml", options).unwrap();
    let effect = (HTTP_ERROR.read)(&document.root()).unwrap();
    let fault: &FlowFault = effect.mechanism().unwrap().downcast_ref().unwrap();
    let flow = fault.flow(NodeId(0), 2, |_| None).unwrap();
    let mut interceptor = HttpInterceptor::new(HttpFilter::from_flow(&flow).unwrap());
    for &(sender, sequence, ack, data, expected) in steps {
        let [source, destination] = by_end(sender, ["10.0.0.1:9", "10.0.0.2:80"]).map(|it| it.parse().unwrap());
        let (flags, data) = if data == "SYN-ACK" { (SYN | ACK, "") } else { (ACK, data) };
        let packet = TcpSegment { source, destination, sequence, ack, flags, data: data.as_bytes() }.to_packet();
        let seen = match interceptor.intercept(sender, &packet, &mut Seed(1).rng()) {
            Some(packets) => Vec::from_iter(packets.iter().map(describe)).join("; "),
            None => "passes".into(),
        };
        assert_eq!(seen, expected);
    }
}

fn describe((_, packet): &ForgedPacket) -> String {
    let segment = TcpSegment::parse(packet).unwrap();
    let receiver = if segment.destination.port() == 80 { "server" } else { "client" };
    format!("{receiver} gets {}..{} ack {}", segment.sequence, segment.end(), segment.ack)
}

#[test]
fn the_body_of_an_answered_request_is_discarded() {
    check(
        "",
        &[
            (CLIENT, 0, 500, REQUEST, "client gets 500..591 ack 16; server gets 0..1 ack 500"),
            (CLIENT, 16, 591, "", "server gets 1..1 ack 500"),
            (CLIENT, 16, 591, "body", "client gets 591..591 ack 20"),
        ],
    );
}

#[test]
fn a_lost_response_is_sent_again() {
    check(
        "when = 'after'",
        &[
            (CLIENT, u32::MAX, 500, REQUEST, "passes"),
            (SERVER, 499, u32::MAX, "SYN-ACK", "passes"),
            (SERVER, 500, 15, RESPONSE, "client gets 500..591 ack 15; server gets 15..16 ack 500"),
            (SERVER, 500, 16, RESPONSE, "client gets 500..591 ack 15"),
            (CLIENT, 15, 591, "", "server gets 16..16 ack 516"),
        ],
    );
}

#[test]
fn a_request_that_the_server_has_received_passes_again() {
    check("", &[(SERVER, 500, 16, RESPONSE, "passes"), (CLIENT, 0, 500, REQUEST, "passes")]);
}
