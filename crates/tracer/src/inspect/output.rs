//! Records the lines that programs write to their log, with their virtual time.

use crate::LogLine;
use crate::kernel;
use crate::syscall::execution::{CallResult, Outcome, with_argument};
use crate::syscall::transfer::buffers;
use crate::world::World;

/// How much of a program's output is kept with timestamps. Its log has all of it.
pub const MAX_TIMED_OUTPUT_BYTES: usize = 16 << 20;

impl World {
    /// A thread is about to write to its program's log.
    pub(crate) fn record_output(&mut self, index: usize) {
        let (thread, at) = (&self.threads[index], self.now());
        let program = &mut self.roots[thread.root];
        for (address, length) in buffers(thread) {
            let length = (length as usize).min(MAX_TIMED_OUTPUT_BYTES - program.output_bytes);
            program.output_bytes += length;
            program.partial_line.extend(kernel::read_bytes(thread.tid, address, length).unwrap_or_default());
        }
        let Some(end) = program.partial_line.iter().rposition(|byte| *byte == b'\n') else { return };
        let lines: Vec<u8> = program.partial_line.drain(..=end).collect();
        let lines = String::from_utf8_lossy(&lines);
        self.log_lines.extend(lines.lines().map(|text| LogLine { at, node: thread.node, text: text.into() }));
        self.report_log_lines(index, &lines);
    }

    /// Opens `/dev/stdout` or a path like it. Programs expect a pipe or a terminal there, so the
    /// log is appended to and never truncated. `flags` is the position of that argument.
    pub(crate) fn reopen_log(&mut self, index: usize, flags: usize) -> CallResult {
        let thread = &self.threads[index];
        let appending = thread.arguments()[flags] & !(libc::O_TRUNC as u64) | libc::O_APPEND as u64;
        let call = with_argument(thread.registers, flags, appending);
        Ok(Outcome::from(self.execute_as(index, &call)))
    }
}
