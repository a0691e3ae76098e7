//! Messages without end: nodes that pass them on to each other for ever, or try again without
//! waiting. Where that takes no time, no time would ever pass.

use std::time::Duration;

use base::Time;

/// How long messages are counted before the count begins anew.
const MOMENT: Duration = Duration::from_secs(1);
/// So many within a moment have no end, and so many more for each request of a client.
const MANY: u64 = 20_000;
const EACH: u64 = 100;

/// What was sent since a moment began.
pub(super) struct StormDetector {
    /// How many a request may cause: nodes that all tell each other what is new, and say that they
    /// know, need half of that.
    each: u64,
    since: Time,
    messages: u64,
    requests: u64,
    /// Requests of the moment before: their messages may still be under way.
    earlier: u64,
    told: Option<String>,
}

impl StormDetector {
    pub(super) fn new(nodes: usize) -> StormDetector {
        let each = EACH + 4 * (nodes * nodes) as u64;
        StormDetector { each, since: Time::ZERO, messages: 0, requests: 0, earlier: 0, told: None }
    }

    /// Counts a message, or the request of a client. Whether there are too many, for the first
    /// time.
    pub(super) fn has_no_end(&mut self, now: Time, is_request: bool) -> bool {
        if now.since(self.since) >= MOMENT {
            (self.since, self.messages, self.earlier, self.requests) = (now, 0, self.requests, 0);
        }
        *(if is_request { &mut self.requests } else { &mut self.messages }) += 1;
        self.told.is_none() && self.messages > MANY + self.each * (self.requests + self.earlier)
    }

    /// Says what the last of them was.
    pub(super) fn name(&mut self, last: String) {
        self.told = Some(format!(
            "the nodes send messages without end: {} within a second, for {} requests; at last {last}. Do they try again without waiting, or pass on what they \
             have passed on before? With `--latency 1` a round takes time",
            self.messages, self.requests
        ));
    }

    pub(super) fn told(&self) -> Option<String> {
        self.told.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_messages_are_right_for_many_requests() {
        let endless = |requests: u64, messages: u64, span: u64| {
            let mut rush = StormDetector::new(2);
            (0..requests).for_each(|_| _ = rush.has_no_end(Time::ZERO, true));
            (0..messages).any(|i| rush.has_no_end(Time(i * span * 1_000_000_000 / messages), false))
        };
        assert!(endless(1, 30_000, 0));
        assert!(!endless(100, 30_000, 0), "each request may cause some");
        assert!(!endless(100, 48_000, 2), "and in the next second");
        assert!(!endless(1, 30_000, 5), "so may the time");
    }
}
