//! Finds out whether an interrupted thread spins.
//!
//! The interrupt comes at a point that differs between runs. So the thread is single-stepped: if
//! its registers go through a cycle, it spins, and every pass through the loop is the same. It is
//! then preempted at a fixed point of that cycle, and the run stays repeatable.

use crate::arch::{LoopState, Registers, emulate_step};
use crate::ids::Tid;
use crate::kernel::ptrace::{self, Stop};
use crate::kernel::{Memory, signals};

/// What single-stepping has found.
#[derive(Debug)]
pub(crate) enum Busy {
    /// Every pass through the loop is the same.
    Spins,
    /// Only the CPU's flags differ between passes: the loop counts them in memory.
    SpinsAndCounts,
    Computes,
}

/// Single-steps a thread. If it spins, it is left at a point that depends
/// only on its loop and on `choice`; a loop that takes a lock must not always be stopped inside.
///
/// # Errors
/// The stop at which the thread arrived meanwhile.
pub(crate) fn step_to_fixed_point(tid: Tid, steps: u64, choice: u32) -> Result<Busy, Stop> {
    // The trap of a step would reset the handler of a blocked `SIGTRAP`.
    let mask = signals::mask(tid).unwrap_or_default();
    signals::set_mask(tid, mask.without(libc::SIGTRAP));
    let busy = step_through_loop(tid, steps, choice);
    signals::set_mask(tid, mask);
    busy
}

fn step_through_loop(tid: Tid, steps: u64, choice: u32) -> Result<Busy, Stop> {
    let mut trace = Vec::new();
    for _ in 0..steps {
        let Some(state) = single_step(tid)? else { return Ok(Busy::Computes) };
        trace.push(state);
    }
    let Some(period) = period(&trace) else { return Ok(Busy::Computes) };
    let cycle = &trace[trace.len() - period..];
    let first = (0..period).min_by_key(|at| cycle[*at].registers).unwrap_or(0);
    let distance = base::mix(choice.into(), 0) as usize % period;
    for _ in 0..=(first + distance) % period {
        single_step(tid)?;
    }
    let counts = trace[period..] != trace[..trace.len() - period];
    Ok(if counts { Busy::SpinsAndCounts } else { Busy::Spins })
}

/// Executes one instruction and returns the state after it; `None` if it is a system call or a
/// breakpoint.
fn single_step(tid: Tid) -> Result<Option<LoopState>, Stop> {
    let before = Registers::read(tid).ok_or(Stop::Exited(None))?;
    let memory = Memory::of(tid);
    if before.is_in_interrupted_call(memory) || !before.can_step(memory) {
        return Ok(None);
    }
    if !emulate_step(tid) {
        ptrace::single_step(tid);
        let stop = ptrace::wait(tid);
        if stop != Stop::Signal(libc::SIGTRAP) {
            return Err(stop);
        }
    }
    LoopState::read(tid).map(Some).ok_or(Stop::Exited(None))
}

/// The shortest period of the registers, if they repeat at least three times.
fn period(trace: &[LoopState]) -> Option<usize> {
    let repeats = |period: &usize| trace.iter().zip(&trace[*period..]).all(|(a, b)| a.registers == b.registers);
    (1..=trace.len() / 3).find(repeats)
}
