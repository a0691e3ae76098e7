//! The calls that one host serves and makes at the moment.

use std::collections::VecDeque;

/// Shorter calls and pauses explain no long transaction.
pub(super) const MIN_NOTABLE_SECONDS: f64 = 0.001;
const MAX_RECENT_CALLS: usize = 32;
/// A call explains a pause if it lies inside and takes this share of it.
const MIN_SHARE_OF_PAUSE: f64 = 0.7;

#[derive(Default)]
pub(super) struct HostMeter {
    pub name: String,
    /// The calls that it has yet to answer, and the connections that have any.
    pub incoming: u32,
    pub waiting_connections: u32,
    /// How many calls it has received.
    pub received: u64,
    /// The calls whose answers it awaits.
    pub outgoing: u32,
    /// For how long it has awaited any, until `changed`.
    waited: f64,
    changed: f64,
    recent: VecDeque<EndedCall>,
}

struct EndedCall {
    name: String,
    sent: f64,
    seconds: f64,
}

impl HostMeter {
    pub fn new(name: &str) -> HostMeter {
        HostMeter { name: name.into(), ..HostMeter::default() }
    }

    /// For how long it has awaited any answer so far.
    pub fn waited(&self, now: f64) -> f64 {
        if self.outgoing > 0 { self.waited + now - self.changed } else { self.waited }
    }

    pub fn begin_outgoing(&mut self, now: f64) {
        self.waited = self.waited(now);
        self.changed = now;
        self.outgoing += 1;
    }

    pub fn end_outgoing(&mut self, name: &str, sent: f64, now: f64) {
        self.waited = self.waited(now);
        self.changed = now;
        self.outgoing -= 1;
        if now - sent >= MIN_NOTABLE_SECONDS {
            self.recent.truncate(MAX_RECENT_CALLS - 1);
            self.recent.push_front(EndedCall { name: name.into(), sent, seconds: now - sent });
        }
    }

    /// The call that fills a pause on another connection, and its length.
    pub fn call_between(&self, start: f64, now: f64) -> Option<(&str, f64)> {
        let fills = |call: &&EndedCall| call.sent >= start && call.seconds >= MIN_SHARE_OF_PAUSE * (now - start);
        self.recent.iter().find(fills).map(|call| (call.name.as_str(), call.seconds))
    }
}
