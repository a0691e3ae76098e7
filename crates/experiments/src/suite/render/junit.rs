//! `junit.xml` of an execution. A case that has not ended is an `error`, so that no CI server counts a
//! killed suite as passed.

use report::junit::{self, TestCase, TestStatus, TestSuite};

use crate::suite::record::{CaseRecord, CaseStatus, SuiteRecord};

pub(crate) fn document(record: &SuiteRecord) -> String {
    let mut suite = TestSuite::new(&record.name, record.name.clone(), record.cases.iter().map(test_case).collect());
    suite.seconds = record.seconds;
    suite.started = Some(record.started.clone());
    junit::document(&record.name, record.seconds, &[suite])
}

fn test_case(case: &CaseRecord) -> TestCase {
    let (status, message) = match case.status {
        CaseStatus::Passed => (TestStatus::Passed, case.message.as_str()),
        CaseStatus::Failed => (TestStatus::Failure, case.message.as_str()),
        CaseStatus::Error => (TestStatus::Error, case.message.as_str()),
        CaseStatus::Skipped => (TestStatus::Skipped, case.message.as_str()),
        CaseStatus::Pending | CaseStatus::Running => (TestStatus::Error, "the suite ended before this case did"),
    };
    let run = case.run.as_ref().map(|run| format!("run: {run}")).unwrap_or_default();
    let mut lines = vec![message, &case.purpose, &run, &case.command];
    lines.retain(|line| !line.is_empty());
    // One job of a CI server may run the suite with several overrides.
    let mut test = TestCase::new(format!("{}{}", case.id, case.set_flags()), status, lines.join("\n"));
    test.seconds = case.seconds.unwrap_or_default();
    test.retried = case.retried.clone();
    test
}
