//! Learns whether a server really keeps connections alive.
//!
//! Many small servers answer `HTTP/1.1` and close without `Connection: close` (against RFC 9112 §9.6).
//! A write on such a connection races with the close, so its outcome is unknown.

use std::time::Duration;

use base::Time;

/// How long to wait to see whether a server closes the connection after each response.
const CLOSE_GRACE: Duration = Duration::from_millis(5);
/// A server that closes a connection so soon after its only response may do so routinely.
const MAX_ROUTINE_CLOSE_DELAY: Duration = Duration::from_millis(50);

/// What is known of the connection to a node, and of how the node treats connections.
#[derive(Clone, Copy, Default)]
pub(super) struct ConnectionState {
    /// The number of responses on the current connection.
    answers: u32,
    last_response: Time,
    /// Whether the server has kept a connection.
    keeps: bool,
    /// How often it has closed one at once.
    early_closes: u32,
    /// After so many more responses, the client tries again to keep the connection.
    closes_left: u32,
}

impl ConnectionState {
    /// Whether the server may be about to close the connection.
    pub fn is_in_doubt(&self) -> bool {
        !self.keeps && self.answers > 0
    }

    /// How long a request that cannot be sent again has to wait, on a connection that is in doubt.
    pub fn wait(&mut self, now: Time) -> Duration {
        let wait = CLOSE_GRACE.saturating_sub(now.since(self.last_response));
        self.keeps = wait.is_zero();
        wait
    }

    /// Records a request. After one with `Connection: close` no other may follow, whatever the
    /// response says.
    pub fn on_request(&mut self, request: &[u8]) {
        let mut head = request.split(|byte| *byte == b'\n').take_while(|line| line.len() > 1);
        if head.any(|line| line.eq_ignore_ascii_case(b"connection: close\r")) {
            self.closes_left = self.closes_left.max(1);
        }
    }

    /// Records a response. Returns whether the connection can be used again.
    pub fn on_response(&mut self, now: Time) -> bool {
        self.answers += 1;
        self.last_response = now;
        self.keeps |= self.answers > 1;
        let closes = self.closes_left > 0;
        self.closes_left -= u32::from(closes);
        !closes
    }

    /// Records that the server has ended the connection. Returns whether it had carried a response.
    pub fn on_end(&mut self, now: Time) -> bool {
        if self.is_in_doubt() && now.since(self.last_response) < MAX_ROUTINE_CLOSE_DELAY {
            self.early_closes += 1;
            self.closes_left = 4_u32.pow(self.early_closes.min(5));
        }
        self.on_close()
    }

    /// The same if the client has closed it.
    pub fn on_close(&mut self) -> bool {
        std::mem::take(&mut self.answers) > 0
    }
}
