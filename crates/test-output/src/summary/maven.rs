//! Reads the results that Maven's Surefire and Failsafe print at the end of each module.
//!
//! ```text
//! [ERROR] Failures:
//! [ERROR]   SeatsTest.booksOnce:20 expected: <41> but was: <42>
//! [ERROR] Tests run: 1, Failures: 1, Errors: 0, Skipped: 0
//! ```

use super::{FailedCase, MAX_FAILURES, TestSummary};

#[derive(Default)]
pub(super) struct MavenReader {
    is_in_list: bool,
    listed: Vec<FailedCase>,
}

impl MavenReader {
    pub fn read(&mut self, line: &str, summary: &mut TestSummary) {
        let levelled = ["[ERROR]", "[WARNING]", "[INFO]"].iter().find_map(|level| Some(line.split_once(level)?.1));
        let text = levelled.unwrap_or(line);
        if let Some([run, failures, errors, skipped]) = totals(text.trim()) {
            let failed = failures.saturating_add(errors);
            let passed = run.saturating_sub(failed).saturating_sub(skipped);
            summary.add_counts(text.trim(), [(passed, "passed"), (failed, "failed"), (skipped, "skipped")].into_iter());
            summary.add_listed_failures(std::mem::take(self).listed, failed);
        } else if let "Failures:" | "Errors:" | "Flakes:" = text.trim() {
            self.is_in_list = text.trim() != "Flakes:";
        } else if self.is_in_list && self.listed.len() < MAX_FAILURES {
            self.listed.extend(levelled.and_then(|text| failed_case(text.strip_prefix("   ")?)));
        }
    }
}

/// The four counts. The lines of single classes have them too, and go on with a time.
fn totals(line: &str) -> Option<[u64; 4]> {
    let mut parts = line.split(", ");
    let mut count = |name| parts.next()?.strip_prefix(name)?.parse().ok();
    let counts = [count("Tests run: ")?, count("Failures: ")?, count("Errors: ")?, count("Skipped: ")?];
    parts.all(|part| part.starts_with("Flakes: ")).then_some(counts)
}

/// `Class.test:20->helper:9 message`, after `Run 1: ` if the test was repeated.
fn failed_case(entry: &str) -> Option<FailedCase> {
    let entry = entry.strip_prefix("Run ").and_then(|rest| Some(rest.split_once(": ")?.1)).unwrap_or(entry);
    let (place, message) = entry.split_once(' ').unwrap_or((entry, ""));
    let name = place.split(':').next().filter(|name| !name.is_empty())?;
    // Without UTF-8, the sign before an exception is a question mark.
    Some(FailedCase { name: name.into(), message: message.trim_start_matches(['»', '?', ' ']).into() })
}
