//! One user's credentials and session.

use base::Time;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use drivers::http::cookies::SiteCookies;
use plan::secret::register_token;
use serde_json::Value;

use crate::engine::file::LoginMethod;
use crate::engine::file::template::{RequestTemplate, field_at, plain_text, url_escaped};
use crate::engine::judging::answers::ApiResponse;
use crate::openapi::proposing::login::csrf;
use crate::script::settings::Credentials;

#[derive(Default)]
pub(crate) struct ApiAccount {
    pub given: Credentials,
    /// Whether assize has made the credentials up, and so may sign up with them.
    pub is_made_up: bool,
    pub is_logged_in: bool,
    pub token: String,
    pub bodies: AccountBodies,
    cookies: SiteCookies,
    /// The last one that came in a header or a body.
    csrf_token: Option<String>,
}

/// The bodies of the responses that may have the user's record; null before the first success.
#[derive(Default)]
pub(crate) struct AccountBodies {
    pub own_user: Value,
    pub sign_up: Value,
    pub log_in: Value,
}

impl ApiAccount {
    pub fn new(given: Credentials) -> ApiAccount {
        let account = ApiAccount { token: given.token.clone(), given, ..ApiAccount::default() };
        if !account.given.password.is_empty() {
            register_token(&account.basic());
        }
        account
    }

    pub fn made_up(user: String, secret: u64) -> ApiAccount {
        let password = format!("Pw-9{secret:016x}");
        register_token(&password);
        ApiAccount { is_made_up: true, ..ApiAccount::new(Credentials { user, password, token: String::new() }) }
    }

    pub fn set_token(&mut self, token: &str) {
        register_token(token);
        self.token = token.into();
    }

    pub fn log_out(&mut self) {
        self.is_logged_in = false;
        self.cookies.clear();
        self.csrf_token = None;
    }

    /// The user's name and made-up address; none with only a token.
    pub fn names(&self) -> Vec<String> {
        if self.given.user.is_empty() {
            return Vec::new();
        }
        let names = ["login", "email"].into_iter().filter_map(|name| self.lookup(name));
        names.map(|name| plain_text(&name)).collect()
    }

    /// The object that has the user's id, at a path like `data.id`.
    pub fn record(&self, id: &str) -> Option<&Value> {
        let AccountBodies { own_user, sign_up, log_in } = &self.bodies;
        let body = [own_user, sign_up, log_in].into_iter().find(|body| field_at(body, id).is_some())?;
        id.rsplit_once('.').map_or(Some(body), |(envelope, _)| field_at(body, envelope))
    }

    /// `None` keeps the last one.
    pub fn update_csrf_token(&mut self, token: Option<String>) {
        if let Some(token) = token {
            register_token(&token);
            self.csrf_token = Some(token);
        }
    }

    /// The placeholders of a sign-up or a login.
    pub fn lookup(&self, placeholder: &str) -> Option<Value> {
        let user = &self.given.user;
        Some(match placeholder {
            "login" | "unique" => user.as_str().into(),
            "email" if user.contains('@') => user.as_str().into(),
            "email" => format!("{user}@example.com").into(),
            "password" => self.given.password.as_str().into(),
            "basic" => self.basic().into(),
            _ => return None,
        })
    }

    pub fn store_cookies(&mut self, request: &RequestTemplate, response: &ApiResponse, now: Time) {
        let date = response.headers("date").next();
        response.headers("set-cookie").for_each(|header| self.cookies.store(header, &request.path, date, now));
        self.update_csrf_token(csrf::in_head(response));
    }

    /// Adds the session to a request.
    pub fn authorize(&mut self, request: &mut RequestTemplate, method: &LoginMethod, origin: Option<&str>, now: Time) {
        if self.is_logged_in && !method.query.is_empty() {
            let separator = if request.path.contains('?') { '&' } else { '?' };
            request.path += &format!("{separator}{}={}", url_escaped(&method.query), url_escaped(&self.token));
        } else if self.is_logged_in {
            request.headers.extend(self.header(method));
        }
        let stored = self.cookies.matching(&request.path, now);
        let mut csrf_lines = csrf::header_lines(&stored, self.csrf_token.as_deref(), &method.csrf_headers);
        // Over HTTPS, Django and Flask also check where a request comes from.
        if let Some(origin) = origin.filter(|_| !csrf_lines.is_empty()) {
            csrf_lines.push(format!("Referer: {origin}/"));
        }
        csrf_lines.retain(|line| !has_header_like(&request.headers, line));
        request.headers.extend(csrf_lines);
        // There may be only one such header.
        let lines = request.headers.extract_if(.., |line| line.to_ascii_lowercase().starts_with("cookie:"));
        let mut cookies = Vec::from_iter(lines.map(|line| line["cookie:".len()..].trim().to_string()));
        cookies.extend(stored.iter().map(|(name, value)| format!("{name}={value}")));
        if !cookies.is_empty() {
            request.headers.push(format!("Cookie: {}", cookies.join("; ")));
        }
    }

    fn header(&self, method: &LoginMethod) -> Option<String> {
        let template = match method.header.as_str() {
            "" if !self.token.is_empty() => "Authorization: Bearer {token}",
            "" if method.log_in.is_none() && !self.is_made_up && !self.given.password.is_empty() => LoginMethod::BASIC,
            "" => return None,
            template => template,
        };
        let line = template.replace("{basic}", &self.basic()).replace("{login}", &self.given.user);
        let line = line.replace("{token}", &self.token);
        // Base64 has no colon, so such a pair is not yet encoded.
        let Some((name, pair)) = line.split_once(": Basic ").filter(|(_, pair)| pair.contains(':')) else {
            return Some(line);
        };
        let encoded = BASE64.encode(pair);
        register_token(&encoded);
        Some(format!("{name}: Basic {encoded}"))
    }

    fn basic(&self) -> String {
        BASE64.encode(format!("{}:{}", self.given.user, self.given.password))
    }
}

pub(super) fn has_header_like(lines: &[String], line: &str) -> bool {
    let name = |line: &str| line.split(':').next().unwrap_or_default().to_ascii_lowercase();
    lines.iter().any(|other| name(other) == name(line))
}
