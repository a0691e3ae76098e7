//! Decodes one TCP connection. Segments are seen where they leave their sender, so they come in
//! order, but some come twice.

use std::time::Duration;

use base::Time;
use calls::{CallDecoder, CallEvent};

use super::{CallMeter, WatchedSegment};

/// A server that closes an unused connection later has only found it idle.
const MAX_TIME_TO_REFUSE: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sender {
    Client,
    Server,
}

pub(super) struct WatchedStream {
    /// Its number in the meter.
    pub connection: u64,
    pub last_seen: Time,
    first_sequence: u32,
    /// The sequence number of each sender's next byte.
    expected: [Option<u32>; 2],
    decoder: CallDecoder,
}

impl WatchedStream {
    pub fn new(connection: u64, first: &WatchedSegment<'_>) -> WatchedStream {
        let decoder = if first.opens { CallDecoder::new() } else { CallDecoder::mid_stream() };
        WatchedStream {
            connection,
            last_seen: Time::ZERO,
            first_sequence: first.sequence,
            expected: [None; 2],
            decoder,
        }
    }

    pub fn was_opened_by(&self, segment: &WatchedSegment<'_>) -> bool {
        segment.sequence == self.first_sequence
    }

    pub fn has_gap_before(&self, sender: Sender, segment: &WatchedSegment<'_>) -> bool {
        self.known_bytes(sender, segment) < 0
    }

    pub fn read(&mut self, at: Time, sender: Sender, segment: &WatchedSegment<'_>, meter: &mut CallMeter) {
        self.last_seen = at;
        let known = self.known_bytes(sender, segment) as usize;
        let Some(data @ [_, ..]) = segment.data.get(known..) else { return };
        self.expected[sender as usize] = Some(segment.sequence.wrapping_add(segment.data.len() as u32));
        let mut events = Vec::new();
        self.decoder.set_time(at.since(Time::ZERO));
        match sender {
            Sender::Client => self.decoder.client_data(data, &mut events),
            Sender::Server => self.decoder.server_data(data, &mut events),
        }
        for event in events {
            match event {
                CallEvent::Sent { call, .. } => meter.send(self.connection, call),
                CallEvent::Replied { reply, .. } => {
                    meter.begin_reply(self.connection, Some(&reply), self.decoder.is_in_transaction());
                }
                CallEvent::Unanswered { .. } => meter.end_call(self.connection, None, false),
                _ => {}
            }
        }
        if sender == Sender::Server && !self.decoder.is_in_reply() {
            meter.finish_reply(self.connection);
        }
    }

    /// Whether it has just been opened, and has carried nothing.
    pub fn is_unused(&self, now: Time) -> bool {
        self.expected == [None; 2] && now.since(self.last_seen) < MAX_TIME_TO_REFUSE
    }

    /// How many bytes of a segment have been seen before; negative after a gap.
    fn known_bytes(&self, sender: Sender, segment: &WatchedSegment<'_>) -> i32 {
        self.expected[sender as usize].map_or(0, |expected| expected.wrapping_sub(segment.sequence) as i32)
    }
}
