//! Says which request went wrong, and how.

use base::units::show_duration;
use report::{EvidenceKind, Finding, FindingCategory, FindingKind};

use super::requests::{NamedRequest, RequestAnswer};
use super::wording::{listed, shortened};
use super::{FailureFacts, anomalies};

pub(super) const MAX_DETAILS: usize = 6;
const MAX_LINE_CHARACTERS: usize = 180;
const MAX_NAMED_REQUESTS: usize = 3;

/// Without the first capital and the last full stop.
pub(super) fn describe(facts: &FailureFacts<'_>) -> String {
    if let FindingKind::Anomaly(anomaly) = facts.finding.kind {
        return anomalies::describe(facts, anomaly);
    }
    if facts.finding.kind == FindingKind::LostWrites
        && facts.is_of_logs
        && let Some((count, example)) = facts.loss.zip(facts.finding.evidence.first())
    {
        return format!("{}; in {}", anomalies::lost_records(count), example.text);
    }
    let title = title(facts);
    let Some(first) = facts.requests.first() else {
        return match facts.finding.detail.as_str() {
            "" => title,
            detail => format!("{title}: {}", shortened(&facts.names.rename(detail), MAX_LINE_CHARACTERS)),
        };
    };
    let with_count = |example: Option<String>| match example {
        Some(example) => format!("{example}. In all, {title}"),
        None => format!("{title}: {}", facts.last_exchanges()),
    };
    match facts.finding.kind {
        FindingKind::LostWrites | FindingKind::LostTasks => with_count(anomalies::missed_write(facts)),
        FindingKind::RepeatedTasks => with_count(anomalies::repeated_write(facts)),
        FindingKind::LateTasks => format!("{} was accepted, but not done in time: {title}", first.label()),
        FindingKind::FailedTest => format!("{title}. {}", requests_of_test(facts)),
        FindingKind::NoRecovery => format!("{title}: at {:.1} s, {}", first.sent.seconds(), timed_exchange(first)),
        kind if kind.category() == FindingCategory::Crash => format!("{title}, and {}", facts.exchange(first)),
        _ => format!("{title}. For example, {}", timed_exchange(first)),
    }
}

/// The finding's title, with its service as the subject.
fn title(facts: &FailureFacts<'_>) -> String {
    let mut finding = facts.finding.clone();
    if let Some(node) = finding.fields.get_mut("node") {
        *node = facts.names.in_sentence(node);
    }
    let has_subject = ["node", "test", "scenario"].iter().any(|name| finding.field(name).is_some());
    match (finding.kind, finding.field("frames")) {
        (FindingKind::NoRecovery, _) if !has_subject => "the system did not recover".into(),
        // Addresses without symbols say nothing here.
        (_, Some(frames)) if !frames.contains("+0x") => format!("{} (in {frames})", finding.title()),
        _ => finding.title(),
    }
}

/// Only the test knows which answer was wrong. A failed or a slow one is the likeliest.
fn requests_of_test(facts: &FailureFacts<'_>) -> String {
    let is_suspect = |it: &&NamedRequest| !it.answer.is_success() || it.done.since(it.sent).as_secs() > 0;
    match facts.requests.iter().rfind(is_suspect) {
        Some(request) => format!("At that time, {}", timed_exchange(request)),
        None => format!("At that time, {}", facts.last_exchanges()),
    }
}

fn timed_exchange(request: &NamedRequest) -> String {
    let exchange = format!("{} {}", request.label(), request.answer.phrase());
    let duration = request.done.since(request.sent);
    match request.answer {
        _ if duration.is_zero() => exchange,
        RequestAnswer::Error(_) if duration.as_secs() == 0 => exchange,
        RequestAnswer::Missing => format!("{exchange} within {}", show_duration(duration)),
        _ if duration.as_secs() > 0 => format!("{exchange} only after {}", show_duration(duration)),
        _ => format!("{exchange} after {}", show_duration(duration)),
    }
}

/// The evidence that the sentence does not replace.
pub(super) fn details(facts: &FailureFacts<'_>) -> Vec<String> {
    let own_words = facts.finding.evidence.iter().filter(|line| line.kind == EvidenceKind::Text);
    let own_words = own_words.map(|line| facts.names.rename(&line.text));
    let lines = match facts.finding.kind {
        FindingKind::Anomaly(anomaly) => anomalies::details(facts, anomaly),
        FindingKind::ReplicasDiffer | FindingKind::ReplicaLags | FindingKind::PreloadDamaged => {
            own_words.take(3).collect()
        }
        FindingKind::DataRejected => own_words.take(1).chain(last_output(facts.finding)).collect(),
        FindingKind::NoRecovery if !facts.requests.is_empty() => vec![outage(facts.finding)],
        // The assertion. Without a single test, the message is only a guess at the line that matters.
        FindingKind::FailedTest if facts.finding.field("test").is_some() => {
            Vec::from_iter(facts.finding.field("message").map(String::from))
        }
        FindingKind::LateTasks | FindingKind::FailedAssertion | FindingKind::FailedRestart => {
            own_words.take(1).collect()
        }
        kind if kind.category() == FindingCategory::Data && facts.requests.is_empty() => own_words.take(1).collect(),
        _ => Vec::new(),
    };
    let lines = lines.iter().filter(|line| !line.is_empty()).take(MAX_DETAILS);
    lines.map(|line| shortened(line, MAX_LINE_CHARACTERS)).collect()
}

/// The end of what a command has printed.
fn last_output(finding: &Finding) -> Vec<String> {
    let output = Vec::from_iter(finding.evidence.iter().filter(|line| line.kind == EvidenceKind::Output));
    output[output.len().saturating_sub(MAX_DETAILS - 1)..].iter().map(ToString::to_string).collect()
}

/// What no longer works. The sentence has the error already.
fn outage(finding: &Finding) -> String {
    let scenario = format!("{}: ", finding.field("scenario").unwrap_or_default());
    let step = finding.field("step").map(|step| step.strip_prefix(&scenario).unwrap_or(step));
    match (step, finding.field("access"), finding.field("since")) {
        (Some(step), _, Some(since)) => format!("`{step}` has not succeeded since {since} s"),
        (_, Some(access), Some(since)) => format!("no {access} has succeeded since {since} s"),
        (_, Some(access), None) => format!("no {access} ever succeeded"),
        _ => finding.detail.clone(),
    }
}

impl FailureFacts<'_> {
    /// A request, with its node if the others went elsewhere.
    pub(super) fn label(&self, request: &NamedRequest) -> String {
        if request.node.is_empty() || self.requests.iter().all(|other| other.node == request.node) {
            return request.label();
        }
        format!("{} on {}", request.label(), self.names.in_sentence(&request.node))
    }

    /// A request with its answer.
    pub(super) fn exchange(&self, request: &NamedRequest) -> String {
        format!("{} {}", self.label(request), request.answer.phrase())
    }

    /// As many as fit into a sentence.
    pub(super) fn last_requests(&self) -> &[NamedRequest] {
        &self.requests[self.requests.len().saturating_sub(MAX_NAMED_REQUESTS)..]
    }

    pub(super) fn last_exchanges(&self) -> String {
        listed(self.last_requests().iter().map(|request| self.exchange(request)))
    }
}
