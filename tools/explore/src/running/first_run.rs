//! The first run of a search has no faults. It shows that the plan works, and what later runs can aim
//! at. It also tries the ways to save work, and gives up each with which the plan does not pass.
//!
//! All decisions count system calls, so a busy machine does not change them.

use report::{Finding, FindingCategory};
use run::RunError;
use runner::seeds::SeedJob;
use serde::{Deserialize, Serialize};
use virtual_backend::cost::CostPart;

use crate::case::Case;
use crate::coverage::rates::CHEAP_RUN_CALLS;
use crate::running::TrialRunner;
use crate::space::BasePlan;
use crate::trial::{Outcome, Trial};

/// The length of a short load. The runs with faults show what comes later.
const LOAD_MS: u64 = 3_000;
/// Replicas also work without requests, so a longer load may be expensive at any rate.
const LONG_LOAD_MS: u64 = 10_000;
/// The crash points of one node need several moments to aim at, so its whole load may cost more.
const CHEAP_CALLS_OF_ONE_NODE: u64 = 5 * CHEAP_RUN_CALLS;
/// A first start of commands with fewer system calls is not worth saving.
const MIN_BOOT_CALLS: u64 = 10_000;
/// A start from saved disks may take this share of a first start.
const MAX_RESTART_SHARE: f64 = 0.7;

/// Which runs begin with the disks of a saved start.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum SavedStartUse {
    /// It would save little.
    #[default]
    None,
    /// None so far, but the first start is expensive.
    Untested,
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
    let attempts = attempts(plan, seed);
    let light = light_case(plan, &attempts[0]);
    for case in light.clone().into_iter().chain(attempts) {
        let is_light = light.as_ref() == Some(&case);
        let Some(mut trial) = runner.run(case, 0, &|| false)? else { return Ok(None) };
        trial.is_light = is_light;
        if trial.case.uses_saved_start {
            failure_from_saved = Some(trial.outcome.clone()).filter(|outcome| *outcome != Outcome::Passed);
        }
        let is_final = is_final(&trial, plan);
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
        _ if trial.outcome != Outcome::Passed => SavedStartUse::None,
        _ if trial.cost.calls_before_load < MIN_BOOT_CALLS => SavedStartUse::None,
        _ if plan.varies_first_start() => SavedStartUse::Impossible("`explore.settings` varies the system".into()),
        _ => SavedStartUse::Untested,
    });
    Ok(Some(trial))
}

/// The cheapest case, and then each with one saving less.
fn attempts(plan: &BasePlan, seed: u64) -> Vec<Case> {
    let records_functions =
        plan.records_functions() && !plan.has_recording && (plan.applications.is_empty() || plan.is_for_command);
    let plain = Case { seed, records_functions, ..Case::default() };
    let mut case = Case { takes_shortcuts: plan.may_take_shortcuts, ..plain.clone() };
    let mut cases = Vec::from_iter(plan.has_tests.then_some(plain));
    cases.push(case.clone());
    case.uses_saved_start =
        plan.is_traced && (plan.has_containers || plan.has_preload) && plan.saved_start_obstacle.is_none();
    cases.push(case.clone());
    if !plan.applications.is_empty() && !plan.has_recording {
        cases.extend(with_short_load(plan, &case));
    }
    cases.dedup();
    cases.reverse();
    cases
}

/// `None` if the plan's load cannot be shortened.
fn with_short_load(plan: &BasePlan, case: &Case) -> Option<Case> {
    let mut case = case.clone();
    case.set_load_ms(LOAD_MS);
    let may_be_short = case.takes_shortcuts && plan.has_steady_load && plan.load_ms > LOAD_MS;
    (may_be_short && plan.render(&case).is_ok()).then_some(case)
}

/// The case with a short load at the lowest rate, if the whole load may be expensive.
fn light_case(plan: &BasePlan, case: &Case) -> Option<Case> {
    let has_many_operations = plan.lower_rates.len() >= 2;
    let is_long = plan.node_count > 1 && plan.load_ms > LONG_LOAD_MS;
    if plan.has_api || !plan.applications.is_empty() || !(has_many_operations || is_long) {
        return None;
    }
    let mut case = case.clone();
    if plan.ranges.iter().all(|(setting, _)| setting != plan.rate_setting) {
        case.settings.extend(plan.lower_rates.last().map(|rate| (plan.rate_setting.to_string(), rate.clone())));
    }
    with_short_load(plan, &case)
}

/// Whether no further attempt is needed. The whole load shows more, so it follows a light one if it is cheap.
fn is_final(trial: &Trial, plan: &BasePlan) -> bool {
    if trial.outcome != Outcome::Passed {
        return !trial.case.uses_saved_start && stands(trial);
    }
    let (_, calls) = trial.work_at_full_rate(plan);
    let cheap_calls = if plan.node_count > 1 { CHEAP_RUN_CALLS } else { CHEAP_CALLS_OF_ONE_NODE };
    !trial.is_light || calls >= cheap_calls
}

/// Whether neither a shorter load nor a shortcut can explain how it ended.
fn stands(trial: &Trial) -> bool {
    let is_certain =
        |finding: &Finding| matches!(finding.kind.category(), FindingCategory::Crash | FindingCategory::Data);
    let has_not_started = matches!(trial.outcome, Outcome::Error(_));
    has_not_started || trial.findings.iter().any(is_certain)
}

/// Compares a short run from saved disks with the first run. `None` if the search is over.
pub(crate) fn try_saved_start(
    runner: &TrialRunner<'_>,
    first: &Trial,
    job: &SeedJob<'_>,
) -> Result<Option<SavedStartUse>, RunError> {
    let case = Case { uses_saved_start: true, records_functions: false, ..first.case.clone() };
    let case = with_short_load(runner.plan, &case).unwrap_or(case);
    let Some(mut restored) = runner.run(case, job.worker, &|| job.is_obsolete())? else { return Ok(None) };
    runner.remove_run(&mut restored);
    let share = restored.cost.calls_before_load as f64 / first.cost.calls_before_load as f64;
    Ok(Some(match &restored.outcome {
        Outcome::Passed if share <= MAX_RESTART_SHARE => SavedStartUse::Most,
        Outcome::Passed => SavedStartUse::None,
        failure => SavedStartUse::from_failure(failure),
    }))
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
            SavedStartUse::None | SavedStartUse::Untested | SavedStartUse::Impossible(_) => 0.0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cluster;

    #[test]
    fn a_small_plan_has_no_light_run() {
        let plan = cluster("phases.load = '10s'");
        assert_eq!(light_case(&plan, &attempts(&plan, 1)[0]), None);
    }

    #[test]
    fn the_whole_load_follows_a_light_run_only_if_it_is_cheap_or_needed_for_a_verdict() {
        let mut plan = cluster("");
        plan.lower_rates = vec!["2/s".into()];
        let case = light_case(&plan, &attempts(&plan, 1)[0]).unwrap();
        assert_eq!(Vec::from_iter(case.settings.values()), ["2/s", "3000ms"]);
        let run = |calls, outcome| Trial { is_light: true, calls, ..Trial::new(case.clone(), outcome) };
        assert!(is_final(&run(2_000, Outcome::Passed), &plan));
        assert!(!is_final(&run(1_000, Outcome::Passed), &plan));
        assert!(!is_final(&run(2_000, Outcome::Undecided("no reads".into())), &plan));
    }
}
