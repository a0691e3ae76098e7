//! A step that meets a fault at one of its calls must happen wholly or not at all.
//!
//! One that was acknowledged must have happened once. Any other that has happened in part is sent again.
//! Then the rows must be those of one request or of two, but the failed try may have left further new rows.

use super::examination;
use super::experiment::{LINGER, NewIds, StepExperiment};
use super::schedule::TrialSchedule;
use crate::judging::evidence::StateEvidence;
use crate::judging::model::{Execution, Order, SerialModel};
use crate::judging::pages::has_same_outcome;
use crate::judging::state::FieldId;
use crate::observing::atomicity::{NEVER, ONCE, TWICE, choose_faults};
use crate::sending::calls::{self, AimedFault};
use crate::sending::channel::Sent;

const MAX_EXAMINATIONS: usize = 2;

/// Returns false if the step makes no call that these faults may hit.
pub(super) async fn test(experiment: &mut StepExperiment<'_>) -> Sent<bool> {
    let mut model = SerialModel::default();
    experiment.extend(&mut model, &[ONCE.into()], 2).await?;
    let mut seen = Vec::new();
    for run in &model.runs {
        seen.push(calls::of_request(experiment.session, run.set, &run.responses[0], LINGER).await?.unwrap_or_default());
    }
    // Those of a poller seldom meet both runs.
    let common = seen[1].iter().filter(|call| seen[0].contains(call)).cloned().collect();
    let faults = choose_faults(experiment.session, common);
    experiment.require_visible_effect(&mut model).await?;
    let mut examinations = 0;
    for fault in &faults {
        examinations += usize::from(try_fault(experiment, &mut model, fault).await?);
        if examinations == MAX_EXAMINATIONS {
            break;
        }
    }
    examination::record_masks(experiment, &model);
    Ok(!faults.is_empty())
}

/// Returns whether the trial had to be examined.
async fn try_fault(experiment: &mut StepExperiment<'_>, model: &mut SerialModel, fault: &AimedFault) -> Sent<bool> {
    let schedule = |retries| TrialSchedule::WithFault { fault: fault.clone(), retries };
    let trial = experiment.send_trial(&schedule(false), NewIds::Unused).await?;
    let mut trial = experiment.observed(trial).await?;
    if trial.fault.is_none() {
        return Ok(false);
    }
    experiment.session.count_trial();
    let is_refused = is_refused(model, &trial);
    let has_no_effect = experiment.replay.file.undo && trial.state.is_empty();
    if model.differences(&trial.state, &[ONCE.into()]).is_empty() || (is_refused && has_no_effect) {
        return Ok(false);
    }
    if is_refused {
        experiment.retry(&mut trial).await?;
        trial = experiment.observed(trial).await?;
        experiment.extend(model, &legal_orders(&trial), 1).await?;
    }
    let known = experiment.session.examined_bugs.len();
    let wrong = wrong_fields(model, trial);
    let is_examined = examination::examine_if_new(experiment, &schedule(is_refused), model, &wrong).await?;
    // Its page may have refused it in words, although it has happened in part.
    if is_examined && !is_refused && !has_no_effect && experiment.session.examined_bugs.len() == known {
        examination::examine_if_new(experiment, &schedule(true), model, &wrong).await?;
    }
    Ok(is_examined)
}

fn wrong_fields(model: &SerialModel, trial: Execution) -> Vec<FieldId> {
    let mut orders = legal_orders(&trial);
    if model.differences(&trial.state, &orders).is_empty() {
        return Vec::new();
    }
    orders.retain(|order| !order.is_empty());
    StateEvidence { orders, trial, serial: model.clone(), effect: None }.wrong_fields()
}

/// The model begins with a run of the step alone.
pub(super) fn is_refused(model: &SerialModel, trial: &Execution) -> bool {
    !has_same_outcome(&trial.responses[0], &model.runs[0].responses[0])
}

pub(super) fn legal_orders(trial: &Execution) -> Vec<Order> {
    if trial.retry.is_some() { vec![ONCE.into(), TWICE.into(), NEVER.into()] } else { vec![ONCE.into()] }
}
