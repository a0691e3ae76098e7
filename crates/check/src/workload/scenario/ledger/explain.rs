//! Explains an anomaly of an account with the requests that can have caused it.

use crate::report::Anomaly;
use history::verdicts::{AnomalyLocation, AnomalyType};

use super::bounds::Mismatch;
use super::{Account, Change, Read, Step, show};
use crate::workload::scenario::with_witness;

const MAX_LISTED_CHANGES: usize = 5;

#[derive(Default)]
pub(super) struct Explanation<'a> {
    lines: Vec<String>,
    conclusion: Option<String>,
    steps: Vec<&'a Step<'a>>,
}

impl<'a> Explanation<'a> {
    pub fn add_step(&mut self, label: &str, step: &'a Step<'a>) {
        self.lines.push(format!("{label}: {}", step.describe()));
        if self.steps.iter().all(|known| known.index != step.index) {
            self.steps.push(step);
        }
    }

    /// Adds the line that says what is wrong.
    pub fn conclude(&mut self, clause: String) {
        self.lines.push(clause.clone());
        self.conclusion = Some(clause);
    }

    pub fn add_read(&mut self, read: Read<'a>) {
        self.add_step(&format!("{} was read", show(read.value)), read.step);
    }

    /// Lists the last of these changes, if there are any.
    pub fn add_changes(&mut self, heading: &str, changes: &[Change<'a>]) {
        let hidden = changes.len().saturating_sub(MAX_LISTED_CHANGES);
        if hidden > 0 {
            self.lines.push(format!("{heading} (the last {MAX_LISTED_CHANGES} of {}):", changes.len()));
        } else if !changes.is_empty() {
            self.lines.push(format!("{heading}:"));
        }
        for change in &changes[hidden..] {
            self.add_step(&show(change.amount), change.step);
        }
    }

    pub fn add_race(&mut self, pair: [Change<'a>; 2]) {
        self.add_changes("these two were done at the same time, and one may have undone the other", &pair);
    }

    pub fn into_anomaly(self, kind: AnomalyType, location: AnomalyLocation) -> Anomaly {
        let mut anomaly = Anomaly::new(kind, location);
        anomaly.story = self.lines;
        anomaly.facts.conclusion = self.conclusion;
        with_witness(anomaly, &self.steps)
    }
}

/// The concurrent pairs of acknowledged changes by different requests. `changes` is in order of invocation.
pub(super) fn races<'a>(changes: &[Change<'a>]) -> impl Iterator<Item = [Change<'a>; 2]> {
    let acknowledged = changes.iter().enumerate().filter(|(_, one)| one.ok);
    acknowledged.flat_map(move |(index, one)| {
        let concurrent = changes[index + 1..].iter().take_while(move |other| other.step.sent < one.step.done);
        concurrent.filter(move |other| other.ok && other.step.index != one.step.index).map(move |other| [*one, *other])
    })
}

pub(super) fn mismatch<'a>(account: &Account<'a>, mismatch: &Mismatch<'a>) -> Explanation<'a> {
    let Mismatch { first, last, gap } = *mismatch;
    let changed = last.value - first.value;
    let (limit, excess) = if gap > 0 { ("at most", "too much") } else { ("at least", "too little") };
    let mut explanation = Explanation::default();
    explanation.add_read(first);
    explanation.add_read(last);
    explanation.conclude(format!(
        "between them it changed by {}; what was done explains {limit} {}, which is {} {excess}",
        show(changed),
        show(changed - gap),
        show(gap.abs())
    ));
    let changes = account.changes_between(first.step.sent, last.step.done);
    let is_all = |change: &Change| change.amount == -gap;
    let is_part = |change: &Change| change.amount.signum() == -gap.signum() && change.amount.abs() < gap.abs();
    let suspects = Vec::from_iter(changes.iter().copied().filter(is_all));
    if let Some(pair) = races(&changes).find(|pair| pair.iter().any(is_all)) {
        explanation.add_race(pair);
        return explanation;
    }
    explanation.add_changes("a change of that amount may have been lost", &suspects);
    if let Some(pair) = races(&changes).find(|pair| pair.iter().any(is_part)) {
        explanation.add_race(pair);
    }
    explanation
}
