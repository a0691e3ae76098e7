//! Detects message storms: nodes that forward messages forever, or retry without waiting. At zero
//! latency virtual time would never advance.

use std::time::Duration;

use base::Time;

/// The length of the window in which messages are counted.
const WINDOW: Duration = Duration::from_secs(1);
/// The messages allowed in one window, and in addition for each client request.
const MAX_PER_WINDOW: u64 = 20_000;
const MAX_PER_REQUEST: u64 = 100;

/// Counts the messages of the current window.
pub(super) struct StormDetector {
    /// The allowance per request. Flooding with acknowledgements needs half of it.
    per_request: u64,
    since: Time,
    messages: u64,
    requests: u64,
    /// The requests of the previous window, whose messages may still be in flight.
    previous_requests: u64,
    error: Option<String>,
}

impl StormDetector {
    pub(super) fn new(nodes: usize) -> StormDetector {
        let per_request = MAX_PER_REQUEST + 4 * (nodes * nodes) as u64;
        StormDetector { per_request, since: Time::ZERO, messages: 0, requests: 0, previous_requests: 0, error: None }
    }

    /// Counts a message or a client request. Returns true when the limit is first exceeded.
    pub(super) fn count(&mut self, now: Time, is_request: bool) -> bool {
        if now.since(self.since) >= WINDOW {
            self.since = now;
            self.messages = 0;
            self.previous_requests = self.requests;
            self.requests = 0;
        }
        *(if is_request { &mut self.requests } else { &mut self.messages }) += 1;
        self.error.is_none()
            && self.messages > MAX_PER_WINDOW + self.per_request * (self.requests + self.previous_requests)
    }

    /// Records the error, with a description of the last message.
    pub(super) fn report(&mut self, last: String) {
        self.error = Some(format!(
            "the nodes send messages without end: {} within a second, for {} requests; at last {last}. Do they try again without waiting, or pass on what they \
             have passed on before? With `--latency 1` a round takes time",
            self.messages, self.requests
        ));
    }

    pub(super) fn error(&self) -> Option<String> {
        self.error.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_messages_are_right_for_many_requests() {
        let endless = |requests: u64, messages: u64, span: u64| {
            let mut detector = StormDetector::new(2);
            (0..requests).for_each(|_| _ = detector.count(Time::ZERO, true));
            (0..messages).any(|i| detector.count(Time(i * span * 1_000_000_000 / messages), false))
        };
        assert!(endless(1, 30_000, 0));
        assert!(!endless(100, 30_000, 0), "each request may cause some");
        assert!(!endless(100, 48_000, 2), "and in the next second");
        assert!(!endless(1, 30_000, 5), "so may the time");
    }
}
