use std::time::Duration;

use base::{NodeId, Seed};
use fault::{FAULTS, Flow, Schedule, Topology};

use super::*;

/// Both have 14 bytes.
const PING: &str = "*1\r\n$4\r\nPING\r\n";
const EXEC: &str = "*1\r\n$4\r\nEXEC\r\n";

fn flow(options: &str) -> Flow {
    let plan = format!("fault = {{ target = 'n1', matching = 'EXEC|COMMIT', {options} }}");
    let document = plan::Document::parse("plan.toml", &plan).unwrap();
    let spec = Schedule::read_fault(FAULTS, &[], &document.root().section("fault"), &Topology::new(2)).unwrap();
    spec.flows().unwrap().flow(NodeId(0), 2, |_| None).unwrap()
}

/// Each step is a segment (sender, sequence number, acknowledgement, data) and what replaces it.
fn check(options: &str, steps: &[(usize, u32, u32, &str, &str)]) -> CallInterceptor {
    let mut interceptor = CallInterceptor::new(CallFilter::from_flow(&flow(options)).unwrap());
    for &(sender, sequence, ack, data, expected) in steps {
        let [source, destination] = by_end(sender, ["10.0.0.1:9", "10.0.0.2:80"]).map(|it| it.parse().unwrap());
        let (flags, data) = if data == "SYN" { (SYN, "") } else { (ACK, data) };
        let packet = TcpSegment { source, destination, sequence, ack, flags, data: data.as_bytes() }.to_packet();
        let seen = match interceptor.intercept(Time::ZERO, sender, &packet, &mut Seed(1).rng()) {
            Some(packets) => describe(packets.into_iter().map(|(_, packet)| packet).collect()),
            None => "passes".into(),
        };
        assert_eq!(seen, expected);
    }
    interceptor
}

fn describe(packets: Vec<Vec<u8>>) -> String {
    let texts = packets.iter().map(|packet| {
        let segment = TcpSegment::parse(packet).unwrap();
        let receiver = if segment.destination.port() == 80 { "server" } else { "client" };
        let end = if segment.has(RST) { "reset".to_string() } else { segment.end().to_string() };
        format!("{receiver} {}..{end}", segment.sequence)
    });
    Vec::from_iter(texts).join(", ")
}

#[test]
fn earlier_calls_of_a_pipeline_pass_and_a_lost_reset_is_repeated() {
    check(
        "kind = 'reset', limit = 1",
        &[
            (
                CLIENT,
                u32::MAX,
                500,
                &[PING, EXEC].concat(),
                "server 4294967295..13, server 13..reset, client 500..reset",
            ),
            (CLIENT, 13, 500, EXEC, "client 500..reset"),
            (CLIENT, 99, 0, "SYN", "passes"),
            (CLIENT, 100, 700, EXEC, "passes"),
        ],
    );
}

#[test]
fn repeated_and_reordered_data_is_decoded_once() {
    check(
        "kind = 'lost-reply', nth = 2",
        &[
            (CLIENT, 0, 500, EXEC, "passes"),
            (CLIENT, 0, 500, EXEC, "passes"),
            (CLIENT, 28, 500, EXEC, ""),
            (CLIENT, 0, 500, &[EXEC, PING, EXEC].concat(), "passes"),
            (SERVER, 500, 42, "*0\r\n+PONG\r\n*0\r\n", "client 500..511, client 511..reset, server 42..reset"),
        ],
    );
}

#[test]
fn data_that_passed_before_the_fault_leaves_no_gap() {
    check(
        "kind = 'reset'",
        &[
            (SERVER, 500, 0, "", "passes"),
            (SERVER, 500, 14, "+PONG\r\n", "passes"),
            (CLIENT, 14, 507, EXEC, "server 14..reset, client 507..reset"),
        ],
    );
}

#[test]
fn a_commit_that_was_prepared_before_the_fault_is_known_by_its_reply() {
    check(
        "kind = 'lost-reply'",
        &[
            (CLIENT, 0, 500, "B\0\0\0\x0f\0S_1\0\0\0\0\0\0\0E\0\0\0\x09\0\0\0\0\x01S\0\0\0\x04", "passes"),
            (SERVER, 500, 31, "2\0\0\0\x04C\0\0\0\x0bCOMMIT\0Z\0\0\0\x05I", "client 500..reset, server 31..reset"),
        ],
    );
}

#[test]
fn nothing_overtakes_a_delayed_call() {
    let mut interceptor = check(
        "kind = 'delay', delay = '1s'",
        &[
            (CLIENT, 0, 500, &[PING, EXEC].concat(), "server 0..14"),
            (SERVER, 500, 14, "+PONG\r\n", "passes"),
            (CLIENT, 14, 507, EXEC, ""),
            (CLIENT, 28, 507, PING, ""),
        ],
    );
    assert_eq!(describe(interceptor.take_due(Time::ZERO + Duration::from_millis(999))), "");
    assert_eq!(describe(interceptor.take_due(Time::ZERO + Duration::from_secs(1))), "server 14..28, server 28..42");
}

#[test]
fn the_evidence_says_that_tls_hides_the_calls() {
    let interceptor = check("kind = 'reset'", &[(CLIENT, 0, 500, "\x17\x03\x03\0\x01a", "passes")]);
    let evidence = interceptor.filter.evidence(&flow("kind = 'reset'"));
    assert!(evidence.contains("calls on the link: `turn 1` (TLS hides the requests or statements;"), "{evidence}");
}

#[test]
fn a_connection_that_the_node_opens_is_left_alone() {
    check("kind = 'reset'", &[(SERVER, 499, 0, "SYN", "passes"), (CLIENT, 0, 500, EXEC, "passes")]);
}
