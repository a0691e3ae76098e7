//! The timers of programs, on their nodes' clocks: `timerfd`, POSIX timers, `setitimer` and `alarm`.
//! This table knows when they expire. Its caller notifies the programs.

use std::collections::{BTreeMap, BTreeSet};

use super::clock::Clock;
use super::deadline::{ClockKind, Deadline};
use super::values::{MICROSECOND, NEVER};
use crate::data::ProgramId;
use crate::ids::{NodeIndex, OwnTid, Pid};
use crate::kernel::signals::TimerSignal;

/// The minimum interval between wake-ups by a periodic timer. Every expiration still counts.
const MIN_FIRING_INTERVAL_NS: i64 = 100_000;

/// Identifies a timer. Only a timerfd outlives its process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TimerId<Process = Pid> {
    Fd(i64),
    Posix { process: Process, id: i32 },
    Alarm { process: Process },
}

/// How a program learns that its timer has expired.
#[derive(Clone, Copy)]
pub(crate) enum Notification {
    /// A timerfd, which was last seen at this descriptor, becomes readable.
    Fd {
        process: Pid,
        fd: i32,
    },
    Signal(TimerSignal),
    None,
}

/// The two times of an `itimerspec`, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TimerSetting {
    /// 0 for a timer that expires once.
    pub interval: i64,
    /// 0 for a timer that is disarmed.
    pub value: i64,
}

pub(crate) struct Timer {
    pub program: ProgramId,
    pub node: NodeIndex,
    pub notification: Notification,
    /// The expirations that the program has not read yet, or the overruns of a signal.
    pub count: u64,
    /// The process that created it, by the id that is the same in every run.
    creator: OwnTid,
    kind: ClockKind,
    /// The next expiration; `Never` while it is disarmed.
    next: Deadline,
    interval: i64,
    /// The true time at which it last fired.
    fired: i64,
}

impl Timer {
    /// A timer that is disarmed.
    pub fn new(
        program: ProgramId,
        node: NodeIndex,
        creator: OwnTid,
        kind: ClockKind,
        notification: Notification,
    ) -> Timer {
        Timer { program, node, notification, count: 0, creator, kind, next: Deadline::Never, interval: 0, fired: 0 }
    }

    pub fn counts_cpu_time(&self) -> bool {
        matches!(self.kind, ClockKind::ProcessCpu | ClockKind::ThreadCpu)
    }

    /// Its interval, and the time until it expires.
    pub fn setting(&self, clock: &Clock) -> TimerSetting {
        let value = match self.next {
            Deadline::Never => 0,
            next => clock.time_left(self.node, next).max(MICROSECOND),
        };
        TimerSetting { interval: self.interval, value }
    }

    /// Its id in a form that is the same in every run.
    fn stable_id(&self, id: TimerId) -> TimerId<OwnTid> {
        match id {
            TimerId::Fd(number) => TimerId::Fd(number),
            TimerId::Posix { id, .. } => TimerId::Posix { process: self.creator, id },
            TimerId::Alarm { .. } => TimerId::Alarm { process: self.creator },
        }
    }

    /// The true time at which it fires next.
    fn due(&self, clock: &Clock) -> i64 {
        clock.due(self.node, self.next).max(self.fired + MIN_FIRING_INTERVAL_NS)
    }

    /// Moves on to the first expiration in the future, and returns how many have passed.
    fn expire(&mut self, clock: &Clock) -> u64 {
        self.fired = clock.now();
        if self.interval == 0 {
            self.next = Deadline::Never;
            return 1;
        }
        let missed = clock.overdue(self.node, self.next) / self.interval;
        let expirations = 1 + missed.max(0);
        self.next = self.next.plus(expirations * self.interval);
        expirations as u64
    }
}

/// The timers of all programs.
#[derive(Default)]
pub(crate) struct Timers {
    all: BTreeMap<TimerId, Timer>,
    /// Invariant: it has every timer that is armed. It may have others, also deleted ones.
    armed: BTreeSet<TimerId>,
    /// Invariant: no timer fires before this true time.
    next_due: i64,
    /// A timer has been set since they last fired.
    has_new_setting: bool,
    timerfds_created: i64,
}

impl Timers {
    /// The number for a new [`TimerId::Fd`].
    pub fn next_timerfd_number(&mut self) -> i64 {
        self.timerfds_created += 1;
        self.timerfds_created
    }

    pub fn insert(&mut self, id: TimerId, timer: Timer) {
        self.all.insert(id, timer);
    }

    pub fn get(&self, id: TimerId) -> Option<&Timer> {
        self.all.get(&id)
    }

    pub fn remove(&mut self, id: TimerId) -> Option<Timer> {
        self.armed.remove(&id);
        self.all.remove(&id)
    }

    /// Arms or disarms a timer. An absolute value is a reading of its clock.
    pub fn set(&mut self, id: TimerId, setting: TimerSetting, is_absolute: bool, clock: &Clock) {
        let timer = self.all.get_mut(&id).expect("only a timer that exists is set");
        timer.next = match setting.value {
            0 => Deadline::Never,
            time if is_absolute || timer.counts_cpu_time() => timer.kind.at(time),
            span => clock.after(timer.node, span),
        };
        timer.interval = setting.interval;
        timer.count = 0;
        timer.fired = 0;
        log::debug!("{}: timer {:?} is set to {setting:?}", timer.node, timer.stable_id(id));
        self.next_due = self.next_due.min(clock.due(timer.node, timer.next));
        self.armed.insert(id);
        self.has_new_setting = true;
    }

    /// Whether they must [fire](Timers::fire) before the running thread goes on: a timer that was
    /// set to the past has expired as soon as that call returns.
    pub fn must_fire(&self) -> bool {
        self.has_new_setting
    }

    /// Passes each timer that is due to `notify`, with the number of its expirations. The timer is
    /// deleted if that returns false. Returns a lower bound on the next firing time.
    pub fn fire(&mut self, clock: &Clock, mut notify: impl FnMut(TimerId, &mut Timer, u64) -> bool) -> i64 {
        self.has_new_setting = false;
        if clock.now() < self.next_due {
            return self.next_due;
        }
        for id in self.expired(clock) {
            let timer = self.all.get_mut(&id).expect("an expired timer exists");
            let expirations = timer.expire(clock);
            log::debug!("{}: timer {:?} fires, expirations: {expirations}", timer.node, timer.stable_id(id));
            if !notify(id, timer, expirations) {
                self.remove(id);
            }
        }
        self.armed.retain(|id| self.all.get(id).is_some_and(|timer| timer.next != Deadline::Never));
        self.next_due = self.armed.iter().map(|id| self.all[id].due(clock)).min().unwrap_or(NEVER);
        debug_assert!(self.next_due > clock.now(), "all due timers have fired");
        self.next_due
    }

    /// The timers that are due, in the same order in every run.
    fn expired(&self, clock: &Clock) -> Vec<TimerId> {
        let is_due = |id: &TimerId| self.all.get(id).is_some_and(|timer| timer.due(clock) <= clock.now());
        let mut expired: Vec<TimerId> = self.armed.iter().copied().filter(is_due).collect();
        expired.sort_by_key(|id| (self.all[id].due(clock), self.all[id].program, self.all[id].stable_id(*id)));
        expired
    }

    /// Call after a node's clock was stepped or its rate changed.
    pub fn reschedule(&mut self) {
        self.next_due = 0;
    }

    /// Deletes the timers that do not survive an `exec`.
    pub fn delete_posix_timers(&mut self, owner: Pid) {
        self.all.retain(|id, _| !matches!(id, TimerId::Posix { process, .. } if *process == owner));
    }

    pub fn forget_process(&mut self, process: Pid) {
        self.delete_posix_timers(process);
        self.remove(TimerId::Alarm { process });
    }

    pub fn forget_program(&mut self, program: ProgramId) {
        self.all.retain(|_, timer| timer.program != program);
    }
}
