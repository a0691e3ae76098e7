//! Why a run without faults does not pass, in its own words, and whether any run can have a verdict.

use report::{Finding, FindingCategory, FindingKind, RunResults};
use run::RunError;
use run::record::RunRecord;
use virtual_backend::REAL_TIME_HINT;

use crate::case::Case;
use crate::running::CaseRunner;
use crate::search_run::{Outcome, SearchRun};

/// Faults, a longer load or a lower rate may decide a run that has only these.
const DEPENDS_ON_DRAWS: [FindingKind; 5] = [
    FindingKind::ModelUndecided,
    FindingKind::TasksUndecided,
    FindingKind::TestNotRun,
    FindingKind::TestsMetNoFault,
    FindingKind::TestsShowNoRecovery,
];

/// All reasons of a run, what its findings add to them, and its notes.
pub(crate) fn explain(runner: &CaseRunner<'_>, run: &SearchRun) -> Vec<String> {
    let results = results(runner, run);
    let mut lines = match &run.outcome {
        Outcome::Error(error) => Vec::from_iter(error.lines().map(String::from)),
        _ => results.reasons,
    };
    for finding in results.findings.iter().filter(|finding| !finding.is_failure()) {
        if !lines.iter().any(|line| line.contains(&finding.detail)) {
            lines.push(finding.sentence());
        }
        if is_undecided(finding) {
            lines.extend(finding.evidence.iter().map(ToString::to_string));
        }
    }
    let record: RunRecord = runner.folder(run).and_then(|folder| folder.read_json("run.json")).unwrap_or_default();
    let notes =
        if results.notes.is_empty() { record.notes.into_iter().map(|it| it.text).collect() } else { results.notes };
    // In virtual time, the first note only describes the testbed.
    let notes = notes.into_iter().skip(usize::from(runner.plan.testbed.is_traced));
    lines.extend(notes.filter(|note| !runner.plan.warnings.contains(note)).map(|note| format!("note: {note}")));
    lines
}

/// The error of a search whose first run has ended with one.
pub(crate) fn start_error(runner: &CaseRunner<'_>, first: &SearchRun) -> RunError {
    let mut lines = explain(runner, first);
    // In all other cases the run itself knows whether that can help.
    if runner.plan.testbed.is_traced && first.seconds > runner.timeout.as_secs_f64() {
        lines.push(REAL_TIME_HINT.into());
    }
    RunError::Unavailable(format!("the plan does not run even without faults: {}", lines.join("\n")))
}

/// Whether a run lacks a verdict for a reason that no draw changes.
pub(crate) fn points_to_plan(runner: &CaseRunner<'_>, run: &SearchRun) -> bool {
    let is_lasting = |finding: &Finding| is_undecided(finding) && !DEPENDS_ON_DRAWS.contains(&finding.kind);
    !run.has_verdict() && results(runner, run).findings.iter().any(is_lasting)
}

pub(crate) fn has_old_data(runner: &CaseRunner<'_>, run: &SearchRun) -> bool {
    !run.has_verdict() && results(runner, run).findings.iter().any(|it| it.kind == FindingKind::OldData)
}

/// Runs the plan as it is, without faults. If that confirms a suspicion, returns its reasons.
pub(crate) fn run_control(
    runner: &CaseRunner<'_>,
    seed: u64,
    worker: usize,
    confirms: impl Fn(&SearchRun) -> bool,
) -> Result<Vec<String>, RunError> {
    let Some(mut control) = runner.run(Case { seed, ..Case::default() }, worker, &|| false)? else {
        return Ok(Vec::new());
    };
    let reasons = if confirms(&control) { explain(runner, &control) } else { Vec::new() };
    runner.remove_run(&mut control);
    Ok(reasons)
}

fn is_undecided(finding: &Finding) -> bool {
    finding.kind.category() == FindingCategory::Undecided
}

fn results(runner: &CaseRunner<'_>, run: &SearchRun) -> RunResults {
    runner.folder(run).and_then(|folder| folder.read_json("results.json")).unwrap_or_default()
}
