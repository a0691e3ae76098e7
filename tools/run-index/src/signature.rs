//! Reduces the failures of a run to signatures: descriptions without the keys, nodes, counts and
//! times that differ between two occurrences of one bug.

use std::collections::BTreeSet;

use report::{ObjectiveStatus, Problem, RunResults, Severity, Verdict, checks};

const LOST_WRITES: &str = "acknowledged writes are lost";
/// The checks whose failures are described by problems of their own.
const EXPLAINED_BY_PROBLEMS: [&str; 5] =
    ["nodes stay up", checks::REPLICAS, checks::ASSERTIONS, checks::LOG_PATTERNS, checks::DATA];
const MAX_CHARACTERS: usize = 160;

/// The signatures of a run that failed, sorted; none for other runs.
pub fn signatures(results: &RunResults) -> Vec<String> {
    if results.exit_code != 1 {
        return Vec::new();
    }
    let anomalies = results.anomalies.iter().map(|anomaly| anomaly.title.as_str());
    // An anomaly's title is `<kind>, <location>`.
    let mut found: BTreeSet<String> =
        anomalies.clone().map(|title| without_numbers(title.split(", ").next().unwrap_or(title))).collect();
    let is_other = |problem: &&Problem| anomalies.clone().all(|title| title != problem.title);
    let critical = results.problems.iter().filter(|problem| problem.severity == Severity::Critical);
    found.extend(critical.filter(is_other).map(problem_signature));
    let is_explained = !found.is_empty();
    for check in results.checks.iter().filter(|check| check.verdict == Verdict::Invalid) {
        if !is_explained || (check.operations == 0 && !EXPLAINED_BY_PROBLEMS.contains(&check.model.as_str())) {
            found.insert(format!("`{}` does not hold", check.model));
        }
    }
    for objective in results.objectives.iter().filter(|objective| objective.standing == ObjectiveStatus::Missed) {
        let is_repeat = results.checks.iter().any(|check| check.model == objective.name)
            || (objective.name.contains("lost") && found.contains(LOST_WRITES));
        if !is_repeat {
            found.insert(format!("objective missed: {}", objective.name));
        }
    }
    if found.is_empty() {
        found.insert(without_numbers(results.reasons.first().map_or("failed", String::as_str)));
    }
    found.iter().map(|text| text.chars().take(MAX_CHARACTERS).map(base::escape::printable).collect()).collect()
}

/// The signature of a case of a suite that failed although its run did not, from its message.
pub fn message_signature(message: &str) -> String {
    without_numbers(message.lines().next().unwrap_or("failed")).chars().take(MAX_CHARACTERS).collect()
}

fn problem_signature(problem: &Problem) -> String {
    if [Problem::FAILED_ASSERTION, Problem::LOG_MATCH].iter().any(|start| problem.title.starts_with(start)) {
        return problem.title.clone();
    }
    if problem.title.contains("acknowledged write") {
        return LOST_WRITES.into();
    }
    // The other problems begin with the name of a node. An exit code or a signal is kept.
    let what = problem.title.split_once(' ').map_or("", |(_, what)| what);
    // Evidence from a log is `<file>:<line>: <text>`, and tells one panic from another.
    let logged = problem.evidence.iter().find_map(|line| {
        let (location, text) = line.split_once(": ")?;
        (location.contains("nodes/") && location.ends_with(|c: char| c.is_ascii_digit())).then_some(text)
    });
    match logged {
        Some(text) => format!("a node {what}: {}", without_numbers(text)),
        None if problem.is_node_exit() || what.starts_with("has ") => format!("a node {what}"),
        None => without_numbers(&problem.title),
    }
}

/// Replaces each number by `N`, also hexadecimal ones and ids. Names such as `G1c` stay.
fn without_numbers(text: &str) -> String {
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
    use report::Anomaly;

    use super::*;

    fn failed(anomalies: &[&str], problems: &[(&str, &str)]) -> Vec<String> {
        let mut results = RunResults::new("p", 1);
        results.exit_code = 1;
        results.anomalies =
            anomalies.iter().map(|it| Anomaly { title: it.to_string(), ..Anomaly::default() }).collect();
        let problem = |(title, line): &(&str, &str)| Problem {
            title: title.to_string(),
            severity: Severity::Critical,
            evidence: vec![line.to_string()],
            ..Problem::default()
        };
        results.problems = problems.iter().map(problem).collect();
        signatures(&results)
    }

    #[test]
    fn keys_nodes_and_counts_are_left_out() {
        assert_eq!(failed(&["stale read, key 0", "stale read, key x", "G1c"], &[]), ["G1c", "stale read"]);
        assert_eq!(failed(&["a read missed 12 writes, key 3"], &[]), ["a read missed N writes"]);
        assert_eq!(failed(&[], &[("1 acknowledged write is lost", "")]), [LOST_WRITES]);
        let exit = failed(&[], &[("n2 ended by itself with exit code 70", "")]);
        assert_eq!(exit, ["a node ended by itself with exit code 70"]);
        let panic = failed(&[], &[("a has a panic in its log", "r/nodes/a/log:7: panic: index 12 of n3 at 0xc0f3")]);
        assert_eq!(panic, ["a node has a panic in its log: panic: index N of N at N"]);
    }
}
