//! Recovers findings from the sentences that earlier versions have stored. Nothing else reads our
//! own text.

use crate::{EvidenceLine, Finding, FindingKind, Problem};

impl Finding {
    /// The finding of a problem that was stored without one.
    pub fn from_problem(problem: &Problem) -> Finding {
        let finding = from_title(&problem.title).with_evidence(problem.evidence.iter().map(|line| evidence_line(line)));
        Finding { severity: problem.severity, ..finding }
    }
}

fn from_title(title: &str) -> Finding {
    let with_one_field = [
        (FindingKind::FailedAssertion, Problem::FAILED_ASSERTION, "message", ""),
        (FindingKind::LogMatch, "a log matches `", "pattern", "`"),
        (FindingKind::FailedTest, "the test `", "command", "` failed"),
        (FindingKind::NoRecovery, "the test `", "test", "` does not pass again after the faults"),
    ];
    for (kind, before, field, after) in with_one_field {
        if let Some(value) = title.strip_prefix(before).and_then(|rest| rest.strip_suffix(after)) {
            return Finding::new(kind).with(field, value);
        }
    }
    Finding::new(FindingKind::Other).with("title", title)
}

fn evidence_line(line: &str) -> EvidenceLine {
    if !Problem::quotes_log(line) {
        return if crate::signature::frame(line).is_some() { EvidenceLine::frame(line) } else { line.into() };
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
