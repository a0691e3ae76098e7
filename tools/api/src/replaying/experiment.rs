//! Sends one or two steps again and again, each time from the state before the first of them.

use std::collections::BTreeSet;
use std::time::Duration;

use stores::{Mark, RowChange};

use super::replay::{Replay, ReplayUsers};
use super::schedule::TrialSchedule;
use crate::file::recording::{StepId, StepRole, endpoint_of};
use crate::judging::answers::ApiResponse;
use crate::judging::model::{Execution, Order, SerialModel};
use crate::judging::observation::Observation;
use crate::judging::pages::{self, has_same_outcome};
use crate::judging::rows::alignment::RowAlignment;
use crate::judging::state::ApiState;

use crate::output::explanation::letter;
use crate::recording::browsers::LiveRequest;
use crate::recording::mismatch;
use crate::recording::request::without_origin;
use crate::sending::calls;
use crate::sending::channel::{Sent, attempt};
use crate::session::ApiSession;

/// Some frameworks commit after they have answered.
pub(super) const LINGER: Duration = Duration::from_millis(50);
const MAX_PAGES: usize = 6;
/// A lock or a circuit breaker may refuse a request for a while.
const RETRY_WAITS: [Duration; 3] = [Duration::ZERO, Duration::from_secs(5), Duration::from_secs(60)];

/// Which ids the new rows of an execution get.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum NewIds {
    /// Others than in the execution before. So a value that has one differs between equal runs, and is masked.
    Unused,
    /// The same each time, so that recorded pages find them.
    Recorded,
}

pub(super) struct StepExperiment<'a> {
    pub session: &'a mut ApiSession,
    pub replay: &'a mut Replay,
    pub steps: Vec<StepId>,
    /// Those of the last execution.
    pub requests: Vec<LiveRequest>,
    /// The state to leave behind, and that in which each execution begins.
    before: Checkpoint,
    prepared: Checkpoint,
    is_used: bool,
    /// Whether each execution loads its forms anew, because their tokens work only once.
    reloads_pages: bool,
    /// Set while each execution starts the system anew, although its rows could be undone.
    new_starts: Option<NewStarts>,
}

struct NewStarts {
    /// What the earlier steps have written before the first execution.
    first_rows: Vec<RowChange>,
    /// Of the latest start with the first.
    alignment: RowAlignment,
}

#[derive(Clone)]
struct Checkpoint {
    mark: Option<Mark>,
    users: ReplayUsers,
}

impl Checkpoint {
    async fn take(replay: &mut Replay) -> Sent<Checkpoint> {
        Ok(Checkpoint { mark: replay.mark().await?, users: replay.users.clone() })
    }
}

/// The state in which these steps are sent.
pub(super) fn state_before(steps: &[StepId]) -> StepId {
    StepId { index: steps[0].index, is_second_user: steps.iter().any(|step| step.is_second_user) }
}

impl<'a> StepExperiment<'a> {
    pub async fn begin(session: &'a mut ApiSession, replay: &'a mut Replay, steps: &[StepId]) -> Sent<Self> {
        replay.go_to(state_before(steps)).await?;
        let before = Checkpoint::take(replay).await?;
        let mut experiment = StepExperiment {
            session,
            replay,
            steps: steps.to_vec(),
            requests: Vec::new(),
            prepared: before.clone(),
            before,
            is_used: false,
            reloads_pages: false,
            new_starts: None,
        };
        experiment.prepare().await?;
        Ok(experiment)
    }

    pub async fn finish(self) -> Sent<()> {
        self.replay.users = self.before.users;
        match &self.before.mark {
            Some(mark) => self.replay.undo(mark).await?,
            None => self.replay.forget_position(),
        }
        Ok(())
    }

    /// Call it before the first execution.
    pub async fn forbid_undo(&mut self) {
        if self.replay.file.undo {
            let first_rows = self.replay.changes_since_start().await;
            self.new_starts = Some(NewStarts { first_rows, alignment: RowAlignment::default() });
        }
    }

    pub fn allow_undo(&mut self) {
        self.new_starts = None;
    }

    pub fn is_undo_forbidden(&self) -> bool {
        self.new_starts.is_some()
    }

    /// Whether the executions undo rows. Their results can only be suspects.
    pub fn undoes(&self) -> bool {
        self.replay.file.undo && !self.is_undo_forbidden()
    }

    pub fn names(&self) -> Vec<String> {
        self.steps.iter().map(|id| self.replay.file.name(*id)).collect()
    }

    /// Gets the session and the tokens for a step that is sent out of its turn.
    async fn prepare(&mut self) -> Sent<()> {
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

    /// Restores the state, and fills the requests.
    async fn reset(&mut self, ids: NewIds) -> Sent<Execution> {
        if std::mem::replace(&mut self.is_used, true) {
            self.replay.users = self.prepared.users.clone();
            let mark = if self.undoes() { self.prepared.mark.as_ref() } else { None };
            match (mark, ids) {
                (Some(mark), NewIds::Unused) => self.replay.undo_rows(mark).await?,
                (Some(mark), NewIds::Recorded) => self.replay.undo(mark).await?,
                (None, _) => self.start_anew().await?,
            }
        }
        if self.steps.iter().any(|id| self.replay.old_login(*id).is_some()) {
            self.prepare().await?;
        }
        if self.reloads_pages {
            for id in BTreeSet::from_iter(&self.steps) {
                self.replay.reload_pages(*id).await?;
            }
        }
        self.requests = self.steps.iter().map(|id| self.replay.fill(*id)).collect();
        Ok(Execution { responses: vec![ApiResponse::default(); self.steps.len()], ..Execution::default() })
    }

    async fn start_anew(&mut self) -> Sent<()> {
        self.replay.forget_position();
        self.replay.go_to(state_before(&self.steps)).await?;
        self.before = Checkpoint::take(self.replay).await?;
        self.prepare().await?;
        if let Some(starts) = &mut self.new_starts {
            let rows = self.replay.changes_since_start().await;
            starts.alignment = RowAlignment::new(&self.replay.row_reader(), &starts.first_rows, &rows);
        }
        Ok(())
    }

    pub fn is_as_recorded(&self, index: usize, response: &ApiResponse) -> bool {
        has_same_outcome(response, &self.replay.recording.steps[self.steps[index].index].response)
    }

    /// Sends a step as the first of a serial run. `None` if it is refused, or writes nothing.
    pub async fn try_first(&mut self, index: usize) -> Sent<Option<Execution>> {
        let mut run = self.reset(NewIds::Unused).await?;
        self.send_next(&mut run, index).await?;
        if !self.is_as_recorded(index, &run.responses[index]) {
            if self.steps[index].is_second_user {
                let step = &self.replay.recording.steps[self.steps[index].index];
                let response = mismatch::describe(&run.responses[index], &step.response);
                self.session.record.note(format!("the second user cannot repeat step {}: {response}", step.name));
            }
            return Ok(None);
        }
        let changes = self.replay.changes(self.prepared.mark.as_ref()).await?;
        let is_visible = self.replay.file.undo && self.replay.file.step(self.steps[index].index).lag.is_zero();
        let has_written = changes.iter().any(|change| self.replay.row_reader().is_compared(change));
        Ok((has_written || !is_visible).then_some(run))
    }

    pub async fn send_next(&mut self, run: &mut Execution, index: usize) -> Sent<()> {
        let response = self.replay.exchange(&self.requests[index]).await?;
        if run.order.contains(&index) {
            run.retry = Some(response);
        } else {
            run.responses[index] = response;
        }
        run.order.push(index);
        self.session.channel.sleep(LINGER).await
    }

    /// Fails unless the first of them works, since the state has then not been restored.
    pub async fn send_in_turn(&mut self, order: &Order, pause: Duration, ids: NewIds) -> Sent<Execution> {
        let mut run = self.reset(ids).await?;
        let Some((&first, rest)) = order.split_first() else { return Ok(run) };
        self.send_next(&mut run, first).await?;
        if !self.is_as_recorded(first, &run.responses[first]) {
            // A pool may have a broken connection, or a rate limit its count.
            self.session.channel.sleep(self.session.settings.settle).await?;
            self.reloads_pages = true;
            run = self.reset(ids).await?;
            self.send_next(&mut run, first).await?;
        }
        if !self.is_as_recorded(first, &run.responses[first]) {
            let step = &self.replay.recording.steps[self.steps[first].index];
            let response = mismatch::describe(&run.responses[first], &step.response);
            return Err(format!("step {} no longer works alone: {response}", step.name).into());
        }
        for &index in rest {
            self.session.channel.sleep(pause).await?;
            self.send_next(&mut run, index).await?;
        }
        Ok(run)
    }

    /// Runs each order until the model has `count` runs of it.
    pub async fn extend(&mut self, model: &mut SerialModel, orders: &[Order], count: usize) -> Sent<()> {
        for order in orders {
            while model.runs.iter().filter(|run| run.order == *order).count() < count {
                let run = self.send_in_turn(order, Duration::ZERO, NewIds::Unused).await?;
                model.add(self.observed(run).await?);
            }
        }
        Ok(())
    }

    /// Where pages are the state, a step that none of them shows would pass every trial.
    pub async fn require_visible_effect(&mut self, model: &mut SerialModel) -> Sent<()> {
        if self.replay.file.undo {
            return Ok(());
        }
        self.extend(model, &[Order::new()], 1).await?;
        let is_visible = model.states().any(|state| !model.differences(state, &[Order::new()]).is_empty());
        if is_visible { Ok(()) } else { Err("no recorded page shows its effect".into()) }
    }

    /// Its `fault` is set if that has hit its call.
    pub async fn send_trial(&mut self, schedule: &TrialSchedule, ids: NewIds) -> Sent<Execution> {
        let mut trial = self.reset(ids).await?;
        let starts = match schedule {
            TrialSchedule::AtOnce(timing) => timing.starts,
            TrialSchedule::WithFault { .. } => [Duration::ZERO; 2],
        };
        let requests = Vec::from_iter(self.requests.iter().zip(starts));
        let Some((index, fault)) = schedule.fault() else {
            return Ok(Execution { responses: self.replay.exchange_at_once(&requests).await?, ..trial });
        };
        let id = fault.start(self.session, trial.set).await?;
        let responses = attempt(self.replay.exchange_at_once(&requests).await)?;
        self.session.channel.sleep(LINGER).await?;
        if calls::heal(self.session, id).await? {
            let whose = if schedule.is_race() { format!(", in {}", letter(index)) } else { String::new() };
            trial.fault = Some(format!("{fault}{whose}"));
            self.session.record.add_call_fault(&self.requests[index].name, fault);
        }
        trial.responses = responses?;
        if matches!(schedule, TrialSchedule::WithFault { retries: true, .. }) {
            self.retry(&mut trial).await?;
        }
        Ok(trial)
    }

    /// As a user would: loads the form again, and sends it until it works.
    pub async fn retry(&mut self, trial: &mut Execution) -> Sent<()> {
        let id = self.steps[0];
        self.replay.store_cookies(id, &trial.responses[0]);
        for (number, wait) in RETRY_WAITS.into_iter().enumerate() {
            self.session.channel.sleep(wait).await?;
            if number > 0 {
                self.replay.reload_pages(id).await?;
            }
            let request = self.replay.fill(id);
            let response = trial.retry.insert(self.replay.exchange(&request).await?);
            if self.is_as_recorded(0, response) {
                break;
            }
        }
        Ok(())
    }

    /// The execution with its state.
    pub async fn observed(&mut self, execution: Execution) -> Sent<Execution> {
        Ok(Execution { state: self.observe(self.lag()).await?, ..execution })
    }

    /// The time that workers have needed for these steps.
    pub fn lag(&self) -> Duration {
        LINGER.max(self.steps.iter().map(|id| self.replay.file.step(id.index).lag).sum())
    }

    pub async fn observe(&mut self, wait: Duration) -> Sent<ApiState> {
        self.session.channel.sleep(wait).await?;
        if !self.replay.file.undo {
            return self.read_pages(&self.pages()).await;
        }
        let mut changes = self.replay.changes(self.prepared.mark.as_ref()).await?;
        let reader = self.replay.row_reader();
        if let Some(starts) = &self.new_starts {
            starts.alignment.apply(&reader, &mut changes);
        }
        Ok(reader.observation(&changes).into())
    }

    /// The recorded pages that read most of the compared tables, and of those the nearest.
    pub fn pages(&self) -> Vec<StepId> {
        let Replay { file, recording, .. } = &*self.replay;
        let position = self.steps[0].index;
        let mut users = BTreeSet::from_iter(recording.steps[..position].iter().map(|step| step.user));
        users.extend(self.steps.iter().map(|id| recording.steps[id.index].user));
        let is_page =
            |index: &usize| self.replay.is_plain_read(*index) && users.contains(&recording.steps[*index].user);
        let mut all = Vec::from_iter((0..recording.steps.len()).filter(is_page));
        all.sort_by_key(|&index| {
            // Earlier pages count as further away.
            let distance = |id: &StepId| id.index.abs_diff(index) * if index < id.index { 3 } else { 1 };
            let tables = file.step(index).tables.iter().filter(|table| !file.ignore.contains(table)).count();
            (std::cmp::Reverse(tables), self.steps.iter().map(distance).min())
        });
        let mut seen = BTreeSet::new();
        all.retain(|index| seen.insert((recording.steps[*index].user, endpoint_of(&recording.steps[*index].name))));
        all.truncate(MAX_PAGES);
        let mut pages = Vec::from_iter(all.iter().copied().map(StepId::first));
        if state_before(&self.steps).is_second_user {
            pages.extend(all.into_iter().filter(|index| file.step(*index).is_repeated).map(StepId::second));
        }
        pages
    }

    pub async fn read_pages(&mut self, pages: &[StepId]) -> Sent<ApiState> {
        let mut observation = Observation::default();
        let mut users = BTreeSet::new();
        for &id in pages {
            let step = &self.replay.recording.steps[id.index];
            // The first page of a user shows the messages of the requests, which are no state.
            let may_have_messages = step.response.json.is_null() && users.insert((step.user, id.is_second_user));
            let mut response = ApiResponse::default();
            for _ in 0..=usize::from(may_have_messages) {
                let request = self.replay.fill(id);
                response = self.replay.exchange(&request).await?;
                self.replay.store_cookies(id, &response);
            }
            observation.clock = response.headers("date").find_map(http_driver::cookies::unix_seconds);
            if !response.is_inconclusive() {
                observation.readings.push(pages::reading(&self.replay.file.name(id), &response));
            }
        }
        Ok(observation.into())
    }

    /// The shapes of the lines that the users see: in the responses, and where those of `trial` lead.
    pub async fn messages(&mut self, execution: &Execution, trial: &Execution) -> Sent<BTreeSet<String>> {
        let mut lines = Vec::new();
        for (index, id) in self.steps.clone().into_iter().enumerate() {
            let mut page = execution.responses[index].clone();
            self.replay.store_cookies(id, &page);
            let location = page.redirect().or(trial.responses[index].redirect());
            if let Some(target) = location.and_then(|location| self.own_target(index, location)) {
                page = self.replay.visit(id, &target).await?;
                self.replay.store_cookies(id, &page);
            }
            if page.json.is_null() {
                lines.extend(pages::lines(&page.text));
            } else if pages::has_errors(&page.json) {
                lines.push("errors".into());
            }
        }
        Ok(lines.iter().map(|line| pages::line_shape(line)).collect())
    }

    /// The path of a redirect; `None` if it leads to another host.
    fn own_target(&self, index: usize, location: &str) -> Option<String> {
        let request = &self.requests[index].request;
        let base = url::Url::parse(&format!("http://{}{}", request.header("host")?, request.target)).ok()?;
        let mut url = base.join(location).ok()?;
        url.set_fragment(None);
        (url.host() == base.host()).then(|| without_origin(url.as_str()).into())
    }
}
