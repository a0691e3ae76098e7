//! Slows down programs that poll a server without sleeping. Computing takes no virtual time, so they
//! would send thousands of requests for each second that they wait.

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

#[derive(Default)]
pub(crate) struct PollingLimit {
    /// The latest requests of each watched program, by their hashes.
    requests: BTreeMap<ProgramId, BTreeMap<u64, Repeats>>,
    /// The threads that have sent something, and have not read since.
    sending: BTreeSet<ThreadId>,
    /// The threads that pause after their current call, and until when.
    pauses: BTreeMap<ThreadId, i64>,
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

    /// Until when a thread pauses, if it does.
    pub(super) fn take_pause(&mut self, thread: ThreadId) -> Option<i64> {
        self.pauses.remove(&thread)
    }
}
