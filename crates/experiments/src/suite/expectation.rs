//! `expect`: a case's expected verdict and, optionally, anomalies of which one must occur.

use plan::Table;
use report::{Finding, FindingKind, RunResults, Verdict};
use serde::Deserialize;
use serde_json::Value;

use crate::suite::expected_words;

#[derive(Clone, Debug)]
pub(crate) struct Expectation {
    pub verdict: Verdict,
    /// At least one of these must occur. If empty, any anomaly matches.
    pub anomalies: Vec<ExpectedFailure>,
}

#[derive(Clone, Debug)]
pub(crate) enum ExpectedFailure {
    /// A finding of this kind, which has these fields.
    Finding(Finding),
    /// The name of a kind, or words of a report.
    Text(String),
}

impl Expectation {
    /// Reads `expect = "invalid"`, `expect.invalid = "stale-read"`, `expect.invalid = { kind =
    /// "failed-test", command = "api" }`, or a list of such texts or tables.
    pub fn read(table: &Table<'_>) -> Option<Expectation> {
        if !table.has_tables("expect") {
            let verdicts = [Verdict::Valid, Verdict::Invalid, Verdict::Unknown].map(|it| (it.name(), it));
            return table.choice("expect", &verdicts).map(|verdict| Expectation { verdict, anomalies: Vec::new() });
        }
        let section = table.section("expect");
        let anomalies: Vec<ExpectedFailure> = if section.has_tables("invalid") {
            section.one_or_more("invalid").iter().map(read_finding).collect::<Option<_>>()?
        } else {
            let texts: Vec<String> =
                if section.is_nested("invalid") { section.get("invalid")? } else { vec![section.need("invalid")?] };
            texts.into_iter().map(ExpectedFailure::Text).collect()
        };
        let expectation = Expectation { verdict: Verdict::Invalid, anomalies };
        let names = expectation.names();
        if names.is_empty() || names.iter().any(|name| expected_words::words(name).is_empty()) {
            section.error("invalid", "this names no anomaly", "name a kind of finding, like `\"stale-read\"`");
        }
        Some(expectation)
    }

    /// The expected failures, for messages.
    pub fn names(&self) -> Vec<String> {
        let name = |expected: &ExpectedFailure| match expected {
            ExpectedFailure::Text(text) => text.clone(),
            ExpectedFailure::Finding(Finding { kind, fields, .. }) => {
                fields.iter().fold(kind.name().into(), |name, (field, value)| format!("{name}, {field} = {value}"))
            }
        };
        self.anomalies.iter().map(name).collect()
    }

    /// Whether a run, an audit or a search has found one of the expected failures.
    pub fn is_shown_in(&self, results: &Value) -> bool {
        let found = violations(results);
        self.anomalies.iter().any(|expected| match expected {
            ExpectedFailure::Finding(wanted) => found.iter().any(|finding| {
                finding.kind == wanted.kind
                    && wanted.fields.iter().all(|(name, value)| finding.field(name) == Some(value))
            }),
            ExpectedFailure::Text(text) => {
                found.iter().any(|finding| finding.kind.name() == text) || expected_words::occur(text, &found, results)
            }
        })
    }
}

fn read_finding(table: &Table<'_>) -> Option<ExpectedFailure> {
    let failures = FindingKind::all().filter(|kind| kind.category().verdict() == Verdict::Invalid);
    let Some(kind) = table.choice_needed("kind", &Vec::from_iter(failures.map(|kind| (kind.name(), kind)))) else {
        table.give_up();
        return None;
    };
    let mut finding = Finding::new(kind);
    for field in kind.fields() {
        finding = finding.with(field, table.get::<String>(field).unwrap_or_default());
    }
    Some(ExpectedFailure::Finding(finding))
}

/// Whether a run, an audit or a search has proven a violation.
pub(crate) fn has_violation(results: &Value) -> bool {
    results["found"].is_object() || results["failures"][0].is_object() || !violations(results).is_empty()
}

/// The failures of a run, an audit or a search of `assize explore`. Missed objectives alone count
/// only if one is `lost writes`.
fn violations(results: &Value) -> Vec<Finding> {
    if let Some(failures) = results["failures"].as_array() {
        return failures
            .iter()
            .flat_map(|it| Vec::<Finding>::deserialize(&it["findings"]).unwrap_or_default())
            .collect();
    }
    let run = RunResults::deserialize(results).unwrap_or_default();
    let failures = Vec::from_iter(run.all_findings().into_iter().filter(Finding::is_failure));
    let is_invalid = run.checks.iter().any(|check| check.verdict == Verdict::Invalid);
    if is_invalid || failures.iter().any(Finding::misses_lost_writes) { failures } else { Vec::new() }
}
