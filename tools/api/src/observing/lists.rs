//! Observes an object beside its entry in a list, around one write.

use std::time::Duration;

use super::experiment::Experiment;
use super::views::{self, StateView};
use crate::file::{ApiOperation, ApiResource, OperationKind};
use crate::judging::evidence::ListEvidence;
use crate::judging::lists::entries;
use crate::judging::model::{Execution, SetId};
use crate::judging::state::ApiState;
use crate::output::findings;
use crate::sending::channel::Sent;
use crate::sending::objects;
use crate::session::ApiSession;

pub(crate) async fn test(session: &mut ApiSession, operation: &ApiOperation) -> Sent<()> {
    let resource = session.api.resource(&operation.resource).cloned().unwrap_or_default();
    let views = StateView::item(&resource).zip(StateView::entry(&resource)).ok_or("its resource has no list")?;
    let experiment = Experiment::new(&session.api, std::slice::from_ref(operation));
    match operation.kind {
        OperationKind::Create => {
            let views = vec![views.0.for_results(), views.1.for_results()];
            test_creation(session, &Experiment { views, ..experiment }, &resource).await
        }
        _ => test_change(session, &Experiment { views: vec![views.0, views.1], ..experiment }).await,
    }
}

/// The waits between the reads of a list that may still catch up.
fn waits(settle: Duration) -> [Duration; 4] {
    [Duration::ZERO, settle / 10, settle * 3 / 10, settle * 6 / 10]
}

async fn test_change(session: &mut ApiSession, experiment: &Experiment) -> Sent<()> {
    let (mut execution, requests) = experiment.prepare(session).await?;
    experiment.observe(session, &mut execution).await?;
    let before = execution.state.clone();
    if before.views().count() < 2 {
        return Err("the object is not on the first page of its list".into());
    }
    experiment.send_in_turn(session, &mut execution, &requests, &vec![0], Duration::ZERO).await?;
    execution.responses[0].clone().success(&experiment.operations[0].request)?;
    let mut evidence = ListEvidence { before, after: ApiState::default(), masks: session.new_model().masks };
    for wait in waits(session.settings.settle) {
        session.channel.sleep(wait).await?;
        experiment.observe(session, &mut execution).await?;
        session.channel.count_comparison();
        evidence.after = execution.state.clone();
        if evidence.mismatch().is_none() {
            return Ok(());
        }
    }
    findings::list_mismatch(session, experiment, &execution, evidence);
    Ok(())
}

/// A list that lacks a new object may have more pages. It was stale if a write to another object makes
/// it longer, and then it has the new one.
async fn test_creation(session: &mut ApiSession, experiment: &Experiment, resource: &ApiResource) -> Sent<()> {
    let creation = &experiment.operations[0];
    let is_other_write = |it: &ApiOperation| {
        it.resource == resource.name && matches!(it.kind, OperationKind::Update | OperationKind::Action)
    };
    let write = session.api.usable_operations().find(|it| is_other_write(it) && !session.api.is_rename(it));
    let read = resource.read.iter().map(|read| resource.operation(String::new(), read.clone()));
    let set =
        objects::prepare(session, &Vec::from_iter(write.iter().cloned().chain(read).chain([creation.clone()]))).await?;
    // This fills a cache.
    list_length(session, set, resource).await?;
    let request = objects::fill(session, set, creation, 0).await?;
    let response = objects::send(session, set, creation, &request).await?.success(&creation.request)?;
    let mut execution = Execution { set, order: vec![0], responses: vec![response], ..Execution::default() };
    session.channel.count_comparison();
    let mut length = 0;
    for wait in waits(session.settings.settle) {
        session.channel.sleep(wait).await?;
        execution.state = views::observe_whole_lists(session, set, &experiment.views).await?;
        length = list_length(session, set, resource).await?;
        if execution.state.observation().readings.iter().all(|reading| !reading.found.is_empty()) {
            return Ok(());
        }
    }
    let Some(write) = write else { return Ok(()) };
    let filled = objects::fill(session, set, &write, 0).await?;
    objects::send(session, set, &write, &filled).await?.success(&write.request)?;
    let after = views::observe_whole_lists(session, set, &experiment.views).await?;
    let evidence = ListEvidence { before: execution.state.clone(), after, masks: session.new_model().masks };
    if evidence.mismatch().is_some() && list_length(session, set, resource).await? > length {
        findings::list_mismatch(session, experiment, &execution, evidence);
    }
    Ok(())
}

async fn list_length(session: &mut ApiSession, set: SetId, resource: &ApiResource) -> Sent<usize> {
    let list = objects::fill_for(session, set, None, resource.list.as_ref().ok_or("its resource has no list")?)?;
    let response = session.client.send(&format!("list {}", resource.name), &list).await?.success(&list)?;
    Ok(entries(&response.json).map_or(0, Vec::len))
}
