//! Two operations at once must end as one of their serial orders does.

use std::collections::VecDeque;

use super::experiment::{self, Experiment};
use super::serial::{self, Suspects};
use super::timings::{self, PairTiming};
use crate::file::template::ETAG;
use crate::file::{ApiFile, ApiOperation, OperationKind};
use crate::judging::answers::ApiResponse;
use crate::judging::evidence::PreconditionEvidence;
use crate::judging::model::{Execution, Order, SerialModel};
use crate::judging::state::{STATUS, TAG};
use crate::output::{explanation, findings};
use crate::sending::channel::{Sent, attempt};
use crate::sending::{calls, objects, removal};
use crate::session::ApiSession;

/// A pair whose states keep turning out legal after a wait is not worth more waits.
const MAX_CLEARED_SUSPECTS: usize = 2;

pub(crate) async fn test(session: &mut ApiSession, pair: &[ApiOperation]) -> Sent<()> {
    for experiment in experiments(&session.api, pair) {
        if shows_bug(session, &experiment).await? {
            break;
        }
    }
    Ok(())
}

fn experiments(api: &ApiFile, pair: &[ApiOperation]) -> Vec<Experiment> {
    let mut all = vec![Experiment::new(api, pair)];
    if !pair[0].request.has_unique_value() {
        return all;
    }
    if pair[0] == pair[1] {
        // Two values, beside the same request twice.
        all.insert(0, Experiment { variants: vec![0, 1], ..Experiment::new(api, pair) });
    } else if pair[1].kind == OperationKind::Read && pair[0].kind == OperationKind::Update {
        // An earlier write empties a cache that the creation has filled.
        all[0].operations[1].before.push(pair[0].name.clone());
        all[0].variants[0] = 1;
    }
    all
}

async fn shows_bug(session: &mut ApiSession, experiment: &Experiment) -> Sent<bool> {
    let whole_orders = whole_orders(experiment);
    let mut model = session.new_model();
    serial::extend(session, &mut model, experiment, &whole_orders, 1).await?;
    for (index, operation) in experiment.operations.iter().enumerate() {
        if !model.responses(&[index]).iter().any(|response| response.is_success()) {
            experiment::require_success(session, operation).await?;
        }
    }
    let mut cleared = 0;
    let mut has_seen_indirect = false;
    let mut has_compared = false;
    let mut timings = VecDeque::from(timings::draw(session, experiment, &model).await?);
    while let Some(timing) = timings.pop_front() {
        let race = run_at_once(session, experiment, &timing).await?;
        if race.responses.iter().any(ApiResponse::is_inconclusive) {
            continue;
        }
        has_compared = true;
        session.channel.count_comparison();
        if ignored_precondition(&session.api, experiment, &model, &race).is_some() {
            serial::extend(session, &mut model, experiment, &whole_orders, 3).await?;
        }
        if let Some(evidence) = ignored_precondition(&session.api, experiment, &model, &race) {
            findings::ignored_precondition(session, experiment, evidence);
            return Ok(true);
        }
        let mut orders = Vec::new();
        // The second runs show what the answers of a success have in common, and so may add orders.
        for count in [1, 2, 2] {
            orders = [whole_orders.clone(), orders_without_refused(experiment, &model, &race)].concat();
            if !model.differences(&race.state, &orders).is_empty() {
                serial::extend(session, &mut model, experiment, &orders, count).await?;
            }
        }
        session.record.add_masks(&model.masks, &experiment.views);
        let fields = model.differences(&race.state, &orders);
        if fields.is_empty() {
            unusual_statuses(experiment, &model, &race).into_iter().for_each(|note| session.record.note(note));
            removal::remove(session, race.set).await?;
            continue;
        }
        if findings::is_known_race(&session.record, &session.api, experiment, &fields, &race) {
            return Ok(true);
        }
        // A slow background job may have met this one trial, and would not come again while we wait.
        serial::extend(session, &mut model, experiment, &[Order::new()], 1).await?;
        let is_direct = fields.iter().any(|field| field.field == STATUS || model.has_effect_on(field));
        if !is_direct && !std::mem::replace(&mut has_seen_indirect, true) {
            timings.push_back(timing);
            continue;
        }
        if serial::shows_by_chance(session, &mut model, experiment, &orders, &race.state).await? {
            continue;
        }
        let settle = session.settings.settle;
        let suspects =
            Suspects { executions: vec![race], orders: &orders, masks: model.masks.clone(), effect: None, settle };
        if let Some(violation) = serial::confirm(session, experiment, suspects).await? {
            findings::race(session, experiment, violation);
            return Ok(true);
        }
        cleared += 1;
        if cleared == MAX_CLEARED_SUSPECTS {
            break;
        }
    }
    if has_compared { Ok(false) } else { Err("at once, one of the two was never served".into()) }
}

fn whole_orders(experiment: &Experiment) -> Vec<Order> {
    let Experiment { operations, variants, .. } = experiment;
    // A read before the write may itself leave a cache stale.
    match operations.iter().position(|operation| operation.kind == OperationKind::Read) {
        Some(read) => vec![vec![1 - read, read]],
        None if operations[0] == operations[1] && variants[0] == variants[1] => vec![vec![0, 1]],
        None => vec![vec![0, 1], vec![1, 0]],
    }
}

/// An application may refuse a request because of the other, so that it has no effect.
fn orders_without_refused(experiment: &Experiment, model: &SerialModel, race: &Execution) -> Vec<Order> {
    let is_one_operation = experiment.operations[0].name == experiment.operations[1].name;
    let alike = |index| if is_one_operation { vec![0, 1] } else { vec![index] };
    match [0, 1].map(|index| model.acknowledges(&race.responses[index], &alike(index))) {
        [true, true] => Vec::new(),
        [true, false] => vec![vec![0]],
        [false, true] => vec![vec![1]],
        [false, false] => vec![vec![0], vec![1], Vec::new()],
    }
}

async fn run_at_once(session: &mut ApiSession, experiment: &Experiment, timing: &PairTiming) -> Sent<Execution> {
    let (mut execution, requests) = experiment.prepare(session).await?;
    let both = [0, 1]
        .map(|index| (experiment.operations[index].name.as_str(), &requests[index].request, timing.starts[index]));
    if let Some((index, delay)) = &timing.delayed {
        let id = delay.start(session, execution.set).await?;
        let responses = attempt(session.client.send_at_once(&both).await)?;
        if calls::heal(session, id).await? {
            let text = delay.to_string().replace(TAG, &session.objects.tag(execution.set));
            execution.fault = Some(format!("{text}, in {}", explanation::letter(*index)));
            session.record.add_call_fault(&experiment.operations[*index].name, delay);
        }
        execution.responses = responses?;
    } else {
        execution.responses = session.client.send_at_once(&both).await?;
    }
    for (index, response) in execution.responses.iter().enumerate() {
        objects::note_response(session, execution.set, &experiment.operations[index], &requests[index], response);
    }
    experiment.recreate_parent(session, &execution).await?;
    experiment.observe(session, &mut execution).await?;
    Ok(execution)
}

fn ignored_precondition(
    api: &ApiFile,
    experiment: &Experiment,
    model: &SerialModel,
    race: &Execution,
) -> Option<PreconditionEvidence> {
    // RFC 9110, 13.1.1, allows success if the same change has been made already.
    let is_same_request = whole_orders(experiment).len() == 1;
    if is_same_request || !experiment.operations.iter().all(|operation| api.is_conditional(operation)) {
        return None;
    }
    let changes_etag = |it: &ApiOperation| {
        it.kind == OperationKind::Update && it.request.has(ETAG) && it.resource == experiment.operations[0].resource
    };
    let must_conflict = experiment.operations.iter().all(changes_etag);
    Some(PreconditionEvidence { trial: race.clone(), serial: model.clone(), must_conflict })
        .filter(|it| it.is_violated())
}

fn unusual_statuses(experiment: &Experiment, model: &SerialModel, race: &Execution) -> Option<String> {
    let statuses = |execution: &Execution| {
        let is_compared = |index: &usize| {
            experiment.operations[*index].kind != OperationKind::Read || execution.responses[*index].meaning >= 500
        };
        let mut statuses =
            Vec::from_iter((0..2).filter(is_compared).map(|index| execution.responses[index].meaning.to_string()));
        statuses.sort();
        statuses.join(" and ")
    };
    let [one, other] = [0, 1].map(|index| &experiment.operations[index].name);
    let (at_once, in_turn) = (statuses(race), statuses(&model.runs[0]));
    let note = format!("`{one}` beside `{other}` got {at_once} (in turn {in_turn}), and left a legal state");
    model.runs.iter().all(|run| statuses(run) != at_once).then_some(note)
}
