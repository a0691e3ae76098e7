//! Reads the failures and the totals that Vitest prints.
//!
//! ```text
//!  FAIL  seats.test.js > seats > books once
//! AssertionError: expected 42 to be 41
//!  Test Files  1 failed (1)
//!       Tests  1 failed | 2 passed (3)
//! ```

use super::{FailedCase, MAX_FAILURES, TestSummary, split_count};

#[derive(Default)]
pub(super) struct VitestReader {
    listed: Vec<FailedCase>,
    /// How many of the last ones have no message yet. Tests with the same error share it.
    without_message: usize,
    has_seen_files: bool,
}

impl VitestReader {
    pub fn read(&mut self, line: &str, summary: &mut TestSummary) {
        if let Some(counts) = line.strip_prefix("Test Files  ").and_then(totals) {
            // A file that cannot be loaded fails without a failed test.
            summary.has_failed |= failed(&counts) > 0;
            self.has_seen_files = true;
        } else if let Some(counts) = line.strip_prefix("Tests  ").filter(|_| self.has_seen_files).and_then(totals) {
            summary.add_listed_failures(std::mem::take(self).listed, failed(&counts));
            summary.add_counts(line, counts.into_iter());
        } else if line.starts_with("Vitest caught ") && line.contains(" unhandled error") {
            summary.has_failed = true;
        } else if let Some(name) = line.strip_prefix("FAIL  ").filter(|name| name.contains(" > ")) {
            if self.listed.len() < MAX_FAILURES {
                self.listed.push(FailedCase { name: name.into(), message: String::new() });
                self.without_message += 1;
            }
        } else if !line.is_empty() {
            let cases = self.listed.iter_mut().rev().take(std::mem::take(&mut self.without_message));
            let message = line.split_once(" // ").map_or(line, |(message, _comment)| message);
            cases.for_each(|case| case.message = message.into());
        }
    }
}

/// `1 failed | 58 passed (59)`, or `no tests`.
fn totals(text: &str) -> Option<Vec<(u64, &str)>> {
    if text == "no tests" {
        return Some(Vec::new());
    }
    let (counts, _total) = text.rsplit_once(" (")?;
    counts.split(" | ").map(split_count).collect()
}

fn failed(counts: &[(u64, &str)]) -> u64 {
    counts.iter().find(|(_, word)| *word == "failed").map_or(0, |(count, _)| *count)
}
