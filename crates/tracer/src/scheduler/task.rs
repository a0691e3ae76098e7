//! What the scheduler knows about one thread, and when it preempts that thread.

use std::os::fd::OwnedFd;

use super::free_calls::FreeCalls;
use super::repeated_calls::RepeatedCalls;
use super::waits::WakeOn;
use crate::ids::NodeIndex;
use crate::time::{Deadline, MILLISECOND, NEVER, RepeatBudget};

/// After this many idle calls in a row a thread is spinning. Each further one preempts it, for
/// longer each time, because virtual time would otherwise crawl.
const MAX_IDLE_CALLS: u32 = 50;

/// That pause doubles this often, and is then a millisecond.
const IDLE_PAUSE_DOUBLINGS: u32 = 7;

/// After this many signals without a call, the handler is assumed to loop on a fault.
const MAX_SIGNALS_IN_A_ROW: u32 = 1_000;
const SIGNAL_LOOP_PAUSE_NS: i64 = 10 * MILLISECOND;

/// The pause after an interruption by the watchdog doubles up to `MILLISECOND << 12`.
const INTERRUPTION_PAUSE_DOUBLINGS: u32 = 12;

pub(crate) enum ThreadState {
    /// It is running, or in the run queue.
    Ready,
    /// It is stopped before a system call that would block. A signal can end the wait.
    Blocked(WakeOn),
    /// It waits for the disk, which no signal interrupts. Its call then returns this value.
    Disk(i64),
    /// It is not scheduled until its due time.
    Preempted,
    /// A signal has stopped its process.
    Stopped,
    /// It waits in `vfork` until the child execs or exits.
    Vfork,
    /// It never runs again.
    Ended,
}

/// The state of a call from when it first blocks until it returns.
#[derive(Default)]
pub(crate) struct PendingCall {
    /// Set by the first dispatch, so that later ones do not extend it.
    pub deadline: Option<Deadline>,
    /// The bytes that a read or write has transferred so far.
    pub transferred: u64,
    /// The kernel has just found that the call would block.
    pub would_block: bool,
    /// The call has a signal mask of its own, or reads signals.
    pub sees_blocked_signals: bool,
    /// For an `open` of a FIFO: the end that the tracer holds open meanwhile.
    pub fifo: Option<OwnedFd>,
}

/// Whether a call has got its thread anywhere.
#[derive(Clone, Copy)]
pub(crate) enum CallProgress {
    Made,
    /// It has changed nothing for others, and got nothing from them. The fingerprint tells it from
    /// other such calls, once the task [asks for that](Task::needs_fingerprints).
    Harmless(Option<u64>),
    /// It only read a clock, yielded or found nothing.
    Idle,
    /// It was idle, and no further evidence is needed that the thread spins.
    Spinning,
}

/// What decides which of a program's own code a thread runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LanguageRuntime {
    None,
    Go,
    /// With the hook that reports its lines.
    Python,
}

/// Only the scheduler changes a task's state, because its queues depend on that.
pub(crate) struct Task {
    pub free_calls: FreeCalls,
    pub runtime: LanguageRuntime,
    /// The switch point at which it waits when its call has returned.
    pub next_switch: Option<&'static str>,
    pub(super) node: NodeIndex,
    pub(super) state: ThreadState,
    /// The true time at which the state ends by itself.
    pub(super) due: i64,
    /// The activity of its node when it began to wait.
    pub(super) activity_seen: u64,
    /// It is stopped at a call that must be dispatched before it is resumed.
    pub(super) needs_dispatch: bool,
    /// The progress of a call that has blocked and not yet returned.
    pub(super) pending: Option<PendingCall>,
    /// A signal may have become pending since it last ran.
    pub(super) is_signalled: bool,
    /// The signal that is delivered when it is resumed.
    pub(super) signal: Option<i32>,
    /// The stops that are left of its time slice.
    pub(super) slice: u32,
    pub repeat_budget: RepeatBudget,
    idle_calls_in_a_row: u32,
    repeated_calls: RepeatedCalls,
    /// These two count since its last call.
    interruptions: u32,
    signals: u32,
}

impl Task {
    pub(super) fn new(node: NodeIndex) -> Task {
        Task {
            free_calls: FreeCalls::default(),
            runtime: LanguageRuntime::None,
            next_switch: None,
            node,
            state: ThreadState::Ready,
            due: NEVER,
            activity_seen: 0,
            needs_dispatch: false,
            pending: None,
            is_signalled: false,
            signal: None,
            slice: 0,
            repeat_budget: RepeatBudget::default(),
            idle_calls_in_a_row: 0,
            repeated_calls: RepeatedCalls::default(),
            interruptions: 0,
            signals: 0,
        }
    }

    pub fn state(&self) -> &ThreadState {
        &self.state
    }

    pub fn is_ready(&self) -> bool {
        matches!(self.state, ThreadState::Ready)
    }

    pub fn is_signalled(&self) -> bool {
        self.is_signalled
    }

    pub fn seems_to_spin(&self) -> bool {
        self.idle_calls_in_a_row >= MAX_IDLE_CALLS
    }

    pub fn needs_fingerprints(&self) -> bool {
        self.repeated_calls.needs_fingerprints()
    }

    /// How often the watchdog has interrupted it since its last call.
    pub fn interruptions(&self) -> u32 {
        self.interruptions
    }

    /// It has stopped at the entry of a call.
    pub fn enter_call(&mut self) {
        self.needs_dispatch = true;
        self.interruptions = 0;
        self.signals = 0;
    }

    /// Returns whether it is at a call that the caller must now dispatch.
    pub fn take_dispatch(&mut self) -> bool {
        std::mem::take(&mut self.needs_dispatch)
    }

    /// Leaves it at the entry of its call.
    pub fn dispatch_again(&mut self) {
        self.needs_dispatch = true;
    }

    pub fn has_pending_call(&self) -> bool {
        self.pending.is_some()
    }

    pub fn has_returned(&self) -> bool {
        !self.needs_dispatch && self.pending.is_none()
    }

    pub fn take_pending_call(&mut self) -> Option<PendingCall> {
        self.pending.take()
    }

    pub fn set_pending_call(&mut self, pending: Option<PendingCall>) {
        self.pending = pending;
    }

    pub fn has_slice_left(&self) -> bool {
        self.slice > 0
    }

    /// A call that is being restarted must reach its entry before anything else happens.
    pub fn must_yield(&self) -> bool {
        !self.has_slice_left() && !self.pending.as_ref().is_some_and(|pending| pending.would_block)
    }

    pub fn shorten_slice(&mut self) {
        self.slice = self.slice.saturating_sub(1);
    }

    pub fn end_slice(&mut self) {
        self.slice = 0;
    }

    /// Counts a call. Returns for how long to preempt the thread, if it is spinning.
    pub(super) fn count_call(&mut self, progress: CallProgress) -> Option<i64> {
        let in_loop = match progress {
            CallProgress::Made => {
                self.repeated_calls = RepeatedCalls::default();
                None
            }
            // Their number depends on the caller of assize.
            CallProgress::Harmless(_) if self.free_calls.covers_call() => None,
            CallProgress::Harmless(fingerprint) => self.repeated_calls.count_harmless(fingerprint),
            CallProgress::Idle | CallProgress::Spinning => self.repeated_calls.count_idle(),
        };
        self.idle_calls_in_a_row = match progress {
            CallProgress::Made | CallProgress::Harmless(_) => 0,
            CallProgress::Idle => self.idle_calls_in_a_row + 1,
            CallProgress::Spinning => self.idle_calls_in_a_row.max(MAX_IDLE_CALLS) + 1,
        };
        let excess = self.idle_calls_in_a_row.checked_sub(MAX_IDLE_CALLS + 1);
        excess.map(|excess| MILLISECOND >> IDLE_PAUSE_DOUBLINGS.saturating_sub(excess)).max(in_loop)
    }

    /// Counts a signal. Returns for how long to preempt the thread, if it only takes signals.
    pub(super) fn count_signal(&mut self) -> Option<i64> {
        self.signals += 1;
        (self.signals > MAX_SIGNALS_IN_A_ROW).then_some(SIGNAL_LOOP_PAUSE_NS)
    }

    /// Counts an interruption by the watchdog, and returns for how long to preempt the thread. The
    /// pause grows, or a thread that never makes a call would keep the run from ending.
    pub(super) fn count_interruption(&mut self, first_pause: i64) -> i64 {
        let pause = first_pause << self.interruptions.min(INTERRUPTION_PAUSE_DOUBLINGS);
        self.interruptions += 1;
        pause.min(MILLISECOND << INTERRUPTION_PAUSE_DOUBLINGS)
    }
}
