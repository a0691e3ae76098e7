//! Drops a value size that the search has drawn and the system does not support, as when a column is
//! too narrow for it. Nobody has promised that size, so the damaged data is no finding. A crash is.

use report::{AnomalyType, FindingCategory, FindingKind};
use run::{REGISTRY, RunError};
use runner::HistoryChecker;

use crate::case::Case;
use crate::running::CaseRunner;
use crate::search_run::{Outcome, SearchRun};

pub(crate) const SETTING: &str = "workload.value_size";

/// If no value came back whole, runs its size without faults. If none does then either,
/// marks the size as dropped and withdraws the failures that it explains. `None` if the search is over.
pub(crate) fn drop_if_unsupported(
    runner: &CaseRunner<'_>,
    mut run: SearchRun,
    run_case: &dyn Fn(Case) -> Result<Option<SearchRun>, RunError>,
) -> Result<Option<SearchRun>, RunError> {
    let Some(size) = run.case.settings.get(SETTING).cloned() else { return Ok(Some(run)) };
    let is_listed = runner.plan.ranges.iter().any(|(setting, _)| setting == SETTING);
    let explained = Vec::from_iter(symptom_kinds(&run).filter(|kind| follows_from_size(*kind)));
    let is_suspect = !explained.is_empty() || matches!(run.outcome, Outcome::Undecided(_));
    if is_listed || !is_suspect || !reads_nothing_back(runner, &run) {
        return Ok(Some(run));
    }
    let mut case = run.case.without_faults();
    case.settings.retain(|setting, _| setting == SETTING || setting == runner.plan.load.rate_setting);
    let Some(mut control) = run_case(case)? else { return Ok(None) };
    let is_unsupported = !matches!(control.outcome, Outcome::Error(_))
        && reads_nothing_back(runner, &control)
        && symptom_kinds(&control).all(follows_from_size);
    runner.remove_run(&mut control);
    run.seconds += control.seconds;
    if is_unsupported {
        let reason = "the system does not support the drawn value size";
        if explained.is_empty() {
            run.outcome = Outcome::Undecided(reason.into());
        }
        explained.into_iter().for_each(|kind| run.withdraw(kind, reason));
        run.warnings.clear();
        run.failure.dropped_size = Some(size);
    }
    Ok(Some(run))
}

fn symptom_kinds(run: &SearchRun) -> impl Iterator<Item = FindingKind> {
    run.failure.signatures.iter().map(|signature| signature.kind)
}

fn follows_from_size(kind: FindingKind) -> bool {
    match kind {
        FindingKind::Anomaly(AnomalyType::CorruptValue) | FindingKind::UnreadableKey | FindingKind::NoRecovery => true,
        _ => matches!(kind.category(), FindingCategory::Data | FindingCategory::Summary),
    }
}

fn reads_nothing_back(runner: &CaseRunner<'_>, run: &SearchRun) -> bool {
    let Some(name) = &run.folder_name else { return false };
    HistoryChecker::from_folder(&REGISTRY, &runner.runs.join(name)).reads_nothing_back()
}
