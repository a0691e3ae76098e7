//! Writes JUnit XML for CI servers: the one writer for runs, suites and audits.
//!
//! The documents keep to `junit-10.xsd` of Jenkins' xUnit plugin. GitLab merges the tests that have
//! the same class and name, and shows only the text of an element, never its `message`.

use std::collections::BTreeSet;

use base::draw::{Markup, markup};
use base::escape::printable_line;

mod run;

/// A `<testsuite>`.
#[derive(Clone, Debug, Default)]
pub struct TestSuite {
    /// Its name.
    pub name: String,
    /// The class of its tests.
    pub class: String,
    /// How long it took.
    pub seconds: f64,
    /// When it started (RFC 3339).
    pub started: Option<String>,
    /// Names and values.
    pub properties: Vec<(String, String)>,
    /// Its tests. A name that repeats gets a number.
    pub tests: Vec<TestCase>,
}

/// A `<testcase>`.
#[derive(Clone, Debug)]
pub struct TestCase {
    /// Its name.
    pub name: String,
    /// How it ended.
    pub status: TestStatus,
    /// Why. The first line is the message.
    pub text: String,
    /// How long it took.
    pub seconds: f64,
    /// The messages of earlier attempts, which are written as Maven's Surefire does.
    pub retried: Vec<String>,
}

/// How a test ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestStatus {
    /// It passed.
    Passed,
    /// It failed.
    Failure,
    /// It is undecided or could not be run. No CI server counts that as passed.
    Error,
    /// It was left out.
    Skipped,
}

/// The document of these suites.
pub fn document(name: &str, seconds: f64, suites: &[TestSuite]) -> String {
    let all: Vec<&TestCase> = suites.iter().flat_map(|suite| &suite.tests).collect();
    let suites: Markup = suites.iter().map(TestSuite::to_xml).collect();
    let root = markup!("<testsuites name=\"{}\" {}>\n{}</testsuites>", name, totals(&all, seconds), suites);
    format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n{root}\n")
}

impl TestSuite {
    /// A suite of these tests, which takes as long as they do.
    pub fn new(name: &str, class: String, tests: Vec<TestCase>) -> TestSuite {
        let seconds = tests.iter().map(|test| finite(test.seconds)).sum();
        TestSuite { name: name.into(), class, seconds, tests, ..TestSuite::default() }
    }

    fn to_xml(&self) -> Markup {
        let tests = Vec::from_iter(&self.tests);
        let totals = totals(&tests, self.seconds);
        let skipped = count(&tests, TestStatus::Skipped);
        let started = self.started.as_ref().map(|time| markup!(r#" timestamp="{}""#, time));
        let mut xml = markup!("  <testsuite name=\"{}\" {} skipped=\"{}\"{}>\n", self.name, totals, skipped, started);
        if !self.properties.is_empty() {
            let all = self.properties.iter().map(|it| markup!(r#"<property name="{}" value="{}"/>"#, it.0, it.1));
            xml += markup!("    <properties>{}</properties>\n", all.collect::<Markup>());
        }
        let mut used = BTreeSet::new();
        for test in tests {
            let base = printable_line(&test.name);
            let mut name = base.clone();
            let mut copy = 1;
            while !used.insert(name.clone()) {
                copy += 1;
                name = format!("{base} ({copy})");
            }
            let names = markup!(r#"classname="{}" name="{}""#, self.class, name);
            xml += markup!("    <testcase {} time=\"{:.3}\">{}</testcase>\n", names, finite(test.seconds), test.body());
        }
        xml + markup!("  </testsuite>\n")
    }
}

impl TestCase {
    /// A test that took no time, and had one attempt.
    pub fn new(name: impl Into<String>, status: TestStatus, text: impl Into<String>) -> TestCase {
        TestCase { name: name.into(), status, text: text.into(), seconds: 0.0, retried: Vec::new() }
    }

    fn body(&self) -> Markup {
        let retry = if self.status == TestStatus::Passed { "flakyFailure" } else { "rerunFailure" };
        let retries = self.retried.iter().map(|text| markup!(r#"<{} message="{}" type="failure"/>"#, retry, text));
        // GitLab ignores the elements of retries.
        let earlier = self.retried.iter().map(|text| format!("\nearlier attempt: {text}"));
        let text = self.text.clone() + &earlier.collect::<String>();
        let element =
            |name: &str| markup!(r#"<{0} message="{1}" type="{0}">{2}</{0}>"#, name, text.lines().next(), text);
        let result = match self.status {
            TestStatus::Passed => markup!("<system-out>{}</system-out>", text),
            TestStatus::Failure => element("failure"),
            TestStatus::Error => element("error"),
            TestStatus::Skipped => element("skipped"),
        };
        result + retries.collect()
    }
}

/// The attributes that `<testsuites>` and `<testsuite>` share.
fn totals(tests: &[&TestCase], seconds: f64) -> Markup {
    let failures = count(tests, TestStatus::Failure);
    let errors = count(tests, TestStatus::Error);
    markup!(r#"tests="{}" failures="{}" errors="{}" time="{:.3}""#, tests.len(), failures, errors, finite(seconds))
}

fn count(tests: &[&TestCase], status: TestStatus) -> usize {
    tests.iter().filter(|test| test.status == status).count()
}

/// Clamps a duration for the schema, which allows no minus sign, not even the `-0` of an empty sum.
fn finite(seconds: f64) -> f64 {
    if seconds.is_finite() && seconds > 0.0 { seconds } else { 0.0 }
}
