//! Recovers findings from sentences: those that earlier versions have stored, and those in released
//! types that cannot get further fields.

use check_types::{AnomalyType, Class};

use crate::{Anomaly, EvidenceLine, Finding, FindingKind, Problem, RunResults, Severity, checks};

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

/// How the checkers say where an anomaly is.
const LOCATIONS: [&str; 4] = ["key {key}", "item {item}", "account {account}", "step `{step}`"];

impl Problem {
    /// The phrase in a problem's title for a node that exited without a fault.
    pub const NODE_EXIT: &str = "ended by itself";
    /// The title of the problem of a system that does not work at the end.
    pub const NO_RECOVERY: &str = "did not recover";
    /// Follows the name of a node that was busy for long while no operation succeeded.
    pub const LIVELOCK: &str = "has a livelock";

    /// How the title of a failed assertion begins. Its message follows.
    pub const FAILED_ASSERTION: &str = "assertion failed: ";
    /// How the title of a forbidden log line begins. The pattern follows.
    pub const LOG_MATCH: &str = "a log matches ";

    /// Whether a line of evidence quotes what a program wrote: `n1 | TEXT` or `nodes/n1/log:7: TEXT`.
    pub fn quotes_log(line: &str) -> bool {
        let has_place = line.split_once(": ").is_some_and(|(place, _)| place.contains("nodes/"));
        has_place || line.splitn(4, ' ').take(3).any(|word| word == "|")
    }

    /// Whether a node has ended without a fault. The evidence is then the end of its log.
    pub fn is_node_exit(&self) -> bool {
        self.title.contains(Problem::NODE_EXIT)
    }
}

impl RunResults {
    /// The findings of `problems` and then of further `anomalies`; `None` if `findings` has them.
    pub(crate) fn findings_from_text(&self) -> Option<Vec<Finding>> {
        let reported = self.findings.iter().filter(|finding| finding.is_problem()).count();
        if reported >= self.problems.len().max(self.anomalies.len()) {
            return None;
        }
        let of_problem = |problem: &Problem| {
            self.anomaly_of(problem).map_or_else(|| Finding::from_problem(problem), of_stored_anomaly)
        };
        let further = self.anomalies_without_problem().map(of_stored_anomaly);
        Some(self.problems.iter().map(of_problem).chain(further).collect())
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

    /// The finding of a checker's anomaly. Only the title says where it is: `NAME, LOCATION`. The name
    /// is the checker's own, and has no comma.
    pub fn from_anomaly(kind: AnomalyType, anomaly: &Anomaly) -> Finding {
        let (name, location) = anomaly.title.split_once(", ").unwrap_or((&anomaly.title, ""));
        let mut finding = Finding::new(FindingKind::Anomaly(kind)).with_evidence(anomaly.story.clone());
        finding.check.clone_from(&anomaly.model);
        if name != kind.title() {
            finding = finding.with("anomaly", name);
        }
        match LOCATIONS.iter().find_map(|pattern| capture(pattern, location)?.pop()) {
            // That location names a producer after the key.
            Some((field, value)) if kind != AnomalyType::Reordered && !value.is_empty() => finding.with(field, value),
            _ => finding.with("location", location),
        }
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

fn of_stored_anomaly(anomaly: &Anomaly) -> Finding {
    let name = anomaly.title.split(", ").next().unwrap_or_default();
    // The other titles say how stale a read was.
    Finding::from_anomaly(anomaly_type(name).unwrap_or(AnomalyType::StaleRead), anomaly)
}

pub(super) fn from_title(title: &str) -> Finding {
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
