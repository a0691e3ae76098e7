//! One user's credentials and session.

use base::Time;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use http_driver::cookies::SiteCookies;
use plan::secret::register_token;
use serde_json::Value;

use crate::file::LoginMethod;
use crate::file::template::{RequestTemplate, url_escaped};
use crate::judging::answers::ApiResponse;
use crate::settings::Credentials;

/// Cookies whose value frameworks expect again in a header.
const CSRF_HEADERS: [(&str, &str); 2] = [("csrftoken", "X-CSRFToken"), ("XSRF-TOKEN", "X-XSRF-TOKEN")];

#[derive(Default)]
pub(crate) struct ApiAccount {
    pub given: Credentials,
    /// Whether assize has made the credentials up, and so may sign up with them.
    pub is_made_up: bool,
    pub is_logged_in: bool,
    pub token: String,
    cookies: SiteCookies,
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
    }

    /// The placeholders of a sign-up or a login.
    pub fn lookup(&self, placeholder: &str) -> Option<Value> {
        let user = &self.given.user;
        Some(match placeholder {
            "login" | "unique" => user.as_str().into(),
            "email" if user.contains('@') => user.as_str().into(),
            "email" => format!("{user}@example.com").into(),
            "password" => self.given.password.as_str().into(),
            _ => return None,
        })
    }

    pub fn store_cookies(&mut self, request: &RequestTemplate, response: &ApiResponse, now: Time) {
        let date = response.headers("date").next();
        response.headers("set-cookie").for_each(|header| self.cookies.store(header, &request.path, date, now));
    }

    /// Adds the session to a request.
    pub fn authorize(&mut self, request: &mut RequestTemplate, method: &LoginMethod, now: Time) {
        if self.is_logged_in && !method.query.is_empty() {
            let separator = if request.path.contains('?') { '&' } else { '?' };
            request.path += &format!("{separator}{}={}", url_escaped(&method.query), url_escaped(&self.token));
        } else if self.is_logged_in {
            request.headers.extend(self.header(method));
        }
        let stored = self.cookies.matching(&request.path, now);
        for (cookie, header) in CSRF_HEADERS {
            let token = stored.iter().find(|(name, _)| *name == cookie);
            request.headers.extend(token.map(|(_, value)| format!("{header}: {value}")));
        }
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
            "" if method.log_in.is_none() && !self.is_made_up && !self.given.password.is_empty() => {
                "Authorization: Basic {basic}"
            }
            "" => return None,
            template => template,
        };
        Some(template.replace("{basic}", &self.basic()).replace("{token}", &self.token))
    }

    fn basic(&self) -> String {
        BASE64.encode(format!("{}:{}", self.given.user, self.given.password))
    }
}
