//! The rules for a run that was cut short by a signal, `kill -9` or an error. Only its history, a
//! crash and what the oracles have proven can make it `invalid`, and nothing makes it `valid`.

use history::Phase;
use measure::{ObjectiveResult, ObjectiveStatus};
use report::{Check, Finding, FindingKind, NoteKind, Severity, Verdict};
use sut::log_scan;

use super::StoredRun;
use crate::checking::evidence::Evidence;
use crate::checking::oracles::{self, OracleFindings};
use crate::run_folder::event::Event;
use crate::run_folder::record::CAUSE_FILE;

mod stored;

const REASON: &str = "the run did not finish";

impl StoredRun {
    /// Adjusts the record, so that the early end does not count against the system.
    pub(super) fn excuse_early_end(&mut self) {
        let load = self.timed_history().sent().filter(|operation| operation.phase == Phase::Load);
        let last_due = load.map(|operation| operation.due).max().unwrap_or_default();
        let lasted = last_due.since(self.load_start()).as_nanos() as u64 + 1;
        self.record.load_length_ns = self.record.load_length_ns.min(lasted);
        // A fault gets its record when it is healed.
        for event in self.folder.read_lines("events.jsonl") {
            if let Event::FaultBegan { at, id, fault } = event
                && self.faults.iter().all(|healed| healed.id != id)
                && !self.dropped_faults.contains(&id)
            {
                let text = format!("fault #{id} began at {at:.1} s and was still in force: {fault}");
                self.record.notes.push(NoteKind::Event.note(text));
            }
        }
    }

    /// The failures that the rest of the run could not have undone: of tests, assertions and log patterns.
    pub(super) fn proven_failures(&self) -> Evidence {
        let stored = self.folder.read_json(OracleFindings::FILE);
        let mut oracles = stored.unwrap_or_else(|| oracles::read_test_records(&self.plan, &self.folder));
        oracles.checks.retain(|check| check.verdict == Verdict::Invalid);
        oracles.findings.retain(|finding| finding.kind.category().verdict() != Verdict::Unknown);
        Evidence { checks: oracles.checks, findings: oracles.findings, ..Evidence::default() }
    }

    /// The `unknown` check that replaces all checks that need a finished run.
    pub(super) fn unfinished_check(&self, findings: &mut Vec<Finding>) -> Check {
        let cause = std::fs::read_to_string(self.folder.file(CAUSE_FILE)).ok();
        let unknown_cause =
            if self.metrics.is_some() { "it was interrupted or failed" } else { "it was killed, or still runs" };
        let mut found = [Finding::new(FindingKind::CutShort)
            .with_detail(cause.as_deref().map_or(unknown_cause, stored::without_introduction))];
        let check = Check::from_findings(report::checks::FINISHED, &mut found);
        findings.extend(found);
        check
    }

    /// Makes a performance objective `unknown` if the run was cut short: it covers the whole load.
    pub(super) fn unless_cut_short(&self, result: ObjectiveResult) -> ObjectiveResult {
        if self.record.complete {
            self.unless_stopped_early(result)
        } else {
            result.overruled(ObjectiveStatus::Unknown, REASON)
        }
    }
}

/// Makes a node's finding a warning: a fault may have kept it down, or the signal may have reached it too.
/// Neither explains a crash.
pub(super) fn without_blame(mut finding: Finding) -> Finding {
    let logged = log_scan::scan_text(finding.field("message").unwrap_or_default());
    let has_crashed = match finding.kind {
        FindingKind::Panic | FindingKind::ProcessCrash => true,
        FindingKind::NodeExit => logged.iter().any(|it| it.kind != log_scan::FindingKind::Exception),
        _ => false,
    };
    if has_crashed {
        finding.check = report::checks::NODES.into();
        return finding;
    }
    if finding.is_node_exit() {
        finding.kind = FindingKind::NodeDown;
        finding.fields.retain(|name, _| FindingKind::NodeDown.fields().contains(&name.as_str()));
    }
    finding.severity = Severity::Minor;
    finding
}
