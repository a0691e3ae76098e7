//! Finds out which writes survive a restart of the application, before a search kills it.
//!
//! One write of each endpoint goes to fresh objects. The application gets time to store them, and is
//! killed while it is idle. What it loses even then it keeps only in memory, so that is no finding.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;

use crate::engine::abort::{ApiResult, attempt};
use crate::engine::file::{ApiOperation, OperationKind};
use crate::engine::judging::model::Execution;
use crate::engine::judging::state::ApiState;
use crate::openapi::observing::experiment::Experiment;
use crate::openapi::observing::views;
use crate::openapi::sending::TestedApp;
use crate::results::record::restart::RestartOutcome;

const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A write that was acknowledged before the restart.
struct EarlierWrite {
    experiment: Experiment,
    execution: Execution,
    masks: BTreeSet<String>,
}

/// `None` if the run was stopped.
pub(crate) async fn test(app: &mut TestedApp, recovery_timeout: Duration) -> Option<RestartOutcome> {
    let outcome = attempt(restart_and_compare(app, recovery_timeout).await).ok()?;
    Some(outcome.unwrap_or_else(|why| RestartOutcome { error: Some(why), ..RestartOutcome::default() }))
}

async fn restart_and_compare(app: &mut TestedApp, timeout: Duration) -> ApiResult<RestartOutcome> {
    let mut operations = Vec::from_iter(app.api.usable_operations().filter(|it| it.kind != OperationKind::Read));
    operations.sort_by_key(|operation| std::cmp::Reverse(operation.changes.len()));
    let mut writes = send_writes(app, &operations).await?;
    app.channel.sleep(app.client.settings.settle).await?;
    for write in &mut writes {
        write.observe_twice(app, timeout).await?;
    }

    // One at a time, because replicas may keep their state in each other's memory.
    for node in app.client.settings.restarts.clone() {
        restart(app, &node).await?;
        app.channel.sleep(app.client.settings.settle).await?;
    }
    // All are read before anything is created, because a new object may get the id of a lost one.
    let mut states = Vec::new();
    for write in &writes {
        states.push(write.observe_when_served(app, timeout).await?);
    }
    let mut results = Vec::new();
    for (write, state) in writes.iter().zip(&states) {
        results.push((write.operation(), write.has_survived(app, state).await?));
    }
    Ok(RestartOutcome::from_results(&results, &operations))
}

async fn send_writes(app: &mut TestedApp, operations: &[ApiOperation]) -> ApiResult<Vec<EarlierWrite>> {
    let mut writes: Vec<EarlierWrite> = Vec::new();
    for operation in operations {
        if writes.iter().any(|write| write.operation().request.endpoint() == operation.request.endpoint()) {
            continue;
        }
        let experiment = Experiment::without_rows(&app.api, operation);
        if let Ok(execution) = attempt(experiment.run_in_turn(app, &vec![0]).await)?
            && execution.responses[0].is_success()
        {
            writes.push(EarlierWrite { experiment, execution, masks: app.masks() });
        }
    }
    if writes.is_empty() { Err("no write has succeeded".into()) } else { Ok(writes) }
}

async fn restart(app: &TestedApp, node: &str) -> ApiResult<()> {
    let kill = json!({ "kind": "kill", "target": node, "lasts": "1m" });
    let ((), has_hit) = app.calls.with_fault(kill, Duration::ZERO, async { Ok(()) }).await?;
    if has_hit { Ok(()) } else { Err("the kill had no effect".into()) }
}

impl EarlierWrite {
    /// Stores its state, and masks the fields that a read changes.
    async fn observe_twice(&mut self, app: &mut TestedApp, timeout: Duration) -> ApiResult<()> {
        let first = self.observe_when_served(app, timeout).await?;
        self.execution.state = self.observe_when_served(app, timeout).await?;
        self.masks.extend(first.unstable_fields(&self.execution.state));
        Ok(())
    }

    async fn observe_when_served(&self, app: &mut TestedApp, timeout: Duration) -> ApiResult<ApiState> {
        let deadline = app.channel.now() + timeout;
        loop {
            match attempt(views::observe(app, self.execution.set, &self.experiment.views).await)? {
                Err(_) if app.channel.now() < deadline => app.channel.sleep(RETRY_PAUSE).await?,
                observed => return Ok(observed?),
            }
        }
    }

    async fn has_survived(&self, app: &mut TestedApp, state: &ApiState) -> ApiResult<bool> {
        let changed = state.differences(&self.execution.state, &self.masks);
        if changed.is_empty() {
            return Ok(true);
        }
        // A field like the name of the process has changed for new objects too.
        let Ok(fresh) = attempt(self.experiment.run_in_turn(app, &vec![0]).await)? else { return Ok(false) };
        let unlike_fresh = state.differences(&fresh.state, &self.masks);
        let is_lost = |field: &_| unlike_fresh.contains(field);
        let is_comparable = changed.iter().all(|field| fresh.state.view(&field.view).is_some());
        Ok(fresh.responses[0].is_success() && is_comparable && !changed.iter().any(is_lost))
    }

    fn operation(&self) -> &ApiOperation {
        &self.experiment.operations[0]
    }
}
