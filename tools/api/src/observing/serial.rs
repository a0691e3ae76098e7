//! Sends the serial runs that a trial is compared with, and confirms that a state stays wrong.

use std::collections::BTreeSet;
use std::time::Duration;

use super::experiment::Experiment;
use crate::file::{ApiOperation, OperationKind};
use crate::judging::evidence::{RequestEffect, StateEvidence};
use crate::judging::model::{Execution, Order, SerialModel};
use crate::judging::state::{ApiState, FieldId, STATUS, TAG};
use crate::sending::channel::Sent;
use crate::sending::removal;
use crate::session::ApiSession;

/// The pause between two operations in the slow one of the serial runs that confirm a violation.
pub(crate) const SLOW_PAUSE: Duration = Duration::from_secs(1);
/// So many serial runs show a value that one in ten has by chance, but for 2 times in 1000. A number
/// that is off is seldom chance.
const RUNS_AGAINST_CHANCE: usize = 60;
const RUNS_AGAINST_CHANCE_OF_NUMBER: usize = 12;
const CONFIRMING_RUNS: usize = 3;

/// Executions whose state is not legal at first sight.
pub(crate) struct Suspects<'a> {
    pub executions: Vec<Execution>,
    pub orders: &'a [Order],
    pub masks: BTreeSet<String>,
    pub effect: Option<RequestEffect>,
    pub settle: Duration,
}

/// A state that has stayed wrong.
pub(crate) struct Violation {
    pub evidence: StateEvidence,
    pub waited: Duration,
}

/// Runs each order until the model has `count` runs of it.
pub(crate) async fn extend(
    session: &mut ApiSession,
    model: &mut SerialModel,
    experiment: &Experiment,
    orders: &[Order],
    count: usize,
) -> Sent<()> {
    for order in orders {
        while model.runs.iter().filter(|run| run.order == *order).count() < count {
            let run = experiment.run_in_turn(session, order).await?;
            removal::remove(session, run.set).await?;
            model.add(run);
        }
    }
    Ok(())
}

/// Repeats the serial runs, and returns whether one has the same state: a payment may be declined
/// now and then, whatever else happens.
pub(crate) async fn shows_by_chance(
    session: &mut ApiSession,
    model: &mut SerialModel,
    experiment: &Experiment,
    orders: &[Order],
    state: &ApiState,
) -> Sent<bool> {
    let fields = model.differences(state, orders);
    let runs_needed = |field: &FieldId| {
        let values = [state, &model.runs[0].state].map(|state| state.show(field));
        let is_set = |it: &ApiOperation| it.kind == OperationKind::Update && it.changes.contains(&field.name());
        if field.field == STATUS || values.iter().any(|it| it.contains(TAG)) || experiment.operations.iter().any(is_set)
        {
            0
        } else if values[0].parse::<f64>().is_ok() && model.has_effect_on(field) {
            RUNS_AGAINST_CHANCE_OF_NUMBER
        } else {
            RUNS_AGAINST_CHANCE
        }
    };
    let runs = fields.iter().map(runs_needed).min().unwrap_or(0);
    for count in 1..=runs / orders.len() {
        extend(session, model, experiment, orders, count).await?;
        if model.differences(state, orders).is_empty() {
            session.random_fields.extend(fields.iter().map(FieldId::name).filter(|name| model.masks.contains(name)));
            session.record.add_masks(&model.masks, &experiment.views);
            return Ok(true);
        }
    }
    Ok(false)
}

/// Gives the application time, and returns the first suspect that stays wrong. New serial runs wait
/// just as long and are read at the same times, so that background jobs and shared values affect all.
pub(crate) async fn confirm(
    session: &mut ApiSession,
    experiment: &Experiment,
    mut suspects: Suspects<'_>,
) -> Sent<Option<Violation>> {
    let mut runs = confirming_runs(session, experiment, suspects.orders).await?;
    let mut violation = None;
    let mut waited = Duration::ZERO;
    for wait in [suspects.settle / 10, suspects.settle * 3 / 10, suspects.settle * 6 / 10] {
        session.channel.sleep(wait).await?;
        waited += wait;
        let mut model = SerialModel { runs: Vec::new(), masks: suspects.masks.clone() };
        for (run, is_slow) in &mut runs {
            experiment.observe(session, run).await?;
            // What a pause changes is another legal state, and no noise.
            if *is_slow { model.runs.push(run.clone()) } else { model.add(run.clone()) }
        }
        let mut first_wrong = None;
        for mut execution in std::mem::take(&mut suspects.executions) {
            let earlier = execution.state.clone();
            experiment.observe(session, &mut execution).await?;
            // A field that still changes counts reads, or time.
            if violation.is_some() {
                model.masks.extend(earlier.unstable_fields(&execution.state));
            }
            let evidence = StateEvidence {
                trial: execution,
                orders: suspects.orders.to_vec(),
                serial: model.clone(),
                effect: suspects.effect.clone(),
            };
            if !evidence.wrong_fields().is_empty() {
                suspects.executions.push(evidence.trial.clone());
                first_wrong.get_or_insert(evidence);
            }
        }
        let Some(evidence) = first_wrong else { return Ok(None) };
        violation = Some(Violation { evidence, waited });
    }
    Ok(violation)
}

/// Each with whether it has paused between its operations.
async fn confirming_runs(
    session: &mut ApiSession,
    experiment: &Experiment,
    orders: &[Order],
) -> Sent<Vec<(Execution, bool)>> {
    // All objects exist before any is deleted, so that no two get the same id.
    let mut prepared = Vec::new();
    for order in orders {
        for number in 1..=CONFIRMING_RUNS {
            prepared.push((experiment.prepare(session).await?, order, number == CONFIRMING_RUNS && order.len() > 1));
        }
    }
    let mut runs = Vec::new();
    for ((mut execution, requests), order, is_slow) in prepared {
        let pause = if is_slow { SLOW_PAUSE } else { Duration::ZERO };
        experiment.send_in_turn(session, &mut execution, &requests, order, pause).await?;
        // A suspect was read at once too, which may have filled a cache.
        experiment.observe(session, &mut execution).await?;
        runs.push((execution, is_slow));
    }
    Ok(runs)
}
