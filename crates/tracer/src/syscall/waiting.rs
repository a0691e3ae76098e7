//! Blocks threads in the tracer instead of in the kernel.
//!
//! A thread whose call would block stays stopped at the call's entry. When something happens that
//! could end the wait, the call is dispatched again, so handlers must be repeatable. Only the
//! deadline and the bytes already transferred are remembered, in [`PendingCall`].

use rustix::io::Errno;

use super::call::Syscall;
use super::outcome::{CallResult, Outcome};
use crate::arch::nr;
use crate::kernel::results::{ERESTARTNOHAND, ERESTARTSYS, failure};
use crate::scheduler::{PendingCall, WakeOn};
use crate::time::{Clock, Deadline, read_timespec};

/// How a call waits.
pub(crate) struct Wait {
    pub wake_on: WakeOn,
    pub deadline: Deadline,
    /// Whether `SA_RESTART` restarts the call. No call with a timeout is restarted, see signal(7).
    pub restartable: bool,
}

/// The result of [`Syscall::wait`].
#[must_use]
pub(crate) enum Waited {
    /// The handler must return this, so that the thread blocks or takes its signal.
    Waits(Outcome),
    /// The deadline has passed.
    TimedOut,
}

impl Waited {
    /// The outcome of a call that returns `value` when it times out.
    pub fn or_return(self, value: i64) -> Outcome {
        match self {
            Waited::Waits(outcome) => outcome,
            Waited::TimedOut => Outcome::Return(value),
        }
    }
}

impl Syscall {
    /// What is remembered for the next dispatch of this call.
    pub fn pending(&mut self) -> &mut PendingCall {
        self.effects.pending.get_or_insert_default()
    }

    /// Whether the call has blocked or been restarted.
    pub fn has_waited(&self) -> bool {
        self.effects.pending.is_some()
    }

    /// The bytes that earlier dispatches have transferred.
    pub fn transferred(&self) -> u64 {
        self.effects.pending.as_ref().map_or(0, |pending| pending.transferred)
    }

    /// Whether the thread is back from an [attempt](Syscall::attempt) that would have blocked. The
    /// handler must then wait instead of attempting the call again.
    pub fn take_would_block(&mut self) -> bool {
        self.effects.pending.as_mut().is_some_and(|pending| std::mem::take(&mut pending.would_block))
    }

    /// Decides to block the thread before its call, unless the deadline has passed or a signal is pending.
    pub fn wait(&mut self, clock: &Clock, wait: Wait) -> Waited {
        let deadline = *self.pending().deadline.get_or_insert(wait.deadline);
        let due = clock.due(self.node, deadline);
        if due <= clock.now() {
            return Waited::TimedOut;
        }
        if !self.is_signalled() {
            return Waited::Waits(Outcome::Block { wake_on: wait.wake_on, due });
        }
        if self.run_interrupted(&self.registers.without_call()).is_some() {
            let restartable = wait.restartable && deadline == Deadline::Never;
            self.restart(if restartable { ERESTARTSYS } else { ERESTARTNOHAND });
        }
        Waited::Waits(Outcome::Suspended)
    }

    /// The time that is left of the call, by its node's clock. The deadline of its first dispatch counts.
    pub fn time_left(&self, clock: &Clock, deadline: Deadline) -> i64 {
        let first = self.effects.pending.as_ref().and_then(|pending| pending.deadline);
        clock.time_left(self.node, first.unwrap_or(deadline))
    }
}

/// Handles a call for which only the kernel knows whether it blocks: file locks, System V and POSIX
/// queues and semaphores, signals, `splice`.
pub(crate) fn opaque_call(call: &mut Syscall, clock: &Clock) -> CallResult {
    let is_message_queue = matches!(call.number, nr::SYS_mq_timedsend | nr::SYS_mq_timedreceive);
    let mut untimed = call.request();
    let mut deadline = Deadline::Never;
    if let Some(position) = timeout_position(call) {
        let time = read_timespec(call.memory(), call.args[position])?;
        deadline = if is_message_queue { Deadline::Realtime(time) } else { clock.after(call.node, time) };
        untimed = untimed.with_argument(position, 0);
    }
    if !call.take_would_block() {
        return Ok(call.attempt(untimed).into());
    }
    // A `connect` on loopback completes while it is being interrupted, so it is tried once more.
    if call.number == nr::SYS_connect && call.pending().deadline.replace(deadline).is_none() {
        return Ok(call.attempt(untimed).into());
    }
    let wake_on = match call.number {
        nr::SYS_rt_sigtimedwait | nr::SYS_rt_sigsuspend | nr::SYS_pause => WakeOn::AnySignal,
        _ => WakeOn::Activity,
    };
    let on_timeout = if is_message_queue { Errno::TIMEDOUT } else { Errno::AGAIN };
    Ok(call.wait(clock, Wait { wake_on, deadline, restartable: true }).or_return(failure(on_timeout)))
}

/// Which argument points to a timeout, if the call has one.
fn timeout_position(call: &Syscall) -> Option<usize> {
    let position = match call.number {
        nr::SYS_rt_sigtimedwait => 2,
        nr::SYS_semtimedop => 3,
        nr::SYS_mq_timedsend | nr::SYS_mq_timedreceive => 4,
        _ => return None,
    };
    (call.args[position] != 0).then_some(position)
}
