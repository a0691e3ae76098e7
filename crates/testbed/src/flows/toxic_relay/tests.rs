use std::time::Duration;

use fault::ToxicKind;

use super::*;

const MS: Duration = Duration::from_millis(1);

/// A relay with a latency of one second from port 1 to port 2.
fn relay() -> ToxicRelay {
    let toxic = StreamToxic::new(ToxicKind::Latency { delay: 1000 * MS, jitter: Duration::ZERO }, 0, 1.0);
    let mut relay = ToxicRelay::default();
    relay.begin(1, AddressedToxic { toxic, peers: vec![[127, 0, 0, 1].into()], node: None, port: Some(2) });
    relay
}

fn packet_from(port: u16, sequence: u32, ack: u32, data: &[u8]) -> Vec<u8> {
    let [source, destination] = [port, 3 - port].map(|port| SocketAddrV4::new([127, 0, 0, 1].into(), port));
    TcpSegment { source, destination, sequence, ack, flags: ACK, data }.to_packet()
}

fn step(relay: &mut ToxicRelay, millis: u32, packet: &[u8]) -> Vec<Vec<u8>> {
    let mut out = Vec::new();
    relay.accept(Time::ZERO + millis * MS, packet, &mut base::Seed(1).rng(), &mut out);
    out
}

#[test]
fn acknowledged_data_is_repeated_until_it_arrives_also_after_the_toxic() {
    let mut relay = relay();
    let data = packet_from(1, u32::MAX, 50, b"abc");
    let ack = packet_from(2, 50, 2, b"");
    step(&mut relay, 0, &data);
    assert!(step(&mut relay, 0, &packet_from(2, 50, u32::MAX, b"")).contains(&ack));
    assert!(step(&mut relay, 999, &[]).is_empty());
    assert!(step(&mut relay, 1000, &[]).contains(&data));
    assert_eq!(relay.end(1, None), Some(1));
    assert!(step(&mut relay, 1050, &[]).contains(&data));
    assert!(!relay.is_idle());
    step(&mut relay, 1051, &ack);
    assert!(relay.is_idle());
}

#[test]
fn data_that_was_lost_before_the_toxic_is_not_acknowledged() {
    let mut relay = relay();
    step(&mut relay, 0, &packet_from(1, 13, 50, b"def"));
    let sent = step(&mut relay, 0, &packet_from(2, 50, 10, b""));
    assert_eq!(TcpSegment::parse(sent.last().unwrap()).unwrap().ack, 10);
    assert!(step(&mut relay, 2000, &[]).is_empty());
    step(&mut relay, 2000, &packet_from(1, 10, 50, b"abc"));
    assert_eq!(step(&mut relay, 3000, &[]), [packet_from(1, 10, 50, b"abcdef")]);
}
