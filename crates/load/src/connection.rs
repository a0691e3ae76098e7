//! One connection from a group of processes to a node: its write and read buffers, and its
//! reconnection backoff.

use std::time::Duration;

use crate::transport::Transport;

/// A connection, in whatever state.
#[derive(Debug)]
pub(crate) struct Connection<End> {
    pub(crate) state: ConnectionState<End>,
    /// Distinguishes the events of this end from those of its predecessors.
    pub(crate) generation: u32,
    /// The write buffer. The bytes from `written` on are unsent.
    outgoing: Vec<u8>,
    written: usize,
    /// The bytes that were read and not yet consumed.
    pub(crate) incoming: Vec<u8>,
    /// Whether a byte has left since the connection was last down.
    pub(crate) left: bool,
    /// Whether any byte of the last write was sent.
    pub(crate) last_left: bool,
    /// Whether the other side has ended the connection in order.
    pub(crate) orderly: bool,
    /// Losses since something was last read.
    failures: u32,
}

#[derive(Debug, Default)]
pub(crate) enum ConnectionState<End> {
    /// Not connected, and not needed so far.
    #[default]
    Down,
    /// Waiting before it is dialled again.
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
            left: false,
            last_left: false,
            orderly: false,
            failures: 0,
        }
    }

    /// Appends bytes to the write buffer.
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        self.last_left &= !self.outgoing.is_empty();
        self.outgoing.extend_from_slice(bytes);
    }

    /// How long to wait before the next attempt to connect: not at all after the first loss, then
    /// doubling from 5 ms to 40 ms, so that a dead node costs neither a busy loop nor a late
    /// discovery that it is back.
    pub(crate) fn back_off(&self) -> Duration {
        match self.failures {
            0 | 1 => Duration::ZERO,
            n => Duration::from_millis(5 << (n - 2).min(3)),
        }
    }

    /// A connecting connection became ready: it is connected or was refused.
    pub(crate) fn connected(&mut self, wires: &mut impl Transport<End = End>) -> Liveness {
        let ConnectionState::Connecting(end) = std::mem::take(&mut self.state) else { return Liveness::Alive };
        if wires.is_up(&end) {
            self.state = ConnectionState::Up(end);
            return Liveness::Alive;
        }
        Liveness::Broken
    }

    /// Writes as much of the buffer as the transport accepts.
    pub(crate) fn flush(&mut self, wires: &mut impl Transport<End = End>) -> Liveness {
        let ConnectionState::Up(end) = &self.state else { return Liveness::Alive };
        while self.written < self.outgoing.len() {
            match wires.send(end, &self.outgoing[self.written..]) {
                Ok(None | Some(0)) => return Liveness::Alive,
                Ok(Some(count)) => {
                    (self.left, self.last_left) = (true, true);
                    self.written += count;
                }
                Err(_) => return Liveness::Broken,
            }
        }
        self.outgoing.clear();
        self.written = 0;
        Liveness::Alive
    }

    /// Whether more waits to be written than there was room for.
    pub(crate) fn is_full(&self) -> bool {
        matches!(self.state, ConnectionState::Up(_)) && !self.outgoing.is_empty()
    }

    /// Reads once. `None`: nothing there now. `Some(0)`: the other side is gone.
    pub(crate) fn read(&mut self, wires: &mut impl Transport<End = End>, buffer: &mut [u8]) -> Option<usize> {
        let ConnectionState::Up(end) = &self.state else { return None };
        match wires.receive(end, buffer) {
            Ok(count) => {
                self.orderly = count == Some(0);
                count
            }
            Err(_) => Some(0),
        }
    }

    /// Closes this end and forgets everything on its way. Events that are queued for it no longer
    /// match.
    pub(crate) fn drop_end(&mut self) {
        self.state = ConnectionState::Down;
        self.generation = self.generation.wrapping_add(1);
        self.outgoing.clear();
        self.written = 0;
        self.incoming.clear();
        (self.left, self.last_left, self.orderly) = (false, false, false);
    }

    /// Counts a loss.
    pub(crate) fn failed(&mut self) {
        self.failures = self.failures.saturating_add(1);
    }

    /// Something was read: the other side is alive.
    pub(crate) fn proved(&mut self) {
        self.failures = 0;
    }
}
