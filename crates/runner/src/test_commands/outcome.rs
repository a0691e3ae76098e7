//! Decides the outcome of one run of a command from its end, its output and its JUnit file.

use std::io;
use std::path::Path;

use crate::test_output::junit::{CaseOutcome, JunitCase};
use crate::test_output::summary::TestSummary;

use super::log::plain_lines;
use crate::plan::test_commands::PlannedTest;
use crate::run_folder::node_text::excerpt;
use crate::run_folder::test_runs::{TestOutcome, TestRun};

/// The exit codes of pytest and unittest if they find no test.
const NO_TESTS_CODES: [i32; 2] = [4, 5];

/// How a process has ended.
#[derive(Clone)]
pub(super) enum CommandEnd {
    Exited(i32),
    NotStarted(String),
    /// It was killed because it took too long.
    TimedOut(String),
    /// By a fault or an `eventually_` command.
    Interrupted(String),
    /// The whole run ends early.
    Cancelled,
}

/// What a run of a command has reported about its tests.
pub(super) struct CommandReport {
    summary: TestSummary,
    /// The first line that matches one of its `log_patterns`.
    forbidden_line: Option<String>,
    junit_error: Option<String>,
}

/// What a run can lack although its exit code is 0.
#[derive(Clone, Copy)]
pub(super) struct Omissions {
    skipped: u64,
    has_failed_checks: bool,
}

impl CommandReport {
    pub fn read(output: &Path, planned: &PlannedTest) -> io::Result<CommandReport> {
        let mut forbidden_line = None;
        let lines = plain_lines(output)?.inspect(|line| {
            if forbidden_line.is_none() && planned.log_patterns.iter().any(|pattern| pattern.is_match(line)) {
                forbidden_line = Some(line.clone());
            }
        });
        Ok(CommandReport { summary: TestSummary::from_lines(lines), forbidden_line, junit_error: None })
    }

    /// The file takes precedence over the output.
    pub fn add_junit(&mut self, junit: &Result<Vec<JunitCase>, String>) {
        let Ok(cases) = junit else {
            self.junit_error = junit.as_ref().err().cloned();
            return;
        };
        let with = |outcome| cases.iter().filter(move |case| case.outcome == outcome);
        let passed = with(CaseOutcome::Passed).count();
        let failed = with(CaseOutcome::Failed).count();
        let skipped = with(CaseOutcome::Skipped).count();
        let summary = &mut self.summary;
        // The file does not show that its results are from a cache.
        let is_only_cached = summary.cache_hint.is_some() && !summary.has_passed;
        summary.has_passed = passed > 0 && !is_only_cached;
        summary.skipped = skipped as u64;
        if failed > 0 || !summary.has_failed {
            summary.closing_line =
                Some(format!("its JUnit file has {passed} passed, {failed} failed, {skipped} skipped"));
            summary.has_failed = failed > 0;
            summary.failures.clear();
            with(CaseOutcome::Failed).for_each(|case| summary.add_failure(&case.name, &case.message));
        }
    }

    pub fn omissions(&self) -> Omissions {
        Omissions { skipped: self.summary.skipped, has_failed_checks: self.summary.failed_checks.is_some() }
    }

    /// Sets the outcome of a run whose `output` is set. `baseline` is from before the faults.
    pub fn decide(&self, run: &mut TestRun, end: &CommandEnd, baseline: Option<Omissions>) {
        let (outcome, reason) = self.outcome(end, baseline);
        run.outcome = outcome;
        run.reason = excerpt(&reason);
        run.failed_checks = self.summary.failed_checks.as_deref().map(excerpt);
        if outcome == TestOutcome::Passed {
            run.output.clear();
        }
        if outcome == TestOutcome::Failed {
            run.failures.clone_from(&self.summary.failures);
            for case in &mut run.failures {
                case.name = excerpt(&case.name);
                case.message = excerpt(&case.message);
            }
            run.message = match end {
                CommandEnd::TimedOut(_) => "it took too long".into(),
                CommandEnd::Exited(code) if *code != 0 => error_line(&run.output).unwrap_or(&run.reason).clone(),
                _ => run.reason.clone(),
            };
            self.add_crash(run);
        }
    }

    fn add_crash(&self, run: &mut TestRun) {
        let Some(mut crash) = self.summary.crash.clone() else { return };
        crash.reason = excerpt(&crash.reason);
        crash.test = crash.test.as_deref().map(excerpt);
        run.message.clone_from(&crash.reason);
        if run.failures.iter().all(|case| crash.test.as_ref() == Some(&case.name)) {
            run.output.clear();
        }
        run.output.extend(std::iter::once(&crash.reason).chain(&crash.stacks).map(|line| excerpt(line)));
        run.crash = Some(crash);
    }

    fn outcome(&self, end: &CommandEnd, baseline: Option<Omissions>) -> (TestOutcome, String) {
        if let (CommandEnd::Exited(0) | CommandEnd::Cancelled, Some(line)) = (end, &self.forbidden_line) {
            return (TestOutcome::Failed, format!("it printed `{line}`"));
        }
        match end {
            CommandEnd::Exited(0) => self.outcome_of_success(baseline),
            CommandEnd::Exited(code) if self.means_no_tests(*code) => self.outcome_of_success(baseline),
            CommandEnd::Exited(code @ (126 | 127)) if !self.summary.has_failed => {
                (TestOutcome::NotRun, format!("exit code {code}, as of a program that is missing"))
            }
            CommandEnd::Exited(code) => (TestOutcome::Failed, format!("exit code {code}")),
            CommandEnd::NotStarted(why) => (TestOutcome::NotRun, format!("it cannot be started: {why}")),
            CommandEnd::TimedOut(why) => (TestOutcome::Failed, why.clone()),
            CommandEnd::Interrupted(why) => (TestOutcome::Interrupted, why.clone()),
            CommandEnd::Cancelled if self.summary.shows_failure() => {
                (TestOutcome::Failed, "it had reported a failure when the run was cut short".into())
            }
            CommandEnd::Cancelled => (TestOutcome::Interrupted, "the run was cut short".into()),
        }
    }

    fn means_no_tests(&self, code: i32) -> bool {
        self.summary.has_run_nothing() && (NO_TESTS_CODES.contains(&code) || self.summary.no_tests_code == Some(code))
    }

    fn outcome_of_success(&self, baseline: Option<Omissions>) -> (TestOutcome, String) {
        let summary = &self.summary;
        let closing_line = summary.closing_line.as_deref().unwrap_or_default();
        let baseline = baseline.unwrap_or(self.omissions());
        if summary.has_failed {
            (TestOutcome::Failed, "exit code 0, but it reports a failed test".into())
        } else if summary.has_failed_build {
            (TestOutcome::Failed, "exit code 0, but it reports a failed build".into())
        } else if let Some(hint) = summary.cache_hint.filter(|_| summary.has_run_nothing()) {
            (TestOutcome::NoTests, hint.into())
        } else if summary.has_run_nothing() {
            (TestOutcome::NoTests, format!("it ran no test, or skipped all ({closing_line})"))
        } else if let Some(error) = &self.junit_error {
            (TestOutcome::Inconclusive, error.clone())
        } else if summary.skipped > baseline.skipped {
            let reason = format!("it skipped {} of its tests, and {} before", summary.skipped, baseline.skipped);
            (TestOutcome::Inconclusive, reason)
        } else if summary.failed_checks.is_some() && !baseline.has_failed_checks {
            (TestOutcome::Inconclusive, "checks of k6 failed that had passed before".into())
        } else {
            (TestOutcome::Passed, String::new())
        }
    }
}

/// The line that best tells one failure of an unknown program from another: the last that names an
/// error and is no count, or else the last of all.
fn error_line(output: &[String]) -> Option<&String> {
    let names_error = |line: &&String| {
        let line = line.to_lowercase();
        let is_total = line.contains("passed") || line.starts_with("make") || !line.trim().contains(' ');
        !is_total && ["error", "fail", "assert", "panic", "not ok"].iter().any(|word| line.contains(word))
    };
    output.iter().rfind(names_error).or(output.last())
}
