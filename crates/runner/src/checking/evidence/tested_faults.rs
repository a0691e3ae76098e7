//! Checks that each fault was tested: work overlapped it, or later work looked for what was written
//! before it. Work is the operations of the history and the runs of test commands.

use std::time::Duration;

use base::Time;
use history::{Function, Outcome, Phase};
use report::checks::TESTED_FAULTS;
use report::{Finding, FindingKind, NoteKind};

use super::{Evidence, EvidenceSource, unused_services};
use crate::run_folder::move_record::{MoveRecord, MoveStop};
use crate::run_folder::record::FaultRecord;
use crate::run_folder::test_runs::TestRun;

/// Operations that are at most this far apart are one period of work. So a short fault between two
/// requests of a steady load counts.
const MAX_GAP: Duration = Duration::from_secs(1);

pub(super) fn check(run: &EvidenceSource<'_>, evidence: &mut Evidence) {
    // A run at rate 0 watches what the nodes do by themselves.
    if run.faults.is_empty() || (run.history.sent().next().is_none() && run.plan.tests().is_empty()) {
        return;
    }
    let work = WorkTimes::from_run(run);
    let unused = unused_services::reason(run);
    let mut findings = Vec::new();
    for fault in run.faults.iter().filter(|fault| fault.proven && (unused.is_some() || !work.tests(fault))) {
        if run.plan.is_optional_fault(fault.id) {
            evidence.untested_faults.push(fault.id);
            continue;
        }
        let start = Time(fault.start_ns).seconds();
        let hint = format!("nothing was sent at {start:.1} s; let it begin earlier, or the work last longer");
        let finding = Finding::new(FindingKind::UntestedFault).with("id", fault.id).with("fault", &fault.kind);
        findings.push(finding.with_time(start).with_detail(unused.clone().unwrap_or(hint)));
    }
    let moves: Vec<MoveRecord> = run.folder.read_lines(MoveRecord::FILE);
    findings.extend(moves.last().and_then(|last| unfinished_move(run, last)));
    evidence.notes.extend(NoteKind::Event.notes(expired_waits(&moves)));
    if !findings.is_empty() {
        evidence.report(TESTED_FAULTS, findings);
    }
}

/// The steps after the last fault of a move are what tests that fault.
fn unfinished_move(run: &EvidenceSource<'_>, record: &MoveRecord) -> Option<Finding> {
    let stop = record.stop.filter(|stop| matches!(stop, MoveStop::OutOfTime | MoveStop::NoRecovery))?;
    let own = run.faults.iter().filter(|fault| fault.proven && fault.start_ns >= record.start_ns);
    let fault = own.filter(|fault| !run.plan.is_optional_fault(fault.id)).max_by_key(|fault| fault.id)?;
    let finding = Finding::new(FindingKind::UntestedFault).with("id", fault.id).with("fault", &fault.kind);
    Some(finding.with_detail(format!("its move was cut short, because {}", stop.text())))
}

fn expired_waits(moves: &[MoveRecord]) -> Option<String> {
    let mut steps = Vec::new();
    for (record, number) in moves.iter().zip(1..) {
        steps.extend(record.timeouts.iter().map(|step| format!("step {step} of move {number}")));
    }
    (!steps.is_empty()).then(|| format!("waits that have reached their limits: {}", steps.join(", ")))
}

struct WorkTimes {
    /// The start and the end of each period of work, in order. The first is the start of the nodes.
    periods: Vec<(Time, Time)>,
    /// When the first acknowledged write was sent.
    first_write: Time,
    /// When the last operation was sent whose answer depends on earlier writes.
    last_read: Time,
    /// When the last run of a test command ended. What it looks for is its own business.
    last_test: Time,
}

impl WorkTimes {
    fn from_run(run: &EvidenceSource<'_>) -> WorkTimes {
        let tests: Vec<TestRun> = run.folder.read_lines(TestRun::FILE);
        let test_ends = tests.iter().filter(|test| test.outcome.has_tested()).map(|test| Time(test.end_ns));
        let compares_data =
            run.plan.checks.oracles.command.is_some() || run.end.is_some_and(|end| end.replicas.is_some());
        let mut work = WorkTimes {
            periods: vec![(Time::ZERO, run.span.start)],
            first_write: if tests.is_empty() { Time::MAX } else { Time::ZERO },
            last_read: if compares_data { Time::MAX } else { Time::ZERO },
            last_test: test_ends.max().unwrap_or(Time::ZERO),
        };
        for operation in run.history.sent() {
            let function = operation.request.function;
            if function.is_mutation() && operation.completion.outcome == Outcome::Ok {
                work.first_write = work.first_write.min(operation.sent);
            }
            if operation.phase == Phase::Final || function != Function::Submit {
                work.last_read = work.last_read.max(operation.sent);
            }
            if operation.phase != Phase::Final {
                let has_end = operation.done != Time::MAX;
                let end = if has_end { operation.done } else { operation.sent + run.plan.load.client.timeout };
                work.add_period(operation.sent, end);
            }
        }
        work
    }

    fn add_period(&mut self, start: Time, end: Time) {
        match self.periods.last_mut() {
            Some((_, last_end)) if start <= *last_end + MAX_GAP => *last_end = end.max(*last_end),
            _ => self.periods.push((start, end)),
        }
    }

    fn tests(&self, fault: &FaultRecord) -> bool {
        let start = Time(fault.start_ns);
        let next = self.periods.partition_point(|(_, end)| *end < start);
        let overlaps = self.periods.get(next).is_some_and(|(start, _)| *start <= Time(fault.end_ns));
        let was_read_back = self.first_write <= start && start <= self.last_read;
        overlaps || was_read_back || start <= self.last_test
    }
}
