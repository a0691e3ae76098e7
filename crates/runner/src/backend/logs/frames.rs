//! Chooses the stack trace of a crash in a node's log, and quotes it.

use std::collections::VecDeque;
use std::path::Path;

use base::NodeId;
use report::EvidenceLine;
use sut::stack_trace::StackTrace;

use crate::run_folder::node_text;

/// Java prints up to 1024 frames.
const WINDOW_LINES: usize = 2000;
const MAX_LINE_CHARACTERS: usize = 16_000;
/// A trace that is further from a panic or from the end of the log belongs to something else.
const MAX_DISTANCE_LINES: usize = 30;

/// The trace of the panic in this line, counted from 1.
pub(super) fn trace_below(log: &Path, line: u64) -> Option<StackTrace> {
    let lines =
        node_text::lines(log).ok()?.skip(line as usize - 1).filter(|line| !is_ellipsis(line)).take(WINDOW_LINES);
    let first = StackTrace::find_all(&Vec::from_iter(lines.map(|line| plain(&line)))).into_iter().next()?;
    (first.lines.start <= MAX_DISTANCE_LINES).then_some(first)
}

/// The trace with which a log ends.
pub(super) fn last_trace(log: &Path) -> Option<StackTrace> {
    let lines = last_lines(log, WINDOW_LINES);
    let last = StackTrace::find_all(&lines).pop()?;
    (lines.len() - last.lines.end <= MAX_DISTANCE_LINES).then_some(last)
}

/// The end of a log without its dumps of threads. A JVM that gives up says why, and may then print thousands of
/// frames that have nothing to do with it.
pub(super) fn last_lines(log: &Path, count: usize) -> Vec<String> {
    let mut lines = VecDeque::new();
    let mut is_in_dump = false;
    for line in node_text::lines(log).into_iter().flatten().filter(|line| !is_ellipsis(line)) {
        is_in_dump = is_thread_heading(&line) || (is_in_dump && line.chars().next().is_none_or(char::is_whitespace));
        if is_in_dump {
            continue;
        }
        if lines.len() == count {
            lines.pop_front();
        }
        lines.push_back(line);
    }
    lines.iter().map(|line| plain(line)).collect()
}

/// Whether a line begins the stack of one thread in a dump: the JVM's own, or that of `ThreadInfo` or a library.
fn is_thread_heading(line: &str) -> bool {
    const STATES: [&str; 3] = ["RUNNABLE", "BLOCKED", "WAITING"];
    let has_state = || line.contains(" tid=0x") || STATES.iter().any(|state| line.contains(state));
    (line.starts_with('"') || line.starts_with("Thread ")) && has_state()
}

/// Nothing if the `tail` of the log shows all of it.
pub(super) fn quote(node: NodeId, trace: &StackTrace, tail: &[EvidenceLine]) -> Vec<EvidenceLine> {
    let lines = trace.quote();
    if lines.iter().all(|line| tail.iter().any(|shown| shown.text.contains(line.trim()))) {
        return Vec::new();
    }
    let mut evidence = vec![EvidenceLine::from("the innermost frames in its log:")];
    evidence.extend(lines.iter().map(|line| EvidenceLine::log(node, node_text::excerpt(line))));
    if !tail.is_empty() {
        evidence.push("the end of its log:".into());
    }
    evidence
}

/// Node and Ruby leave out the middle of a stack. Their `... 9 levels...` must not split it in two.
fn is_ellipsis(line: &str) -> bool {
    line.trim_start().starts_with("... ")
}

fn plain(line: &str) -> String {
    base::text::shortened(&plan::secret::redact(&console::strip_ansi_codes(line)), MAX_LINE_CHARACTERS)
}
