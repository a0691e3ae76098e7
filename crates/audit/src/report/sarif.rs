//! Renders an audit as SARIF 2.1.0, for code scanning in GitHub and others. Every result is located
//! in the plan, and a check without a result is a notification.

use std::collections::BTreeMap;
use std::path::Path;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use super::{AuditReport, about};
use crate::outcome::{Finding, Outcome, Severity, Status};

const SCHEMA: &str = "https://docs.oasis-open.org/sarif/sarif/v2.1.0/errata01/os/schemas/sarif-schema-2.1.0.json";
const PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_');

pub fn log(report: &AuditReport) -> Value {
    let findings = report.findings();
    let rules: BTreeMap<&str, Value> = findings.iter().map(|(check, it)| (it.rule.as_str(), rule(check, it))).collect();
    let without_result = report.checks.iter().filter(|it| matches!(it.status, Status::NotRun | Status::Undecided));
    let driver =
        json!({ "name": "assize", "version": base::release::description(), "rules": Vec::from_iter(rules.values()) });
    let invocation = json!({
        "executionSuccessful": !report.checks.iter().any(Outcome::is_open),
        "exitCode": report.exit_code,
        "toolExecutionNotifications": Vec::from_iter(without_result.map(notification)),
    });
    let run = json!({
        "tool": { "driver": driver },
        "automationDetails": { "id": format!("assize-audit/{}/", report.name) },
        "invocations": [invocation],
        "results": Vec::from_iter(findings.iter().map(|(_, finding)| result(report, finding))),
    });
    json!({ "$schema": SCHEMA, "version": "2.1.0", "runs": [run] })
}

/// The level, and the score by which GitHub sorts.
fn level(severity: Severity) -> (&'static str, &'static str) {
    match severity {
        Severity::Critical => ("error", "9.5"),
        Severity::High => ("error", "8.0"),
        Severity::Medium => ("warning", "5.5"),
        Severity::Low => ("note", "2.0"),
    }
}

fn rule(check: &str, finding: &Finding) -> Value {
    let (level, score) = level(finding.severity);
    json!({
        "id": finding.rule,
        "shortDescription": message(&finding.title),
        "fullDescription": message(&format!("The check `{check}` expects that {}.", about(check))),
        "defaultConfiguration": { "level": level },
        "properties": { "tags": ["security"], "security-severity": score },
    })
}

fn result(report: &AuditReport, finding: &Finding) -> Value {
    let path = runner::folder::short_path(Path::new(&report.plan));
    let uri = format!("{}{}", if path.starts_with('/') { "file://" } else { "" }, utf8_percent_encode(&path, PATH));
    json!({
        "ruleId": finding.rule,
        "level": level(finding.severity).0,
        "message": message(&format!("{}\n{}\nrepeat: {}", finding.title, finding.evidence.join("\n"), finding.repeat)),
        "locations": [{ "physicalLocation": { "artifactLocation": { "uri": uri }, "region": { "startLine": 1 } } }],
        "partialFingerprints": { "planAndRule/v1": format!("{}/{}", report.name, finding.rule) },
        "suppressions": Vec::from_iter(finding.accepted.then(|| json!({ "kind": "inSource", "justification": "security.accept" }))),
    })
}

fn notification(outcome: &Outcome) -> Value {
    let text = format!("{}: {}: {}", outcome.check, outcome.status.name(), outcome.summary);
    json!({ "level": if outcome.is_open() { "error" } else { "note" }, "message": message(&text) })
}

/// Braces mark placeholders in a message (section 3.11.5), and `[text](target)` a link (3.11.6).
fn message(text: &str) -> Value {
    json!({ "text": text.replace('{', "{{").replace('}', "}}").replace("](", "] (") })
}
