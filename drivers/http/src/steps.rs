//! Runs the steps of scenarios over HTTP. Each operation carries its request, its checks and the
//! values to extract. Like a browser, the client keeps cookies and follows redirects.
//!
//! | name in the body | what |
//! | --- | --- |
//! | `send` | method, path, header lines and body; a path without a leading `/` is a link on the last page |
//! | `new_session` | the cookies of earlier operations are dropped |
//! | `status`, `refused` | the statuses that are expected (200 to 399 if nothing is said), and those that say that it certainly did not happen |
//! | `text`, `json` | what the body must contain, and values by JSON pointer |
//! | `take` | what to take, by name: `["json", pointer]`, `["header", name]`, `["cookie", name]`, `["text", before, after]` |
//! | `nonempty` | the names in `take` for which `null` or an empty text will not do |
//! | `hide`, `secrets` | what must stay out of the history: see `redact` |
//!
//! Redirects to our own nodes are followed, unless the plan expects a status, lists the redirect's
//! status as refused, or takes the header `Location`.
//!
//! An answer has what it `took`, and what is `wrong` with it. Then the step has happened all the
//! same: `ok` and [`ErrorKind::Unexpected`]. Any other status is `info`, or `fail` of a step that
//! only looks.

use std::time::SystemTime;

use base::{NodeId, Time};
use history::{Answer, Completion, Datum, ErrorKind, Function, Invocation, Request};

use crate::http::{self, Response};
use crate::http_client::{Exchange, fail_or_info};
use sut::Site;

mod cookies;
mod page;
mod redact;
pub(crate) mod redirect;
#[cfg(test)]
mod tests;

use cookies::CookieJar;
use page::ResponseBody;
use redact::Redactor;
use redirect::StepRequest;

/// Sends the steps of one user at a time, and reads the answers.
pub struct StepExchange {
    hosts: Vec<String>,
    jar: CookieJar,
    /// The request that was written last, or is next.
    request: StepRequest,
    /// Whether the operation has a `hop` yet.
    under_way: bool,
    /// Whether the step looks at the body of its answer.
    needs_body: bool,
    /// The headers of the last response.
    headers: Vec<(String, String)>,
}

/// As many as browsers follow.
const MAX_REDIRECTS: usize = 20;
/// Of a body that nobody checks, this much is kept for error messages.
const EXCERPT_BYTES: usize = 4096;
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

    /// The same by the calendar of the site. Only a run in virtual time has no key prefix.
    pub fn at_site(hosts: Vec<String>, site: &Site) -> StepExchange {
        if site.prefix.is_empty() { StepExchange::starting_at(hosts, VIRTUAL_START) } else { StepExchange::new(hosts) }
    }

    fn starting_at(hosts: Vec<String>, unix_seconds: u64) -> StepExchange {
        let (jar, request) = (CookieJar::starting_at(unix_seconds), StepRequest::default());
        StepExchange { hosts, jar, request, under_way: false, needs_body: false, headers: Vec::new() }
    }

    fn headers<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.headers.iter().filter(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    fn store_cookies(&mut self) {
        let set: Vec<String> = self.headers("set-cookie").map(str::to_string).collect();
        let date = self.headers("date").next().map(str::to_string);
        let Some(url) = set.first().and_then(|_| self.request.url(&self.hosts)) else { return };
        for header in &set {
            if let Some(name) = self.jar.store(header, &url, date.as_deref(), self.request.host.is_none()) {
                self.request.drop_cookie(&name);
            }
        }
    }

    /// The next request, if the response is a redirect that the plan does not want itself.
    fn redirect(&self, step: &Datum, status: u16) -> Option<StepRequest> {
        let is_location = |(_, place): &(Datum, Datum)| matches!(words(place)[..], ["header", name] if name.eq_ignore_ascii_case("location"));
        let is_redirect = matches!(status, 301 | 302 | 303 | 307 | 308);
        if !is_redirect || step.get("status").is_some() || pairs(step, "take").iter().any(is_location) {
            return None;
        }
        self.request.follow(status, self.headers("location").next()?, &self.hosts)
    }

    /// What the step takes from the response, by name; `None` where it is not there.
    fn take(&self, step: &Datum, page: &ResponseBody<'_>) -> Vec<(Datum, Option<Datum>)> {
        let find = |place: &Datum| match words(place)[..] {
            ["json", ""] => Some(page.whole()),
            ["json", pointer] => page.at(pointer),
            ["header", name] => self.headers(name).next().map(Datum::from),
            ["cookie", name] => self.jar.newest(name).map(Datum::from),
            ["text", before, after] => page.between(before, after),
            _ => None,
        };
        let nonempty = step.get("nonempty").map_or(&[][..], Datum::items);
        let take = |(name, place): &(Datum, Datum)| {
            let will_do = |value: &Datum| !(nonempty.contains(name) && (value.is_nil() || value.text() == Some("")));
            (name.clone(), find(place).filter(will_do))
        };
        pairs(step, "take").iter().map(take).collect()
    }

    /// What the final response of a step means.
    fn conclude(&self, invocation: &Invocation, response: &Response) -> Answer {
        let page = ResponseBody::new(&response.body, self.headers("content-type").next());
        let taken = self.take(&invocation.body, &page);
        let redactor = Redactor::new(&invocation.body, &self.jar, &taken);
        let status = response.status;
        if !lists(&invocation.body, "status", status).unwrap_or((200..400).contains(&status)) {
            let error = match status {
                503 => ErrorKind::Unavailable,
                429 => ErrorKind::Overloaded,
                _ => ErrorKind::Other,
            };
            return failure(
                invocation,
                error,
                &format!("was answered with status {status}: {}", redactor.excerpt(&page)),
            );
        }
        let wrong = first_mismatch(&invocation.body, &page, &taken, &redactor).map(|wrong| Datum::from(&*wrong));
        let mut completion = Completion::ok(history::NIL);
        if wrong.is_some() {
            completion.error = ErrorKind::Unexpected;
        }
        let took: Vec<_> = taken.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))).collect();
        let recorded: Vec<_> = took.iter().map(|(name, value)| (name.clone(), redactor.taken(name, value))).collect();
        let body = |took: Vec<(Datum, Datum)>| {
            let took = (!took.is_empty()).then(|| ("took", Datum::map(took)));
            let fields: Vec<_> = took.into_iter().chain(wrong.clone().map(|wrong| ("wrong", wrong))).collect();
            if fields.is_empty() { Datum::Nil } else { Datum::map(fields) }
        };
        Answer { completion, body: if took == recorded { body(took) } else { body(took).recorded_as(body(recorded)) } }
    }
}

/// The first check that the page fails, or the first value that it lacks, in words.
fn first_mismatch(
    step: &Datum,
    page: &ResponseBody,
    taken: &[(Datum, Option<Datum>)],
    redactor: &Redactor,
) -> Option<String> {
    let shown = step.recorded();
    if step.get("text").and_then(Datum::text).is_some_and(|text| !page.contains(text)) {
        let text = shown.get("text").and_then(Datum::text).unwrap_or_default();
        return Some(format!("the answer does not contain `{text}`: {}", redactor.excerpt(page)));
    }
    for ((pointer, expected), (_, shown)) in pairs(step, "json").iter().zip(pairs(shown, "json")) {
        let pointer = pointer.text().unwrap_or_default();
        let found = match page.at(pointer) {
            Some(found) if page::alike(&found, expected) => continue,
            Some(_) if shown != expected => "another value".to_string(),
            Some(found) => format!("`{}`", redactor.text(&found.to_string())),
            None => "nothing".to_string(),
        };
        return Some(format!("expected `{shown}` at `{pointer}`, found {found}"));
    }
    let ((name, place), _) = pairs(step, "take").iter().zip(taken).find(|(_, (_, value))| value.is_none())?;
    let place = match words(place)[..] {
        ["json", pointer] => format!("value at `{pointer}`"),
        ["text", before, after] => format!("text `{before}*{after}`"),
        ref other => other.join(" "),
    };
    Some(format!("there is no {place} for `{}`: {}", name.text().unwrap_or_default(), redactor.excerpt(page)))
}

/// The answer of a step that may or may not have happened.
fn failure(invocation: &Invocation, error: ErrorKind, what: &str) -> Answer {
    let step = invocation.body.get("step").and_then(Datum::text).unwrap_or_default();
    Answer { completion: fail_or_info(&invocation.request, error), body: Datum::from(&*format!("`{step}` {what}")) }
}

/// Whether the list `name` has this status; `None` if there is no such list.
fn lists(step: &Datum, name: &str, status: u16) -> Option<bool> {
    step.get(name).map(|known| known.items().contains(&Datum::from(u32::from(status))))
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
        if invocation.body.get("new_session").is_some() {
            self.jar.clear();
            self.request = StepRequest::default();
        }
    }

    fn set_time(&mut self, now: Time) {
        self.jar.set_time(now);
    }

    fn put_request(&mut self, node: NodeId, request: &Request, buffer: &mut Vec<u8>) {
        self.put_invocation(node, &(*request).into(), buffer);
    }

    fn put_invocation(&mut self, node: NodeId, invocation: &Invocation, buffer: &mut Vec<u8>) {
        if !std::mem::replace(&mut self.under_way, true) {
            let sent = invocation.body.get("send").map_or(&[][..], Datum::items);
            let sent = std::array::from_fn(|place| sent.get(place).and_then(Datum::text).unwrap_or_default());
            self.request = StepRequest::first(sent, &self.request.path);
            let reads_body = |(_, place): &(Datum, Datum)| matches!(words(place)[..], ["json" | "text", ..]);
            self.needs_body = ["text", "json"].iter().any(|name| invocation.body.get(name).is_some())
                || pairs(&invocation.body, "take").iter().any(reads_body);
        }
        self.request.node = node;
        let request = &self.request;
        let url = if self.jar.is_empty() { None } else { request.url(&self.hosts) };
        let stored = url.map_or(Vec::new(), |url| self.jar.matching(&url, request.host.is_none()));
        let headers = request.header_lines(&stored);
        http::put_request(
            buffer,
            &request.method,
            &request.path,
            request.authority(&self.hosts),
            &headers,
            request.body.as_bytes(),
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
        self.headers = http::headers(http::final_head(answer));
    }

    fn answer(&mut self, invocation: &Invocation, before: &mut Vec<Datum>, response: &Response) -> Option<Answer> {
        self.store_cookies();
        let status = response.status;
        let answer = if lists(&invocation.body, "refused", status) == Some(true) {
            Completion::fail(ErrorKind::Precondition).into()
        } else if let Some(next) = self.redirect(&invocation.body, status) {
            if next.redirects <= MAX_REDIRECTS {
                // Unless the same request is to be sent elsewhere, it may have had its effect.
                if invocation.request.function.is_mutation() && !matches!(status, 307 | 308) {
                    before.push(Datum::Nil);
                }
                self.request = next;
                return None;
            }
            failure(invocation, ErrorKind::Other, &format!("was redirected more than {MAX_REDIRECTS} times"))
        } else {
            self.conclude(invocation, response)
        };
        self.under_way = false;
        Some(answer)
    }

    fn has_value(&self, _function: Function) -> bool {
        self.needs_body
    }
}
