//! Runs a call in the kernel while its handler waits for the result.
//!
//! A handler that gets a result returns it in `Outcome::Return`. After `None` it returns
//! `Outcome::Suspended`. `Outcome::from` does both.

use std::path::Path;

use super::call::Syscall;
use crate::arch::{RED_ZONE_BYTES, RESTARTS_BEFORE_SIGNAL_STOP, Registers, Request};
use crate::kernel::ptrace::{self, Stop};
use crate::kernel::results::{restart_code, was_interrupted};

impl Syscall {
    /// Executes the call, which must not block.
    pub fn execute(&mut self) -> Option<i64> {
        ptrace::finish_call(self.tid);
        let result = self.wait_for_result()?;
        if was_interrupted(result) {
            self.restart(result);
            return None;
        }
        Some(result)
    }

    /// Executes another call in place of this one.
    pub fn execute_as(&mut self, request: Request) -> Option<i64> {
        self.registers.with_request(request).write(self.tid);
        self.execute()
    }

    /// Executes the call with another path as the argument at this position.
    pub fn execute_with_path(&mut self, position: usize, path: &Path) -> Option<i64> {
        let memory = self.memory();
        let text = [path.as_os_str().as_encoded_bytes(), b"\0"].concat();
        // Small stacks, as in Go, may have live data below the red zone, so it is put back.
        let scratch = self.registers.frame().stack_pointer.wrapping_sub(RED_ZONE_BYTES + text.len() as u64);
        let mut saved = vec![0; text.len()];
        // If there is no memory, the kernel fails the call.
        let _ = memory.read_into(scratch, &mut saved);
        let _ = memory.write_bytes(scratch, &text);
        let result = self.execute_as(self.request().with_argument(position, scratch));
        let _ = memory.write_bytes(scratch, &saved);
        result
    }

    /// Executes any call without blocking, by making the kernel believe that a signal is pending.
    /// If the call would block, the result is `None`, and the thread comes back to the entry of its
    /// own call at once, after taking the signals that are really pending.
    pub fn attempt(&mut self, request: Request) -> Option<i64> {
        let result = self.run_interrupted(&self.registers.with_request(request))?;
        if !was_interrupted(result) {
            return Some(result);
        }
        self.restart(result);
        self.pending().would_block = true;
        None
    }

    /// Lets the kernel restart the original call, or fail it with `EINTR`, as the signal handlers demand.
    pub fn restart(&mut self, result: i64) {
        self.registers.with_result(restart_code(result)).write(self.tid);
        if RESTARTS_BEFORE_SIGNAL_STOP {
            // The stop at the exit of the call has used up any earlier interrupt.
            self.interrupt();
        }
        self.effects.pending.get_or_insert_default();
    }

    /// Makes the kernel look for signals, and so for a [restart](Syscall::restart), when the thread
    /// leaves a call that it has executed.
    pub fn interrupt(&self) {
        ptrace::interrupt(self.tid);
    }

    /// Whether the thread has exited, or a signal has stopped it, while the kernel executed the call.
    pub fn has_halted(&self) -> bool {
        self.effects.stop.is_some()
    }

    /// Takes the thread's [`Stop::Exited`], for a handler that must act on it before the dispatcher would.
    pub fn take_exit(&mut self) -> Option<Stop> {
        self.effects.stop.take_if(|stop| matches!(stop, Stop::Exited(_)))
    }

    /// Resumes the thread with a ptrace interrupt pending. It stops again where the kernel is about
    /// to deliver signals and to restart calls.
    pub(super) fn run_interrupted(&mut self, registers: &Registers) -> Option<i64> {
        registers.write(self.tid);
        ptrace::interrupt(self.tid);
        if RESTARTS_BEFORE_SIGNAL_STOP {
            ptrace::finish_call(self.tid);
        } else {
            ptrace::resume(self.tid, None);
        }
        self.wait_for_result()
    }

    fn wait_for_result(&mut self) -> Option<i64> {
        let stop = self.watchdog.wait_for_call(self.tid, self.node);
        if matches!(stop, Stop::Exited(_) | Stop::JobControl) {
            self.effects.stop = Some(stop);
        }
        match stop {
            Stop::Exited(_) => None,
            _ => Some(Registers::read(self.tid)?.result()),
        }
    }
}
