//! Slows down programs that poll a server without sleeping. Computing takes no virtual time, so they
//! would send thousands of requests for each second that they wait.
//!
//! The same goes for a node that retries a request to itself, since that does not even have a latency.

use std::collections::{BTreeMap, BTreeSet};

use crate::data::ProgramId;
use crate::ids::ThreadId;
use crate::time::MILLISECOND;

/// A request may come this often at full speed.
const FREE_REPEATS: i64 = 10;
/// From then on its least interval grows by a millisecond each time, up to this.
const MAX_INTERVAL_NS: i64 = 50 * MILLISECOND;
/// A loop with more different requests is not recognised.
const MAX_REQUESTS: usize = 16;
/// A thread may send so often within its node, each time sooner than `MAX_LOCAL_GAP_NS` after the last.
const FREE_LOCAL_SENDS: i64 = 3_000;
const MAX_LOCAL_GAP_NS: i64 = MILLISECOND;
/// From then on it pauses after each.
const LOCAL_PAUSE_NS: i64 = 5 * MILLISECOND;

#[derive(Default)]
pub(crate) struct PollingLimit {
    /// The latest requests of each watched program, by their hashes.
    requests: BTreeMap<ProgramId, BTreeMap<u64, Repeats>>,
    /// The threads that have sent something, and have not read since.
    sending: BTreeSet<ThreadId>,
    /// The threads that pause after their current call, and until when.
    pauses: BTreeMap<ThreadId, i64>,
    /// Each thread's sends in a row within its node; `None` unless those are limited.
    local_sends: Option<BTreeMap<ThreadId, Repeats>>,
}

struct Repeats {
    count: i64,
    /// The time of the latest, with its pause.
    last: i64,
}

impl PollingLimit {
    pub fn watch(&mut self, program: ProgramId) {
        self.requests.entry(program).or_default();
    }

    pub fn watches(&self, program: ProgramId) -> bool {
        self.requests.contains_key(&program)
    }

    /// Whether a send begins a request, and does not go on with one, as in an upload.
    pub fn begins_request(&mut self, thread: ThreadId) -> bool {
        self.sending.insert(thread)
    }

    pub fn note_receive(&mut self, thread: ThreadId) {
        self.sending.remove(&thread);
    }

    /// A program has done something that is no polling.
    pub fn note_progress(&mut self, program: ProgramId) {
        self.requests.entry(program).and_modify(BTreeMap::clear);
    }

    pub fn note_request(&mut self, program: ProgramId, thread: ThreadId, hash: u64, now: i64) {
        let Some(requests) = self.requests.get_mut(&program) else { return };
        let Some(repeats) = requests.get_mut(&hash) else {
            // A new request is progress.
            requests.values_mut().for_each(|repeats| repeats.count = 0);
            if requests.len() == MAX_REQUESTS {
                requests.clear();
            }
            requests.insert(hash, Repeats { count: 0, last: now });
            return;
        };
        repeats.count += 1;
        let interval = ((repeats.count - FREE_REPEATS) * MILLISECOND).clamp(0, MAX_INTERVAL_NS);
        repeats.last = (repeats.last + interval).clamp(now, now + interval);
        if repeats.last > now {
            self.pauses.insert(thread, repeats.last);
        }
    }

    pub fn watch_local_sends(&mut self) {
        self.local_sends.get_or_insert_default();
    }

    pub fn note_local_send(&mut self, thread: ThreadId, now: i64) {
        let Some(all) = &mut self.local_sends else { return };
        let sends = all.entry(thread).or_insert(Repeats { count: 0, last: now });
        // The answer may be held up by a pause of the server's thread.
        let longest_gap = MAX_LOCAL_GAP_NS + if sends.count > FREE_LOCAL_SENDS { LOCAL_PAUSE_NS } else { 0 };
        sends.count = if now - sends.last > longest_gap { 1 } else { sends.count + 1 };
        sends.last = now;
        if sends.count > FREE_LOCAL_SENDS {
            sends.last += LOCAL_PAUSE_NS;
            self.pauses.insert(thread, sends.last);
        }
    }

    /// Until when a thread pauses, if it does.
    pub(super) fn take_pause(&mut self, thread: ThreadId) -> Option<i64> {
        self.pauses.remove(&thread)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loop_within_a_node_is_slowed_down_until_it_rests() {
        let (mut limit, thread) = (PollingLimit::default(), ThreadId(1));
        limit.watch_local_sends();
        let mut now = 0;
        let mut pauses_in = |sends: usize, gap: i64| {
            let mut has_paused = |_: &usize| {
                now += gap;
                limit.note_local_send(thread, now);
                limit.take_pause(thread).inspect(|until| now = *until).is_some()
            };
            (0..sends).filter(&mut has_paused).count()
        };
        assert_eq!(pauses_in(5_000, 2 * MILLISECOND), 0);
        assert_eq!(pauses_in(3_099, 100_000), 100);
        assert_eq!(pauses_in(10, 20 * MILLISECOND), 0);
    }
}
