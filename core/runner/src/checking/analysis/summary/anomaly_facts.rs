//! Collects what is known about an anomaly beside its requests. The released [`check::Anomaly`] has
//! only lines for people, so each fact comes from where the checker got it.

use check::{Anomaly, AnomalyType, Report};
use check_custom::ViolationFacts;
use history::Outcome;
use history::event::{Events, Value};

use super::StoredRun;
use crate::checking::custom_model;

mod compat;

#[derive(Default)]
pub(super) struct AnomalyFacts {
    /// The checker's clause on what is wrong, to be quoted.
    pub conclusion: Option<String>,
    /// The lines of the explanation that may be quoted as details.
    pub lines: Vec<String>,
    /// For transactions: whether they form a cycle.
    pub is_cycle: bool,
    /// For transactions: `write skew`.
    pub plain_name: Option<&'static str>,
    /// For the workload `api`.
    pub wrong_field: Option<WrongField>,
    /// For the same: whether its location is a sentence about its requests.
    pub names_requests: bool,
    /// Whether the objects are logs.
    pub is_of_logs: bool,
    /// For the user's own model and rules.
    pub custom: ViolationFacts,
}

/// The first field that is not as requests without faults leave it.
#[derive(Debug, PartialEq)]
pub(super) struct WrongField {
    pub name: String,
    pub seen: String,
    pub expected: String,
}

impl AnomalyFacts {
    /// Those of the anomaly at this index of the report.
    pub fn collect(run: &StoredRun, report: &Report, index: usize) -> AnomalyFacts {
        let anomaly = &report.anomalies[index];
        let Some(workload) = run.checker.workload else { return AnomalyFacts::default() };
        let Ok(events) = run.events() else { return AnomalyFacts::default() };
        if anomaly.anomaly_type() == AnomalyType::IsolationAnomaly {
            return of_transactions(report, anomaly);
        }
        if run.plan.load.workload.is_custom() {
            let stored = custom_model::stored_verdict(run.folder.path()).and_then(|verdict| verdict.facts(index));
            return AnomalyFacts { custom: stored.unwrap_or_default(), ..AnomalyFacts::default() };
        }
        if workload.name == "api" {
            return of_api(events, index).unwrap_or_default();
        }
        // The runner itself has found that one.
        if anomaly.anomaly_type() == AnomalyType::CorruptValue {
            return AnomalyFacts::default();
        }
        let hints = if index == 0 { run.checker.hints(events) } else { Vec::new() };
        let story = anomaly.story.strip_suffix(&hints[..]).unwrap_or(&anomaly.story).to_vec();
        let conclusion = workload.conclusion(&Anomaly { story, ..anomaly.clone() }).map(String::from);
        AnomalyFacts { conclusion, is_of_logs: run.checker.is_of_logs(), ..AnomalyFacts::default() }
    }
}

fn of_transactions(report: &Report, anomaly: &Anomaly) -> AnomalyFacts {
    let mut evidence = report.isolation.iter().flat_map(|isolation| &isolation.evidence);
    let cycle = evidence.find(|found| found.name() == anomaly.title).filter(|found| !found.cycle.is_empty());
    AnomalyFacts {
        lines: anomaly.story.clone(),
        is_cycle: cycle.is_some(),
        plain_name: cycle.and_then(|found| found.class.in_plain_words(found.variant)),
        ..AnomalyFacts::default()
    }
}

/// The workload has recorded its anomalies in the history, in the order of the report.
fn of_api(events: &Events, index: usize) -> Option<AnomalyFacts> {
    let operations = events.operations().ok()?;
    let lists = operations.iter().filter(|it| it.outcome == Outcome::Ok).filter_map(|it| it.value().get("found"));
    let found = lists.flat_map(Value::items).nth(index)?;
    let explanation = found.get("explanation")?.items().filter_map(Value::word);
    let mut lines = Vec::from_iter(explanation.map(String::from));
    let Some(facts) = found.get("facts") else { return Some(compat::of_api(lines)) };
    // The circumstances name the fault.
    let fault_line = facts.get("fault_line").and_then(Value::integer).map(|line| line as usize);
    if let Some(line) = fault_line.filter(|line| *line < lines.len()) {
        lines.remove(line);
    }
    let names_requests = facts.get("names_requests").is_some();
    Some(AnomalyFacts { lines, wrong_field: wrong_field(facts), names_requests, ..AnomalyFacts::default() })
}

fn wrong_field(facts: Value<'_>) -> Option<WrongField> {
    let text = |name| facts.get(name)?.word().map(String::from);
    Some(WrongField { name: text("field")?, seen: text("seen")?, expected: text("expected")? })
}
