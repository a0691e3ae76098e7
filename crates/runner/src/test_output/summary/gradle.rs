//! Reads the tasks and the failed tests that Gradle prints. It prints no totals if all tests pass, so
//! a test task that has run counts as a pass.
//!
//! ```text
//! > Task :shop:test UP-TO-DATE
//! > Task :shop:integrationTest FAILED
//! SeatsTest > booksOnce() FAILED
//!     java.lang.AssertionError at SeatsTest.java:20
//! 3 tests completed, 1 failed
//! ```

use super::{FailedCase, MAX_FAILURES, TestSummary, split_count};

const CACHE_HINT: &str = "Gradle took its results from an earlier build; add `--rerun` after the name of the test task";

/// Gradle prints only the name of a task. These begin names that end in `Test`, of tasks that run none.
const OTHER_TASKS: [&str; 12] = [
    "assemble",
    "bundle",
    "checkstyle",
    "clean",
    "codenarc",
    "compile",
    "detekt",
    "javaPreCompile",
    "lint",
    "package",
    "pmd",
    "spotbugs",
];

#[derive(Default)]
pub(super) struct GradleReader {
    listed: Vec<FailedCase>,
    /// Whether the last line named a failed test.
    expects_message: bool,
    /// Whether the build has a task such as `testClasses`, which a test task of any name depends on.
    has_test_classes: bool,
}

impl GradleReader {
    pub fn read(&mut self, line: &str, summary: &mut TestSummary) {
        let expects_message = std::mem::take(&mut self.expects_message);
        if let Some(task) = line.strip_prefix("> Task :") {
            self.read_task(line, task, summary);
        } else if let Some(counts) = totals(line) {
            let failed = counts.iter().find(|(_, word)| *word == "failed").map_or(0, |(count, _)| *count);
            summary.add_listed_failures(std::mem::take(&mut self.listed), failed);
            summary.add_counts(line, counts.into_iter());
        } else if let Some(name) = line.strip_suffix(" FAILED").filter(|name| name.contains(" > ")) {
            self.expects_message = self.listed.len() < MAX_FAILURES;
            self.listed.extend(self.expects_message.then(|| FailedCase { name: name.into(), message: String::new() }));
        } else if line.starts_with("BUILD FAILED in ") {
            summary.has_failed_build = true;
        } else if self.has_test_classes && has_executed_nothing(line) && summary.closing_line.is_none() {
            summary.closing_line = Some(line.into());
            summary.cache_hint = Some(CACHE_HINT);
        } else if let Some(case) = self.listed.last_mut().filter(|_| expects_message) {
            case.message = line.into();
        }
    }

    fn read_task(&mut self, line: &str, task: &str, summary: &mut TestSummary) {
        let (path, outcome) = task.split_once(' ').unwrap_or((task, ""));
        let name = path.rsplit(':').next().unwrap_or(path);
        self.has_test_classes |= name.strip_suffix("Classes").is_some_and(is_test_task);
        if !is_test_task(name) {
            return;
        }
        summary.closing_line.get_or_insert(line.into());
        match outcome {
            "" => summary.has_passed = true,
            "UP-TO-DATE" | "FROM-CACHE" => summary.cache_hint = Some(CACHE_HINT),
            "FAILED" => summary.has_failed_build = true,
            _ => {}
        }
    }
}

fn is_test_task(name: &str) -> bool {
    let ends_in_test = name.ends_with("Test") || name.ends_with("Tests");
    name == "test" || (ends_in_test && !OTHER_TASKS.iter().any(|start| name.starts_with(start)))
}

/// `3 tests completed, 1 failed, 1 skipped`, without the first count.
fn totals(line: &str) -> Option<Vec<(u64, &str)>> {
    let (completed, rest) = line.split_once(", ")?;
    if !matches!(split_count(completed)?, (_, "test completed" | "tests completed")) {
        return None;
    }
    rest.split(", ").map(split_count).collect()
}

/// `3 actionable tasks: 1 from cache, 2 up-to-date`.
fn has_executed_nothing(line: &str) -> bool {
    split_count(line).is_some_and(|(_, rest)| rest.starts_with("actionable task") && !rest.contains(" executed"))
}
