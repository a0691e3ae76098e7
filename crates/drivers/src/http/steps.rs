//! Runs the steps of scenarios over HTTP. Each operation carries its request, its checks and the
//! values to extract. Like a browser, the client keeps cookies and follows redirects.
//!
//! | name in the body | what |
//! | --- | --- |
//! | `send` | method, path, header lines and body; a path without a leading `/` is a link on the last page |
//! | `parts` | the body instead, if it has files: texts, and lists of one text in Base64 |
//! | `absolute` | the path is a URL that must name a node or a further host |
//! | `new_session`, `session` | the cookies of earlier operations are dropped; the number of a cookie jar that stays |
//! | `keep_method` | `true`: a redirect never changes the method |
//! | `cookies` | `false`: the cookies of the response are not stored |
//! | `status`, `refused` | the statuses that are expected (200 to 399 or gRPC's 0 if nothing is said), and those that say that it certainly did not happen |
//! | `text`, `not_text`, `regex`, `not_regex`, `in`, `json`, `includes`, `json_regex`, `within_ns` | a check of the response; `checks` lists further ones |
//! | `until`, `try` | the check of a poll; the number of this try and of the last. A try that is to be repeated has the result 0 |
//! | `take` | what to take, by name: `["json", pointer]`, `["header", name]`, `["cookie", name]`, `["text", before, after]`, `["regex", pattern]`, `["css", selector, attribute]`, each perhaps with a map of options |
//! | `take_on_error` | after an unexpected status, the answer has the values under `result`, and is recorded as the error's text |
//! | `wrong_is_error` | a failed check counts like an unexpected status |
//! | `events`, `heartbeat` | the response is a stream: see `stream`; the messages that keep a WebSocket open |
//! | `random` | the number that chooses a random match |
//! | `nonempty` | the names in `take` for which `null` or an empty text will not do |
//! | `hide`, `secrets` | what must stay out of the history: see `redact` |
//!
//! Redirects to known servers are followed as `redirects` says. By default they are, unless the plan
//! expects a status, lists the redirect's status as refused, or takes the header `Location`.
//!
//! A result lists the extracted values under `took`, a failed check under `wrong`, and a redirect that could not
//! be followed under `redirect`. A step with a failed check has still taken effect: it is `ok` with [`ErrorKind::Unexpected`]. An unexpected
//! status is `info`, or `fail` for a read-only step. So are errors in GraphQL's form, unless the step looks at them.

use std::time::SystemTime;

use base::{NodeId, Time};
use base64::Engine as _;
use history::{Answer, Completion, Datum, ErrorKind, Function, Invocation, Request};
use proto::client::fail_or_info;
use sut::{FurtherHost, Site};
use url::Url;

use crate::http::events::{EventRules, Events};
use crate::http::graphql;
use crate::http::http_client::Exchange;
use crate::http::http1::{self, Response};

mod diversions;
mod extract;
mod page;
mod patterns;
pub(crate) mod redact;
pub(crate) mod redirect;
mod stream;
#[cfg(test)]
mod tests;

use crate::http::cookies::CookieJar;
use diversions::Diversions;
use extract::{StepResponse, Taken};
use page::{BodyText, ResponseBody};
use redact::Redactor;
use redirect::{KnownServers, StepRequest};

/// Sends the steps of one user at a time, and reads the answers.
pub struct StepExchange {
    servers: KnownServers,
    jar: CookieJar,
    /// The request that was written last, or is next.
    request: StepRequest,
    /// Whether the operation's first request was written.
    under_way: bool,
    /// Whether the step looks at the body of its answer.
    needs_body: bool,
    /// The header lines of the last response.
    headers: String,
    /// The time, and when the first request of the step was written.
    now: Time,
    began: Time,
    /// The events of the last response, if it was a stream.
    events: Option<Events>,
    unfollowed_redirect: Option<String>,
    diversions: Diversions,
}

/// As many as browsers follow.
const MAX_REDIRECTS: usize = 20;
/// How much of an unchecked body is kept for error messages.
const EXCERPT_BYTES: usize = 4096;
/// The result of a poll attempt that must be repeated.
const POLL_PENDING: u64 = 0;
/// When every run in virtual time begins, in seconds of the Unix epoch.
const VIRTUAL_START: u64 = 1_907_766_400;

/// Whether the function is a step of a scenario.
pub fn is_step(function: Function) -> bool {
    matches!(function, Function::Visit | Function::Submit)
}

impl StepExchange {
    /// A client of the nodes at `hosts` (`host:port`), in a run that begins now.
    pub fn new(hosts: Vec<String>) -> StepExchange {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        StepExchange::starting_at(hosts, now.as_secs())
    }

    /// Like [`new`](Self::new), but a run in virtual time (one without a key prefix) starts at a
    /// fixed date.
    pub fn at_site(hosts: Vec<String>, site: &Site) -> StepExchange {
        if site.prefix.is_empty() { StepExchange::starting_at(hosts, VIRTUAL_START) } else { StepExchange::new(hosts) }
    }

    fn starting_at(hosts: Vec<String>, unix_seconds: u64) -> StepExchange {
        let jar = CookieJar::starting_at(unix_seconds);
        let request = StepRequest::default();
        let servers = KnownServers { hosts, further: Vec::new() };
        let now = Time::ZERO;
        StepExchange {
            servers,
            jar,
            request,
            under_way: false,
            needs_body: false,
            headers: String::new(),
            now,
            began: now,
            events: None,
            unfollowed_redirect: None,
            diversions: Diversions::default(),
        }
    }

    /// Adds servers other than the nodes. They are numbered after the nodes.
    #[must_use]
    pub fn with_further_hosts(mut self, hosts: &[FurtherHost]) -> StepExchange {
        for host in hosts {
            self.servers.hosts.push(host.authority.clone());
            self.servers
                .further
                .push(Url::parse(&host.origin()).map_or_else(|_| url::Origin::new_opaque(), |url| url.origin()));
        }
        self
    }

    /// Whether the request goes to a node's own address. For cookies, all nodes are one site.
    fn is_to_nodes(&self) -> bool {
        self.request.host.is_none() && self.request.node.index() < self.servers.nodes()
    }

    fn headers<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        extract::header_values(&self.headers, name)
    }

    fn store_cookies(&mut self) {
        let set: Vec<String> = self.headers("set-cookie").map(str::to_string).collect();
        let Some(url) = set.first().and_then(|_| self.request.url(&self.servers.hosts)) else { return };
        let date = self.headers("date").next().map(str::to_string);
        for header in &set {
            if let Some(name) = self.jar.store(header, &url, date.as_deref(), self.is_to_nodes()) {
                self.request.drop_cookie(&name);
            }
        }
    }

    /// The next request, if the response is a redirect that should be followed.
    fn redirect(&mut self, step: &Datum, status: u16) -> Option<StepRequest> {
        let is_location = |(_, extractor): &(Datum, Datum)| matches!(words(extractor)[..], ["header", name] if name.eq_ignore_ascii_case("location"));
        let is_redirect = matches!(status, 301 | 302 | 303 | 307 | 308);
        let has_status = || step.get("status").or_else(|| step.get("until")?.get("status")).is_some();
        let by_default = || !has_status() && !pairs(step, "take").iter().any(is_location);
        if !is_redirect || !step.get("redirects").map_or_else(by_default, |flag| flag.text() == Some("true")) {
            return None;
        }
        self.request.keeps_method = step.get("keep_method").and_then(Datum::text) == Some("true");
        let location = self.headers("location").next();
        let next = location.and_then(|location| self.request.follow(status, location, &self.servers));
        if next.is_none() {
            // The path and the query may hold secrets.
            let site = location.and_then(|location| Url::parse(location).ok()).map(|url| url.origin());
            let site = site.map_or("nowhere".into(), |site| {
                format!("`{}`, which is not in `workload.hosts`", site.ascii_serialization())
            });
            self.unfollowed_redirect = Some(format!("`{}` got a {status} to {site}", step_name(step)));
        }
        next
    }

    /// Converts the final response of a step into its result.
    fn conclude(&self, invocation: &Invocation, response: &Response) -> Answer {
        let step = &invocation.body;
        let status = response.status;
        let error = response.error_kind();
        let content_type =
            self.headers("content-type").next().filter(|kind| self.events.is_none() || kind.contains("grpc"));
        let body = BodyText::decode(&response.body, content_type);
        let page = ResponseBody::new(&body);
        let elapsed = self.now.since(self.began);
        let response = StepResponse { status, headers: &self.headers, page, jar: &self.jar, elapsed };
        let taken = response.take(step);
        let redactor = Redactor::new(step, &self.jar, &taken);
        redactor.register_other_secrets(&response.page);
        let is_polled_status = step.get("until").and_then(|until| lists(until, "status", status));
        let is_expected =
            lists(step, "status", status).unwrap_or(is_polled_status.is_some() || Response::is_good_status(status));
        if !is_expected && is_polled_status != Some(false) {
            let excerpt = redactor.excerpt(&response.page);
            let message = format!("`{}` was answered with status {status}: {excerpt}", step_name(step));
            let body = Datum::from_error_response(&message, status, &redactor.start_of(&response.page));
            let mut answer = Answer { completion: fail_or_info(&invocation.request, error), body };
            // The runner tells refusals from failures by the status. gRPC's 0 is neither.
            if u64::from(status) != POLL_PENDING {
                answer.completion.result = u64::from(status);
            }
            if step.get("take_on_error").is_some() {
                answer.body = Datum::map([("result", success(&taken, StepRemarks::default(), &redactor).body)])
                    .recorded_as(answer.body);
            }
            return answer;
        }
        let mismatch = match (poll_mismatch(step, &response, &redactor), step.get("try").map_or(&[][..], Datum::items))
        {
            (Some(_), [number, last]) if number < last => return Completion::ok(POLL_PENDING).into(),
            (Some(why), [number, _]) => Some(format!("`until` did not hold in {number} tries: {why}")),
            _ => (self.events.as_ref().and_then(|events| stream::mismatch(step, events, &response, &redactor)))
                .or_else(|| response.first_mismatch(step, &taken, &redactor)),
        };
        if mismatch.is_none() && graphql::has_errors(response.page.text.as_bytes()) && !looks_at_errors(step) {
            let excerpt = redactor.excerpt(&response.page);
            return failure(invocation, ErrorKind::Unexpected, &format!("was answered with GraphQL errors: {excerpt}"));
        }
        let polled_status = (is_polled_status == Some(false)).then(|| status.to_string());
        match mismatch {
            Some(why) if step.get("wrong_is_error").is_some() => {
                let mut answer = failure(invocation, ErrorKind::Unexpected, &format!("got another answer: {why}"));
                if let Some((message, status)) = answer.body.text().zip(polled_status) {
                    answer.body = Datum::from_error_code(message, &status);
                }
                answer
            }
            _ => {
                let remarks = StepRemarks {
                    mismatch: mismatch.as_deref(),
                    polled_status: polled_status.as_deref(),
                    redirect: self.unfollowed_redirect.as_deref(),
                };
                success(&taken, remarks, &redactor)
            }
        }
    }
}

/// Whether a step checks or takes something below `/errors`.
fn looks_at_errors(step: &Datum) -> bool {
    let mut parts = ["json", "includes", "json_regex", "present", "checks", "until", "take"].into_iter();
    parts.any(|name| step.get(name).is_some_and(|part| part.to_string().contains("\"/errors")))
}

/// Why the check of a poll does not hold.
fn poll_mismatch(step: &Datum, response: &StepResponse<'_>, redactor: &Redactor) -> Option<String> {
    let until = step.get("until")?;
    if lists(until, "status", response.status) == Some(false) {
        return Some(format!("the status is {}", response.status));
    }
    response.mismatch(until, step.recorded().get("until")?, redactor)
}

/// What was wrong with the response to a step that took effect.
#[derive(Clone, Copy, Default)]
struct StepRemarks<'a> {
    /// Describes a failed check.
    mismatch: Option<&'a str>,
    /// The last status of a poll that has waited for another.
    polled_status: Option<&'a str>,
    /// Describes a redirect that led nowhere.
    redirect: Option<&'a str>,
}

/// The result of a step that took effect.
fn success(taken: &Taken, remarks: StepRemarks<'_>, redactor: &Redactor) -> Answer {
    let StepRemarks { mismatch, polled_status, redirect } = remarks;
    let mut completion = Completion::ok(history::NIL);
    if mismatch.is_some() {
        completion.error = ErrorKind::Unexpected;
    }
    let took: Vec<_> = taken.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))).collect();
    let recorded: Vec<_> = took.iter().map(|(name, value)| (name.clone(), redactor.taken(name, value))).collect();
    let body = |took: Vec<(Datum, Datum)>| {
        let took = (!took.is_empty()).then(|| ("took", Datum::map(took)));
        let remarks = [("wrong", mismatch), (history::ERROR_CODE, polled_status), ("redirect", redirect)];
        let remarks = remarks.into_iter().filter_map(|(name, text)| Some((name, text?.into())));
        let fields: Vec<_> = took.into_iter().chain(remarks).collect();
        if fields.is_empty() { Datum::Nil } else { Datum::map(fields) }
    };
    Answer { completion, body: if took == recorded { body(took) } else { body(took).recorded_as(body(recorded)) } }
}

/// Method, path, header lines and body.
fn sent(step: &Datum) -> [&str; 4] {
    let sent = step.get("send").map_or(&[][..], Datum::items);
    std::array::from_fn(|index| sent.get(index).and_then(Datum::text).unwrap_or_default())
}

/// Appends the `parts` of a step.
fn put_parts(step: &Datum, body: &mut Vec<u8>) {
    for part in step.get("parts").map_or(&[][..], Datum::items) {
        match part.items().first().and_then(Datum::text) {
            Some(file) => _ = base64::engine::general_purpose::STANDARD.decode_vec(file, body),
            None => body.extend_from_slice(part.text().unwrap_or_default().as_bytes()),
        }
    }
}

/// The result of a step that may or may not have taken effect.
fn failure(invocation: &Invocation, error: ErrorKind, reason: &str) -> Answer {
    let step = step_name(&invocation.body);
    Answer { completion: fail_or_info(&invocation.request, error), body: Datum::from(&*format!("`{step}` {reason}")) }
}

fn step_name(step: &Datum) -> &str {
    step.get("step").and_then(Datum::text).unwrap_or_default()
}

/// Whether the list `name` has this status; `None` if there is no such list.
fn lists(step: &Datum, name: &str, status: u16) -> Option<bool> {
    step.get(name).map(|statuses| statuses.items().contains(&Datum::from(u32::from(status))))
}

fn pairs<'a>(step: &'a Datum, name: &str) -> &'a [(Datum, Datum)] {
    step.get(name).map_or(&[], Datum::pairs)
}

fn words(list: &Datum) -> Vec<&str> {
    list.items().iter().filter_map(Datum::text).collect()
}

impl Exchange for StepExchange {
    fn begin(&mut self, invocation: &Invocation) {
        self.under_way = false;
        self.events = None;
        redact::register_sent(&invocation.body);
        self.jar.switch_to(invocation.body.get("session").and_then(Datum::integer));
        if invocation.body.get("new_session").is_some() {
            self.jar.clear();
            self.request = StepRequest::default();
        }
    }

    fn extra_endpoints(&self) -> usize {
        self.servers.further.len()
    }

    fn first_node(&self, invocation: &Invocation, node: NodeId) -> Result<NodeId, String> {
        let step = &invocation.body;
        let [method, path, headers, _] = sent(step);
        if path.starts_with('/') {
            return Ok(node);
        }
        let mut request = StepRequest::first([method, "/", headers, ""], "");
        request.node = node;
        let named = Url::parse(path).map(|url| request.server_of(&url, &self.servers).ok_or(url));
        let is_further = |server: &NodeId| server.index() >= self.servers.nodes();
        let not_sent = |why: String| format!("`{}` was not sent: {why}", step_name(step));
        match named {
            // A link stays with the user's node, unless it leads to a further host or stays on one.
            Ok(named) if step.get("absolute").is_none() => Ok(named.ok().filter(is_further).unwrap_or(node)),
            Err(_) if step.get("absolute").is_none() => Ok(Some(self.request.node).filter(is_further).unwrap_or(node)),
            Ok(named) => named.map_err(|url| {
                not_sent(format!("`{}` is neither a node nor in `workload.hosts`", url.origin().ascii_serialization()))
            }),
            Err(error) => Err(not_sent(format!("its URL is invalid ({error})"))),
        }
    }

    fn set_time(&mut self, now: Time) {
        self.now = now;
        self.jar.set_time(now);
    }

    fn put_request(&mut self, node: NodeId, request: &Request, buffer: &mut Vec<u8>) {
        self.put_invocation(node, &(*request).into(), buffer);
    }

    fn put_invocation(&mut self, node: NodeId, invocation: &Invocation, buffer: &mut Vec<u8>) {
        if !std::mem::replace(&mut self.under_way, true) {
            self.request = StepRequest::first(sent(&invocation.body), &self.request.path);
            put_parts(&invocation.body, &mut self.request.body);
            let parts = [self.request.path.as_bytes(), &self.request.body];
            self.needs_body = extract::needs_body(&invocation.body) || parts.into_iter().any(graphql::may_be_query);
            self.began = self.now;
        }
        self.request.node = node;
        let request = &self.request;
        let url = if self.jar.is_empty() { None } else { request.url(&self.servers.hosts) };
        let stored = url.map_or(Vec::new(), |url| self.jar.matching(&url, self.is_to_nodes()));
        let headers = request.header_lines(&stored);
        http1::put_request(
            buffer,
            &request.method,
            &request.path,
            request.authority(&self.servers.hosts),
            &headers,
            &request.body,
        );
    }

    fn next_node(&self, _invocation: &Invocation) -> Option<NodeId> {
        Some(self.request.node)
    }

    fn completion(&self, request: &Request, _response: &Response) -> Completion {
        fail_or_info(request, ErrorKind::Other)
    }

    fn is_head(&self, _request: &Request) -> bool {
        self.request.method == "HEAD"
    }

    fn serves(&self, invocation: &Invocation) -> bool {
        is_step(invocation.request.function) && invocation.body.get("send").is_some_and(|send| send.items().len() == 4)
    }

    fn body_limit(&self, _invocation: &Invocation) -> Option<usize> {
        (!self.needs_body).then_some(EXCERPT_BYTES)
    }

    fn heed(&mut self, _invocation: &Invocation, answer: &[u8]) {
        self.headers.clear();
        http1::put_header_lines(http1::final_head(answer), &mut self.headers);
    }

    fn answer(&mut self, invocation: &Invocation, before: &mut Vec<Datum>, response: &Response) -> Option<Answer> {
        if invocation.body.get("cookies").and_then(Datum::text) != Some("false") {
            self.store_cookies();
        }
        let status = response.status;
        let answer = if lists(&invocation.body, "refused", status) == Some(true) {
            Completion::fail(ErrorKind::Precondition).into()
        } else if let Some(next) = self.redirect(&invocation.body, status) {
            if next.redirects <= MAX_REDIRECTS {
                // Unless the same request is to be sent elsewhere, it may have had its effect.
                if invocation.request.function.is_mutation() && !matches!(status, 307 | 308) {
                    before.push(Datum::Nil);
                }
                // A check, or the setting `redirects`, says that the plan knows where the step leads.
                if !extract::needs_body(&invocation.body) && invocation.body.get("redirects").is_none() {
                    self.diversions.follow(&self.request, status);
                }
                self.request = next;
                return None;
            }
            failure(invocation, ErrorKind::Other, &format!("was redirected more than {MAX_REDIRECTS} times"))
        } else {
            self.conclude(invocation, response)
        };
        self.diversions.arrive(&self.request, || step_name(&invocation.body).to_string());
        self.under_way = false;
        Some(answer)
    }

    fn event_rules(&self, invocation: &Invocation) -> Option<EventRules> {
        stream::rules(&invocation.body)
    }

    fn heed_events(&mut self, _invocation: &Invocation, events: Events) {
        self.events = Some(events);
    }

    fn take_redirect_incident(&mut self) -> Option<(history::Incident, String)> {
        let unfollowed = self.unfollowed_redirect.take().map(|text| (history::Incident::UnfollowedRedirect, text));
        unfollowed.or(self.diversions.take_description().map(|text| (history::Incident::Diversion, text)))
    }

    fn has_value(&self, _function: Function) -> bool {
        self.needs_body
    }
}
