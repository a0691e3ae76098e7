//! Reads the failures and the totals that Jest prints.
//!
//! ```text
//!   ● seats › books once
//!
//!     expect(received).toBe(expected)
//!
//!     Expected: 41
//!     Received: 42
//!
//!     > 8 |   expect(seats).toBe(41);
//! Tests:       1 failed, 1 total
//! ```

use super::{FailedCase, MAX_FAILURES, TestSummary, split_count};

/// Enough for a matcher, and for the first lines of a difference.
const MAX_MESSAGE_LINES: usize = 8;
/// These have the mark of a failed test too.
const OTHER_HEADINGS: [&str; 3] = ["Console", "Deprecation Warning", "Validation Warning"];

#[derive(Default)]
pub(super) struct JestReader {
    listed: Vec<FailedCase>,
    /// How many more lines the message of the last one may get.
    lines_left: usize,
}

impl JestReader {
    pub fn read(&mut self, line: &str, summary: &mut TestSummary) {
        if let Some(counts) = totals(line, "Tests:") {
            let failed = counts.iter().find(|(_, word)| *word == "failed").map_or(0, |(count, _)| *count);
            summary.add_counts(line, counts.into_iter());
            summary.add_listed_failures(std::mem::take(self).listed, failed);
        } else if let Some(counts) = totals(line, "Test Suites:") {
            // A file that cannot be loaded fails without a failed test.
            summary.has_failed |= counts.iter().any(|(count, word)| *count > 0 && *word == "failed");
            self.lines_left = 0;
        } else if let Some(name) = line.strip_prefix("● ") {
            let is_test = !OTHER_HEADINGS.contains(&name.trim_end_matches(':')) && self.listed.len() < MAX_FAILURES;
            self.listed.extend(is_test.then(|| FailedCase { name: name.into(), message: String::new() }));
            self.lines_left = if is_test { MAX_MESSAGE_LINES } else { 0 };
        } else if ends_message(line) {
            self.lines_left = 0;
        } else if let Some(case) = self.listed.last_mut()
            && self.lines_left > 0
            && !line.is_empty()
        {
            let is_matcher = case.message.is_empty() && line.starts_with("expect(");
            case.message += if case.message.is_empty() { "" } else { "; " };
            case.message += match line.split_once(" // ") {
                Some((matcher, _comment)) if is_matcher => matcher,
                _ => line,
            };
            self.lines_left -= 1;
        }
    }
}

/// `Tests:  1 failed, 58 passed, 59 total`.
fn totals<'l>(line: &'l str, label: &str) -> Option<Vec<(u64, &'l str)>> {
    let counts = line.strip_prefix(label).filter(|counts| counts.ends_with(" total"))?;
    counts.trim_start().split(", ").map(split_count).collect()
}

/// Whether it is a line of the source or of the stack, or begins the next part of the output.
fn ends_message(line: &str) -> bool {
    let number = line.trim_start_matches(['>', ' ']).split_once(" |").map(|(number, _)| number);
    let is_source = number.is_some_and(|number| number.parse::<u32>().is_ok());
    is_source || ["at ", "PASS ", "FAIL "].iter().any(|start| line.starts_with(start))
}
