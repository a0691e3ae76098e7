//! Blocks threads in the tracer instead of in the kernel.
//!
//! A thread whose call would block stays stopped at the call's entry. When something happens that
//! could end the wait, the call is dispatched again, so handlers must be repeatable. Only the
//! deadline and the bytes already transferred are remembered, in [`PendingCall`].

use std::os::fd::{AsFd, OwnedFd};

use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::io::Errno;

use crate::handlers::clocks::read_timespec;
use crate::handlers::futex::FutexWait;
use crate::kernel::{self, Registers};
use crate::process::thread::ThreadState;
use crate::syscall::execution::{CallResult, ERESTARTNOHAND, ERESTARTSYS, Outcome, failure, with_argument};
use crate::time::clock::Deadline;
use crate::world::World;

/// The events, besides its deadline and signals, on which a blocked call is dispatched again.
pub enum WakeOn {
    /// No other event.
    Timeout,
    /// A signal that the thread's usual mask blocks, or a change in a child's state.
    AnySignal,
    /// One of these copies of descriptors becomes ready.
    Descriptors(Vec<(OwnedFd, PollFlags)>),
    /// Anything happens on the node, after its activity counter had this value.
    Activity(u64),
    /// A wake-up on a futex.
    Futex(FutexWait),
}

/// The state of a call from when it first blocks until it returns.
#[derive(Default)]
pub struct PendingCall {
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

/// How a call waits.
pub struct Wait {
    pub wake_on: WakeOn,
    pub deadline: Deadline,
    /// Whether `SA_RESTART` restarts the call. No call with a timeout is restarted, see signal(7).
    pub restartable: bool,
}

/// The result of [`World::wait`].
#[derive(PartialEq, Eq)]
pub enum Waited {
    /// It is blocked, or being interrupted: the handler returns [`Outcome::Suspended`].
    Suspended,
    /// The deadline has passed.
    TimedOut,
}

impl Waited {
    /// The outcome of a call that returns `value` when it times out.
    pub fn or_return(self, value: i64) -> Outcome {
        if self == Waited::TimedOut { Outcome::Return(value) } else { Outcome::Suspended }
    }
}

impl World {
    pub(crate) fn pending(&mut self, index: usize) -> &mut PendingCall {
        self.threads[index].pending.get_or_insert_default()
    }

    /// Whether the thread is back from an [attempt](World::attempt) that would have blocked. The
    /// handler must then wait instead of attempting the call again.
    pub(crate) fn take_would_block(&mut self, index: usize) -> bool {
        self.threads[index].pending.as_mut().is_some_and(|pending| std::mem::take(&mut pending.would_block))
    }

    /// A wait for any activity on the thread's node.
    pub(crate) fn any_activity(&self, index: usize) -> WakeOn {
        WakeOn::Activity(self.nodes[self.threads[index].node].activity)
    }

    /// Blocks the thread before its call, unless the deadline has passed or a signal is pending.
    pub(crate) fn wait(&mut self, index: usize, wait: Wait) -> Waited {
        let deadline = *self.pending(index).deadline.get_or_insert(wait.deadline);
        let due = self.clock.due(self.threads[index].node, deadline);
        if due <= self.clock.now() {
            return Waited::TimedOut;
        }
        if self.threads[index].signalled {
            let skipped = Registers { orig_rax: u64::MAX, ..self.threads[index].registers };
            if self.interrupt_call(index, &skipped).is_some() {
                let restartable = wait.restartable && deadline == Deadline::Never;
                self.restart(index, if restartable { ERESTARTSYS } else { ERESTARTNOHAND });
            }
            return Waited::Suspended;
        }
        self.threads[index].at_call = true;
        self.suspend(index, ThreadState::Blocked(wait.wake_on), due);
        Waited::Suspended
    }

    /// The time that is left of the thread's call, by its node's clock.
    pub(crate) fn time_left(&self, index: usize, deadline: Deadline) -> i64 {
        let thread = &self.threads[index];
        let deadline = thread.pending.as_ref().and_then(|pending| pending.deadline).unwrap_or(deadline);
        self.clock.time_left(thread.node, deadline)
    }

    /// Ends a wait without dispatching the call again.
    pub(crate) fn complete(&mut self, index: usize, value: i64) {
        self.set_result(index, value);
        (self.threads[index].at_call, self.threads[index].pending) = (false, None);
        self.wake(index);
    }

    /// Wakes the threads whose descriptors have become ready, on the nodes where anything has
    /// happened since the last time. One `poll` covers a whole node.
    pub(crate) fn poll_blocked(&mut self) {
        for node in 0..self.nodes.len() {
            let activity = self.nodes[node].activity;
            if self.nodes[node].paused || std::mem::replace(&mut self.nodes[node].polled, activity) == activity {
                continue;
            }
            let (mut fds, mut owners, mut woken) = (Vec::new(), Vec::new(), Vec::new());
            for &index in &self.nodes[node].pollers {
                match &self.threads[index].state {
                    ThreadState::Blocked(WakeOn::Activity(seen)) if *seen != activity => woken.push(index),
                    ThreadState::Blocked(WakeOn::Descriptors(watched)) => {
                        fds.extend(watched.iter().map(|(fd, events)| PollFd::new(fd, *events)));
                        owners.resize(fds.len(), index);
                    }
                    _ => {}
                }
            }
            poll_now(&mut fds);
            woken.extend(fds.iter().zip(owners).filter(|(fd, _)| !fd.revents().is_empty()).map(|(_, index)| index));
            woken.into_iter().for_each(|index| self.wake(index));
        }
    }

    /// Handles a call for which only the kernel knows whether it blocks: file locks, System V and
    /// POSIX queues and semaphores, signals, `splice`.
    pub(crate) fn opaque_call(&mut self, index: usize) -> CallResult {
        let thread = &self.threads[index];
        let (tid, node, call) = (thread.tid, thread.node, thread.call());
        let timeout = match call {
            libc::SYS_rt_sigtimedwait => Some((2, Errno::AGAIN)),
            libc::SYS_semtimedop => Some((3, Errno::AGAIN)),
            libc::SYS_mq_timedsend | libc::SYS_mq_timedreceive => Some((4, Errno::TIMEDOUT)),
            _ => None,
        };
        let (mut untimed, mut deadline, mut on_timeout) = (thread.registers, Deadline::Never, 0);
        if let Some((position, error)) = timeout.filter(|(position, _)| thread.arguments()[*position] != 0) {
            let time = read_timespec(tid, thread.arguments()[position])?;
            deadline = if error == Errno::TIMEDOUT { Deadline::Realtime(time) } else { self.clock.after(node, time) };
            (untimed, on_timeout) = (with_argument(untimed, position, 0), failure(error));
        }
        if !self.take_would_block(index) {
            return Ok(self.attempt(index, &untimed).into());
        }
        // A `connect` on loopback completes while it is being interrupted, so it is tried once more.
        if call == libc::SYS_connect && self.pending(index).deadline.replace(deadline).is_none() {
            return Ok(self.attempt(index, &untimed).into());
        }
        let for_signal = matches!(call, libc::SYS_rt_sigtimedwait | libc::SYS_rt_sigsuspend | libc::SYS_pause);
        let wake_on = if for_signal { WakeOn::AnySignal } else { self.any_activity(index) };
        Ok(self.wait(index, Wait { wake_on, deadline, restartable: true }).or_return(on_timeout))
    }

    /// `wait4` and `waitid`. The child's resource usage is zeroed, because the real one varies.
    pub(crate) fn wait_for_child(&mut self, index: usize) -> CallResult {
        if self.take_would_block(index) {
            let wait = Wait { wake_on: WakeOn::AnySignal, deadline: Deadline::Never, restartable: true };
            return Ok(self.wait(index, wait).or_return(0));
        }
        let thread = &self.threads[index];
        let (tid, call, is_wait4) = (thread.tid, thread.registers, thread.call() == libc::SYS_wait4);
        let Some(result) = self.attempt(index, &call) else { return Ok(Outcome::Suspended) };
        let has_child_event = match is_wait4 {
            true => result > 0,
            false => result == 0 && kernel::read_u32(tid, call.rdx + 16) != Some(0), // si_pid
        };
        if has_child_event {
            kernel::write_words(tid, if is_wait4 { call.r10 } else { call.r8 }, &[0; 18]);
        } else {
            self.idle_call(index);
        }
        Ok(Outcome::Return(result))
    }
}

/// The events that a descriptor has now: those asked for, errors and hang-ups.
pub fn is_ready(fd: impl AsFd, events: PollFlags) -> PollFlags {
    let mut fds = [PollFd::new(&fd, events)];
    poll_now(&mut fds);
    fds[0].revents()
}

/// Polls without waiting, and returns whether any descriptor is ready.
pub fn poll_now(fds: &mut [PollFd<'_>]) -> bool {
    if fds.is_empty() {
        return false;
    }
    loop {
        // The watchdog's signal interrupts even a poll without a timeout.
        match rustix::event::poll(fds, Some(&Timespec::default())) {
            Err(Errno::INTR) => {}
            ready => return ready != Ok(0),
        }
    }
}
