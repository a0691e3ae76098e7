//! A node may stop after one of its files was damaged. One run cannot show that the damage was the
//! cause, so each new kind of such a stop is tried again without it.

use base::thread::lock;
use report::signature::without_numbers;
use report::{Finding, FindingKind, RunResults};
use run::RunError;
use virtual_backend::cost::CostPart;

use crate::case::Case;
use crate::kinds::{KILL, WIPE};
use crate::running::TrialRunner;
use crate::trial::{Outcome, Trial};

/// Returns the run with kills in place of the damage if that fails, or else `trial`. `None` if the search is over.
pub(super) fn test_excuse(
    runner: &TrialRunner<'_>,
    mut trial: Trial,
    run: &dyn Fn(Case) -> Result<Option<Trial>, RunError>,
) -> Result<Option<Trial>, RunError> {
    let undamaged = without_damage(&trial.case);
    if undamaged == trial.case || trial.symptoms().next().is_some() {
        return Ok(Some(trial));
    }
    let stops = stops(runner, &trial);
    if stops.iter().all(|stop| lock(&runner.excused_stops).contains(stop)) {
        return Ok(Some(trial));
    }
    let Some(mut other) = run(undamaged)? else { return Ok(None) };
    if other.symptoms().next().is_some() {
        std::mem::swap(&mut trial, &mut other);
    } else if other.outcome == Outcome::Passed {
        lock(&runner.excused_stops).extend(stops);
    }
    runner.remove_run(&mut other);
    trial.add_seconds(CostPart::End, other.seconds);
    Ok(Some(trial))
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
fn stops(runner: &TrialRunner<'_>, trial: &Trial) -> Vec<String> {
    let results: RunResults = runner.folder(trial).and_then(|it| it.read_json("results.json")).unwrap_or_default();
    let describe = |stop: &Finding| {
        let lines = String::from_iter(stop.evidence.iter().map(|line| without_numbers(&line.text)));
        lines + stop.field("exit").unwrap_or_default()
    };
    results.findings.iter().filter(|finding| finding.kind == FindingKind::DamageDetected).map(describe).collect()
}
