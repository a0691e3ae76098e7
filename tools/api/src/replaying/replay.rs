//! Sends the steps of a recording in their order, and goes back to an earlier state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::Time;
use stores::{KeyChange, Mark, RowChange, Stores};

use crate::abort::Sent;
use crate::channel::calls::ServiceCalls;
use crate::channel::sandbox::Sandbox;
use crate::channel::{OutgoingRequest, RequestChannel};
use crate::file::recording::{RecordingFile, StepId, StepRole};
use crate::file::template::RequestTemplate;
use crate::judging::answers::ApiResponse;
use crate::judging::pages::has_same_outcome;
use crate::judging::rows::RowReader;
use crate::recording::browsers::{Browsers, LiveRequest};
use crate::recording::second_user;
use crate::recording::source::{RecordedStep, Recording};
use crate::settings::ApiSettings;
use crate::text;

/// Of the user's pause before a step. Some forms refuse what comes too quickly.
const MAX_PAUSE: Duration = Duration::from_secs(10);
/// The trials take much virtual time, and access tokens often expire after five minutes.
const MAX_TOKEN_AGE: Duration = Duration::from_secs(120);
/// For a rate limit that does not say how long it lasts.
const USUAL_RATE_WINDOW: Duration = Duration::from_secs(60);
const MAX_RATE_WINDOW: Duration = Duration::from_secs(300);

pub(crate) struct Replay {
    pub recording: Arc<Recording>,
    pub file: RecordingFile,
    pub stores: Stores,
    pub sandbox: Sandbox,
    pub calls: ServiceCalls,
    pub channel: RequestChannel,
    pub settle: Duration,
    /// Whether rows were undone since the system has started.
    has_undone: bool,
    pub users: ReplayUsers,
    /// The index of the next step; `None` if only a new start gives a known state.
    position: Option<usize>,
    start: Option<Mark>,
    /// The server's clock, in seconds of the Unix epoch.
    clock: Option<i64>,
}

#[derive(Clone)]
pub(crate) struct ReplayUsers {
    first: Browsers,
    /// Set while the second user repeats the steps.
    second: Option<Browsers>,
    /// When each step with a password was last sent.
    logins: BTreeMap<StepId, Time>,
    /// The writes that the second user was refused after the first had sent them.
    refused_writes: Vec<usize>,
}

pub(crate) struct StepOutcome {
    pub sent: LiveRequest,
    pub response: ApiResponse,
    pub is_as_recorded: bool,
    pub has_new_cookies: bool,
}

impl Replay {
    pub async fn open(
        settings: &ApiSettings,
        channel: &RequestChannel,
        recording: Recording,
        file: RecordingFile,
    ) -> Sent<Replay> {
        let sandbox = Sandbox::new(settings.hook.clone(), channel.clone());
        let services = sandbox.running_services().await?;
        let save_data = async { sandbox.save_data().await.map_err(|why| why.to_string()) };
        let stores = Stores::open_with_copy(Box::new(sandbox.clone()), &services, save_data).await?;
        sandbox.start_first(stores.services().to_vec()).await?;
        let mut replay = Replay {
            users: ReplayUsers::new(Browsers::new(&recording), None),
            recording: Arc::new(recording),
            file,
            stores,
            sandbox,
            has_undone: false,
            position: Some(0),
            start: None,
            clock: None,
            calls: ServiceCalls::new(settings.hook.clone(), channel.clone()),
            channel: channel.clone(),
            settle: settings.settle,
        };
        replay.start = replay.mark().await?;
        Ok(replay)
    }

    /// `None` if nothing is undone.
    pub async fn mark(&mut self) -> Sent<Option<Mark>> {
        Ok(if self.file.undo { Some(self.stores.mark().await?) } else { None })
    }

    pub async fn changes(&mut self, since: Option<&Mark>) -> Sent<Vec<RowChange>> {
        let Some(mark) = since else { return Ok(Vec::new()) };
        Ok(self.stores.changes(mark).await?)
    }

    pub async fn key_changes(&mut self, since: Option<&Mark>) -> Sent<Vec<KeyChange>> {
        let Some(mark) = since else { return Ok(Vec::new()) };
        Ok(self.stores.key_changes(mark).await?)
    }

    /// What the steps so far have written. Empty if one of them has altered a table.
    pub async fn changes_since_start(&mut self) -> Vec<RowChange> {
        self.changes(self.start.clone().as_ref()).await.unwrap_or_default()
    }

    /// New rows go on getting new ids.
    pub async fn undo_rows(&mut self, mark: &Mark) -> Sent<()> {
        self.has_undone = true;
        Ok(self.stores.restore(mark).await.inspect_err(|_| self.position = None)?)
    }

    pub async fn undo(&mut self, mark: &Mark) -> Sent<()> {
        self.undo_rows(mark).await?;
        Ok(self.stores.reset_sequences(mark).await?)
    }

    /// The steps before this one were sent.
    pub(super) fn set_position(&mut self, index: usize) {
        self.position = Some(index);
    }

    pub fn forget_position(&mut self) {
        self.position = None;
    }

    pub fn row_reader(&self) -> RowReader<'_> {
        RowReader { tables: self.stores.tables(), ignore: &self.file.ignore, clock: self.clock }
    }

    /// Brings the system into the state before a step. The second user repeats the steps if it is theirs.
    pub async fn go_to(&mut self, goal: StepId) -> Sent<()> {
        let is_on_the_way = self.position.is_some_and(|position| position <= goal.index);
        if !is_on_the_way || goal.is_second_user != self.users.second.is_some() {
            self.rewind(goal.is_second_user).await?;
        }
        while let Some(index) = self.position.filter(|position| *position < goal.index) {
            // The second user may have taken what the first needs.
            if !self.advance(index).await? && self.has_undone && !goal.is_second_user {
                // The trials have used up something that no undo restores, such as a session in a file.
                self.position = None;
                self.rewind(false).await?;
            }
        }
        Ok(())
    }

    async fn rewind(&mut self, has_second_user: bool) -> Sent<()> {
        match (self.position.take(), self.start.clone()) {
            (Some(0), _) => {}
            (Some(_), Some(start)) => self.undo(&start).await?,
            _ => self.start_anew().await?,
        }
        let first = Browsers::new(&self.recording);
        let mut second = first.clone();
        for (value, sign_up) in second_user::renamed_values(&self.recording, &self.file) {
            second.values.set_typed(&value, &text::renamed(&value), sign_up);
        }
        self.users = ReplayUsers::new(first, has_second_user.then_some(second));
        self.position = Some(0);
        Ok(())
    }

    async fn start_anew(&mut self) -> Sent<()> {
        self.sandbox.start_anew().await?;
        if self.file.undo {
            self.stores = Stores::open(Box::new(self.sandbox.clone()), &self.sandbox.services().await?).await?;
        }
        self.start = self.mark().await?;
        self.has_undone = false;
        Ok(())
    }

    /// Goes past the next step. Returns false if it is a write that has replayed before, and does not now.
    pub async fn advance(&mut self, index: usize) -> Sent<bool> {
        self.position = Some(index + 1);
        let learnt = self.file.step(index).clone();
        // With a second user the ids differ from the recorded ones, and any page may have them.
        if learnt.role == StepRole::Page && self.users.second.is_none() {
            return Ok(true);
        }
        self.pause_before(index).await?;
        let mut works = self.send(StepId::first(index)).await?.is_as_recorded || learnt.role != StepRole::Write;
        if !works {
            self.channel.sleep(self.settle).await?;
            self.reload_pages(StepId::first(index)).await?;
            works = self.send(StepId::first(index)).await?.is_as_recorded;
        }
        if learnt.is_repeated && self.users.second.is_some() {
            self.repeat_as_second_user(index).await?;
        }
        self.channel.sleep(learnt.lag).await?;
        Ok(works)
    }

    pub async fn pause_before(&self, index: usize) -> Sent<()> {
        let step = &self.recording.steps[index];
        if step.is_read { Ok(()) } else { self.channel.sleep(step.pause.min(MAX_PAUSE)).await }
    }

    async fn repeat_as_second_user(&mut self, index: usize) -> Sent<()> {
        let id = StepId::second(index);
        if self.send(id).await?.is_as_recorded {
            return Ok(());
        }
        if !self.recording.steps[index].has_password {
            if self.file.step(index).role == StepRole::Write && !self.recording.steps[index].is_read {
                self.users.refused_writes.push(index);
            }
            return Ok(());
        }
        // The form may have come while the browser belonged to another account.
        self.reload_pages(id).await?;
        if self.send(id).await?.is_as_recorded || self.file.step(index).renames.is_empty() {
            return Ok(());
        }
        // An administrator creates the account.
        let renamed = second_user::renamed_values(&self.recording, &self.file);
        self.reload_pages(StepId::first(index)).await?;
        let mut sent = self.fill(StepId::first(index));
        sent.request = sent.request.with_values(&mut |_, it| renamed.contains_key(it).then(|| text::renamed(it)));
        let response = self.exchange(&sent).await?;
        if let Some(second) = &mut self.users.second {
            second.learn(index, &self.recording.steps[index], &response);
        }
        Ok(())
    }

    /// Whether a step builds on a write that the second user was refused, as a cancellation does on the order of
    /// the last item. If that write is refused even when the second user comes first, its own test is blocked.
    pub fn follows_refused_write(&self, index: usize) -> bool {
        let step = self.file.step(index);
        let shares_table = |other: usize| self.file.step(other).tables.iter().any(|it| step.tables.contains(it));
        self.users.refused_writes.iter().any(|refused| step.needs.contains(refused) || shares_table(*refused))
    }

    /// Sends the reads that give a step its tokens again, and those right before it.
    pub async fn reload_pages(&mut self, id: StepId) -> Sent<()> {
        const MAX_PAGES: usize = 3;
        let steps = &self.recording.clone().steps;
        let of_user = (0..id.index).rev().filter(|index| steps[*index].user == steps[id.index].user);
        let mut pages = Vec::from_iter(of_user.take_while(|index| steps[*index].is_read).take(MAX_PAGES));
        pages.extend(&self.file.step(id.index).needs);
        pages.retain(|index| self.is_plain_read(*index));
        pages.sort_unstable();
        pages.dedup();
        for index in pages {
            self.send(StepId { index, ..id }).await?;
        }
        self.pause_before(id.index).await
    }

    /// Whether its user has read a page right before it.
    pub fn follows_page(&self, index: usize) -> bool {
        let steps = &self.recording.steps;
        (0..index).rfind(|other| steps[*other].user == steps[index].user).is_some_and(|it| self.is_plain_read(it))
    }

    pub fn is_plain_read(&self, index: usize) -> bool {
        let step = &self.recording.steps[index];
        let learnt = self.file.step(index);
        // A link that does something mostly redirects, or has a token.
        let is_action = learnt.role == StepRole::Write && !learnt.needs.is_empty();
        step.is_read && step.response.is_success() && !is_action && !step.is_logout()
    }

    /// Logs in again if the token of a step is old.
    pub async fn renew_token(&mut self, id: StepId) -> Sent<()> {
        if let Some(login) = self.old_login(id) {
            self.send_once(login).await?;
        }
        Ok(())
    }

    pub fn old_login(&self, id: StepId) -> Option<StepId> {
        self.file.step(id.index).needs.iter().map(|&index| StepId { index, ..id }).find(|login| {
            let is_old = self.users.logins.get(login).is_some_and(|at| *at + MAX_TOKEN_AGE < self.channel.now());
            let is_for_token = !self.recording.steps[login.index].response.json.is_null();
            is_old && is_for_token && self.file.step(login.index).role == StepRole::Setup
        })
    }

    /// Sends a step, and keeps what its response hands out.
    pub async fn send(&mut self, id: StepId) -> Sent<StepOutcome> {
        self.renew_token(id).await?;
        let mut outcome = self.send_once(id).await?;
        if let Some(wait) = rate_limit(&outcome.response)
            && !outcome.is_as_recorded
            && self.file.step(id.index).role != StepRole::Failing
        {
            self.channel.sleep(wait).await?;
            outcome = self.send_once(id).await?;
        }
        let is_unauthorized = !outcome.is_as_recorded && matches!(outcome.response.status, 401 | 403);
        if is_unauthorized && self.users.of(id).begin_authorization(&self.recording.steps[id.index]) {
            return self.send_once(id).await;
        }
        Ok(outcome)
    }

    async fn send_once(&mut self, id: StepId) -> Sent<StepOutcome> {
        let sent = self.fill(id);
        let response = self.exchange(&sent).await?;
        let has_new_cookies = self.store_cookies(id, &response);
        self.learn(id, &response);
        let step = &self.recording.steps[id.index];
        if step.has_password {
            self.users.logins.insert(id, self.channel.now());
        }
        Ok(StepOutcome { sent, is_as_recorded: has_same_outcome(&response, &step.response), response, has_new_cookies })
    }

    /// Takes the tokens and ids from the response to a step.
    pub fn learn(&mut self, id: StepId, response: &ApiResponse) {
        let step = &self.recording.steps[id.index];
        if response.status == step.response.status {
            self.users.of(id).learn(id.index, step, response);
        }
    }

    pub fn store_cookies(&mut self, id: StepId, response: &ApiResponse) -> bool {
        let step = &self.recording.steps[id.index];
        self.users.of(id).store_cookies(step.user, &step.request.target, response, self.channel.now())
    }

    pub fn fill(&mut self, id: StepId) -> LiveRequest {
        self.users.fill(id, &self.recording.steps[id.index], self.channel.now())
    }

    /// A `GET` of any page by the user of a step.
    pub async fn visit(&mut self, id: StepId, target: &str) -> Sent<ApiResponse> {
        let mut sent = self.fill(id);
        sent.request.method = "GET".into();
        sent.request.target = target.replace(char::is_whitespace, "%20");
        sent.request.body.clear();
        sent.request.headers.retain(|(name, _)| !name.eq_ignore_ascii_case("content-type"));
        self.exchange(&sent).await
    }

    pub async fn exchange(&mut self, sent: &LiveRequest) -> Sent<ApiResponse> {
        let response = self.exchange_at_once(&[(sent, Duration::ZERO)]).await?.remove(0);
        self.clock = response.headers("date").find_map(http_driver::cookies::unix_seconds).or(self.clock);
        Ok(response)
    }

    /// Sends each request after its delay.
    pub async fn exchange_at_once(&self, requests: &[(&LiveRequest, Duration)]) -> Sent<Vec<ApiResponse>> {
        let requests = requests.iter().map(|(sent, delay)| outgoing(sent, *delay)).collect();
        self.channel.exchange(requests, Time::ZERO).await
    }
}

impl ReplayUsers {
    fn new(first: Browsers, second: Option<Browsers>) -> ReplayUsers {
        ReplayUsers { first, second, logins: BTreeMap::new(), refused_writes: Vec::new() }
    }

    fn of(&mut self, id: StepId) -> &mut Browsers {
        match &mut self.second {
            Some(second) if id.is_second_user => second,
            _ => &mut self.first,
        }
    }

    fn fill(&mut self, id: StepId, step: &RecordedStep, now: Time) -> LiveRequest {
        match &mut self.second {
            Some(second) if id.is_second_user => second.fill(step, Some(&self.first.values), now),
            _ => self.first.fill(step, None, now),
        }
    }
}

/// How long to wait, if a rate limit has refused a request.
pub(super) fn rate_limit(response: &ApiResponse) -> Option<Duration> {
    let window = response.retry_after().unwrap_or(USUAL_RATE_WINDOW).min(MAX_RATE_WINDOW);
    (response.status == 429).then_some(window + Duration::from_secs(1))
}

/// The history gets neither the headers nor the body.
fn outgoing(LiveRequest { name, request, .. }: &LiveRequest, delay: Duration) -> OutgoingRequest {
    let headers = request.headers.iter().map(|(name, value)| format!("{name}: {value}")).collect();
    OutgoingRequest {
        name: name.clone(),
        request: RequestTemplate { headers, ..RequestTemplate::new(&request.method, &request.target) },
        raw_body: Some(request.body.clone()),
        recorded: RequestTemplate::new(&request.method, &plan::secret::redact(&request.target)),
        delay,
    }
}
