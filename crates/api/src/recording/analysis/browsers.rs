//! What the users of one replay have got from the application: cookies, tokens and ids.

use std::collections::{BTreeMap, BTreeSet};

use base::Time;
use base::names::mentions_csrf;
use drivers::http::cookies::SiteCookies;
use import::html::hidden_fields;
use import::values::{ValueContext, may_be_token, percent_decoded};

use super::correlation::{Fit, LiveValue, LiveValues};
use super::request::RecordedRequest;
use super::source::{RecordedStep, Recording};
use crate::engine::file::template::{plain_text, scalar_fields};
use crate::engine::judging::answers::ApiResponse;

#[derive(Clone)]
pub(crate) struct Browsers {
    users: BTreeMap<usize, UserSession>,
    pub values: LiveValues,
}

#[derive(Clone, Default)]
struct UserSession {
    cookies: SiteCookies,
    /// Where each step was last sent, by its name, unless that is as recorded. The path of a cookie may have an id.
    targets: BTreeMap<String, String>,
    /// For a recording without bodies: the last token of each hidden field, with its step.
    form_tokens: BTreeMap<String, (String, usize)>,
    /// For a recording without `Authorization`.
    login_token: Option<LoginToken>,
    needs_authorization: bool,
}

#[derive(Clone)]
struct LoginToken {
    /// The field of the response that had it. A refresh hands out the next one there.
    field: String,
    text: String,
    step: usize,
}

/// The request of a step, with live values.
#[derive(Clone)]
pub(crate) struct LiveRequest {
    pub name: String,
    pub request: RecordedRequest,
    /// The steps whose responses had those values.
    pub sources: BTreeSet<usize>,
    /// The ids that it has from responses, also those that are as recorded, each with its step.
    pub received_ids: BTreeSet<(usize, String)>,
}

impl Browsers {
    pub fn new(recording: &Recording) -> Browsers {
        Browsers { users: BTreeMap::new(), values: LiveValues::new(recording.values.clone()) }
    }

    /// `shared` has the values that these users have not got themselves.
    pub fn fill(&mut self, step: &RecordedStep, shared: Option<&LiveValues>, now: Time) -> LiveRequest {
        let user = self.users.entry(step.user).or_default();
        let csrf_cookie = user.cookies_for(step, now).into_iter().find(|(name, _)| mentions_csrf(name));
        let csrf_cookie = csrf_cookie.map(|(_, value)| percent_decoded(&value));
        let mut sources = BTreeSet::new();
        let mut received_ids = BTreeSet::new();
        let mut live_value = |context: &ValueContext, recorded: &str| {
            let found = [Some(&self.values), shared].map(|values| values?.get(step, context, recorded));
            let known = found.into_iter().flatten().min_by_key(|(fit, _)| *fit == Fit::AnyId);
            if let Some((Fit::Exact | Fit::Kind, LiveValue { step, text, .. })) = known
                && (context.is_id || may_be_token(text))
            {
                received_ids.insert((*step, text.clone()));
            }
            let known = known.map(|(_, it)| (it.text.clone(), it.step));
            let Some((text, source)) = known.or_else(|| user.form_tokens.get(&context.name).cloned()) else {
                let is_csrf_header = mentions_csrf(&context.name) && step.request.header(&context.name).is_some();
                return if is_csrf_header { csrf_cookie.clone() } else { None };
            };
            if text != recorded {
                sources.insert(source);
            }
            if context.is_secret() && may_be_token(&text) {
                plan::secret::register_token(&text);
            }
            Some(text)
        };
        let mut request = step.request.with_values(&mut live_value);
        let live_cookie = |(name, value): &(String, String)| {
            let unnamed = ValueContext::default();
            let context = if self.values.is_typed(value) { unnamed.field(name) } else { unnamed };
            (name.clone(), live_value(&context, value).unwrap_or(value.clone()))
        };
        let mut own_cookies = Vec::from_iter(step.own_cookies.iter().map(live_cookie));
        user.set_target(step, &request.target);
        let mut cookies = user.cookies_for(step, now);
        own_cookies.retain(|(name, _)| cookies.iter().all(|(known, _)| known != name));
        cookies.append(&mut own_cookies);
        if !cookies.is_empty() {
            let pairs = Vec::from_iter(cookies.iter().map(|(name, value)| format!("{name}={value}")));
            request.headers.push(("Cookie".into(), pairs.join("; ")));
        }
        if let Some(LoginToken { text: token, step: source, .. }) = &user.login_token
            && user.needs_authorization
            && request.header("authorization").is_none()
        {
            request.headers.push(("Authorization".into(), format!("Bearer {token}")));
            sources.insert(*source);
        }
        request.header("authorization").into_iter().for_each(plan::secret::register_token);
        LiveRequest { name: step.name.clone(), request, sources, received_ids }
    }

    /// Returns whether the user's cookies have changed.
    pub fn store_cookies(&mut self, step: &RecordedStep, response: &ApiResponse, now: Time) -> bool {
        let user = self.users.entry(step.user).or_default();
        let before = user.cookies_for(step, now);
        let date = response.headers("date").next();
        let target = user.target(step);
        response
            .headers("set-cookie")
            .for_each(|header| user.cookies.store_from_host(header, step.host(), &target, date, now));
        response.cookies().any(|(name, value)| !before.contains(&(name.into(), value.into())))
    }

    /// Takes the tokens and ids from the response to the step with this index.
    pub fn learn(&mut self, index: usize, step: &RecordedStep, response: &ApiResponse) {
        self.values.learn(index, step, response);
        let user = self.users.entry(step.user).or_default();
        if step.response.text.is_empty() {
            let fields =
                hidden_fields(&response.text).into_iter().filter(|(name, _)| plan::secret::is_secret_name(name));
            user.form_tokens.extend(fields.map(|(name, mut values)| (name, (values.remove(0), index))));
        }
        if let Some((field, text)) = access_token(response) {
            let is_refresh = user.login_token.as_ref().is_some_and(|old| old.field == field && field != "token");
            // That is what a token endpoint of OAuth calls it.
            if step.has_password || is_refresh || field == "access_token" {
                plan::secret::register_token(&text);
                user.login_token = Some(LoginToken { field, text, step: index });
            }
        }
    }

    /// Exchanges the browser of one user with that of the same user in another replay.
    pub fn swap_session(&mut self, other: &mut Browsers, user: usize) {
        std::mem::swap(self.users.entry(user).or_default(), other.users.entry(user).or_default());
    }

    /// Browsers leave `Authorization` out of their exports. Returns whether the user sends one from now on.
    pub fn begin_authorization(&mut self, step: &RecordedStep) -> bool {
        let user = self.users.entry(step.user).or_default();
        let may_help = user.login_token.is_some() && step.request.header("authorization").is_none();
        may_help && !std::mem::replace(&mut user.needs_authorization, true)
    }
}

impl UserSession {
    fn cookies_for(&mut self, step: &RecordedStep, now: Time) -> Vec<(String, String)> {
        let target = self.target(step);
        let cookies = self.cookies.matching_host(step.host(), &target, now);
        cookies.into_iter().map(|(name, value)| (name.into(), value.into())).collect()
    }

    fn target(&self, step: &RecordedStep) -> String {
        self.targets.get(&step.name).unwrap_or(&step.request.target).clone()
    }

    fn set_target(&mut self, step: &RecordedStep, target: &str) {
        if target == step.request.target {
            self.targets.remove(&step.name);
        } else {
            self.targets.insert(step.name.clone(), target.into());
        }
    }
}

/// The field of a response that seems to have an access token, and that token.
pub(crate) fn access_token(response: &ApiResponse) -> Option<(String, String)> {
    let is_access_token =
        |name: &str| import::openapi::has_word(name, &["token", "jwt", "access"]) && !name.contains("refresh");
    let mut fields = scalar_fields(&response.json).into_iter().map(|(name, value)| (name, plain_text(&value)));
    fields.find(|(name, text)| is_access_token(name) && may_be_token(text))
}
