//! Observes an object beside its entry in a list, around one write.

use std::time::Duration;

use super::end_without_violation;
use crate::engine::abort::ApiResult;
use crate::engine::file::{ApiOperation, ApiResource, OperationKind};
use crate::engine::judging::evidence::ListEvidence;
use crate::engine::judging::lists::entries;
use crate::engine::judging::model::{Execution, SetId};
use crate::engine::judging::state::ApiState;
use crate::engine::trials::TestReport;
use crate::openapi::observing::experiment::Experiment;
use crate::openapi::observing::views::{self, StateView};
use crate::openapi::sending::TestedApp;
use crate::openapi::sending::objects;
use crate::results::output::findings::{Counterexample, Reporter};
use crate::results::record::ledger::TestEnd;
use crate::script::session::ApiSession;

/// `None` if the run was stopped.
pub(super) async fn test(session: &mut ApiSession, operation: &ApiOperation) -> Option<TestEnd> {
    match find_mismatch(&mut session.app, operation).await {
        Ok(Some(counterexample)) => {
            session.add_finding(counterexample);
            Some(TestEnd::Failed)
        }
        Ok(None) => Some(TestEnd::Passed),
        Err(why) => end_without_violation(&TestReport::default(), Err(why), &operation.name),
    }
}

async fn find_mismatch(app: &mut TestedApp, operation: &ApiOperation) -> ApiResult<Option<Counterexample>> {
    let resource = app.api.resource(&operation.resource).cloned().unwrap_or_default();
    let views = StateView::item(&resource).zip(StateView::entry(&resource)).ok_or("its resource has no list")?;
    let experiment = Experiment::new(&app.api, std::slice::from_ref(operation));
    match operation.kind {
        OperationKind::Create => {
            let views = vec![views.0.for_results(), views.1.for_results()];
            test_creation(app, &Experiment { views, ..experiment }, &resource).await
        }
        _ => test_change(app, &Experiment { views: vec![views.0, views.1], ..experiment }).await,
    }
}

/// The waits between the reads of a list that may still catch up.
fn waits(settle: Duration) -> [Duration; 4] {
    [Duration::ZERO, settle / 10, settle * 3 / 10, settle * 6 / 10]
}

async fn test_change(app: &mut TestedApp, experiment: &Experiment) -> ApiResult<Option<Counterexample>> {
    let (mut execution, requests) = experiment.prepare(app).await?;
    experiment.observe(app, &mut execution).await?;
    let before = execution.state.clone();
    if before.views().count() < 2 {
        return Err("the object is not on the first page of its list".into());
    }
    experiment.send_in_turn(app, &mut execution, &requests, &vec![0], Duration::ZERO).await?;
    execution.responses[0].clone().success(&experiment.operations[0].request)?;
    let mut evidence = ListEvidence { before, after: ApiState::default(), masks: app.masks() };
    for wait in waits(app.client.settings.settle) {
        app.channel.sleep(wait).await?;
        experiment.observe(app, &mut execution).await?;
        app.channel.count_comparisons(1);
        evidence.after = execution.state.clone();
        if evidence.mismatch().is_none() {
            return Ok(None);
        }
    }
    Ok(Reporter { app, experiment }.list_mismatch(&execution, evidence))
}

/// A list that lacks a new object may have more pages. It was stale if a write to another object makes
/// it longer, and then it has the new one.
async fn test_creation(
    app: &mut TestedApp,
    experiment: &Experiment,
    resource: &ApiResource,
) -> ApiResult<Option<Counterexample>> {
    let creation = &experiment.operations[0];
    let is_other_write = |it: &ApiOperation| {
        it.resource == resource.name && matches!(it.kind, OperationKind::Update | OperationKind::Action)
    };
    let write = app.api.usable_operations().find(|it| is_other_write(it) && !app.api.is_rename(it));
    let read = resource.read.iter().map(|read| resource.operation(String::new(), read.clone()));
    let set =
        objects::prepare(app, &Vec::from_iter(write.iter().cloned().chain(read).chain([creation.clone()]))).await?;
    // This fills a cache.
    list_length(app, set, resource).await?;
    let request = objects::fill(app, set, creation, 0).await?;
    let response = objects::send(app, set, creation, &request).await?.success(&creation.request)?;
    let mut execution = Execution { set, order: vec![0], responses: vec![response], ..Execution::default() };
    app.channel.count_comparisons(1);
    let mut length = 0;
    for wait in waits(app.client.settings.settle) {
        app.channel.sleep(wait).await?;
        execution.state = views::observe_whole_lists(app, set, &experiment.views).await?;
        length = list_length(app, set, resource).await?;
        if execution.state.observation().readings.iter().all(|reading| !reading.found.is_empty()) {
            return Ok(None);
        }
    }
    let Some(write) = write else { return Ok(None) };
    let filled = objects::fill(app, set, &write, 0).await?;
    objects::send(app, set, &write, &filled).await?.success(&write.request)?;
    let after = views::observe_whole_lists(app, set, &experiment.views).await?;
    let evidence = ListEvidence { before: execution.state.clone(), after, masks: app.masks() };
    if evidence.mismatch().is_some() && list_length(app, set, resource).await? > length {
        return Ok(Reporter { app, experiment }.list_mismatch(&execution, evidence));
    }
    Ok(None)
}

async fn list_length(app: &mut TestedApp, set: SetId, resource: &ApiResource) -> ApiResult<usize> {
    let list = objects::fill_for(app, set, None, resource.list.as_ref().ok_or("its resource has no list")?)?;
    let response = app.client.send(&format!("list {}", resource.name), &list).await?.success(&list)?;
    Ok(entries(&response.json).map_or(0, Vec::len))
}
