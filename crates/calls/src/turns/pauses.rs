//! Tells by the time whether a write begins a new message, or continues one that comes in pieces.

use std::time::Duration;

/// The pieces of a request are closer together, even if one waits 40 ms for a delayed ACK.
const PAUSE: Duration = Duration::from_millis(100);
/// Writes that are closer together are one burst, and always one message.
const BURST_GAP: Duration = Duration::from_millis(1);
/// After so long without a reply, each burst is a message. A steady stream has no other pauses.
const ONE_WAY_AFTER: Duration = Duration::from_secs(1);
/// The rest of a burst of this size may be waiting for TCP's window.
const LARGE_BURST_BYTES: usize = 8 << 10;
const PAUSE_AFTER_LARGE_BURST: Duration = Duration::from_millis(500);

/// The client's writes since the server last sent.
#[derive(Debug, Default)]
pub(super) struct ClientPauses {
    first_write: Option<Duration>,
    last_write: Duration,
    burst_bytes: usize,
}

impl ClientPauses {
    /// Takes the next write.
    pub fn begins_message(&mut self, now: Duration, bytes: usize) -> bool {
        let unanswered_for = now.saturating_sub(*self.first_write.get_or_insert(now));
        let min_pause = if self.burst_bytes >= LARGE_BURST_BYTES {
            PAUSE_AFTER_LARGE_BURST
        } else if unanswered_for >= ONE_WAY_AFTER {
            BURST_GAP
        } else {
            PAUSE
        };
        let pause = now.saturating_sub(self.last_write);
        if pause >= BURST_GAP {
            self.burst_bytes = 0;
        }
        self.burst_bytes = self.burst_bytes.saturating_add(bytes);
        self.last_write = now;
        pause >= min_pause
    }
}
