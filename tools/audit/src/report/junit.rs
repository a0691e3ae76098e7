//! Renders an audit as JUnit XML, with a test case for each check. One that the plan asks for and
//! that has no result is an `error`, so that no CI server counts it as passed.

use draw::{Markup, markup};

use super::AuditReport;
use crate::outcome::{Finding, Outcome, Status};

pub fn document(report: &AuditReport, seconds: f64) -> String {
    let number = |kind| report.checks.iter().filter(|outcome| element(outcome) == kind).count();
    let totals = markup!(
        r#"name="{}" tests="{}" failures="{}" errors="{}" time="{:.3}""#,
        report.name,
        report.checks.len(),
        number("failure"),
        number("error"),
        seconds
    );
    let cases: Markup = report.checks.iter().map(|outcome| case(report, outcome)).collect();
    let suite = markup!("  <testsuite {} skipped=\"{}\">\n{}  </testsuite>\n", totals, number("skipped"), cases);
    markup!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {}>\n{}</testsuites>\n", totals, suite).to_string()
}

fn element(outcome: &Outcome) -> &'static str {
    match outcome.status {
        Status::Failed => "failure",
        _ if outcome.is_open() => "error",
        Status::NotRun => "skipped",
        _ => "system-out",
    }
}

fn case(report: &AuditReport, outcome: &Outcome) -> Markup {
    let describe = |it: &Finding| {
        format!("{}: {}\n{}\nrepeat: {}\n\n", it.severity.name(), it.title, it.evidence.join("\n"), it.repeat)
    };
    let text = outcome.findings.iter().map(describe).collect::<String>() + &outcome.summary;
    let message = outcome.findings.iter().find(|it| !it.accepted).map_or(&outcome.summary, |finding| &finding.title);
    let body = match element(outcome) {
        "system-out" => markup!("<system-out>{}</system-out>", text),
        "skipped" => markup!("<skipped message=\"not run: {}\"/>", message),
        name => markup!("<{0} message=\"{1}\" type=\"{0}\">{2}</{0}>", name, message, text),
    };
    markup!("    <testcase classname=\"{}.audit\" name=\"{}\">{}</testcase>\n", report.name, outcome.check, body)
}
