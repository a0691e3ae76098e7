//! One end of a TCP connection, as a pure state machine, after RFC 9293 and Linux's timers.
//!
//! It has the handshake, flow control, retransmission with backoff, zero-window probes, keepalive,
//! `TCP_USER_TIMEOUT` and corking. Left out are congestion control, Nagle's algorithm and delayed
//! acknowledgements.
//!
//! Links keep the segments of a connection in order. So a segment is known to be lost as soon as a
//! later one is acknowledged, as in RACK (RFC 8985).

mod options;
#[cfg(test)]
mod tests;
mod toxics;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::io::Read;
use std::rc::Rc;

use base::Time;

pub(crate) use self::options::TcpOptions;
use self::toxics::SenderToxics;
use crate::time::{MILLISECOND, NEVER, SECOND};

/// The payload of an Ethernet frame. A corked socket holds back less than this.
pub(crate) const MSS: usize = 1448;
/// Segments are as large as with segmentation offload, because each one costs system calls.
pub(crate) const MAX_SEGMENT_BYTES: usize = 64 << 10;
/// Stands in for the congestion window.
const MAX_SEGMENTS_IN_FLIGHT: usize = 128;

const MIN_RTO_NS: i64 = 200 * MILLISECOND;
const MAX_RTO_NS: i64 = 120 * SECOND;
const MAX_CORK_NS: i64 = 200 * MILLISECOND;
/// The 15 retransmissions of `tcp_retries2`.
const RETRANSMIT_TIMEOUT_NS: i64 = 924_600 * MILLISECOND;
const SYN_ACK_RETRIES: i32 = 5;

#[derive(Clone)]
pub(crate) struct Segment {
    pub kind: SegmentKind,
    /// Counts the sender's segments.
    number: u64,
    /// The number of the latest segment that the sender has received.
    echo: u64,
    /// The sender has received all bytes before this position.
    ack: u64,
    /// The starts of the chunks that it has received beyond that, in order.
    selective_acks: Vec<u64>,
    /// The end of the sender's receive window.
    window_end: u64,
}

#[derive(Clone)]
pub(crate) enum SegmentKind {
    Syn,
    SynAck,
    Ack,
    /// Asks for an acknowledgement.
    Probe,
    Data(Chunk),
    Reset,
}

impl Segment {
    pub const RESET: Segment =
        Segment { kind: SegmentKind::Reset, number: 0, echo: 0, ack: 0, selective_acks: Vec::new(), window_end: 0 };

    pub fn data_bytes(&self) -> usize {
        if let SegmentKind::Data(chunk) = &self.kind { chunk.bytes.len() } else { 0 }
    }
}

/// Shows the header, and never the data.
impl fmt::Display for Segment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.kind {
            SegmentKind::Syn => f.write_str("SYN")?,
            SegmentKind::SynAck => f.write_str("SYN-ACK")?,
            SegmentKind::Ack => f.write_str("ACK")?,
            SegmentKind::Probe => f.write_str("a probe")?,
            SegmentKind::Data(chunk) if chunk.bytes.is_empty() => f.write_str("FIN")?,
            SegmentKind::Data(chunk) => write!(f, "bytes {}..{}", chunk.start, chunk.end())?,
            SegmentKind::Reset => return f.write_str("RST"),
        }
        write!(f, ", ack {}, window to {}", self.ack, self.window_end)
    }
}

/// A part of the stream. An empty one is the FIN, which takes one position.
#[derive(Clone)]
pub(crate) struct Chunk {
    start: u64,
    bytes: Rc<Vec<u8>>,
}

impl Chunk {
    fn end(&self) -> u64 {
        self.start + self.bytes.len().max(1) as u64
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum TcpState {
    #[default]
    SynSent,
    SynReceived,
    Established,
}

/// The timer that runs while an answer is outstanding.
#[derive(Clone, Copy)]
struct Retry {
    since: i64,
    at: i64,
    interval: i64,
}

/// The peer has not answered in time.
pub(crate) struct TimedOut;

#[derive(Default)]
pub(crate) struct Tcp {
    state: TcpState,
    pub options: TcpOptions,
    /// The application has closed its socket, and reads no more.
    orphaned: bool,
    /// The latest send had `MSG_MORE`.
    expects_more: bool,
    /// The application has ended its stream before the peer did.
    closed_first: bool,
    opened: i64,
    outbox: Vec<Segment>,
    segments_sent: u64,

    /// `None` until its flow has a toxic.
    pub toxics: Option<Box<SenderToxics>>,
    unsent: VecDeque<u8>,
    /// Nothing is sent from the lowest of these positions on.
    holds: Vec<u64>,
    /// Invariant: acknowledged <= sent.
    sent: u64,
    acknowledged: u64,
    peer_window_end: u64,
    /// Each chunk with the number of its latest segment, in that order.
    in_flight: VecDeque<(u64, Chunk)>,
    closing: bool,
    fin_sent: bool,
    corked_until: Option<i64>,
    retry: Option<Retry>,

    received: u64,
    out_of_order: BTreeMap<u64, Chunk>,
    window_end: u64,
    echo: u64,
    owes_ack: bool,
    fin_received: bool,
    last_heard: i64,
    unanswered_probes: i32,
    last_probe: i64,
}

impl Tcp {
    /// An end that sends a SYN, or that is about to receive one.
    pub fn new(state: TcpState, options: TcpOptions, now: i64) -> Tcp {
        assert_ne!(state, TcpState::Established, "a connection begins with a handshake");
        let window_end = options.receive_buffer as u64;
        let mut tcp = Tcp { state, options, opened: now, window_end, ..Tcp::default() };
        if state == TcpState::SynSent {
            tcp.emit(SegmentKind::Syn);
        }
        tcp
    }

    pub fn state(&self) -> TcpState {
        self.state
    }

    pub fn is_orphaned(&self) -> bool {
        self.orphaned
    }

    pub fn closed_first(&self) -> bool {
        self.closed_first
    }

    /// The bytes in the send buffer.
    pub fn queued(&self) -> usize {
        (self.sent - self.acknowledged) as usize + self.unsent.len()
    }

    /// The free bytes of the send buffer; `None` if the application cannot send.
    pub fn room(&self) -> Option<usize> {
        let is_blocked = self.toxics.as_ref().is_some_and(|toxics| toxics.chain.is_full());
        let room = if is_blocked { 0 } else { (self.options.send_buffer as usize).saturating_sub(self.queued()) };
        (self.state == TcpState::Established && !self.closing).then_some(room)
    }

    /// Queues data. With `expects_more`, a partial frame is held back for a while.
    pub fn write(&mut self, bytes: &[u8], expects_more: bool) {
        self.expects_more = expects_more;
        if let Some(toxics) = &mut self.toxics {
            return toxics.written.extend(bytes);
        }
        debug_assert!(!self.fin_sent, "no data follows the FIN");
        self.unsent.extend(bytes);
    }

    /// The position of the next byte that is written.
    pub fn written(&self) -> u64 {
        let in_toxics = self.toxics.as_ref().map_or(0, |toxics| toxics.chain.held_bytes());
        self.sent + (self.unsent.len() + in_toxics) as u64
    }

    /// Keeps the data from this position on in the send buffer.
    pub fn hold(&mut self, position: u64) {
        self.holds.push(position);
    }

    /// Undoes one [`hold`](Tcp::hold).
    pub fn release(&mut self, position: u64) {
        if let Some(index) = self.holds.iter().position(|held| *held == position) {
            self.holds.swap_remove(index);
        }
    }

    /// Ends the stream after what has been written.
    pub fn shut_down(&mut self) {
        self.closed_first |= !self.closing && !self.fin_received;
        self.closing = true;
    }

    /// As [`shut_down`](Tcp::shut_down), and the application reads no more.
    pub fn close(&mut self) {
        self.orphaned = true;
        self.shut_down();
    }

    /// Whether both streams have ended and been acknowledged.
    pub fn is_finished(&self) -> bool {
        self.fin_received && self.fin_acknowledged()
    }

    fn fin_acknowledged(&self) -> bool {
        self.fin_sent && self.acknowledged == self.sent
    }

    /// Whether the window would be worth an update if the application had read everything.
    pub fn window_is_stale(&self) -> bool {
        self.grown_window(0).is_some()
    }

    /// Opens the window, given the bytes that the application has not read.
    pub fn update_window(&mut self, unread: usize) {
        if let Some(end) = self.grown_window(unread) {
            self.window_end = end;
            self.owes_ack = true;
        }
    }

    fn grown_window(&self, unread: usize) -> Option<u64> {
        let buffer = self.options.receive_buffer as u64;
        let end = self.received.saturating_sub(unread as u64) + buffer;
        (end >= self.window_end + buffer / 4).then_some(end)
    }

    /// Whether the listener waits for data before it accepts the connection.
    pub fn defers_accept(&self, now: i64) -> bool {
        now < self.opened + i64::from(self.options.defer_accept_s) * SECOND
    }

    /// Takes any segment but a reset. Returns the data that is now in order; empty data is the FIN.
    pub fn receive(&mut self, segment: Segment, now: i64) -> Vec<Rc<Vec<u8>>> {
        debug_assert!(!matches!(segment.kind, SegmentKind::Reset));
        self.last_heard = now;
        self.unanswered_probes = 0;
        self.echo = segment.number;
        if matches!(segment.kind, SegmentKind::Syn) {
            self.emit(SegmentKind::SynAck);
            return Vec::new();
        }
        if self.state != TcpState::Established {
            self.state = TcpState::Established;
            self.retry = None;
        }
        self.take_acknowledgement(&segment, now);
        self.owes_ack |= !matches!(segment.kind, SegmentKind::Ack);
        match segment.kind {
            SegmentKind::Data(chunk) if chunk.start >= self.received => self.reassemble(chunk),
            _ => Vec::new(),
        }
    }

    fn take_acknowledgement(&mut self, segment: &Segment, now: i64) {
        if self.in_flight.is_empty() && segment.window_end > self.peer_window_end {
            self.retry = None;
        }
        // A peer that answers zero-window probes is alive. Only a user timeout ends that wait.
        if let Some(retry) = &mut self.retry
            && self.in_flight.is_empty()
            && self.options.user_timeout_ms == 0
        {
            retry.since = now;
        }
        self.acknowledged = self.acknowledged.max(segment.ack);
        self.peer_window_end = self.peer_window_end.max(segment.window_end);
        let is_settled = |(number, chunk): &(u64, Chunk)| *number <= segment.echo || chunk.end() <= segment.ack;
        while self.in_flight.front().is_some_and(is_settled)
            && let Some((_, chunk)) = self.in_flight.pop_front()
        {
            self.retry = None;
            if chunk.end() > segment.ack && segment.selective_acks.binary_search(&chunk.start).is_err() {
                self.transmit(chunk);
            }
        }
    }

    fn reassemble(&mut self, chunk: Chunk) -> Vec<Rc<Vec<u8>>> {
        self.out_of_order.insert(chunk.start, chunk);
        let mut data = Vec::new();
        while let Some(next) = self.out_of_order.remove(&self.received) {
            self.received = next.end();
            self.fin_received = next.bytes.is_empty();
            data.push(next.bytes);
        }
        data
    }

    /// Returns the segments to send now, and starts the timers.
    pub fn flush(&mut self, now: i64, round_trip: i64) -> Vec<Segment> {
        if let Some(toxics) = &mut self.toxics {
            toxics.flush(Time(now as u64), self.closing, &mut self.unsent);
        }
        while let Some(length) = self.next_length(now) {
            let mut bytes = vec![0; length];
            self.unsent.read_exact(&mut bytes).expect("a chunk is a part of the unsent bytes");
            let chunk = Chunk { start: self.sent, bytes: Rc::new(bytes) };
            self.sent = chunk.end();
            self.fin_sent = length == 0;
            self.corked_until = None;
            self.transmit(chunk);
        }
        if self.owes_ack {
            self.emit(SegmentKind::Ack);
        }
        let window_is_closed = !self.unsent.is_empty() && self.sent >= self.peer_window_end;
        let established = self.state == TcpState::Established;
        let interval = if established { MIN_RTO_NS + round_trip } else { SECOND };
        let waits = !established || !self.in_flight.is_empty() || window_is_closed;
        if !waits {
            self.retry = None;
        } else if self.retry.is_none() {
            self.retry = Some(Retry { since: now, at: now + interval, interval });
        }
        self.assert_invariants();
        std::mem::take(&mut self.outbox)
    }

    fn assert_invariants(&self) {
        debug_assert!(self.acknowledged <= self.sent);
        debug_assert!(self.sent <= self.peer_window_end + u64::from(self.fin_sent), "only the FIN exceeds the window");
        debug_assert!(self.in_flight.len() <= MAX_SEGMENTS_IN_FLIGHT + usize::from(self.fin_sent));
        debug_assert!(self.in_flight.iter().is_sorted_by_key(|(number, _)| number));
        debug_assert!(!self.out_of_order.contains_key(&self.received), "data that is in order is delivered");
    }

    /// The length of the next new chunk, if one may be sent.
    fn next_length(&mut self, now: i64) -> Option<usize> {
        if self.unsent.is_empty() {
            let has_ended = self.toxics.as_ref().map_or(self.closing, |toxics| toxics.has_ended);
            return (has_ended && !self.fin_sent).then_some(0);
        }
        let corked = (self.options.cork != 0 || self.expects_more) && !self.closing && self.unsent.len() < MSS;
        if corked && now < *self.corked_until.get_or_insert(now + MAX_CORK_NS) {
            return None;
        }
        let end = self.holds.iter().copied().fold(self.peer_window_end, u64::min);
        let window = end.saturating_sub(self.sent) as usize;
        let length = self.unsent.len().min(window).min(MAX_SEGMENT_BYTES);
        (length > 0 && self.in_flight.len() < MAX_SEGMENTS_IN_FLIGHT).then_some(length)
    }

    fn transmit(&mut self, chunk: Chunk) {
        self.emit(SegmentKind::Data(chunk.clone()));
        self.in_flight.push_back((self.segments_sent, chunk));
    }

    fn emit(&mut self, kind: SegmentKind) {
        self.segments_sent += 1;
        self.owes_ack = false;
        self.outbox.push(Segment {
            kind,
            number: self.segments_sent,
            echo: self.echo,
            ack: self.received,
            selective_acks: self.out_of_order.keys().copied().collect(),
            window_end: self.window_end,
        });
    }

    /// When [`expire`](Tcp::expire) must be called next.
    pub fn deadline(&self, now: i64) -> i64 {
        let timer = match self.retry {
            Some(retry) => retry.at.min(retry.since + self.retry_timeout()),
            None => self.next_keepalive().min(self.orphan_deadline()),
        };
        let toxics = self.toxics.as_deref().map_or(NEVER, SenderToxics::deadline);
        timer.min(toxics).min(self.corked_until.filter(|until| *until > now).unwrap_or(NEVER))
    }

    /// Acts on the timers that are due.
    pub fn expire(&mut self, now: i64) -> Result<(), TimedOut> {
        match self.retry {
            Some(retry) if now >= retry.since + self.retry_timeout() => return Err(TimedOut),
            Some(retry) if now >= retry.at => {
                let interval = (2 * retry.interval).min(MAX_RTO_NS);
                self.retry = Some(Retry { at: now + interval, interval, ..retry });
                self.retransmit();
            }
            None if now >= self.orphan_deadline() => return Err(TimedOut),
            None if now >= self.next_keepalive() => return self.send_keepalive(now),
            _ => {}
        }
        Ok(())
    }

    fn retransmit(&mut self) {
        match (self.state, self.in_flight.pop_front()) {
            (TcpState::SynSent, _) => self.emit(SegmentKind::Syn),
            (TcpState::SynReceived, _) => self.emit(SegmentKind::SynAck),
            (TcpState::Established, Some((_, chunk))) => self.transmit(chunk),
            (TcpState::Established, None) => self.emit(SegmentKind::Probe),
        }
    }

    fn retry_timeout(&self) -> i64 {
        match self.state {
            TcpState::SynSent => connect_timeout(&self.options),
            TcpState::SynReceived => {
                handshake_timeout(SYN_ACK_RETRIES) + 2 * i64::from(self.options.defer_accept_s.max(0)) * SECOND
            }
            TcpState::Established => user_timeout(&self.options).unwrap_or(RETRANSMIT_TIMEOUT_NS),
        }
    }

    fn next_keepalive(&self) -> i64 {
        match (self.options.keepalive, self.unanswered_probes) {
            (0, _) => NEVER,
            (_, 0) => self.last_heard + i64::from(self.options.keepalive_idle_s) * SECOND,
            _ => self.last_probe + i64::from(self.options.keepalive_interval_s) * SECOND,
        }
    }

    fn send_keepalive(&mut self, now: i64) -> Result<(), TimedOut> {
        let gives_up = match user_timeout(&self.options) {
            Some(timeout) => self.unanswered_probes > 0 && now - self.last_heard >= timeout,
            None => self.unanswered_probes >= self.options.keepalive_probes,
        };
        if gives_up {
            return Err(TimedOut);
        }
        self.unanswered_probes += 1;
        self.last_probe = now;
        self.emit(SegmentKind::Probe);
        Ok(())
    }

    /// When a closed socket stops waiting for the peer's FIN.
    fn orphan_deadline(&self) -> i64 {
        let waits = self.orphaned && self.fin_acknowledged();
        if waits { self.last_heard + i64::from(self.options.fin_timeout_s.clamp(1, 120)) * SECOND } else { NEVER }
    }
}

fn user_timeout(options: &TcpOptions) -> Option<i64> {
    (options.user_timeout_ms > 0).then(|| i64::from(options.user_timeout_ms) * MILLISECOND)
}

/// How long a `connect` tries.
pub(crate) fn connect_timeout(options: &TcpOptions) -> i64 {
    handshake_timeout(options.syn_retries).min(user_timeout(options).unwrap_or(NEVER))
}

/// The sum of waits of 1, 2, 4, ... seconds.
fn handshake_timeout(retries: i32) -> i64 {
    (0..=retries).map(|retry| (SECOND << retry.min(7)).min(MAX_RTO_NS)).sum()
}
