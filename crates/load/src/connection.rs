//! One connection from a group of processes to a node: its write and read buffers, and its
//! reconnection backoff.

use std::time::Duration;

use base::Time;

use crate::transport::Transport;

/// A connection and its buffers.
#[derive(Debug)]
pub(crate) struct Connection<End> {
    pub(crate) state: ConnectionState<End>,
    /// Counts reconnections, so that stale events can be ignored.
    pub(crate) generation: u32,
    /// The write buffer. The bytes from `written` on are unsent.
    outgoing: Vec<u8>,
    written: usize,
    /// The bytes that were read and not yet consumed.
    pub(crate) incoming: Vec<u8>,
    /// Whether any byte was sent since the connection was last down.
    pub(crate) any_sent: bool,
    /// Whether any byte of the last write was sent.
    pub(crate) last_write_sent: bool,
    /// Whether the peer closed the connection cleanly.
    pub(crate) orderly: bool,
    /// The number of connection losses since the last read.
    failures: u32,
    last_failure: Time,
    /// When it was dialled, then when it was connected, then when its TLS handshake ended.
    pub(crate) since: Time,
    pub(crate) is_handshaking: bool,
    /// Whether the peer has ended the last connection that was up.
    pub(crate) was_lost: bool,
}

#[derive(Debug, Default)]
pub(crate) enum ConnectionState<End> {
    /// Not connected, and not needed so far.
    #[default]
    Down,
    /// In backoff before the next dial.
    Waiting,
    Connecting(End),
    Up(End),
}

/// Whether the other side is still there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Liveness {
    Alive,
    Broken,
}

impl<End> Connection<End> {
    pub(crate) fn new() -> Self {
        Connection {
            state: ConnectionState::Down,
            generation: 0,
            outgoing: Vec::new(),
            written: 0,
            incoming: Vec::new(),
            any_sent: false,
            last_write_sent: false,
            orderly: false,
            failures: 0,
            last_failure: Time::ZERO,
            since: Time::ZERO,
            is_handshaking: false,
            was_lost: false,
        }
    }

    pub(crate) fn push(&mut self, bytes: &[u8]) {
        self.last_write_sent &= !self.outgoing.is_empty();
        self.outgoing.extend_from_slice(bytes);
    }

    /// When it may be dialled again: at once after the first loss, then after 5 ms, doubling to 40 ms.
    /// That counts from the loss, or a request would still wait long after the server is back.
    pub(crate) fn backoff_end(&self) -> Time {
        match self.failures {
            0 | 1 => Time::ZERO,
            n => self.last_failure + Duration::from_millis(5 << (n - 2).min(3)),
        }
    }

    /// A connecting connection became ready: it is connected or was refused.
    pub(crate) fn connected(&mut self, transport: &mut impl Transport<End = End>) -> Liveness {
        let ConnectionState::Connecting(end) = std::mem::take(&mut self.state) else { return Liveness::Alive };
        if transport.is_up(&end) {
            self.state = ConnectionState::Up(end);
            return Liveness::Alive;
        }
        Liveness::Broken
    }

    /// Writes as much of the buffer as the transport accepts.
    pub(crate) fn flush(&mut self, transport: &mut impl Transport<End = End>) -> Liveness {
        let ConnectionState::Up(end) = &self.state else { return Liveness::Alive };
        while self.written < self.outgoing.len() {
            match transport.send(end, &self.outgoing[self.written..]) {
                Ok(None | Some(0)) => return Liveness::Alive,
                Ok(Some(count)) => {
                    self.any_sent = true;
                    self.last_write_sent = true;
                    self.written += count;
                }
                Err(_) => return Liveness::Broken,
            }
        }
        self.outgoing.clear();
        self.written = 0;
        Liveness::Alive
    }

    /// Whether the socket's send buffer is full.
    pub(crate) fn is_full(&self) -> bool {
        matches!(self.state, ConnectionState::Up(_)) && !self.outgoing.is_empty()
    }

    /// Reads once. `None` means that it would block, and `Some(0)` that the connection has ended.
    pub(crate) fn read(&mut self, transport: &mut impl Transport<End = End>, buffer: &mut [u8]) -> Option<usize> {
        let ConnectionState::Up(end) = &self.state else { return None };
        match transport.receive(end, buffer) {
            Ok(count) => {
                self.orderly = count == Some(0);
                count
            }
            Err(_) => Some(0),
        }
    }

    /// Closes the connection and clears its buffers. Its queued events become stale.
    pub(crate) fn close(&mut self) {
        self.state = ConnectionState::Down;
        self.generation = self.generation.wrapping_add(1);
        self.outgoing.clear();
        self.written = 0;
        self.incoming.clear();
        self.any_sent = false;
        self.last_write_sent = false;
        self.orderly = false;
    }

    pub(crate) fn failed(&mut self, now: Time) {
        self.last_failure = now;
        self.was_lost |= matches!(self.state, ConnectionState::Up(_));
        self.failures = self.failures.saturating_add(1);
    }

    /// Resets the backoff after a successful read.
    pub(crate) fn reset_backoff(&mut self) {
        self.failures = 0;
    }
}
