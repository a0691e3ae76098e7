//! Fresh objects as the subject of the trial engine.

use std::collections::BTreeMap;
use std::time::Duration;

use base::Time;

use super::experiment::Experiment;
use super::views::{self, StateView};
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::channel::calls::ServiceCalls;
use crate::engine::file::{ApiOperation, OperationKind};
use crate::engine::judging::answers::ApiResponse;
use crate::engine::judging::model::{Execution, ONCE, SetId};
use crate::engine::judging::state::{ApiState, TAG};
use crate::engine::trials::schedule::Schedule;
use crate::engine::trials::{LINGER, Subject};
use crate::openapi::sending::objects::{self, FilledRequest};
use crate::openapi::sending::{TestedApp, removal};

const RETRY_PAUSE: Duration = Duration::from_secs(2);

pub(crate) struct FreshObjects<'a> {
    pub app: &'a mut TestedApp,
    experiment: &'a Experiment,
    /// `None` if they are not part of the outcome.
    calls: Option<ServiceCalls>,
    /// How long the application may refuse reads after a fault.
    recovery_timeout: Duration,
    sets: BTreeMap<SetId, PreparedSet>,
    /// What a request without faults leaves.
    usual_state: Option<ApiState>,
}

struct PreparedSet {
    requests: Vec<FilledRequest>,
    /// Whether its creation has failed, and its object was not found. `None` before the first look.
    lacks_object: Option<bool>,
    /// Whether a whole list has lacked that object since the last try. Later objects may fill its page.
    is_missing: bool,
}

impl<'a> FreshObjects<'a> {
    pub fn new(app: &'a mut TestedApp, experiment: &'a Experiment, recovery_timeout: Duration) -> FreshObjects<'a> {
        let calls = Some(app.calls.clone());
        FreshObjects { app, experiment, calls, recovery_timeout, sets: BTreeMap::new(), usual_state: None }
    }

    /// For executions that were sent without it.
    pub fn without_calls(self) -> FreshObjects<'a> {
        FreshObjects { calls: None, ..self }
    }

    fn operation(&self) -> &'a ApiOperation {
        &self.experiment.operations[0]
    }

    /// A pair is read at once, as a client would.
    fn linger(&self) -> Duration {
        if self.experiment.operations.len() == 1 { LINGER } else { Duration::ZERO }
    }

    /// Sends each request exactly once, whatever its response is.
    async fn send_trial(&mut self, trial: &mut Execution, schedule: &Schedule) -> ApiResult<()> {
        let tag = self.app.objects.tag(trial.set);
        let linger = self.linger();
        let calls = self.app.calls.clone();
        let operations = &self.experiment.operations;
        let requests = &self.sets[&trial.set].requests;
        let starts = schedule.starts();
        let request = |index: usize| (operations[index].name.as_str(), &requests[index].request, starts[index]);
        let all = Vec::from_iter((0..requests.len()).map(request));
        let app = &mut *self.app;
        let exchange = async {
            let responses = app.client.send_at_once(&all).await?;
            for ((operation, request), response) in operations.iter().zip(requests).zip(&responses) {
                objects::note_response(app, trial.set, operation, request, response);
            }
            Ok(responses)
        };
        let (responses, has_hit) = match schedule.fault() {
            Some((_, fault)) => calls.with_fault(fault.settings(&tag), linger, exchange).await?,
            None => (exchange.await?, false),
        };
        trial.responses = responses;
        if has_hit {
            trial.fault = schedule.describe_fault().map(|text| text.replace(TAG, &tag));
        }
        self.experiment.recreate_parent(self.app, trial).await
    }

    async fn add_calls(&mut self, execution: &mut Execution, start: Time) -> ApiResult<()> {
        let linger = self.linger();
        let Some(calls) = &mut self.calls else { return Ok(()) };
        self.app.channel.sleep(linger).await?;
        let mut records = calls.since(start).await?;
        let tag = self.app.objects.tag(execution.set);
        records.iter_mut().flatten().for_each(|call| call.name = call.name.replace(&tag, TAG));
        execution.add_calls(records);
        Ok(())
    }

    /// Leaves out the views of an object that a failed creation may or may not have made.
    async fn observe_after_fault(&mut self, trial: &mut Execution) -> ApiResult<()> {
        let operation = self.operation();
        let set = self.sets.get_mut(&trial.set).expect("it was prepared");
        if set.lacks_object.is_none() {
            let lacks_id = operation.kind == OperationKind::Create && !trial.responses[0].is_success();
            let is_found = !lacks_id || views::find_created(self.app, trial.set, operation, &set.requests[0]).await?;
            set.lacks_object = Some(!is_found);
        }
        let mut experiment = self.experiment.clone();
        if set.lacks_object == Some(true) && !set.is_missing {
            if self.is_surely_missing(trial).await? {
                self.set_missing(trial, true);
            } else {
                experiment.views.retain(|view| !view.of_results);
            }
        }
        experiment.observe(self.app, trial).await
    }

    fn set_missing(&mut self, trial: &Execution, is_missing: bool) {
        self.sets.get_mut(&trial.set).expect("it was prepared").is_missing = is_missing;
    }

    /// A failed creation may leave something that no read shows, and that keeps its name taken.
    async fn is_surely_missing(&mut self, trial: &Execution) -> ApiResult<bool> {
        let request = &self.sets[&trial.set].requests[0];
        let is_refused = |retry: &ApiResponse| !retry.is_success() && !retry.is_inconclusive();
        if request.request.has_idempotency_key() || !trial.retry.as_ref().is_none_or(is_refused) {
            return Ok(false);
        }
        let Some(marker) = request.marker() else { return Ok(false) };
        let Some(list) = self.list_that_shows(&marker.replace(&self.app.objects.tag(trial.set), TAG)) else {
            return Ok(false);
        };
        views::is_unlisted(self.app, trial.set, list, &marker).await
    }

    /// The list in which a creation without faults has left this text.
    fn list_that_shows(&self, text: &str) -> Option<&'a StateView> {
        let list = self.experiment.views.iter().find(|view| view.of_results && view.is_entry)?;
        let fields = self.usual_state.as_ref()?.view(&list.name)?;
        fields.values().flatten().any(|value| value.contains(text)).then_some(list)
    }
}

impl Subject for FreshObjects<'_> {
    async fn prepare(&mut self) -> ApiResult<Execution> {
        let (execution, requests) = self.experiment.prepare(self.app).await?;
        self.sets.insert(execution.set, PreparedSet { requests, lacks_object: None, is_missing: false });
        Ok(execution)
    }

    async fn send(&mut self, execution: &mut Execution, schedule: &Schedule) -> ApiResult<()> {
        let start = self.app.channel.now();
        if let Schedule::InTurn { order, pause } = schedule {
            let requests = &self.sets[&execution.set].requests;
            self.experiment.send_in_turn(self.app, execution, requests, order, *pause).await?;
        } else {
            self.send_trial(execution, schedule).await?;
        }
        self.add_calls(execution, start).await
    }

    async fn send_again(&mut self, trial: &mut Execution, _attempt: usize) -> ApiResult<bool> {
        let operation = self.operation();
        // A client whose write has failed reads the `ETag` again.
        let request = if self.app.api.is_conditional(operation) {
            &objects::fill(self.app, trial.set, operation, 0).await?
        } else {
            &self.sets[&trial.set].requests[0]
        };
        let start = self.app.channel.now();
        let has_worked = trial.retry.insert(objects::send(self.app, trial.set, operation, request).await?).is_success();
        trial.state = ApiState::default();
        self.set_missing(trial, false);
        self.add_calls(trial, start).await?;
        Ok(has_worked)
    }

    async fn observe(&mut self, execution: &mut Execution) -> ApiResult<()> {
        if execution.fault.is_none() || self.experiment.operations.len() > 1 {
            self.experiment.observe(self.app, execution).await?;
            if execution.order == ONCE {
                self.usual_state.get_or_insert_with(|| execution.state.clone());
            }
            return Ok(());
        }
        let deadline = self.app.channel.now() + self.recovery_timeout;
        loop {
            match attempt(self.observe_after_fault(execution).await)? {
                Err(_) if self.app.channel.now() < deadline => self.app.channel.sleep(RETRY_PAUSE).await?,
                observed => return Ok(observed?),
            }
        }
    }

    async fn wait(&mut self, span: Duration) -> ApiResult<()> {
        self.app.channel.sleep(span).await
    }

    async fn discard(&mut self, execution: &Execution) -> ApiResult<()> {
        self.sets.remove(&execution.set);
        removal::remove(self.app, execution.set).await
    }
}
