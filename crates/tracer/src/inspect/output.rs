//! Records the lines that programs write to their log, with their virtual time.

use std::collections::BTreeMap;

use crate::data::{LogLine, ProgramId};
use crate::syscall::{Syscall, buffers};

/// How much of a program's output is kept with timestamps. Its log has all of it.
const MAX_TIMED_OUTPUT_BYTES: usize = 16 << 20;

#[derive(Default)]
pub(crate) struct Output {
    lines: Vec<LogLine>,
    programs: BTreeMap<ProgramId, ProgramOutput>,
}

#[derive(Default)]
struct ProgramOutput {
    /// The start of a line that has no end yet.
    partial_line: Vec<u8>,
    /// Invariant: at most `MAX_TIMED_OUTPUT_BYTES`.
    bytes: usize,
}

impl Output {
    /// Records a write to a program's log, and returns the lines that it completes.
    pub fn record(&mut self, call: &Syscall) -> &[LogLine] {
        let output = self.programs.entry(call.program).or_default();
        for buffer in buffers(call) {
            let length = (buffer.length as usize).min(MAX_TIMED_OUTPUT_BYTES - output.bytes);
            output.bytes += length;
            output.partial_line.extend(call.memory().read_bytes(buffer.address, length).unwrap_or_default());
        }
        let Some(end) = output.partial_line.iter().rposition(|byte| *byte == b'\n') else { return &[] };
        let complete: Vec<u8> = output.partial_line.drain(..=end).collect();
        let first_new = self.lines.len();
        for text in String::from_utf8_lossy(&complete).lines() {
            self.lines.push(LogLine { at: call.at, node: call.node.into(), text: text.into() });
        }
        &self.lines[first_new..]
    }

    /// Keeps no further lines of a program.
    pub fn ignore(&mut self, program: ProgramId) {
        self.programs.entry(program).or_default().bytes = MAX_TIMED_OUTPUT_BYTES;
    }

    pub fn take_lines(&mut self) -> Vec<LogLine> {
        std::mem::take(&mut self.lines)
    }
}
