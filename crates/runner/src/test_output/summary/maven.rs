//! Reads the results that Maven's Surefire and Failsafe print at the end of each module.
//!
//! ```text
//! [ERROR] Failures:
//! [ERROR]   SeatsTest.booksOnce:20 expected: <41> but was: <42>
//! [ERROR] Tests run: 1, Failures: 1, Errors: 0, Skipped: 0
//! ```

use super::{FailedCase, MAX_FAILURES, TestSummary};

/// With these goals other plugins run programs, which may be the tests.
const RUNNING_GOALS: [&str; 5] = ["exec", "java", "jmeter", "run", "test"];

#[derive(Default)]
pub(super) struct MavenReader {
    is_in_list: bool,
    listed: Vec<FailedCase>,
    /// The goal of Surefire or Failsafe that has printed no totals. Without tests, they print none.
    silent_goal: Option<String>,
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
        } else if let Some((plugin, goal)) = goal(text.trim()) {
            if plugin.contains("surefire") || plugin.contains("failsafe") {
                self.silent_goal = Some(format!("Maven's `{plugin}:{goal}` printed no totals"));
            } else if RUNNING_GOALS.contains(&goal) {
                self.silent_goal = None;
            }
        } else if text.trim() == "BUILD SUCCESS" {
            summary.closing_line = summary.closing_line.take().or(self.silent_goal.take());
        } else if levelled.is_some() && (text.trim() == "BUILD FAILURE" || text.starts_with(" Failed to execute goal "))
        {
            summary.has_failed_build = true;
        } else if let "Failures:" | "Errors:" | "Flakes:" = text.trim() {
            self.is_in_list = text.trim() != "Flakes:";
        } else if self.is_in_list && self.listed.len() < MAX_FAILURES {
            self.listed.extend(levelled.and_then(|text| failed_case(text.strip_prefix("   ")?)));
        }
    }
}

/// The plugin and the goal of `--- surefire:3.5.3:test (default-test) @ shop ---`.
fn goal(line: &str) -> Option<(&str, &str)> {
    let name = line.strip_prefix("--- ")?.strip_suffix(" ---")?.split(' ').next()?;
    Some((name.split_once(':')?.0, name.rsplit_once(':')?.1))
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
