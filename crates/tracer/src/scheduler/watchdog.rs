//! Waits for the running thread to stop, and interrupts one that would not: it spins on memory,
//! computes for seconds, or sleeps in a call that the tracer does not know.
//!
//! The interrupt comes at a point that differs between runs. So the thread is single-stepped: if
//! its registers go through a cycle, it spins, and every pass through the loop is the same. It is
//! then preempted at a fixed point of that cycle, and the run stays repeatable.

use std::io;

use crate::handlers::clocks::MILLISECOND;
use crate::kernel::{self, Registers, WaitResult};
use crate::syscall::execution::was_interrupted;
use crate::world::World;
use crate::{Nondeterminism, name};

/// The CPU time without a call, in 10 ms ticks, after which a thread is first single-stepped. The
/// interval grows up to `MAX_COMPUTING_TICKS`; the thread is then preempted wherever it is.
const FIRST_CHECK_TICKS: u64 = 3;
const MAX_COMPUTING_TICKS: u64 = 192;
/// Single-stepping may add about a tenth to the time for which a thread has computed.
const STEPS_PER_TICK: u64 = 128;
/// The ticks after which a thread that neither stops nor computes ends the run.
const MAX_STUCK_TICKS: u64 = 6_000;

/// Carry, parity, adjust, zero, sign and overflow.
const ARITHMETIC_FLAGS: u64 = 0x8d5;

/// How a running thread came to a halt.
pub enum Stop {
    /// In a ptrace stop, with this wait status.
    Stopped(i32),
    /// With this wait status, if it could be reaped already.
    Exited(Option<i32>),
}

/// What single-stepping has found.
enum Busy {
    /// Every pass through the loop is the same.
    Spins,
    /// Only the CPU's flags differ between passes: the loop counts them in memory.
    SpinsAndCounts,
    Computes,
}

/// The registers after an instruction, and the flags.
type LoopState = ([u64; 17], u64);

impl World {
    /// Waits for a thread that executes a system call.
    pub(crate) fn next_stop(&mut self, index: usize) -> Stop {
        self.wait_for_stop(index, u64::MAX).0
    }

    /// Waits for a thread that runs its own code. Returns `None` if it had to be preempted.
    pub(crate) fn next_stop_or_preempt(&mut self, index: usize) -> Option<Stop> {
        let (tid, mut ticks) = (self.threads[index].tid, FIRST_CHECK_TICKS);
        let limit = MAX_COMPUTING_TICKS / if self.threads[index].interruptions > 0 { 10 } else { 1 };
        loop {
            let (stop, interrupted) = self.wait_for_stop(index, ticks);
            let by_interrupt =
                matches!(stop, Stop::Stopped(status) if status >> 8 == libc::PTRACE_EVENT_STOP << 8 | libc::SIGTRAP);
            if !interrupted || !by_interrupt {
                return Some(stop);
            }
            let registers = kernel::registers(tid)?;
            if registers.orig_rax as i64 >= 0 && was_interrupted(registers.rax as i64) && self.was_asleep {
                self.preempt_sleeper(index, registers);
                return None;
            }
            let cause = match step_to_fixed_point(tid, ticks * STEPS_PER_TICK, self.threads[index].interruptions) {
                Err(stop) => return Some(stop),
                Ok(Busy::Spins) => None,
                Ok(Busy::SpinsAndCounts) => Some(Nondeterminism::Computed),
                Ok(Busy::Computes) if ticks >= limit || (self.stop)() => Some(Nondeterminism::Computed),
                Ok(Busy::Computes) => {
                    ticks *= 4;
                    kernel::resume(tid, 0);
                    continue;
                }
            };
            self.stats.forced += 1;
            self.preempt_without_call(index, cause);
            return None;
        }
    }

    /// Waits for a stop, and returns whether the thread was interrupted because it slept or used
    /// more than `max_cpu_ticks`.
    fn wait_for_stop(&mut self, index: usize, max_cpu_ticks: u64) -> (Stop, bool) {
        let tid = self.threads[index].tid;
        let (mut ticks, mut cpu_before, mut interrupted) = (0, None, false);
        loop {
            match stop_from(kernel::wait(tid, false)) {
                Some(stop) => return (stop, interrupted),
                None => ticks += 1,
            }
            if ticks == 1 {
                continue;
            }
            let (state, cpu) = kernel::state_and_cpu_ticks(tid).unwrap_or(('X', 0));
            match state {
                // A main thread is reported only after all other threads.
                'Z' | 'X' => return (stop_from(kernel::wait(tid, true)).unwrap_or(Stop::Exited(None)), false),
                _ if ticks > MAX_STUCK_TICKS && state != 'R' => {
                    let node = name(self.threads[index].node, self.options.nodes);
                    let text = format!("a program on {node} has been blocked in a system call for a minute");
                    self.error = Some(io::Error::other(text));
                    kernel::signal(tid, libc::SIGKILL);
                    return (Stop::Exited(None), false);
                }
                't' => {}
                _ if state == 'S' || cpu - *cpu_before.get_or_insert(cpu) >= max_cpu_ticks || (self.stop)() => {
                    (interrupted, self.was_asleep) = (true, state == 'S');
                    kernel::interrupt(tid);
                }
                _ => {}
            }
        }
    }

    /// The thread's call is restarted later, when it may no longer have to wait.
    fn preempt_sleeper(&mut self, index: usize, registers: Registers) {
        self.stats.native += 1;
        self.threads[index].registers = registers;
        self.restart(index, registers.rax as i64);
        self.threads[index].pending = None;
        self.note_unmodelled(index, format!("a wait in system call {}", registers.orig_rax));
        self.preempt_without_call(index, Some(Nondeterminism::Slept));
    }

    /// The pause grows, or a thread that never makes a call would keep the run from ending.
    fn preempt_without_call(&mut self, index: usize, cause: Option<Nondeterminism>) {
        let thread = &mut self.threads[index];
        if let Some(cause) = cause {
            self.checkpoint_log.note_nondeterminism(thread.node, cause, self.clock.now());
        }
        let shortest = if cause.is_some() { 16 * MILLISECOND } else { MILLISECOND };
        let span = (shortest << thread.interruptions.min(12)).min(4096 * MILLISECOND);
        thread.interruptions += 1;
        self.preempt(index, span);
    }
}

fn stop_from(waited: WaitResult) -> Option<Stop> {
    match waited {
        WaitResult::Status(status) if kernel::ended(status) => Some(Stop::Exited(Some(status))),
        WaitResult::Status(status) => Some(Stop::Stopped(status)),
        WaitResult::Gone => Some(Stop::Exited(None)),
        WaitResult::Nothing | WaitResult::Interrupted => None,
    }
}

/// Single-steps a thread. If it spins, it is left at a point that depends
/// only on its loop and on `choice`; a loop that takes a lock must not always be stopped inside.
///
/// # Errors
/// The stop at which the thread arrived meanwhile.
fn step_to_fixed_point(tid: i32, steps: u64, choice: u32) -> Result<Busy, Stop> {
    // The trap of a step would reset the handler of a blocked `SIGTRAP`.
    let mask = kernel::signal_mask(tid).unwrap_or(0);
    kernel::set_signal_mask(tid, mask & !(1 << (libc::SIGTRAP - 1)));
    let stepped = || {
        let mut trace = Vec::new();
        for _ in 0..steps {
            let Some(state) = single_step(tid)? else { return Ok(Busy::Computes) };
            trace.push(state);
        }
        let Some(period) = period(&trace) else { return Ok(Busy::Computes) };
        let cycle = &trace[trace.len() - period..];
        let first = (0..period).min_by_key(|at| cycle[*at].0).unwrap_or(0);
        for _ in 0..=(first + base::mix(choice.into(), 0) as usize % period) % period {
            single_step(tid)?;
        }
        let counts = trace[period..] != trace[..trace.len() - period];
        Ok(if counts { Busy::SpinsAndCounts } else { Busy::Spins })
    };
    let spins = stepped();
    kernel::set_signal_mask(tid, mask);
    spins
}

/// Executes one instruction and returns the state after it; `None` if it is a system call or a
/// breakpoint.
fn single_step(tid: i32) -> Result<Option<LoopState>, Stop> {
    let registers = || kernel::registers(tid).ok_or(Stop::Exited(None));
    let before = registers()?;
    let restarts = before.orig_rax as i64 >= 0 && was_interrupted(before.rax as i64);
    if restarts
        || kernel::read_bytes(tid, before.rip, 2)
            .is_none_or(|code| code == [0x0f, 0x05] || code[0] == crate::inspect::functions::INT3)
    {
        return Ok(None);
    }
    kernel::single_step(tid);
    let stop = std::iter::repeat_with(|| stop_from(kernel::wait(tid, false))).flatten().next();
    match stop {
        Some(Stop::Stopped(status)) if status >> 8 == libc::SIGTRAP => {}
        stop => return Err(stop.unwrap_or(Stop::Exited(None))),
    }
    let Registers { rip, rsp, rax, rbx, rcx, rdx, rsi, rdi, rbp, r8, r9, r10, r11, r12, r13, r14, r15, eflags, .. } =
        registers()?;
    let vectors = kernel::hash_vector_registers(tid);
    let state = [rip, rsp, rax, rbx, rcx, rdx, rsi, rdi, rbp, r8, r9, r10, r11, r12, r13, r14, r15 ^ vectors];
    Ok(Some((state, eflags & ARITHMETIC_FLAGS)))
}

/// The shortest period of the registers, if they repeat at least three times.
fn period(trace: &[LoopState]) -> Option<usize> {
    (1..=trace.len() / 3).find(|period| trace.iter().zip(&trace[*period..]).all(|(a, b)| a.0 == b.0))
}
