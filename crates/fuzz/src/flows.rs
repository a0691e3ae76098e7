//! Fuzzes the faults that read the TCP packets of a link.

use std::net::{Ipv4Addr, SocketAddrV4};

use fault::{CallFilter, FAULTS, Flow, FlowEffect, Schedule, StreamToxic, Topology, ToxicKind};
use testbed::flows::segment::{ACK, TcpSegment};
use testbed::flows::{AddressedToxic, Ipv6Translator, PayloadFilter, PayloadInterceptor, ToxicRelay};

use crate::http::error_filter;
use crate::input::{SEPARATOR, Target, parts};

pub const TCP_SEGMENT: Target = (intercept, || {
    let [client, server] = [1, 2].map(|port| SocketAddrV4::new(Ipv4Addr::LOCALHOST, port));
    let data = b"GET /b HTTP/1.1\r\n\r\n";
    let request = TcpSegment { source: client, destination: server, sequence: 0, ack: 0, flags: ACK, data };
    let response = TcpSegment { source: server, destination: client, data: b"HTTP/1.1 200 OK\r\n\r\n", ..request };
    vec![[&request, &response, &request, &response].map(TcpSegment::to_packet).join(&SEPARATOR)]
});

fn intercept(input: &[u8]) {
    intercept_with(PayloadFilter::Http(error_filter()), input);
    for kind in ["lost-reply", "reset", "delay"] {
        intercept_with(PayloadFilter::Calls(CallFilter::from_flow(&aimed_flow(kind)).unwrap()), input);
    }
    relay_with(ToxicKind::LimitData(30), input);
    relay_with(ToxicKind::Bandwidth(100), input);
    translate(input);
}

fn translate(input: &[u8]) {
    let mut translator = Ipv6Translator::default();
    let Some(translated) = translator.translate(input) else { return };
    for segment in translator.translate_back(&translated).unwrap_or_default() {
        assert!(translator.translate(&segment).is_some());
    }
}

fn relay_with(kind: ToxicKind, input: &[u8]) {
    let mut flow = aimed_flow("reset");
    flow.effect = FlowEffect::Toxic(StreamToxic::new(kind, 0, 1.0));
    let mut relay = ToxicRelay::default();
    relay.begin(1, AddressedToxic::from_flow(&flow, &[Ipv4Addr::LOCALHOST.into()], None).unwrap());
    let mut forged = Vec::new();
    for (turn, packet) in (0..).zip(parts(input)) {
        relay.accept(base::Time(turn * 100_000_000), packet, &mut base::Seed(1).rng(), &mut forged);
    }
    assert!(!relay.is_idle());
    assert!(forged.iter().all(|packet| TcpSegment::parse(packet).is_some()));
}

fn aimed_flow(kind: &str) -> Flow {
    let text = format!("fault = {{ kind = '{kind}', target = 'n1', matching = '/b' }}");
    let document = plan::Document::parse("plan.toml", &text).unwrap();
    let spec = Schedule::read_fault(FAULTS, &[], &document.root().section("fault"), &Topology::new(2)).unwrap();
    spec.flows().unwrap().flow(base::NodeId(0), 2, |_| None).unwrap()
}

/// The client and the server take turns.
fn intercept_with(filter: PayloadFilter, input: &[u8]) {
    let mut interceptor = PayloadInterceptor::new(filter);
    let mut rng = base::Seed(1).rng();
    for (turn, packet) in parts(input).enumerate() {
        for (_, forged) in interceptor.intercept(base::Time::ZERO, turn % 2, packet, &mut rng).unwrap_or_default() {
            assert!(TcpSegment::parse(&forged).is_some());
        }
    }
}
