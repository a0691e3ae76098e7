use base::{Rng, Seed};
use rustix::io::Errno;

use super::*;

const LATENCY_NS: i64 = MILLISECOND;
const HOUR: i64 = 3600 * SECOND;
const CLIENT: usize = 0;
const SERVER: usize = 1;

/// One end, and what its application has seen.
struct End {
    tcp: Tcp,
    /// The segments on their way to it, with their times of arrival.
    incoming: VecDeque<(i64, Segment)>,
    received: Vec<u8>,
    fins: usize,
    is_reading: bool,
    unread: usize,
    /// When it sent each segment.
    sent_at: Vec<i64>,
    timed_out_at: Option<i64>,
}

/// Two ends on a wire that keeps the order of segments, as the links do.
struct Pair {
    ends: [End; 2],
    now: i64,
    loss: f64,
    duplication: f64,
    rng: Rng,
}

impl End {
    fn new(state: TcpState, options: TcpOptions) -> End {
        End {
            tcp: Tcp::new(state, options, 0),
            incoming: VecDeque::new(),
            received: Vec::new(),
            fins: 0,
            is_reading: true,
            unread: 0,
            sent_at: Vec::new(),
            timed_out_at: None,
        }
    }

    fn next_event(&self, now: i64) -> i64 {
        if self.timed_out_at.is_some() {
            return NEVER;
        }
        let arrival = self.incoming.front().map_or(NEVER, |(at, _)| *at);
        arrival.min(self.tcp.deadline(now))
    }

    fn step(&mut self, now: i64) {
        if self.incoming.front().is_some_and(|(at, _)| *at <= now) {
            let (_, segment) = self.incoming.pop_front().unwrap();
            for bytes in self.tcp.receive(segment, now) {
                assert_eq!(self.fins, 0, "nothing follows the FIN");
                self.fins += usize::from(bytes.is_empty());
                self.received.extend(bytes.iter());
                self.unread += bytes.len();
            }
            assert!(self.unread <= self.tcp.options.receive_buffer as usize, "the sender respects the window");
        } else if self.tcp.expire(now).is_err() {
            self.timed_out_at = Some(now);
        }
    }
}

impl Pair {
    fn new(options: TcpOptions) -> Pair {
        let ends = [End::new(TcpState::SynSent, options), End::new(TcpState::SynReceived, options)];
        Pair { ends, now: 0, loss: 0.0, duplication: 0.0, rng: Seed(0).rng() }
    }

    /// One second after the start. The client received its last segment at `2 * LATENCY_NS`.
    fn connected(options: TcpOptions) -> Pair {
        let mut pair = Pair::new(options);
        pair.run(SECOND);
        pair.ends.iter_mut().for_each(|end| end.sent_at.clear());
        pair
    }

    fn client(&mut self) -> &mut Tcp {
        &mut self.ends[CLIENT].tcp
    }

    fn flush(&mut self, side: usize) {
        let end = &mut self.ends[side];
        if end.is_reading {
            end.unread = 0;
            end.tcp.update_window(0);
        }
        for segment in end.tcp.flush(self.now, 2 * LATENCY_NS) {
            self.ends[side].sent_at.push(self.now);
            if !self.rng.chance(self.loss) {
                let copies = 1 + usize::from(self.rng.chance(self.duplication));
                self.ends[1 - side].incoming.extend(std::iter::repeat_n((self.now + LATENCY_NS, segment), copies));
            }
        }
    }

    fn run(&mut self, duration: i64) {
        let until = self.now + duration;
        loop {
            self.flush(CLIENT);
            self.flush(SERVER);
            let events = [CLIENT, SERVER].map(|side| (self.ends[side].next_event(self.now), side));
            let (at, side) = events[CLIENT].min(events[SERVER]);
            if at > until {
                self.now = until;
                return;
            }
            self.now = self.now.max(at);
            self.ends[side].step(self.now);
        }
    }
}

fn options(values: &[(i32, i32, i32)]) -> TcpOptions {
    let mut options = TcpOptions::default();
    for &(level, name, value) in values {
        assert_eq!(options.set(level, name, value), Ok(true));
    }
    options
}

#[test]
fn a_client_can_send_after_one_round_trip() {
    let mut pair = Pair::new(TcpOptions::default());
    pair.run(2 * LATENCY_NS - 1);
    assert_eq!(pair.client().room(), None);
    pair.run(1);
    assert_eq!(pair.client().room(), Some(2 << 20));
    assert_eq!(pair.ends[SERVER].tcp.state(), TcpState::SynReceived);
    pair.run(LATENCY_NS);
    assert_eq!(pair.ends[SERVER].tcp.state(), TcpState::Established);
}

#[test]
fn an_idle_connection_has_no_timer() {
    let pair = Pair::connected(TcpOptions::default());
    assert_eq!(pair.ends.each_ref().map(|end| end.next_event(pair.now)), [NEVER; 2]);
}

#[test]
fn a_syn_is_repeated_with_backoff_for_127_seconds() {
    let mut pair = Pair::new(TcpOptions::default());
    pair.loss = 1.0;
    pair.run(HOUR);
    assert_eq!(pair.ends[CLIENT].sent_at, [0, 1, 3, 7, 15, 31, 63].map(|seconds| seconds * SECOND));
    assert_eq!(pair.ends[CLIENT].timed_out_at, Some(127 * SECOND));
}

#[test]
fn unacknowledged_data_times_out_after_15_retransmissions() {
    let mut pair = Pair::connected(TcpOptions::default());
    pair.loss = 1.0;
    pair.client().write(b"lost", false);
    pair.run(HOUR);
    assert_eq!(pair.ends[CLIENT].sent_at.len(), 1 + 15);
    assert_eq!(pair.ends[CLIENT].timed_out_at, Some(SECOND + 924_600 * MILLISECOND));
}

#[test]
fn a_user_timeout_ends_the_retransmissions() {
    let mut pair = Pair::connected(options(&[(libc::SOL_TCP, libc::TCP_USER_TIMEOUT, 5000)]));
    pair.loss = 1.0;
    pair.client().write(b"lost", false);
    pair.run(HOUR);
    assert_eq!(pair.ends[CLIENT].timed_out_at, Some(6 * SECOND));
}

#[test]
fn a_later_acknowledgement_repairs_a_loss_without_the_timer() {
    let mut pair = Pair::connected(TcpOptions::default());
    pair.loss = 1.0;
    pair.client().write(b"one ", false);
    pair.run(0);
    pair.loss = 0.0;
    pair.client().write(b"two", false);
    pair.run(3 * LATENCY_NS);
    assert_eq!(pair.ends[SERVER].received, b"one two");
    assert_eq!(pair.ends[CLIENT].sent_at.len(), 3, "only the lost segment is sent again");
}

#[test]
fn a_closed_window_stalls_the_sender_until_the_peer_reads() {
    let mut pair = Pair::connected(options(&[(libc::SOL_SOCKET, libc::SO_RCVBUF, 2000)]));
    pair.ends[SERVER].is_reading = false;
    pair.client().write(&[7; 10_000], false);
    pair.run(HOUR);
    assert_eq!(pair.client().queued(), 6000);
    assert_eq!(pair.ends[CLIENT].timed_out_at, None);
    pair.ends[SERVER].is_reading = true;
    pair.run(10 * LATENCY_NS);
    assert_eq!(pair.ends[SERVER].received.len(), 10_000);
}

#[test]
fn keepalive_ends_only_a_connection_whose_peer_is_silent() {
    let keepalive = options(&[
        (libc::SOL_SOCKET, libc::SO_KEEPALIVE, 1),
        (libc::SOL_TCP, libc::TCP_KEEPIDLE, 10),
        (libc::SOL_TCP, libc::TCP_KEEPINTVL, 2),
        (libc::SOL_TCP, libc::TCP_KEEPCNT, 3),
    ]);
    for (loss, expected) in [(0.0, None), (1.0, Some(2 * LATENCY_NS + (10 + 3 * 2) * SECOND))] {
        let mut pair = Pair::connected(keepalive);
        pair.loss = loss;
        pair.run(HOUR);
        assert_eq!(pair.ends[CLIENT].timed_out_at, expected);
    }
}

#[test]
fn a_partial_frame_waits_200_ms_for_more() {
    for (length, delay) in [(MSS - 1, 200 * MILLISECOND), (MSS, 0)] {
        let mut pair = Pair::connected(TcpOptions::default());
        pair.client().write(&vec![7; length], true);
        pair.run(SECOND);
        assert_eq!(pair.ends[CLIENT].sent_at, [SECOND + delay]);
    }
}

#[test]
fn the_limit_on_segments_in_flight_holds_data_back_but_not_the_fin() {
    for (writes, segments) in [(128, 129), (129, 128)] {
        let mut pair = Pair::connected(TcpOptions::default());
        for _ in 0..writes {
            pair.client().write(b"x", false);
            pair.run(0);
        }
        pair.client().shut_down();
        pair.run(0);
        assert_eq!(pair.ends[CLIENT].sent_at.len(), segments);
        pair.run(SECOND);
        assert_eq!(pair.ends[SERVER].received.len(), writes);
        assert_eq!(pair.ends[SERVER].fins, 1);
    }
}

#[test]
fn a_half_closed_connection_still_receives() {
    let mut pair = Pair::connected(TcpOptions::default());
    pair.client().shut_down();
    pair.run(HOUR);
    assert_eq!(pair.client().room(), None);
    assert!(!pair.client().is_finished());
    pair.ends[SERVER].tcp.write(b"reply", false);
    pair.ends[SERVER].tcp.shut_down();
    pair.run(SECOND);
    assert_eq!(pair.ends[CLIENT].received, b"reply");
    assert_eq!(pair.ends.each_ref().map(|end| end.tcp.closed_first()), [true, false]);
    assert!(pair.ends.iter().all(|end| end.tcp.is_finished()));
}

#[test]
fn a_closed_socket_waits_a_minute_for_the_fin_of_its_peer() {
    let mut pair = Pair::connected(TcpOptions::default());
    pair.client().close();
    pair.run(HOUR);
    assert_eq!(pair.ends[CLIENT].timed_out_at, Some(61 * SECOND + 2 * LATENCY_NS));
}

#[test]
fn options_are_adjusted_or_refused_as_by_linux() {
    let mut options = TcpOptions::default();
    for (requested, granted) in [(1, 4608), (10_000, 20_000), (-1, 425_984)] {
        assert_eq!(options.set(libc::SOL_SOCKET, libc::SO_SNDBUF, requested), Ok(true));
        assert_eq!(options.get(libc::SOL_SOCKET, libc::SO_SNDBUF), Some(granted));
    }
    assert_eq!(options.set(libc::SOL_TCP, libc::TCP_KEEPCNT, 0), Err(Errno::INVAL));
    assert_eq!(options.set(libc::SOL_TCP, libc::TCP_NODELAY, 1), Ok(false));
}

#[test]
fn both_streams_arrive_whole_and_in_order_despite_loss_and_duplication() {
    for seed in 0..200 {
        let mut rng = Seed(seed).rng();
        let buffer = *rng.pick(&[1, 5000, 100_000]);
        let mut pair = Pair::new(options(&[(libc::SOL_SOCKET, libc::SO_RCVBUF, buffer)]));
        pair.rng = Seed(seed).derive("wire").rng();
        pair.duplication = rng.unit() / 2.0;
        let mut written = [Vec::new(), Vec::new()];
        for _ in 0..60 {
            pair.loss = *rng.pick(&[0.0, 0.1, 0.5, 1.0]);
            let side = *rng.pick(&[CLIENT, SERVER]);
            let end = &mut pair.ends[side];
            end.is_reading = rng.chance(0.7);
            if end.tcp.room().is_some() {
                let bytes: Vec<u8> = (0..rng.within(1..=3000)).map(|_| rng.next_u64() as u8).collect();
                end.tcp.write(&bytes, rng.chance(0.2));
                written[side].extend(bytes);
            }
            pair.run(*rng.pick(&[0, LATENCY_NS, 500 * MILLISECOND]));
            assert!(written[side].starts_with(&pair.ends[1 - side].received), "seed {seed}");
        }
        pair.loss = 0.0;
        pair.run(HOUR);
        for end in &mut pair.ends {
            end.is_reading = true;
            end.tcp.shut_down();
        }
        pair.run(HOUR);
        for (side, end) in pair.ends.iter().enumerate() {
            assert!(end.received == written[1 - side], "seed {seed}");
            assert_eq!(end.fins, 1, "seed {seed}");
            assert!(end.tcp.is_finished(), "seed {seed}");
        }
    }
}
