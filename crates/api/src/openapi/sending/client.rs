//! Sends requests as a user: logged in, at a bounded rate, and again after a 401 or a 429.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{Seed, Time};
use serde_json::Value;
use sut::InitOutput;

use super::account::{AccountBodies, ApiAccount, has_header_like};
use super::{objects, token_command};
use crate::engine::abort::ApiResult;
use crate::engine::channel::{OutgoingRequest, RequestChannel};
use crate::engine::file::template::{RequestTemplate, field_at};
use crate::engine::file::{LoginMethod, SuccessField};
use crate::engine::judging::answers::ApiResponse;
use crate::openapi::proposing::login::answers::login_page;
use crate::openapi::proposing::login::csrf;
use crate::openapi::proposing::login::tokens::token_at;
use crate::script::settings::{ApiSettings, Credentials};

/// Requests a second to a server that runs already: on loopback, and elsewhere.
const LOOPBACK_RATE: f64 = 200.0;
const REMOTE_RATE: f64 = 20.0;
/// Requests a second while faults happen.
const LOAD_RATE: f64 = 20.0;
const MAX_ATTEMPTS: u32 = 8;
const MAX_RETRY_AFTER: Duration = Duration::from_secs(60);
const MIN_SESSION: Duration = Duration::from_secs(5);
const MAX_ERROR_CHARACTERS: usize = 200;

pub(crate) struct ApiClient {
    pub settings: ApiSettings,
    pub login: LoginMethod,
    pub success: Option<SuccessField>,
    /// What the last response has meant.
    pub last_status: u16,
    /// Whether the plan's own faults may hit its requests.
    pub is_under_faults: bool,
    /// The names of the accounts that it has created.
    pub signed_up: BTreeSet<String>,
    channel: RequestChannel,
    init_output: InitOutput,
    accounts: BTreeMap<String, ApiAccount>,
    /// For made-up accounts: their names, and their passwords.
    account_seeds: [u64; 2],
    next_request: Time,
    /// Set when a new login has not helped against a 403.
    trusts_403_until: Time,
    last_read: RequestTemplate,
}

impl ApiClient {
    pub fn new(
        channel: RequestChannel,
        settings: ApiSettings,
        init_output: InitOutput,
        account_seeds: [u64; 2],
    ) -> ApiClient {
        ApiClient {
            settings,
            login: LoginMethod::default(),
            success: None,
            last_status: 0,
            is_under_faults: false,
            signed_up: BTreeSet::new(),
            channel,
            init_output,
            accounts: BTreeMap::new(),
            account_seeds,
            next_request: Time::ZERO,
            trusts_403_until: Time::ZERO,
            last_read: RequestTemplate::new("GET", "/"),
        }
    }

    /// Sends a request without placeholders.
    pub async fn send(&mut self, name: &str, request: &RequestTemplate) -> ApiResult<ApiResponse> {
        let mut may_log_in =
            self.login.log_in.is_some() || self.login.csrf.is_some() || self.settings.token_command.is_some();
        let may_repeat = request.method != "POST" && !self.is_under_faults;
        let mut attempts = 0;
        loop {
            attempts += 1;
            let response = self.send_at_once(&[(name, request, Duration::ZERO)]).await?.remove(0);
            let is_failed_read = request.method == "GET" && (response.meaning == 0 || response.meaning >= 500);
            // Some applications answer so to a session that has expired.
            let may_have_expired =
                response.meaning == 403 || csrf::is_refusal(&response) || login_page(&response).is_some();
            match response.meaning {
                401 if std::mem::take(&mut may_log_in) => self.account(&request.user).log_out(),
                _ if may_have_expired
                    && self.channel.now() >= self.trusts_403_until
                    && std::mem::take(&mut may_log_in) =>
                {
                    self.account(&request.user).log_out()
                }
                _ if may_have_expired && attempts > 1 => {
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
    pub async fn send_at_once(
        &mut self,
        requests: &[(&str, &RequestTemplate, Duration)],
    ) -> ApiResult<Vec<ApiResponse>> {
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
    ) -> ApiResult<ApiResponse> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let outgoing = OutgoingRequest { recorded: recorded.clone(), ..self.outgoing(name, request) };
            let response = self.exchange(vec![outgoing]).await?.remove(0);
            if response.meaning != 429 || attempts == MAX_ATTEMPTS {
                return Ok(response);
            }
            self.channel.sleep(retry_after(&response, attempts)).await?;
        }
    }

    /// Does nothing if the user is logged in.
    pub async fn log_in(&mut self, user: &str) -> ApiResult<()> {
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
        let completed = self.complete_session(user).await;
        self.account(user).is_logged_in = completed.is_ok();
        completed
    }

    async fn complete_session(&mut self, user: &str) -> ApiResult<()> {
        // A login often replaces the CSRF token.
        self.fetch_csrf_token(user).await?;
        if let Some(read) = self.login.own_user.clone()
            && self.account(user).bodies.own_user.is_null()
        {
            let response = self.send_credentials("read the own user", user, &read).await?;
            if response.is_success() {
                self.account(user).bodies.own_user = response.json;
            } else if response.meaning == 0 || response.meaning >= 500 {
                return Err(response.failure(&read));
            }
        }
        Ok(())
    }

    /// A refusal is no error: the read may need the login that follows.
    pub async fn fetch_csrf_token(&mut self, user: &str) -> ApiResult<()> {
        if let Some(read) = self.login.csrf.clone() {
            self.send_credentials("fetch a CSRF token", user, &read).await?;
        }
        Ok(())
    }

    async fn log_in_with_password(&mut self, user: &str) -> ApiResult<()> {
        let method = self.login.clone();
        let mut response = None;
        if let Some(sign_up) = method.sign_up
            && self.account(user).is_made_up
        {
            self.fetch_csrf_token(user).await?;
            // This fails if the account exists. A fault may have lost it, though.
            response = Some(self.sign_up(user, &sign_up).await?);
        }
        if let Some(log_in) = &method.log_in {
            self.fetch_csrf_token(user).await?;
            let answer = self.send_login(user, log_in).await?;
            if !(200..400).contains(&answer.meaning) {
                return Err(answer.failure(log_in));
            }
            response = Some(answer);
        }
        if !method.token.is_empty()
            && let Some(response) = response
        {
            let token = token_at(&response, &method.token);
            let token = token.ok_or_else(|| format!("the response to the login has no `{}`", method.token))?;
            self.account(user).set_token(&token);
        }
        Ok(())
    }

    pub async fn sign_up(&mut self, user: &str, template: &RequestTemplate) -> ApiResult<ApiResponse> {
        let response = self.send_credentials("sign up", user, template).await?;
        let name = self.account(user).given.user.clone();
        let mut body = Err(());
        if response.is_success() {
            self.signed_up.insert(name.clone());
            body = Ok(response.json.clone());
        }
        // On a server that outlives the run, only the first run of a search can sign up.
        if self.settings.is_attached && user.is_empty() {
            body = sut::memo::try_remember(("API sign-up", name), || body);
        }
        if let Ok(sign_up) = body {
            self.account(user).bodies = AccountBodies { sign_up, ..AccountBodies::default() };
        }
        Ok(response)
    }

    pub async fn send_login(&mut self, user: &str, template: &RequestTemplate) -> ApiResult<ApiResponse> {
        let response = self.send_credentials("log in", user, template).await?;
        if response.is_success() {
            self.account(user).bodies.log_in = response.json.clone();
        }
        Ok(response)
    }

    async fn send_credentials(&mut self, name: &str, user: &str, template: &RequestTemplate) -> ApiResult<ApiResponse> {
        let account = self.account(user);
        let request = RequestTemplate { user: user.into(), ..template.fill(&|name| account.lookup(name))? };
        // The cookies of the response go to the user of the recorded request.
        let recorded = RequestTemplate { user: user.into(), ..template.clone() };
        let response = self.send_plain(name, &request, &recorded).await?;
        self.account(user).update_csrf_token(csrf::in_body(request.bare_path(), &response));
        Ok(response)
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

    /// Makes up a user with this name, who signs up with the first request.
    pub fn add_user(&mut self, name: &str) {
        let account = ApiAccount::made_up(name.into(), Seed(self.account_seeds[1]).derive(name).0);
        self.accounts.insert(name.into(), account);
    }

    /// The name by which the application knows a user.
    pub fn user_name(&self, user: &str) -> Option<&str> {
        let learnt = Some(&self.login.name).filter(|name| user.is_empty() && !name.is_empty());
        learnt
            .or(self.accounts.get(user).map(|account| &account.given.user))
            .map(String::as_str)
            .filter(|name| !name.is_empty())
    }

    /// The id of a user who has logged in, if `login.id` says where it is.
    pub fn own_id(&self, user: &str) -> Option<Value> {
        let record = self.accounts.get(user)?.record(&self.login.id)?;
        field_at(record, self.login.id.rsplit('.').next()?).cloned()
    }

    /// Results reach the history with the next response.
    pub async fn flush_results(&mut self) {
        if self.channel.has_unrecorded_results() {
            let _ = self.send("read", &self.last_read.clone()).await;
        }
    }

    /// Sets what a response means, if its body says more than its status.
    pub fn interpret(&self, response: &mut ApiResponse) {
        let field = self.success.as_ref().filter(|_| response.is_success());
        if let Some(status) = field.and_then(|field| field.refusal(&response.json)) {
            response.meaning = status;
            response.is_uncertain = status >= 500;
            response.error = plan::secret::redact_response(&response.text).chars().take(MAX_ERROR_CHARACTERS).collect();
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
        let login = self.login.clone();
        let now = self.channel.now();
        let origin = self.settings.server.origin();
        self.account(&recorded.user).authorize(&mut request, &login, origin.as_deref(), now);
        OutgoingRequest {
            name: name.into(),
            request,
            raw_body: None,
            recorded: recorded.clone(),
            delay: Duration::ZERO,
        }
    }

    async fn exchange(&mut self, outgoing: Vec<OutgoingRequest>) -> ApiResult<Vec<ApiResponse>> {
        let start = self.next_request.max(self.channel.now());
        self.next_request = start + Duration::from_secs_f64(outgoing.len() as f64 / self.rate());
        let requests = Vec::from_iter(outgoing.iter().map(|it| it.recorded.clone()));
        let mut responses = self.channel.exchange(outgoing, start).await?;
        let now = self.channel.now();
        for (request, response) in requests.into_iter().zip(&mut responses) {
            self.interpret(response);
            self.last_status = response.meaning;
            self.account(&request.user).store_cookies(&request, response, now);
            if request.method == "GET" && response.is_success() {
                self.last_read = request;
            }
        }
        Ok(responses)
    }

    fn rate(&self) -> f64 {
        match self.settings.rate {
            Some(rate) => rate,
            None if self.is_under_faults => LOAD_RATE,
            None if self.settings.is_remote => REMOTE_RATE,
            None if self.settings.is_attached => LOOPBACK_RATE,
            None => f64::INFINITY,
        }
    }
}

fn retry_after(response: &ApiResponse, attempts: u32) -> Duration {
    let backoff = Duration::from_millis(250 << attempts);
    response.retry_after().unwrap_or_default().max(backoff).min(MAX_RETRY_AFTER)
}
