//! Reads HAR files into the steps of one recording.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use import::RecordedExchange;
use plan::secret::{REDACTED, Secrets, is_card_number, is_secret_parameter};
use runner::TextFile;

use self::users::UserTracker;
use super::correlation::alignment::password_fields;
use super::request::{RecordedRequest, base64_decoded, xml_text_after};
use crate::judging::answers::ApiResponse;
use crate::text::path_shape;

mod users;

/// Five requests a second for an hour, beside the assets.
const MAX_STEPS: usize = 20_000;
/// These belong to the recorded connection, or are made anew.
const DROPPED_HEADERS: &str = "accept-encoding connection content-length cookie expect host keep-alive \
    proxy-authorization proxy-connection te transfer-encoding upgrade";
/// By these fields, applications with one path tell their requests apart.
const ACTION_FIELDS: [&str; 8] = ["route", "controller", "action", "method", "op", "do", "mode", "_method"];

pub(crate) struct Recording {
    pub steps: Vec<RecordedStep>,
    /// The requests to other hosts.
    pub foreign: Vec<RecordedExchange>,
    /// All values that the steps send.
    pub values: Arc<BTreeSet<String>>,
}

#[derive(Clone, Default)]
pub(crate) struct RecordedStep {
    /// Like `12 POST /orders/?/pay`. The number is its index plus one.
    pub name: String,
    /// The number of its cookie jar.
    pub user: usize,
    pub request: RecordedRequest,
    /// The cookies that it sent and that no recorded response had set.
    pub own_cookies: Vec<(String, String)>,
    pub response: ApiResponse,
    /// The time since the step before.
    pub pause: Duration,
    /// Whether it is a `GET`, or a query of GraphQL.
    pub is_read: bool,
    pub has_password: bool,
    pub lacks_body: bool,
    pub lacks_content: bool,
}

/// The origin of the application in a HAR file, like `http://localhost:8000`.
///
/// # Errors
/// What is wrong with the file.
pub fn recorded_origin(file: &str) -> Result<String, String> {
    Ok(read_file(file)?.into_iter().find(|it| !it.is_foreign).unwrap_or_default().origin)
}

fn read_file(file: &str) -> Result<Vec<RecordedExchange>, String> {
    let unreadable = |error: std::io::Error| format!("the recording `{file}` cannot be read: {error}");
    if std::fs::metadata(file).map_err(unreadable)?.len() > import::MAX_INPUT_BYTES as u64 {
        let limit = import::MAX_INPUT_BYTES >> 20;
        return Err(format!("`{file}` is larger than the {limit} MiB that a recording may have; record a shorter one"));
    }
    if file.ends_with(".zip") {
        return Err(format!("`{file}` is an archive; let Playwright save a `.har` with its content embedded"));
    }
    let text = TextFile::read(file).map_err(unreadable)?.text;
    let exchanges = import::read_recording(&text).map_err(|it| format!("`{file}`: {}; {}", it.message, it.help))?;
    if exchanges.iter().all(|it| it.is_foreign) {
        return Err(format!("`{file}` has no request that a server has answered, beside images, styles and scripts"));
    }
    Ok(exchanges)
}

impl Recording {
    /// Also registers its secrets.
    pub fn read(files: &[String]) -> Result<Recording, String> {
        let files: Vec<_> = files.iter().map(|file| read_file(file)).collect::<Result<_, _>>()?;
        let count = files.iter().flatten().filter(|it| !it.is_foreign).count();
        if count > MAX_STEPS {
            return Err(format!("the recording has {count} requests, and may have {MAX_STEPS}; record a shorter one"));
        }
        Ok(Recording::from_exchanges(files))
    }

    /// The files are merged by time. Each has users of its own.
    pub(crate) fn from_exchanges(files: Vec<Vec<RecordedExchange>>) -> Recording {
        let mut timed = Vec::new();
        let mut foreign = Vec::new();
        let mut users = UserTracker::default();
        for mut exchanges in files {
            foreign.extend(exchanges.extract_if(.., |it| it.is_foreign));
            users.begin_file(exchanges.iter().any(|it| !it.cookies.is_empty()));
            for exchange in exchanges {
                let started_ms = exchange.started_ms;
                let mut step = RecordedStep::new(exchange);
                users.assign(&mut step);
                timed.push((started_ms, step));
            }
        }
        timed.sort_by_key(|(started_ms, _)| *started_ms);
        let mut last_ms = i64::MAX;
        let mut steps = Vec::new();
        for (started_ms, step) in timed {
            let pause = Duration::from_millis(started_ms.saturating_sub(last_ms).max(0) as u64);
            steps.push(RecordedStep { name: format!("{} {}", steps.len() + 1, step.name), pause, ..step });
            last_ms = started_ms;
        }
        let values = Arc::new(scan_values(&mut steps));
        Recording { steps, foreign, values }
    }
}

/// Registers the secrets, marks the steps with passwords, and returns all values.
fn scan_values(steps: &mut [RecordedStep]) -> BTreeSet<String> {
    let mut secrets = Secrets::default();
    let mut all = BTreeSet::new();
    let inputs = BTreeSet::from_iter(steps.iter().flat_map(|it| password_fields(&it.response.text)).map(String::from));
    for step in steps {
        for (context, value) in step.request.values().into_iter().filter(|(_, value)| !value.is_empty()) {
            let is_password = context.is_password() || inputs.contains(&context.name);
            step.has_password |= is_password;
            if is_password || (context.is_secret() && plan::secret::is_distinctive(&value)) {
                secrets.add_with_items(&value, REDACTED);
            }
            if is_card_number(&value) {
                // The application may store it without the gaps.
                [&value, &value.replace([' ', '-'], "")].iter().for_each(|number| secrets.add(number, REDACTED));
            }
            all.insert(value);
        }
        for (context, value) in step.request.query_fields() {
            if is_secret_parameter(&context.name, &value) && plan::secret::is_distinctive(&value) {
                secrets.add(&value, REDACTED);
            }
        }
        wrapped_passwords(&step.request).for_each(|password| secrets.add(&password, REDACTED));
        all.extend(step.own_cookies.iter().map(|(_, value)| value.clone()));
    }
    plan::secret::register(secrets);
    all
}

/// Those in Basic authentication and in XML, which are no fields.
fn wrapped_passwords(request: &RecordedRequest) -> impl Iterator<Item = String> {
    let basic = request.header("authorization").and_then(|it| base64_decoded(it.strip_prefix("Basic ")?));
    let basic = basic.and_then(|it| Some(it.split_once(':')?.1.to_string()));
    let body = str::from_utf8(&request.body).unwrap_or_default();
    let in_xml = ["assword>", "assword</name>"].into_iter().filter_map(|start| xml_text_after(body, start));
    in_xml.map(String::from).chain(basic)
}

impl RecordedStep {
    pub fn is_logout(&self) -> bool {
        self.is_named_like(&["logout", "signout"])
    }

    pub fn is_named_like(&self, parts: &[&str]) -> bool {
        let name = openapi::words(&self.name).concat();
        parts.iter().any(|part| name.contains(part))
    }

    /// Still without its number and its user, and with all its cookies.
    fn new(exchange: RecordedExchange) -> RecordedStep {
        let headers = replayed_headers(&exchange);
        let target = exchange.target.replace(char::is_whitespace, "%20");
        let request = RecordedRequest { method: exchange.method, target, headers, body: exchange.body };
        let graphql = graphql_operation(&request);
        let action = graphql.as_ref().map_or_else(|| action_words(&request), |(_, field)| field.clone());
        // The replay has no cache.
        let status = if exchange.status == 304 { 200 } else { exchange.status };
        RecordedStep {
            name: format!("{} {} {action}", request.method, path_shape(&request.target)).trim_end().into(),
            is_read: request.method == "GET" || graphql.is_some_and(|(is_mutation, _)| !is_mutation),
            request,
            own_cookies: exchange.cookies,
            response: ApiResponse::from_parts(status, exchange.response_head, exchange.content),
            lacks_body: exchange.lacks_body,
            lacks_content: exchange.lacks_content,
            ..RecordedStep::default()
        }
    }
}

/// Applications compare `Origin` and `Referer` with `Host`, so all three stay, but without TLS.
fn replayed_headers(exchange: &RecordedExchange) -> Vec<(String, String)> {
    let host = exchange.origin.split("//").last().unwrap_or_default();
    let mut headers = vec![("Host".to_string(), host.to_string())];
    for (name, value) in &exchange.headers {
        let lower = name.to_ascii_lowercase();
        let is_for_cache = exchange.method == "GET" && lower.starts_with("if-");
        if !is_for_cache && !lower.starts_with(':') && DROPPED_HEADERS.split(' ').all(|it| it != lower) {
            headers.push((name.clone(), value.replace(&exchange.origin, &format!("http://{host}"))));
        }
    }
    headers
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
        let shape = path_shape(&value);
        if is_action(&context.name) && (is_word(&shape) || shape.starts_with('/')) && !words.contains(&shape) {
            words.push(shape);
        }
    }
    words.join(" ")
}
