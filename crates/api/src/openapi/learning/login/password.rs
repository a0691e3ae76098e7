//! Turns a name and a password into a session: by the file's logins, by Basic, and then by guesses.

use std::collections::{BTreeMap, BTreeSet};

use base::names::mentions_csrf;
use import::openapi::{ApiDescription, has_word};

use super::probes::LoginProbes;
use crate::engine::abort::ApiResult;
use crate::engine::file::LoginMethod;
use crate::engine::file::template::RequestTemplate;
use crate::engine::judging::answers::{ApiResponse, admits_failure};
use crate::openapi::proposing::login::requests::{self, UserName};
use crate::openapi::proposing::login::tokens::token_at;
use crate::openapi::proposing::login::{self, answers, csrf, tokens};
use crate::openapi::sending::client::ApiClient;

/// Applications often lock an account at the fifth wrong password, and Basic needs an attempt too.
const MAX_REFUSALS: usize = 3;
const TOKEN_HINT: &str = "give a token with `api.token` or `api.token_command`";

pub(super) struct PasswordSearch<'a> {
    client: &'a mut ApiClient,
    description: &'a ApiDescription,
    probes: &'a mut LoginProbes,
    /// For the user, if nothing works.
    failures: &'a mut Vec<String>,
    user: UserName,
    /// What all attempts share: the sign-up, and the source of the CSRF token.
    base: LoginMethod,
    is_guessing: bool,
    /// How often the application has probably counted a wrong password.
    refusals: usize,
    /// By method and path. This also bounds a login whose refusal looks like that of any other path.
    attempts_left: BTreeMap<String, usize>,
    /// The paths that offer no CSRF token to an anonymous user.
    without_csrf: BTreeSet<String>,
}

impl<'a> PasswordSearch<'a> {
    pub fn new(
        client: &'a mut ApiClient,
        description: &'a ApiDescription,
        probes: &'a mut LoginProbes,
        failures: &'a mut Vec<String>,
    ) -> PasswordSearch<'a> {
        let user = match client.account("") {
            account if account.is_made_up => UserName::MadeUp,
            account if account.given.user.contains('@') => UserName::Address,
            _ => UserName::Plain,
        };
        PasswordSearch {
            base: client.login.clone(),
            client,
            description,
            probes,
            failures,
            user,
            is_guessing: false,
            refusals: 0,
            attempts_left: BTreeMap::new(),
            without_csrf: BTreeSet::new(),
        }
    }

    /// Whether the client has a session now. If not, it is left with Basic where that may work.
    pub async fn run(mut self) -> ApiResult<bool> {
        let signed_up = if self.user == UserName::MadeUp { self.sign_up().await? } else { None };
        let has_account = self.user != UserName::MadeUp || signed_up.is_some();
        if has_account && self.try_logins(requests::declared_logins(self.description, self.user)).await? {
            return Ok(true);
        }
        if let Some(response) = signed_up
            && self.try_session(self.base.clone(), &response).await?
        {
            return Ok(true);
        }
        let mut fallback = self.base.clone();
        if has_account || self.description.has_basic_login {
            fallback.header = LoginMethod::BASIC.into();
            if self.probes.open_with(self.client, fallback.clone()).await? {
                return Ok(true);
            }
        }
        if has_account && self.try_guesses().await? {
            return Ok(true);
        }
        if has_account {
            self.explain();
        }
        self.client.account("").token.clear();
        self.client.login = fallback;
        Ok(false)
    }

    async fn sign_up(&mut self) -> ApiResult<Option<ApiResponse>> {
        for request in requests::sign_ups(self.description) {
            self.start_anew().await?;
            let mut response = self.client.sign_up("", &request).await?;
            if self.finds_missing_csrf(&request, &response).await? {
                response = self.client.sign_up("", &request).await?;
            }
            if response.is_success() {
                self.base.sign_up = Some(request);
                return Ok(Some(response));
            }
            self.add_failure(response.failure(&request).to_string());
        }
        Ok(None)
    }

    /// A guess is harmless only if it is anonymous, and the API refuses anonymous users.
    async fn try_guesses(&mut self) -> ApiResult<bool> {
        if self.refusals > 0 || self.probes.anonymous_response().is_none() || super::has_login_header(self.client) {
            return Ok(false);
        }
        self.is_guessing = true;
        self.try_logins(requests::guessed_logins(self.description, self.user, &self.probes.login_pages())).await
    }

    async fn try_logins(&mut self, logins: Vec<RequestTemplate>) -> ApiResult<bool> {
        for mut request in logins {
            if self.may_lock_account() || self.attempts_left.get(&request.endpoint()) == Some(&0) {
                continue;
            }
            let response = self.send_repairing(&mut request).await?;
            let method = LoginMethod { log_in: Some(request.clone()), ..self.base.clone() };
            if self.try_session(method, &response).await? {
                return Ok(true);
            }
            self.count_refusal(&request, &response);
        }
        self.client.account("").log_out();
        Ok(false)
    }

    /// Sends a login, and again if it lacks a CSRF token or asks for too many scopes.
    async fn send_repairing(&mut self, request: &mut RequestTemplate) -> ApiResult<ApiResponse> {
        self.start_anew().await?;
        let mut response = self.client.send_login("", request).await?;
        if self.finds_missing_csrf(request, &response).await? {
            response = self.client.send_login("", request).await?;
        }
        let refuses_scope = response.status >= 400 && has_word(&response.text, &["scope", "scopes"]);
        if refuses_scope
            && !answers::is_wrong_path(&response)
            && let Some(modest) = requests::without_scope(request)
        {
            *request = modest;
            response = self.client.send_login("", request).await?;
        }
        Ok(response)
    }

    /// An attempt must not need the cookies of an earlier one, which later runs will not have.
    async fn start_anew(&mut self) -> ApiResult<()> {
        self.client.login = self.base.clone();
        self.client.account("").log_out();
        self.client.fetch_csrf_token("").await
    }

    /// Tries what a response has as a session: its tokens, its cookies, and then other texts.
    async fn try_session(&mut self, method: LoginMethod, response: &ApiResponse) -> ApiResult<bool> {
        if !(200..400).contains(&response.meaning) || admits_failure(&response.json) {
            return Ok(false);
        }
        let mut likely = self.token_methods(&method, tokens::named_sources(response));
        // Any page may set a cookie.
        let is_credible = !likely.is_empty() || !self.is_guessing;
        if method.log_in.is_some() && response.cookies().any(|(name, _)| !mentions_csrf(name)) {
            likely.push(method.clone());
        }
        let unlikely = self.token_methods(&method, tokens::other_sources(response));
        let needs_no_proof = is_credible && self.probes.protected_read().is_none();
        let mut chosen = if needs_no_proof { likely.first() } else { None };
        for method in likely.iter().chain(&unlikely) {
            // It is not registered as a secret yet, because it may be an ordinary id.
            self.client.account("").token = token_at(response, &method.token).unwrap_or_default();
            if likely.contains(method) {
                plan::secret::register_token(&self.client.account("").token);
            }
            if self.probes.open_with(self.client, method.clone()).await? {
                chosen = Some(method);
                break;
            }
        }
        let Some(method) = chosen else { return Ok(false) };
        self.adopt(method, response).await?;
        Ok(true)
    }

    fn token_methods(&self, method: &LoginMethod, sources: Vec<String>) -> Vec<LoginMethod> {
        let bases = sources.into_iter().map(|token| LoginMethod { token, ..method.clone() });
        bases.flat_map(|base| tokens::methods(self.description, &base, self.probes.anonymous_response())).collect()
    }

    async fn adopt(&mut self, method: &LoginMethod, response: &ApiResponse) -> ApiResult<()> {
        self.client.login = method.clone();
        self.client.account("").set_token(&token_at(response, &method.token).unwrap_or_default());
        // With a session in a cookie, the writes may need a token that the login did not need.
        let may_lack_csrf = method.token.is_empty() && method.csrf.is_none() && !csrf::is_offered("", response);
        if may_lack_csrf && let Some(request) = &method.log_in {
            self.without_csrf.clear();
            self.client.login.csrf = match self.probes.csrf_read.clone() {
                Some(read) => Some(read),
                None => self.find_csrf_read(request).await?,
            };
        }
        Ok(())
    }

    /// Whether the request may have lacked a CSRF token, which the client now has.
    async fn finds_missing_csrf(&mut self, request: &RequestTemplate, response: &ApiResponse) -> ApiResult<bool> {
        let is_suspect = response.status == 403 || (response.status >= 400 && csrf::is_offered("", response));
        let may_lack_token = csrf::is_refusal(response) || (is_suspect && self.base.csrf.is_none());
        if !may_lack_token || answers::is_wrong_path(response) {
            return Ok(false);
        }
        self.client.account("").log_out();
        let found = self.find_csrf_read(request).await?;
        if found.is_none() || found == self.base.csrf {
            return Ok(false);
        }
        self.base.csrf = found;
        self.start_anew().await?;
        Ok(true)
    }

    /// A read that succeeds is best: a 404 may set a cookie with only the token's secret.
    async fn find_csrf_read(&mut self, request: &RequestTemplate) -> ApiResult<Option<RequestTemplate>> {
        let mut refused = None;
        for path in login::csrf_paths(self.description, request) {
            if self.without_csrf.contains(&path) {
                continue;
            }
            let read = RequestTemplate::new("GET", &path);
            let response = self.client.send_plain("fetch a CSRF token", &read, &read).await?;
            if !csrf::is_offered(&path, &response) {
                self.without_csrf.insert(path);
            } else if response.is_success() {
                return Ok(Some(read));
            } else {
                refused = Some(read);
            }
        }
        Ok(refused)
    }

    fn count_refusal(&mut self, request: &RequestTemplate, response: &ApiResponse) {
        let is_listed = requests::is_listed(self.description, request.bare_path());
        let is_as_anywhere =
            !is_listed && self.probes.anonymous_response().is_some_and(|it| answers::is_same_refusal(it, response));
        let is_wrong_path = !is_listed && answers::is_wrong_path(response);
        let left = self.attempts_left.entry(request.endpoint()).or_insert(MAX_REFUSALS);
        if matches!(response.status, 423 | 429) {
            self.refusals = MAX_REFUSALS;
        } else if is_wrong_path {
            *left = 0;
        } else if !answers::is_malformed(response) {
            *left -= 1;
            self.refusals += usize::from(!is_as_anywhere);
        }
        if !self.is_guessing || !(is_wrong_path || is_as_anywhere) {
            let outcome = if (200..400).contains(&response.status) { ", but no session that works" } else { "" };
            self.add_failure(format!("{}{outcome}", response.failure(request)));
        }
    }

    fn may_lock_account(&self) -> bool {
        self.user != UserName::MadeUp && self.refusals >= MAX_REFUSALS
    }

    fn explain(&mut self) {
        let server = &self.client.settings.server;
        if let Some(flow) = self.description.token_flows.iter().find(|flow| !server.serves(&flow.url)) {
            let url = flow.url.escape_debug();
            self.add_failure(format!(
                "the `tokenUrl` `{url}` is on another host, and credentials go only to the tested server, so {TOKEN_HINT}"
            ));
        } else if self.may_lock_account() {
            self.add_failure("no further login was tried, so that the account is not locked".into());
        } else if self.is_guessing && self.failures.is_empty() {
            self.add_failure(format!(
                "Basic was refused, and no other login was found, so check the password or {TOKEN_HINT}"
            ));
        }
    }

    fn add_failure(&mut self, failure: String) {
        if !self.failures.contains(&failure) {
            self.failures.push(failure);
        }
    }
}
