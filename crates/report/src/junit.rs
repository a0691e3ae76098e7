//! Renders results as JUnit XML for CI servers, with a test case for each check, objective and
//! fault.
//!
//! An invalid check or a missed objective is a `failure`. An unknown one is an `error`, so that no
//! CI server counts it as passed. A fault that could not be injected is `skipped`.

use draw::{Markup, markup};

use crate::results::{Check, Fault, LatencyUs, Objective, ObjectiveStatus, Operations, RunResults, Verdict};
use crate::show;
use crate::skipped::SkippedFault;

impl RunResults {
    /// The results as a JUnit XML document.
    pub fn to_junit(&self) -> String {
        let suites = [
            ("check", self.checks.iter().map(check_case).collect::<Vec<Case>>()),
            ("objectives", self.objectives.iter().map(objective_case).collect()),
            ("faults", self.faults.iter().map(fault_case).chain(self.left_out.iter().map(skipped_case)).collect()),
        ];
        let all: Vec<&Case> = suites.iter().flat_map(|(_, cases)| cases).collect();
        let head = markup!(r#"name="{}" {} time="{:.3}""#, self.name, totals(&all), finite(self.seconds));
        let suites = suites.iter().filter(|(_, cases)| !cases.is_empty()).map(|(name, cases)| suite(name, cases, self));
        let root = markup!("<testsuites {}>\n{}</testsuites>", head, suites.collect::<Markup>());
        format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n{root}\n")
    }
}

struct Case {
    name: String,
    seconds: f64,
    outcome: Outcome,
}

enum Outcome {
    Passed(String),
    Failed(String),
    Unknown(String),
    Skipped(String),
}

fn check_case(check: &Check) -> Case {
    let text = format!("{}: {}", check.verdict.name(), either(&check.reason, &show::check(check)));
    let outcome = match check.verdict {
        Verdict::Valid => Outcome::Passed(text),
        Verdict::Unknown => Outcome::Unknown(text),
        Verdict::Invalid => Outcome::Failed(text),
    };
    Case { name: check.model.clone(), seconds: check.seconds, outcome }
}

fn objective_case(objective: &Objective) -> Case {
    let mut text = format!("{}: {}, wanted {}", objective.standing.name(), objective.measured, objective.target);
    if !objective.reason.is_empty() {
        text.push_str(&format!(" ({})", objective.reason));
    }
    let outcome = match objective.standing {
        ObjectiveStatus::Met => Outcome::Passed(text),
        ObjectiveStatus::Unknown => Outcome::Unknown(text),
        ObjectiveStatus::Missed => Outcome::Failed(text),
    };
    Case { name: objective.name.clone(), seconds: 0.0, outcome }
}

fn fault_case(fault: &Fault) -> Case {
    let evidence = fault.evidence.join("\n");
    let outcome = if fault.proven {
        Outcome::Passed(evidence)
    } else {
        Outcome::Unknown(format!("no evidence that it took effect\n{evidence}"))
    };
    Case { name: format!("#{} {}", fault.id, show::fault(fault)), seconds: fault.end - fault.start, outcome }
}

fn skipped_case(fault: &SkippedFault) -> Case {
    let outcome = Outcome::Skipped(format!("cannot be injected here: {}; {}", fault.why, fault.way_out));
    Case { name: format!("#{} {} {}", fault.id, fault.kind, fault.target), seconds: 0.0, outcome }
}

fn suite(name: &str, cases: &[Case], results: &RunResults) -> Markup {
    let seconds: f64 = cases.iter().map(|case| finite(case.seconds)).sum();
    let totals = totals(&cases.iter().collect::<Vec<_>>());
    let mut xml = markup!("  <testsuite name=\"{}\" {} time=\"{:.3}\">\n", name, totals, seconds);
    let figures = (name == "check").then(|| figures(results));
    xml += markup!("    <properties><property name=\"seed\" value=\"{}\"/>{}</properties>\n", results.seed, figures);
    for case in cases {
        let names = markup!(r#"classname="{}.{}" name="{}""#, results.name, name, case.name);
        let (seconds, body) = (finite(case.seconds), body(&case.outcome, results));
        xml += markup!("    <testcase {} time=\"{:.3}\">{}</testcase>\n", names, seconds, body);
    }
    xml + markup!("  </testsuite>\n")
}

/// A property for each step and each server.
fn figures(results: &RunResults) -> Markup {
    let steps =
        results.steps.iter().map(|it| (format!("step {}: {}", it.scenario, it.name), it.operations, it.latency_us));
    let servers = results.servers.iter().map(|it| (format!("server {}", it.name), it.operations, it.latency_us));
    let property = |(name, operations, latency): (String, Operations, LatencyUs)| {
        let ([p50, p90, p99, max], invoked) = (show::percentiles(&latency), operations.asked());
        let value =
            format!("{invoked} invoked, {} answered, p50 {p50}, p90 {p90}, p99 {p99}, max {max}", operations.answered);
        markup!(r#"<property name="{}" value="{}"/>"#, name, value)
    };
    steps.chain(servers).map(property).collect()
}

fn body(outcome: &Outcome, results: &RunResults) -> Markup {
    let element = |name: &str, text: &str| {
        markup!(r#"<{0} message="{1}" type="{0}">{2}</{0}>"#, name, text.lines().next(), with_details(text, results))
    };
    match outcome {
        Outcome::Passed(text) => markup!("<system-out>{}</system-out>", text),
        Outcome::Failed(text) => element("failure", text),
        Outcome::Unknown(text) => element("error", text),
        Outcome::Skipped(text) => markup!(r#"<skipped message="{}"/>"#, text),
    }
}

/// Appends the counterexamples and the commands that repeat the run.
fn with_details(text: &str, results: &RunResults) -> String {
    let mut lines = vec![text.to_string()];
    for anomaly in results.anomalies.iter().filter(|anomaly| text.starts_with("invalid") && !anomaly.title.is_empty()) {
        lines.push(format!("\n{}", anomaly.title));
        lines.extend(anomaly.story.iter().cloned());
    }
    lines.extend(results.repeat.iter().map(|command| format!("\n{}: {}", command.what, command.command)));
    lines.join("\n")
}

fn totals(cases: &[&Case]) -> Markup {
    let failures = cases.iter().filter(|case| matches!(case.outcome, Outcome::Failed(_))).count();
    let errors = cases.iter().filter(|case| matches!(case.outcome, Outcome::Unknown(_))).count();
    let skipped = cases.iter().filter(|case| matches!(case.outcome, Outcome::Skipped(_))).count();
    let skipped = (skipped > 0).then(|| markup!(r#" skipped="{}""#, skipped));
    markup!(r#"tests="{}" failures="{}" errors="{}"{}"#, cases.len(), failures, errors, skipped)
}

fn either<'a>(text: &'a str, other: &'a str) -> &'a str {
    if text.is_empty() { other } else { text }
}

fn finite(seconds: f64) -> f64 {
    if seconds.is_finite() { seconds.max(0.0) } else { 0.0 }
}
