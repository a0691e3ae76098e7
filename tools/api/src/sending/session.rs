//! The state of one run's script, and how it sends requests: logged in, at a bounded rate, and again
//! after a 401 or a 429.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use base::{Rng, Seed, Time};
use runner::folder::Folder;
use runner::{HookContext, ScriptInput, ScriptStage};
use sut::{InitOutput, Launch};

use super::account::ApiAccount;
use super::channel::{ApiResponse, OutgoingRequest, RequestChannel, Sent};
use super::objects::{self, CreatedObjects};
use super::token_command;
use crate::file::ApiFile;
use crate::file::template::{RequestTemplate, field_at, plain_text};
use crate::output::record::ApiRecord;
use crate::settings::{ApiSettings, Credentials};

/// Requests a second to a server that runs already: on loopback, and elsewhere.
const LOOPBACK_RATE: f64 = 200.0;
const REMOTE_RATE: f64 = 20.0;
/// Requests a second while faults happen.
const LOAD_RATE: f64 = 20.0;
const MAX_ATTEMPTS: u32 = 8;
const MAX_RETRY_AFTER: Duration = Duration::from_secs(60);
const MIN_SESSION: Duration = Duration::from_secs(5);
const MAX_NOTES: usize = 50;

pub(crate) struct ApiSession {
    pub channel: RequestChannel,
    pub settings: ApiSettings,
    pub api: ApiFile,
    pub objects: CreatedObjects,
    pub record: ApiRecord,
    pub rng: Rng,
    /// Whether the server ran already, and so has other people's data.
    pub is_attached: bool,
    pub recovery_timeout: Duration,
    /// Whether this is `assize try`.
    pub is_trial: bool,
    /// For each list of all objects, the most entries that a response has had.
    pub longest_lists: BTreeMap<String, usize>,
    /// The fields that have differed in one of many equal serial runs.
    pub random_fields: BTreeSet<String>,
    pub last_status: u16,
    pub folder: Folder,
    init_output: InitOutput,
    accounts: BTreeMap<String, ApiAccount>,
    /// For made-up accounts: their names, and their passwords.
    account_seeds: [u64; 2],
    stage: ScriptStage,
    next_request: Time,
    /// Set when a new login has not helped against a 403.
    trusts_403_until: Time,
    last_read: RequestTemplate,
}

impl ApiSession {
    pub fn new(channel: RequestChannel, settings: ApiSettings, input: &ScriptInput<'_>) -> ApiSession {
        let info = input.system.info();
        let is_attached = matches!(info.launch, Launch::Attached(_));
        // A server that outlives the run may have seen its seed before.
        let random =
            |part: &str| if is_attached { RandomState::new().hash_one(part) } else { input.seed.derive(part).0 };
        let new_account_seeds = || ["names", "passwords"].map(random);
        ApiSession {
            channel,
            settings,
            api: ApiFile::default(),
            objects: CreatedObjects::new(random("objects")),
            record: ApiRecord::default(),
            rng: input.seed.derive("api").rng(),
            is_attached,
            recovery_timeout: input.recovery_timeout,
            is_trial: input.is_trial,
            longest_lists: BTreeMap::new(),
            last_status: 0,
            folder: input.folder.clone(),
            init_output: info.init_output.clone(),
            accounts: BTreeMap::new(),
            // There, all runs of a search share one account.
            account_seeds: if is_attached {
                sut::memo::remember("API accounts", new_account_seeds)
            } else {
                new_account_seeds()
            },
            stage: ScriptStage::Prepare,
            next_request: Time::ZERO,
            trusts_403_until: Time::ZERO,
            random_fields: BTreeSet::new(),
            last_read: RequestTemplate::new("GET", "/"),
        }
    }

    pub async fn enter(&mut self, stage: ScriptStage) {
        self.save_record();
        self.stage = stage;
        self.channel.enter(stage).await;
    }

    /// Sends a request without placeholders.
    pub async fn send(&mut self, name: &str, request: &RequestTemplate) -> Sent<ApiResponse> {
        let mut may_log_in = self.api.login.log_in.is_some() || self.settings.token_command.is_some();
        let may_repeat = request.method != "POST" && !self.is_under_faults();
        let mut attempts = 0;
        loop {
            attempts += 1;
            let response = self.send_at_once(&[(name, request, Duration::ZERO)]).await?.remove(0);
            let is_failed_read = request.method == "GET" && (response.status == 0 || response.status >= 500);
            match response.status {
                401 if std::mem::take(&mut may_log_in) => self.account(&request.user).log_out(),
                // Some applications answer so to a token that has expired.
                403 if self.channel.now() >= self.trusts_403_until && std::mem::take(&mut may_log_in) => {
                    self.account(&request.user).log_out()
                }
                403 if attempts > 1 => {
                    self.trusts_403_until = self.channel.now() + MIN_SESSION;
                    return Ok(response);
                }
                429 if attempts < MAX_ATTEMPTS => self.channel.sleep(retry_after(&response, attempts)).await?,
                503 if may_repeat && attempts < 3 => self.channel.sleep(retry_after(&response, attempts)).await?,
                _ if is_failed_read && attempts < 3 => self.channel.sleep(Duration::from_millis(100)).await?,
                _ => return Ok(response),
            }
        }
    }

    /// Sends each request once, with its name and after its delay.
    pub async fn send_at_once(&mut self, requests: &[(&str, &RequestTemplate, Duration)]) -> Sent<Vec<ApiResponse>> {
        let mut outgoing = Vec::new();
        for &(name, request, delay) in requests {
            self.log_in(&request.user).await?;
            outgoing.push(OutgoingRequest { delay, ..self.outgoing(name, request) });
        }
        self.exchange(outgoing).await
    }

    /// Sends a request as the user is now, logged in or not. The history gets `recorded` instead.
    pub async fn send_plain(
        &mut self,
        name: &str,
        request: &RequestTemplate,
        recorded: &RequestTemplate,
    ) -> Sent<ApiResponse> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let outgoing = OutgoingRequest { recorded: recorded.clone(), ..self.outgoing(name, request) };
            let response = self.exchange(vec![outgoing]).await?.remove(0);
            if response.status != 429 || attempts == MAX_ATTEMPTS {
                return Ok(response);
            }
            self.channel.sleep(retry_after(&response, attempts)).await?;
        }
    }

    /// Does nothing if the user is logged in.
    pub async fn log_in(&mut self, user: &str) -> Sent<()> {
        if self.account(user).is_logged_in {
            return Ok(());
        }
        if user.is_empty()
            && let Some(command) = self.settings.token_command.clone()
        {
            let token = token_command::run(command, &self.settings.hook, &self.channel).await?;
            self.account(user).set_token(&token);
        } else if self.account(user).given.token.is_empty() {
            self.log_in_with_password(user).await?;
        }
        self.account(user).is_logged_in = true;
        Ok(())
    }

    async fn log_in_with_password(&mut self, user: &str) -> Sent<()> {
        let method = self.api.login.clone();
        let mut response = None;
        if let Some(sign_up) = method.sign_up
            && self.account(user).is_made_up
        {
            // This fails if the account exists. A fault may have lost it, though.
            response = Some(self.sign_up(user, &sign_up).await?);
        }
        if let Some(log_in) = &method.log_in {
            let answer = self.send_credentials("log in", user, log_in).await?;
            if !(200..400).contains(&answer.status) {
                return Err(answer.failure(log_in));
            }
            response = Some(answer);
        }
        if !method.token.is_empty()
            && let Some(response) = response
        {
            let token =
                if method.token == "." { Some(&response.json) } else { field_at(&response.json, &method.token) };
            let token = token.ok_or_else(|| format!("the response to the login has no `{}`", method.token))?;
            self.account(user).set_token(&plain_text(token));
        }
        Ok(())
    }

    pub async fn sign_up(&mut self, user: &str, template: &RequestTemplate) -> Sent<ApiResponse> {
        let response = self.send_credentials("sign up", user, template).await?;
        if response.is_success() {
            let name = self.account(user).given.user.clone();
            self.objects.leave_behind(format!("the account `{name}`"));
        }
        Ok(response)
    }

    pub async fn send_credentials(&mut self, name: &str, user: &str, template: &RequestTemplate) -> Sent<ApiResponse> {
        let account = self.account(user);
        let request = RequestTemplate { user: user.into(), ..template.fill(&|name| account.lookup(name))? };
        self.send_plain(name, &request, template).await
    }

    pub fn account(&mut self, user: &str) -> &mut ApiAccount {
        self.accounts.entry(user.into()).or_insert_with(|| {
            let given = self.settings.users.get(user).cloned().unwrap_or_default();
            let [name, password, token] =
                [given.user, given.password, given.token].map(|text| self.init_output.fill(&text));
            let has_command = user.is_empty() && self.settings.token_command.is_some();
            if has_command || !name.is_empty() || !token.is_empty() {
                return ApiAccount::new(Credentials { user: name, password, token });
            }
            let [name, secret] = self.account_seeds.map(|seed| Seed(seed).derive(user).0);
            ApiAccount::made_up(format!("assize{}", objects::letters(name, 8)), secret)
        })
    }

    /// The name by which the application knows a user.
    pub fn user_name(&self, user: &str) -> Option<&str> {
        let learnt = Some(&self.api.login.name).filter(|name| user.is_empty() && !name.is_empty());
        learnt
            .or(self.accounts.get(user).map(|account| &account.given.user))
            .map(String::as_str)
            .filter(|name| !name.is_empty())
    }

    pub async fn in_hook<T: Send + 'static>(
        &mut self,
        job: impl FnOnce(&mut HookContext<'_>) -> T + Send + 'static,
    ) -> Sent<T> {
        self.settings.hook.run(&self.channel, job).await
    }

    /// How long a state must stay wrong. A fault may have delayed a background job.
    pub fn settle_after_faults(&self) -> Duration {
        if self.is_attached { self.settings.settle } else { self.settings.settle.max(self.recovery_timeout) }
    }

    /// Results reach the history with the next response.
    pub async fn flush_results(&mut self) {
        if self.channel.has_unrecorded_results() {
            let _ = self.send("read", &self.last_read.clone()).await;
        }
    }

    pub async fn remove_objects(&mut self) {
        // If the stage is over, the clean-up finds the rest.
        let _ = objects::remove_all(self).await;
    }

    pub fn note(&mut self, note: String) {
        if self.record.notes.len() < MAX_NOTES {
            self.record.notes.insert(note);
        }
    }

    pub fn save_record(&mut self) {
        if self.is_attached {
            self.record.left_behind = self.objects.remaining();
        }
        self.write(ApiRecord::FILE, &serde_json::to_string(&self.record).expect("plain data"));
    }

    /// Writes a file of the run folder.
    pub fn write(&self, name: &str, text: &str) {
        if let Err(error) = self.folder.write(name, text.as_bytes()) {
            self.channel.fail(error.to_string());
        }
    }

    fn outgoing(&mut self, name: &str, recorded: &RequestTemplate) -> OutgoingRequest {
        let mut request = recorded.clone();
        let common = Vec::from_iter(self.settings.headers.iter().map(|line| self.init_output.fill(line)));
        request.headers.retain(|line| !has_header_like(&common, line));
        request.headers.extend(common);
        let content_type = (!request.body.is_empty()).then_some("Content-Type: application/json");
        for usual in ["Accept: application/json, */*;q=0.5", "User-Agent: assize"].into_iter().chain(content_type) {
            if !has_header_like(&request.headers, usual) {
                request.headers.push(usual.into());
            }
        }
        self.account(&recorded.user);
        self.accounts[&recorded.user].authorize(&mut request, &self.api.login);
        OutgoingRequest { name: name.into(), request, recorded: recorded.clone(), delay: Duration::ZERO }
    }

    async fn exchange(&mut self, outgoing: Vec<OutgoingRequest>) -> Sent<Vec<ApiResponse>> {
        let start = self.next_request.max(self.channel.now());
        self.next_request = start + Duration::from_secs_f64(outgoing.len() as f64 / self.rate());
        let requests = Vec::from_iter(outgoing.iter().map(|it| it.recorded.clone()));
        let responses = self.channel.exchange(outgoing, start).await?;
        for (request, response) in requests.into_iter().zip(&responses) {
            self.last_status = response.status;
            self.account(&request.user).store_cookies(response);
            if request.method == "GET" && response.is_success() {
                self.last_read = request;
            }
        }
        Ok(responses)
    }

    fn is_under_faults(&self) -> bool {
        self.stage == ScriptStage::Load && !self.settings.names_operations()
    }

    fn rate(&self) -> f64 {
        match self.settings.rate {
            Some(rate) => rate,
            None if self.is_under_faults() => LOAD_RATE,
            None if self.settings.is_remote => REMOTE_RATE,
            None if self.is_attached => LOOPBACK_RATE,
            None => f64::INFINITY,
        }
    }
}

fn has_header_like(lines: &[String], line: &str) -> bool {
    let name = |line: &str| line.split(':').next().unwrap_or_default().to_ascii_lowercase();
    lines.iter().any(|other| name(other) == name(line))
}

fn retry_after(response: &ApiResponse, attempts: u32) -> Duration {
    let asked = response.headers("retry-after").find_map(|seconds| seconds.parse().ok()).map(Duration::from_secs);
    let backoff = Duration::from_millis(250 << attempts);
    asked.unwrap_or_default().max(backoff).min(MAX_RETRY_AFTER)
}
