//! Chooses the faults that bear on a failure, and says when they happened.

use std::cmp::Reverse;
use std::fmt;
use std::time::Duration;

use base::Time;
use base::units::show_duration;
use fault::FaultImpact;
use report::FindingKind;

use super::requests::NamedRequest;
use super::wording::{quoted, sentence, shortened};
use super::{FailureFacts, fault_phrases};
use crate::run_folder::record::{FaultRecord, LeaderOverlap};

const MAX_FAULTS: usize = 2;
const MAX_ERROR_CHARACTERS: usize = 200;
/// A finding of the workload `api` goes on with a table of its requests and values.
const MAX_SENTENCES_BESIDE_TABLE: usize = 2;
/// Of a fault that ended earlier than this before the failure, the sentence says how much earlier.
const AFTERMATH: Duration = Duration::from_secs(1);

/// What is found by comparing replicas, and has no time.
const FOUND_BY_COMPARISON: [FindingKind; 4] =
    [FindingKind::ReplicasDiffer, FindingKind::LogsDiverge, FindingKind::ReplicaLags, FindingKind::DataRejected];

/// In order of time: those that hit the requests' calls or were in force, or else the last one before.
pub(super) fn relevant_faults<'r>(facts: &FailureFacts<'r>) -> Vec<&'r FaultRecord> {
    let (from, to) = facts.span.unwrap_or((Time::ZERO, Time::MAX));
    let distance = |fault: &FaultRecord| from.since(Time(fault.end_ns));
    let mut faults = Vec::from_iter(facts.faults.iter().filter(|it| it.has_begun() && Time(it.start_ns) <= to));
    let Some(last) = faults.iter().copied().max_by_key(|fault| fault.end_ns) else { return Vec::new() };
    if facts.span.is_none() && facts.has_moves && FOUND_BY_COMPARISON.contains(&facts.finding.kind) {
        // Moves compare the replicas again and again, and end when they differ.
        faults.sort_by_key(|fault| fault.start_ns);
        return faults.split_off(faults.len().saturating_sub(MAX_FAULTS));
    }
    faults.retain(|fault| distance(fault) <= AFTERMATH);
    if faults.is_empty() {
        return vec![last];
    }
    // Of the crashes before a wrong read, the last is the likeliest to have lost the write.
    let is_wrong_answer = matches!(facts.finding.kind, FindingKind::Anomaly(_) | FindingKind::LostWrites);
    let lateness = |fault: &FaultRecord| if is_wrong_answer && is_destructive(fault) { fault.start_ns } else { 0 };
    faults.sort_by_key(|fault| Reverse((relevance(facts, fault), lateness(fault))));
    let has_hit = facts.call_hit_by(faults[0]).is_some();
    let is_in_force = distance(faults[0]).is_zero();
    faults.retain(|fault| match facts.call_hit_by(fault) {
        Some(_) => true,
        None if has_hit => is_destructive(fault) && distance(fault).is_zero(),
        None => is_destructive(fault) || distance(fault).is_zero() || !is_in_force,
    });
    faults.truncate(MAX_FAULTS);
    faults.sort_by_key(|fault| moment(facts, fault));
    faults
}

/// The time of what the summary tells about a fault. It may hit a call long after it began.
fn moment(facts: &FailureFacts<'_>, fault: &FaultRecord) -> Time {
    match facts.call_hit_by(fault) {
        Some(hit) if facts.fault_facts.get(fault).trigger.is_none() => hit.call.sent.max(Time(fault.start_ns)),
        _ => Time(fault.start_ns),
    }
}

fn is_destructive(fault: &FaultRecord) -> bool {
    fault.impact().destroys_state()
}

/// The criteria, the weightiest first.
fn relevance(facts: &FailureFacts<'_>, fault: &FaultRecord) -> [bool; 8] {
    let overlaps = |from: Time, to: Time| Time(fault.start_ns) <= to && from <= Time(fault.end_ns);
    [
        facts.call_hit_by(fault).is_some(),
        facts.slow_faults.contains(&fault.id),
        fault.proven,
        fault.nodes.iter().any(|node| facts.finding.field("node") == Some(node.as_str())),
        facts.span.is_none_or(|(from, to)| overlaps(from, to)),
        is_destructive(fault),
        is_destructive(fault) && facts.requests.iter().any(|request| fault.nodes.contains(&request.node)),
        facts.requests.iter().any(|request| overlaps(request.sent, request.done)),
    ]
}

pub(super) fn describe(facts: &FailureFacts<'_>, faults: &[&FaultRecord]) -> String {
    let mut sentences: Vec<String> = Vec::new();
    let mut last_timing = None;
    let mut last_phrase = String::new();
    for fault in faults {
        let timing = match (&last_timing, timing(facts, fault)) {
            // After a fault that began earlier, "before that" would reverse the two.
            (Some(FaultTiming::Meanwhile), FaultTiming::Before) => FaultTiming::WithinPrevious,
            (_, timing) => timing,
        };
        let is_same_time = last_timing.as_ref() == Some(&timing);
        let mut phrase = fault_phrases::describe(facts, fault);
        if is_down_at_first_request(facts, fault) {
            phrase += " (still down at the first request)";
        }
        match sentences.last_mut() {
            Some(last) if is_same_time && phrase == last_phrase => last.push_str(", twice"),
            Some(last) if is_same_time => last.push_str(&format!(", and {phrase}")),
            _ => sentences.push(format!("{timing}, {phrase}")),
        }
        last_timing = Some(timing);
        last_phrase = phrase;
    }
    sentences.extend(faults.iter().copied().filter_map(action_error));
    sentences.extend(leader_overlap(facts).map(|overlap| facts.names.rename(&overlap.describe())));
    let others = facts.faults.iter().filter(|fault| fault.has_begun()).count() - faults.len();
    match others {
        0 if faults.is_empty() => sentences.push("no fault was injected".into()),
        _ if faults.is_empty() => sentences.push("no fault had been injected yet".into()),
        0 => {}
        _ if facts.has_trials => {}
        1 => sentences.push("the run had 1 other fault".into()),
        _ => sentences.push(format!("the run had {others} other faults")),
    }
    let is_over = |fault: &&FaultRecord| facts.span.is_some_and(|(from, _)| Time(fault.end_ns) < from);
    if faults.iter().all(|fault| is_over(fault) || fault.impact() == FaultImpact::HeldThreads) {
        sentences.extend(overlap(facts));
    }
    let admin = facts.admin.iter().rfind(|it| facts.span.is_none_or(|(_, to)| Time(it.sent_ns) <= to));
    sentences.extend(admin.map(|it| format!("the last admin operation was {}", quoted(&it.action))));
    if facts.requests.iter().any(|request| request.letter.is_some()) {
        sentences.truncate(MAX_SENTENCES_BESIDE_TABLE);
    }
    Vec::from_iter(sentences.iter().map(|text| sentence(text))).join(" ")
}

/// An action that has failed halfway may explain the failure.
fn action_error(fault: &FaultRecord) -> Option<String> {
    if fault.kind != fault::ACTION.name || fault.proven {
        return None;
    }
    Some(shortened(fault.evidence.first()?, MAX_ERROR_CHARACTERS))
}

/// The last time with several leaders that began before the failure showed.
fn leader_overlap<'r>(facts: &FailureFacts<'r>) -> Option<&'r LeaderOverlap> {
    facts.leader_overlaps.iter().rfind(|overlap| facts.span.is_none_or(|(_, to)| Time(overlap.start_ns) <= to))
}

fn is_down_at_first_request(facts: &FailureFacts<'_>, fault: &FaultRecord) -> bool {
    let is_in_force = |request: &NamedRequest| fault.start_ns < request.sent.0 && request.done.0 < fault.end_ns;
    fault.impact() == FaultImpact::Crash && facts.requests.first().is_some_and(is_in_force)
}

/// When a fault happened, seen from the failure.
#[derive(PartialEq)]
enum FaultTiming {
    Unknown,
    /// By this long, and whether to stress that it was over.
    Earlier(Duration, bool),
    Before,
    /// Before the failure, while the fault of the previous sentence was in force.
    WithinPrevious,
    BeforeLastStart,
    Between,
    Meanwhile,
    Later,
}

impl fmt::Display for FaultTiming {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FaultTiming::Unknown => f.write_str("during the run"),
            FaultTiming::Earlier(by, false) => write!(f, "{} earlier", show_duration(*by)),
            FaultTiming::Earlier(by, true) => write!(f, "no fault was in force; {} earlier", show_duration(*by)),
            FaultTiming::Before => f.write_str("before that"),
            FaultTiming::WithinPrevious => f.write_str("after that fault began and before the failure"),
            FaultTiming::BeforeLastStart => f.write_str("before its last start"),
            FaultTiming::Between => f.write_str("in between"),
            FaultTiming::Meanwhile => f.write_str("meanwhile"),
            FaultTiming::Later => f.write_str("later"),
        }
    }
}

fn timing(facts: &FailureFacts<'_>, fault: &FaultRecord) -> FaultTiming {
    let Some((from, to)) = facts.span else { return FaultTiming::Unknown };
    let start = Time(fault.start_ns);
    let since_end = from.since(Time(fault.end_ns));
    let earlier = || facts.requests.iter().filter(|request| from <= request.sent && request.done < start);
    let precedes_one = facts.requests.iter().any(|request| start < request.sent);
    // A request without a recorded end may have been under way when the fault began.
    let follows_answer = earlier().any(|request| !request.is_open());
    // Such a node may have ended long before the request failed, and one that does not answer may still be running.
    let is_undated_exit = facts.finding.kind == FindingKind::NodeExit && facts.finding.at.is_none();
    let is_long_after = start.since(from) > AFTERMATH && !is_undated_exit;
    if facts.call_hit_by(fault).is_some() {
        FaultTiming::Meanwhile
    } else if has_ended_after(facts, fault) {
        FaultTiming::BeforeLastStart
    } else if to == Time::MAX && (follows_answer || is_long_after) {
        FaultTiming::Later
    } else if since_end > AFTERMATH && !is_undated_exit {
        FaultTiming::Earlier(from.since(start), overlap(facts).is_some())
    } else if !since_end.is_zero() || (start < from && is_destructive(fault)) {
        FaultTiming::Before
    } else if earlier().next().is_some() && precedes_one {
        FaultTiming::Between
    } else {
        FaultTiming::Meanwhile
    }
}

/// Whether the failure is the exit of a node that this fault had restarted.
fn has_ended_after(facts: &FailureFacts<'_>, fault: &FaultRecord) -> bool {
    let has_hit_node = fault.nodes.iter().any(|node| facts.finding.field("node") == Some(node.as_str()));
    let was_in_time = facts.requests.first().is_some_and(|request| Time(fault.start_ns) <= request.done);
    facts.finding.kind == FindingKind::NodeExit && fault.impact() == FaultImpact::Crash && has_hit_node && was_in_time
}

/// Names two requests of a counterexample that ran at once.
fn overlap(facts: &FailureFacts<'_>) -> Option<String> {
    if !matches!(facts.finding.kind, FindingKind::Anomaly(_) | FindingKind::LostWrites) {
        return None;
    }
    let overlaps = |pair: &&[NamedRequest]| pair[1].sent < pair[0].done;
    let writes = |pair: &&[NamedRequest]| pair.iter().filter(|it| it.is_write && it.answer.is_success()).count();
    let pair = facts.requests.windows(2).filter(overlaps).max_by_key(writes)?;
    if facts.requests.len() == 2 {
        return Some("the two requests overlapped".into());
    }
    if pair[0].name == pair[1].name {
        return Some(format!("two requests {} overlapped", quoted(&pair[0].name)));
    }
    Some(format!("{} overlapped with {}", pair[0].label(), pair[1].label()))
}
