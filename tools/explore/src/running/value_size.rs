//! Drops a value size that the search has drawn and the system does not support, as when a column is
//! too narrow for it. Nobody has promised that size, so the damaged data is no finding. A crash is.

use report::{AnomalyType, FindingCategory, FindingKind};
use run::{REGISTRY, RunError};
use runner::HistoryChecker;

use crate::case::Case;
use crate::running::TrialRunner;
use crate::trial::{Outcome, Trial};

pub(crate) const SETTING: &str = "workload.value_size";

/// If no value of the trial came back whole, runs its size without faults. If none does then either,
/// marks the size as dropped and withdraws the failures that it explains. `None` if the search is over.
pub(crate) fn drop_if_unsupported(
    runner: &TrialRunner<'_>,
    mut trial: Trial,
    run: &dyn Fn(Case) -> Result<Option<Trial>, RunError>,
) -> Result<Option<Trial>, RunError> {
    let Some(size) = trial.case.settings.get(SETTING).cloned() else { return Ok(Some(trial)) };
    let is_listed = runner.plan.ranges.iter().any(|(setting, _)| setting == SETTING);
    let explained = Vec::from_iter(symptom_kinds(&trial).filter(|kind| follows_from_size(*kind)));
    let is_suspect = !explained.is_empty() || matches!(trial.outcome, Outcome::Undecided(_));
    if is_listed || !is_suspect || !reads_nothing_back(runner, &trial) {
        return Ok(Some(trial));
    }
    let mut case = trial.case.without_faults();
    case.settings.retain(|setting, _| setting == SETTING || setting == runner.plan.rate_setting);
    let Some(mut control) = run(case)? else { return Ok(None) };
    let is_unsupported = !matches!(control.outcome, Outcome::Error(_))
        && reads_nothing_back(runner, &control)
        && symptom_kinds(&control).all(follows_from_size);
    runner.remove_run(&mut control);
    trial.seconds += control.seconds;
    if is_unsupported {
        let reason = "the system does not support the drawn value size";
        if explained.is_empty() {
            trial.outcome = Outcome::Undecided(reason.into());
        }
        explained.into_iter().for_each(|kind| trial.withdraw(kind, reason));
        trial.warnings.clear();
        trial.dropped_size = Some(size);
    }
    Ok(Some(trial))
}

fn symptom_kinds(trial: &Trial) -> impl Iterator<Item = FindingKind> {
    trial.signatures.iter().map(|signature| signature.kind)
}

fn follows_from_size(kind: FindingKind) -> bool {
    match kind {
        FindingKind::Anomaly(AnomalyType::CorruptValue) | FindingKind::UnreadableKey | FindingKind::NoRecovery => true,
        _ => matches!(kind.category(), FindingCategory::Data | FindingCategory::Summary),
    }
}

fn reads_nothing_back(runner: &TrialRunner<'_>, trial: &Trial) -> bool {
    let Some(run) = &trial.run else { return false };
    HistoryChecker::from_folder(&REGISTRY, &runner.runs.join(run)).reads_nothing_back()
}
