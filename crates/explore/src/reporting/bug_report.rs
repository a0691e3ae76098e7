//! The report of a failure in Markdown, for a maintainer who lacks assize. Whatever comes from the plan or
//! the system is in a code block, so it stays text.

use std::path::Path;

use base::escape::shell_word;
use report::AnomalyType::{BrokenRule, IgnoredPrecondition, ListMismatch, RequestRace, StaleCache};
use report::{FindingCategory, FindingKind, RunResults};
use virtual_backend::RECENT_CALLS_FILE;

use crate::case::{Case, DrawnFault};
use crate::kinds;
use crate::reporting::failure::Failure;
use crate::running::{CaseRunner, symptoms};

/// A code block does not wrap by itself.
const WIDTH: usize = 96;
const MAX_CALLS: usize = 25;
/// These come often, and would crowd out the calls on files and sockets.
const IRRELEVANT_CALLS: [&str; 4] = ["futex", "getrandom", "sched_yield", "fstat"];
const MAX_FAULTS: usize = 5;
const MAX_FINDINGS: usize = 3;
const MAX_EVIDENCE_LINES: usize = 16;
/// So long after a crash, no node has been started again.
const AFTER_FAULT_SECONDS: f64 = 0.001;

pub(crate) fn render(failure: &Failure, results: &RunResults, case: &Case, runner: &CaseRunner<'_>) -> String {
    let mut text = first_screen(failure, &runner.plan.name);
    let versions = results.reproduction.versions.iter().map(|fact| format!("{}: {}", fact.name, fact.value));
    text += &section("Versions", &Vec::from_iter(versions));
    text += &format!("## Expected\n\n{}\n\n", expectation(failure.kind));
    if !failure.is_of_recorded_steps() {
        text += &section("Seen", &observations(failure, results));
    }
    if !failure.picture_text().ends_with(&failure.diagram_text()) {
        text += &section("The requests and their calls", &failure.diagram_text());
    }
    text += &section("Conditions", &failure.cause());
    let mut faults = Vec::from_iter(&results.scope.faults);
    faults.sort_by(|a, b| a.start.total_cmp(&b.start));
    let latest = &faults[faults.len().saturating_sub(MAX_FAULTS)..];
    text += &section("The last faults", &Vec::from_iter(latest.iter().copied().flat_map(describe)));
    let crash = faults.iter().rfind(|fault| kinds::find(&fault.kind).is_some_and(|kind| kind.is_crash()));
    let moment =
        if runner.plan.testbed.is_traced && needs_system_calls(failure, case) { crash.or(faults.last()) } else { None };
    if let Some(fault) = moment
        && failure.repeats == Some(true)
        && !runner.stop.is_set()
    {
        let calls = runner.inspect_at(case, fault.start + AFTER_FAULT_SECONDS, |run| last_calls(run, fault));
        text += &section(&format!("The last system calls before {:.3} s", fault.start), &calls.unwrap_or_default());
    }
    if let Some(fault) = moment {
        text += "## The files of that moment\n\n\
                 After you have repeated the run, this leaves them in `runs/replay/latest/nodes/*/data`. They are\n\
                 not redacted, so look for secrets before you share them.\n\n";
        text += &block(&[format!("assize replay runs/latest --until {:.6}s", fault.start + AFTER_FAULT_SECONDS)]);
    }
    text.trim_end().to_string() + "\n"
}

/// What happened, its picture, and the commands that repeat it.
fn first_screen(failure: &Failure, plan_name: &str) -> String {
    let mut text = "# Bug report\n\n".to_string();
    text += &block(&report::wrap(&failure.what_happened, WIDTH));
    text += &block(&[format!("{plan_name}: {}", failure.headline)]);
    text += &section("What happened", &failure.picture_text());
    if let Some(script) = &failure.script {
        text += &section("Without assize", &[format!("python3 {} URL 'Authorization: ...'", shell_word(script))]);
    }
    text += &section("Repeating it", &[format!("assize run {}", shell_word(&failure.plan))]);
    text
}

/// The diagram takes their place, unless a disk is involved.
fn needs_system_calls(failure: &Failure, case: &Case) -> bool {
    let Some(diagram) = &failure.diagram else { return true };
    // A server that calls no other keeps its data in its own files.
    let has_own_files = diagram.rows.iter().all(|row| row.from == 0 || row.to == 0);
    let involves_disk = |fault: &DrawnFault| {
        fault.kind.loses_unsynced_writes()
            || fault.kind.is_destructive()
            || fault.kind.name().ends_with("-disk")
            || fault.trigger.as_ref().is_some_and(|(point, _)| point.is_on_file())
            || (fault.kind.is_crash() && has_own_files)
    };
    case.effective_faults().any(involves_disk)
}

fn expectation(kind: FindingKind) -> &'static str {
    match (kind, kind.category()) {
        (FindingKind::NoRecovery, _) => "When the faults are over, the system serves requests again.",
        (FindingKind::LogsDiverge, _) => "All replicas apply the same entry at each index.",
        (FindingKind::ReplicasDiffer | FindingKind::ReplicaLags, _) => {
            "When the faults are over, all replicas come to hold the same data."
        }
        (FindingKind::Anomaly(RequestRace | IgnoredPrecondition | StaleCache), _) => {
            "Two requests at once end as they do one after the other, in either order."
        }
        (FindingKind::Anomaly(ListMismatch), _) => "An object and its entry in a list agree.",
        (FindingKind::Anomaly(BrokenRule), _) => "The rule below holds, also under faults.",
        (_, FindingCategory::Crash) => {
            "The program keeps running, and starts again after a crash without manual repair."
        }
        (FindingKind::ModelViolated | FindingKind::Anomaly(_), _) | (_, FindingCategory::Data) => {
            "Each acknowledged write takes effect once and is kept, and reads follow the consistency model."
        }
        _ => "The checks below hold, as they do without faults.",
    }
}

fn observations(failure: &Failure, results: &RunResults) -> Vec<String> {
    // The other findings of its run are other bugs.
    if failure.script.is_some() {
        return failure.evidence.clone();
    }
    let mut lines = Vec::new();
    for finding in symptoms::failures(results).iter().filter(|it| it.is_problem()).take(MAX_FINDINGS) {
        lines.push(finding.title());
        lines.extend(finding.evidence.iter().take(MAX_EVIDENCE_LINES).map(|line| format!("  {line}")));
    }
    if lines.is_empty() { failure.evidence.clone() } else { lines }
}

fn describe(fault: &report::Fault) -> Vec<String> {
    let title = format!("{:.3} s to {:.3} s: {} of {}", fault.start, fault.end, fault.kind, fault.nodes.join(", "));
    let evidence = fault.evidence.iter().take(MAX_EVIDENCE_LINES).map(|line| format!("  {line}"));
    [title].into_iter().chain(evidence).collect()
}

fn last_calls(run: &Path, fault: &report::Fault) -> Option<Vec<String>> {
    let all = std::fs::read_to_string(run.join("nodes").join(fault.nodes.first()?).join(RECENT_CALLS_FILE)).ok()?;
    let is_relevant = |line: &&str| !IRRELEVANT_CALLS.iter().any(|name| line.contains(&format!("] {name}(")));
    let calls = Vec::from_iter(all.lines().filter(is_relevant).map(without_data));
    Some(calls[calls.len().saturating_sub(MAX_CALLS)..].to_vec())
}

/// The start of what a call writes may be a part of a secret, which no redactor would recognise.
fn without_data(call: &str) -> String {
    match (call.find(">, \""), call.rfind("\", ")) {
        (Some(start), Some(end)) if start < end => format!("{}>, ...{}", &call[..start], &call[end + 1..]),
        _ => call.into(),
    }
}

fn section(title: &str, lines: &[String]) -> String {
    if lines.is_empty() { String::new() } else { format!("## {title}\n\n{}", block(lines)) }
}

/// An indented block has no end mark that a line could imitate.
fn block(lines: &[String]) -> String {
    let indented = |line: &String| format!("    {}\n", base::escape::printable_line(line));
    String::from_iter(lines.iter().map(indented)) + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_keep_their_paths_and_lose_their_data() {
        assert_eq!(without_data(r#"write(3</log>, "a\", b", 5) = 5"#), "write(3</log>, ..., 5) = 5");
        assert_eq!(without_data(r#"rename("a", "b")"#), r#"rename("a", "b")"#);
    }
}
