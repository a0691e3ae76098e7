//! Makes the steps of one recording from HAR files.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use import::RecordedExchange;
use import::html::password_fields;
use import::values::{WordOrigins, path_shape};
use plan::secret::{REDACTED, Secrets, is_card_number};

use self::users::UserTracker;
use super::har_file;
use super::origins::host_of;
use super::request::{RecordedRequest, SentSecret, xml_text_after};
use crate::engine::judging::answers::ApiResponse;

mod test_spans;
mod users;

/// Stands among what is left out of a recording that was cut short.
pub(crate) const REST_OF_RECORDING: &str = "the rest of the recording";
/// Five requests a second for an hour, beside the assets.
const MAX_STEPS: usize = 20_000;
/// These belong to the recorded connection, or are made anew.
const DROPPED_HEADERS: &str = "accept-encoding connection content-length cookie expect host keep-alive \
    proxy-authorization proxy-connection te transfer-encoding upgrade";
/// By these fields, applications with one path tell their requests apart.
const ACTION_FIELDS: [&str; 8] = ["route", "controller", "action", "method", "op", "do", "mode", "_method"];

#[derive(Default)]
pub(crate) struct Recording {
    pub steps: Vec<RecordedStep>,
    /// The requests to other hosts.
    pub foreign: Vec<RecordedExchange>,
    /// The calls of the services to outside hosts. Their names have no numbers.
    pub outgoing: Vec<RecordedStep>,
    /// All values that the steps send.
    pub values: Arc<BTreeSet<String>>,
    /// The connections that have no steps, like `WebSocket to app:8000`, and perhaps [`REST_OF_RECORDING`].
    pub left_out: BTreeSet<String>,
    /// The origins of steps that were recorded with TLS, and are replayed without.
    pub secure_origins: BTreeSet<String>,
    word_origins: OnceLock<WordOrigins>,
}

/// The requests of each HAR file of a recording.
pub(crate) struct RecordedFiles {
    pub files: Vec<Vec<RecordedExchange>>,
    /// The connections that have no requests.
    pub left_out: BTreeSet<String>,
}

/// The indices of the first and the last step of one test.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct TestSpan {
    pub first: usize,
    pub last: usize,
}

#[derive(Clone, Default)]
pub(crate) struct RecordedStep {
    /// Like `12 POST /orders/?/pay`. The number is its index plus one.
    pub name: String,
    /// The number of its cookie jar.
    pub user: usize,
    pub test: TestSpan,
    /// Empty if the file does not say.
    pub connection: String,
    pub request: RecordedRequest,
    /// The cookies that it sent and that no recorded response had set.
    pub own_cookies: Vec<(String, String)>,
    pub response: ApiResponse,
    /// When it was sent, in milliseconds of the Unix epoch.
    pub started_ms: i64,
    /// The time since the step before.
    pub pause: Duration,
    /// Whether it is a `GET`, or a query of GraphQL.
    pub is_read: bool,
    pub has_password: bool,
    pub lacks_body: bool,
    pub lacks_content: bool,
}

impl RecordedFiles {
    /// The requests to `further_hosts` count as those to the application.
    pub fn read(paths: &[String], further_hosts: &[String]) -> Result<RecordedFiles, String> {
        let mut files = Vec::new();
        let mut left_out = BTreeSet::new();
        for path in paths {
            let mut traffic = har_file::read(path)?;
            for exchange in &mut traffic.exchanges {
                exchange.is_foreign &=
                    exchange.is_outgoing || !further_hosts.iter().any(|host| host == host_of(&exchange.origin));
            }
            files.push(traffic.exchanges);
            left_out.append(&mut traffic.left_out);
        }
        Ok(RecordedFiles { files, left_out })
    }
}

impl Recording {
    /// Also registers its secrets.
    pub fn from_files(RecordedFiles { files, left_out }: RecordedFiles) -> Result<Recording, String> {
        let own = files.iter().flatten().filter(|it| !it.is_foreign && !it.keeps_tls).map(|it| &it.origin);
        let secure_origins = own.filter(|origin| origin.starts_with("https:")).cloned().collect();
        let count = files.iter().flatten().filter(|it| !it.is_foreign).count();
        if count > MAX_STEPS {
            return Err(format!("the recording has {count} requests, and may have {MAX_STEPS}; record a shorter one"));
        }
        Ok(Recording { left_out, secure_origins, ..Recording::from_exchanges(files) })
    }

    /// The files are merged by time. Each has users of its own.
    pub(crate) fn from_exchanges(files: Vec<Vec<RecordedExchange>>) -> Recording {
        let mut timed = Vec::new();
        let mut foreign = Vec::new();
        let mut outgoing = Vec::new();
        let mut users = UserTracker::default();
        for mut exchanges in files {
            outgoing.extend(exchanges.extract_if(.., |it| it.is_outgoing).map(RecordedStep::new));
            foreign.extend(exchanges.extract_if(.., |it| it.is_foreign));
            let mut steps = Vec::from_iter(exchanges.into_iter().map(RecordedStep::new));
            users.assign_file(&mut steps);
            timed.extend(steps);
        }
        timed.sort_by_key(|step| step.started_ms);
        outgoing.sort_by_key(|call| call.started_ms);
        scan_values(&mut outgoing);
        let mut last_ms = None;
        let mut steps = Vec::new();
        for step in timed {
            let started_ms = step.started_ms;
            let pause = Duration::from_millis(last_ms.map_or(0, |last_ms| started_ms.abs_diff(last_ms)));
            steps.push(RecordedStep { name: format!("{} {}", steps.len() + 1, step.name), pause, ..step });
            last_ms = Some(started_ms);
        }
        let values = Arc::new(scan_values(&mut steps));
        test_spans::assign(&mut steps);
        Recording { steps, foreign, outgoing, values, ..Recording::default() }
    }

    /// One whose steps are the outgoing calls of another.
    pub fn of_outgoing_calls(other: &Recording) -> Recording {
        Recording { steps: other.outgoing.clone(), ..Recording::default() }
    }

    /// From the start of a step to that of the next, in milliseconds of the Unix epoch.
    pub fn time_of_step(&self, index: usize) -> std::ops::Range<i64> {
        self.steps[index].started_ms..self.steps.get(index + 1).map_or(i64::MAX, |next| next.started_ms)
    }

    /// The step in which a user or a script has made up a value. `None` if it may come from the application.
    pub fn inventor_of(&self, value: &str) -> Option<usize> {
        self.word_origins.get_or_init(|| self.find_word_origins()).inventor_of(value)
    }

    fn find_word_origins(&self) -> WordOrigins {
        let mut origins = WordOrigins::for_values(self.values.iter().map(String::as_str));
        for (index, RecordedStep { request, response, .. }) in self.steps.iter().enumerate() {
            request.values().iter().for_each(|(_, value)| origins.add_sent(index, value));
            origins.add_received(&response.head);
            origins.add_received(&response.text);
        }
        origins
    }

    /// The steps of a login at another service, as with OpenID Connect: the pages there, and the way back.
    pub fn steps_of_login_service(&self) -> BTreeSet<usize> {
        let with_password = BTreeSet::from_iter(self.steps.iter().filter(|it| it.has_password).map(RecordedStep::host));
        let recorded_hosts = BTreeSet::from_iter(self.steps.iter().map(RecordedStep::host));
        let mut hosts = BTreeSet::new();
        let mut callbacks = BTreeSet::new();
        for step in self.steps.iter().filter(|step| with_password.contains(step.host())) {
            // An application may redirect to its configured public name, which is no service of the recording.
            let leads_back = |url: &&str| host_of(url) != step.host() && recorded_hosts.contains(host_of(url));
            if let Some(url) = step.response.redirect().filter(leads_back) {
                hosts.insert(step.host());
                callbacks.insert(url);
            }
        }
        let is_of_login = |step: &RecordedStep| {
            let is_redirect = step.is_read && step.response.redirect().is_some();
            let leads_there = step.response.redirect().is_some_and(|url| hosts.contains(host_of(url)));
            let is_page_there = step.is_read && hosts.contains(step.host());
            is_page_there || (is_redirect && leads_there) || callbacks.contains(step.url().as_str())
        };
        (0..self.steps.len()).filter(|index| is_of_login(&self.steps[*index])).collect()
    }
}

/// Registers the secrets, marks the steps with passwords, and returns all values.
fn scan_values(steps: &mut [RecordedStep]) -> BTreeSet<String> {
    let mut secrets = Secrets::default();
    let mut all = BTreeSet::new();
    let inputs = password_inputs(steps);
    for step in steps {
        for (context, value) in step.request.values().into_iter().filter(|(_, value)| !value.is_empty()) {
            step.has_password |= context.is_password() || inputs.contains(&context.name);
            all.insert(value);
        }
        for SentSecret { value, .. } in step.request.secrets(&inputs) {
            secrets.add_with_items(&value, REDACTED);
            if is_card_number(&value) {
                // The application may store it without the gaps.
                secrets.add(&value.replace([' ', '-'], ""), REDACTED);
            }
        }
        all.extend(step.own_cookies.iter().map(|(_, value)| value.clone()));
    }
    plan::secret::register(secrets);
    all
}

/// The names of the inputs for passwords in all pages.
pub(super) fn password_inputs(steps: &[RecordedStep]) -> BTreeSet<String> {
    steps.iter().flat_map(|step| password_fields(&step.response.text)).collect()
}

impl RecordedStep {
    pub fn host(&self) -> &str {
        self.request.header("host").unwrap_or_default()
    }

    /// In lower case, and without the port.
    pub fn host_name(&self) -> String {
        self.host().split(':').next().unwrap_or_default().to_lowercase()
    }

    fn url(&self) -> String {
        format!("http://{}{}", self.host(), self.request.target)
    }

    /// The token in its `Authorization`.
    pub fn bearer_token(&self) -> Option<&str> {
        self.request.header("authorization")?.split(' ').next_back()
    }

    pub fn is_logout(&self) -> bool {
        self.is_named_like(&["logout", "signout"])
    }

    pub fn is_named_like(&self, parts: &[&str]) -> bool {
        let name = base::names::words(&self.name).concat();
        parts.iter().any(|part| name.contains(part))
    }

    /// Still without its number and its user, and with all its cookies.
    pub fn new(exchange: RecordedExchange) -> RecordedStep {
        let headers = replayed_headers(&exchange);
        let target = exchange.target.replace(char::is_whitespace, "%20");
        let request = RecordedRequest { method: exchange.method, target, headers, body: exchange.body };
        let graphql = graphql_operation(&request);
        let action = graphql.as_ref().map_or_else(|| action_words(&request), |(_, field)| field.clone());
        // The replay has no cache.
        let status = if exchange.status == 304 { 200 } else { exchange.status };
        let took = Duration::from_millis(exchange.took_ms);
        RecordedStep {
            name: format!("{} {} {action}", request.method, path_shape(&request.target)).trim_end().into(),
            is_read: request.method == "GET" || graphql.is_some_and(|(is_mutation, _)| !is_mutation),
            request,
            own_cookies: exchange.cookies,
            connection: exchange.connection,
            started_ms: exchange.started_ms,
            response: ApiResponse { took, ..ApiResponse::from_parts(status, exchange.response_head, exchange.content) },
            lacks_body: exchange.lacks_body,
            lacks_content: exchange.lacks_content,
            ..RecordedStep::default()
        }
    }
}

/// Applications compare `Origin` and `Referer` with `Host`, so all three stay. Their scheme is that of the replay.
fn replayed_headers(exchange: &RecordedExchange) -> Vec<(String, String)> {
    let host = host_of(&exchange.origin);
    let origin = if exchange.keeps_tls { exchange.origin.clone() } else { format!("http://{host}") };
    let mut headers = vec![("Host".to_string(), host.to_string())];
    for (name, value) in &exchange.headers {
        let lower = name.to_ascii_lowercase();
        let is_for_cache = exchange.method == "GET" && lower.starts_with("if-");
        if !is_for_cache && is_replayed_header(name) {
            headers.push((name.clone(), value.replace(&exchange.origin, &origin)));
        }
    }
    headers
}

pub(super) fn is_replayed_header(name: &str) -> bool {
    !name.starts_with(':') && DROPPED_HEADERS.split(' ').all(|dropped| !dropped.eq_ignore_ascii_case(name))
}

/// Whether it is a mutation, and its first field.
fn graphql_operation(request: &RecordedRequest) -> Option<(bool, String)> {
    let (_, query) = request.body_fields().into_iter().find(|(context, _)| context.name == "query")?;
    let is_keyword = |(index, _): &(usize, &str)| {
        let before = query[..*index].trim_end_matches([' ', '\t']);
        before.is_empty() || before.ends_with(['}', '\n'])
    };
    let mutation = query.match_indices("mutation").find(is_keyword).map(|(index, _)| index);
    let (_, selection) = query[mutation.unwrap_or(0)..].split_once('{')?;
    let field = selection.trim_start().split(|it: char| !it.is_alphanumeric() && it != '_').next()?;
    Some((mutation.is_some(), field.into()))
}

fn action_words(request: &RecordedRequest) -> String {
    let is_action = |name: &str| ACTION_FIELDS.contains(&name) || name.ends_with("_action") || name.ends_with("_route");
    let is_word =
        |text: &str| text.len() > 1 && text.chars().all(|it| it.is_ascii_alphabetic() || "_-./?".contains(it));
    let rpc_method = xml_text_after(str::from_utf8(&request.body).unwrap_or_default(), "<methodName>");
    let mut words = Vec::from_iter(rpc_method.map(String::from));
    for (context, value) in request.query_fields().into_iter().chain(request.body_fields()) {
        if !is_action(&context.name) {
            continue;
        }
        let shape = path_shape(&value);
        if (is_word(&shape) || shape.starts_with('/')) && !words.contains(&shape) {
            words.push(shape);
        }
    }
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use import::RecordedExchange;

    use super::*;

    /// The steps of a login service, if the login at `id` redirects to `next`.
    fn login_steps(next: &str) -> Vec<usize> {
        let get = |host: &str| RecordedExchange {
            method: "GET".into(),
            origin: format!("http://{host}"),
            target: "/".into(),
            status: 200,
            ..RecordedExchange::default()
        };
        let login = RecordedExchange {
            method: "POST".into(),
            headers: vec![("Content-Type".into(), "application/x-www-form-urlencoded".into())],
            body: "user=ann&password=anns-secret-1".into(),
            status: 302,
            response_head: format!("Location: http://{next}/\r\n"),
            ..get("id")
        };
        let files = RecordedFiles { files: vec![vec![get("id"), login, get("shop")]], left_out: BTreeSet::new() };
        Vec::from_iter(Recording::from_files(files).unwrap().steps_of_login_service())
    }

    #[test]
    fn only_a_redirect_to_another_recorded_host_shows_a_login_service() {
        assert!(login_steps("shop").contains(&0));
        assert!(login_steps("www.shop.test").is_empty());
    }
}
