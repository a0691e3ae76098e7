//! The findings that say why a history proves too little: a mistake in the plan, malformed responses,
//! or functions that never succeeded.

use std::collections::BTreeSet;

use history::event::{EventKind, Events};
use history::{History, Outcome};
use report::{Finding, FindingKind};

use super::HistoryChecker;
use crate::checking::custom_model;
use crate::checking::evidence::answers;

impl HistoryChecker {
    pub(crate) fn gaps_of_registers(&self, history: &History) -> Vec<Finding> {
        let columns = &history.operations;
        let mut findings = Vec::from_iter(self.mistake_of_registers(history));
        if answers::malformed_registers(columns).is_some() {
            findings.push(Finding::new(FindingKind::MalformedAnswers));
        }
        if self.never_read_reason(columns).is_some() {
            findings.push(Finding::new(FindingKind::NothingRead));
        }
        let outcomes = columns.function.iter().zip(&columns.outcome);
        findings.extend(never_ok(outcomes.map(|(function, outcome)| (function.name(), *outcome == Outcome::Ok))));
        findings
    }

    pub(crate) fn gaps_of_events(&self, events: &Events) -> Vec<Finding> {
        let mut findings = Vec::from_iter(self.mistake_of_objects(events));
        findings.extend(self.folder.as_deref().and_then(custom_model::stored_mistake));
        let of_transactions = self.workload.and_then(|it| answers::malformed_transactions(events, it.name));
        if of_transactions.is_some() || answers::malformed_objects(events).is_some() {
            findings.push(Finding::new(FindingKind::MalformedAnswers));
        }
        if self.nothing_came_out(events).is_some() {
            findings.push(Finding::new(FindingKind::NothingRead));
        }
        findings.extend(never_ok(events.iter().map(|event| (event.function(), event.kind() == EventKind::Ok))));
        findings
    }
}

/// A finding for each function that occurs, but never with `true`.
fn never_ok<'a>(outcomes: impl Iterator<Item = (&'a str, bool)>) -> Vec<Finding> {
    let mut seen = BTreeSet::new();
    seen.extend(outcomes);
    let failed = seen.iter().filter(|(function, _)| !seen.contains(&(*function, true)));
    failed.map(|(function, _)| Finding::new(FindingKind::NeverOk).with("function", function)).collect()
}
