//! The JUnit tests of a run: one for each check, objective, single test and fault.
//!
//! An invalid check or a missed objective is a `failure`, and an unknown one an `error`. A fault that
//! could not be injected is `skipped`.

use super::{TestCase, TestStatus, TestSuite};
use crate::results::{Check, Fault, LatencyUs, Objective, ObjectiveStatus, Operations, RunResults, Verdict};
use crate::skipped::SkippedFault;
use crate::{TestResult, show};

impl RunResults {
    /// The results as a JUnit XML document.
    pub fn to_junit(&self) -> String {
        let mut groups = [
            ("check", self.checks.iter().map(check_case).collect::<Vec<TestCase>>()),
            ("objectives", self.objectives.iter().map(objective_case).collect()),
            ("tests", self.extras.tests.iter().map(test_case).collect()),
            (
                "faults",
                self.scope.faults.iter().map(fault_case).chain(self.scope.left_out.iter().map(skipped_case)).collect(),
            ),
        ];
        let verdict = self.verdict_case(groups.iter().flat_map(|(_, tests)| tests));
        groups[0].1.extend(verdict);
        let suite = |(name, mut tests): (&str, Vec<TestCase>)| {
            let bad = tests.iter_mut().filter(|test| matches!(test.status, TestStatus::Failure | TestStatus::Error));
            for test in bad {
                let is_violation = name == "check" && test.status == TestStatus::Failure;
                test.text = with_details(&test.text, is_violation, self);
            }
            let mut suite = TestSuite::new(name, self.junit_class(name), tests);
            suite.properties.push(("seed".into(), self.seed.to_string()));
            suite.properties.extend(metric_properties(self).filter(|_| name == "check"));
            suite
        };
        let suites = groups.into_iter().filter(|(_, tests)| !tests.is_empty()).map(suite);
        super::document(&self.info.name, self.info.seconds, &suites.collect::<Vec<_>>())
    }

    /// The JUnit class of a group of its tests: `raft-kv.seed-1-5d41402a.check`. The seed and a hash
    /// of the plan keep the runs of a series or a comparison apart.
    pub fn junit_class(&self, group: &str) -> String {
        format!(
            "{}.seed-{}-{:08x}.{group}",
            self.info.name,
            self.seed,
            base::Fingerprint::of(&self.reproduction.plan) as u32
        )
    }

    /// A JUnit test for the verdict, if none of `tests` shows it. A run that was cut short may have
    /// passed every check.
    pub fn verdict_case<'t>(&self, mut tests: impl Iterator<Item = &'t TestCase>) -> Option<TestCase> {
        let status = match (self.verdict, self.exit_code) {
            (Verdict::Valid, 0) => return None,
            (Verdict::Invalid, _) | (Verdict::Valid, 1) => TestStatus::Failure,
            _ => TestStatus::Error,
        };
        let reasons = if self.reasons.is_empty() { "nothing was decided".into() } else { self.reasons.join("\n") };
        let text = format!("{}: {reasons}", self.verdict.name());
        tests.all(|test| test.status != status).then(|| TestCase::new("verdict", status, text))
    }
}

fn check_case(check: &Check) -> TestCase {
    let reason = if check.reason.is_empty() { show::check(check) } else { check.reason.clone() };
    let status = match check.verdict {
        Verdict::Valid => TestStatus::Passed,
        Verdict::Unknown => TestStatus::Error,
        Verdict::Invalid => TestStatus::Failure,
    };
    let text = format!("{}: {reason}", check.verdict.name());
    TestCase { seconds: check.seconds, ..TestCase::new(&check.model, status, text) }
}

fn objective_case(objective: &Objective) -> TestCase {
    let mut text = format!("{}: {}, wanted {}", objective.standing.name(), objective.measured, objective.target);
    if !objective.reason.is_empty() {
        text.push_str(&format!(" ({})", objective.reason));
    }
    let status = match objective.standing {
        ObjectiveStatus::Met => TestStatus::Passed,
        ObjectiveStatus::Unknown => TestStatus::Error,
        ObjectiveStatus::Missed => TestStatus::Failure,
    };
    TestCase::new(&objective.name, status, text)
}

fn test_case(test: &TestResult) -> TestCase {
    let status = match test {
        TestResult { failed: 1.., .. } => TestStatus::Failure,
        TestResult { passed: 1.., .. } => TestStatus::Passed,
        _ => TestStatus::Skipped,
    };
    let cells = TestResult::HEADINGS.iter().zip(test.row()).skip(1).map(|(name, cell)| format!("{name}: {cell}"));
    TestCase::new(test.full_name(), status, Vec::from_iter(cells).join(", "))
}

fn fault_case(fault: &Fault) -> TestCase {
    let evidence = fault.evidence.join("\n");
    let (status, text) = if fault.proven {
        (TestStatus::Passed, evidence)
    } else {
        (TestStatus::Error, format!("no evidence that it took effect\n{evidence}"))
    };
    let name = format!("#{} {}", fault.id, show::fault(fault));
    TestCase { seconds: fault.end - fault.start, ..TestCase::new(name, status, text) }
}

fn skipped_case(fault: &SkippedFault) -> TestCase {
    let text = format!("cannot be injected here: {}; {}", fault.why, fault.hint);
    TestCase::new(format!("#{} {} {}", fault.id, fault.kind, fault.target), TestStatus::Skipped, text)
}

/// A property for each step and each server.
fn metric_properties(results: &RunResults) -> impl Iterator<Item = (String, String)> {
    let steps = results
        .breakdown
        .steps
        .iter()
        .map(|it| (format!("step {}: {}", it.scenario, it.name), it.operations, it.latency_us));
    let servers =
        results.breakdown.servers.iter().map(|it| (format!("server {}", it.name), it.operations, it.latency_us));
    let property = |(name, operations, latency): (String, Operations, LatencyUs)| {
        let [p50, p90, p99, max] = show::percentiles(&latency);
        let invoked = operations.total();
        let value =
            format!("{invoked} invoked, {} answered, p50 {p50}, p90 {p90}, p99 {p99}, max {max}", operations.answered);
        (name, value)
    };
    steps.chain(servers).map(property)
}

/// Appends the counterexamples of a violation, and the commands that repeat the run.
fn with_details(text: &str, is_violation: bool, results: &RunResults) -> String {
    let mut lines = vec![text.to_string()];
    for anomaly in results.anomalies().filter(|anomaly| is_violation && !anomaly.title.is_empty()) {
        lines.push(format!("\n{}", anomaly.title));
        lines.extend(anomaly.story.iter().cloned());
    }
    lines.extend(results.reproduction.repeat.iter().map(|command| format!("\n{}: {}", command.what, command.command)));
    lines.join("\n")
}
