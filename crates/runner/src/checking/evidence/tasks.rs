//! Checks that each accepted background task was done as often and as soon as `[tasks]` demands.

use base::Time;
use base::units::show_duration;
use check::tasks::{Task, TaskStatus};
use report::checks::TASKS;
use report::{BlamedRequest, Finding, FindingKind, NoteKind};

use super::{Evidence, EvidenceSource};
use crate::checking::operation_tally::FaultPeriod;
use crate::plan::tasks::TaskSettings;

const MAX_EXAMPLES: usize = 3;

pub(super) fn check(run: &EvidenceSource<'_>, evidence: &mut Evidence) {
    let Some(settings) = run.plan.checks.tasks else { return };
    let healed = FaultPeriod::from_faults(run.faults).map_or(Time::ZERO, |faults| faults.healed);
    let tasks = (run.events)().map(|events| Task::all_from_events(events, healed, settings.within)).unwrap_or_default();
    if !tasks.iter().any(|task| task.deadline.is_some() && task.done_by.is_some()) {
        // A plan that reads the wrong list looks like a system that loses every task.
        let hint =
            "no accepted task was ever listed; check that a worker runs, and that `client.read` lists its results";
        return evidence.report(TASKS, vec![Finding::new(FindingKind::TasksUndecided).with_detail(hint)]);
    }
    evidence.notes.push(NoteKind::Figure.note(summary(&tasks, settings)));
    evidence.report(TASKS, findings(&tasks, settings));
}

fn findings(tasks: &[Task], settings: TaskSettings) -> Vec<Finding> {
    let with_status = |status| Vec::from_iter(tasks.iter().filter(|task| task.status() == status));
    let repeated = Vec::from_iter(tasks.iter().filter(|task| settings.is_exactly_once && task.times_done > 1));
    let lost_hint = "If the queue delivers tasks again later than that, raise `recovery.timeout`.";
    let lost = finding(FindingKind::LostTasks, &with_status(TaskStatus::Lost), describe_loss);
    let mut findings = Vec::from_iter(lost.map(|lost| lost.with_evidence([lost_hint])));
    findings.extend(finding(FindingKind::LateTasks, &with_status(TaskStatus::Late), describe_timing));
    findings.extend(finding(FindingKind::RepeatedTasks, &repeated, |task| format!("done {} times", task.times_done)));
    if findings.is_empty() {
        let hint = "no read was close enough to the deadline; raise `tasks.within`, or the reads in `workload.mix`";
        let undecided = finding(FindingKind::TasksUndecided, &with_status(TaskStatus::Undecided), describe_timing);
        findings.extend(undecided.map(|finding| finding.with_detail(hint)));
    }
    findings
}

/// `None` if there are no such tasks.
fn finding(kind: FindingKind, tasks: &[&Task], describe: fn(&Task) -> String) -> Option<Finding> {
    let first = tasks.first()?;
    let examples = tasks.iter().take(MAX_EXAMPLES).map(|task| {
        let key = task.key.map(|key| format!(" of key {key}")).unwrap_or_default();
        format!("task {}{key}, submitted at {}: {}", task.id, show(task.submitted), describe(task))
    });
    let finding = Finding::new(kind).with("count", tasks.len()).with_time(first.submitted.seconds());
    Some(finding.with_requests([BlamedRequest::Operation(first.operation)]).with_evidence(examples))
}

fn describe_loss(task: &Task) -> String {
    match task.done_by {
        Some(done) => format!("done by {}, but the final read no longer lists it", show(done)),
        None => describe_timing(task),
    }
}

fn describe_timing(task: &Task) -> String {
    let missing_at = task.missing_at.filter(|at| *at >= task.submitted);
    let moments = [("due at", task.deadline), ("not done at", missing_at), ("done by", task.done_by)];
    let known = moments.into_iter().filter_map(|(what, time)| Some(format!("{what} {}", show(time?))));
    Vec::from_iter(known).join(", ")
}

fn summary(tasks: &[Task], settings: TaskSettings) -> String {
    let accepted = tasks.iter().filter(|task| task.deadline.is_some()).count();
    let on_time = tasks.iter().filter(|task| task.status() == TaskStatus::OnTime).count();
    let repeated = tasks.iter().filter(|task| task.times_done > 1).count();
    let within = show_duration(settings.within);
    format!("tasks: {accepted} accepted, {on_time} done within {within}, {repeated} done more than once")
}

fn show(time: Time) -> String {
    format!("{:.2} s", time.seconds())
}
