//! Decides how long the engine sleeps: until the next operation is due, until a response arrives,
//! or either.
//!
//! Waking up costs more than sending and reading. If the kernel timestamps responses, an open loop
//! therefore sleeps until the next operation is due, even if responses arrive. That is one wake-up
//! per operation instead of two.

use std::io;
use std::time::Duration;

use base::Time;

use super::ActiveStage;
use crate::report::TICK;
use crate::stage::MAX_SLEEP;
use crate::transport::Transport;

/// How far a virtual clock advances when there is more to do immediately. Without it, a client that
/// rejects every operation locally would loop for ever at one instant.
const MIN_VIRTUAL_STEP: Duration = Duration::from_micros(10);

/// How long responses may stay unread. Below a thousand operations per second, the cost of waking
/// up hardly matters.
const MAX_READ_DELAY: Duration = Duration::from_millis(1);

/// Sleeping and waking up takes longer than this, so shorter gaps are spent reading responses.
const MIN_SLEEP: Duration = Duration::from_micros(5);

impl<W: Transport> ActiveStage<'_, '_, W> {
    /// When the engine must wake up even if no response arrives.
    pub(super) fn next_wake(&mut self, now: Time) -> Time {
        let engine = &mut *self.engine;
        let end = Some(self.source.end()).filter(|&end| end > now);
        let expiry = self.source.oldest().map(|due| due + engine.timeout);
        let held = self.held.front().map(|held| held.until);
        let timers =
            [self.source.next(), engine.processes.next_deadline(), engine.network.next_timer(), expiry, end, held];
        let first = timers.into_iter().flatten().min().unwrap_or(Time::MAX);
        first.min(now + MAX_SLEEP).min(self.window.since + TICK)
    }

    /// Waits until `wake`, or until something can be read. Returns the number of events.
    pub(super) fn wait(&mut self, wake: Time) -> io::Result<usize> {
        let now = self.engine.network.now();
        if self.can_sleep_through(now, wake) {
            return self.sleep_through(now, wake);
        }
        // Fetching many events takes as long as a short sleep, so after long work the time alone
        // does not show whether responses were waiting.
        if W::REAL && now.since(self.awake_since) > MAX_READ_DELAY {
            let events = self.engine.network.wait(Duration::ZERO)?;
            self.readable_since = self.awake_since;
            self.awake_since = now;
            if events > 0 {
                return Ok(events);
            }
        }
        let events = self.sleep(now, wake)?;
        let woken = self.engine.network.now();
        self.readable_since = if !W::REAL || was_asleep(now, woken) { woken } else { self.awake_since };
        self.awake_since = woken;
        Ok(events)
    }

    /// Whether responses can stay unread until the next arrival.
    fn can_sleep_through(&self, now: Time, wake: Time) -> bool {
        let is_near = wake > now && wake.since(now) <= MAX_READ_DELAY;
        W::REAL && is_near && self.source.next() == Some(wake) && self.engine.network.can_leave_unread(now)
    }

    /// Sleeps until the next arrival and sends it. Only then does it read responses, which the
    /// kernel has timestamped.
    fn sleep_through(&mut self, now: Time, wake: Time) -> io::Result<usize> {
        let spin = self.engine.spin;
        let sleep = wake.since(now).saturating_sub(spin);
        if sleep >= MIN_SLEEP {
            std::thread::sleep(sleep);
        }
        while !spin.is_zero() && self.engine.network.now() < wake {
            std::hint::spin_loop();
        }
        // A response without a timestamp may have arrived at any moment of the sleep.
        self.readable_since = now;
        self.awake_since = self.engine.network.now();
        self.invoke_all(self.awake_since)?;
        self.engine.network.wait(Duration::ZERO)
    }

    /// Sleeps until `wake` or until something can be read. Returns the number of events.
    fn sleep(&mut self, now: Time, wake: Time) -> io::Result<usize> {
        let spin = if self.source.next() == Some(wake) { self.engine.spin } else { Duration::ZERO };
        let wait = if !W::REAL && wake <= now { MIN_VIRTUAL_STEP } else { wake.since(now).saturating_sub(spin) };
        let events = self.engine.network.wait(wait)?;
        if events > 0 || spin.is_zero() {
            return Ok(events);
        }
        while self.engine.network.now() < wake {
            let events = self.engine.network.wait(Duration::ZERO)?;
            if events > 0 {
                return Ok(events);
            }
        }
        Ok(0)
    }
}

/// Whether a wait really blocked, which shows that nothing was readable when it began.
fn was_asleep(from: Time, until: Time) -> bool {
    until.since(from) > Duration::from_micros(10)
}
