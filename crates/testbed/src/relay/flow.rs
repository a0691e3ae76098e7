//! One direction of one relayed connection. It splits the input into frames, drops or delays each,
//! and buffers what cannot be written yet. It uses neither sockets nor clocks.

use std::collections::VecDeque;

use base::Rng;
use proto::wire::{self, FrameKind};

use super::{AtomicLinkCounters, Framing, add};
use fault::{Delivery, LinkRule};

/// The initial size of the read buffer, which grows for a longer frame.
const CHUNK: usize = 64 << 10;
/// A buffer that a long frame has grown beyond this size is freed.
const MAX_IDLE_BUFFER_BYTES: usize = 1 << 20;
/// The sender is blocked once this many bytes wait for the receiver, about a socket buffer.
const MAX_READY: usize = 256 << 10;
/// The limit of all queued bytes: 80 MB/s at a delay of 100 ms.
const MAX_QUEUED: usize = 8 << 20;

/// The buffers of one direction of a connection.
#[derive(Default)]
pub(super) struct Flow {
    /// The index of the link whose rule applies.
    pub link: usize,
    /// `input[..filled]` is an incomplete frame.
    input: Vec<u8>,
    filled: usize,
    /// The bytes to write, in order.
    queue: VecDeque<u8>,
    /// How many bytes at the front of `queue` may be written now.
    ready: usize,
    /// The frames after the ready bytes. Invariant: their sizes plus `ready` equal `queue.len()`.
    delayed_frames: VecDeque<QueuedFrame>,
    /// The release time of the last delayed frame, which keeps the link FIFO.
    not_before: u64,
}

struct QueuedFrame {
    release: Release,
    size: usize,
}

#[derive(Clone, Copy, PartialEq)]
enum Release {
    /// In nanoseconds of the relay's clock.
    At(u64),
    /// When the link is no longer cut.
    WhenOpen,
}

/// Decides whether each frame is dropped or delayed.
pub(super) struct LinkPolicy<'a> {
    pub framing: Framing,
    pub rule: &'a LinkRule,
    pub rng: &'a mut Rng,
    pub counts: &'a AtomicLinkCounters,
    pub now: u64,
}

/// The sender does not speak the protocol.
#[derive(Debug)]
pub(super) struct ProtocolError;

impl Flow {
    pub fn new(link: usize) -> Self {
        Flow { link, ..Flow::default() }
    }

    /// The free part of the read buffer. Never empty.
    pub fn space(&mut self) -> &mut [u8] {
        if self.input.is_empty() {
            self.input.resize(CHUNK, 0);
        }
        &mut self.input[self.filled..]
    }

    /// Applies the policy to the bytes just read. Frames that pass go straight to `write`, which
    /// returns how many bytes it took.
    pub fn process(
        &mut self,
        read: usize,
        policy: &mut LinkPolicy<'_>,
        mut write: impl FnMut(&[u8]) -> usize,
    ) -> Result<(), ProtocolError> {
        self.filled += read;
        let input = std::mem::take(&mut self.input);
        let mut begin = 0;
        let mut at = 0;
        // input[begin..at] are whole frames that may go at once.
        let outcome = loop {
            let size = match self.next_size(&input[at..self.filled], policy.framing) {
                Ok(Some(size)) => size,
                Ok(None) => break Ok(()),
                Err(error) => break Err(error),
            };
            if self.passes(policy) {
                at += size;
                continue;
            }
            self.write_or_queue(&input[begin..at], &mut write);
            self.apply_rule(&input[at..at + size], policy);
            at += size;
            begin = at;
        };
        self.write_or_queue(&input[begin..at], &mut write);
        self.input = input;
        self.keep_partial_frame(at);
        outcome
    }

    /// Marks the delayed frames that are due as ready.
    pub fn release(&mut self, now: u64, cut: bool, counts: &AtomicLinkCounters) {
        while let Some(frame) = self.delayed_frames.front() {
            let due = match frame.release {
                Release::At(time) => time <= now,
                Release::WhenOpen => !cut,
            };
            if !due {
                return;
            }
            self.ready += frame.size;
            self.delayed_frames.pop_front();
            add(&counts.forwarded, 1);
        }
    }

    /// When the next delayed frame is due, unless it waits for a heal.
    pub fn next_release(&self) -> Option<u64> {
        match self.delayed_frames.front()?.release {
            Release::At(time) => Some(time),
            Release::WhenOpen => None,
        }
    }

    /// The first contiguous slice of the ready bytes; empty if none are ready.
    pub fn ready(&self) -> &[u8] {
        let (front, _) = self.queue.as_slices();
        &front[..front.len().min(self.ready)]
    }

    /// Forgets bytes that were written.
    pub fn written(&mut self, bytes: usize) {
        self.queue.drain(..bytes);
        self.ready -= bytes;
    }

    /// Discards all buffered data, because the receiver is gone.
    pub fn discard(&mut self) {
        self.queue.clear();
        self.delayed_frames.clear();
        self.ready = 0;
    }

    /// Whether every complete frame has been written.
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Whether the sender must wait. While the link is cut, frames are read and dropped, so it need
    /// not.
    pub fn is_full(&self) -> bool {
        self.ready >= MAX_READY || self.queue.len() >= MAX_QUEUED
    }

    fn next_size(&self, input: &[u8], framing: Framing) -> Result<Option<usize>, ProtocolError> {
        match framing {
            Framing::Frames => wire::frame_size(input).map_err(|_| ProtocolError),
            Framing::Bytes => Ok((!input.is_empty()).then_some(input.len())),
        }
    }

    /// Whether the frame may go at once: the usual case, decided without a random number.
    fn passes(&self, policy: &LinkPolicy<'_>) -> bool {
        let passes = self.delayed_frames.is_empty() && policy.rule.is_clear();
        if passes {
            add(&policy.counts.forwarded, 1);
        }
        passes
    }

    /// Queues, delays, holds or drops one frame.
    fn apply_rule(&mut self, frame: &[u8], policy: &mut LinkPolicy<'_>) {
        let droppable = policy.framing == Framing::Frames && frame.get(4) != Some(&(FrameKind::Hello as u8));
        let rule = if droppable { *policy.rule } else { LinkRule { cut: false, loss: 0.0, ..*policy.rule } };
        match rule.fate(policy.rng) {
            Delivery::Drop => {
                add(&policy.counts.dropped, 1);
                add(&policy.counts.dropped_bytes, frame.len() as u64);
            }
            _ if policy.rule.cut => {
                add(&policy.counts.held, 1);
                self.enqueue(frame, Release::WhenOpen);
            }
            Delivery::Deliver { after } => {
                add(&policy.counts.delayed, u64::from(!after.is_zero()));
                self.not_before = self.not_before.max(policy.now + after.as_nanos() as u64);
                self.enqueue(frame, Release::At(self.not_before));
            }
        }
    }

    fn enqueue(&mut self, frame: &[u8], release: Release) {
        self.queue.extend(frame);
        self.delayed_frames.push_back(QueuedFrame { release, size: frame.len() });
    }

    /// Writes what it can and queues the rest. No delayed frame precedes `bytes`.
    fn write_or_queue(&mut self, bytes: &[u8], write: &mut impl FnMut(&[u8]) -> usize) {
        if bytes.is_empty() {
            return;
        }
        // Bytes that the receiver did not take earlier go first.
        let sent = if self.queue.is_empty() { write(bytes) } else { 0 };
        self.queue.extend(&bytes[sent..]);
        self.ready += bytes.len() - sent;
    }

    /// Moves a trailing incomplete frame to the front of the input, and makes room for all of it.
    fn keep_partial_frame(&mut self, consumed: usize) {
        self.input.copy_within(consumed..self.filled, 0);
        self.filled -= consumed;
        let frame_len =
            self.input[..self.filled].first_chunk::<4>().map_or(0, |prefix| 4 + u32::from_le_bytes(*prefix) as usize);
        if frame_len > self.input.len() && frame_len <= 4 + wire::MAX_FRAME {
            self.input.resize(frame_len, 0);
        } else if self.filled == 0 && self.input.len() > MAX_IDLE_BUFFER_BYTES {
            self.input = Vec::new();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use base::Seed;

    use super::*;

    /// A flow whose receiver takes at most `room` bytes, and the frames that came out.
    struct FlowFixture {
        flow: Flow,
        counts: AtomicLinkCounters,
        rng: Rng,
        out: Vec<u8>,
        room: usize,
        framing: Framing,
    }

    impl FlowFixture {
        fn new() -> Self {
            let counts = AtomicLinkCounters::default();
            let rng = Seed(1).rng();
            FlowFixture { flow: Flow::new(0), counts, rng, out: Vec::new(), room: usize::MAX, framing: Framing::Frames }
        }

        fn feed(&mut self, now: u64, rule: LinkRule, bytes: &[u8]) -> Result<(), ProtocolError> {
            let mut rest = bytes;
            while !rest.is_empty() {
                let space = self.flow.space();
                let part = rest.len().min(space.len());
                space[..part].copy_from_slice(&rest[..part]);
                let counts = &self.counts;
                let mut policy = LinkPolicy { framing: self.framing, rule: &rule, rng: &mut self.rng, counts, now };
                let out = &mut self.out;
                let room = self.room;
                self.flow.process(part, &mut policy, |bytes| {
                    let taken = bytes.len().min(room);
                    out.extend_from_slice(&bytes[..taken]);
                    taken
                })?;
                rest = &rest[part..];
            }
            Ok(())
        }

        fn drain(&mut self, now: u64, cut: bool) {
            self.flow.release(now, cut, &self.counts);
            while !self.flow.ready().is_empty() {
                self.out.extend_from_slice(self.flow.ready());
                self.flow.written(self.flow.ready().len());
            }
        }

        /// The payloads that came out, as text.
        fn arrived(&self) -> String {
            let mut rest = &self.out[..];
            let mut words = Vec::new();
            while let Ok(Some(size)) = wire::frame_size(rest) {
                words.push(String::from_utf8_lossy(&rest[5..size]).into_owned());
                rest = &rest[size..];
            }
            assert!(rest.is_empty(), "only whole frames come out");
            words.join(" ")
        }
    }

    fn frames(words: &str) -> Vec<u8> {
        let mut bytes = Vec::new();
        for word in words.split_whitespace() {
            let kind = if word == "hello" { FrameKind::Hello } else { FrameKind::Message };
            wire::put_frame(&mut bytes, kind, word.as_bytes());
        }
        bytes
    }

    const OPEN: LinkRule = LinkRule::CLEAR;
    const CUT: LinkRule = LinkRule::CUT;

    #[test]
    fn frames_pass_whole_however_they_are_read() {
        let bytes = frames("hello a b c");
        for split in 0..bytes.len() {
            let mut bench = FlowFixture::new();
            bench.feed(0, OPEN, &bytes[..split]).unwrap();
            bench.feed(0, OPEN, &bytes[split..]).unwrap();
            assert_eq!(bench.arrived(), "hello a b c", "read in two parts at {split}");
            assert_eq!(bench.counts.read().forwarded, 4);
        }
    }

    #[test]
    fn a_cut_drops_whole_frames_and_nothing_else() {
        let mut bench = FlowFixture::new();
        let bytes = frames("hello a b c");
        // The cut begins when half of `b` has been read.
        let half = frames("hello a").len() + 3;
        bench.feed(0, OPEN, &bytes[..half]).unwrap();
        bench.feed(1, CUT, &bytes[half..]).unwrap();
        bench.feed(2, OPEN, &frames("d")).unwrap();
        assert_eq!(bench.arrived(), "hello a d");
        assert_eq!((bench.counts.read().dropped, bench.counts.read().dropped_bytes), (2, 12));
    }

    #[test]
    fn a_connection_that_is_set_up_during_a_cut_is_held_not_lost() {
        let mut bench = FlowFixture::new();
        bench.feed(0, CUT, &frames("hello a b")).unwrap();
        bench.drain(5, true);
        assert_eq!(bench.arrived(), "");
        bench.drain(6, false);
        bench.feed(7, OPEN, &frames("c")).unwrap();
        assert_eq!(bench.arrived(), "hello c");
        assert_eq!((bench.counts.read().held, bench.counts.read().dropped), (1, 2));
    }

    #[test]
    fn delayed_frames_stay_in_order() {
        let mut bench = FlowFixture::new();
        let slow = LinkRule { delay: Duration::from_nanos(125), jitter: Duration::from_nanos(50), ..OPEN };
        bench.feed(0, slow, &frames("a b c")).unwrap();
        bench.feed(1, OPEN, &frames("d")).unwrap();
        bench.drain(74, false);
        assert_eq!(bench.arrived(), "", "none before its delay");
        bench.drain(175, false);
        assert_eq!(bench.arrived(), "a b c d", "none overtakes another");
        assert_eq!((bench.counts.read().delayed, bench.counts.read().forwarded), (3, 4));
    }

    #[test]
    fn a_slow_receiver_gets_everything_in_order_and_the_sender_waits() {
        let mut bench = FlowFixture { room: 3, ..FlowFixture::new() };
        bench.feed(0, OPEN, &frames("a b c d e f")).unwrap();
        assert_eq!(bench.out.len(), 3);
        bench.drain(1, false);
        assert_eq!(bench.arrived(), "a b c d e f");
        bench.room = 0;
        bench.feed(2, OPEN, &vec![frames("x"); MAX_READY / 6 + 1].concat()).unwrap();
        assert!(bench.flow.is_full());
    }

    #[test]
    fn a_frame_longer_than_the_buffer_passes_and_the_buffer_is_given_back() {
        let mut bench = FlowFixture::new();
        let mut bytes = Vec::new();
        wire::put_frame(&mut bytes, FrameKind::Message, &vec![7; 3 * MAX_IDLE_BUFFER_BYTES]);
        bench.feed(0, OPEN, &bytes).unwrap();
        assert_eq!(bench.out, bytes);
        assert!(bench.flow.input.len() <= MAX_IDLE_BUFFER_BYTES);
    }

    #[test]
    fn loss_is_as_frequent_as_asked() {
        let mut bench = FlowFixture::new();
        let lossy = LinkRule { loss: 0.2, ..OPEN };
        bench.feed(0, lossy, &vec![frames("x"); 10_000].concat()).unwrap();
        assert!((1_850..2_150).contains(&bench.counts.read().dropped), "{}", bench.counts.read());
    }

    #[test]
    fn unknown_bytes_are_held_and_never_dropped() {
        let mut bench = FlowFixture { framing: Framing::Bytes, ..FlowFixture::new() };
        bench.feed(0, OPEN, b"GET / ").unwrap();
        bench.feed(1, LinkRule { loss: 1.0, ..CUT }, b"HTTP/1.1").unwrap();
        assert_eq!(bench.out, b"GET / ");
        bench.drain(2, false);
        assert_eq!(bench.out, b"GET / HTTP/1.1");
        assert_eq!((bench.counts.read().held, bench.counts.read().dropped), (1, 0));
    }

    #[test]
    fn a_stream_that_is_not_ours_is_recognised() {
        assert!(FlowFixture::new().feed(0, OPEN, b"GET / HTTP/1.1\r\n").is_err());
    }
}
