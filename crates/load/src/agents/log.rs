//! In an agent: collects the operations of one engine until the next poll, with their times on the
//! controller's clock.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use crate::{Control, OperationLog, Tick};
use base::{NodeId, Time};
use history::{Answer, Claim, Datum};
use measure::Histogram;

use crate::agents::clock::ClockBounds;
use crate::agents::events::{AgentEvent, EventWriter, NO_PROCESS};

/// The state that an engine shares with the thread that answers polls.
#[derive(Default)]
pub(crate) struct Outbox {
    /// The first index that the engine may not use.
    pub grant: AtomicU64,
    contents: Mutex<OutboxContents>,
}

#[derive(Default)]
pub(crate) struct OutboxContents {
    pub events: EventWriter,
    pub ticks: Vec<(Tick, Histogram)>,
    /// Known before the first stage.
    pub clock: Option<ClockBounds>,
    /// The start of the stage on the controller's clock.
    pub stage_start: Time,
}

impl Outbox {
    pub(crate) fn lock(&self) -> MutexGuard<'_, OutboxContents> {
        base::thread::lock(&self.contents)
    }
}

/// The operation log through which an engine writes to its outbox.
pub(crate) struct AgentLog {
    pub outbox: Arc<Outbox>,
    pub control: Arc<Control>,
    pub epoch: Instant,
    /// Whether the controller wants each operation.
    pub recorded: bool,
    /// The lower time bound of the last invocation, which keeps later bounds monotonic.
    pub last_sent: Time,
}

impl OperationLog for AgentLog {
    fn reserve(&mut self, index: u64) -> io::Result<()> {
        while self.recorded && index >= self.outbox.grant.load(Ordering::Relaxed) {
            if self.control.is_aborted() {
                return Err(io::Error::other("the load was aborted"));
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }

    fn invoked(&mut self, index: u64, process: u32, claim: &Claim, body: &Datum) {
        if !self.recorded {
            return;
        }
        let mut outbox = self.outbox.lock();
        let Some(clock) = outbox.clock else { return };
        self.last_sent = self.last_sent.max(clock.earliest(claim.sent));
        // One offset for all times of an operation leaves its latency as it was measured.
        let due = Time(claim.due.0.saturating_add_signed(clock.offset_ns(claim.sent))).max(outbox.stage_start);
        let sent = due + claim.sent.since(claim.due);
        let claim = Claim { due, sent: self.last_sent, ..*claim };
        outbox.events.push(&AgentEvent::Invoked { index, process, claim, sent, body });
    }

    fn never_sent(&mut self, index: u64, claim: &Claim) {
        self.invoked(index, NO_PROCESS, claim, &Datum::Nil);
    }

    fn moved(&mut self, process: u32, node: NodeId) {
        if self.recorded {
            self.outbox.lock().events.push(&AgentEvent::Moved { process, node });
        }
    }

    fn completed(&mut self, process: u32, sent: Time, done: Time, answer: &Answer) -> Option<Time> {
        if !self.recorded {
            return None;
        }
        // `done` may come from the kernel's time of day, which can jump.
        let now = Time(self.epoch.elapsed().as_nanos() as u64);
        let mut outbox = self.outbox.lock();
        let clock = outbox.clock?;
        outbox.events.push(&AgentEvent::Completed {
            process,
            done: clock.latest(now),
            service_ns: done.since(sent).as_nanos() as u64,
            completion: answer.completion,
            body: &answer.body,
        });
        Some(clock.certainly_after(now))
    }

    fn tick(&mut self, tick: &Tick, latency: &Histogram) {
        let entry = (tick.clone(), latency.clone());
        self.outbox.lock().ticks.push(entry);
    }
}
