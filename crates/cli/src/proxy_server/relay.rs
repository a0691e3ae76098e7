//! Streams one request from a client of the proxy to a server, and the response back.

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use drivers::http::http_request::RequestStart;
use drivers::http::http1::ResponseHead;

use super::RelayError;

/// Requests up to this size are buffered, so that they can be retried on another server.
const MAX_KEPT_REQUEST: usize = 1 << 20;
/// A response is buffered until it is complete or reaches this size or age. If the server fails
/// before then, the client has seen nothing, and another server can answer.
const MAX_HELD_RESPONSE: usize = 64 << 10;
const MAX_HOLD: Duration = Duration::from_millis(20);
/// How often a waiting thread checks whether the proxy should stop.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A client's connection and its current request.
pub(super) struct Relay<'a> {
    pub client: &'a mut TcpStream,
    /// Buffered bytes from the client, starting with the current request.
    pub incoming: &'a mut Vec<u8>,
    pub request: RequestStart,
    /// How much of `incoming` belongs to the request.
    pub length: usize,
    /// The start of the request was forwarded and is no longer buffered.
    pub uploading: bool,
    /// The client has the beginning of a response.
    pub responding: bool,
    pub timeout: Duration,
    pub stop: &'a dyn Fn() -> bool,
}

/// A response that was passed on.
pub(super) struct RelayedResponse {
    /// When its head came.
    pub began: Instant,
    /// The connections cannot be used again.
    pub close: bool,
    /// The server sent no bytes after the response.
    pub clean: bool,
}

impl Relay<'_> {
    /// Reads the request body, up to `MAX_KEPT_REQUEST` bytes.
    pub(super) fn receive(&mut self) -> Result<(), RelayError> {
        self.scan_body()?;
        if self.request.expects_continue && !self.request.body.is_complete(false) {
            self.client.write_all(b"HTTP/1.1 100 Continue\r\n\r\n").map_err(|_| RelayError::ClientGone)?;
        }
        while !self.request.body.is_complete(false) && self.length < MAX_KEPT_REQUEST {
            self.receive_more()?;
        }
        Ok(())
    }

    /// Whether the request may be sent again although a server may have seen it.
    pub(super) fn can_repeat(&self) -> bool {
        self.request.head.idempotent && !self.uploading && !self.responding
    }

    fn receive_more(&mut self) -> Result<(), RelayError> {
        match read_within(self.client, self.incoming, self.timeout, self.stop) {
            Ok(1..) => self.scan_body(),
            _ => Err(RelayError::ClientGone),
        }
    }

    fn scan_body(&mut self) -> Result<(), RelayError> {
        self.length += self.request.body.read(&self.incoming[self.length..], |_| {}).map_err(RelayError::BadRequest)?;
        Ok(())
    }

    /// Sends the request to a server, and its response to the client.
    pub(super) fn exchange(&mut self, server: &mut TcpStream) -> Result<RelayedResponse, RelayError> {
        server.write_all(&self.incoming[..self.length])?;
        while !self.request.body.is_complete(false) {
            self.uploading = true;
            self.incoming.drain(..std::mem::take(&mut self.length));
            self.receive_more()?;
            // A server may refuse an upload before it has all of it, and say why.
            if server.write_all(&self.incoming[..self.length]).is_err() {
                break;
            }
        }
        let mut bytes = Vec::new();
        let head = loop {
            if read_within(server, &mut bytes, self.timeout, self.stop)? == 0 {
                return Err(truncated());
            }
            if let Some(head) = ResponseHead::read_final(&bytes, self.request.head.head).map_err(RelayError::Unknown)? {
                break head;
            }
        };
        self.stream(server, &head, bytes)
    }

    /// Streams a response to the client. `bytes` has its head and any body bytes read with it.
    fn stream(
        &mut self,
        server: &mut TcpStream,
        head: &ResponseHead,
        mut bytes: Vec<u8>,
    ) -> Result<RelayedResponse, RelayError> {
        let began = Instant::now();
        let mut body = head.body();
        let mut parsed_len = head.length;
        let mut is_eof = false;
        let mut is_buffering = true;
        loop {
            parsed_len += body.read(&bytes[parsed_len..], |_| {}).map_err(RelayError::Unknown)?;
            let complete = body.is_complete(is_eof);
            if is_eof && !complete {
                return Err(truncated());
            }
            is_buffering &= !complete && parsed_len < MAX_HELD_RESPONSE && began.elapsed() < MAX_HOLD;
            if !is_buffering {
                self.responding = true;
                self.client.write_all(&bytes[..parsed_len]).map_err(|_| RelayError::ClientGone)?;
                bytes.drain(..std::mem::take(&mut parsed_len));
            }
            if complete {
                let close = head.close || is_eof || self.request.head.close || !self.request.body.is_complete(false);
                return Ok(RelayedResponse { began, close, clean: bytes.is_empty() });
            }
            match read_within(server, &mut bytes, if is_buffering { MAX_HOLD } else { self.timeout }, self.stop) {
                Ok(length) => is_eof = length == 0,
                Err(error) if is_buffering && error.kind() == ErrorKind::TimedOut => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
}

fn truncated() -> RelayError {
    RelayError::Unknown("it broke off its answer".into())
}

/// Appends what arrives next, and returns its length; 0 at the end of the connection.
pub(super) fn read_within(
    stream: &mut TcpStream,
    bytes: &mut Vec<u8>,
    limit: Duration,
    stop: &dyn Fn() -> bool,
) -> io::Result<usize> {
    let began = Instant::now();
    let mut block = [0; 16 << 10];
    stream.set_read_timeout(Some(limit.min(POLL_INTERVAL)))?;
    while !stop() && began.elapsed() < limit {
        match stream.read(&mut block) {
            Ok(length) => {
                bytes.extend_from_slice(&block[..length]);
                return Ok(length);
            }
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
            Err(error) => return Err(error),
        }
    }
    Err(ErrorKind::TimedOut.into())
}
