//! `expect`: a case's expected verdict and, optionally, anomalies of which one must occur.

use plan::Table;
use report::{Objective, ObjectiveStatus, Severity, Verdict};
use serde_json::Value;

/// The objective's name. In `expect` it also matches problems about acknowledged writes.
const LOST_WRITES: &str = "lost writes";

#[derive(Clone, Debug)]
pub(crate) struct Expectation {
    pub verdict: Verdict,
    /// At least one of these must occur. If empty, any anomaly matches.
    pub anomalies: Vec<String>,
}

impl Expectation {
    /// Reads `expect = "invalid"`, `expect.invalid = "stale read"` or `expect.invalid = ["G1a", "G1b"]`.
    pub fn read(table: &Table<'_>) -> Option<Expectation> {
        if !table.has_tables("expect") {
            let verdicts = [Verdict::Valid, Verdict::Invalid, Verdict::Unknown].map(|it| (it.name(), it));
            return table.choice("expect", &verdicts).map(|verdict| Expectation { verdict, anomalies: Vec::new() });
        }
        let section = table.section("expect");
        let anomalies: Vec<String> =
            if section.is_nested("invalid") { section.get("invalid")? } else { vec![section.need("invalid")?] };
        if anomalies.is_empty() || anomalies.iter().any(|name| words(name).is_empty()) {
            section.error("invalid", "this names no anomaly", "write it as the report does, like `\"stale read\"`");
        }
        Some(Expectation { verdict: Verdict::Invalid, anomalies })
    }

    /// Whether a violation's title contains the words of an expected anomaly, consecutively.
    pub fn is_shown_in(&self, results: &Value) -> bool {
        let titles: Vec<Vec<String>> = violations(results).into_iter().map(words).collect();
        let is_shown =
            |name: Vec<String>| titles.iter().any(|title| title.windows(name.len()).any(|part| part == name));
        self.anomalies.iter().map(|name| words(name)).any(is_shown)
    }
}

/// The titles of all violations proven by a run, an audit or a search. A missed objective counts
/// only if it is `lost writes`.
pub(crate) fn violations(results: &Value) -> Vec<&str> {
    let list = |name: &str| results[name].as_array().into_iter().flatten();
    let checks = list("checks").filter(|check| check["verdict"] == Verdict::Invalid.name());
    let mut titles: Vec<&Value> = checks.flat_map(|check| [&check["model"], &check["reason"]]).collect();
    titles.extend([&results["found"]["by"], &results["found"]["sentence"]]);
    for failure in list("failures") {
        titles.extend(failure["evidence"].as_array().into_iter().flatten().chain([&failure["symptom"]]));
    }
    let mut titles: Vec<&str> = titles.into_iter().filter_map(Value::as_str).collect();
    let mut objectives = list("objectives").flat_map(|it| serde_json::from_value::<Objective>(it.clone()));
    if !titles.is_empty() || objectives.any(|it| it.name == LOST_WRITES && it.standing == ObjectiveStatus::Missed) {
        let problems = list("problems").filter(|problem| problem["severity"] == Severity::Critical.name());
        titles.extend(problems.filter_map(|problem| problem["title"].as_str()));
        titles.extend(titles.iter().any(|title| title.contains("acknowledged write")).then_some(LOST_WRITES));
    }
    titles
}

/// A hyphen is part of a word, because `G2` is not `G2-item`.
fn words(text: &str) -> Vec<String> {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '-');
    words.filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}
