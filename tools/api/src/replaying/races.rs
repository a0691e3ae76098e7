//! Two steps at once must leave the rows of one of their serial orders.

use super::examination;
use super::experiment::{NewIds, StepExperiment};
use super::schedule::TrialSchedule;
use crate::judging::answers::ApiResponse;
use crate::judging::model::{Execution, Order, SerialModel};
use crate::judging::pages::has_same_outcome;
use crate::observing::timings;
use crate::sending::channel::Sent;

/// Each costs a dozen executions.
const MAX_EXAMINATIONS: usize = 2;

/// Returns false if the second step does not work in this state.
pub(super) async fn test(experiment: &mut StepExperiment<'_>) -> Sent<bool> {
    let mut model = SerialModel::default();
    let is_symmetric = experiment.steps[0].index == experiment.steps[1].index;
    if experiment.steps[0] != experiment.steps[1] {
        let Some(mut run) = experiment.try_first(1).await? else { return Ok(false) };
        experiment.send_next(&mut run, 0).await?;
        model.add(experiment.observed(run).await?);
    }
    experiment.extend(&mut model, &whole_orders(experiment), 1).await?;
    experiment.require_visible_effect(&mut model).await?;
    let mut examinations = 0;
    let mut has_compared = false;
    for timing in timings::draw_for_transactions(experiment.session, &model, is_symmetric).await? {
        let schedule = TrialSchedule::AtOnce(timing);
        let trial = experiment.send_trial(&schedule, NewIds::Unused).await?;
        let trial = experiment.observed(trial).await?;
        if trial.responses.iter().any(ApiResponse::is_inconclusive) {
            continue;
        }
        has_compared = true;
        experiment.session.count_trial();
        let orders = legal_orders(experiment, refusals(&model, &trial));
        for count in [1, 2] {
            for order in orders.chunks(1) {
                if !model.differences(&trial.state, &orders).is_empty() {
                    experiment.extend(&mut model, order, count).await?;
                }
            }
        }
        let wrong = model.differences(&trial.state, &orders);
        examinations += usize::from(examination::examine_if_new(experiment, &schedule, &model, &wrong).await?);
        if examinations == MAX_EXAMINATIONS {
            break;
        }
    }
    examination::record_masks(experiment, &model);
    if has_compared { Ok(true) } else { Err("at once, one of the two was never served".into()) }
}

pub(super) fn whole_orders(experiment: &StepExperiment<'_>) -> Vec<Order> {
    if experiment.steps[0] == experiment.steps[1] { vec![vec![0, 1]] } else { vec![vec![0, 1], vec![1, 0]] }
}

/// For each request, whether it has answered otherwise than alone.
pub(super) fn refusals(model: &SerialModel, trial: &Execution) -> [bool; 2] {
    [0, 1].map(|index| {
        let run = model.runs.iter().find(|run| run.order.first() == Some(&index)).unwrap_or(&model.runs[0]);
        !has_same_outcome(&trial.responses[index], &run.responses[run.order[0]])
    })
}

/// A request that was refused may have no effect.
pub(super) fn legal_orders(experiment: &StepExperiment<'_>, refusals: [bool; 2]) -> Vec<Order> {
    let second = usize::from(experiment.steps[0] != experiment.steps[1]);
    let mut orders = whole_orders(experiment);
    orders.extend(refusals[1].then(|| vec![0]));
    orders.extend(refusals[0].then(|| vec![second]));
    orders.extend((refusals == [true; 2]).then(Vec::new));
    orders.dedup();
    orders
}
