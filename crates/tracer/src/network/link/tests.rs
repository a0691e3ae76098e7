use base::Seed;

use super::*;
use crate::time::MILLISECOND;

const A: NodeIndex = NodeIndex(0);
const B: NodeIndex = NodeIndex(1);
const THERE: PacketPath = PacketPath { from: A, to: B, ports: Some([40_000, 80]) };
const BACK: PacketPath = PacketPath { from: B, to: A, ports: Some([80, 40_000]) };

fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn send_segment(links: &mut Links, path: PacketPath, now: i64, rng: &mut Rng) -> Transit {
    match links.send_segment(path, &Segment::RESET, now, rng) {
        Departure::Sent(transit) => transit,
        other => panic!("only the fault of a flow causes {other:?}"),
    }
}

/// Links with any distance, delay, jitter and duplication.
fn random_links(reorder: f64, rng: &mut Rng) -> Links {
    let mut links = Links::new(3, ms(1)..=ms(rng.within(1..=5)));
    for PacketPath { from, to, .. } in [THERE, BACK] {
        links.set_distance(from, to, ms(rng.below(50)));
        links.set_rule(from, to, LinkRule { delay: ms(rng.below(50)), jitter: ms(rng.below(50)), ..LinkRule::CLEAR });
        let mut rule = PacketRule::CLEAR;
        rule.duplicate = rng.unit();
        rule.reorder = reorder;
        rule.hold = ms(rng.within(20..=50));
        links.set_packet_rule(from, to, rule);
    }
    links
}

#[test]
fn a_cut_drops_the_packets_under_way_in_one_direction() {
    let rng = &mut Seed(1).rng();
    let mut links = Links::new(3, ms(1)..=ms(1));
    let under_way = send_segment(&mut links, THERE, 0, rng);
    links.set_rule(A, B, LinkRule::CUT);
    assert!(links.drops_segment(under_way.path, rng));
    assert!(!links.drops_segment(BACK, rng));
    assert_eq!(links.stats(A, B), LinkStats { held: 1, ..LinkStats::default() });
    assert_eq!(links.stats(B, A), LinkStats::default());
}

#[test]
fn a_packet_arrives_if_the_cut_heals_while_it_is_under_way() {
    let rng = &mut Seed(1).rng();
    let mut links = Links::new(3, ms(1)..=ms(1));
    links.set_rule(A, B, LinkRule::CUT);
    let under_way = send_segment(&mut links, THERE, 0, rng);
    assert_eq!(links.set_rule(A, B, LinkRule::CLEAR), LinkRule::CUT);
    assert!(!links.drops_segment(under_way.path, rng));
}

#[test]
fn distance_and_delay_add_up_but_only_delay_counts_as_a_fault() {
    let rng = &mut Seed(1).rng();
    let mut links = Links::new(3, ms(1)..=ms(1));
    links.set_distance(A, B, ms(20));
    for (delay, arrival) in [(0, 21), (300, 321)] {
        links.set_rule(A, B, LinkRule { delay: ms(delay), ..LinkRule::CLEAR });
        let transit = send_segment(&mut links, THERE, 0, rng);
        assert_eq!(transit.arrival, arrival * MILLISECOND);
        links.count_arrival(transit);
    }
    assert_eq!(links.stats(A, B), LinkStats { passed: 2, delayed: 1, ..LinkStats::default() });
}

#[test]
fn loss_and_duplication_have_their_rates_and_are_counted() {
    let rng = &mut Seed(1).rng();
    let mut links = Links::new(3, ms(1)..=ms(1));
    links.set_rule(A, B, LinkRule { loss: 0.3, ..LinkRule::CLEAR });
    let mut rule = PacketRule::CLEAR;
    rule.duplicate = 0.1;
    links.set_packet_rule(A, B, rule);
    let duplicated = (0..10_000).filter(|now| send_segment(&mut links, THERE, *now, rng).copies == 2).count();
    assert!((900..1100).contains(&duplicated), "{duplicated}");
    assert_eq!(links.packet_counters(A, B).duplicated, duplicated as u64);
    let lost = (0..10_000).filter(|_| links.drops_datagram(THERE, rng)).count();
    assert!((2800..3200).contains(&lost), "{lost}");
    assert_eq!(links.stats(A, B).lost, lost as u64);
}

#[test]
fn only_a_packet_rule_reorders_datagrams() {
    for seed in 0..100 {
        let rng = &mut Seed(seed).rng();
        for reorder in [0.0, 0.5] {
            let mut links = random_links(reorder, rng);
            let sent = (0..100).map(|step| links.send_datagram(THERE, 100, step * MILLISECOND, rng).unwrap());
            assert_eq!(sent.is_sorted_by_key(|transit| transit.arrival), reorder == 0.0, "seed {seed}");
        }
    }
}

/// Otherwise TCP would retransmit what a slow link has not lost.
#[test]
fn no_round_trip_exceeds_the_bound_that_tcp_gets() {
    for seed in 0..100 {
        let rng = &mut Seed(seed).rng();
        let mut links = random_links(rng.unit(), rng);
        let mut now = 0;
        for _ in 0..100 {
            let bound = links.max_round_trip_ns(THERE, 100, now);
            let request = send_segment(&mut links, THERE, now, rng);
            let reply = send_segment(&mut links, BACK, request.arrival, rng);
            assert!((2 * MILLISECOND..=bound).contains(&(reply.arrival - now)), "seed {seed}");
            now = reply.arrival;
        }
    }
}
