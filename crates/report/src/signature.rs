//! Reduces the failures of a run to signatures: descriptions without the keys, nodes, counts and
//! times that differ between two occurrences of one bug.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::{ObjectiveStatus, Problem, RunResults, Severity, Verdict, checks};

const LOST_WRITES: &str = "acknowledged writes are lost";
/// The checks whose failures are described by problems of their own.
const EXPLAINED_BY_PROBLEMS: [&str; 5] =
    ["nodes stay up", checks::REPLICAS, checks::ASSERTIONS, checks::LOG_PATTERNS, checks::DATA];
const MAX_CHARACTERS: usize = 240;
/// A crash is known by this many frames, below those of the C library.
const TOP_FRAMES: usize = 2;
const RUNTIME_FRAMES: [&str; 10] =
    ["libc.", "_", "abort", "raise", "gsignal", "pthread_kill", "std::", "core::", "runtime.", "ld-"];

/// The signatures of a run that failed, sorted; none for other runs.
pub fn signatures(results: &RunResults) -> Vec<String> {
    if results.exit_code != 1 {
        return Vec::new();
    }
    let mut found: BTreeSet<String> = results.anomalies.iter().map(|anomaly| of_anomaly(&anomaly.title)).collect();
    let critical = results.problems.iter().filter(|problem| problem.severity == Severity::Critical);
    found.extend(critical.map(|problem| of_problem(results, problem)));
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
    found.iter().map(|text| shortened(text)).collect()
}

/// The signature of a case of a suite that failed although its run did not, from its message.
pub fn message_signature(message: &str) -> String {
    without_numbers(message.lines().next().unwrap_or("failed")).chars().take(MAX_CHARACTERS).collect()
}

/// Whether a signature names one place in a program, so that all its occurrences are one bug.
pub fn is_specific(signature: &str) -> bool {
    signature.starts_with(Problem::FAILED_ASSERTION) || signature.starts_with("a node ") && signature.contains(": ")
}

/// Signatures that are one bug.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct SignatureGroup<'a> {
    /// The most frequent comes first.
    pub signatures: Vec<&'a str>,
    /// The indices of the runs that have any of them.
    pub runs: BTreeSet<usize>,
}

/// Groups the signatures of some runs. One bug causes several kinds of anomaly, so kinds that mostly
/// occur together are merged. What merely follows from another failure of its run does not count.
pub fn group<'a>(runs: &[Vec<&'a str>]) -> Vec<SignatureGroup<'a>> {
    let is_crash = |it: &str| it.starts_with("a node ");
    let is_summary = |it: &str| it.starts_with("objective missed") || it.ends_with("does not hold");
    let is_own_bug = |it: &str| {
        let starts = [Problem::FAILED_ASSERTION, Problem::LOG_MATCH, "the test ", Problem::NO_RECOVERY];
        is_crash(it) || is_summary(it) || starts.iter().any(|start| it.starts_with(start))
    };
    let mut runs_of = BTreeMap::<&str, BTreeSet<usize>>::new();
    for (index, all) in runs.iter().enumerate() {
        let follows = |it: &str| {
            all.iter()
                .any(|other| is_summary(it) && !is_summary(other) || it == Problem::NO_RECOVERY && is_crash(other))
        };
        all.iter().filter(|it| !follows(it)).for_each(|it| _ = runs_of.entry(it).or_default().insert(index));
    }
    let mut by_frequency = Vec::from_iter(runs_of);
    by_frequency.sort_by_key(|(_, runs)| Reverse(runs.len()));
    let mut groups: Vec<SignatureGroup<'a>> = Vec::new();
    for (signature, runs) in by_frequency {
        let belongs = |group: &&mut SignatureGroup<'_>| {
            !is_own_bug(group.signatures[0]) && 2 * runs.intersection(&group.runs).count() >= runs.len()
        };
        match groups.iter_mut().find(belongs).filter(|_| !is_own_bug(signature)) {
            Some(group) => {
                group.signatures.push(signature);
                group.runs.extend(runs);
            }
            None => groups.push(SignatureGroup { signatures: vec![signature], runs }),
        }
    }
    groups
}

/// The function, or the module and offset, of a line of a stack like `#0 replay_log at store.c:9`.
pub fn frame(line: &str) -> Option<&str> {
    let (number, rest) = line.strip_prefix('#')?.split_once(' ')?;
    number.parse::<u32>().ok().and(rest.split(" at ").next())
}

pub(crate) fn of_problem(results: &RunResults, problem: &Problem) -> String {
    let is_source = |finding: &&crate::Finding| {
        let Problem { title, evidence, .. } = finding.to_problem();
        title == problem.title && evidence == problem.evidence
    };
    if let Some(finding) = results.findings.iter().find(is_source) {
        return shortened(&finding.signature_text());
    }
    let is_anomaly = results.anomalies.iter().any(|anomaly| anomaly.title == problem.title);
    shortened(&if is_anomaly { of_anomaly(&problem.title) } else { problem_signature(problem) })
}

/// The title is `<kind>, <location>`.
fn of_anomaly(title: &str) -> String {
    without_numbers(title.split(", ").next().unwrap_or(title))
}

fn shortened(text: &str) -> String {
    text.chars().take(MAX_CHARACTERS).map(base::escape::printable).collect()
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
    // A livelock is stopped at any place.
    let frames = problem.evidence.iter().filter_map(|line| frame(line)).filter(|_| what != Problem::LIVELOCK);
    let frames = frames.skip_while(|name| RUNTIME_FRAMES.iter().any(|start| name.starts_with(start)));
    let frames = Vec::from_iter(frames.take(TOP_FRAMES)).join(", called by ");
    let is_of_node = problem.is_node_exit() || what.starts_with("has ");
    // Of a crash, the log has only what the shell says.
    match logged
        .filter(|text| frames.is_empty() || !text.contains("Segmentation fault") && !text.contains("core dumped"))
    {
        None if is_of_node && !frames.is_empty() => format!("a node has crashed: in {frames}"),
        Some(text) => format!("a node {what}: {}", without_numbers(text)),
        None if is_of_node => format!("a node {what}"),
        None => without_numbers(&problem.title),
    }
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
    use super::*;
    use crate::Anomaly;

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

    #[test]
    fn one_bug_is_one_group_and_different_bugs_stay_apart() {
        let grouped = |runs: &[&'static str]| {
            let runs = Vec::from_iter(runs.iter().map(|run| run.split(", ").collect()));
            Vec::from_iter(group(&runs).iter().map(|it| format!("{} in {}", it.signatures.join(" + "), it.runs.len())))
        };
        let lossy = ["stale read, lost update, objective missed: p99", "stale read", "lost update, stale read", "G1c"];
        assert_eq!(grouped(&lossy), ["stale read + lost update in 3", "G1c in 1"]);
        let crashes = ["a node has x, did not recover", "a node has x, a node has y", "did not recover"];
        assert_eq!(grouped(&crashes), ["a node has x in 2", "a node has y in 1", "did not recover in 1"]);
    }
}
