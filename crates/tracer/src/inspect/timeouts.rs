//! Notices when a sleep or a timeout of a test runs out while one of its threads is held. A failure may
//! then come from the delay alone.
//!
//! Runtimes have timers of their own, such as that of a Python thread that wants the interpreter's lock.
//! After those the thread waits again at the same place, so such a timeout does not count.

use std::collections::BTreeMap;

use crate::arch::nr;
use crate::ids::Tid;
use crate::process::Thread;
use crate::scheduler::LanguageRuntime;
use crate::syscall::Outcome;

#[derive(Default)]
pub(crate) struct TestTimeouts {
    held_until: i64,
    /// The latest wait of each thread.
    waits: BTreeMap<Tid, TimedWait>,
    has_counted_one: bool,
}

struct TimedWait {
    /// The number of the call among those of its thread.
    call: u64,
    stack_pointer: u64,
    due: i64,
    has_run_out: bool,
}

impl TestTimeouts {
    pub fn note_hold(&mut self, until: i64) {
        self.held_until = self.held_until.max(until);
    }

    pub fn note_call(&mut self, thread: &Thread, runtime: LanguageRuntime, outcome: &Outcome, now: i64) {
        // Only Go's runtime sleeps in the kernel. It waits at one place for the timers of all goroutines.
        let is_go = runtime == LanguageRuntime::Go;
        if is_go && thread.request().number == nr::SYS_nanosleep {
            return;
        }
        if let Outcome::Block { due, .. } = *outcome {
            let stack_pointer = thread.registers.frame().stack_pointer;
            let wait = TimedWait { call: thread.calls, stack_pointer, due, has_run_out: false };
            if let Some(previous) = self.waits.insert(thread.tid, wait) {
                self.has_counted_one |= previous.has_run_out && (is_go || previous.stack_pointer != stack_pointer);
            }
        } else if let Some(wait) = self.waits.get_mut(&thread.tid) {
            wait.has_run_out |= wait.call == thread.calls && (wait.due..self.held_until).contains(&now);
        }
    }

    pub fn has_run_out(&self) -> bool {
        self.has_counted_one || self.waits.values().any(|wait| wait.has_run_out)
    }
}
