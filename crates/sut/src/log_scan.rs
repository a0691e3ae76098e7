//! Scans node logs for panics and crashes. A node that crashed and was restarted may otherwise look
//! healthy.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::Path;

use base::text::shortened;
use serde::Serialize;

/// A line that no healthy node writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// Line number, from 1.
    pub line: u64,
    /// The kind of crash.
    pub kind: FindingKind,
    /// The line, cut to a readable length.
    pub text: String,
    /// The lines after it, which often hold the message.
    pub context: Vec<String>,
}

/// The kind of crash that a log line indicates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum FindingKind {
    /// The program detected a bug: a Rust or Go panic, a failed assertion.
    Panic,
    /// The program logged that it cannot go on.
    Fatal,
    /// The kernel ended it: segmentation fault, abort.
    Crash,
    /// No memory was left.
    OutOfMemory,
    /// A sanitizer found a bug: a data race, a use after free.
    Sanitizer,
    /// An uncaught exception, in a language where it may kill only one thread.
    Exception,
}

/// Scans a log line by line, in constant memory. Returns at most 50 findings.
pub fn scan_log(path: &Path) -> io::Result<Vec<Finding>> {
    let mut reader = BufReader::with_capacity(256 << 10, File::open(path)?);
    let mut scanner = LogScanner::default();
    let mut line = Vec::new();
    while !scanner.is_full() {
        line.clear();
        // A line without end must not fill the memory: it is read in pieces.
        if reader.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line)? == 0 {
            break;
        }
        scanner.line(&String::from_utf8_lossy(&line));
    }
    Ok(scanner.findings)
}

/// Like [`scan_log`], for text in memory.
pub fn scan_text(text: &str) -> Vec<Finding> {
    let mut scanner = LogScanner::default();
    text.lines().for_each(|line| scanner.line(line));
    scanner.findings
}

/// How many lines a log has so far.
pub fn count_lines(path: &Path) -> io::Result<u64> {
    let mut reader = BufReader::with_capacity(256 << 10, File::open(path)?);
    let mut lines = 0;
    loop {
        let bytes = reader.fill_buf()?;
        if bytes.is_empty() {
            return Ok(lines);
        }
        lines += bytes.iter().filter(|byte| **byte == b'\n').count() as u64;
        let length = bytes.len();
        reader.consume(length);
    }
}

/// Whether the end of a log contains the operating system's message for a full disk.
pub fn tells_of_full_disk(path: &Path) -> bool {
    let tail = File::open(path).and_then(|mut file| {
        let start = file.metadata()?.len().saturating_sub(MAX_LINE_BYTES);
        file.seek(SeekFrom::Start(start))?;
        let mut tail = Vec::new();
        file.read_to_end(&mut tail)?;
        Ok(tail)
    });
    let tail = String::from_utf8_lossy(&tail.unwrap_or_default()).to_ascii_lowercase();
    ["no space left on device", "disk quota exceeded", "enospc"].iter().any(|words| tail.contains(words))
}

/// The maximum number of findings per log.
const MAX_FINDINGS: usize = 50;
/// A program may survive any number of exceptions, which must leave room for a later crash.
const MAX_EXCEPTIONS: usize = 40;
const MAX_LINE_BYTES: u64 = 64 << 10;
/// Characters of a line that are kept.
const MAX_EXCERPT_CHARS: usize = 300;
/// Lines after a finding that belong to it.
const CONTEXT_LINES: u64 = 3;

/// The texts that indicate a crash, specific ones first. `Start` matches only at the start of a
/// line, so that a line that merely mentions a panic does not count.
const CRASH_PATTERNS: &[(FindingKind, Anchor, &str)] = &[
    (FindingKind::Panic, Anchor::Anywhere, "' panicked at "),
    (FindingKind::Panic, Anchor::Anywhere, ") panicked at "), // thread 'name' (id), since Rust 1.91
    (FindingKind::Panic, Anchor::Start, "panic: "),
    (FindingKind::Panic, Anchor::Anywhere, "\"level\":\"panic\""),
    (FindingKind::Panic, Anchor::Anywhere, "\"level\":\"dpanic\""),
    (FindingKind::Panic, Anchor::Anywhere, " PANIC:  "), // PostgreSQL
    (FindingKind::Panic, Anchor::Start, "TRAP: "),       // an assertion of PostgreSQL
    (FindingKind::Panic, Anchor::Anywhere, "Assertion `"),
    (FindingKind::Panic, Anchor::Anywhere, "REDIS BUG REPORT START"),
    (FindingKind::OutOfMemory, Anchor::Anywhere, "java.lang.OutOfMemoryError"),
    (FindingKind::OutOfMemory, Anchor::Start, "memory allocation of "),
    (FindingKind::OutOfMemory, Anchor::Start, "fatal error: runtime: out of memory"),
    (FindingKind::OutOfMemory, Anchor::Anywhere, "Out of memory"),
    (FindingKind::Fatal, Anchor::Start, "fatal error: "),
    (FindingKind::Fatal, Anchor::Anywhere, "\"level\":\"fatal\""),
    (FindingKind::Fatal, Anchor::Anywhere, "level=fatal"),
    (FindingKind::Fatal, Anchor::Anywhere, "A fatal error has been detected by the Java Runtime Environment"),
    (FindingKind::Crash, Anchor::Anywhere, "Segmentation fault"),
    (FindingKind::Crash, Anchor::Anywhere, "SIGSEGV"),
    (FindingKind::Crash, Anchor::Anywhere, "(core dumped)"),
    (FindingKind::Crash, Anchor::Anywhere, "*** stack smashing detected ***"),
    (FindingKind::Crash, Anchor::Anywhere, "double free or corruption"),
    (FindingKind::Sanitizer, Anchor::Anywhere, "WARNING: DATA RACE"),
    (FindingKind::Sanitizer, Anchor::Anywhere, "ERROR: AddressSanitizer"),
    (FindingKind::Sanitizer, Anchor::Anywhere, "WARNING: ThreadSanitizer"),
    (FindingKind::Sanitizer, Anchor::Anywhere, "WARNING: MemorySanitizer"),
    (FindingKind::Sanitizer, Anchor::Anywhere, "ERROR: LeakSanitizer"),
    (FindingKind::Sanitizer, Anchor::AfterPosition, ": runtime error: "), // UndefinedBehaviorSanitizer
    (FindingKind::Exception, Anchor::Start, "Traceback (most recent call last):"),
    (FindingKind::Exception, Anchor::Start, "Exception in thread "),
];

#[derive(Clone, Copy)]
enum Anchor {
    Start,
    Anywhere,
    /// After `file:line:column` at the start of the line.
    AfterPosition,
}

#[derive(Default)]
struct LogScanner {
    findings: Vec<Finding>,
    /// Lines seen.
    lines: u64,
}

impl LogScanner {
    fn line(&mut self, line: &str) {
        self.lines += 1;
        let line = line.trim_end();
        // A crash report often spans several lines, which make one finding.
        if let Some(last) = self.findings.last_mut().filter(|last| self.lines - last.line <= CONTEXT_LINES) {
            return last.context.push(excerpt(line));
        }
        let limit = |kind| if kind == FindingKind::Exception { MAX_EXCEPTIONS } else { MAX_FINDINGS };
        if let Some(kind) = classify(line).filter(|kind| self.findings.len() < limit(*kind)) {
            self.findings.push(Finding { line: self.lines, kind, text: excerpt(line), context: Vec::new() });
        }
    }

    fn is_full(&self) -> bool {
        // The last finding still collects its context.
        self.findings.len() >= MAX_FINDINGS
            && self.findings.last().is_some_and(|last| self.lines - last.line >= CONTEXT_LINES)
    }
}

fn classify(line: &str) -> Option<FindingKind> {
    let pattern = CRASH_PATTERNS.iter().find(|(_, anchor, pattern)| match anchor {
        Anchor::Start => line.starts_with(pattern),
        Anchor::Anywhere => line.contains(pattern),
        Anchor::AfterPosition => line.split_once(pattern).is_some_and(|(position, _)| {
            !position.contains(' ') && position.rsplit(':').take(2).all(|number| number.parse::<u32>().is_ok())
        }),
    });
    pattern.map(|(kind, _, _)| *kind)
}

fn excerpt(line: &str) -> String {
    shortened(&plan::secret::redact(line), MAX_EXCERPT_CHARS)
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};

    use super::*;

    fn check(log: &str, expected: Expect) {
        let lines = |finding: &Finding| {
            let context: Vec<String> = finding.context.iter().map(|line| format!("    {line}\n")).collect();
            format!("{}: {:?}: {}\n{}", finding.line, finding.kind, finding.text, context.concat())
        };
        expected.assert_eq(&scan_text(log).iter().map(lines).collect::<String>());
    }

    #[test]
    fn panics_of_rust_and_go_are_found_with_their_message() {
        check(
            "up\nthread 'main' panicked at src/log.rs:7:5:\ntorn entry 9\nnote: run with `RUST_BACKTRACE=1`\n\n\
             thread 'disk' (4211) panicked at src/disk.rs:1:1:\nfull\na\nb\nc\n\
             panic: assignment to entry in nil map\n\ngoroutine 1 [running]:\nmain.main()\nup again",
            expect![[r#"
                2: Panic: thread 'main' panicked at src/log.rs:7:5:
                    torn entry 9
                    note: run with `RUST_BACKTRACE=1`
                    
                6: Panic: thread 'disk' (4211) panicked at src/disk.rs:1:1:
                    full
                    a
                    b
                11: Panic: panic: assignment to entry in nil map
                    
                    goroutine 1 [running]:
                    main.main()
            "#]],
        );
    }

    #[test]
    fn a_crash_told_in_several_lines_is_one_finding() {
        check(
            "fatal error: unexpected signal during runtime execution\n[signal SIGSEGV: segmentation violation]\n",
            expect![[r#"
                1: Fatal: fatal error: unexpected signal during runtime execution
                    [signal SIGSEGV: segmentation violation]
            "#]],
        );
        check(
            "sh: line 1: 7 Segmentation fault (core dumped) ./store\n",
            expect![[r#"
                1: Crash: sh: line 1: 7 Segmentation fault (core dumped) ./store
            "#]],
        );
        check(
            "{\"level\":\"fatal\",\"msg\":\"failed to open WAL\"}\nok\nok\nok\nmemory allocation of 9000000000 bytes failed\n",
            expect![[r#"
                1: Fatal: {"level":"fatal","msg":"failed to open WAL"}
                    ok
                    ok
                    ok
                5: OutOfMemory: memory allocation of 9000000000 bytes failed
            "#]],
        );
    }

    #[test]
    fn healthy_lines_that_speak_of_trouble_are_not_findings() {
        check(
            "INFO recovered from a panic: retrying\nwarn: no fatal error: none\nleader panicked? no\nKilled\n\
             ---- assize: start 2 of n1, unix time 1.000 ----\n{\"level\":\"error\",\"msg\":\"dial failed\"}",
            expect![[""]],
        );
    }

    #[test]
    fn undefined_behaviour_is_found_by_its_position() {
        check(
            "request 7 failed at 10:00:01: runtime error: no such key\nlog.c:3:5: runtime error: division by zero\n",
            expect![[r#"
                2: Sanitizer: log.c:3:5: runtime error: division by zero
            "#]],
        );
    }

    #[test]
    fn a_log_of_a_thousand_panics_is_cut_short() {
        let log = "panic: again\n1\n2\n3\n".repeat(1000);
        let findings = scan_text(&log);
        assert_eq!(findings.len(), MAX_FINDINGS);
        assert!(findings.iter().all(|finding| finding.context.len() == 3));
    }

    #[test]
    fn a_line_without_end_and_bytes_that_are_no_text_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.log");
        let mut log = vec![0xff; 3 * MAX_LINE_BYTES as usize];
        log.extend_from_slice(b"\npanic: at the end");
        std::fs::write(&path, log).unwrap();
        let findings = scan_log(&path).unwrap();
        assert_eq!(findings.len(), 1);
        assert_eq!(findings[0].text, "panic: at the end");
    }

    #[test]
    fn exceptions_do_not_hide_a_later_crash() {
        let log = "Traceback (most recent call last):\n 1\n 2\nKeyError\n".repeat(1000) + "Segmentation fault\n";
        assert_eq!(scan_text(&log).last().unwrap().kind, FindingKind::Crash);
    }
}
