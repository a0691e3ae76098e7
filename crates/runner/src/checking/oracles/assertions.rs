//! Reads the assertions that programs make through the open-source Antithesis SDKs.
//!
//! Without their native library the SDKs write JSON Lines to the file that a variable names. A
//! process reports the first pass and the first failure of each assertion. The Rust SDK truncates the
//! file, so each start of a program gets its own. The C++ SDK never flushes it, so the backends make
//! it look like a terminal. Where they could not, the run does not pass.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;
use report::{Finding, FindingKind};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::run_folder::assertion_files::{ASSERTION_FOLDER, CPP_SDK_MODE, MISSING_ASSERTIONS};
use crate::run_folder::folder::Folder;
use crate::run_folder::node_text::{excerpt, lines};

/// The C library writes a full buffer, whose size is a multiple of this.
const BUFFER_BYTES: u64 = 4096;
/// The failures that are kept of each assertion.
const MAX_FAILURES: usize = 3;

/// One assertion, over all processes of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AssertionRecord {
    /// Its message, which identifies it.
    pub message: String,
    /// The SDK's name of its type: `Always`, `Sometimes`.
    pub kind: String,
    /// Whether testing is incomplete until it has passed.
    pub must_pass: bool,
    /// Whether it was reached and passed.
    pub passed: bool,
    /// The source locations of its failures, with the program's details.
    pub failures: Vec<String>,
}

/// Reads the output files of a run, and removes the empty ones. Also returns a reason if assertions
/// may be missing.
pub(super) fn read(folder: &Folder, virtual_time: bool) -> (Vec<AssertionRecord>, Option<String>) {
    let entries = fs::read_dir(folder.file(ASSERTION_FOLDER)).into_iter().flatten().flatten();
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    files.sort();
    let mut assertions = BTreeMap::new();
    let mut missing = fs::read_to_string(folder.file(MISSING_ASSERTIONS)).ok();
    for file in files {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let node = name.rsplitn(3, '.').last().unwrap_or_default();
        if is_unflushed(&file, virtual_time).unwrap_or(false) {
            let hint = if virtual_time { "link it with glibc" } else { "name the program's file in `start`" };
            missing = Some(format!("the C++ SDK on {node} has not written all its assertions; {hint}"));
        }
        if fs::metadata(&file).is_ok_and(|file| file.len() == 0) {
            let _ = fs::remove_file(&file);
        }
        lines(&file).into_iter().flatten().for_each(|line| add_line(&mut assertions, node, &line));
    }
    let _ = fs::remove_dir(folder.file(ASSERTION_FOLDER));
    (assertions.into_values().collect(), missing)
}

/// Whether an assertion has failed in a run that goes on. Its programs still need their files.
pub(super) fn has_failed_so_far(folder: &Folder) -> bool {
    let mut assertions = BTreeMap::new();
    for file in fs::read_dir(folder.file(ASSERTION_FOLDER)).into_iter().flatten().flatten() {
        lines(&file.path()).into_iter().flatten().for_each(|line| add_line(&mut assertions, "", &line));
    }
    assertions.values().any(|assertion| !assertion.failures.is_empty())
}

/// Whether the C++ SDK has written to the file through a buffer, and ended without flushing it.
fn is_unflushed(path: &Path, virtual_time: bool) -> io::Result<bool> {
    let file = fs::File::open(path)?;
    let mut last = [0];
    let metadata = file.metadata()?;
    file.read_at(&mut last, metadata.len().saturating_sub(1))?;
    let is_cut = last != *b"\n" || (!virtual_time && metadata.len().is_multiple_of(BUFFER_BYTES));
    Ok(metadata.mode() & 0o777 == CPP_SDK_MODE && is_cut)
}

/// C++ and Python write numbers that JSON lacks, such as `nan`. They become `null`.
fn parse(line: &str) -> serde_json::Result<Value> {
    static NOT_FINITE: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"([:,\[] ?)-?(nan|inf|NaN|Infinity)\b").expect("a valid expression"));
    serde_json::from_str(line).or_else(|_| serde_json::from_str(&NOT_FINITE.replace_all(line, "${1}null")))
}

/// Skips a line that is no assertion, or that a kill has cut short.
fn add_line(assertions: &mut BTreeMap<(String, String), AssertionRecord>, node: &str, line: &str) {
    // A second process that truncates the file leaves zeros before the next line of the first.
    let Ok(event) = parse(line.trim_start_matches('\0')) else { return };
    let assertion = &event["antithesis_assert"];
    let text = |key: &str| assertion[key].as_str().map(excerpt);
    let Some((message, kind)) = text("message").zip(text("display_type")) else { return };
    let [hit, must_pass, condition] = ["hit", "must_hit", "condition"].map(|key| assertion[key] == true);
    let record = assertions.entry((message.clone(), kind.clone())).or_insert_with(|| AssertionRecord {
        message,
        kind,
        must_pass,
        ..AssertionRecord::default()
    });
    let (passes, fails) = match assertion["assert_type"].as_str() {
        Some("always") => (condition, !condition),
        Some("reachability") => (must_pass, !must_pass),
        _ => (condition, false),
    };
    record.passed |= hit && passes;
    if hit && fails && record.failures.len() < MAX_FAILURES {
        let location = &assertion["location"];
        let details = &assertion["details"];
        let file = location["file"].as_str().unwrap_or("an unknown file");
        let has_details = details.as_object().map_or(!details.is_null(), |details| !details.is_empty());
        let details = if has_details { format!(", with {details}") } else { String::new() };
        record.failures.push(excerpt(&format!("on {node}, in {file} at line {}{details}", location["begin_line"])));
    }
}

/// The failed assertions.
pub(super) fn failures(assertions: &[AssertionRecord]) -> Vec<Finding> {
    let failed = assertions.iter().filter(|assertion| !assertion.failures.is_empty());
    failed
        .map(|it| {
            Finding::new(FindingKind::FailedAssertion).with("message", &it.message).with_evidence(it.failures.clone())
        })
        .collect()
}

/// Lists the assertions that should pass at least once, and did not.
pub(super) fn unreached_note(assertions: &[AssertionRecord]) -> Option<String> {
    let unreached = assertions.iter().filter(|it| it.must_pass && !it.passed && it.failures.is_empty());
    let names: Vec<String> = unreached.map(|it| format!("{} `{}`", it.kind, it.message)).collect();
    (!names.is_empty()).then(|| format!("assertions that were never reached or never true: {}", names.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn always_and_unreachable_can_fail_and_the_others_are_listed() {
        let mut assertions = BTreeMap::new();
        for (message, kind, assert_type, must_hit, hit, condition) in [
            ("a", "Always", "always", true, true, true),
            ("a", "Always", "always", true, true, false),
            ("b", "Always", "always", true, false, false),
            ("c", "AlwaysOrUnreachable", "always", false, false, false),
            ("d", "Sometimes", "sometimes", true, true, false),
            ("e", "Sometimes", "sometimes", true, true, false),
            ("e", "Sometimes", "sometimes", true, true, true),
            ("f", "Reachable", "reachability", true, false, true),
            ("g", "Reachable", "reachability", true, true, true),
            ("h", "Unreachable", "reachability", false, false, false),
            ("i", "Unreachable", "reachability", false, true, false),
        ] {
            let line = serde_json::json!({ "antithesis_assert": {
                "message": message, "display_type": kind, "assert_type": assert_type, "must_hit": must_hit, "hit": hit,
                "condition": condition, "location": { "file": "raft.py", "begin_line": 7 }, "details": { "term": 2 },
            }});
            add_line(&mut assertions, "n1", &format!("\0\0{line}"));
        }
        for other in ["{\"antithesis_assert\": {\"mess", "{\"antithesis_setup\": {}}", "[]"] {
            add_line(&mut assertions, "n1", other);
        }
        let assertions: Vec<_> = assertions.into_values().collect();
        let evidence = vec![r#"on n1, in raft.py at line 7, with {"term":2}"#.to_string()];
        let failure = |message| Finding::new(FindingKind::FailedAssertion).with("message", message);
        assert_eq!(failures(&assertions), ["a", "i"].map(|it| failure(it).with_evidence(evidence.clone())));
        assert!(unreached_note(&assertions).unwrap().ends_with(": Always `b`, Sometimes `d`, Reachable `f`"));
    }

    #[test]
    fn a_failure_counts_although_its_details_are_no_json() {
        let mut assertions = BTreeMap::new();
        let fields = r#""message":"a","display_type":"Always","assert_type":"always","hit":true,"condition":false"#;
        add_line(&mut assertions, "n1", &format!(r#"{{"antithesis_assert":{{{fields},"details":[-nan, Infinity]}}}}"#));
        assert!(assertions.into_values().any(|it| it.failures[0].ends_with("with [null,null]")));
    }
}
