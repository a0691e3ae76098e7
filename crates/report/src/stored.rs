//! Reads the findings and objectives of a stored `results.json`.
//!
//! The file has three lists. `findings` is the data, and `problems` and `anomalies` repeat it as text.
//! Only `anomalies` has the pictures. Earlier versions stored just the text, so their findings are
//! recovered from titles. No other code takes a title apart.

use history::verdicts::{AnomalyLocation, AnomalyType, Class};
use serde::{Deserialize, Deserializer};

use crate::{Anomaly, EvidenceLine, Finding, FindingKind, Objective, Problem, Severity, checks};

/// The titles of earlier versions, each with its kind and check. Those that begin with a field are last.
const TITLES: &[(&str, FindingKind, &str)] = &[
    ("assertion failed: {message}", FindingKind::FailedAssertion, checks::ASSERTIONS),
    ("a log matches `{pattern}`", FindingKind::LogMatch, checks::LOG_PATTERNS),
    ("`check.command` rejects the data", FindingKind::DataRejected, checks::DATA),
    ("the test `{command}` failed", FindingKind::FailedTest, checks::TESTS),
    ("the test `{test}` does not pass again after the faults", FindingKind::NoRecovery, checks::TESTS),
    ("did not recover", FindingKind::NoRecovery, checks::RECOVERY),
    ("replicas differ", FindingKind::ReplicasDiffer, checks::REPLICAS),
    ("no recovery from fault {id}: {fault} of {nodes}", FindingKind::SlowRecovery, ""),
    ("{node} ended by itself with {exit}, when the disk was full", FindingKind::DiskFull, checks::NODES),
    ("{node} ended by itself with {exit}", FindingKind::NodeExit, checks::NODES),
    ("{node} ended by itself: {reason}", FindingKind::NodeExit, checks::NODES),
    ("{node} has a process that crashed with {cause}", FindingKind::ProcessCrash, checks::NODES),
    ("{node} has a panic in its log", FindingKind::Panic, checks::NODES),
    ("{node} has an exception in its log", FindingKind::Exception, checks::NODES),
    ("{node} has a livelock", FindingKind::Livelock, checks::NODES),
    ("{node} has not come up after a fault during its start", FindingKind::FailedRestart, checks::NODES),
    ("{node} does not serve reads at the end", FindingKind::NodeServesNoReads, checks::FINAL_READS),
    ("{count} acknowledged write is lost", FindingKind::LostWrites, ""),
    ("{count} acknowledged writes are lost", FindingKind::LostWrites, ""),
];

#[derive(Default, Deserialize)]
#[serde(default)]
struct StoredFindings {
    findings: Vec<Finding>,
    problems: Vec<Problem>,
    anomalies: Vec<Anomaly>,
}

/// Reads the three lists of a file as one.
pub(crate) fn findings<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Finding>, D::Error> {
    let stored = StoredFindings::deserialize(deserializer)?;
    Ok(if stored.has_all_as_data() { stored.with_counterexamples() } else { stored.recover_from_text() })
}

/// Reads the objectives of a file, in which only the reason says that a measurement was not trusted.
pub(crate) fn objectives<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Objective>, D::Error> {
    let mut objectives = Vec::<Objective>::deserialize(deserializer)?;
    for objective in &mut objectives {
        objective.is_untrusted = objective.reason.starts_with("untrusted");
    }
    Ok(objectives)
}

impl StoredFindings {
    fn has_all_as_data(&self) -> bool {
        let reported = self.findings.iter().filter(|finding| finding.is_problem()).count();
        reported >= self.problems.len().max(self.anomalies.len())
    }

    /// The counterexamples are stored in the order of their findings.
    fn with_counterexamples(mut self) -> Vec<Finding> {
        let of_checkers = self.findings.iter_mut().filter(|finding| matches!(finding.kind, FindingKind::Anomaly(_)));
        for (finding, anomaly) in of_checkers.zip(self.anomalies) {
            finding.counterexample = Some(Box::new(anomaly));
        }
        self.findings
    }

    /// The findings of the problems, then those of further anomalies, then the other stored ones.
    fn recover_from_text(mut self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for problem in &self.problems {
            findings.push(match take_anomaly(&mut self.anomalies, problem) {
                Some(anomaly) => {
                    let further = problem.evidence.strip_prefix(&anomaly.story[..]).unwrap_or(&problem.evidence);
                    of_stored_anomaly(anomaly).with_evidence(further.iter().map(|line| evidence_line(line)))
                }
                None => Finding::from_problem(problem),
            });
        }
        findings.extend(self.anomalies.into_iter().map(of_stored_anomaly));
        findings.extend(self.findings.into_iter().filter(|finding| !finding.is_problem()));
        findings
    }
}

/// Removes the counterexample of a problem. Of several with its title, the one that it quotes wins.
fn take_anomaly(anomalies: &mut Vec<Anomaly>, problem: &Problem) -> Option<Anomaly> {
    let has_title = |anomaly: &Anomaly| anomaly.title == problem.title;
    let quoted = anomalies.iter().position(|anomaly| has_title(anomaly) && anomaly.story == problem.evidence);
    let index = quoted.or_else(|| anomalies.iter().position(has_title))?;
    Some(anomalies.remove(index))
}

impl Problem {
    /// Whether a line of evidence quotes what a program wrote: `n1 | TEXT` or `nodes/n1/log:7: TEXT`.
    pub fn quotes_log(line: &str) -> bool {
        let has_place = line.split_once(": ").is_some_and(|(place, _)| place.contains("nodes/"));
        has_place || line.splitn(4, ' ').take(3).any(|word| word == "|")
    }
}

/// Until 0.6.0, a note was only its text, and never changed a verdict.
#[derive(serde::Deserialize)]
#[serde(untagged)]
pub(crate) enum StoredNote {
    Text(String),
    WithKind {
        kind: crate::NoteKind,
        text: String,
        #[serde(default)]
        subject: String,
    },
}

impl From<StoredNote> for crate::Note {
    fn from(stored: StoredNote) -> crate::Note {
        match stored {
            StoredNote::Text(text) => crate::NoteKind::Event.note(text),
            StoredNote::WithKind { kind, text, subject } => kind.note(text).about(subject),
        }
    }
}

impl Finding {
    /// The finding of a problem that was stored without one.
    pub fn from_problem(problem: &Problem) -> Finding {
        let mut finding =
            from_title(&problem.title).with_evidence(problem.evidence.iter().map(|line| evidence_line(line)));
        finding.at = finding.evidence.first().filter(|line| !line.is_quote()).and_then(|line| first_time(&line.text));
        // Only critical problems were failures.
        finding.severity = match problem.severity {
            Severity::Major if finding.is_failure() => Severity::Minor,
            severity => severity,
        };
        finding.with_crash_site()
    }
}

impl FindingKind {
    /// The kind of the anomaly that reports call so: `stale read`, `G2-item`. Case does not matter.
    pub fn from_anomaly_title(title: &str) -> Option<FindingKind> {
        anomaly_type(title).map(FindingKind::Anomaly)
    }
}

fn anomaly_type(title: &str) -> Option<AnomalyType> {
    let class = title.trim_end_matches("-process").trim_end_matches("-realtime");
    if Class::ALL.iter().any(|known| known.name().eq_ignore_ascii_case(class)) {
        return Some(AnomalyType::IsolationAnomaly);
    }
    AnomalyType::ALL.iter().copied().find(|known| known.title().eq_ignore_ascii_case(title))
}

/// The title is `NAME, LOCATION`. The name is the checker's own, and has no comma.
fn of_stored_anomaly(anomaly: Anomaly) -> Finding {
    let title = anomaly.title.clone();
    let (name, place) = title.split_once(", ").unwrap_or((&title, ""));
    // The other names say how stale a read was.
    let kind = anomaly_type(name).unwrap_or(AnomalyType::StaleRead);
    // That location names a producer after the key.
    let location = if kind == AnomalyType::Reordered { AnomalyLocation::Other(place.into()) } else { location(place) };
    Finding::from_anomaly(kind, name, &location).with_counterexample(anomaly)
}

fn location(text: &str) -> AnomalyLocation {
    let value = |pattern| Some(capture(pattern, text)?.pop()?.1.to_string()).filter(|value| !value.is_empty());
    value("key {key}")
        .map(AnomalyLocation::Key)
        .or_else(|| value("item {item}").map(AnomalyLocation::Item))
        .or_else(|| value("account {account}").map(AnomalyLocation::Account))
        .or_else(|| value("step `{step}`").map(AnomalyLocation::Step))
        .unwrap_or_else(|| AnomalyLocation::Other(text.into()))
}

pub(crate) fn from_title(title: &str) -> Finding {
    for (pattern, kind, check) in TITLES {
        if let Some(fields) = capture(pattern, title) {
            let finding = Finding { check: check.to_string(), ..Finding::new(*kind) };
            return fields.into_iter().fold(finding, |finding, (name, value)| finding.with(name, value));
        }
    }
    Finding::new(FindingKind::Other).with("title", title)
}

/// The value of each `{field}` of a pattern, if the whole text matches it.
fn capture<'t>(pattern: &'static str, text: &'t str) -> Option<Vec<(&'static str, &'t str)>> {
    let mut pieces = pattern.split('{').peekable();
    let mut rest = text.strip_prefix(pieces.next()?)?;
    let mut fields = Vec::new();
    while let Some(piece) = pieces.next() {
        let (name, literal) = piece.split_once('}')?;
        let is_last = pieces.peek().is_none();
        let (value, after) = if is_last { (rest.strip_suffix(literal)?, "") } else { rest.split_once(literal)? };
        fields.push((name, value));
        rest = after;
    }
    rest.is_empty().then_some(fields)
}

/// The first time in a sentence, like `3.25 s`.
fn first_time(sentence: &str) -> Option<f64> {
    let words = Vec::from_iter(sentence.split([' ', ',', ';', ':']));
    words.windows(2).filter(|pair| pair[1].trim_end_matches('.') == "s").find_map(|pair| pair[0].parse().ok())
}

fn evidence_line(line: &str) -> EvidenceLine {
    if !Problem::quotes_log(line) {
        return EvidenceLine::stack(line);
    }
    if let Some((location, text)) = line.split_once(": ").filter(|(location, _)| !location.contains('|'))
        && let Some((_, path)) = location.rsplit_once("nodes/")
    {
        let node = path.split('/').next().unwrap_or_default();
        return EvidenceLine { location: location.into(), ..EvidenceLine::log(node, text) };
    }
    let (writer, text) = line.split_once("| ").unwrap_or(("", line));
    match writer.split_once(' ') {
        Some((node, program)) => EvidenceLine { program: program.trim_end().into(), ..EvidenceLine::log(node, text) },
        None => EvidenceLine::output(text),
    }
}
