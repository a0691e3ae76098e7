//! Reduces the failures of a run to signatures: descriptions without the keys, nodes, counts and
//! times that differ between two occurrences of one bug.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use self::stored::{is_specific, with_kinds};
use crate::{AnomalyType, Finding, FindingCategory, FindingKind, RunResults};

mod stored;

const MAX_CHARACTERS: usize = 240;

/// What the occurrences of one failure have in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Signature {
    /// Made from the kind and the fields that tell bugs apart. It is compared, and never searched.
    pub text: String,
    /// The kind of the finding.
    pub kind: FindingKind,
    /// Whether it names one place in a program, so that all its occurrences are one bug.
    pub is_specific: bool,
}

impl Finding {
    /// Its signature.
    pub fn signature(&self) -> Signature {
        let can_be_specific = self.kind.category() == FindingCategory::Crash
            || matches!(self.kind, FindingKind::FailedAssertion | FindingKind::FailedTest);
        let has_place = ["message", "frames", "reason", "test"].iter().any(|name| self.field(name).is_some());
        Signature {
            text: shortened(&self.signature_text()),
            kind: self.kind,
            is_specific: can_be_specific && has_place,
        }
    }
}

impl Signature {
    /// Its text for people, with the real numbers of the first of these findings that has it.
    pub fn example(&self, findings: &[Finding]) -> String {
        match findings.iter().find(|finding| finding.signature().text == self.text) {
            Some(finding) => shortened(&finding.example_text()),
            None => self.text.clone(),
        }
    }
}

impl RunResults {
    /// The signatures of a run that failed, sorted; none for other runs.
    pub fn signatures(&self) -> Vec<Signature> {
        if self.exit_code != 1 {
            return Vec::new();
        }
        let mut failures = self.all_findings();
        failures.retain(Finding::is_failure);
        if failures.iter().any(|it| it.kind.category() != FindingCategory::Summary) {
            failures.retain(|it| it.kind != FindingKind::ModelViolated);
        }
        if failures.iter().any(|it| it.kind == FindingKind::LostWrites) {
            failures.retain(|it| !it.misses_lost_writes());
        }
        if failures.iter().any(|it| it.kind == FindingKind::LostTasks) {
            failures.retain(|it| !it.misses_lost_writes() && it.kind != FindingKind::Anomaly(AnomalyType::LostElement));
        }
        if failures.is_empty() {
            let reason = self.reasons.first().map_or("failed", String::as_str);
            failures.push(Finding::new(FindingKind::Other).with("title", reason));
        }
        let mut signatures = Vec::from_iter(failures.iter().map(Finding::signature));
        signatures.sort();
        signatures.dedup_by(|a, b| a.text == b.text);
        signatures
    }
}

/// The texts of [`RunResults::signatures`].
pub fn signatures(results: &RunResults) -> Vec<String> {
    results.signatures().into_iter().map(|signature| signature.text).collect()
}

/// The signature of a case of a suite that failed although its run did not, from its message.
pub fn message_signature(message: &str) -> String {
    without_numbers(message.lines().next().unwrap_or("failed")).chars().take(MAX_CHARACTERS).collect()
}

/// Signatures that are one bug.
#[derive(Clone, Debug, PartialEq)]
pub struct SignatureGroup<'a> {
    /// The most frequent comes first.
    pub signatures: Vec<&'a str>,
    /// The indices of the runs that have any of them.
    pub runs: BTreeSet<usize>,
}

/// Groups the signatures of some runs. One bug causes several kinds of anomaly, so kinds that mostly
/// occur together are merged. What merely follows from another failure of its run does not count.
pub fn group_by_kind<'a>(runs: &[Vec<(FindingKind, &'a str)>]) -> Vec<SignatureGroup<'a>> {
    let mut runs_of = BTreeMap::<&str, BTreeSet<usize>>::new();
    let mut mergeable = BTreeSet::new();
    for (index, all) in runs.iter().enumerate() {
        for &(kind, text) in all {
            if all.iter().any(|(other, _)| follows_from(kind, *other)) {
                continue;
            }
            runs_of.entry(text).or_default().insert(index);
            if kind.category() == FindingCategory::Data {
                mergeable.insert(text);
            }
        }
    }
    let mut by_frequency = Vec::from_iter(runs_of);
    by_frequency.sort_by_key(|(_, runs)| Reverse(runs.len()));
    let mut groups: Vec<SignatureGroup<'a>> = Vec::new();
    for (signature, runs) in by_frequency {
        let belongs = |group: &&mut SignatureGroup<'_>| {
            mergeable.contains(signature)
                && mergeable.contains(group.signatures[0])
                && 2 * runs.intersection(&group.runs).count() >= runs.len()
        };
        match groups.iter_mut().find(belongs) {
            Some(group) => {
                group.signatures.push(signature);
                group.runs.extend(runs);
            }
            None => groups.push(SignatureGroup { signatures: vec![signature], runs }),
        }
    }
    groups
}

fn follows_from(effect: FindingKind, cause: FindingKind) -> bool {
    match effect.category() {
        FindingCategory::Summary => cause.category() != FindingCategory::Summary,
        _ => effect == FindingKind::NoRecovery && cause.category() == FindingCategory::Crash,
    }
}

/// The function, or the module and offset, of a line of a stack like `#0 replay_log at store.c:9`.
pub fn frame(line: &str) -> Option<&str> {
    let (number, rest) = line.strip_prefix('#')?.split_once(' ')?;
    number.parse::<u32>().ok().and(rest.split(" at ").next())
}

fn shortened(text: &str) -> String {
    text.chars().take(MAX_CHARACTERS).map(base::escape::printable).collect()
}

/// Replaces each number by `N`, also hexadecimal ones and ids. Names such as `G1c` stay.
pub fn without_numbers(text: &str) -> String {
    let replace = |piece: &str| {
        let word = piece.trim_end_matches(|c: char| !c.is_alphanumeric());
        let is_digit = |c: char| c.is_ascii_digit();
        let is_id = word.contains(is_digit) && word.len() >= 4 && word.chars().all(|c| c.is_ascii_hexdigit());
        let is_node = word.strip_prefix(['n', 'p']).is_some_and(|rest| !rest.is_empty() && rest.chars().all(is_digit));
        if word.starts_with(is_digit) || is_id || is_node { format!("N{}", &piece[word.len()..]) } else { piece.into() }
    };
    text.split_inclusive(|c: char| !c.is_alphanumeric()).map(replace).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The signatures of a stored run that has only text.
    fn failed(anomalies: &[&str], problems: &[(&str, &str)]) -> Vec<String> {
        let anomalies = Vec::from_iter(anomalies.iter().map(|title| json!({ "title": title })));
        let problem =
            |(title, line): &(&str, &str)| json!({ "title": title, "severity": "critical", "evidence": [line] });
        let problems = Vec::from_iter(problems.iter().map(problem));
        let stored = json!({ "exit_code": 1, "anomalies": anomalies, "problems": problems });
        signatures(&RunResults::from_json(&stored.to_string()).unwrap())
    }

    #[test]
    fn keys_nodes_and_counts_are_left_out() {
        assert_eq!(failed(&["stale read, key 0", "stale read, key x", "G1c"], &[]), ["G1c", "stale read"]);
        assert_eq!(failed(&["a read missed 12 writes, key 3"], &[]), ["a read missed N writes"]);
        assert_eq!(failed(&[], &[("1 acknowledged write is lost", "")]), ["acknowledged writes are lost"]);
        let exit = failed(&[], &[("n2 ended by itself with exit code 70", "")]);
        assert_eq!(exit, ["a node ended by itself with exit code 70"]);
        let panic = failed(&[], &[("a has a panic in its log", "r/nodes/a/log:7: panic: index 12 of n3 at 0xc0f3")]);
        assert_eq!(panic, ["a node has a panic in its log: panic: index N of N at N"]);
    }

    #[test]
    fn an_example_has_the_numbers_that_its_signature_lacks() {
        let failed = |message| Finding::new(FindingKind::FailedTest).with("command", "api").with("message", message);
        let signature = failed("status 500 from 10.0.0.1").signature();
        let findings = [failed("no route"), failed("status 503 from 10.0.0.2")];
        assert_eq!(signature.example(&findings), "the test `api` failed: status 503 from 10.0.0.2");
    }

    #[test]
    fn one_bug_is_one_group_and_different_bugs_stay_apart() {
        let grouped = |runs: &[&'static str]| {
            let runs = Vec::from_iter(runs.iter().map(|run| with_kinds(run.split(", "), &[])));
            Vec::from_iter(
                group_by_kind(&runs).iter().map(|it| format!("{} in {}", it.signatures.join(" + "), it.runs.len())),
            )
        };
        let lossy = ["stale read, lost update, objective missed: p99", "stale read", "lost update, stale read", "G1c"];
        assert_eq!(grouped(&lossy), ["stale read + lost update in 3", "G1c in 1"]);
        let crashes = ["a node has x, did not recover", "a node has x, a node has y", "did not recover"];
        assert_eq!(grouped(&crashes), ["a node has x in 2", "a node has y in 1", "did not recover in 1"]);
    }
}
