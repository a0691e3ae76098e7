//! Checks the history of the workload `api`. Responses are too large to record, so the workload
//! compares them, and adds the outcome to the result of its next request:
//!
//! - `compared`: how many comparisons it has made;
//! - `found`: those that failed, each with `kind`, `location`, the lines of its `explanation`, and the
//!   `n` of its `requests`. Its `facts` are for the summary of a run.

use crate::report::Report;
use history::event::{Events, Value};
use history::verdicts::{AnomalyType, RequestFacts, WrongField};

use super::timed::{self, TimedOperation, Violation};
use super::{CheckError, CheckRequest, Workload};

mod stored;

pub(super) const API: Workload = Workload {
    name: "api",
    aliases: &[],
    summary: "requests to an HTTP API, with how their effects differ from those of serial runs",
    models: &["serializable"],
    settings: &[],
    decide,
};

fn decide(events: &Events, _model: &str, request: &CheckRequest) -> Result<Report, CheckError> {
    let requests = TimedOperation::all(events)?;
    let found = requests.iter().filter_map(|request| request.result("found")).flat_map(Value::items);
    let violations: Vec<Violation<'_>> = found.map(|found| violation(found, &requests)).collect();
    let has_compared = requests.iter().any(|request| request.result("compared").is_some());
    let unknown = (!has_compared).then(|| "no request got far enough to be compared with a serial run".to_string());
    // Each is a bug of its own.
    let mut request = request.clone();
    request.options.anomalies = violations.len();
    Ok(timed::report(violations, unknown, requests.len(), &request))
}

fn violation<'h>(found: Value<'h>, requests: &'h [TimedOperation<'h>]) -> Violation<'h> {
    let text = |name| found.get(name).and_then(Value::word).unwrap_or_default();
    let list = |name| found.get(name).into_iter().flat_map(Value::items);
    let kind = AnomalyType::ALL.iter().copied().find(|kind| kind.name() == text("kind"));
    let numbers: Vec<i64> = list("requests").filter_map(Value::integer).collect();
    let number = |request: &TimedOperation<'_>| request.pair.invoke.value().get("n")?.integer();
    let blamed = requests.iter().filter(|request| number(request).is_some_and(|n| numbers.contains(&n)));
    let witness = blamed.map(|request| (request, describe(request))).collect();
    let mut violation = Violation::new(kind.unwrap_or(AnomalyType::RequestRace), text("location"), witness);
    violation.notes = list("explanation").filter_map(Value::word).collect();
    let lines = Vec::from_iter(violation.notes.iter().map(|line| line.to_string()));
    violation.facts.requests = match found.get("facts") {
        Some(facts) => request_facts(facts, lines),
        None => stored::request_facts(lines),
    };
    violation
}

fn request_facts(facts: Value<'_>, mut details: Vec<String>) -> RequestFacts {
    // A summary names the fault in a sentence of its own.
    let fault_line = facts.get("fault_line").and_then(Value::integer).map(|line| line as usize);
    if let Some(line) = fault_line.filter(|line| *line < details.len()) {
        details.remove(line);
    }
    RequestFacts {
        details,
        wrong_field: wrong_field(facts),
        names_requests: facts.get("names_requests").is_some(),
        headline: facts.get("headline").and_then(Value::word).map(String::from),
    }
}

fn wrong_field(facts: Value<'_>) -> Option<WrongField> {
    let text = |name| facts.get(name)?.word().map(String::from);
    Some(WrongField { name: text("field")?, seen: text("seen")?, expected: text("expected")? })
}

fn describe(operation: &TimedOperation<'_>) -> String {
    let [name, request, body] = ["name", "request", "body"].map(|field| operation.argument(field).unwrap_or_default());
    format!("{name}: {request} {body}").trim_end().into()
}
