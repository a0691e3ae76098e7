//! Finds the acknowledged writes that the final reads of a run do not show.

use check::{Loss, LostWrite};
use report::{Check, Finding, FindingKind, NoteKind, Verdict, checks};

use super::StoredRun;
use crate::checking::evidence::Evidence;
use crate::checking::history_check::describe_write;

const MAX_EXAMPLES: usize = 5;

pub(super) struct LostWrites {
    /// `None` if it is unknown.
    pub count: Option<u64>,
    /// The lost writes of registers; empty for other objects.
    pub register_writes: Vec<LostWrite>,
    /// Descriptions of the first `MAX_EXAMPLES` losses.
    pub examples: Vec<String>,
    /// The same losses as a finding about background tasks, if the plan has those.
    pub lost_tasks: Option<Finding>,
}

impl LostWrites {
    /// `None` if none is known to be lost.
    pub fn finding(&self) -> Option<Finding> {
        if self.lost_tasks.is_some() {
            return self.lost_tasks.clone();
        }
        let count = self.count.filter(|count| *count > 0)?;
        Some(Finding::new(FindingKind::LostWrites).with("count", count).with_evidence(self.examples.clone()))
    }
}

impl StoredRun {
    pub(super) fn find_lost_writes(&self) -> LostWrites {
        let register_writes = self.lost_writes();
        let losses = self.losses();
        let count = register_writes.as_ref().map(|lost| lost.len() as u64);
        let count = count.or(losses.as_ref().map(|losses| losses.iter().map(|loss| loss.writes).sum()));
        if count.is_some_and(|count| count > 0) && self.has_plan_mistake() {
            return LostWrites { count: None, register_writes: Vec::new(), examples: Vec::new(), lost_tasks: None };
        }
        let register_writes = register_writes.unwrap_or_default();
        let described = register_writes.iter().map(|lost| self.describe_lost(lost));
        let examples = described.chain(losses.into_iter().flatten().map(|loss| loss.description));
        LostWrites { count, examples: examples.take(MAX_EXAMPLES).collect(), register_writes, lost_tasks: None }
    }

    /// Fails a run whose logs have lost records, and notes the commits that they have forgotten.
    pub(super) fn check_logs(&self, lost: &LostWrites, evidence: &mut Evidence) {
        if !self.checker.is_of_logs() {
            return;
        }
        evidence.notes.extend(NoteKind::Event.notes(self.events().ok().and_then(check::forgotten_commits)));
        if let Some(finding) = lost.finding() {
            // Those polls were answered, and the loss is why they have ended early.
            evidence.findings.retain(|it| it.kind != FindingKind::FinalReadsFailed);
            evidence.checks.retain(|it| it.model != checks::FINAL_READS || it.verdict == Verdict::Invalid);
            evidence.checks.push(Check::from_findings(checks::RECORDS, &mut [finding]));
        }
    }

    /// The lost writes of registers. `None` if that is unknown, because no final read was answered
    /// or the run was stopped before them.
    fn lost_writes(&self) -> Option<Vec<LostWrite>> {
        let (sent, answered) = self.metrics.as_ref()?.final_reads;
        if self.record.stopped_ns.is_some() || self.checker.hides_values(&self.history) {
            return None;
        }
        let lost = || self.checker.lost_writes(&self.history);
        let lost = (self.uses_registers() && (sent == 0 || answered > 0)).then(lost)?;
        (!lost.is_empty() || self.read_everything()).then_some(lost)
    }

    /// The losses of objects other than registers; `None` if they are unknown.
    fn losses(&self) -> Option<Vec<Loss>> {
        // The final polls of a run that was cut short have not waited for a log that lags.
        let has_waited = !self.checker.is_of_logs() || self.record.complete;
        if self.checker.workload.is_none() || !has_waited {
            return None;
        }
        let events = self.events().ok()?;
        if self.checker.hides_elements(events) {
            return None;
        }
        let losses = self.checker.losses(events)?;
        (!losses.is_empty() || self.read_everything()).then_some(losses)
    }

    /// Whether some node answered each final read. Only then does finding no loss mean that there
    /// is none.
    fn read_everything(&self) -> bool {
        self.record.complete
            && self.horizon.is_none()
            && self.end.as_ref().is_none_or(|end| end.final_reads.unanswered == 0)
    }

    fn describe_lost(&self, lost: &LostWrite) -> String {
        let columns = &self.history.operations;
        let write = columns.get(lost.write as usize);
        let read = columns.get(lost.read as usize);
        let found = match read.completion.result {
            history::NIL => "nothing".to_string(),
            value => value.to_string(),
        };
        format!(
            "key {}: {} {} and got ok at {}, but the final read on {} found {found}",
            self.history.key_name(lost.key),
            write.process,
            describe_write(&write),
            write.done,
            read.node
        )
    }
}
