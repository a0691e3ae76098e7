//! Records the signals that end a process because of a bug, with the stack at that moment.

use std::collections::BTreeMap;

use base::Time;

use super::stacks;
use crate::arch::Processor;
use crate::data::{Crash, ProgramId};
use crate::kernel::procfs::{ThreadStatus, thread_name};
use crate::process::Thread;

#[derive(Default)]
pub(crate) struct Crashes {
    crashes: Vec<Crash>,
    abort_stacks: BTreeMap<ProgramId, Vec<String>>,
}

impl Crashes {
    pub fn all(&self) -> &[Crash] {
        &self.crashes
    }

    /// The frames of the first thread of a program that `SIGABRT` or `SIGBUS` has killed.
    pub fn abort_stack(&self, program: ProgramId) -> &[String] {
        self.abort_stacks.get(&program).map_or(&[], Vec::as_slice)
    }

    /// A signal is about to be delivered to a thread.
    pub fn note_signal(&mut self, thread: &Thread, signal: i32, at: Time, processor: &mut Processor) {
        let cause = match signal {
            libc::SIGSEGV => "a segmentation fault",
            libc::SIGILL => "an illegal instruction",
            // On ARM64, `__builtin_trap` raises this.
            libc::SIGTRAP => "a trap instruction",
            libc::SIGFPE => "an arithmetic error",
            // These need not be bugs: a full disk can cause either.
            libc::SIGABRT | libc::SIGBUS => return self.note_abort(thread, signal, processor),
            _ => return,
        };
        if ThreadStatus::read(thread.tid).has_handler(signal) {
            return;
        }
        log::debug!("{thread}: crashes with {cause}");
        let node = usize::from(thread.node);
        let program = thread_name(thread.process.into()).unwrap_or_default();
        // Only the first of a node is reported, and a program may crash in a loop.
        let is_first = self.crashes.iter().all(|crash| crash.node != node);
        let stack = if is_first { stacks::of_thread(thread, processor) } else { Vec::new() };
        self.crashes.push(Crash { at, node, program, cause, stack });
    }

    fn note_abort(&mut self, thread: &Thread, signal: i32, processor: &mut Processor) {
        if self.abort_stack(thread.program).is_empty() && ThreadStatus::read(thread.tid).has_default_action(signal) {
            self.abort_stacks.insert(thread.program, stacks::of_thread(thread, processor));
        }
    }
}
