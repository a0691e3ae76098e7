//! One or two steps of a recording as the subject of the trial engine. Each execution begins in the state
//! before the first of them.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::stores::{Mark, RowChange};
use base::Time;
use sut::outside::StandIn as _;

use super::pages::{self, RecordedPages};
use super::replay::{Replay, ReplayUsers, rate_limit};
use super::visits;
use crate::engine::abort::{Abort, ApiResult};
use crate::engine::file::limits::Repeats;
use crate::engine::file::recording::{StepId, StepRole};
use crate::engine::judging::answers::ApiResponse;
use crate::engine::judging::keys;
use crate::engine::judging::model::{Execution, Order, SetId, ShownPages};
use crate::engine::judging::pages::has_same_outcome;
use crate::engine::judging::rows::alignment::RowAlignment;
use crate::engine::judging::state::{ApiState, TAG};
use crate::engine::text::bare_table_name;
use crate::engine::trials::independence::KnownTables;
use crate::engine::trials::schedule::Schedule;
use crate::engine::trials::{LINGER, Reset, Subject};
use crate::recording::analysis::browsers::LiveRequest;
use crate::recording::analysis::mismatch;

pub(crate) struct RecordedSteps<'a> {
    pub replay: &'a mut Replay,
    /// Those of the last trial.
    pub trial_requests: Vec<LiveRequest>,
    pub partner: PartnerState,
    /// Whether each execution loads its pages anew, for a token that works only once or for a version.
    pub reloads_pages: bool,
    /// Whether a request of a trial that gets no response counts as a 500. Some servers close the connection when the
    /// application does not handle an error.
    pub expects_errors: bool,
    steps: Vec<StepId>,
    repeats: Repeats,
    /// Whether each execution sends the earlier steps again, because no undo brings its token back.
    needs_new_token: bool,
    pages: RecordedPages,
    /// The state to leave behind, and that in which each execution begins.
    before: Checkpoint,
    prepared: Checkpoint,
    is_used: bool,
    /// Whether a rate limit refuses the second request however long we wait before the first.
    is_throttled: bool,
    /// Set while each execution starts the system anew, although its rows could be undone.
    new_starts: Option<NewStarts>,
    current: CurrentExecution,
    last_trial: LastTrial,
}

/// What the second step of a pair has done when it was sent first.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum PartnerState {
    Untried,
    Works,
    /// It belongs to another state, where it is refused or writes nothing.
    Impossible,
    /// It gets no verdict from the application, or is not allowed to a second user.
    Blocked,
}

#[derive(Default)]
struct CurrentExecution {
    requests: Vec<LiveRequest>,
    is_trial: bool,
    sent: Time,
    /// From then on, it does not have its calls yet.
    lacks_calls_since: Option<Time>,
}

#[derive(Clone, Default)]
struct LastTrial {
    responses: Vec<ApiResponse>,
    /// Its pages and how late they were read, until those of a serial run are read as late.
    pages: Option<(ApiState, Duration)>,
}

struct NewStarts {
    /// What the earlier steps have written before the first execution.
    first_rows: Vec<RowChange>,
    /// Of the latest start with the first.
    alignment: RowAlignment,
    /// The tables and the patterns of keys that are compared.
    compared: BTreeSet<String>,
    /// Set while undos take the place of starts.
    shared: Option<SharedStart>,
}

/// What was known before the first undo. The undos may be the cause of anything else.
struct SharedStart {
    partner: PartnerState,
    reloads_pages: bool,
    last_trial: LastTrial,
    trial_requests: Vec<LiveRequest>,
}

#[derive(Clone)]
struct Checkpoint {
    mark: Option<Mark>,
    users: ReplayUsers,
}

impl Checkpoint {
    async fn take(replay: &mut Replay) -> ApiResult<Checkpoint> {
        Ok(Checkpoint { mark: replay.mark().await?, users: replay.users.clone() })
    }
}

/// The state in which these steps are sent.
pub(crate) fn state_before(steps: &[StepId]) -> StepId {
    StepId { index: steps[0].index, is_second_user: steps.iter().any(|step| step.is_second_user) }
}

/// Whether the second of two steps is a page that is read beside the first. That page is then the state.
pub(crate) fn is_beside_read(replay: &Replay, steps: &[StepId]) -> bool {
    matches!(steps, [write, page] if replay.file.step(write.index).readers.contains(&page.index))
}

impl<'a> RecordedSteps<'a> {
    pub async fn begin(replay: &'a mut Replay, steps: &[StepId], repeats: Repeats) -> ApiResult<Self> {
        replay.go_to(state_before(steps)).await?;
        let before = Checkpoint::take(replay).await?;
        let mut subject = RecordedSteps {
            pages: if is_beside_read(replay, steps) {
                RecordedPages::only(steps[1])
            } else {
                RecordedPages::choose(replay, steps)
            },
            repeats,
            needs_new_token: false,
            replay,
            trial_requests: Vec::new(),
            partner: PartnerState::Untried,
            steps: steps.to_vec(),
            prepared: before.clone(),
            before,
            is_used: false,
            reloads_pages: false,
            expects_errors: false,
            is_throttled: false,
            new_starts: None,
            current: CurrentExecution::default(),
            last_trial: LastTrial::default(),
        };
        subject.send_repeats().await?;
        subject.get_tokens().await?;
        Ok(subject)
    }

    pub async fn finish(self) -> ApiResult<()> {
        self.replay.users = self.before.users;
        match &self.before.mark {
            Some(mark) => self.replay.undo(mark).await?,
            None => self.replay.forget_position(),
        }
        Ok(())
    }

    /// Call it before the first execution. Each trial then has a start without any undo before it. Only
    /// these tables and patterns of keys are then compared.
    pub async fn forbid_undo(&mut self, compared: BTreeSet<String>) {
        if self.replay.file.undo {
            let first_rows = self.replay.changes_since_start().await;
            self.new_starts =
                Some(NewStarts { first_rows, alignment: RowAlignment::default(), compared, shared: None });
        }
    }

    pub fn allow_undo(&mut self) {
        self.new_starts = None;
    }

    pub fn reset(&self) -> Reset {
        if self.replay.file.undo && self.new_starts.is_none() { Reset::Undo } else { Reset::NewStart }
    }

    pub fn has_pages_as_state(&self) -> bool {
        !self.replay.file.undo || is_beside_read(self.replay, &self.steps)
    }

    /// The responses of the last trial that are not like the recorded ones, in words.
    pub fn refusals_in_trial(&self) -> Vec<(u16, String)> {
        let refusals =
            self.last_trial.responses.iter().enumerate().filter(|(index, it)| !self.is_as_recorded(*index, it));
        refusals.map(|(index, it)| (it.status, mismatch::describe(it, self.recorded_response(index)))).collect()
    }

    /// `None` if a request may use something that no call shows.
    pub fn known_tables(&self) -> Option<KnownTables> {
        let Replay { stores, file, sqlite_nodes, .. } = &*self.replay;
        let (ignored, compared): (Vec<_>, Vec<_>) = stores.tables().keys().partition(|it| file.ignore.contains(it));
        let [ignored, compared] =
            [ignored, compared].map(|all| BTreeSet::from_iter(all.into_iter().map(|it| bare_table_name(it))));
        let shows_all = !self.has_pages_as_state() && !self.has_workers() && sqlite_nodes.is_empty();
        shows_all.then(|| KnownTables { ignored: &ignored - &compared, compared })
    }

    async fn send_repeats(&mut self) -> ApiResult<()> {
        for number in 0..self.repeats.count {
            visits::repeat(self.replay, self.steps[0].index, self.repeats.are_varied.then_some(number)).await?;
        }
        Ok(())
    }

    fn shares_start(&self) -> bool {
        self.new_starts.as_ref().is_some_and(|starts| starts.shared.is_some())
    }

    /// The time that workers have needed for these steps.
    pub fn lag(&self) -> Duration {
        LINGER.max(self.steps.iter().map(|id| self.replay.file.step(id.index).lag).sum())
    }

    /// Gets the session and the tokens for a step that is sent out of its turn.
    async fn get_tokens(&mut self) -> ApiResult<()> {
        for id in self.steps.clone() {
            self.replay.renew_token(id).await?;
            for index in self.missing_steps(id.index) {
                self.replay.send(StepId::first(index)).await?;
            }
        }
        let slowest =
            self.steps.iter().map(|id| id.index).max_by_key(|index| self.replay.recording.steps[*index].pause);
        self.replay.pause_before(slowest.unwrap_or_default()).await?;
        self.prepared = Checkpoint::take(self.replay).await?;
        Ok(())
    }

    fn missing_steps(&self, index: usize) -> BTreeSet<usize> {
        let Replay { file, recording, .. } = &*self.replay;
        let position = self.steps[0].index;
        let user = recording.steps[index].user;
        let is_login =
            |other: &usize| recording.steps[*other].has_password && file.step(*other).role != StepRole::Failing;
        let mut all = BTreeSet::from_iter((position + 1..index).filter(is_login));
        // A login in the same browser would end the session of the other step.
        let has_own_browser = user != recording.steps[position].user;
        all.retain(|it| (has_own_browser && recording.steps[*it].user == user) || file.step(index).needs.contains(it));
        if index != position {
            let sources = Vec::from_iter(all.iter().chain([&index]).flat_map(|step| &file.step(*step).needs));
            all.extend(sources.into_iter().filter(|it| **it != position && self.replay.is_plain_read(**it)));
        }
        all
    }

    /// Sends the earlier steps again, after an undo or a new start.
    async fn replay_again(&mut self) -> ApiResult<()> {
        if self.reset() == Reset::Undo || self.shares_start() {
            self.replay.go_back();
        } else {
            self.replay.forget_position();
        }
        self.replay.go_to(state_before(&self.steps)).await?;
        self.before = Checkpoint::take(self.replay).await?;
        self.send_repeats().await?;
        self.get_tokens().await?;
        if let Some(starts) = &mut self.new_starts {
            let rows = self.replay.changes_since_start().await;
            starts.alignment = RowAlignment::new(&self.replay.row_reader(), &starts.first_rows, &rows);
        }
        Ok(())
    }

    fn recorded_response(&self, index: usize) -> &ApiResponse {
        &self.replay.recording.steps[self.steps[index].index].response
    }

    fn is_as_recorded(&self, index: usize, response: &ApiResponse) -> bool {
        has_same_outcome(response, self.recorded_response(index))
    }

    /// Stops after the first request unless that works. Returns whether it has.
    async fn send_in_turn(&mut self, run: &mut Execution, order: &Order, pause: Duration) -> ApiResult<bool> {
        for (turn, &index) in order.iter().enumerate() {
            if turn > 0 {
                self.wait(pause).await?;
            }
            run.add_turn(index, self.replay.exchange(&self.current.requests[index]).await?);
            self.wait(LINGER).await?;
            if turn == 0 && !(self.is_as_recorded(index, &run.responses[index]) && self.has_written(index).await?) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Only a partner's first try is in doubt.
    async fn has_written(&mut self, index: usize) -> ApiResult<bool> {
        let learnt = self.replay.file.step(self.steps[index].index);
        let is_visible = !self.has_pages_as_state() && learnt.lag.is_zero() && !learnt.tables.is_empty();
        if !is_visible || !self.is_untried_partner(index) {
            return Ok(true);
        }
        let changes = self.replay.changes(self.prepared.mark.as_ref()).await?;
        Ok(changes.iter().any(|change| self.replay.row_reader().is_compared(change)))
    }

    fn is_untried_partner(&self, index: usize) -> bool {
        self.partner == PartnerState::Untried && self.steps[index] != self.steps[0]
    }

    /// Its `fault` is set if that has hit its call.
    async fn send_trial(&mut self, trial: &mut Execution, schedule: &Schedule) -> ApiResult<()> {
        let requests = Vec::from_iter(self.current.requests.iter().zip(schedule.starts()));
        let exchange = self.replay.exchange_at_once(&requests);
        let linger = match schedule.fault() {
            Some((_, fault)) if fault.call.is_of_worker => self.lag() + fault.effect.wait(),
            Some((_, fault)) => LINGER + fault.effect.wait(),
            None => LINGER,
        };
        let (mut responses, has_hit) = match schedule.fault() {
            Some((_, fault)) => self.replay.calls.with_fault(fault.settings(TAG), linger, exchange).await?,
            None => (exchange.await?, false),
        };
        if self.expects_errors {
            responses.iter_mut().filter(|response| response.status == 0).for_each(|response| response.meaning = 500);
        }
        trial.fault = if has_hit { schedule.describe_fault() } else { None };
        trial.responses.clone_from(&responses);
        self.trial_requests.clone_from(&self.current.requests);
        self.last_trial = LastTrial { responses, pages: None };
        Ok(())
    }

    /// Returns false if the first request of a serial run has not worked.
    async fn send_once(&mut self, execution: &mut Execution, schedule: &Schedule) -> ApiResult<bool> {
        self.current.sent = self.replay.channel.now();
        self.current.lacks_calls_since = Some(self.current.sent);
        if let Schedule::InTurn { order, pause } = schedule {
            return self.send_in_turn(execution, order, *pause).await;
        }
        self.current.is_trial = true;
        self.send_trial(execution, schedule).await.map(|()| true)
    }

    /// How long to wait before an execution is sent anew; `None` if it stands.
    fn wait_before_second_try(&mut self, execution: &Execution, has_worked: bool) -> Option<Duration> {
        let limits = Vec::from_iter(execution.responses.iter().map(rate_limit));
        let is_all_refused = !has_worked || limits.iter().all(Option::is_some);
        if let Some(wait) = limits.into_iter().flatten().max() {
            return (is_all_refused || !self.is_throttled).then_some(wait);
        }
        let first = *execution.order.first()?;
        if has_worked {
            return None;
        }
        let response = &execution.responses[first];
        if self.is_untried_partner(first) && !response.is_inconclusive() {
            // The page before it may hand out another version in this state. Few refusals are worth a start.
            let is_cheap = self.reset() == Reset::Undo && !self.is_as_recorded(first, response);
            let follows_page = self.replay.follows_page(self.steps[first].index);
            self.reloads_pages = follows_page && (is_cheap || matches!(response.status, 409 | 412));
            return self.reloads_pages.then_some(Duration::ZERO);
        }
        if self.replay.file.step(self.steps[first].index).is_single_use {
            self.needs_new_token = true;
            return Some(Duration::ZERO);
        }
        // A pool may have a broken connection, or a form a token for one use.
        self.reloads_pages = true;
        Some(self.replay.settle)
    }

    /// For a serial run whose first request has not worked.
    fn refusal(&mut self, run: &Execution) -> Abort {
        let index = run.order[0];
        let id = self.steps[index];
        let response = &run.responses[index];
        let answer = mismatch::describe(response, self.recorded_response(index));
        let is_limited = rate_limit(response).is_some();
        if self.is_untried_partner(index) {
            let is_locked_out = id.is_second_user
                && !self.is_as_recorded(index, response)
                && !self.replay.follows_refused_write(id.index);
            let is_blocked = is_limited || is_locked_out || response.status == 0;
            self.partner = if is_blocked { PartnerState::Blocked } else { PartnerState::Impossible };
        }
        let name = &self.replay.recording.steps[id.index].name;
        Abort::Failed(if is_limited {
            format!("a rate limit refuses step {name}. Switch it off for the test")
        } else if id.is_second_user {
            format!("the second user cannot repeat step {name}: {answer}")
        } else {
            format!("step {name} no longer works alone: {answer}")
        })
    }

    async fn read_rows(&mut self, execution: &mut Execution) -> ApiResult<()> {
        let mark = self.prepared.mark.as_ref();
        let mut changes = self.replay.changes(mark).await?;
        let key_changes =
            if self.replay.file.keys.is_empty() { Vec::new() } else { self.replay.key_changes(mark).await? };
        let reader = self.replay.row_reader();
        if let Some(starts) = &self.new_starts {
            starts.alignment.apply(&reader, &mut changes);
        }
        let mut observation = reader.observation(&changes);
        observation.readings.extend(keys::readings(&self.replay.file.keys, &key_changes, reader.clock));
        if let Some(starts) = &self.new_starts {
            observation.readings.retain(|reading| starts.compared.contains(&reading.view.subject));
        }
        execution.state = observation.into();
        execution.rows = changes.into();
        Ok(())
    }

    async fn read_messages(&mut self, execution: &mut Execution) -> ApiResult<()> {
        let mut lines = BTreeSet::new();
        for (index, &id) in self.steps.iter().enumerate() {
            let in_trial = self.last_trial.responses.get(index);
            lines.extend(pages::messages(self.replay, id, &execution.responses[index], in_trial).await?);
        }
        execution.messages = Some(lines);
        Ok(())
    }

    /// Those of a trial are read twice, and those of one serial run also as late as the trial's. That shows
    /// what counts its readers, and texts like "2 minutes ago".
    async fn read_pages_beside_rows(&mut self, execution: &Execution) -> ApiResult<ShownPages> {
        if let [id] = self.steps[..] {
            // After a failed try, the new object has another id than the recorded one.
            self.replay.learn(id, execution.retry.as_ref().unwrap_or(&execution.responses[0]));
        }
        self.pages.log_in(self.replay).await?;
        let state = self.pages.read(self.replay).await?;
        if self.shares_start() {
            return Ok(ShownPages { state, unstable: Vec::new() });
        }
        let age = self.replay.channel.now().since(self.current.sent);
        if self.current.is_trial {
            self.last_trial.pages = Some((state.clone(), age));
        } else {
            let Some((_, of_trial)) = self.last_trial.pages.take_if(|(of_trial, _)| *of_trial != state) else {
                return Ok(ShownPages { state, unstable: Vec::new() });
            };
            self.wait(of_trial.saturating_sub(age)).await?;
        }
        let unstable = Vec::from_iter(state.unstable_fields(&self.pages.read(self.replay).await?));
        Ok(ShownPages { state, unstable })
    }
}

impl Subject for RecordedSteps<'_> {
    /// After an undo, new rows get other ids than before. So a value that has one differs between equal runs,
    /// and is masked.
    async fn prepare(&mut self) -> ApiResult<Execution> {
        if std::mem::replace(&mut self.is_used, true) {
            self.replay.users = self.prepared.users.clone();
            match &self.prepared.mark {
                _ if self.needs_new_token => self.replay_again().await?,
                Some(mark) if self.reset() == Reset::Undo => self.replay.undo_rows(mark).await?,
                // As after a start, the pages show the same ids each time.
                Some(mark) if self.shares_start() => self.replay.undo(mark).await?,
                _ => self.replay_again().await?,
            }
        }
        if self.steps.iter().any(|id| self.replay.old_login(*id).is_some()) {
            self.get_tokens().await?;
        }
        if self.reloads_pages {
            for id in BTreeSet::from_iter(&self.steps) {
                self.replay.reload_pages(*id).await?;
            }
        }
        let Repeats { count, are_varied } = self.repeats;
        let fill = |(id, number)| visits::fill_varied(self.replay, id, are_varied.then_some(number));
        let requests = self.steps.iter().copied().zip(count..).map(fill).collect();
        self.replay.stand_in.take_unanswered();
        self.current = CurrentExecution { requests, ..CurrentExecution::default() };
        Ok(Execution::new(SetId::default(), self.steps.len()))
    }

    /// Fails unless the first request of a serial run works, since the state has then not been restored.
    async fn send(&mut self, execution: &mut Execution, schedule: &Schedule) -> ApiResult<()> {
        let mut has_worked = self.send_once(execution, schedule).await?;
        if let Some(wait) = self.wait_before_second_try(execution, has_worked) {
            self.wait(wait).await?;
            *execution = self.prepare().await?;
            has_worked = self.send_once(execution, schedule).await?;
            self.is_throttled |= execution.responses.iter().any(|it| rate_limit(it).is_some());
        }
        if !has_worked {
            return Err(self.refusal(execution));
        }
        if execution.order.first() == Some(&1) {
            self.partner = PartnerState::Works;
        }
        Ok(())
    }

    /// As a user would, who loads the form again if the same request does not work.
    async fn send_again(&mut self, trial: &mut Execution, attempt: usize) -> ApiResult<bool> {
        let id = self.steps[0];
        if attempt == 0 {
            self.replay.store_cookies(id, &trial.responses[0]);
        } else {
            self.replay.reload_pages(id).await?;
        }
        let request = self.replay.fill(id);
        self.current.lacks_calls_since = Some(self.replay.channel.now());
        let response = trial.retry.insert(self.replay.exchange(&request).await?);
        Ok(self.is_as_recorded(0, response))
    }

    async fn observe(&mut self, execution: &mut Execution) -> ApiResult<()> {
        execution.unanswered.extend(self.replay.stand_in.take_unanswered().iter().map(ToString::to_string));
        if let Some(start) = self.current.lacks_calls_since.take() {
            // A worker may deliver its message again much later.
            self.current.lacks_calls_since = execution.has_worker_fault.then(|| self.replay.channel.now());
            execution.add_calls(self.replay.calls.since(start).await?);
        }
        if !self.has_pages_as_state() {
            return self.read_rows(execution).await;
        }
        // Reading the pages takes the messages away.
        if execution.messages.is_none() && !self.replay.file.undo {
            self.read_messages(execution).await?;
            self.pages.log_in(self.replay).await?;
        }
        execution.state = self.pages.read(self.replay).await?;
        Ok(())
    }

    async fn wait(&mut self, span: Duration) -> ApiResult<()> {
        self.replay.channel.sleep(span).await
    }

    fn sqlite_nodes(&self) -> Vec<String> {
        self.replay.sqlite_nodes.clone()
    }

    fn has_workers(&self) -> bool {
        self.lag() > LINGER
    }

    fn begin_shared_start(&mut self) -> bool {
        let Some(starts) = &mut self.new_starts else { return false };
        starts.shared = Some(SharedStart {
            partner: self.partner,
            reloads_pages: self.reloads_pages,
            last_trial: self.last_trial.clone(),
            trial_requests: self.trial_requests.clone(),
        });
        true
    }

    fn end_shared_start(&mut self) {
        let Some(before) = self.new_starts.as_mut().and_then(|starts| starts.shared.take()) else { return };
        self.partner = before.partner;
        self.reloads_pages = before.reloads_pages;
        self.last_trial = before.last_trial;
        self.trial_requests = before.trial_requests;
    }

    async fn read_pages(&mut self, execution: &mut Execution) -> ApiResult<()> {
        if self.has_pages_as_state() {
            return Ok(());
        }
        self.read_messages(execution).await?;
        let may_have_leftovers = self.steps.len() == 1 && (execution.retry.is_some() || !self.current.is_trial);
        if self.new_starts.is_some() || may_have_leftovers {
            execution.pages = Some(self.read_pages_beside_rows(execution).await?);
        }
        Ok(())
    }
}
