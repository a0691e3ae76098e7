//! The first run of a search has no faults. It shows that the plan works, and what later runs can aim
//! at. It also tries the ways to save work, and gives up each with which the plan does not pass.

use report::{Finding, FindingCategory};
use run::RunError;
use serde::{Deserialize, Serialize};
use virtual_backend::cost::CostPart;

use crate::case::Case;
use crate::running::TrialRunner;
use crate::space::BasePlan;
use crate::trial::{Outcome, Trial};

/// Its load behind an application, unless the plan has less. The runs with faults show what comes later.
const LOAD_MS: u64 = 3_000;
/// A quicker first start of commands is not worth saving.
const MIN_BOOT_SECONDS: f64 = 1.0;
/// A start from saved disks may take this share of a first start.
const MAX_RESTART_SHARE: f64 = 0.7;

/// Which runs begin with the disks of a saved start.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum SavedStartUse {
    /// It would save little.
    #[default]
    None,
    All,
    /// The others test the first start.
    Most,
    /// For this reason.
    Impossible(String),
}

/// `None` if the user has stopped the search.
pub(crate) fn run(runner: &TrialRunner<'_>, seed: u64) -> Result<Option<Trial>, RunError> {
    let plan = runner.plan;
    let mut failure_from_saved = None;
    let mut kept: Option<Trial> = None;
    for case in attempts(plan, seed) {
        let Some(mut trial) = runner.run(case, 0, &|| false)? else { return Ok(None) };
        if trial.case.uses_saved_start {
            failure_from_saved = Some(trial.outcome.clone()).filter(|outcome| *outcome != Outcome::Passed);
        }
        let is_final = trial.outcome == Outcome::Passed || (!trial.case.uses_saved_start && stands(&trial));
        if let Some(mut other) = kept.take() {
            // The shortcuts are not to blame.
            if !is_final && other.case.takes_shortcuts && !trial.case.takes_shortcuts {
                std::mem::swap(&mut trial, &mut other);
            }
            trial.add_seconds(CostPart::Preparation, other.seconds);
            runner.remove_run(&mut other);
        }
        kept = Some(trial);
        if is_final {
            break;
        }
    }
    let Some(mut trial) = kept else { return Ok(None) };
    trial.saved_start = Some(match (plan.saved_start_obstacle, failure_from_saved) {
        _ if !plan.is_traced => SavedStartUse::None,
        (Some(obstacle), _) => SavedStartUse::Impossible(obstacle.into()),
        (_, Some(failure)) if failure != trial.outcome => SavedStartUse::from_failure(&failure),
        _ if plan.has_containers || plan.has_preload => SavedStartUse::All,
        _ => try_saved_start(runner, &mut trial)?,
    });
    Ok(Some(trial))
}

/// The cheapest case, and then each with one saving less.
fn attempts(plan: &BasePlan, seed: u64) -> Vec<Case> {
    let plain =
        Case { seed, records_functions: plan.records_functions() && plan.applications.is_empty(), ..Case::default() };
    let mut case = Case { takes_shortcuts: plan.may_take_shortcuts, ..plain.clone() };
    let mut cases = Vec::from_iter(plan.has_tests.then_some(plain));
    cases.push(case.clone());
    case.uses_saved_start =
        plan.is_traced && (plan.has_containers || plan.has_preload) && plan.saved_start_obstacle.is_none();
    cases.push(case.clone());
    case.set_load_ms(LOAD_MS);
    // A store's crash points need several moments to aim at, which only the whole load shows.
    let may_be_short = !plan.applications.is_empty() && case.takes_shortcuts && plan.has_steady_load;
    if may_be_short && plan.load_ms > LOAD_MS && plan.render(&case).is_ok() {
        cases.push(case);
    }
    cases.dedup();
    cases.reverse();
    cases
}

/// Whether neither a shorter load nor a shortcut can explain how it ended.
fn stands(trial: &Trial) -> bool {
    let is_certain =
        |finding: &Finding| matches!(finding.kind.category(), FindingCategory::Crash | FindingCategory::Data);
    let has_not_started = matches!(trial.outcome, Outcome::Error(_));
    has_not_started || trial.findings.iter().any(is_certain)
}

/// Repeats a run whose first start was slow, from saved disks.
fn try_saved_start(runner: &TrialRunner<'_>, first: &mut Trial) -> Result<SavedStartUse, RunError> {
    let start_seconds = |trial: &Trial| trial.cost.of(CostPart::Files) + trial.cost.of(CostPart::Boot);
    if first.outcome != Outcome::Passed || start_seconds(first) < MIN_BOOT_SECONDS {
        return Ok(SavedStartUse::None);
    }
    let case = Case { uses_saved_start: true, records_functions: false, ..first.case.clone() };
    let Some(mut restored) = runner.run(case, 0, &|| false)? else { return Ok(SavedStartUse::None) };
    runner.remove_run(&mut restored);
    first.add_seconds(CostPart::Preparation, restored.seconds);
    Ok(match &restored.outcome {
        Outcome::Passed if start_seconds(&restored) <= MAX_RESTART_SHARE * start_seconds(first) => SavedStartUse::Most,
        Outcome::Passed => SavedStartUse::None,
        failure => SavedStartUse::from_failure(failure),
    })
}

impl SavedStartUse {
    fn from_failure(outcome: &Outcome) -> SavedStartUse {
        let reason = match outcome {
            Outcome::Failed(symptoms) => symptoms.first().map(String::as_str),
            Outcome::Undecided(reason) | Outcome::Error(reason) => reason.lines().next(),
            Outcome::Passed | Outcome::Excused => None,
        };
        SavedStartUse::Impossible(format!(
            "a run with `virtual.saved_start` does not pass: {}",
            reason.unwrap_or_default()
        ))
    }

    /// The share of the new cases.
    pub(crate) fn share(&self) -> f64 {
        match self {
            SavedStartUse::All => 1.0,
            SavedStartUse::Most => 0.9,
            SavedStartUse::None | SavedStartUse::Impossible(_) => 0.0,
        }
    }
}
