//! The deterministic scheduler. One thread of one program runs at a time, and when all threads are
//! blocked, the virtual clock jumps to the next event.

use std::io;
use std::time::Duration;

use base::Time;

use super::clock::MONOTONIC_START;
use super::kernel::{self, WaitResult};
use super::thread::{NEVER, ThreadState};
use super::world::World;
use super::{syscalls, waits};
use crate::{Exit, Nondeterminism, name};

/// Calls that a thread may make before others have their turn.
pub(super) const CALLS_PER_TURN: u32 = 500;

/// With a shuffled schedule, a thread may be preempted for up to this long, as on a busy machine.
/// Computation takes no virtual time, so threads would otherwise rarely interleave.
pub(super) const MAX_PREEMPTION_NS: u64 = 1_000_000;

/// The virtual time that an intercepted system call takes.
pub(super) const SYSCALL_COST_NS: i64 = 1_000;

impl World {
    /// Advances time until `until`, or until there is an event for the caller.
    ///
    /// # Errors
    /// If a program can neither go on nor be ended.
    pub fn run_until(&mut self, until: Time) -> io::Result<()> {
        let until = i64::try_from(until.0).unwrap_or(NEVER).saturating_add(MONOTONIC_START);
        while self.events.is_empty() && self.clock.now() < until && !(self.stop)() {
            self.checkpoint_log.pass(self.clock.now());
            let soon = self.flow().min(self.ring()).min(until);
            let (next, soon) = self.choose(soon);
            if let Some(thread) = next.or_else(|| self.look_again()) {
                self.run(thread)?;
                self.pump();
            } else if self.natives > 0 && self.settle()? {
            } else if self.pump() > 0 {
                self.effort.late += 1;
            } else if soon > self.clock.now() && self.events.is_empty() {
                self.clock.set(soon);
            }
        }
        Ok(())
    }

    /// Ends the waits that have timed out, and returns the next thread to run. If there is none, it
    /// returns when the next wait ends.
    pub(super) fn choose(&mut self, mut soon: i64) -> (Option<usize>, i64) {
        // Who has been waiting for a descriptor may come between those who go on, too.
        while self.options.shuffle && self.look_again().is_some() {}
        let now = self.clock.now();
        let (mut next, mut able) = (None::<usize>, 0);
        for place in 0..self.threads.len() {
            let thread = &self.threads[place];
            if self.nodes[thread.node].paused {
                continue;
            }
            if thread.is_waiting() && thread.due != NEVER {
                if thread.due <= now {
                    self.time_out(place);
                } else {
                    soon = soon.min(thread.due);
                }
            }
            let thread = &self.threads[place];
            if thread.state != ThreadState::Ready {
                continue;
            }
            if thread.rests > now {
                soon = soon.min(thread.rests);
                continue;
            }
            able += 1;
            let first = match next {
                None => true,
                Some(_) if self.options.shuffle => self.rng.below(able) == 0,
                Some(next) => self.threads[place].turn < self.threads[next].turn,
            };
            if first {
                next = Some(place);
            }
        }
        self.picks += 1;
        // Threads that wait for descriptors are polled periodically, however busy the others are.
        let next = if self.picks.is_multiple_of(32) { self.look_again().or(next) } else { next };
        (next, soon)
    }

    pub(super) fn time_out(&mut self, place: usize) {
        let thread = &self.threads[place];
        if thread.state == ThreadState::Computes {
            return self.wake(place);
        }
        let result = match thread.state {
            ThreadState::Futex { .. } | ThreadState::Connect => -i64::from(libc::ETIMEDOUT),
            ThreadState::Held if syscalls::receives(thread.registers.orig_rax as i64) => -i64::from(libc::EAGAIN),
            ThreadState::Held if thread.registers.orig_rax as i64 == libc::SYS_rt_sigtimedwait => {
                -i64::from(libc::EAGAIN)
            }
            ThreadState::Served(result) => {
                self.end_sync(place);
                result
            }
            _ => 0,
        };
        self.finish(place, result);
    }

    /// A thread that waits for descriptors on a node where something has happened since its last
    /// poll.
    pub(super) fn look_again(&mut self) -> Option<usize> {
        for place in 0..self.threads.len() {
            let thread = &self.threads[place];
            let node = &self.nodes[thread.node];
            if !matches!(thread.state, ThreadState::Poll | ThreadState::Held)
                || node.paused
                || thread.seen == node.active
            {
                continue;
            }
            let (state, call) = (thread.state, thread.registers.orig_rax as i64);
            self.threads[place].seen = self.nodes[self.threads[place].node].active;
            match state {
                _ if self.looks_itself(place, call) => self.retry(place),
                ThreadState::Poll if !waits::can_be_seen(call) || self.is_ready(place) => self.retry(place),
                ThreadState::Held if self.is_ready(place) => self.wake(place),
                _ => continue,
            }
            return Some(place);
        }
        None
    }

    /// Lets a thread run until it waits, or until others have their turn.
    pub(super) fn run(&mut self, place: usize) -> io::Result<()> {
        self.effort.switches += 1;
        let turn = if self.options.shuffle {
            1 + self.rng.below(u64::from(CALLS_PER_TURN)).min(self.rng.below(64)) as u32
        } else {
            CALLS_PER_TURN
        };
        let thread = &mut self.threads[place];
        thread.left = turn;
        let node = thread.node;
        self.nodes[node].active += u64::from(!thread.again);
        while self.threads[place].state == ThreadState::Ready && self.threads[place].left > 0 {
            let again = self.threads[place].again;
            self.step(place)?;
            if again && self.threads[place].state == ThreadState::Ready {
                self.nodes[node].active += 1; // a look that found something
            }
        }
        if self.threads[place].state == ThreadState::Ready {
            self.turns += 1;
            self.threads[place].turn = self.turns;
            if self.options.shuffle && self.rng.below(4) == 0 {
                self.threads[place].rests = self.clock.now() + self.rng.below(MAX_PREEMPTION_NS) as i64;
            }
        }
        Ok(())
    }

    /// Lets a thread run to its next stop.
    pub(crate) fn step(&mut self, place: usize) -> io::Result<()> {
        let thread = &mut self.threads[place];
        let signal = std::mem::take(&mut thread.signal);
        // On a full or failing disk every call may be one that fails.
        let node = &self.nodes[thread.node];
        match node.rule.full || node.disk_fails {
            true => kernel::go_on_to_call(thread.tid, signal),
            false => kernel::go_on(thread.tid, signal),
        }
        let stop = self.next_stop(place)?;
        if self.natives > 0 {
            self.let_natives_rest();
        }
        match stop {
            StopReason::At(status) => self.stopped(place, status)?,
            StopReason::Asleep if self.sleeps_reading(place) => self.watch_closely(place)?,
            StopReason::Asleep => {
                self.threads[place].state = ThreadState::Native;
                self.natives += 1;
                self.effort.native += 1;
                self.checkpoint_log.doubt(self.threads[place].node, Nondeterminism::Slept, self.clock.now());
            }
            StopReason::Gone => self.gone(place, None),
        }
        Ok(())
    }

    /// Waits for a thread to stop. It may fall asleep in the kernel, or compute for ever: then it
    /// is interrupted.
    ///
    /// # Errors
    /// If it does neither stop nor go on for a minute.
    pub(crate) fn next_stop(&mut self, place: usize) -> io::Result<StopReason> {
        let tid = self.threads[place].tid;
        let (mut beats, mut computed) = (0, 0);
        loop {
            match kernel::wait(tid, false) {
                WaitResult::Status(status) => return Ok(StopReason::At(status)),
                WaitResult::Gone => return Ok(StopReason::Gone),
                WaitResult::Nothing | WaitResult::Interrupted => beats += 1,
            }
            match state_of(tid) {
                // It ended just now: unless it is taken away its namespace never ends.
                None | Some('Z' | 'X') => {
                    return Ok(match kernel::wait(tid, true) {
                        WaitResult::Status(status) => StopReason::At(status),
                        _ => StopReason::Gone,
                    });
                }
                // What it waits for may come from a thread that the kernel has woken.
                Some('S') if beats % 200 >= 2 && (beats > 1000 || !self.a_native_runs()) => {
                    return Ok(StopReason::Asleep);
                }
                _ => {}
            }
            if (self.stop)() {
                kernel::interrupt(tid);
            }
            if beats == 1 {
                computed = computing_time(tid);
            }
            // Two seconds without a call, then a fifth each time. On a busy machine it may have had
            // less of the processor, and is let be.
            let give_up_after = if self.threads[place].forced > 0 { 20 } else { 200 };
            if beats % give_up_after == 0 && computing_time(tid) - computed > give_up_after * 3 / 4 {
                kernel::interrupt(tid);
                self.threads[place].forced += 1;
                self.effort.forced += 1;
                self.checkpoint_log.doubt(self.threads[place].node, Nondeterminism::Computed, self.clock.now());
            }
            if beats > 6000 {
                let node = name(self.threads[place].node, self.options.nodes);
                return Err(io::Error::other(format!(
                    "a program on {node} has been blocked in a system call for a minute"
                )));
            }
        }
    }

    /// Whether the kernel has woken a thread besides the scheduled one, such as a writer to a pipe
    /// that has space again.
    fn a_native_runs(&self) -> bool {
        let waits_for_child = |tid: i32| self.threads.iter().any(|thread| thread.lender == tid);
        let runs = |tid: i32| matches!(state_of(tid), Some('R' | 'D')) && !waits_for_child(tid);
        self.natives > 0 && self.threads.iter().any(|thread| thread.state == ThreadState::Native && runs(thread.tid))
    }

    /// Waits until they block. Their progress would otherwise depend on the machine's load, and so
    /// would what other threads observe.
    fn let_natives_rest(&self) {
        let start = std::time::Instant::now();
        while self.a_native_runs() && start.elapsed() < Duration::from_secs(10) {
            std::thread::yield_now();
        }
    }

    /// A thread has stopped.
    pub(crate) fn stopped(&mut self, place: usize, status: i32) -> io::Result<()> {
        if kernel::ended(status) {
            self.gone(place, Some(status));
            return Ok(());
        }
        let (event, signal) = (status >> 16, status >> 8 & 255);
        let tid = self.threads[place].tid;
        match event {
            0 => {}
            libc::PTRACE_EVENT_SECCOMP => {
                self.effort.calls += 1;
                (self.threads[place].forced, self.threads[place].struck) = (0, 0);
                self.spend(place, SYSCALL_COST_NS);
                self.on_call(place)?;
                return match self.options.power_cuts && self.threads[place].state == ThreadState::Ready {
                    true => self.change_disk(place),
                    false => Ok(()),
                };
            }
            libc::PTRACE_EVENT_CLONE | libc::PTRACE_EVENT_FORK | libc::PTRACE_EVENT_VFORK => {
                self.born(place, kernel::event_message(tid), event);
                return Ok(());
            }
            libc::PTRACE_EVENT_EXEC => {
                self.repay(place);
                return self.began(place);
            }
            // It was interrupted: others may have to run before it goes on. If it never makes a
            // call again, that takes longer and longer, or the run would last for ever.
            _ if self.threads[place].forced > 0 => {
                let span = 10_000_000 << self.threads[place].forced.min(9);
                self.block(place, ThreadState::Computes, self.clock.now() + span);
                return Ok(());
            }
            _ => {
                self.threads[place].left = 0;
                self.clock.set(self.clock.now() + 10_000_000);
                return self.add_filter(place);
            }
        }
        if signal == libc::SIGTRAP | 0x80 {
            return self.on_bad_disk(place);
        }
        if signal == libc::SIGSEGV && self.reads_cycles(place) {
            return Ok(());
        }
        let root = self.threads[place].root;
        if self.threads[place].process == self.roots[root].process && waits::is_deadly(tid, signal) {
            self.over(root, Exit::Signal(signal));
            return Ok(());
        }
        self.threads[place].signal = if signal == libc::SIGTRAP { 0 } else { signal };
        // A handler that returns to what went wrong does so for ever, and time would stand still.
        self.threads[place].struck += 1;
        if self.threads[place].struck > 1_000 {
            self.spend(place, 10_000_000);
        }
        Ok(())
    }

    /// Time that a thread takes.
    pub(crate) fn spend(&mut self, place: usize, span: i64) {
        self.clock.set(self.clock.now() + span);
        let thread = &mut self.threads[place];
        thread.used += span;
        thread.left = thread.left.saturating_sub(1);
    }

    /// No scheduled thread is running. Handles threads that the kernel has woken meanwhile, and
    /// returns false if all are asleep.
    pub(super) fn settle(&mut self) -> io::Result<bool> {
        for place in 0..self.threads.len() {
            if self.threads[place].state != ThreadState::Native {
                continue;
            }
            let tid = self.threads[place].tid;
            let start = std::time::Instant::now();
            let found = loop {
                match kernel::wait(tid, true) {
                    WaitResult::Status(status) => break Some(StopReason::At(status)),
                    WaitResult::Gone => break Some(StopReason::Gone),
                    _ => {}
                }
                match state_of(tid) {
                    Some('S' | 't') => break None,
                    None | Some('Z') if start.elapsed() > Duration::from_millis(100) => break Some(StopReason::Gone),
                    _ if start.elapsed() > Duration::from_secs(60) => break None,
                    _ => {}
                }
            };
            let Some(found) = found else { continue };
            match found {
                StopReason::At(status) => {
                    self.natives -= 1;
                    self.wake(place);
                    self.stopped(place, status)?;
                }
                _ => self.gone(place, None),
            }
            return Ok(true);
        }
        Ok(false)
    }

    /// Its wait is over.
    pub(crate) fn wake(&mut self, place: usize) {
        self.turns += 1;
        let thread = &mut self.threads[place];
        (thread.state, thread.turn) = (ThreadState::Ready, self.turns);
    }

    /// A thread waits in the call that it is at.
    pub(crate) fn block(&mut self, place: usize, state: ThreadState, due: i64) {
        self.turns += 1;
        let thread = &mut self.threads[place];
        if let Some(registers) = kernel::registers(thread.tid) {
            thread.registers = registers;
        }
        (thread.state, thread.due, thread.turn) = (state, due, self.turns);
    }
}

/// How a thread stopped.
pub(crate) enum StopReason {
    At(i32),
    /// It sleeps in the kernel.
    Asleep,
    Gone,
}

/// What a thread does, as the kernel says: R, S, D, t, Z; none if it is gone.
pub(super) fn state_of(tid: i32) -> Option<char> {
    let text = std::fs::read_to_string(format!("/proc/{tid}/stat")).ok()?;
    text.rsplit_once(')')?.1.trim_start().chars().next()
}

/// How long a thread has computed, in hundredths of a second (as the kernel shows it everywhere).
pub(super) fn computing_time(tid: i32) -> u64 {
    let text = std::fs::read_to_string(format!("/proc/{tid}/stat")).unwrap_or_default();
    let after_name = text.rsplit_once(')').map_or("", |(_, rest)| rest);
    after_name.split_whitespace().skip(11).take(2).filter_map(|word| word.parse::<u64>().ok()).sum()
}
