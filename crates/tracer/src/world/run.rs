//! The deterministic scheduler. One thread of one program runs at a time, and when all threads are
//! blocked, the virtual clock jumps to the next event.

use std::io;

use base::Time;

use crate::handlers::clocks::MILLISECOND;
use crate::kernel;
use crate::process::thread::{NEVER, ThreadState};
use crate::scheduler::watchdog::Stop;
use crate::syscall::waiting::WakeOn;
use crate::time::clock::MONOTONIC_START;
use crate::world::World;

/// The stops after which a thread lets the others run.
const TIME_SLICE: u32 = 500;

/// With a shuffled schedule, a thread may be preempted for up to this long, as on a busy machine.
/// Computation takes no virtual time, so threads would otherwise rarely interleave.
const MAX_PREEMPTION_NS: u64 = 1_000_000;

/// The virtual time that an intercepted system call takes.
pub const SYSCALL_COST_NS: i64 = 1_000;

/// While threads are runnable, the network, timers and descriptors are checked this often.
const CHECK_INTERVAL_NS: i64 = 50_000;

/// After this many idle calls in a row a thread is spinning. Each further one preempts it, for
/// longer each time, because virtual time would otherwise crawl.
const MAX_IDLE_CALLS: u32 = 50;

impl World {
    /// Advances time until `until`, or until there is an event for the caller.
    ///
    /// # Errors
    /// If a program can neither go on nor be ended.
    pub fn run_until(&mut self, until: Time) -> io::Result<()> {
        let until = i64::try_from(until.0).unwrap_or(NEVER).saturating_add(MONOTONIC_START);
        let (mut next_check, mut next_event) = (0, NEVER);
        while self.events.is_empty() && !self.is_halted() && self.clock.now() < until && !(self.stop)() {
            let now = self.clock.now();
            self.checkpoint_log.pass(now);
            let checks = self.run_queue.is_empty() || now >= next_check || self.options.shuffle;
            if checks {
                next_check = now + CHECK_INTERVAL_NS;
                next_event = self.advance_network().min(self.fire_timers()).min(self.advance_disks());
                self.poll_blocked();
                self.wake_due(now);
            }
            match self.pick() {
                Some(index) => self.run(index),
                None if checks && self.events.is_empty() => {
                    let next_due = self.due_threads.first().map_or(NEVER, |(due, _)| *due);
                    self.clock.set(next_event.min(next_due).min(until).max(now));
                }
                None => {}
            }
        }
        self.cpuid.forbid_here(false);
        self.error.take().map_or(Ok(()), Err)
    }

    fn is_halted(&self) -> bool {
        self.error.is_some() || self.breakpoint.is_some()
    }

    fn wake_due(&mut self, now: i64) {
        while let Some(&(_, index)) = self.due_threads.first().filter(|(due, _)| *due <= now) {
            match self.threads[index].state {
                ThreadState::Disk(result) => self.complete(index, result),
                _ => self.wake(index),
            }
        }
    }

    /// Takes the next thread from the run queue. Those of paused nodes are set aside.
    fn pick(&mut self) -> Option<usize> {
        loop {
            let shuffles = self.options.shuffle && self.run_queue.len() > 1 && !self.signal_is_waiting;
            let position = if shuffles { self.rng.below(self.run_queue.len() as u64) as usize } else { 0 };
            self.signal_is_waiting = false;
            let index = self.run_queue.remove(position)?;
            if !self.nodes[self.threads[index].node].paused {
                return Some(index);
            }
            self.held.push(index);
        }
    }

    /// Returns the threads that were set aside to the run queue.
    pub(crate) fn release_held(&mut self) {
        self.run_queue.extend(self.held.drain(..));
    }

    /// Moves a runnable thread to the front of the run queue.
    pub(crate) fn run_next(&mut self, index: usize) {
        if let Some(position) = self.run_queue.iter().position(|queued| *queued == index) {
            self.run_queue.remove(position);
            self.run_queue.push_front(index);
            self.signal_is_waiting = true;
        }
    }

    /// Runs a thread until it blocks or its time slice ends.
    fn run(&mut self, index: usize) {
        self.cpuid.forbid_here(true);
        self.stats.switches += 1;
        self.threads[index].slice = match self.options.shuffle {
            true => 1 + self.rng.below(u64::from(TIME_SLICE)).min(self.rng.below(64)) as u32,
            false => TIME_SLICE,
        };
        // A call that is being restarted must reach its entry before anything else happens.
        let restarts = |world: &World| world.threads[index].pending.as_ref().is_some_and(|it| it.would_block);
        while self.threads[index].is_ready() && self.error.is_none() {
            if self.breakpoint.is_some() {
                return self.run_queue.push_front(index);
            }
            if self.threads[index].slice == 0 && !restarts(self) {
                if self.options.shuffle && self.rng.below(4) == 0 {
                    let span = self.rng.below(MAX_PREEMPTION_NS) as i64;
                    return self.preempt(index, span);
                }
                return self.run_queue.push_back(index);
            }
            self.step(index);
        }
    }

    /// Dispatches the call at which a thread is stopped, if any, and lets it run to its next stop.
    pub(crate) fn step(&mut self, index: usize) {
        if std::mem::take(&mut self.threads[index].at_call) && !self.dispatch(index) {
            return;
        }
        // A call that has waited returns without another dispatch.
        self.stop_if_returned(index);
        if self.breakpoint.is_some() {
            return;
        }
        let thread = &mut self.threads[index];
        // A call that only comes back to its entry changes nothing.
        self.nodes[thread.node].activity += u64::from(thread.pending.is_none());
        thread.signalled = false;
        self.clock.allow_reads();
        kernel::resume(thread.tid, std::mem::take(&mut thread.signal));
        match self.next_stop_past_breakpoints(index) {
            Some(Stop::Stopped(status)) => self.stopped(index, status),
            Some(Stop::Exited(status)) => self.thread_exited(index, status),
            None => {}
        }
    }

    fn stopped(&mut self, index: usize, status: i32) {
        let (event, signal) = (status >> 16, status >> 8 & 255);
        match event {
            libc::PTRACE_EVENT_SECCOMP => self.entered_call(index),
            libc::PTRACE_EVENT_CLONE | libc::PTRACE_EVENT_FORK | libc::PTRACE_EVENT_VFORK => self.cloned(index, event),
            libc::PTRACE_EVENT_STOP if signal != libc::SIGTRAP => self.process_stopped(index),
            0 if signal == libc::SIGSEGV && self.emulate_instruction(index) => {}
            0 => self.deliver_signal(index, signal),
            _ => {}
        }
    }

    fn entered_call(&mut self, index: usize) {
        let thread = &mut self.threads[index];
        let Some(registers) = kernel::registers(thread.tid) else { return };
        (thread.registers, thread.at_call) = (registers, true);
        (thread.interruptions, thread.signals_in_a_row) = (0, 0);
        self.stats.calls += 1;
        if thread.pending.is_none() {
            self.checkpoint_log.note(thread.node, registers.orig_rax, self.clock.now());
            self.spend_call(index);
        }
    }

    /// Charges a thread for one call, in time and from its time slice.
    pub(crate) fn spend_call(&mut self, index: usize) {
        self.clock.set(self.clock.now() + SYSCALL_COST_NS);
        let thread = &mut self.threads[index];
        thread.cpu_ns += SYSCALL_COST_NS;
        self.nodes[thread.node].calls += 1;
        thread.slice = thread.slice.saturating_sub(1);
    }

    /// Counts a call that made no progress: it read a clock, yielded or found nothing.
    pub(crate) fn idle_call(&mut self, index: usize) {
        self.idle_call_unless(index, |_| false);
    }

    /// Like [`idle_call`](World::idle_call), unless `progresses` returns true. That costly test
    /// runs only once the thread seems to spin.
    pub(crate) fn idle_call_unless(&mut self, index: usize, progresses: impl FnOnce(&mut World) -> bool) {
        self.call_was_idle = self.threads[index].idle_calls < MAX_IDLE_CALLS || !progresses(self);
    }

    /// Records that a thread is spinning, without waiting for further evidence.
    pub(crate) fn spinning(&mut self, index: usize) {
        self.threads[index].idle_calls = self.threads[index].idle_calls.max(MAX_IDLE_CALLS);
    }

    /// Ends a call, and preempts the thread if it is spinning.
    pub(crate) fn count_idle_calls(&mut self, index: usize) {
        let thread = &mut self.threads[index];
        thread.idle_calls = if std::mem::take(&mut self.call_was_idle) { thread.idle_calls + 1 } else { 0 };
        if let Some(excess) = thread.idle_calls.checked_sub(MAX_IDLE_CALLS + 1).filter(|_| thread.is_ready()) {
            self.preempt(index, MILLISECOND >> 7u32.saturating_sub(excess));
        }
    }

    pub(crate) fn preempt(&mut self, index: usize, span: i64) {
        self.suspend(index, ThreadState::Preempted, self.clock.now() + span);
    }

    /// Puts a thread into a state other than `Ready`, until `due` at the latest.
    pub(crate) fn suspend(&mut self, index: usize, state: ThreadState, due: i64) {
        self.leave_wait_lists(index);
        let node = &mut self.nodes[self.threads[index].node];
        match state {
            ThreadState::Blocked(WakeOn::Futex(_)) => node.futex_waiters.push(index),
            ThreadState::Blocked(WakeOn::Descriptors(_) | WakeOn::Activity(_)) => node.pollers.push(index),
            ThreadState::Parked | ThreadState::Dead => {
                self.run_queue.retain(|queued| *queued != index);
                self.held.retain(|queued| *queued != index);
            }
            _ => {}
        }
        if due != NEVER {
            self.due_threads.insert((due, index));
        }
        (self.threads[index].state, self.threads[index].due) = (state, due);
    }

    /// Makes a waiting thread runnable.
    pub(crate) fn wake(&mut self, index: usize) {
        if self.threads[index].is_live() && !self.threads[index].is_ready() {
            self.leave_wait_lists(index);
            self.threads[index].state = ThreadState::Ready;
            self.run_queue.push_back(index);
        }
    }

    fn leave_wait_lists(&mut self, index: usize) {
        let thread = &mut self.threads[index];
        let node = &mut self.nodes[thread.node];
        match thread.state {
            ThreadState::Blocked(WakeOn::Futex(_)) => node.futex_waiters.retain(|other| *other != index),
            ThreadState::Blocked(WakeOn::Descriptors(_) | WakeOn::Activity(_)) => {
                node.pollers.retain(|it| *it != index)
            }
            _ => {}
        }
        self.due_threads.remove(&(std::mem::replace(&mut thread.due, NEVER), index));
    }

    /// Recomputes when the waits of a node time out, after its clock was stepped or its rate changed.
    pub(crate) fn reschedule(&mut self, node: usize) {
        self.next_timer = 0;
        for (index, thread) in self.threads.iter_mut().enumerate().filter(|(_, thread)| thread.node == node) {
            let deadline = thread.pending.as_ref().and_then(|pending| pending.deadline);
            if let (ThreadState::Blocked(_), Some(deadline)) = (&thread.state, deadline)
                && self.due_threads.remove(&(thread.due, index))
            {
                thread.due = self.clock.due(node, deadline);
                self.due_threads.insert((thread.due, index));
            }
        }
    }
}
