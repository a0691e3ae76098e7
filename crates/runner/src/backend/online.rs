//! The online checker: it checks operations while the load runs, on a thread of its own.
//!
//! It follows the recorder's files and feeds the checkers of [`check::stream`], so it costs the
//! load engine nothing. A violation that it finds is certain, but the verdict of a run always comes
//! from the check of the whole history.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use base::Time;
use check::stream::{Alarm, OnlineChecker, Ticket};
use history::{Datum, ErrorKind, InitialValue, Request, TailEvent};

mod tails;

pub use tails::MergedTails;

/// How often new records are read, which bounds the delay until a violation is reported.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The progress of the online checker, for display.
#[derive(Debug, Default)]
pub struct OnlineProgress {
    checked: AtomicU64,
    broken: AtomicU64,
}

impl OnlineProgress {
    /// The number of operations checked so far, and of keys with a violation.
    pub fn get(&self) -> (u64, u64) {
        (self.checked.load(Ordering::Relaxed), self.broken.load(Ordering::Relaxed))
    }
}

/// A message from the online checker.
pub enum OnlineFinding {
    /// The history violates the model.
    Violation(Violation),
    /// The online checker has given up. The history is still checked afterwards.
    GaveUp(String),
}

/// A violation that was found while the load ran.
#[derive(Clone, Debug)]
pub struct Violation {
    /// When it was certain, on the run's clock.
    pub at: Time,
    /// The key on which it occurred.
    pub key: u32,
    /// The kind of anomaly: `stale read`.
    pub title: &'static str,
    /// The reason, in a sentence.
    pub because: String,
}

/// Feeds recorded operations to `object` until `stop` is set or the recorder has ended.
///
/// `initial` is the initial value of registers.
pub fn watch(
    mut tails: MergedTails,
    object: OnlineChecker,
    initial: Option<InitialValue>,
    online_progress: &OnlineProgress,
    stop: &AtomicBool,
    report: &mut dyn FnMut(OnlineFinding),
) {
    let mut checker = CheckerFeed { initial, object, tickets: BTreeMap::new(), has_seen_corrupt_value: false };
    while !stop.load(Ordering::Relaxed) {
        let poll = AssertUnwindSafe(|| tails.poll(&mut |event, body| checker.take(event, &body, report)));
        let reason = match catch_unwind(poll) {
            Ok(Ok(true)) => {
                let progress = checker.object.progress();
                online_progress.checked.store(progress.checked, Ordering::Relaxed);
                online_progress.broken.store(progress.broken, Ordering::Relaxed);
                std::thread::sleep(POLL_INTERVAL);
                continue;
            }
            Ok(Ok(false)) => return,
            Ok(Err(error)) => format!("the records cannot be read: {error}"),
            Err(_) => "it failed, which is a bug in assize".to_string(),
        };
        return report(OnlineFinding::GaveUp(reason));
    }
}

struct CheckerFeed {
    initial: Option<InitialValue>,
    object: OnlineChecker,
    /// The pending operations, by slot.
    tickets: BTreeMap<u32, (Request, Ticket)>,
    /// Only the first is reported.
    has_seen_corrupt_value: bool,
}

impl CheckerFeed {
    fn take(&mut self, event: TailEvent, body: &Datum, report: &mut dyn FnMut(OnlineFinding)) {
        match event {
            TailEvent::Invoked { slot, process, request, .. } => {
                let request = self.initial.map_or(request, |initial| initial.of_request(&request));
                self.tickets.insert(slot, (request, self.object.invoke(process.0, &request, body)));
            }
            TailEvent::Ended { slot, completion, at } => {
                let ticket = self.tickets.remove(&slot);
                if let Some((Request { key, .. }, _)) = ticket
                    && completion.error == ErrorKind::CorruptValue
                    && !std::mem::replace(&mut self.has_seen_corrupt_value, true)
                {
                    let because = body.text().unwrap_or("the value is not whole").to_string();
                    report(OnlineFinding::Violation(Violation {
                        at,
                        key,
                        title: check::AnomalyType::CorruptValue.title(),
                        because,
                    }));
                }
                let alarm = ticket.and_then(|(request, ticket)| {
                    let adjusted = self.initial.map(|initial| initial.of_completion(request.function, &completion));
                    self.object.complete(ticket, &adjusted.unwrap_or(completion), body, at.nanos())
                });
                if let Some(Alarm { at, key, title, because }) = alarm {
                    report(OnlineFinding::Violation(Violation { at: Time(at), key, title, because }));
                }
            }
        }
    }
}
