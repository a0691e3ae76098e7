//! Reduces the findings of a failed run to the symptoms by which a search groups it, and to a few
//! lines of evidence.

use std::collections::BTreeSet;

use report::checks::TASKS;
use report::signature::Signature;
use report::{
    AnomalyType, EvidenceKind, EvidenceLine, Finding, FindingCategory, FindingKind, RunResults, SequenceRow,
    SequenceRowKind,
};
use sut::stack_trace::StackTrace;

const MAX_LINES: usize = 3;
const MAX_OUTPUT_LINES: usize = 8;
const MAX_CHARACTERS: usize = 240;
/// Words by which programs mark an error in their logs.
const ERROR_WORDS: [&str; 3] = ["error", "exception", "fatal"];

/// They may be why a system does not recover.
pub(crate) const OF_REPLICAS: [FindingKind; 3] =
    [FindingKind::ReplicasDiffer, FindingKind::LogsDiverge, FindingKind::ReplicaLags];

/// The findings that count against the system.
pub(crate) fn failures(results: &RunResults) -> Vec<Finding> {
    results.all_findings().into_iter().filter(Finding::is_failure).collect()
}

/// The symptoms of a failed run.
pub(crate) fn signatures(results: &RunResults) -> Vec<Signature> {
    let failures = failures(results);
    let has_dead_node = failures.iter().any(|it| matches!(it.kind, FindingKind::NodeExit | FindingKind::Livelock));
    let do_replicas_differ = failures.iter().any(|it| OF_REPLICAS.contains(&it.kind));
    let is_own_symptom = |finding: &&Finding| match finding.kind {
        FindingKind::NoRecovery => !has_dead_node && !do_replicas_differ,
        FindingKind::LostWrites => false,
        FindingKind::Anomaly(_) => finding.kind.category() != FindingCategory::Data,
        kind => kind.category() != FindingCategory::Summary,
    };
    let own = failures.iter().filter(is_own_symptom).map(Finding::signature);
    let all = BTreeSet::from_iter(own.chain(history_symptom(&failures)));
    if all.is_empty() { results.signatures() } else { Vec::from_iter(all) }
}

/// When a fault has met the requests to blame, or else when the first failure has shown.
pub(crate) fn suspect_time(failures: &[Finding]) -> Option<f64> {
    let diagram = failures.iter().find_map(|finding| finding.summary.as_ref()?.diagram.as_ref());
    let rows = diagram.map(|diagram| diagram.rows.as_slice()).unwrap_or_default();
    let is_fault = |row: &&SequenceRow| row.kind == SequenceRowKind::Fault;
    let at_call = rows.iter().find(|row| !row.fault.is_empty());
    // A write is mostly lost by the first fault after it.
    let after_first_request = rows.iter().skip_while(is_fault).find(is_fault);
    match at_call.or(after_first_request).or(rows.last()) {
        Some(row) => Some(row.at),
        None => failures.iter().filter_map(|finding| finding.at).reduce(f64::min),
    }
}

/// The texts by which symptoms are stored and compared.
pub(crate) fn texts(signatures: &[Signature]) -> BTreeSet<String> {
    signatures.iter().map(|signature| signature.text.clone()).collect()
}

/// One bug causes many kinds of anomaly, so together they are one symptom.
fn history_symptom(failures: &[Finding]) -> Option<Signature> {
    // Lost tasks are a symptom of their own, and also the lost elements of their set.
    if failures.iter().any(|it| it.kind == FindingKind::LostTasks) {
        return None;
    }
    let mut anomalies = failures.iter().filter(|it| matches!(it.kind, FindingKind::Anomaly(_))).peekable();
    let are_own_symptoms =
        anomalies.peek().is_some() && anomalies.all(|it| it.kind.category() != FindingCategory::Data);
    match failures.iter().find(|it| it.kind == FindingKind::ModelViolated) {
        Some(violated) if !are_own_symptoms => {
            let mut signature = violated.signature();
            signature.text = match violated.field("model")? {
                "jepsen" => "the history breaks the rules of its workload".into(),
                model => format!("the history breaks `{model}`"),
            };
            Some(signature)
        }
        _ => {
            failures.iter().any(Finding::misses_lost_writes).then(|| Finding::new(FindingKind::LostWrites).signature())
        }
    }
}

/// A symptom for people. That of a history is the same for all anomalies, so what happened comes first.
pub(crate) fn headline(symptom: &Signature, failures: &[Finding]) -> String {
    match what_clients_saw(failures) {
        Some(seen) if symptom.kind == FindingKind::ModelViolated => format!("{seen}, so {}", symptom.text),
        _ => symptom.example(failures),
    }
}

fn what_clients_saw(failures: &[Finding]) -> Option<String> {
    let first = failures.iter().find(|it| matches!(it.kind, FindingKind::LostWrites | FindingKind::Anomaly(_)))?;
    Some(match first.kind {
        FindingKind::LostWrites => first.signature().text,
        FindingKind::Anomaly(AnomalyType::IsolationAnomaly) => {
            format!("transactions interfere with each other ({})", first.signature().text)
        }
        FindingKind::Anomaly(AnomalyType::WrongAnswer) => format!("{} got a wrong answer", first.field("location")?),
        kind => {
            let (initial, rest) = kind.about().trim_end_matches('.').split_at_checked(1)?;
            initial.to_lowercase() + rest
        }
    })
}

/// The evidence of a broken node, or else the reason for the verdict. A system that did not recover
/// also shows the first new error in its logs.
pub(crate) fn evidence(results: &RunResults) -> Vec<String> {
    let failures = failures(results);
    let is_crash = |finding: &&Finding| finding.kind.category() == FindingCategory::Crash;
    let examples = failures.iter().filter(|it| it.check == TASKS).filter_map(|it| it.evidence.first());
    let of_tasks = Vec::from_iter(examples.map(EvidenceLine::to_string));
    let mut lines = match failures.iter().find(is_crash) {
        Some(crash) => Vec::from_iter(crash_evidence(crash).iter().map(EvidenceLine::to_string)),
        None if of_tasks.is_empty() => Vec::from_iter(results.reasons.first().cloned()),
        None => of_tasks,
    };
    if let Some(test) =
        failures.first().filter(|it| matches!(it.kind, FindingKind::FailedTest | FindingKind::DataRejected))
    {
        let output = Vec::from_iter(test.evidence.iter().filter(|line| line.kind == EvidenceKind::Output));
        lines.extend(output[output.len().saturating_sub(MAX_OUTPUT_LINES)..].iter().map(ToString::to_string));
    }
    lines.extend(own_explanation(&failures).iter().map(EvidenceLine::to_string));
    let is_error = |line: &&EvidenceLine| {
        line.kind == EvidenceKind::Log && ERROR_WORDS.iter().any(|word| line.text.to_lowercase().contains(word))
    };
    if let Some(first) = failures.first().filter(|first| !is_crash(first)) {
        lines.extend(first.evidence.iter().find(is_error).map(EvidenceLine::to_string));
    }
    let anomalies = failures.iter().filter(|finding| matches!(finding.kind, FindingKind::Anomaly(_)));
    let mentions = anomalies.flat_map(|anomaly| &anomaly.evidence).filter(|line| line.kind == EvidenceKind::Log);
    lines.extend(mentions.map(EvidenceLine::to_string));
    lines.dedup();
    lines.iter().map(|line| line.chars().take(MAX_CHARACTERS).collect()).collect()
}

/// The counterexample of a user's own model or rule, which is short and in the user's words.
fn own_explanation(failures: &[Finding]) -> &[EvidenceLine] {
    let kinds = [AnomalyType::WrongAnswer, AnomalyType::BrokenRule].map(FindingKind::Anomaly);
    failures.first().filter(|first| kinds.contains(&first.kind)).map_or(&[], |first| &first.evidence)
}

/// The busiest thread of a livelock, the top of a stack, or the end of the log, unless that hides an exception.
fn crash_evidence(crash: &Finding) -> Vec<EvidenceLine> {
    let lines = &crash.evidence;
    match lines.get(1) {
        Some(_) if crash.kind == FindingKind::Livelock => lines[1..2].to_vec(),
        Some(line) if line.kind == EvidenceKind::Frame => lines[..lines.len().min(MAX_LINES + 1)].to_vec(),
        _ => {
            let exceptions = exceptions(lines);
            let end = &lines[lines.len().saturating_sub(MAX_LINES)..];
            let is_at_end = |line: &EvidenceLine| end.iter().any(|last| last.text.contains(&line.text));
            if exceptions.iter().step_by(2).all(is_at_end) { end.to_vec() } else { exceptions }
        }
    }
}

/// The message and the innermost frame of the last exception in a log, and of its cause.
fn exceptions(lines: &[EvidenceLine]) -> Vec<EvidenceLine> {
    let is_frame = |line: &EvidenceLine| line.text.starts_with(char::is_whitespace);
    let mut quotes = lines.rsplit(|line| line.kind != EvidenceKind::Log).filter(|quote| !quote.is_empty());
    let Some(end) = quotes.next() else { return Vec::new() };
    // A trace that the end of the log does not show whole is quoted before it.
    let trace = quotes.next().filter(|quote| quote.iter().any(is_frame)).map_or_else(|| last_trace(end), <[_]>::to_vec);
    trace.windows(2).filter(|pair| !is_frame(&pair[0]) && is_frame(&pair[1])).flatten().cloned().collect()
}

fn last_trace(log: &[EvidenceLine]) -> Vec<EvidenceLine> {
    let trace = StackTrace::find_all(&Vec::from_iter(log.iter().map(|line| line.text.clone()))).pop();
    let as_evidence = |text| {
        let mut line = log[0].clone();
        line.text = text;
        line
    };
    trace.iter().flat_map(StackTrace::quote).map(as_evidence).collect()
}
