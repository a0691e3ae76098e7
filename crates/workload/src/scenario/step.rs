//! One step of a scenario: reads its HTTP request, checks and extractions from the plan, and turns
//! it into an invocation for a user's values.

use std::collections::BTreeMap;
use std::time::Duration;

use history::{Datum, Function, Invocation};
use plan::secret::{REDACTED, is_secret_name};
use plan::{DurationRange, FromValue, Item, Scalar, Table, ValueError};

use crate::StepName;

use super::means::{FieldRole, Meaning};
use super::scope::PlaceholderScope;
use super::secrets::SecretPlaceholders;
use super::take;
use super::template::{Lookup, PlaceholderStyle, Replacement, StepTemplate, Values};

/// A step.
#[derive(Clone, Debug)]
pub(super) struct Step {
    pub name: StepName,
    method: String,
    path: StepTemplate,
    /// The path begins with a link that an earlier step took, which may be relative to its page.
    follows_link: bool,
    /// Each line, and whether it carries a credential.
    headers: Vec<(StepTemplate, bool)>,
    body: StepTemplate,
    text: Option<StepTemplate>,
    json: Vec<(String, StepTemplate)>,
    /// The statuses that are expected, and those that refuse.
    statuses: Vec<(&'static str, Datum)>,
    /// The extractions, in the form that the client reads.
    take: Datum,
    /// The names of what is taken.
    pub takes: Vec<String>,
    /// Those of them that a later step needs in its path.
    pub nonempty: Vec<String>,
    /// It is the first step of its scenario, or an audit.
    pub new_session: bool,
    pub means: Vec<Meaning>,
    /// How long the user pauses after the answer.
    pub think: DurationRange,
}

/// One status, or a list of them.
#[derive(Clone, Debug, Default)]
struct Statuses(Vec<u16>);

impl FromValue for Statuses {
    fn kind() -> String {
        "a status like `200`, or a list of them".to_string()
    }

    fn from_value(item: &Item) -> Result<Self, ValueError> {
        let several = || Vec::<u16>::from_value(item).map(Statuses).map_err(|_| ValueError::kind::<Self>(item));
        u16::from_value(item).map(|one| Statuses(vec![one])).or_else(|_| several())
    }

    fn literal(&self) -> String {
        self.0.literal()
    }
}

impl Statuses {
    fn into_datum(self) -> Datum {
        Datum::list(self.0.into_iter().map(|status| Datum::from(u32::from(status))))
    }
}

/// The names that a step takes.
pub(super) fn taken(table: &Table<'_>) -> Vec<String> {
    table.get::<BTreeMap<String, String>>("take").unwrap_or_default().into_keys().collect()
}

impl Step {
    /// Reads `[[workload.scenario.step]]`. Everything is looked at before anything is given up.
    pub(super) fn from_plan(name: StepName, table: &Table<'_>, scope: &PlaceholderScope) -> Option<Step> {
        let request = table.need("request").and_then(|request: String| request_line(table, &request));
        let mut headers = headers(table);
        let (body, kind) = body(table, &headers);
        if let Some(kind) = kind.filter(|_| !headers.to_ascii_lowercase().contains("content-type:")) {
            headers.push_str(&format!("Content-Type: {kind}\r\n"));
        }
        let line =
            |line: &str| (StepTemplate::headers(line), is_secret_name(line.split(':').next().unwrap_or_default()));
        let headers: Vec<(StepTemplate, bool)> = headers.split_inclusive("\r\n").map(line).collect();
        let takes = taken(table);
        let take = table.get::<BTreeMap<String, String>>("take").unwrap_or_default();
        let take = take.iter().filter_map(|(name, text)| Some((name.as_str(), take::from_plan(table, name, text)?)));
        let take = Datum::map(take.collect::<Vec<_>>());
        let check = table.section("check");
        let text = check.get::<String>("text").map(|text| StepTemplate::plain(&text));
        let json = check.get::<BTreeMap<String, Scalar>>("json").unwrap_or_default();
        let json: Vec<(String, StepTemplate)> =
            json.into_iter().map(|(at, is)| (at, StepTemplate::plain(&is.0))).collect();
        for (pointer, _) in json.iter().filter(|(pointer, _)| !pointer.starts_with('/')) {
            check.error("json", format!("`{pointer}` is not a JSON pointer"), format!("write `\"/{pointer}\" = ...`"));
        }
        let statuses = [("status", check.get::<Statuses>("status")), ("refused", table.get("refused"))];
        let statuses = statuses.into_iter().filter_map(|(name, some)| Some((name, some?.into_datum()))).collect();
        let think = table.get("think").unwrap_or(DurationRange { min: Duration::ZERO, max: Duration::ZERO });
        let means = table.one_or_more("means");
        let means = means.iter().filter_map(|means| Meaning::from_plan(means, scope, &takes)).collect();
        let (method, path) = request?;
        scope.check(table, "request", &path);
        headers.iter().for_each(|(line, _)| scope.check(table, "headers", line));
        scope.check(table, if table.keys().contains(&"form") { "form" } else { "body" }, &body);
        text.iter().for_each(|text| scope.check(&check, "text", text));
        json.iter().for_each(|(_, is)| scope.check(&check, "json", is));
        let follows_link = path
            .styled_placeholders()
            .any(|(place, style)| style == PlaceholderStyle::Address && scope.is_taken(place));
        let (nonempty, new_session) = (Vec::new(), true);
        Some(Step {
            name,
            method,
            path,
            follows_link,
            headers,
            body,
            text,
            json,
            statuses,
            take,
            takes,
            nonempty,
            new_session,
            means,
            think,
        })
    }

    /// The function as which it is recorded.
    pub(super) fn function(&self) -> Function {
        let looks = matches!(&*self.method, "GET" | "HEAD" | "OPTIONS");
        let changes = !looks || self.means.iter().any(|means| means.changes);
        if changes { Function::Submit } else { Function::Visit }
    }

    /// The name in records: `buy: log in`.
    fn full_name(&self) -> String {
        let StepName { scenario, step, .. } = &self.name;
        if scenario.is_empty() { step.clone() } else { format!("{scenario}: {step}") }
    }

    /// The names of all placeholders that it has.
    pub(super) fn placeholders(&self) -> impl Iterator<Item = &str> {
        let texts = [&self.path, &self.body].into_iter().chain(&self.text).chain(self.headers.iter().map(|it| &it.0));
        let texts = texts.chain(self.json.iter().map(|(_, text)| text));
        texts.flat_map(StepTemplate::placeholders).chain(self.means.iter().flat_map(Meaning::placeholders))
    }

    /// Whether it is an operation for the checkers.
    pub(super) fn has_meaning(&self) -> bool {
        !self.means.is_empty()
    }

    /// The placeholders that are whole segments of its path.
    pub(super) fn segments(&self) -> impl Iterator<Item = &str> {
        self.path.styled_placeholders().filter(|(_, style)| *style == PlaceholderStyle::Segment).map(|(place, _)| place)
    }

    /// The names of the values that it sends as credentials, or takes from where credentials are.
    pub(super) fn credentials(&self) -> Vec<String> {
        let in_headers =
            self.headers.iter().filter(|(_, is_secret)| *is_secret).flat_map(|(line, _)| line.placeholders());
        let in_fields = self.path.named_placeholders().chain(self.body.named_placeholders());
        let in_fields = in_fields.filter(|(field, _)| is_secret_name(field)).map(|(_, place)| place);
        let taken = self.take.pairs().iter().filter(|(name, place)| take::is_secret(name, place));
        in_headers.chain(in_fields).chain(taken.filter_map(|(name, _)| name.text())).map(str::to_string).collect()
    }

    /// The operation. `place` is the step's number in the plan; `redacted` has the recorded form of
    /// those taken values that differ from it.
    pub(super) fn invocation(
        &self,
        place: u32,
        values: &Values,
        redacted: &Values,
        secrets: &SecretPlaceholders,
    ) -> Invocation {
        let real = |name: &str| values.get(name).map(Replacement::Value);
        let mut fields = self.describe(&real, false);
        let means = |record: &dyn Fn(FieldRole, Datum) -> Datum| {
            let means = Datum::list(self.means.iter().map(|means| means.describe(&real, record)));
            self.has_meaning().then_some(("means", means))
        };
        fields.extend(means(&|_, value| value));
        let has_secrets = secrets.any() || !redacted.is_empty() || self.headers.iter().any(|(_, is_secret)| *is_secret);
        if !has_secrets {
            return Invocation::new(super::OBJECT, self.function(), place, Datum::map(fields));
        }
        let shown = |name: &str| match secrets.contains(name) || redacted.contains_key(name) {
            true => Some(Replacement::Verbatim(format!("{{{name}}}"))),
            false => real(name),
        };
        let mut recorded = self.describe(&shown, true);
        recorded.extend(means(&|role, value| secrets.recorded(role, value)));
        let taken_secrets = redacted.keys().filter(|name| secrets.contains(name)).filter_map(|name| values.get(name));
        fields.extend([("hide", self.hidden_takes(secrets)), ("secrets", Datum::list(taken_secrets.cloned()))]);
        Invocation::new(super::OBJECT, self.function(), place, Datum::map(fields).recorded_as(Datum::map(recorded)))
    }

    /// What is sent, expected and taken. `for_history`: without the values of credential headers.
    fn describe(&self, lookup: Lookup<'_, '_>, for_history: bool) -> Vec<(&'static str, Datum)> {
        let mut path = self.path.render(lookup);
        if !self.follows_link && !path.starts_with('/') && !path.contains("://") {
            path.insert(0, '/');
        }
        let line = |(line, is_secret): &(StepTemplate, bool)| match line.render(lookup) {
            line if *is_secret && for_history => {
                format!("{}: {REDACTED}\r\n", line.split(':').next().unwrap_or_default())
            }
            line => line,
        };
        let headers: String = self.headers.iter().map(line).collect();
        let send = [&*self.method, &*path, &*headers, &*self.body.render(lookup)].map(Datum::from);
        let mut fields = vec![("step", Datum::from(&*self.full_name())), ("send", send.into())];
        fields.extend(self.new_session.then(|| ("new_session", Datum::Word("true".into()))));
        fields.extend(self.statuses.iter().cloned());
        fields.extend(self.text.iter().map(|text| ("text", Datum::from(&*text.render(lookup)))));
        if !self.json.is_empty() {
            fields.push(("json", Datum::map(self.json.iter().map(|(at, is)| (at.as_str(), is.value(lookup))))));
        }
        if !self.takes.is_empty() {
            fields.push(("take", self.take.clone()));
        }
        if !self.nonempty.is_empty() {
            fields.push(("nonempty", Datum::list(self.nonempty.iter().map(|name| Datum::from(&**name)))));
        }
        fields
    }

    /// The taken values that the client keeps out of the history, with the key of their pseudonyms
    /// if checkers compare them.
    fn hidden_takes(&self, secrets: &SecretPlaceholders) -> Datum {
        Datum::map(self.takes.iter().filter_map(|name| {
            let mut roles = self.means.iter().filter_map(Meaning::answer).filter(|it| it.1 == name).peekable();
            let key = match roles.peek() {
                Some(_) => roles.any(|(role, _)| secrets.hides(role)).then(|| Datum::from(&*secrets.key))?,
                None => secrets.contains(name).then_some(Datum::Nil)?,
            };
            Some((name.as_str(), key))
        }))
    }
}

/// Method and path of `GET /items/{item}`; people also write the version behind it.
fn request_line(table: &Table<'_>, request: &str) -> Option<(String, StepTemplate)> {
    let words: Vec<&str> = request.split_whitespace().collect();
    match words[..] {
        [method, path] | [method, path, "HTTP/1.0" | "HTTP/1.1"]
            if path.starts_with(['/', '{']) && method.bytes().all(|byte| byte.is_ascii_alphabetic()) =>
        {
            Some((method.to_ascii_uppercase(), StepTemplate::path(path)))
        }
        _ => {
            let message = format!("`{request}` is not a request");
            table.error("request", message, "write it like `GET /items/{item}`; a space in the path is `%20`");
            None
        }
    }
}

fn headers(table: &Table<'_>) -> String {
    let mut lines = String::new();
    for line in table.get::<Vec<String>>("headers").unwrap_or_default() {
        let (name, value) = line.split_once(':').unwrap_or_default();
        if name.trim().is_empty() || line.trim().contains(char::is_control) {
            table.error("headers", format!("`{line}` is not a header"), "write it like `Accept: text/plain`");
        } else if ["content-length", "transfer-encoding"].contains(&name.to_ascii_lowercase().trim()) {
            table.error("headers", format!("`{}` is set by assize", name.trim()), "leave it out");
        } else {
            lines.push_str(&format!("{}: {}\r\n", name.trim(), value.trim()));
        }
    }
    lines
}

/// The body, and what it is.
fn body(table: &Table<'_>, headers: &str) -> (StepTemplate, Option<&'static str>) {
    let (body, form) = (table.get::<String>("body"), table.get::<BTreeMap<String, Scalar>>("form"));
    match (body, form) {
        (Some(_), Some(_)) => {
            table.error("form", "a request has one body: `body` or `form`", "leave one of them out");
            (StepTemplate::default(), None)
        }
        (None, Some(form)) => {
            let fields = form.iter().map(|(name, value)| (name.as_str(), value.0.as_str()));
            (StepTemplate::form(fields), Some("application/x-www-form-urlencoded"))
        }
        (body, None) => {
            let (text, is_json) = StepTemplate::body(&body.unwrap_or_default(), headers);
            (text, is_json.then_some("application/json"))
        }
    }
}
