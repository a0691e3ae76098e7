//! What a handler can do with the system call at which a thread is stopped: let it run, return a
//! value in its place, execute it and see the result, or try it without blocking.

use rustix::io::Errno;

use crate::kernel::{self, Registers};
use crate::scheduler::watchdog::Stop;
use crate::world::World;

/// A handler's decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The kernel executes the call, before any other thread runs.
    Run,
    /// The call returns this value. It is skipped unless the handler has executed it.
    Return(i64),
    /// The thread has blocked or died, or its call will be restarted.
    Suspended,
}

/// An error is returned to the program as the result of its call.
pub type CallResult = Result<Outcome, Errno>;

/// The kernel's internal results of an interrupted call. It is restarted unless a handler runs;
/// with `ERESTARTSYS` also after a handler that has `SA_RESTART`.
pub const ERESTARTSYS: i64 = -512;
pub const ERESTARTNOHAND: i64 = -514;
const ERESTART_RESTARTBLOCK: i64 = -516;

/// The return value of a call that fails with this error.
pub const fn failure(error: Errno) -> i64 {
    -(error.raw_os_error() as i64)
}

/// Whether a call returned because it would have had to wait while a signal was pending.
pub fn was_interrupted(result: i64) -> bool {
    result == failure(Errno::INTR) || (ERESTART_RESTARTBLOCK..=ERESTARTSYS).contains(&result)
}

/// A call with one argument replaced.
pub fn with_argument(mut call: Registers, position: usize, value: u64) -> Registers {
    *[&mut call.rdi, &mut call.rsi, &mut call.rdx, &mut call.r10, &mut call.r8, &mut call.r9][position] = value;
    call
}

impl World {
    /// Sets the result of the thread's call, and restores any argument that was altered. Works
    /// before the call, which is then skipped, and after it.
    pub(crate) fn set_result(&self, index: usize, value: i64) {
        let thread = &self.threads[index];
        kernel::set_registers(thread.tid, &Registers { orig_rax: u64::MAX, rax: value as u64, ..thread.registers });
    }

    /// Executes the thread's call, which must not block, and returns its result. The handler then
    /// returns that in [`Outcome::Return`]. After `None` it returns [`Outcome::Suspended`].
    pub(crate) fn execute(&mut self, index: usize) -> Option<i64> {
        let tid = self.threads[index].tid;
        kernel::resume_until_call(tid, 0);
        let result = self.wait_for_result(index)?;
        if was_interrupted(result) {
            self.restart(index, result);
            return None;
        }
        Some(result)
    }

    /// Like [`execute`](World::execute), but substitutes `call` for the thread's own call.
    pub(crate) fn execute_as(&mut self, index: usize, call: &Registers) -> Option<i64> {
        kernel::set_registers(self.threads[index].tid, call);
        self.execute(index)
    }

    /// Executes any call without blocking, by making the kernel believe that a signal is pending.
    /// If the call would block, the result is `None`, and the thread comes back to the entry of its
    /// own call at once, after taking the signals that are really pending.
    pub(crate) fn attempt(&mut self, index: usize, call: &Registers) -> Option<i64> {
        let result = self.interrupt_call(index, call)?;
        if !was_interrupted(result) {
            return Some(result);
        }
        self.restart(index, result);
        self.pending(index).would_block = true;
        None
    }

    /// Executes `call` with a ptrace interrupt pending. The thread stops again where the kernel is
    /// about to deliver signals and to restart calls.
    pub(crate) fn interrupt_call(&mut self, index: usize, call: &Registers) -> Option<i64> {
        let tid = self.threads[index].tid;
        kernel::set_registers(tid, call);
        kernel::interrupt(tid);
        kernel::resume(tid, 0);
        self.wait_for_result(index)
    }

    /// Lets the kernel restart the thread's original call, or fail it with `EINTR`, as the signal
    /// handlers demand. Restart blocks are avoided, because they hold real deadlines.
    pub(crate) fn restart(&mut self, index: usize, result: i64) {
        let thread = &self.threads[index];
        let code = if result == ERESTARTSYS { ERESTARTSYS } else { ERESTARTNOHAND };
        kernel::set_registers(thread.tid, &Registers { rax: code as u64, ..thread.registers });
        self.pending(index);
    }

    fn wait_for_result(&mut self, index: usize) -> Option<i64> {
        match self.next_stop(index) {
            Stop::Stopped(status) => {
                if status >> 16 == libc::PTRACE_EVENT_STOP && status >> 8 & 255 != libc::SIGTRAP {
                    self.process_stopped(index);
                }
                kernel::registers(self.threads[index].tid).map(|after| after.rax as i64)
            }
            Stop::Exited(status) => {
                self.thread_exited(index, status);
                None
            }
        }
    }

    /// Executes the thread's `open` or `openat` with another path.
    pub(crate) fn execute_with_path(&mut self, index: usize, position: usize, path: &str) -> Option<i64> {
        let (tid, call) = (self.threads[index].tid, self.threads[index].registers);
        // Below the red zone. Small stacks, as in Go, may have live data there, so it is put back.
        let scratch = call.rsp.wrapping_sub(128 + path.len() as u64 + 1);
        let mut saved = vec![0; path.len() + 1];
        kernel::read(tid, scratch, &mut saved);
        kernel::write(tid, scratch, &[path.as_bytes(), b"\0"].concat());
        let result = self.execute_as(index, &with_argument(call, position, scratch));
        kernel::write(tid, scratch, &saved);
        result
    }
}

impl From<Option<i64>> for Outcome {
    /// The outcome of a call that was executed or attempted.
    fn from(result: Option<i64>) -> Outcome {
        result.map_or(Outcome::Suspended, Outcome::Return)
    }
}
