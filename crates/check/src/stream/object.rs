//! The common part of the online checkers of queues, sets, counters and locks: one checker per key.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;

use base::Fingerprint;
use history::Outcome;
use history::object::ObjectAction;

use super::open::OpenOperations;
use super::{Alarm, Progress, Span, Ticket, counter, lock, queue, set};

/// The online checker of an object other than a register; see [`ObjectStream::for_object`].
pub struct ObjectStream {
    make: Constructor,
    keys: Vec<KeyState>,
    index: HashMap<u32, u32, BuildHasherDefault<Fingerprint>>,
    open: OpenOperations<OpenCall>,
    now: u64,
    progress: Progress,
}

struct KeyState {
    key: u32,
    /// `None`: broken or undecided.
    object: Option<Box<dyn KeyChecker>>,
    /// Whether the key is already counted as undecided.
    counted_undecided: bool,
}

/// The online checker of one key.
pub(super) trait KeyChecker: Send {
    /// An operation is invoked at rank `now`. Returns a note that is passed back at its completion.
    fn begin(&mut self, open_call: &OpenCall, now: u64) -> Result<i64, StopReason>;

    /// An operation completes.
    fn end(&mut self, open_call: &OpenCall, answer: &Reply<'_>, span: Span) -> Result<(), StopReason>;

    /// Every future completion with a known outcome was invoked after `watermark`.
    fn settle(&mut self, _watermark: u64) -> Result<(), StopReason> {
        Ok(())
    }

    /// Why this object is undecided even without a violation, if it is.
    fn undecided_reason(&self) -> Option<&'static str> {
        None
    }

    /// The number of retained entries.
    fn entries(&self) -> usize;
}

#[derive(Debug)]
pub(super) struct OpenCall {
    pub(super) process: u32,
    key: u32,
    pub(super) action: ObjectAction,
    pub(super) argument: i64,
    /// The note that [`KeyChecker::begin`] returned.
    pub(super) note: i64,
}

/// The result of an operation.
pub(super) struct Reply<'a> {
    pub(super) outcome: Outcome,
    pub(super) result: i64,
    pub(super) list: &'a [i64],
}

impl Reply<'_> {
    pub(super) fn is_ok(&self) -> bool {
        self.outcome == Outcome::Ok
    }
}

/// Why the check of a key stops.
#[derive(Debug)]
pub(super) enum StopReason {
    /// A violation: title and reason.
    Broken(&'static str, String),
    /// The checker cannot follow this history.
    Undecided(String),
}

type Constructor = fn() -> Box<dyn KeyChecker>;

/// The objects that have an online checker, under their names in `check::OBJECTS`.
const OBJECTS: &[(&str, Constructor)] = &[
    ("fifo-queue", || Box::new(queue::Queue::default())),
    ("linearizable-set", || Box::new(set::Set::default())),
    ("linearizable-counter", || Box::new(counter::Counter::new())),
    ("mutex", || Box::new(lock::lock(lock::LockKind::Mutex))),
    ("owned-mutex", || Box::new(lock::lock(lock::LockKind::Owned { max_holds: 1 }))),
    ("reentrant-mutex", || Box::new(lock::lock(lock::LockKind::Owned { max_holds: u32::MAX }))),
    ("fenced-mutex", || Box::new(lock::lock(lock::LockKind::Fenced))),
    ("semaphore", || Box::new(lock::lock(lock::LockKind::Semaphore { permits: 2 }))),
];

impl ObjectStream {
    /// The online checker of the object with this name in `check::OBJECTS`, if it has one.
    pub fn for_object(name: &str) -> Option<ObjectStream> {
        let (_, make) = OBJECTS.iter().find(|(known, _)| *known == name)?;
        let index = HashMap::default();
        let open = OpenOperations::new();
        let progress = Progress::default();
        Some(ObjectStream { make: *make, keys: Vec::new(), index, open, now: 0, progress })
    }

    /// The names of all objects that have an online checker.
    pub fn names() -> impl Iterator<Item = &'static str> {
        OBJECTS.iter().map(|(name, _)| *name)
    }

    /// An operation is invoked. Arguments mean what they mean in [`history::object::Call`].
    pub fn invoke(&mut self, process: u32, key: u32, action: ObjectAction, argument: i64) -> Ticket {
        self.now += 1;
        let key_index = *self.index.entry(key).or_insert(self.keys.len() as u32);
        if key_index as usize == self.keys.len() {
            self.keys.push(KeyState { key, object: Some((self.make)()), counted_undecided: false });
        }
        let mut open_call = OpenCall { process, key: key_index, action, argument, note: 0 };
        if let Some(object) = &mut self.keys[key_index as usize].object {
            match object.begin(&open_call, self.now) {
                Ok(note) => open_call.note = note,
                Err(reason) => drop(self.stop_checking(key_index, reason, 0)),
            }
        }
        self.open.begin(open_call, self.now)
    }

    /// Completes an operation at time `at`, with the returned list, if any. Returns the first
    /// violation of its key. Complete an unknown outcome when its client gives up. A used ticket is
    /// ignored.
    pub fn complete(&mut self, ticket: Ticket, outcome: Outcome, result: i64, list: &[i64], at: u64) -> Option<Alarm> {
        let (open_call, invoked) = self.open.end(ticket)?;
        self.now += 1;
        self.progress.checked += 1;
        let span = Span { invoked, now: self.now };
        let watermark = self.open.watermark(self.now);
        let object = self.keys[open_call.key as usize].object.as_mut()?;
        let checked = object.end(&open_call, &Reply { outcome, result, list }, span);
        let checked = checked.and_then(|()| object.settle(watermark));
        self.count_undecided(open_call.key);
        self.stop_checking(open_call.key, checked.err()?, at)
    }

    fn count_undecided(&mut self, key_index: u32) {
        let KeyState { key, object: Some(object), counted_undecided } = &mut self.keys[key_index as usize] else {
            return;
        };
        if let Some(reason) = object.undecided_reason().filter(|_| !*counted_undecided) {
            *counted_undecided = true;
            self.progress.give_up(|| format!("key {key}: {reason}"));
        }
    }

    fn stop_checking(&mut self, key_index: u32, reason: StopReason, at: u64) -> Option<Alarm> {
        let KeyState { key, object, .. } = &mut self.keys[key_index as usize];
        *object = None;
        match reason {
            StopReason::Broken(title, because) => {
                self.progress.broken += 1;
                Some(Alarm { at, key: *key, title, because })
            }
            StopReason::Undecided(reason) => {
                self.progress.give_up(|| format!("key {key}: {reason}"));
                None
            }
        }
    }

    /// Ends the stream, checks what was deferred, and returns the violations that this reveals.
    pub fn finish(&mut self, at: u64) -> Vec<Alarm> {
        let mut alarms = Vec::new();
        for key_index in 0..self.keys.len() as u32 {
            let Some(object) = &mut self.keys[key_index as usize].object else { continue };
            let settled = object.settle(u64::MAX);
            self.count_undecided(key_index);
            if let Err(reason) = settled {
                alarms.extend(self.stop_checking(key_index, reason, at));
            }
        }
        alarms
    }

    /// The state of the check so far.
    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// The number of retained entries: open operations, and the state of each object.
    pub fn entries(&self) -> usize {
        let key_entries = |state: &KeyState| 1 + state.object.as_ref().map_or(0, |object| object.entries());
        self.open.len() + self.keys.iter().map(key_entries).sum::<usize>()
    }
}
