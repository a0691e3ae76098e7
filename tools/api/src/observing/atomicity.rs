//! A request that meets a fault at one of its calls must happen wholly or not at all.
//!
//! One that was acknowledged must have happened, once. Any other is sent again unless it has happened
//! wholly, as a client would do. Then the state must be that of one request without faults, or of two.

use std::time::Duration;

use super::experiment::Experiment;
use super::serial::{self, Suspects, Violation};
use super::views::{self, StateView};
use crate::file::{ApiOperation, OperationKind};
use crate::judging::answers::{ApiResponse, admits_failure};
use crate::judging::evidence::RequestEffect;
use crate::judging::model::{Execution, Order, SerialModel};
use crate::judging::state::{ApiState, FieldId, TAG};
use crate::output::findings;
use crate::sending::calls::{AimedFault, CallEffect, RequestCall, heal, of_request, split_commits};
use crate::sending::channel::{Sent, attempt};
use crate::sending::objects::{self, FilledRequest};
use crate::sending::removal;
use crate::session::ApiSession;

pub(crate) const NEVER: &[usize] = &[];
pub(crate) const ONCE: &[usize] = &[0];
pub(crate) const TWICE: &[usize] = &[0, 0];
/// A call this soon after the response still belongs to the request.
const LINGER: Duration = Duration::from_millis(50);
/// The time for background tasks that no read shows, before a state is read or a fault is aimed.
const TASK_WAIT: Duration = Duration::from_secs(2);
/// A run draws this many of the calls that may commit, and of the others. A search comes back for more.
const MAX_COMMITS: usize = 8;
const MAX_OTHER_CALLS: usize = 2;
/// More commits lose their replies, since under TLS every statement may be the commit.
const MAX_LOST_REPLIES: usize = 24;

/// An operation, and what it does without faults.
struct AtomicityTest {
    experiment: Experiment,
    model: SerialModel,
}

pub(crate) async fn test(session: &mut ApiSession, operation: &ApiOperation) -> Sent<()> {
    let mut experiment = Experiment::new(&session.api, std::slice::from_ref(operation));
    experiment.task_wait =
        if has_late_effect(session, &experiment).await? { session.settings.settle } else { TASK_WAIT };
    let mut test = AtomicityTest { experiment, model: session.new_model() };
    let calls = test.learn_calls(session).await?;
    let faults = choose_faults(session, calls);
    if faults.is_empty() {
        return Err("it makes no call that these faults may hit".into());
    }
    serial::extend(session, &mut test.model, &test.experiment, &[NEVER.into()], 1).await?;
    for fault in faults {
        if test.shows_bug(session, &fault).await? {
            break;
        }
        session.remove_objects().await;
    }
    session.record.add_masks(&test.model.masks, &test.experiment.views);
    Ok(())
}

/// Whether the state still changes after the response.
async fn has_late_effect(session: &mut ApiSession, experiment: &Experiment) -> Sent<bool> {
    let mut run = experiment.run_in_turn(session, &ONCE.into()).await?;
    let at_once = run.state.clone();
    session.channel.sleep(session.settings.settle).await?;
    experiment.observe(session, &mut run).await?;
    removal::remove(session, run.set).await?;
    Ok(!run.state.differences(&at_once, &session.new_model().masks).is_empty())
}

pub(crate) fn choose_faults(session: &mut ApiSession, mut calls: Vec<RequestCall>) -> Vec<AimedFault> {
    session.rng.shuffle(&mut calls);
    let (commits, others) = split_commits(calls);
    let allowed = &session.settings.calls;
    let mut faults = Vec::new();
    for &effect in &allowed.effects {
        let limit = if effect == CallEffect::LostReply { MAX_LOST_REPLIES } else { MAX_COMMITS };
        let commits = commits.iter().filter(|call| call.can_meet(effect)).take(limit);
        faults.extend(commits.map(|call| AimedFault { call: call.clone(), effect }));
    }
    if allowed.effects.contains(&CallEffect::Reset) {
        let others = others.into_iter().take(MAX_OTHER_CALLS);
        faults.extend(others.map(|call| AimedFault { call, effect: CallEffect::Reset }));
    }
    faults.retain(|fault| allowed.may_hit(fault.target()));
    faults
}

/// A lock or a circuit breaker may refuse a request for a while.
fn retry_waits(session: &ApiSession) -> [Duration; 3] {
    let settle = session.settle_after_faults();
    [Duration::ZERO, settle / 10, settle * 9 / 10]
}

impl AtomicityTest {
    /// The calls that two requests have in common. Those of a poller seldom meet both.
    async fn learn_calls(&mut self, session: &mut ApiSession) -> Sent<Vec<RequestCall>> {
        let mut seen = Vec::new();
        for index in 0..2 {
            serial::extend(session, &mut self.model, &self.experiment, &[ONCE.into()], index + 1).await?;
            let run = &self.model.runs[index];
            let response = run.responses[0].clone().success(&self.operation().request)?;
            let calls = of_request(session, run.set, &response, LINGER).await?;
            seen.push(calls.ok_or("calls are seen only in virtual time")?);
        }
        Ok(seen[1].iter().filter(|call| seen[0].contains(call)).cloned().collect())
    }

    async fn shows_bug(&mut self, session: &mut ApiSession, fault: &AimedFault) -> Sent<bool> {
        let (mut trial, requests) = self.experiment.prepare(session).await?;
        let request = &requests[0];
        let id = fault.start(session, trial.set).await?;
        let sent = attempt(self.send(session, &trial, request).await)?;
        session.channel.sleep(LINGER).await?;
        if !heal(session, id).await? {
            return Ok(false);
        }
        trial.responses[0] = sent?;
        trial.fault = Some(fault.to_string().replace(TAG, &session.objects.tag(trial.set)));
        session.record.add_call_fault(&self.operation().name, fault);
        if self.reports_failure_in_body(&trial.responses[0]) {
            session.record.note(format!(
                "`{}` reports a fault only in its body, and was not compared then",
                self.operation().name
            ));
            return Ok(false);
        }
        let experiment = self.observe_when_served(session, &mut trial, request).await?;
        session.channel.count_comparison();
        let mut orders = vec![ONCE.to_vec()];
        if self.is_legal(&trial, &orders) {
            let lacks_object = experiment.views.len() < self.experiment.views.len();
            return Ok(lacks_object && self.shows_blocked_creation(session, trial, request).await?);
        }
        let has_no_effect = self.is_legal(&trial, &[NEVER.into()]);
        // An answer of another form is a refusal, if nothing has happened.
        if has_no_effect && trial.responses[0].is_success() && !self.model.acknowledges(&trial.responses[0], &[0]) {
            return Ok(false);
        }
        if !trial.responses[0].is_success() {
            // The server may have stored the error as the answer to this key.
            if has_no_effect && request.request.has_idempotency_key() {
                return Ok(false);
            }
            orders.push(TWICE.into());
            self.send_again(session, &experiment, &mut trial, request).await?;
        }
        let Some(violation) = self.confirm(session, &experiment, trial, &orders).await? else { return Ok(false) };
        // This run only names the bug, which stands even if a second request gets no usable answer.
        let _ = serial::extend(session, &mut self.model, &self.experiment, &[TWICE.into()], 1).await;
        let trial = &violation.evidence.trial;
        if trial.responses[0].is_success() && self.is_legal(trial, &[NEVER.into(), TWICE.into()]) {
            findings::lost_or_repeated(session, &experiment, violation);
        } else {
            findings::half_done(session, &experiment, violation);
        }
        Ok(true)
    }

    /// A failed creation may leave something that no read shows, and that keeps its name taken.
    async fn shows_blocked_creation(
        &mut self,
        session: &mut ApiSession,
        mut trial: Execution,
        request: &FilledRequest,
    ) -> Sent<bool> {
        if request.request.has_idempotency_key() {
            return Ok(false);
        }
        let Some(marker) = request.marker() else { return Ok(false) };
        let in_states = marker.replace(&session.objects.tag(trial.set), TAG);
        let Some(list) = self.list_that_shows(&in_states) else { return Ok(false) };
        for wait in retry_waits(session) {
            session.channel.sleep(wait).await?;
            let response = objects::send(session, trial.set, self.operation(), request).await?;
            let is_refused = !response.is_success() && !response.is_inconclusive();
            if !is_refused || !views::is_unlisted(session, trial.set, &list, &marker).await? {
                return Ok(false);
            }
            trial.retry = Some(response);
        }
        let experiment = self.experiment.clone();
        experiment.observe(session, &mut trial).await?;
        let Some(violation) = self.confirm(session, &experiment, trial, &[ONCE.into()]).await? else {
            return Ok(false);
        };
        findings::half_done(session, &experiment, violation);
        Ok(true)
    }

    /// The list in which a creation without faults has left this text.
    fn list_that_shows(&self, text: &str) -> Option<StateView> {
        let list = self.experiment.views.iter().find(|view| view.of_results && view.is_entry)?;
        let fields = self.model.runs[0].state.view(&list.name)?;
        fields.values().flatten().any(|value| value.contains(text)).then(|| list.clone())
    }

    /// Exactly once, whatever the response is.
    async fn send(&self, session: &mut ApiSession, trial: &Execution, request: &FilledRequest) -> Sent<ApiResponse> {
        let operation = self.operation();
        let response =
            session.client.send_at_once(&[(&operation.name, &request.request, Duration::ZERO)]).await?.remove(0);
        objects::note_response(session, trial.set, operation, request, &response);
        Ok(response)
    }

    /// Returns the experiment without the views that say nothing about this trial.
    async fn observe_when_served(
        &self,
        session: &mut ApiSession,
        trial: &mut Execution,
        request: &FilledRequest,
    ) -> Sent<Experiment> {
        let deadline = session.channel.now() + session.recovery_timeout;
        loop {
            match attempt(self.observe(session, trial, request).await)? {
                Err(_) if session.channel.now() < deadline => session.channel.sleep(TASK_WAIT).await?,
                observed => return Ok(observed?),
            }
        }
    }

    async fn observe(
        &self,
        session: &mut ApiSession,
        trial: &mut Execution,
        request: &FilledRequest,
    ) -> Sent<Experiment> {
        let mut experiment = self.experiment.clone();
        let lacks_id = self.operation().kind == OperationKind::Create && !trial.responses[0].is_success();
        if lacks_id && !views::find_created(session, trial.set, self.operation(), request).await? {
            experiment.views.retain(|view| !view.of_results);
        }
        experiment.observe(session, trial).await?;
        Ok(experiment)
    }

    async fn send_again(
        &mut self,
        session: &mut ApiSession,
        experiment: &Experiment,
        trial: &mut Execution,
        request: &FilledRequest,
    ) -> Sent<()> {
        for wait in retry_waits(session) {
            session.channel.sleep(wait).await?;
            // A client whose write has failed reads the `ETag` again.
            let request = if session.api.is_conditional(self.operation()) {
                &objects::fill(session, trial.set, self.operation(), 0).await?
            } else {
                request
            };
            let response = objects::send(session, trial.set, self.operation(), request).await?;
            let has_succeeded = response.is_success();
            trial.retry = Some(response);
            trial.state = ApiState::default();
            experiment.observe(session, trial).await?;
            if has_succeeded || self.is_legal(trial, &[ONCE.into()]) {
                break;
            }
        }
        Ok(())
    }

    async fn confirm(
        &mut self,
        session: &mut ApiSession,
        experiment: &Experiment,
        trial: Execution,
        orders: &[Order],
    ) -> Sent<Option<Violation>> {
        if self.is_legal(&trial, orders) {
            return Ok(None);
        }
        serial::extend(session, &mut self.model, &self.experiment, orders, 2).await?;
        if self.is_legal(&trial, orders)
            || serial::shows_by_chance(session, &mut self.model, &self.experiment, orders, &trial.state).await?
        {
            return Ok(None);
        }
        let suspects = Suspects {
            executions: vec![trial],
            orders,
            masks: self.model.masks.clone(),
            effect: Some(RequestEffect { changes: self.operation().changes.clone(), runs: self.model.clone() }),
            settle: session.settle_after_faults(),
        };
        let violation = serial::confirm(session, experiment, suspects).await?;
        let runs = violation.iter().flat_map(|it| &it.evidence.serial.runs);
        if runs.into_iter().any(|run| run.order == ONCE && !run.responses[0].is_success()) {
            return Err("it does not succeed each time".into());
        }
        Ok(violation)
    }

    /// What it has left then, such as an order whose payment has failed, is the application's choice.
    fn reports_failure_in_body(&self, response: &ApiResponse) -> bool {
        let usual = &self.model.runs[0].responses[0];
        response.is_success() && admits_failure(&response.json) && !admits_failure(&usual.json)
    }

    fn is_legal(&self, trial: &Execution, orders: &[Order]) -> bool {
        let shows_effect = |field: &FieldId| self.model.shows_effect(&self.operation().changes, field, &trial.state);
        self.model.relevant_differences(&trial.state, orders, &shows_effect).is_empty()
    }

    fn operation(&self) -> &ApiOperation {
        &self.experiment.operations[0]
    }
}
