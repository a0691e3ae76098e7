//! Scans the logs of a node for the reason why it did not start, and for panics.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use base::NodeId;
use report::{EvidenceLine, Finding, FindingKind};
use signal_hook::consts::SIGSEGV;
use sut::RunError;
use sut::log_scan::{self, Finding as LogMatch, FindingKind as LogMatchKind};

use crate::run_folder::folder::{MAX_TAIL_CHARACTERS, log_tail, node_logs, short_path};
use crate::run_folder::node_text;

mod frames;

/// The file of a run folder that says where the threads of a system were that did not recover.
pub const STACKS_FILE: &str = "stacks.txt";

/// How many lines of each log are shown.
const TAIL_LINES: usize = 8;

/// The last lines of each of a node's logs.
pub fn tails(node: &str, log: &Path) -> Vec<EvidenceLine> {
    quote_logs(node, log, &|file| log_tail(file, 0, TAIL_LINES))
}

/// The same for a node that has ended, without dumps of its threads.
fn last_words(node: NodeId, log: &Path) -> Vec<EvidenceLine> {
    quote_logs(&node.to_string(), log, &|file| {
        let mut lines = frames::last_lines(file, node_text::RECENT_LINES);
        lines.retain(|line| !line.trim().is_empty());
        let last = &lines[lines.len().saturating_sub(TAIL_LINES)..];
        last.iter().map(|line| line.chars().take(MAX_TAIL_CHARACTERS).collect()).collect()
    })
}

fn quote_logs(node: &str, log: &Path, choose_lines: &dyn Fn(&Path) -> Vec<String>) -> Vec<EvidenceLine> {
    let mut lines = Vec::new();
    for file in node_logs(log) {
        for text in choose_lines(&file) {
            let mut line = EvidenceLine::log(node, text);
            if file != log {
                line.program = file.file_stem().unwrap_or_default().display().to_string();
            }
            lines.push(line);
        }
    }
    lines
}

/// The line that a node's logs keep repeating at their end, if there is one.
pub fn repeated_line(log: &Path) -> Option<String> {
    let in_file = |file: &PathBuf| node_text::repeated_line(&log_tail(file, 0, node_text::RECENT_LINES));
    node_logs(log).iter().find_map(in_file)
}

fn is_disk_full(log: &Path) -> bool {
    node_logs(log).iter().any(|file| log_scan::tells_of_full_disk(file))
}

/// The error for a node that does not come up, with the end of its logs.
pub fn start_error(node: NodeId, what: &str, log: &Path) -> RunError {
    RunError::Unavailable(format!("{node} {what}{}", log_ending(log)))
}

/// A suffix for an error message, with the last lines of a node's logs.
pub fn log_ending(log: &Path) -> String {
    let why =
        if is_disk_full(log) { " because the disk was full: make room, or choose another with `--runs`" } else { "" };
    let tail: String = tails("", log).iter().map(|line| format!("\n  {}", line.to_string().trim_start())).collect();
    if tail.is_empty() { format!("{why} (its log is empty)") } else { format!("{why}\nthe end of its log:{tail}") }
}

/// How a node has ended without a fault.
#[derive(Clone, Debug)]
pub struct NodeExit {
    /// For the report: `` exit code 1 of its program `db` ``.
    pub description: String,
    /// The signal that has killed it, if that is known.
    pub signal: Option<i32>,
    /// Whether its exit code is known to be 0.
    pub is_success: bool,
}

impl NodeExit {
    /// An exit with its description and signal.
    pub fn new(description: String, signal: Option<i32>) -> NodeExit {
        NodeExit { description, signal, is_success: false }
    }

    /// Names the program that has ended, if the node has several.
    #[must_use]
    pub fn with_program(mut self, name: Option<&str>) -> NodeExit {
        if let Some(name) = name {
            self.description += &format!(" of its program `{name}`");
        }
        self
    }
}

/// The finding of a node at the end of a run: an exit that no fault caused, or a panic in a line of
/// a log that no fault excuses.
pub fn check_node(
    node: NodeId,
    log: &Path,
    exit: Option<NodeExit>,
    excused: impl Fn(&Path, u64) -> bool,
) -> Option<Finding> {
    let mut findings = Vec::new();
    let mut trace = None;
    for file in node_logs(log) {
        let mut found = log_scan::scan_log(&file).unwrap_or_default();
        found.retain(|finding| is_memory_error(finding) || !excused(&file, finding.line));
        append_messages(&file, &mut found);
        let panic = found.iter().find(|finding| finding.kind != LogMatchKind::Exception);
        trace = trace.or_else(|| frames::trace_below(&file, panic?.line));
        findings.extend(found.into_iter().map(|finding| (short_path(&file), finding)));
    }
    let has_memory_error = findings.iter().any(|(_, finding)| is_memory_error(finding));
    let survived = findings.iter().all(|(_, finding)| finding.kind == LogMatchKind::Exception);
    let mut tail = Vec::new();
    if exit.is_some() {
        tail = last_words(node, log);
        trace = trace.or_else(|| node_logs(log).iter().find_map(|file| frames::last_trace(file)));
    }
    let mut evidence = quote_distinct(node, findings);
    evidence.extend(trace.iter().flat_map(|trace| frames::quote(node, trace, &tail)));
    if let Some(exit) = exit {
        let is_segfault = exit.signal == Some(SIGSEGV);
        let starved = !has_memory_error && !is_segfault && is_disk_full(log);
        let mut finding = Finding::new(if starved { FindingKind::DiskFull } else { FindingKind::NodeExit });
        finding.severity = report::Severity::Critical;
        let finding = finding.with("node", node).with("exit", exit.description);
        return Some(finding.with_evidence(evidence).with_evidence(tail));
    }
    let kind = if survived { FindingKind::Exception } else { FindingKind::Panic };
    (!evidence.is_empty()).then(|| Finding::new(kind).with("node", node).with_evidence(evidence))
}

/// The field of a node's exit in which a backend may give its time, in nanoseconds of the run.
pub const EXIT_TIME: &str = "exit_ns";

/// Rust and Python write the message of a panic or an exception in the next line that is not indented.
fn append_messages(log: &Path, findings: &mut [LogMatch]) {
    let mut lines = (1..).zip(node_text::lines(log).into_iter().flatten());
    for finding in findings.iter_mut().filter(|finding| finding.text.ends_with(':')) {
        let below = lines.by_ref().skip_while(|(number, _)| *number <= finding.line);
        if let Some((_, message)) = below.take(200).find(|(_, line)| !line.starts_with(' ')) {
            finding.text += &format!(" {}", base::text::shortened(&message, 300));
        }
    }
}

/// Quotes the findings that differ in more than numbers, each with its file. Crashes come before exceptions.
fn quote_distinct(node: NodeId, mut findings: Vec<(String, LogMatch)>) -> Vec<EvidenceLine> {
    findings.sort_by_key(|(_, finding)| finding.kind == LogMatchKind::Exception);
    let mut seen = BTreeSet::new();
    let distinct = findings.iter().filter(|(_, it)| seen.insert(report::signature::without_numbers(&it.text)));
    let mut quotes =
        Vec::from_iter(distinct.take(TAIL_LINES).map(|(file, it)| {
            EvidenceLine::log(node, console::strip_ansi_codes(&it.text)).with_location(file, it.line)
        }));
    let others = findings.len() - quotes.len();
    quotes.extend((others > 0).then(|| format!("and at least {others} more").into()));
    quotes
}

/// A program may give up when its disk is full or fails, but must not corrupt its memory.
fn is_memory_error(finding: &LogMatch) -> bool {
    let is_segfault = |line: &String| line.contains("SIGSEGV") || line.contains("Segmentation fault");
    finding.kind == LogMatchKind::Sanitizer || std::iter::once(&finding.text).chain(&finding.context).any(is_segfault)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_excuses_an_exit_unless_its_signal_is_a_segfault() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        std::fs::write(&log, "write: No space left on device\n").unwrap();
        let kind = |exit| check_node(NodeId(0), &log, Some(exit), |_, _| false).unwrap().kind;
        assert_eq!(kind(NodeExit::new("a crash".into(), Some(SIGSEGV))), FindingKind::NodeExit);
        let exit = NodeExit::new("exit code 1".into(), None).with_program(Some("SIGSEGV-watcher"));
        assert_eq!(kind(exit), FindingKind::DiskFull);
    }

    #[test]
    fn a_dump_of_threads_does_not_hide_why_a_node_has_ended() {
        let headings = [
            "Thread [name=\"timer\", id=7, state=TIMED_WAITING]",
            "\"main\" #1 prio=5 tid=0x7f nid=0x1 waiting on condition\n   java.lang.Thread.State: WAITING (parking)",
            "\"pool-1\" daemon Id=12 RUNNABLE",
        ];
        for heading in headings {
            let dump =
                format!("{heading}\n\tat a.B.c(B.java:1)\n\t- locked <0x1>\n\tat a.B.d(B.java:2)\n\n").repeat(900);
            let folder = tempfile::tempdir().unwrap();
            let log = folder.path().join("log");
            std::fs::write(&log, format!("the quorum is lost\n{dump}halting\n")).unwrap();
            let exit = NodeExit::new("exit code 1".into(), None);
            let finding = check_node(NodeId(0), &log, Some(exit), |_, _| false).unwrap();
            assert_eq!(
                Vec::from_iter(finding.evidence.iter().map(|line| &line.text)),
                ["the quorum is lost", "halting"]
            );
        }
    }

    #[test]
    fn a_repeated_exception_is_quoted_once() {
        let traceback = |message: String| format!("Traceback (most recent call last):\n  a\n  b\n{message}\n");
        let messages = (0..20).map(|key| format!("KeyError: {key}")).chain(["OSError".into()]);
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        std::fs::write(&log, String::from_iter(messages.map(traceback)) + "panic: torn\n").unwrap();
        let evidence = check_node(NodeId(0), &log, None, |_, _| false).unwrap().to_problem().evidence;
        let quotes = Vec::from_iter(evidence.iter().filter_map(|line| line.rsplit("log:").next()));
        let expected = [
            "85: panic: torn",
            "1: Traceback (most recent call last): KeyError: 0",
            "81: Traceback (most recent call last): OSError",
            "and at least 19 more",
        ];
        assert_eq!(quotes, expected);
    }
}
