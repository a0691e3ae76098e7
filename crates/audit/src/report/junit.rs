//! Renders an audit as JUnit XML, with a test case for each check. One that the plan asks for and
//! that has no result is an `error`, so that no CI server counts it as passed.

use report::RunResults;
use report::junit::{self, TestCase, TestStatus, TestSuite};

use super::AuditReport;
use crate::outcome::{Finding, Outcome, Status};

/// `results` has the verdict of the audit.
pub fn document(report: &AuditReport, results: &RunResults) -> String {
    let mut tests: Vec<TestCase> = report.checks.iter().map(case).collect();
    tests.extend(results.verdict_case(tests.iter()));
    let mut suite = TestSuite::new(&report.name, results.junit_class("audit"), tests);
    suite.seconds = results.info.seconds;
    junit::document(&report.name, results.info.seconds, &[suite])
}

fn case(outcome: &Outcome) -> TestCase {
    let (status, prefix) = match outcome.status {
        Status::Failed => (TestStatus::Failure, ""),
        _ if outcome.is_open() => (TestStatus::Error, ""),
        Status::NotRun => (TestStatus::Skipped, "not run: "),
        _ => (TestStatus::Passed, ""),
    };
    let describe = |it: &Finding| {
        format!("\n\n{}: {}\n{}\nrepeat: {}", it.severity.name(), it.title, it.evidence.join("\n"), it.repeat)
    };
    let title = outcome.findings.iter().find(|it| !it.accepted).map(|finding| format!("{}\n", finding.title));
    let findings: String = outcome.findings.iter().map(describe).collect();
    TestCase::new(&outcome.check, status, format!("{prefix}{}{}{findings}", title.unwrap_or_default(), outcome.summary))
}
