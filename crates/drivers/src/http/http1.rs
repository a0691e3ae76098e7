//! Writes HTTP/1.x requests and parses responses, without I/O.
//!
//! A connection carries one request at a time. Where a response ends follows RFC 9112 §6.3:
//! informational responses first, then no body at all, chunks, a `Content-Length`, or the end of
//! the connection. `httparse` reads heads without allocating, because the load path must cost less
//! than the server it measures.
//!
//! - [`read_final_response`]: a whole response, from bytes that are kept until it is complete.
//! - [`ResponseHead`], [`BodyReader`]: a response of any length, piece by piece.

use std::fmt::Write as _;

use history::ErrorKind;

mod body;
mod coding;
mod head;

pub use body::BodyReader;
pub(crate) use coding::{Coding, Codings};
pub use head::ResponseHead;
pub(crate) use head::{Framing, headers, put_header_lines};

/// One response, its body copied out of the connection's bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The body, joined from its chunks and decompressed.
    pub body: Vec<u8>,
    /// The connection cannot be used after this response: the server closes it, or its framing
    /// cannot be trusted.
    pub close: bool,
}

impl Response {
    /// Whether the status is that of a success or a redirect, or gRPC's `OK`. Other statuses below
    /// 100 are gRPC's errors.
    pub fn is_good_status(status: u16) -> bool {
        matches!(status, 0 | 100..400)
    }

    /// The start of the body as one line, without secrets.
    pub fn excerpt(&self) -> String {
        const MAX_CHARACTERS: usize = 200;
        /// A shorter start of a token does not look like one.
        const MAX_UNRECOGNISED_CHARACTERS: usize = 24;
        // A secret that begins in the excerpt must be seen whole.
        let start = String::from_utf8_lossy(&self.body[..self.body.len().min(16 << 10)]);
        let redacted = plan::secret::redact(&start);
        let words = redacted.split_whitespace().flat_map(|word| " ".chars().chain(word.chars()));
        let mut characters = words.skip(1).map(base::escape::printable);
        // Only the start is scanned for fields, since a load quotes thousands of responses.
        let scanned: String = characters.by_ref().take(MAX_CHARACTERS + MAX_UNRECOGNISED_CHARACTERS).collect();
        let scanned = plan::secret::redact_fields(&scanned);
        let mut shown = scanned.chars();
        let excerpt: String = shown.by_ref().take(MAX_CHARACTERS).collect();
        excerpt + shown.chain(characters).next().map_or("", |_| "...")
    }

    /// The kind of error for a status of HTTP or gRPC that was not expected.
    pub fn error_kind(&self) -> ErrorKind {
        match self.status {
            503 | 14 => ErrorKind::Unavailable,
            429 | 8 => ErrorKind::Overloaded,
            4 => ErrorKind::Timeout,
            _ => ErrorKind::Other,
        }
    }
}

/// Facts outside a response's bytes that determine where it ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResponseContext {
    /// The request was `HEAD`, so no body follows whatever its headers say.
    pub head: bool,
    /// The server has closed the connection cleanly, so no more bytes will arrive.
    pub ended: bool,
}

/// Appends a request. `extra` are whole header lines, each ending in CRLF.
pub fn put_request(buffer: &mut Vec<u8>, method: &str, path: &str, host: &str, extra: &str, body: &[u8]) {
    let mut head = String::with_capacity(128);
    let _ = write!(head, "{method} {path} HTTP/1.1\r\nHost: {host}\r\n{extra}");
    // Methods that expect no body do not announce an empty one (RFC 9110 §8.6).
    if !body.is_empty() || !matches!(method, "GET" | "HEAD" | "DELETE" | "OPTIONS") {
        let _ = write!(head, "Content-Length: {}\r\n", body.len());
    }
    head.push_str("\r\n");
    buffer.extend_from_slice(head.as_bytes());
    buffer.extend_from_slice(body);
}

/// Parses the response at the front of `bytes`. Returns it with its length, or `None` if more bytes
/// are needed. For a body that ends with the connection, use [`read_final_response`].
///
/// # Errors
/// If the response is malformed. The connection is then unusable.
pub fn read_response(bytes: &[u8]) -> Result<Option<(Response, usize)>, String> {
    read_final_response(bytes, ResponseContext::default())
}

/// Parses the final response at the front of `bytes`, skipping 1xx responses. Returns it with its
/// length, or `None` if it is incomplete (truncated, if the connection has ended).
///
/// # Errors
/// If the response is malformed. The connection is then unusable.
pub fn read_final_response(bytes: &[u8], context: ResponseContext) -> Result<Option<(Response, usize)>, String> {
    let Some(head) = ResponseHead::read_final(bytes, context.head)? else { return Ok(None) };
    let rest = &bytes[head.length..];
    // An incomplete response is parsed again on every read, so copy nothing until it is complete.
    let mut reader = head.body();
    let length = reader.read(rest, |_| {})?;
    if reader.min_length() > MAX_BODY as u64 {
        return Err(format!("the body is longer than {} MiB", MAX_BODY >> 20));
    }
    if !reader.is_complete(context.ended) {
        return Ok(None);
    }
    let mut body = Vec::with_capacity(length);
    head.body().read(rest, |data| body.extend_from_slice(data))?;
    let response = Response { status: head.status, body: head.codings.decode(body)?, close: head.close };
    Ok(Some((response, head.length + length)))
}

/// The status line and the headers of the response that [`read_final_response`] reads, past informational
/// ones; nothing if they are not complete.
pub fn final_head(bytes: &[u8]) -> &[u8] {
    match ResponseHead::read_final(bytes, false) {
        Ok(Some(head)) => bytes[head.start..head.length].trim_ascii_start(),
        _ => &[],
    }
}

pub(crate) const COMPRESSED_STREAM: &str = "the stream is compressed; remove the header `Accept-Encoding`";

pub(crate) const MAX_HEAD: usize = 64 << 10;
/// The longest body that is kept, before and after decompression.
pub(crate) const MAX_BODY: usize = 64 << 20;

/// A response of any length, of whose body only the beginning is kept.
pub(crate) struct Download {
    head: ResponseHead,
    reader: BodyReader,
    kept: Vec<u8>,
    limit: usize,
}

impl Download {
    /// Keeps at most `limit` bytes of the body behind this head.
    pub(crate) fn new(head: ResponseHead, limit: usize) -> Download {
        Download { reader: head.body(), head, kept: Vec::new(), limit }
    }

    /// As [`BodyReader::read`].
    pub(crate) fn read(&mut self, bytes: &[u8]) -> Result<usize, String> {
        let Download { reader, kept, limit, .. } = self;
        reader.read(bytes, |data| kept.extend_from_slice(&data[..data.len().min(*limit - kept.len())]))
    }

    /// Like `read`, but passes the data on instead of keeping it.
    pub(crate) fn pass(&mut self, bytes: &[u8], take: impl FnMut(&[u8])) -> Result<usize, String> {
        if self.head.codings.is_compressed() {
            return Err(COMPRESSED_STREAM.into());
        }
        self.reader.read(bytes, take)
    }

    /// As [`BodyReader::is_complete`].
    pub(crate) fn is_complete(&self, ended: bool) -> bool {
        self.reader.is_complete(ended)
    }

    /// Returns the response and the full length of its body.
    pub(crate) fn finish(self) -> (Response, u64) {
        let body = self.head.codings.decode_beginning(self.kept, self.limit);
        (Response { status: self.head.status, body, close: self.head.close }, self.reader.min_length())
    }
}

#[cfg(test)]
mod tests;
