//! The read and write buffers of one connection, which assemble and split frames.

use std::io;

use base::Bytes;
use proto::DecodeError;
use proto::wire::{self, Frame, FrameKind, HEADER};
use rustix::fd::AsFd;
use rustix::io::Errno;
use rustix::net::SendFlags;

/// Frames that wait to be written.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    bytes: Vec<u8>,
    /// Bytes that were written.
    sent: usize,
    /// The offset of a frame boundary at or before `sent`.
    frame: usize,
}

impl Outbox {
    pub fn push(&mut self, kind: FrameKind, payload: &[u8]) {
        wire::put_frame(&mut self.bytes, kind, payload);
    }

    /// Appends a message from a Byzantine node.
    pub fn push_byzantine(&mut self, message: &[u8]) {
        wire::put_byzantine_message(&mut self.bytes, message);
    }

    /// The number of unsent bytes.
    pub fn waiting(&self) -> usize {
        self.bytes.len() - self.sent
    }

    /// Drops the oldest frames until one of `payload` bytes fits below `limit`, and returns how
    /// many. It frees at least a quarter of the limit, so the cost stays linear. A partly written
    /// frame is kept.
    pub fn make_room(&mut self, payload: usize, limit: usize) -> u64 {
        if self.waiting() + payload + HEADER <= limit {
            return 0;
        }
        self.skip_started_frames();
        let target = (limit * 3 / 4).saturating_sub(payload + HEADER);
        let mut end = self.frame;
        let mut dropped = 0;
        while self.bytes.len() - end > target {
            let Some(size) = self.size_at(end) else { break };
            end += size;
            dropped += 1;
        }
        self.bytes.drain(self.frame..end);
        dropped
    }

    /// Empties the buffer. Returns how many frames were not completely written.
    pub fn clear(&mut self) -> u64 {
        let mut dropped = 0;
        let mut at = self.frame;
        while let Some(size) = self.size_at(at) {
            at += size;
            dropped += u64::from(at > self.sent);
        }
        *self = Outbox::default();
        dropped
    }

    /// Writes as much as the socket accepts. Returns whether that was everything.
    pub fn flush(&mut self, socket: impl AsFd) -> io::Result<bool> {
        while self.sent < self.bytes.len() {
            match rustix::net::send(&socket, &self.bytes[self.sent..], SendFlags::NOSIGNAL) {
                Ok(n) => self.sent += n,
                Err(Errno::AGAIN) => {
                    self.compact();
                    return Ok(false);
                }
                Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.bytes.clear();
        self.bytes.shrink_to(1 << 20);
        self.sent = 0;
        self.frame = 0;
        Ok(true)
    }

    /// Drops the written frames once they are most of the buffer.
    fn compact(&mut self) {
        if self.sent > self.bytes.len() / 2 {
            // Find the start of the partly written frame.
            while let Some(size) = self.size_at(self.frame)
                && self.frame + size <= self.sent
            {
                self.frame += size;
            }
            self.bytes.drain(..self.frame);
            self.sent -= self.frame;
            self.frame = 0;
        }
    }

    /// Advances `frame` to the first completely unwritten frame.
    fn skip_started_frames(&mut self) {
        while self.frame < self.sent
            && let Some(size) = self.size_at(self.frame)
        {
            self.frame += size;
        }
    }

    fn size_at(&self, at: usize) -> Option<usize> {
        wire::frame_size(self.bytes.get(at..)?).ok().flatten()
    }
}

/// Buffers an incomplete frame.
#[derive(Debug, Default)]
pub(crate) struct Inbox {
    partial: Vec<u8>,
}

impl Inbox {
    /// Takes received bytes and calls `frame` for each complete frame. An error ends the
    /// connection.
    pub fn take(
        &mut self,
        received: &[u8],
        mut frame: impl FnMut(Frame) -> Result<(), DecodeError>,
    ) -> Result<(), DecodeError> {
        if self.partial.is_empty() {
            let consumed = split(received, &mut frame)?;
            self.partial.extend_from_slice(&received[consumed..]);
        } else {
            self.partial.extend_from_slice(received);
            let consumed = split(&self.partial, &mut frame)?;
            self.partial.drain(..consumed);
            if self.partial.is_empty() {
                self.partial.shrink_to(64 << 10);
            }
        }
        Ok(())
    }
}

/// Calls `frame` for each complete frame at the front of `bytes`, and returns their total size.
fn split(bytes: &[u8], frame: &mut impl FnMut(Frame) -> Result<(), DecodeError>) -> Result<usize, DecodeError> {
    let mut consumed = 0;
    while let Some(size) = wire::frame_size(&bytes[consumed..])? {
        // One copy: a message owns its bytes, so an actor that keeps one keeps no buffer alive.
        frame(wire::open_any(&Bytes::copy_from_slice(&bytes[consumed..consumed + size]))?)?;
        consumed += size;
    }
    Ok(consumed)
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixStream;

    use super::*;

    fn payload(frame: Frame) -> Bytes {
        match frame {
            Frame::Usual(FrameKind::Message, payload) => payload,
            other => panic!("{other:?}"),
        }
    }

    fn frames(bytes: &[u8]) -> Vec<u8> {
        let mut seen = Vec::new();
        let keep = |frame| {
            seen.push(payload(frame)[0]);
            Ok(())
        };
        Inbox::default().take(bytes, keep).unwrap();
        seen
    }

    #[test]
    fn frames_arrive_whole_however_they_are_cut() {
        let mut bytes = Vec::new();
        (0..5u8).for_each(|i| wire::put_frame(&mut bytes, FrameKind::Message, &vec![i; 1 + usize::from(i) * 3]));
        for step in 1..bytes.len() {
            let mut inbox = Inbox::default();
            let mut seen = Vec::new();
            for chunk in bytes.chunks(step) {
                let keep = |frame| {
                    seen.push(payload(frame).len());
                    Ok(())
                };
                inbox.take(chunk, keep).unwrap();
            }
            assert_eq!(seen, [1, 4, 7, 10, 13]);
        }
    }

    #[test]
    fn a_full_outbox_drops_the_oldest_frames_that_are_not_begun() {
        let (ours, mut theirs) = UnixStream::pair().unwrap();
        ours.set_nonblocking(true).unwrap();
        theirs.set_nonblocking(true).unwrap();
        let mut outbox = Outbox::default();
        let big = vec![7; 1 << 20];
        outbox.push(FrameKind::Message, &big);
        assert!(!outbox.flush(&ours).unwrap(), "the first frame must be partly written");
        let mut dropped = 0;
        for i in 0..100u8 {
            dropped += outbox.make_room(100_000, 4 << 20);
            outbox.push(FrameKind::Message, &[i; 100_000]);
            assert!(outbox.waiting() <= 4 << 20);
        }
        let mut received = Vec::new();
        while outbox.waiting() > 0 {
            let _ = io::Read::read_to_end(&mut theirs, &mut received);
            outbox.flush(&ours).unwrap();
        }
        let _ = io::Read::read_to_end(&mut theirs, &mut received);
        let kept = 100 - dropped as u8;
        let expected: Vec<u8> = std::iter::once(7).chain(100 - kept..100).collect();
        assert_eq!(frames(&received), expected, "{dropped} dropped");
        assert!(dropped > 0);
    }

    #[test]
    fn clearing_counts_the_frames_that_did_not_leave() {
        let mut outbox = Outbox::default();
        (0..3).for_each(|_| outbox.push(FrameKind::Message, b"x"));
        assert_eq!(outbox.clear(), 3);
        assert_eq!(outbox.waiting(), 0);
    }
}
