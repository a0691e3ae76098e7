//! What the users of one replay have got from the application: cookies, tokens and ids.

use std::collections::{BTreeMap, BTreeSet};

use base::Time;
use http_driver::cookies::SiteCookies;

use super::correlation::alignment::hidden_fields;
use super::correlation::{LiveValues, is_token};
use super::request::{RecordedRequest, ValueContext, percent_decoded};
use super::source::{RecordedStep, Recording};
use crate::file::template::{plain_text, scalar_fields};
use crate::judging::answers::ApiResponse;

#[derive(Clone)]
pub(crate) struct Browsers {
    users: BTreeMap<usize, UserSession>,
    pub values: LiveValues,
}

#[derive(Clone, Default)]
struct UserSession {
    cookies: SiteCookies,
    /// For a recording without bodies: the last token of each hidden field, with its step.
    form_tokens: BTreeMap<String, (String, usize)>,
    /// For a recording without `Authorization`: the token of the last login, with its step.
    login_token: Option<(String, usize)>,
    needs_authorization: bool,
}

/// The request of a step, with live values.
#[derive(Clone)]
pub(crate) struct LiveRequest {
    pub name: String,
    pub request: RecordedRequest,
    /// The steps whose responses had those values.
    pub sources: BTreeSet<usize>,
}

impl Browsers {
    pub fn new(recording: &Recording) -> Browsers {
        Browsers { users: BTreeMap::new(), values: LiveValues::new(recording.values.clone()) }
    }

    /// `shared` has the values that these users have not got themselves.
    pub fn fill(&mut self, step: &RecordedStep, shared: Option<&LiveValues>, now: Time) -> LiveRequest {
        let user = self.users.entry(step.user).or_default();
        let mut cookies = user.cookies_for(&step.request.target, now);
        let csrf_cookie = cookies.iter().find(|(name, _)| is_csrf_name(name)).map(|(_, value)| percent_decoded(value));
        let mut sources = BTreeSet::new();
        let mut live_value = |context: &ValueContext, recorded: &str| {
            let known = self.values.get(context, recorded).or_else(|| shared?.get(context, recorded));
            let known = known.map(|it| (it.text.clone(), it.step));
            let Some((text, source)) = known.or_else(|| user.form_tokens.get(&context.name).cloned()) else {
                let is_csrf_header = is_csrf_name(&context.name) && step.request.header(&context.name).is_some();
                return if is_csrf_header { csrf_cookie.clone() } else { None };
            };
            if text != recorded {
                sources.insert(source);
            }
            if context.is_secret() && is_token(&text) {
                plan::secret::register_token(&text);
            }
            Some(text)
        };
        let mut request = step.request.with_values(&mut live_value);
        for (name, value) in &step.own_cookies {
            if cookies.iter().all(|(known, _)| known != name) {
                cookies.push((name.clone(), live_value(&ValueContext::default(), value).unwrap_or(value.clone())));
            }
        }
        if !cookies.is_empty() {
            let pairs = Vec::from_iter(cookies.iter().map(|(name, value)| format!("{name}={value}")));
            request.headers.push(("Cookie".into(), pairs.join("; ")));
        }
        if let Some((token, source)) = &user.login_token
            && user.needs_authorization
            && request.header("authorization").is_none()
        {
            request.headers.push(("Authorization".into(), format!("Bearer {token}")));
            sources.insert(*source);
        }
        request.header("authorization").into_iter().for_each(plan::secret::register_token);
        LiveRequest { name: step.name.clone(), request, sources }
    }

    /// Returns whether the user's cookies have changed.
    pub fn store_cookies(&mut self, user: usize, target: &str, response: &ApiResponse, now: Time) -> bool {
        let user = self.users.entry(user).or_default();
        let before = user.cookies_for(target, now);
        let date = response.headers("date").next();
        response.headers("set-cookie").for_each(|header| user.cookies.store(header, target, date, now));
        response.cookies().any(|(name, value)| !before.contains(&(name.into(), value.into())))
    }

    /// Takes the tokens and ids from the response to the step with this index.
    pub fn learn(&mut self, index: usize, step: &RecordedStep, response: &ApiResponse) {
        // The response to a sign-up or a login is about an account, whatever its path is.
        self.values.learn(
            index,
            if step.has_password { "/users" } else { &step.request.target },
            [&step.response, response],
        );
        let user = self.users.entry(step.user).or_default();
        if step.response.text.is_empty() {
            let fields =
                hidden_fields(&response.text).into_iter().filter(|(name, _)| plan::secret::is_secret_name(name));
            user.form_tokens.extend(fields.map(|(name, mut values)| (name, (values.remove(0), index))));
        }
        if step.has_password {
            let is_access_token =
                |name: &str| openapi::has_word(name, &["token", "jwt", "access"]) && !name.contains("refresh");
            let mut fields = scalar_fields(&response.json).into_iter().map(|(name, value)| (name, plain_text(&value)));
            if let Some((_, token)) = fields.find(|(name, text)| is_access_token(name) && is_token(text)) {
                plan::secret::register_token(&token);
                user.login_token = Some((token, index));
            }
        }
    }

    /// Browsers leave `Authorization` out of their exports. Returns whether the user sends one from now on.
    pub fn begin_authorization(&mut self, step: &RecordedStep) -> bool {
        let user = self.users.entry(step.user).or_default();
        let may_help = user.login_token.is_some() && step.request.header("authorization").is_none();
        may_help && !std::mem::replace(&mut user.needs_authorization, true)
    }
}

impl UserSession {
    fn cookies_for(&mut self, target: &str, now: Time) -> Vec<(String, String)> {
        self.cookies.matching(target, now).into_iter().map(|(name, value)| (name.into(), value.into())).collect()
    }
}

fn is_csrf_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    name.contains("csrf") || name.contains("xsrf")
}
