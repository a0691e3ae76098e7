//! A TCP connection whose ends both talk to the relay. This module does no I/O.

use std::net::SocketAddrV4;

use base::Time;
use fault::{StreamItem, ToxicChain};

use super::segment::{ACK, FIN, RST, SegmentData, TcpSegment, is_before};
use super::send_queue::SendQueue;

/// Further segments after a gap are dropped.
const MAX_OUT_OF_ORDER: usize = 1024;

/// What an end has last said about the data that it receives.
#[derive(Clone, Copy)]
pub(super) struct Acknowledgement {
    pub next: u32,
    /// Not scaled.
    pub window: u16,
}

pub(super) struct RelayedConnection {
    ends: [SocketAddrV4; 2],
    /// By sender.
    streams: [RelayedStream; 2],
    /// No further data is taken from either end.
    is_closed: bool,
    is_reset: bool,
}

struct RelayedStream {
    chain: ToxicChain,
    queue: SendQueue,
    /// The sequence number after all that was taken from the sender.
    received: u32,
    /// The data after a gap, in the order of arrival.
    out_of_order: Vec<SegmentData>,
    /// The sender has sent its FIN, or is gone.
    has_ended: bool,
    owes_ack: bool,
    /// The receiver's largest window. The sender knows its scale.
    max_window: u16,
    /// The window that the sender was last told.
    advertised_window: u16,
}

impl RelayedConnection {
    /// Each stream begins where its receiver expects it.
    pub fn new(ends: [SocketAddrV4; 2], [first, second]: [Acknowledgement; 2]) -> RelayedConnection {
        RelayedConnection { ends, streams: [second, first].map(RelayedStream::new), is_closed: false, is_reset: false }
    }

    pub fn chain(&mut self, sender: usize) -> &mut ToxicChain {
        &mut self.streams[sender].chain
    }

    /// Takes a segment of either end. Call [`advance`](Self::advance) afterwards.
    pub fn receive(&mut self, now: Time, segment: &TcpSegment<'_>, window: u16, out: &mut Vec<Vec<u8>>) {
        let sender = usize::from(segment.source == self.ends[1]);
        if segment.has(RST) {
            return self.receive_reset(sender);
        }
        self.streams[1 - sender].acknowledge(Acknowledgement { next: segment.ack, window });
        // As a closed socket would, but not before that end has all its data.
        if self.is_closed && !segment.data.is_empty() && self.streams[1 - sender].queue.is_finished {
            self.streams[sender].has_ended = true;
            return self.send_reset(1 - sender, out);
        }
        let stream = &mut self.streams[sender];
        for item in stream.receive(segment) {
            if !self.is_closed {
                stream.chain.push(now, item);
            }
        }
    }

    /// Sends what is due.
    pub fn advance(&mut self, now: Time, out: &mut Vec<Vec<u8>>) {
        // A toxic of either stream may end the other one.
        while self.take_from_toxics(now, 0) || self.take_from_toxics(now, 1) {}
        self.is_reset |= self.streams.iter().any(|stream| stream.queue.has_timed_out());
        for sender in 0..2 {
            self.send(now, sender, out);
            if self.is_reset {
                self.send_reset(sender, out);
            }
        }
    }

    pub fn next_due(&self) -> Option<Time> {
        self.streams.iter().flat_map(|stream| [stream.chain.next_due(), stream.queue.retry_at]).flatten().min()
    }

    pub fn is_over(&self) -> bool {
        self.is_reset || self.streams.iter().all(|stream| stream.has_ended && stream.queue.is_finished)
    }

    /// Whether the ends could go on without the relay.
    pub fn is_drained(&self) -> bool {
        !self.is_closed && self.streams.iter().all(|stream| stream.is_drained() && stream.out_of_order.is_empty())
    }

    /// An end that has closed answers data with a reset. What it has sent before is still delivered.
    fn receive_reset(&mut self, sender: usize) {
        let stream = &mut self.streams[sender];
        let is_delivering = stream.has_ended && !stream.queue.is_finished;
        self.is_reset |= !self.is_closed && !is_delivering;
        self.is_closed = true;
        stream.has_ended = true;
        self.streams[1 - sender].queue.discard();
    }

    /// Returns whether there was an item.
    fn take_from_toxics(&mut self, now: Time, sender: usize) -> bool {
        let stream = &mut self.streams[sender];
        let Some(item) = stream.chain.pop(now) else { return false };
        match item {
            StreamItem::Data(bytes) => stream.queue.write(&bytes),
            StreamItem::End => stream.queue.end(),
            StreamItem::Close => {
                stream.queue.end();
                self.is_closed = true;
                self.streams[1 - sender].chain.push(now, StreamItem::End);
            }
            _ => self.is_reset = true,
        }
        true
    }

    /// Sends data in the name of an end, and acknowledges the data for it.
    fn send(&mut self, now: Time, sender: usize, out: &mut Vec<Vec<u8>>) {
        let reverse = &mut self.streams[1 - sender];
        let window = reverse.window();
        let has_window_changed = std::mem::replace(&mut reverse.advertised_window, window) != window;
        let owes_ack = std::mem::take(&mut reverse.owes_ack) || (has_window_changed && !reverse.has_ended);
        if owes_ack {
            let header = self.header(sender, self.streams[sender].queue.next_sequence(), ACK);
            out.push(match self.streams[1 - sender].out_of_order.last() {
                Some(latest) => header.to_selective_ack(window, latest),
                None => header.to_packet_with(window),
            });
        }
        for data in self.streams[sender].queue.take_segments(now) {
            let header = self.header(sender, data.sequence, if data.has_fin { ACK | FIN } else { ACK });
            out.push(TcpSegment { data: &data.bytes, ..header }.to_packet_with(window));
        }
    }

    /// A reset needs the exact sequence number, and the data under way may or may not arrive.
    fn send_reset(&self, sender: usize, out: &mut Vec<Vec<u8>>) {
        let queue = &self.streams[sender].queue;
        for sequence in [queue.next_sequence(), queue.acknowledged] {
            out.push(self.header(sender, sequence, ACK | RST).to_packet());
        }
    }

    fn header(&self, sender: usize, sequence: u32, flags: u8) -> TcpSegment<'static> {
        let ack = self.streams[1 - sender].received;
        TcpSegment { source: self.ends[sender], destination: self.ends[1 - sender], sequence, ack, flags, data: &[] }
    }
}

impl RelayedStream {
    fn new(receiver: Acknowledgement) -> RelayedStream {
        RelayedStream {
            chain: ToxicChain::default(),
            queue: SendQueue::new(receiver.next, receiver.window),
            received: receiver.next,
            out_of_order: Vec::new(),
            has_ended: false,
            owes_ack: true,
            max_window: receiver.window,
            advertised_window: receiver.window,
        }
    }

    /// The items that are now in order.
    fn receive(&mut self, segment: &TcpSegment<'_>) -> Vec<StreamItem> {
        let is_probe = segment.sequence.wrapping_add(1) == self.received;
        self.owes_ack |= segment.needs_ack() || is_probe;
        let has_room = self.out_of_order.len() < MAX_OUT_OF_ORDER || !is_before(self.received, segment.sequence);
        if segment.needs_ack() && has_room {
            let bytes = segment.data.to_vec();
            self.out_of_order.push(SegmentData { sequence: segment.sequence, bytes, has_fin: segment.has(FIN) });
        }
        let mut items = Vec::new();
        while let Some(index) = self.out_of_order.iter().position(|it| !is_before(self.received, it.sequence)) {
            let next = self.out_of_order.remove(index);
            if self.has_ended {
                continue;
            }
            let offset = self.received.wrapping_sub(next.sequence) as usize;
            let Some(bytes) = next.bytes.get(offset..) else { continue };
            self.received = next.end();
            self.has_ended = next.has_fin;
            if !bytes.is_empty() {
                items.push(StreamItem::Data(bytes.to_vec()));
            }
            if next.has_fin {
                items.push(StreamItem::End);
            }
        }
        items
    }

    fn acknowledge(&mut self, receiver: Acknowledgement) {
        self.max_window = self.max_window.max(receiver.window);
        self.queue.acknowledge(receiver.next, receiver.window);
        // That data was already under way when the relay joined.
        if self.is_drained() && !self.queue.is_finished && is_before(self.received, self.queue.acknowledged) {
            self.received = self.queue.acknowledged;
            self.queue.start = self.received;
            self.owes_ack = true;
        }
    }

    fn window(&self) -> u16 {
        if self.chain.is_full() || self.queue.is_full() { 0 } else { self.max_window }
    }

    fn is_drained(&self) -> bool {
        self.queue.is_empty() && self.queue.start == self.received
    }
}
