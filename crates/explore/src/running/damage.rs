//! A node may stop after one of its files was damaged. One run cannot show that the damage was the
//! cause, so each new kind of such a stop is tried again without it.

use base::thread::lock;
use report::signature::without_numbers;
use report::{Finding, FindingKind, RunResults};
use run::RunError;
use virtual_backend::cost::CostPart;

use crate::case::Case;
use crate::kinds::{KILL, WIPE};
use crate::running::CaseRunner;
use crate::search_run::{Outcome, SearchRun};

/// Returns the run with kills in place of the damage if that fails, or else `run`. `None` if the search is over.
pub(super) fn test_excuse(
    runner: &CaseRunner<'_>,
    mut run: SearchRun,
    run_case: &dyn Fn(Case) -> Result<Option<SearchRun>, RunError>,
) -> Result<Option<SearchRun>, RunError> {
    let undamaged = without_damage(&run.case);
    if undamaged == run.case || run.symptoms().next().is_some() {
        return Ok(Some(run));
    }
    let stops = stops(runner, &run);
    if stops.iter().all(|stop| lock(&runner.excused_stops).contains(stop)) {
        return Ok(Some(run));
    }
    let Some(mut other) = run_case(undamaged)? else { return Ok(None) };
    if other.symptoms().next().is_some() {
        std::mem::swap(&mut run, &mut other);
    } else if other.outcome == Outcome::Passed {
        lock(&runner.excused_stops).extend(stops);
    }
    runner.remove_run(&mut other);
    run.add_seconds(CostPart::End, other.seconds);
    Ok(Some(run))
}

fn without_damage(case: &Case) -> Case {
    let mut case = case.clone();
    for fault in case.faults.iter_mut().filter(|fault| fault.kind.is_destructive() && *fault.kind != WIPE) {
        fault.kind = &KILL;
        fault.options.remove("file");
    }
    case
}

/// Stops are told apart by their exits and the lines that they quote.
fn stops(runner: &CaseRunner<'_>, run: &SearchRun) -> Vec<String> {
    let results: RunResults = runner.folder(run).and_then(|it| it.read_json("results.json")).unwrap_or_default();
    let describe = |stop: &Finding| {
        let lines = String::from_iter(stop.evidence.iter().map(|line| without_numbers(&line.text)));
        lines + stop.field("exit").unwrap_or_default()
    };
    results.findings.iter().filter(|finding| finding.kind == FindingKind::DamageDetected).map(describe).collect()
}
