//! Finds out which writes survive a restart of the application, before a search kills it.
//!
//! One write of each endpoint goes to fresh objects. The application gets time to store them, and is
//! killed while it is idle. What it loses even then it keeps only in memory, so that is no finding.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::experiment::Experiment;
use super::views;
use crate::file::{ApiOperation, OperationKind};
use crate::judging::model::Execution;
use crate::judging::state::ApiState;
use crate::sending::calls;
use crate::sending::channel::{Sent, attempt};
use crate::session::ApiSession;

const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// What a restart of the nodes in `api.restarts` has left.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RestartOutcome {
    /// The names of the writes to those resources of which nothing was lost.
    pub kept: BTreeSet<String>,
    /// The method and path of each write whose effect was lost.
    pub lost: Vec<String>,
    /// Whether any created object was still there.
    pub keeps_objects: bool,
    /// Why the experiment has shown nothing.
    pub error: Option<String>,
}

/// A write that was acknowledged before the restart.
struct EarlierWrite {
    experiment: Experiment,
    execution: Execution,
    masks: BTreeSet<String>,
}

/// Leaves its outcome in the record.
pub(crate) async fn test(session: &mut ApiSession) {
    if let Ok(outcome) = attempt(restart_and_compare(session).await) {
        let failed = |why| RestartOutcome { error: Some(why), ..RestartOutcome::default() };
        session.record.restart = Some(outcome.unwrap_or_else(failed));
    }
}

async fn restart_and_compare(session: &mut ApiSession) -> Sent<RestartOutcome> {
    let mut operations = Vec::from_iter(session.api.usable_operations().filter(|it| it.kind != OperationKind::Read));
    operations.sort_by_key(|operation| std::cmp::Reverse(operation.changes.len()));
    let mut writes = send_writes(session, &operations).await?;
    session.channel.sleep(session.settings.settle).await?;
    for write in &mut writes {
        write.observe_twice(session).await?;
    }

    // One at a time, because replicas may keep their state in each other's memory.
    for node in session.settings.restarts.clone() {
        restart(session, &node).await?;
        session.channel.sleep(session.settings.settle).await?;
    }
    // All are read before anything is created, because a new object may get the id of a lost one.
    let mut states = Vec::new();
    for write in &writes {
        states.push(write.observe_when_served(session).await?);
    }
    let mut results = Vec::new();
    for (write, state) in writes.iter().zip(&states) {
        results.push((write.operation(), write.has_survived(session, state).await?));
    }
    Ok(RestartOutcome::from_results(&results, &operations))
}

async fn send_writes(session: &mut ApiSession, operations: &[ApiOperation]) -> Sent<Vec<EarlierWrite>> {
    let mut writes: Vec<EarlierWrite> = Vec::new();
    for operation in operations {
        if writes.iter().any(|write| write.operation().request.endpoint() == operation.request.endpoint()) {
            continue;
        }
        let experiment = Experiment::without_rows(&session.api, operation);
        if let Ok(execution) = attempt(experiment.run_in_turn(session, &vec![0]).await)?
            && execution.responses[0].is_success()
        {
            writes.push(EarlierWrite { experiment, execution, masks: session.new_model().masks });
        }
    }
    if writes.is_empty() { Err("no write has succeeded".into()) } else { Ok(writes) }
}

async fn restart(session: &mut ApiSession, node: &str) -> Sent<()> {
    let id = calls::inject(session, json!({ "kind": "kill", "target": node, "lasts": "1m" })).await?;
    if calls::heal(session, id).await? { Ok(()) } else { Err("the kill had no effect".into()) }
}

impl EarlierWrite {
    /// Stores its state, and masks the fields that a read changes.
    async fn observe_twice(&mut self, session: &mut ApiSession) -> Sent<()> {
        let first = self.observe_when_served(session).await?;
        self.execution.state = self.observe_when_served(session).await?;
        self.masks.extend(first.unstable_fields(&self.execution.state));
        Ok(())
    }

    async fn observe_when_served(&self, session: &mut ApiSession) -> Sent<ApiState> {
        let deadline = session.channel.now() + session.recovery_timeout;
        loop {
            match attempt(views::observe(session, self.execution.set, &self.experiment.views).await)? {
                Err(_) if session.channel.now() < deadline => session.channel.sleep(RETRY_PAUSE).await?,
                observed => return Ok(observed?),
            }
        }
    }

    async fn has_survived(&self, session: &mut ApiSession, state: &ApiState) -> Sent<bool> {
        let changed = state.differences(&self.execution.state, &self.masks);
        if changed.is_empty() {
            return Ok(true);
        }
        // A field like the name of the process has changed for new objects too.
        let Ok(fresh) = attempt(self.experiment.run_in_turn(session, &vec![0]).await)? else { return Ok(false) };
        let unlike_fresh = state.differences(&fresh.state, &self.masks);
        let is_lost = |field: &_| unlike_fresh.contains(field);
        let is_comparable = changed.iter().all(|field| fresh.state.view(&field.view).is_some());
        Ok(fresh.responses[0].is_success() && is_comparable && !changed.iter().any(is_lost))
    }

    fn operation(&self) -> &ApiOperation {
        &self.experiment.operations[0]
    }
}

impl RestartOutcome {
    /// `results` says of each write that was sent whether it has survived.
    fn from_results(results: &[(&ApiOperation, bool)], operations: &[ApiOperation]) -> RestartOutcome {
        let mut resources = BTreeSet::new();
        let mut lost = Vec::new();
        for &(write, has_survived) in results {
            if !has_survived {
                lost.push(write);
            } else if write.kind == OperationKind::Create {
                resources.insert(&write.resource);
            }
        }
        let keeps_objects = !resources.is_empty();
        // A write that undoes a lost one only seems to survive.
        resources.retain(|resource| lost.iter().all(|write| write.resource != **resource));
        lost.sort_by_key(|write| write.kind);
        RestartOutcome {
            kept: operations.iter().filter(|it| resources.contains(&it.resource)).map(|it| it.name.clone()).collect(),
            lost: lost.iter().map(|write| write.request.endpoint()).collect(),
            keeps_objects,
            error: None,
        }
    }
}
