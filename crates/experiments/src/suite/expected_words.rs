//! Matches the form of `expect.invalid` that gives words which must occur in a report.

use report::{Finding, FindingKind, Verdict};
use serde_json::Value;

/// The fields that hold names which the user has chosen.
const NAMES: [&str; 10] =
    ["key", "item", "account", "step", "location", "node", "function", "scenario", "command", "test"];
/// Parts of titles that stand for a kind.
const PHRASES: [&str; 5] =
    ["did not recover", "ended by itself", "assertion failed", "acknowledged write", "acknowledged writes"];

/// Whether the words occur, whole and in this order, in a text about the violations. Words that stand
/// for a kind are not looked for in names: an item called `stale read` is no stale read.
pub(crate) fn occur(expected: &str, found: &[Finding], results: &Value) -> bool {
    let expected = words(expected);
    let kind = FindingKind::find(&expected.join("-"));
    if kind == Some(FindingKind::LostWrites) && found.iter().any(|finding| finding.kind == FindingKind::LostWrites) {
        return true;
    }
    let phrase = expected.join(" ");
    let is_kind = kind.or(FindingKind::from_anomaly_title(&phrase)).is_some() || PHRASES.contains(&phrase.as_str());
    let list = |name: &str| results[name].as_array().into_iter().flatten();
    let mut stored = vec![&results["found"]["by"], &results["found"]["sentence"]];
    for check in list("checks").filter(|check| check["verdict"] == Verdict::Invalid.name()) {
        stored.push(&check["model"]);
        if !is_kind {
            stored.push(&check["reason"]);
        }
    }
    for failure in list("failures") {
        // The symptom and the evidence of a node's failure are what it has logged.
        let is_logged = FindingKind::find(failure["kind"].as_str().unwrap_or_default())
            .is_none_or(|kind| kind.category() == report::FindingCategory::Crash);
        if !is_kind || is_logged {
            stored.push(&failure["symptom"]);
            stored.extend(failure["evidence"].as_array().into_iter().flatten());
        }
    }
    let violations = found.iter().filter(|finding| finding.kind != FindingKind::ObjectiveMissed);
    let titles = violations.map(|finding| if is_kind { without_names(finding) } else { finding.title() });
    let mut texts = stored.into_iter().filter_map(Value::as_str).map(String::from).chain(titles);
    texts.any(|text| words(&text).windows(expected.len()).any(|part| part == expected))
}

fn without_names(finding: &Finding) -> String {
    let mut finding = finding.clone();
    finding.fields.iter_mut().filter(|(field, _)| NAMES.contains(&field.as_str())).for_each(|(_, name)| name.clear());
    // Only its detail says what such a check has found.
    if finding.kind == FindingKind::CheckFailed { finding.sentence() } else { finding.title() }
}

/// A hyphen is part of a word, because `G2` is not `G2-item`.
pub(crate) fn words(text: &str) -> Vec<String> {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '-');
    words.filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}
