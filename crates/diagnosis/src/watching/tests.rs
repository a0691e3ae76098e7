use std::net::{Ipv4Addr, SocketAddrV4};

use base::{Seed, Time};

use super::sampling::hash;
use super::{ConnectionEnds, ConnectionSample, NetworkWatcher, Sender, WatchedSegment};
use crate::ActivityInterval;
use crate::activity::CallActivity;

const CLIENT: u8 = 100;
const APP: u8 = 1;
const DB: u8 = 2;
const OK: &[u8] = b"HTTP/1.1 204 No Content\r\n\r\n";

fn watcher() -> NetworkWatcher {
    NetworkWatcher::new([(APP, "app"), (DB, "db")].map(|(host, name)| (address(host), name.into())).into())
}

fn address(host: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, host)
}

fn millis(count: u64) -> Time {
    Time(count * 1_000_000)
}

fn find<'a>(interval: &'a ActivityInterval, name: &str) -> &'a CallActivity {
    interval.links.iter().find_map(|link| link.calls.get(name)).unwrap_or_else(|| panic!("{name}: {interval:?}"))
}

#[derive(Clone)]
struct TestConnection {
    ends: ConnectionEnds,
    sequences: [u32; 2],
}

impl TestConnection {
    fn open(watcher: &mut NetworkWatcher, from: u8, port: u16, to: u8) -> TestConnection {
        let client = SocketAddrV4::new(address(from), port);
        let server = SocketAddrV4::new(address(to), 80);
        watcher.add_segment(Time::ZERO, &WatchedSegment { opens: true, ..WatchedSegment::new(client, server, 0, &[]) });
        // The numbers wrap around.
        TestConnection { ends: ConnectionEnds { client, server }, sequences: [u32::MAX - 5; 2] }
    }

    fn segment<'a>(&mut self, sender: Sender, data: &'a [u8]) -> WatchedSegment<'a> {
        let mut ends = [self.ends.client, self.ends.server];
        ends.rotate_left(sender as usize);
        let sequence = self.sequences[sender as usize];
        self.sequences[sender as usize] = sequence.wrapping_add(data.len() as u32);
        WatchedSegment::new(ends[0], ends[1], sequence, data)
    }

    fn get(&mut self, watcher: &mut NetworkWatcher, at: u64, path: &str) {
        watcher
            .add_segment(millis(at), &self.segment(Sender::Client, format!("GET {path} HTTP/1.1\r\n\r\n").as_bytes()));
    }

    fn reply(&mut self, watcher: &mut NetworkWatcher, at: u64, data: &[u8]) {
        watcher.add_segment(millis(at), &self.segment(Sender::Server, data));
    }

    fn close(&mut self, watcher: &mut NetworkWatcher, at: u64, sender: Sender) {
        watcher.add_segment(millis(at), &WatchedSegment { closes: true, ..self.segment(sender, &[]) });
    }

    /// `status` is that of PostgreSQL's `ReadyForQuery`.
    fn query(&mut self, watcher: &mut NetworkWatcher, at: u64, text: &str, status: u8) {
        let message = [&[b'Q', 0, 0, 0, text.len() as u8 + 5], text.as_bytes(), &[0]].concat();
        watcher.add_segment(millis(at), &self.segment(Sender::Client, &message));
        self.reply(watcher, at, &[b'Z', 0, 0, 0, 5, status]);
    }
}

#[test]
fn an_open_call_has_its_time_in_each_interval_and_a_repeated_segment_counts_once() {
    let watcher = &mut watcher();
    let mut connection = TestConnection::open(watcher, CLIENT, 5000, APP);
    connection.clone().get(watcher, 250, "/orders/7");
    connection.get(watcher, 450, "/orders/7");
    let first = watcher.end_interval(millis(500));
    connection.reply(watcher, 1000, OK);
    let second = watcher.end_interval(millis(2000));
    let figures = |call: &CallActivity| [call.sent, call.answered, call.open_seconds, call.answered_seconds];
    assert_eq!(figures(find(&first, "GET /orders/?")), [1.0, 0.0, 0.25, 0.0]);
    assert_eq!(figures(find(&second, "GET /orders/?")), [0.0, 1.0, 0.5, 0.75]);
}

#[test]
fn a_call_lasts_until_the_last_byte_of_its_body() {
    let watcher = &mut watcher();
    let mut connection = TestConnection::open(watcher, APP, 5000, DB);
    connection.get(watcher, 0, "/export");
    connection.reply(watcher, 250, b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n");
    let first = watcher.end_interval(millis(500));
    connection.reply(watcher, 750, b"ok");
    let second = watcher.end_interval(millis(1000));
    let figures = |call: &CallActivity| [call.answered, call.open_seconds, call.answered_seconds];
    assert_eq!(figures(find(&first, "GET /export")), [0.0, 0.5, 0.0]);
    assert_eq!(figures(find(&second, "GET /export")), [1.0, 0.25, 0.75]);
    assert_eq!(second.links[0].busy_connections[&1], 0.25);
}

#[test]
fn refused_and_abandoned_calls_count_but_a_missing_page_does_not() {
    let watcher = &mut watcher();
    let [mut first, mut unused, mut probe] =
        [5000, 5001, 5002].map(|port| TestConnection::open(watcher, APP, port, DB));
    unused.close(watcher, 0, Sender::Server);
    probe.close(watcher, 0, Sender::Client);
    for status in ["503", "404"] {
        first.get(watcher, 0, "/rates");
        first.reply(watcher, 0, format!("HTTP/1.1 {status} -\r\nContent-Length: 0\r\n\r\n").as_bytes());
    }
    first.get(watcher, 250, "/rates");
    first.close(watcher, 750, Sender::Client);
    let interval = watcher.end_interval(millis(1000));
    let call = find(&interval, "GET /rates");
    assert_eq!((call.errors, call.refused, &*call.refusal), (2.0, 1.0, "503"));
    assert_eq!((call.abandoned, call.abandoned_seconds), (1.0, 0.5));
    assert_eq!(find(&interval, "connect").refused, 1.0);
}

#[test]
fn decoding_goes_on_after_a_lost_segment() {
    let watcher = &mut watcher();
    let mut connection = TestConnection::open(watcher, CLIENT, 5000, APP);
    connection.get(watcher, 0, "/first");
    connection.segment(Sender::Client, b"GET /lost HTTP/1.1\r\n\r\n");
    connection.get(watcher, 500, "/next");
    connection.reply(watcher, 750, OK);
    let interval = watcher.end_interval(millis(1000));
    assert_eq!(find(&interval, "GET /first").answered, 0.0);
    assert_eq!(find(&interval, "GET /next").answered_seconds, 0.25);
}

#[test]
fn a_transaction_is_held_during_the_call_that_fills_its_pause() {
    let watcher = &mut watcher();
    let mut db = TestConnection::open(watcher, APP, 5000, DB);
    let mut provider = TestConnection::open(watcher, APP, 5001, 3);
    watcher.add_segment(Time::ZERO, &db.segment(Sender::Client, b"\0\0\0\x10\0\x03\0\0user\0a\0\0"));
    db.reply(watcher, 0, b"Z\0\0\0\x05I");
    db.query(watcher, 0, "BEGIN", b'T');
    db.query(watcher, 250, "DELETE FROM stock", b'T');
    provider.get(watcher, 250, "/charge");
    provider.reply(watcher, 750, OK);
    db.query(watcher, 750, "COMMIT", b'I');
    let interval = watcher.end_interval(millis(1000));
    let statement = find(&interval, "DELETE FROM stock");
    assert_eq!((statement.held_seconds, statement.held_during["GET /charge"]), (0.5, 0.5));
    assert_eq!(interval.links[0].busy_connections[&1], 0.75);
}

#[test]
fn requests_that_overlap_get_no_calls() {
    let watcher = &mut watcher();
    let [mut first, mut second] = [5000, 5001].map(|port| TestConnection::open(watcher, CLIENT, port, APP));
    let mut db = TestConnection::open(watcher, APP, 5000, DB);
    for (at, overlaps) in [(0, true), (500, false)] {
        first.get(watcher, at, "/page");
        if overlaps {
            second.get(watcher, at + 1, "/page");
            second.reply(watcher, at + 2, OK);
        }
        db.get(watcher, at + 3, "/row");
        db.reply(watcher, at + 4, OK);
        first.reply(watcher, at + 5, OK);
    }
    let lone = watcher.end_interval(millis(1000)).lone_requests;
    assert_eq!(
        Vec::from_iter(lone.iter().map(|it| (it.sent, it.calls[0].to_string()))),
        [(0.5, "1 × `GET /row`".into())]
    );
}

#[test]
fn words_that_are_values_do_not_fill_the_table() {
    let watcher = &mut watcher();
    let mut connection = TestConnection::open(watcher, CLIENT, 5000, APP);
    for length in 1..=100 {
        connection.get(watcher, 0, &format!("/users/{}/cart", "x".repeat(length)));
        connection.reply(watcher, 0, OK);
    }
    assert_eq!(find(&watcher.end_interval(millis(1)), "GET /users/?/cart").answered, 68.0);
}

#[test]
fn a_sample_of_uneven_connections_gives_the_number_of_all_calls() {
    let watcher = &mut watcher();
    let mut connections = Vec::from_iter((5000..5040).map(|port| TestConnection::open(watcher, CLIENT, port, APP)));
    let mut rng = Seed(1).rng();
    let mut max_hash = u32::MAX;
    let mut last = ActivityInterval::default();
    for at in 0..=3000 {
        for _ in 0..20 {
            let connection = &mut connections[rng.below(40).min(rng.below(40)) as usize];
            for (sender, data) in [(Sender::Client, &b"GET / HTTP/1.1\r\n\r\n"[..]), (Sender::Server, OK)] {
                // What the kernel's filter does.
                let segment = connection.segment(sender, data);
                if hash(connection.ends) <= max_hash {
                    watcher.add_segment(millis(at), &segment);
                } else if rng.below(ConnectionSample::COUNT_ONE_IN.into()) == 0 {
                    watcher.add_segment(
                        millis(at),
                        &WatchedSegment { data: &[], counted_bytes: Some(data.len()), ..segment },
                    );
                }
            }
        }
        max_hash = watcher.resample(millis(at)).map_or(max_hash, |samples| samples[0].max_hash);
        if at % 1500 == 0 {
            last = watcher.end_interval(millis(at));
        }
    }
    assert!(last.links[0].sampled.is_some_and(|share| share < 0.2), "{last:?}");
    assert!((27_000.0..33_000.0).contains(&find(&last, "GET /").answered), "{last:?}");
    assert_eq!(watcher.resample(millis(4000)), Some(Vec::new()), "a quiet port is watched in full");
}
