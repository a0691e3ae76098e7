//! Cuts a stream into lines or messages, of which only the beginning is kept.

use std::borrow::Cow;
use std::mem::take;

use crate::protocol::Decoded;

const MAX_LINE_BYTES: usize = 16 << 10;

/// Data of this length may have filled its TCP segment, so that its last message goes on in the next.
pub(crate) const FULL_SEGMENT_BYTES: usize = 500;

/// The unread part of a piece of a stream.
pub(crate) struct StreamData<'a> {
    pub bytes: &'a [u8],
    /// Of `bytes` in the stream.
    pub position: u64,
}

impl<'a> StreamData<'a> {
    pub fn take_up_to(&mut self, count: usize) -> &'a [u8] {
        let (taken, rest) = self.bytes.split_at(count.min(self.bytes.len()));
        self.bytes = rest;
        self.position += taken.len() as u64;
        taken
    }
}

/// The beginning of an item that arrives in parts. An item that arrives whole is not copied.
#[derive(Debug, Default)]
pub(crate) struct PrefixBuffer(Vec<u8>);

impl PrefixBuffer {
    pub fn push(&mut self, part: &[u8], limit: usize) {
        self.0.extend_from_slice(prefix(part, limit.saturating_sub(self.0.len())));
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    pub fn finish<'a>(&mut self, last_part: &'a [u8], limit: usize) -> Cow<'a, [u8]> {
        if self.0.is_empty() {
            return Cow::Borrowed(prefix(last_part, limit));
        }
        self.push(last_part, limit);
        Cow::Owned(take(&mut self.0))
    }
}

pub(crate) fn prefix(bytes: &[u8], limit: usize) -> &[u8] {
    &bytes[..limit.min(bytes.len())]
}

#[derive(Debug, Default)]
pub(crate) struct LineReader {
    buffer: PrefixBuffer,
    /// The position of the latest line.
    pub start: u64,
}

impl LineReader {
    /// The next line with its end, if `data` completes it.
    pub fn read<'a>(&mut self, data: &mut StreamData<'a>) -> Option<Cow<'a, [u8]>> {
        if self.unfinished().is_empty() {
            self.start = data.position;
        }
        let Some(end) = memchr::memchr(b'\n', data.bytes) else {
            self.buffer.push(data.take_up_to(usize::MAX), MAX_LINE_BYTES);
            return None;
        };
        Some(self.buffer.finish(data.take_up_to(end + 1), MAX_LINE_BYTES))
    }

    pub fn unfinished(&self) -> &[u8] {
        self.buffer.as_bytes()
    }
}

/// What a header says of its body.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BodySize {
    pub length: usize,
    pub keep: usize,
}

pub(crate) struct Frame<'a, const HEADER: usize> {
    pub start: u64,
    pub header: [u8; HEADER],
    /// The part that was kept.
    pub body: Cow<'a, [u8]>,
}

/// Reads messages whose header has a fixed size.
#[derive(Debug)]
pub(crate) struct FrameReader<const HEADER: usize> {
    header: [u8; HEADER],
    /// How many bytes of the message have been read.
    consumed: usize,
    body: PrefixBuffer,
}

impl<const HEADER: usize> Default for FrameReader<HEADER> {
    fn default() -> Self {
        Self { header: [0; HEADER], consumed: 0, body: PrefixBuffer::default() }
    }
}

impl<const HEADER: usize> FrameReader<HEADER> {
    /// The next message, if `data` completes it.
    pub fn read<'a>(
        &mut self,
        data: &mut StreamData<'a>,
        body_size: impl FnOnce([u8; HEADER]) -> Decoded<BodySize>,
    ) -> Decoded<Option<Frame<'a, HEADER>>> {
        for byte in data.take_up_to(HEADER.saturating_sub(self.consumed)) {
            self.header[self.consumed] = *byte;
            self.consumed += 1;
        }
        if self.consumed < HEADER {
            return Ok(None);
        }
        let size = body_size(self.header)?;
        let part = data.take_up_to(HEADER + size.length - self.consumed);
        self.consumed += part.len();
        if self.consumed < HEADER + size.length {
            self.body.push(part, size.keep);
            return Ok(None);
        }
        let start = data.position - take(&mut self.consumed) as u64;
        Ok(Some(Frame { start, header: self.header, body: self.body.finish(part, size.keep) }))
    }
}

/// The unread fields of a message.
pub(crate) struct MessageFields<'a>(pub &'a [u8]);

impl<'a> MessageFields<'a> {
    pub fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    pub fn big_endian(&mut self, size: usize) -> Option<usize> {
        Some(self.bytes(size)?.iter().fold(0, |number, byte| number << 8 | usize::from(*byte)))
    }

    pub fn little_endian(&mut self, size: usize) -> Option<usize> {
        Some(self.bytes(size)?.iter().rfold(0, |number, byte| number << 8 | usize::from(*byte)))
    }

    /// Up to the next zero byte, or to the end of what was kept.
    pub fn c_string(&mut self) -> &'a [u8] {
        let (text, rest) = self.0.split_at(memchr::memchr(0, self.0).unwrap_or(self.0.len()));
        self.0 = rest.get(1..).unwrap_or_default();
        text
    }
}

pub(crate) fn parse_decimal(text: &[u8]) -> Option<usize> {
    str::from_utf8(text.trim_ascii()).ok()?.parse().ok()
}
