//! The sending side of TCP, for data that the relay has acknowledged in its receiver's name.
//!
//! The relay may have missed the handshake, so it knows neither the scale of the receiver's window
//! nor its segment size. It sends a fixed amount while the window is open, and repeats what is lost.

use std::collections::VecDeque;
use std::time::Duration;

use base::Time;

use super::segment::{SegmentData, is_before};

/// It also fits through tunnels.
const MAX_SEGMENT_BYTES: usize = 1200;
/// Below the first window of Linux.
const MAX_BYTES_IN_FLIGHT: usize = 40 * MAX_SEGMENT_BYTES;
const MAX_QUEUED_BYTES: usize = 1 << 20;
/// Just above Linux's delay of acknowledgements.
const MIN_RETRY_INTERVAL: Duration = Duration::from_millis(50);
const MAX_RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// About as long as Linux tries.
const MAX_UNANSWERED_RETRIES: u32 = 900;

#[derive(Default)]
pub(super) struct SendQueue {
    /// The sequence number of the first byte.
    pub start: u32,
    bytes: VecDeque<u8>,
    /// A FIN follows the bytes.
    is_ending: bool,
    /// The FIN is acknowledged, or the receiver is gone.
    pub is_finished: bool,
    /// The sequence numbers after `start` that are under way.
    in_flight: usize,
    /// What the receiver has acknowledged. It is beyond `start` if data has bypassed the relay.
    pub acknowledged: u32,
    /// The receiver's latest window, not scaled.
    window: u16,
    pub retry_at: Option<Time>,
    /// It grows until the queue is empty. On a busy machine the acknowledgements may only be waiting to be
    /// read, and more retries would make that worse.
    retry_interval: Duration,
    unanswered_retries: u32,
}

impl SendQueue {
    pub fn new(start: u32, window: u16) -> SendQueue {
        SendQueue { start, acknowledged: start, window, ..SendQueue::default() }
    }

    pub fn write(&mut self, bytes: &[u8]) {
        if !self.is_ending {
            self.bytes.extend(bytes);
        }
    }

    pub fn end(&mut self) {
        self.is_ending = true;
    }

    /// The receiver is gone.
    pub fn discard(&mut self) {
        *self = SendQueue { is_ending: true, is_finished: true, ..SendQueue::new(self.start, 0) };
    }

    pub fn acknowledge(&mut self, ack: u32, window: u16) {
        if is_before(ack, self.acknowledged) {
            return;
        }
        // A window update: the receiver has dropped what did not fit.
        if ack == self.acknowledged && window > self.window {
            self.in_flight = 0;
        }
        self.acknowledged = ack;
        self.window = window;
        self.unanswered_retries = 0;
        self.forget_acknowledged();
    }

    /// The segments to send now.
    pub fn take_segments(&mut self, now: Time) -> Vec<SegmentData> {
        self.forget_acknowledged();
        let is_retry = self.retry_at.take_if(|at| *at <= now).is_some();
        if is_retry {
            self.in_flight = 0;
            self.unanswered_retries += 1;
            self.retry_interval *= 2;
        }
        if self.is_empty() {
            self.retry_interval = MIN_RETRY_INTERVAL;
        } else {
            self.retry_interval = self.retry_interval.clamp(MIN_RETRY_INTERVAL, MAX_RETRY_INTERVAL);
            self.retry_at.get_or_insert(now + self.retry_interval);
        }
        // One byte probes a closed window.
        let limit = if self.window > 0 { MAX_BYTES_IN_FLIGHT } else { usize::from(is_retry) };
        std::iter::from_fn(|| self.next_segment(limit)).collect()
    }

    pub fn next_sequence(&self) -> u32 {
        self.start.wrapping_add(self.in_flight as u32)
    }

    pub fn is_empty(&self) -> bool {
        self.sequence_count() == 0
    }

    pub fn is_full(&self) -> bool {
        self.bytes.len() >= MAX_QUEUED_BYTES
    }

    pub fn has_timed_out(&self) -> bool {
        self.unanswered_retries > MAX_UNANSWERED_RETRIES
    }

    fn next_segment(&mut self, limit: usize) -> Option<SegmentData> {
        let end = self.sequence_count().min(limit).min(self.in_flight + MAX_SEGMENT_BYTES);
        if end <= self.in_flight {
            return None;
        }
        let bytes = self.bytes.range(self.in_flight..end.min(self.bytes.len())).copied().collect();
        let segment = SegmentData { sequence: self.next_sequence(), bytes, has_fin: end > self.bytes.len() };
        self.in_flight = end;
        Some(segment)
    }

    fn forget_acknowledged(&mut self) {
        let count = self.sequence_count().min(self.acknowledged.wrapping_sub(self.start) as usize);
        if count == 0 {
            return;
        }
        self.is_finished = count > self.bytes.len();
        self.bytes.drain(..count.min(self.bytes.len()));
        self.start = self.start.wrapping_add(count as u32);
        self.in_flight = self.in_flight.saturating_sub(count);
        self.retry_at = None;
    }

    /// The bytes and the FIN.
    fn sequence_count(&self) -> usize {
        self.bytes.len() + usize::from(self.is_ending && !self.is_finished)
    }
}
