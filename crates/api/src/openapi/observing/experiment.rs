//! Sends one or two operations to fresh objects, and reads what they have left.

use std::time::Duration;

use super::views::{self, StateView};
use crate::engine::abort::ApiResult;
use crate::engine::file::{ApiFile, ApiOperation, OperationKind};
use crate::engine::judging::model::{Execution, Order};
use crate::engine::judging::observation::{Observation, Reading};
use crate::openapi::sending::TestedApp;
use crate::openapi::sending::objects::{self, FilledRequest};

/// One or two operations, and how to look at their effect.
#[derive(Clone)]
pub(crate) struct Experiment {
    pub operations: Vec<ApiOperation>,
    /// For each, which `{unique}` it gets.
    pub variants: Vec<u64>,
    pub views: Vec<StateView>,
    /// How long background tasks get before the operations, and before the first look.
    pub task_wait: Duration,
}

impl Experiment {
    pub fn new(api: &ApiFile, operations: &[ApiOperation]) -> Experiment {
        let views = views::for_operations(api, operations);
        Experiment {
            operations: operations.to_vec(),
            variants: vec![0; operations.len()],
            views,
            task_wait: Duration::ZERO,
        }
    }

    /// For faults that the journal of the database may not survive.
    pub fn without_rows(api: &ApiFile, operation: &ApiOperation) -> Experiment {
        let mut experiment = Experiment::new(api, std::slice::from_ref(operation));
        experiment.views.retain(|view| !view.is_of_store());
        experiment
    }

    /// All requests are filled before any is sent, so that all have the same `{etag}`.
    pub async fn prepare(&self, app: &mut TestedApp) -> ApiResult<(Execution, Vec<FilledRequest>)> {
        let set = views::prepare(app, &self.operations, &self.views).await?;
        app.channel.sleep(self.task_wait).await?;
        let mut requests = Vec::new();
        for (operation, variant) in self.operations.iter().zip(&self.variants) {
            requests.push(objects::fill(app, set, operation, *variant).await?);
        }
        Ok((Execution::new(set, requests.len()), requests))
    }

    pub async fn run_in_turn(&self, app: &mut TestedApp, order: &Order) -> ApiResult<Execution> {
        let (mut execution, requests) = self.prepare(app).await?;
        self.send_in_turn(app, &mut execution, &requests, order, Duration::ZERO).await?;
        self.observe(app, &mut execution).await?;
        Ok(execution)
    }

    pub async fn send_in_turn(
        &self,
        app: &mut TestedApp,
        execution: &mut Execution,
        requests: &[FilledRequest],
        order: &Order,
        pause: Duration,
    ) -> ApiResult<()> {
        for &index in order {
            if !execution.order.is_empty() {
                app.channel.sleep(pause).await?;
            }
            let operation = &self.operations[index];
            let response = objects::send(app, execution.set, operation, &requests[index]).await?;
            if response.is_inconclusive() {
                return Err(response.failure(&operation.request));
            }
            if response.is_success() {
                app.results.add_success(operation);
            }
            execution.add_turn(index, response);
        }
        self.recreate_parent(app, execution).await
    }

    /// The index of the operation that deletes a parent of the other's object.
    pub fn parent_deletion(&self, api: &ApiFile) -> Option<usize> {
        self.operations.iter().position(|deletion| {
            let is_on_child = |other: &ApiOperation| {
                other.resource != deletion.resource && api.needs_resource(&other.request, &deletion.resource)
            };
            deletion.kind == OperationKind::Delete && self.operations.iter().any(is_on_child)
        })
    }

    /// An orphan shows once its parent exists again.
    pub async fn recreate_parent(&self, app: &mut TestedApp, execution: &Execution) -> ApiResult<()> {
        let deleted = self.parent_deletion(&app.api).filter(|index| execution.responses[*index].is_success());
        let Some(resource) = deleted.and_then(|index| app.api.resource(&self.operations[index].resource)) else {
            return Ok(());
        };
        let Some(recreate) = resource.recreate.clone() else { return Ok(()) };
        let name = format!("recreate {}", resource.name);
        let request = objects::fill_for(app, execution.set, None, &recreate)?;
        let response = app.client.send(&name, &request).await?;
        if response.is_inconclusive() { Err(response.failure(&recreate)) } else { Ok(()) }
    }

    pub async fn observe(&self, app: &mut TestedApp, execution: &mut Execution) -> ApiResult<()> {
        if execution.state.is_empty() {
            let is_accepted = execution.responses.iter().any(|response| response.status == 202);
            let wait = if is_accepted { objects::ACCEPTED_WAIT } else { Duration::ZERO };
            app.channel.sleep(wait.max(self.task_wait)).await?;
        }
        let mut observation = Observation::from(views::observe(app, execution.set, &self.views).await?);
        // One request's duplicate stays one when it has moved to another page.
        let is_unread = |moved: &&Reading| observation.readings.iter().all(|reading| reading.view != moved.view);
        let moved = execution.state.duplicates().filter(|_| self.operations.len() == 1).filter(is_unread);
        observation.readings.extend(Vec::from_iter(moved.cloned()));
        execution.state = observation.into();
        Ok(())
    }
}
