//! Says what happened in each failure, in the names of the user's own requests and services.
//!
//! 1. `selection` chooses the requests that show the failure, and `requests` names them.
//! 2. `symptom` says what was wrong, with `anomalies` for the counterexamples of checkers.
//! 3. `circumstances` chooses the faults that bear on them, and `fault_phrases` words those.
//! 4. `overview` draws both.
//!
//! A sentence states what was recorded, and in which order. It never claims a cause, and takes no
//! fact from another sentence.

use std::collections::BTreeSet;

use base::Time;
use check::{AnomalyFacts, AnomalyType};
use report::{Finding, FindingKind, FindingSummary, RunResults};

use self::requests::{NamedRequest, RequestNamer};
use super::StoredRun;
use super::diagram::{LabelledCall, RecordedTraffic};
use super::service_names::ServiceNames;
use crate::run_folder::fault_facts::FaultFactsById;
use crate::run_folder::record::{AdminRecord, FaultRecord, LeaderOverlap};

mod anomalies;
mod circumstances;
mod fault_phrases;
mod overview;
mod requests;
mod selection;
mod symptom;
#[cfg(test)]
mod tests;
mod wording;

const MAX_SUMMARIES: usize = 20;

/// What is known about one failure.
struct FailureFacts<'r> {
    finding: &'r Finding,
    /// Empty unless it is an anomaly.
    anomaly: AnomalyFacts,
    /// The checker's explanation of the anomaly.
    story: &'r [String],
    /// Whether it is about the records of logs.
    is_of_logs: bool,
    /// How many acknowledged writes the run has lost, if any.
    loss: Option<&'r str>,
    /// In order of sending.
    requests: Vec<NamedRequest>,
    /// The calls that served them.
    calls: Vec<LabelledCall<'r>>,
    /// From the first request until the failure showed, if that is known.
    span: Option<(Time, Time)>,
    faults: &'r [FaultRecord],
    fault_facts: &'r FaultFactsById,
    /// The ids of the faults from which the recovery took too long, if that is the failure.
    slow_faults: Vec<u32>,
    /// Whether the workload's script injects faults, each for one of its trials. Then only one is the failure's.
    has_trials: bool,
    has_moves: bool,
    admin: &'r [AdminRecord],
    leader_overlaps: &'r [LeaderOverlap],
    names: &'r ServiceNames,
}

impl StoredRun {
    /// Gives a summary to the first failure with each signature.
    pub(super) fn add_summaries(
        &self,
        results: &mut RunResults,
        check: Option<&check::Report>,
        traffic: Option<&RecordedTraffic<'_>>,
    ) {
        if results.exit_code != 1 {
            return;
        }
        let names = ServiceNames::from_deployment(self.plan.system.info()).with_only_server();
        let namer = RequestNamer::from_run(self);
        let mut anomalies = check.into_iter().flat_map(|check| &check.anomalies);
        let mut spans = results.trace.whole_timeline.problem_spans.iter();
        let loss = results.findings.iter().find(|it| it.kind == FindingKind::LostWrites);
        let loss = loss.and_then(|finding| finding.field("count")).map(String::from);
        let mut signatures = BTreeSet::new();
        for finding in &mut results.findings {
            let anomaly = if matches!(finding.kind, FindingKind::Anomaly(_)) { anomalies.next() } else { None };
            let on_timeline = if finding.is_problem() { spans.next().copied().flatten() } else { None };
            let is_wanted = finding.is_failure() && !finding.repeats_anomalies() && signatures.len() < MAX_SUMMARIES;
            if !is_wanted || !signatures.insert(finding.signature().text) {
                continue;
            }
            let calls = traffic.map(|traffic| traffic.calls_of(&finding.requests)).unwrap_or_default();
            let requests = selection::requests(self, &namer, finding, &calls);
            let facts = FailureFacts {
                finding,
                anomaly: anomaly.map(|anomaly| anomaly.facts.clone()).unwrap_or_default(),
                story: anomaly.map_or(&[], |anomaly| &anomaly.story),
                // The runner itself finds corrupt values, and explains them alike for all objects.
                is_of_logs: self.checker.is_of_logs()
                    && finding.kind != FindingKind::Anomaly(AnomalyType::CorruptValue),
                loss: loss.as_deref(),
                span: selection::span(finding, &requests, on_timeline, self.plan.load.client.timeout),
                requests,
                calls,
                faults: &self.faults,
                fault_facts: &self.fault_facts,
                slow_faults: selection::slow_faults(self, finding, &results.scope.faults),
                has_trials: self.plan.system.driver_properties().has_script && self.plan.schedule.faults.is_empty(),
                has_moves: !self.plan.schedule.moves.is_empty(),
                admin: &self.admin,
                leader_overlaps: self.leader_overlaps(),
                names: &names,
            };
            let statements = namer.statements_of(&facts.requests);
            let mut summary = summarize(facts);
            summary.details.extend(statements);
            finding.summary = Some(Box::new(summary));
        }
    }
}

fn summarize(mut facts: FailureFacts<'_>) -> FindingSummary {
    // What came before a missed write is only context.
    if let Some((from, to)) = anomalies::write_and_read(&facts).map(|[write, read]| (write.sent, read.done)) {
        facts.span = Some((from, to));
        facts.calls.retain(|it| it.call.sent >= from);
    }
    let facts = &facts;
    let faults = circumstances::relevant_faults(facts);
    FindingSummary {
        symptom: wording::sentence(&symptom::describe(facts)),
        circumstances: circumstances::describe(facts, &faults),
        details: symptom::details(facts),
        diagram: overview::diagram(facts, &faults),
    }
}
